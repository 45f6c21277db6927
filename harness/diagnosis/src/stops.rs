//! What else has stopped during a run, whether the scenario asked or not.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::names::STATIC_POD;
use quorate_model::event::{Event, EventKind, Pod, Ready};
use quorate_model::history::{History, Periods};
use quorate_model::text::whole_seconds;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::case::lost;
use crate::text::application;

/// A shorter stop is not reported. The API reports pods with about this delay.
const SHORTEST: Duration = Duration::from_secs(2);
/// How long after its end a fault explains that its node becomes NotReady.
const AFTERMATH: Duration = Duration::from_secs(60);

/// A time in which a node without a fault was NotReady, or an application had no ready pod.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Stop {
    /// The node, or the owner of the pods, such as `deployment/shop/web`.
    pub name: String,
    /// Whether it is a node.
    pub is_node: bool,
    /// When it began, in seconds since the run started.
    pub start: Moment,
    /// How many seconds it lasted, at most until the end of the steps.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// The lost machine on which the last pod ran, if that is how it began.
    pub machine: Option<String>,
    /// How it ended.
    pub recovery: Recovery,
}

/// How a stop has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    /// Without the end of a fault.
    Automatic,
    /// Only after a fault had ended.
    AfterRevert,
    /// Not before the end of the steps.
    Never,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_node {
            true => write!(f, "{} was NotReady", self.name)?,
            false => write!(f, "{} had no ready pod", application(&self.name))?,
        }
        write!(f, " for {}, and ", whole_seconds(self.duration))?;
        match (self.recovery, &self.machine) {
            (Recovery::Automatic, _) => f.write_str("came back by itself"),
            (Recovery::AfterRevert, Some(machine)) => write!(f, "came back only with {machine}"),
            (Recovery::AfterRevert, None) => f.write_str("came back only after the fault"),
            (Recovery::Never, _) => f.write_str("was not back at the end"),
        }
    }
}

/// All stops that began during this time of a run, the longest first.
pub fn stops(events: &[Event], history: &History, time: Range<Moment>) -> Vec<Stop> {
    let mut by_owner: BTreeMap<&str, PodReports<'_>> = BTreeMap::new();
    for event in events {
        if let EventKind::Pod(pod) = &event.what
            && !pod.is_expected_to_exit()
            && !pod.owner.starts_with(STATIC_POD)
            && !pod.owner.contains("/quorate-")
        {
            by_owner
                .entry(&pod.owner)
                .or_default()
                .entry(&pod.pod)
                .or_default()
                .push((event.at, pod));
        }
    }
    let run = ObservedRun { history, time };
    let mut stops = Vec::from_iter(history.nodes.keys().flat_map(|it| run.of_node(it)));
    stops.extend(
        by_owner
            .iter()
            .flat_map(|(owner, reports)| run.of_application(owner, reports)),
    );
    stops.sort_by_key(|it| Reverse(it.duration));
    stops
}

/// All that the API has reported about each pod of an application, with the times.
type PodReports<'a> = BTreeMap<&'a str, Vec<(Moment, &'a Pod)>>;

struct ObservedRun<'a> {
    history: &'a History,
    time: Range<Moment>,
}

impl ObservedRun<'_> {
    /// The times between those in which something worked.
    fn gaps(&self, working: &Periods) -> Vec<Range<Moment>> {
        let gaps = Periods::always().without(working);
        let gaps = gaps
            .iter()
            .filter(|it| self.time.contains(&it.start))
            .map(|it| it.start..it.end.min(self.time.end));
        gaps.filter(|it| it.end - it.start >= SHORTEST).collect()
    }

    fn stop(&self, name: &str, gap: &Range<Moment>) -> Stop {
        let mut faults = self
            .history
            .injected()
            .filter(|it| it.verb.lasts() || it.verb.powers_off());
        let recovery = if gap.end >= self.time.end {
            Recovery::Never
        } else if faults
            .any(|it| it.begun <= gap.start && it.over.is_some_and(|over| gap.contains(&over)))
        {
            Recovery::AfterRevert
        } else {
            Recovery::Automatic
        };
        Stop {
            name: name.to_owned(),
            is_node: false,
            start: gap.start,
            duration: gap.end - gap.start,
            machine: None,
            recovery,
        }
    }

    fn ready_times(&self, node: &str) -> Periods {
        let turns = self.history.nodes.get(node).map_or(&[][..], |it| &it.turns);
        let ends = turns
            .iter()
            .skip(1)
            .map(|(at, _)| *at)
            .chain([Moment::NEVER]);
        turns
            .iter()
            .zip(ends)
            .filter(|((_, it), _)| *it == Ready::True)
            .map(|((start, _), end)| *start..end)
            .collect()
    }

    fn of_node(&self, node: &str) -> Vec<Stop> {
        let own = self.history.faults_of(node);
        // Once the node has reported after its fault, that fault explains nothing more.
        let renewals = &self.history.nodes[node].renewals;
        let explained = Periods::from_iter(own.map(|fault| {
            let Range { start, end } = fault.period();
            start
                ..renewals
                    .iter()
                    .map(|(at, _)| *at)
                    .filter(|at| *at > end)
                    .nth(1)
                    .unwrap_or(end + AFTERMATH)
        }));
        let gaps = self
            .gaps(&self.ready_times(node))
            .into_iter()
            .filter(|it| !explained.overlaps(it.start, it.start));
        let each = gaps.map(|gap| Stop {
            is_node: true,
            ..self.stop(node, &gap)
        });
        each.collect()
    }

    fn of_application(&self, owner: &str, reports: &PodReports<'_>) -> Vec<Stop> {
        let served = Vec::from_iter(reports.values().flat_map(|it| self.times_served(it)));
        let gaps = self.gaps(&served.iter().map(|(_, time)| time.clone()).collect());
        let each = gaps.iter().map(|gap| {
            let mut stop = self.stop(owner, gap);
            let last = served.iter().find(|(node, time)| {
                time.end == gap.start && lost(self.history, node).overlaps(gap.start, gap.start)
            });
            if let Some((machine, _)) = last {
                stop.machine = Some((*machine).to_owned());
            }
            stop
        });
        each.collect()
    }

    /// When a pod was ready on a machine that could be reached, and which machine that was.
    fn times_served<'a>(&self, reports: &[(Moment, &'a Pod)]) -> Vec<(&'a str, Range<Moment>)> {
        let ends = reports
            .iter()
            .skip(1)
            .map(|(at, _)| *at)
            .chain([Moment::NEVER]);
        let mut served = Vec::new();
        for ((at, pod), end) in reports
            .iter()
            .zip(ends)
            .filter(|((_, it), _)| it.ready && !it.is_gone())
        {
            let node = pod.node.as_deref().unwrap_or_default();
            // After a power cut, the API goes on reporting the containers from before.
            let first_seen = reports
                .iter()
                .find(|(_, it)| it.started == pod.started)
                .map_or(*at, |(at, _)| *at);
            let cuts = self
                .history
                .injected()
                .filter(|it| it.machine == node && it.verb.powers_off() && it.begun > first_seen);
            let end = cuts.map(|it| it.begun).fold(end, Moment::min);
            served.extend(
                Periods::from(*at..end)
                    .without(&lost(self.history, node))
                    .iter()
                    .map(|it| (node, it)),
            );
        }
        served
    }
}
