//! Finds nodes and applications that became unavailable during a run.
//!
//! Reports show these outages as warnings, even if no check or invariant covers them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Pod, Ready};
use quorate_model::history::{History, Periods};
use quorate_model::text::whole_seconds;
use quorate_model::{MachineName, Moment, Owner, OwnerKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::liveness::{dead_periods, is_lost, node_of, node_periods, remedy_for};
use crate::text::application;

/// Shorter outages are ignored, because pod status updates lag by about this much.
const MIN_DURATION: Duration = Duration::from_secs(2);
/// How long a reverted fault can still explain a NotReady node, if the node sends no heartbeats.
const RECOVERY_ALLOWANCE: Duration = Duration::from_secs(60);

/// A period in which a node without a fault was NotReady, or an application had no ready pod.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Stop {
    /// The node name or the pods' owner, such as `deployment/shop/web`.
    pub name: String,
    /// True for a node, false for an application.
    pub is_node: bool,
    /// The start of the outage, in seconds since the run started.
    pub start: Moment,
    /// The duration in seconds, measured at most until the end of the last step.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// If the application lost its last ready pod when a machine failed, the name of that machine.
    pub machine: Option<MachineName>,
    /// How the outage ended.
    pub recovery: Recovery,
    /// The step that ended the outage, for [`Recovery::AfterStep`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
}

/// How an outage ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    /// The node or application recovered without a fault being reverted.
    Automatic,
    /// The node or application recovered only after a fault was reverted.
    AfterRevert,
    /// The application recovered after a step acted on its failed node, as `out-of-service` does.
    AfterStep,
    /// The node or application had not recovered by the end of the last step.
    Never,
}

impl Stop {
    /// The application that had no ready pod, or `None` for a node.
    pub fn application(&self) -> Option<Owner> {
        if self.is_node {
            return None;
        }
        Some(Owner::from(self.name.as_str()))
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.application() {
            None => write!(f, "{} was NotReady", self.name)?,
            Some(owner) => write!(f, "{} had no ready pod", application(&owner))?,
        }
        write!(f, " for {} and ", whole_seconds(self.duration))?;
        match (self.recovery, &self.machine) {
            (Recovery::Automatic, _) => f.write_str("recovered on its own"),
            (Recovery::AfterRevert, Some(machine)) => {
                write!(f, "recovered only after {machine} returned")
            }
            (Recovery::AfterRevert, None) => f.write_str("recovered only after the fault ended"),
            (Recovery::AfterStep, _) => write!(
                f,
                "recovered after `{}`",
                self.step.as_deref().unwrap_or_default()
            ),
            (Recovery::Never, _) => f.write_str("had not recovered by the end of the scenario"),
        }
    }
}

/// Returns the outages that began within `time`, longest first.
pub fn stops(history: &History, time: Range<Moment>) -> Vec<Stop> {
    let mut by_owner: BTreeMap<&Owner, Vec<&PodReports>> = BTreeMap::new();
    for reports in history.pods.reports() {
        let (_, pod) = &reports[0];
        if !pod.is_expected_to_exit()
            && pod.owner.kind != OwnerKind::StaticPod
            && !pod.owner.name.starts_with("quorate-")
        {
            by_owner.entry(&pod.owner).or_default().push(reports);
        }
    }
    let run = ObservedRun { history, time };
    let mut stops: Vec<_> = history
        .nodes
        .keys()
        .flat_map(|node| run.of_node(node))
        .collect();
    stops.extend(
        by_owner
            .iter()
            .flat_map(|(owner, reports)| run.of_application(owner, reports)),
    );
    stops.sort_by_key(|stop| Reverse(stop.duration));
    stops
}

/// The timestamped status updates of the pods with one name.
type PodReports = [(Moment, Pod)];

struct ObservedRun<'a> {
    history: &'a History,
    time: Range<Moment>,
}

impl ObservedRun<'_> {
    /// Returns the gaps between the `working` periods, clipped to the run.
    fn gaps(&self, working: &Periods) -> Vec<Range<Moment>> {
        let gaps = Periods::always().without(working);
        let gaps = gaps
            .iter()
            .filter(|gap| {
                self.time.contains(&gap.start)
                    && !self.history.return_periods().overlaps(gap.start, gap.start)
            })
            .map(|gap| gap.start..gap.end.min(self.time.end));
        gaps.filter(|gap| gap.end - gap.start >= MIN_DURATION)
            .collect()
    }

    fn stop(&self, name: &str, gap: &Range<Moment>) -> Stop {
        let mut faults = self
            .history
            .injected_faults()
            .filter(|fault| fault.action.lasts() || fault.action.powers_off());
        let recovery = if gap.end >= self.time.end {
            Recovery::Never
        } else if faults.any(|fault| {
            fault.begun <= gap.start && fault.ended_at.is_some_and(|over| gap.contains(&over))
        }) {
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
            step: None,
        }
    }

    fn of_node(&self, node: &MachineName) -> Vec<Stop> {
        let node_faults = self.history.machine_level_faults(node);
        // A fault no longer explains NotReady once the node has renewed its Lease twice after it.
        let renewals = &self.history.nodes[node].renewals;
        let explained = Periods::from_iter(node_faults.map(|fault| {
            let Range { start, end } = fault.period();
            start
                ..renewals
                    .iter()
                    .map(|(at, _)| *at)
                    .filter(|at| *at > end)
                    .nth(1)
                    .unwrap_or(end + RECOVERY_ALLOWANCE)
        }));
        let gaps = self
            .gaps(&node_periods(self.history, node, |ready| {
                ready == Ready::True
            }))
            .into_iter()
            .filter(|gap| !explained.overlaps(gap.start, gap.start));
        let node_stops = gaps.map(|gap| Stop {
            is_node: true,
            ..self.stop(node, &gap)
        });
        node_stops.collect()
    }

    fn of_application(&self, owner: &Owner, reports: &[&PodReports]) -> Vec<Stop> {
        let served: Vec<_> = reports
            .iter()
            .flat_map(|updates| self.times_served(updates))
            .collect();
        let gaps = self.gaps(&served.iter().map(|(_, time)| time.clone()).collect());
        let workload_stops = gaps.iter().map(|gap| {
            let mut stop = self.stop(&owner.to_string(), gap);
            let last = served.iter().find(|(node, time)| {
                time.end == gap.start && is_lost(self.history, node, gap.start)
            });
            stop.machine = last.map(|(machine, _)| (*machine).clone());
            // The step may have freed the pod of a Service that this application needs.
            let mut machines = self.history.nodes.keys();
            let remedy = machines.find_map(|machine| {
                remedy_for(self.history, machine, gap.start)
                    .filter(|step| gap.contains(&step.begun))
            });
            if let (Some(remedy), Recovery::Automatic) = (remedy, stop.recovery) {
                stop.recovery = Recovery::AfterStep;
                stop.step = Some(remedy.step);
            }
            stop
        });
        workload_stops.collect()
    }

    /// Returns the periods in which a pod was ready and alive, each with the node's name.
    fn times_served<'a>(&self, reports: &'a PodReports) -> Vec<(&'a MachineName, Range<Moment>)> {
        let ends = reports
            .iter()
            .skip(1)
            .map(|(at, _)| *at)
            .chain([Moment::NEVER]);
        let mut served = Vec::new();
        for ((at, pod), end) in reports
            .iter()
            .zip(ends)
            .filter(|((_, report), _)| report.ready && !report.is_gone())
        {
            let working = Periods::from(*at..end).without(&dead_periods(self.history, pod));
            served.extend(working.iter().map(|period| (node_of(pod), period)));
        }
        served
    }
}
