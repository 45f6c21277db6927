//! What a fault has cost although the run went on. Nobody has read the state of the cluster at that
//! time, so the links get the settings from before the first fault, and the pods of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::{Event, Ready};
use quorate_model::history::{FaultRecord, History};
use quorate_model::snapshot::{PodSnapshot, Snapshot};
use quorate_model::text::whole_seconds;

use crate::case::Case;
use crate::requests::{WINDOW, is_in_trouble, loses_requests};
use crate::{Finding, FindingKind, Stop, applications, balancer, control_plane, stalls};

/// A good balancer avoids a broken master within this time.
const TO_AVOID: Duration = Duration::from_secs(15);
/// A load balancer that closes the connections to a broken master ends a stall within this time.
const TO_CLOSE: Duration = Duration::from_secs(20);
/// It takes Kubernetes at least this long to notice a lost node, unless somebody has tuned it.
const TO_NOTICE: Duration = Duration::from_secs(35);

/// The causes of what clients and applications have felt of each fault. `history` is that of all
/// `events`, and the steps have `ended` at this time.
pub fn weaknesses(
    events: &[Event],
    history: &History,
    stops: &[Stop],
    ended: Moment,
) -> Vec<Finding> {
    let mut replay = Replay {
        events,
        history: History::default(),
    };
    let mut findings = Vec::new();
    for fault in history.injected().filter(|it| is_alone(it, history)) {
        let time = fault.begun..fault.over.map_or(ended, |over| over.min(ended));
        let stranded = replay.ask(time.start, |case| stranded_by(fault, stops, case.history));
        let last = |stop: &Stop| time.end.min(stop.start + stop.duration).just_before();
        for stops in stranded.chunk_by(|one, other| last(one) == last(other)) {
            findings.extend(replay.ask(last(stops[0]), |case| {
                applications::stranded(case, stops, history)
            }));
        }
        if time.end - time.start >= TO_AVOID && loses_requests(&fault.machine, history, time.end) {
            findings.extend(replay.ask(time.end.just_before(), balancer::in_the_way));
        }
        findings.extend(slow_to_notice(&fault.machine, &time, history));
    }
    findings.extend(stalls::longest(history, ended, TO_CLOSE));
    findings
}

/// Whether no other fault was active at the same time. Otherwise, nobody knows which one did the harm.
fn is_alone(fault: &FaultRecord, history: &History) -> bool {
    let Range { start, end } = fault.period();
    let overlaps = |it: &&FaultRecord| it.begun < end && it.period().end > start;
    history.injected().filter(overlaps).count() == 1
}

/// The stops of the applications that had all their pods on the machine of a fault, the shortest first.
/// `before` is the history up to that fault.
fn stranded_by<'a>(fault: &FaultRecord, stops: &'a [Stop], before: &History) -> Vec<&'a Stop> {
    let pods = before.pods.values().filter(|it| it.is_live());
    let elsewhere = pods.filter(|it| it.node.as_ref() != Some(&fault.machine));
    let spread = BTreeSet::from_iter(elsewhere.map(|it| &it.owner));
    // On the only node, no application has a choice.
    let mut stranded = Vec::from_iter(stops.iter().filter(|_| before.nodes.len() > 1));
    stranded
        .retain(|it| it.start == fault.begun && it.machine.is_some() && !spread.contains(&it.name));
    stranded.sort_by_key(|it| it.duration);
    stranded
}

/// The requests to an application have failed until a node with a fault became NotReady.
fn slow_to_notice(node: &str, time: &Range<Moment>, history: &History) -> Option<Finding> {
    let mut turns = history.nodes.get(node)?.turns.iter();
    let (noticed, _) = turns.find(|(at, ready)| time.contains(at) && *ready != Ready::True)?;
    // Otherwise, the revert may have helped.
    let later = Some(*noticed + 2 * WINDOW).filter(|it| time.contains(it))?;
    // Requests to the API do not depend on the state of a node.
    let mut applications = history.apps.iter().filter(|(client, _)| !client.is_api());
    let (application, _) = applications.find(|(_, requests)| {
        is_in_trouble(requests, *noticed) == Some(true)
            && is_in_trouble(requests, later) == Some(false)
    })?;
    let took = *noticed - time.start;
    (took >= TO_NOTICE).then(|| {
        Finding::new(
            FindingKind::LossUnnoticed,
            format!("requests to {application} failed until Kubernetes noticed the loss of {node}"),
        )
        .seen([format!("that took {}", whole_seconds(took))])
        .change(control_plane::NOTICE_SOONER)
    })
}

/// Goes through a run from its start to its end.
struct Replay<'a> {
    /// Those that are not in the history yet.
    events: &'a [Event],
    history: History,
}

impl Replay<'_> {
    /// Asks a link about a time of the run. It must not be earlier than the last one.
    fn ask<T>(&mut self, at: Moment, link: impl Fn(&Case<'_>) -> T) -> T {
        let (past, future) = self
            .events
            .split_at(self.events.partition_point(|it| it.at <= at));
        past.iter().for_each(|it| self.history.apply(it));
        self.events = future;
        link(&Case::new(&self.history, &self.snapshot(), None, at))
    }

    /// The first snapshot, with the pods that exist now.
    fn snapshot(&self) -> Snapshot {
        let first = &self.history.first_snapshot;
        let by_name = BTreeMap::from_iter(first.pods.iter().map(|it| (&it.name, it)));
        let by_owner = BTreeMap::from_iter(first.pods.iter().map(|it| (&it.owner, it)));
        let pods = self.history.pods.values().filter(|it| !it.has_ended());
        let pods = pods.filter_map(|pod| {
            Some(PodSnapshot {
                name: pod.pod.clone(),
                node: pod.node.clone().unwrap_or_default(),
                ready: pod.ready,
                terminating: pod.terminating,
                trouble: None,
                ..PodSnapshot::clone(by_name.get(&pod.pod).or(by_owner.get(&pod.owner))?)
            })
        });
        Snapshot {
            pods: pods.collect(),
            ..Snapshot::clone(first)
        }
    }
}
