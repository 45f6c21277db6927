//! The harm that a fault has done although the run went on.

use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::{Event, Ready};
use quorate_model::history::{FaultRecord, History};
use quorate_model::text::whole_seconds;

use crate::case::Case;
use crate::predict::Component;
use crate::requests::{WINDOW, is_degraded, loses_requests};
use crate::{Finding, FindingKind, Stop, confirmed, platform, stalls, workloads};

/// A good balancer avoids a broken master within this time.
const BACKEND_REMOVAL_TIME: Duration = Duration::from_secs(15);
/// A load balancer that closes the connections to a broken master ends a stall within this time.
const CONNECTION_CLOSE_TIME: Duration = Duration::from_secs(20);
/// It takes Kubernetes at least this long to notice a lost node, unless somebody has tuned it.
const MIN_DETECTION_TIME: Duration = Duration::from_secs(35);

/// The causes of what clients and applications have felt of each fault. `history` is that of all
/// `events`, and the steps have `ended` at this time.
pub fn weaknesses(
    events: &[Event],
    history: &History,
    stops: &[Stop],
    ended: Moment,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for fault in history.injected().filter(|fault| is_alone(fault, history)) {
        let time = fault.begun..fault.over.map_or(ended, |over| over.min(ended));
        findings.extend(stranded_by(fault, stops, history));
        if time.end - time.start >= BACKEND_REMOVAL_TIME
            && loses_requests(&fault.machine, history, time.end)
        {
            let at = time.end.just_before();
            let until_then = History::of(events.iter().take_while(|event| event.at <= at));
            let mut causes = confirmed::causes(&Case::new(&until_then, None, at));
            causes.retain(|(component, _)| *component == Component::LoadBalancer);
            findings.extend(causes.into_iter().map(|(_, finding)| finding));
        }
        findings.extend(slow_detection(&fault.machine, &time, history));
    }
    findings.extend(stalls::longest(history, ended, CONNECTION_CLOSE_TIME));
    if !history.booted.is_empty() {
        findings.extend(confirmed::after_reboots(&Case::new(history, None, ended)));
    }
    findings
}

/// Whether no other fault was active at the same time. Otherwise, nobody knows which one did the harm.
fn is_alone(fault: &FaultRecord, history: &History) -> bool {
    let Range { start, end } = fault.period();
    let overlaps = |it: &&FaultRecord| it.begun < end && it.period().end > start;
    history.injected().filter(overlaps).count() == 1
}

/// The applications that had all their pods on the machine of a fault, the shortest outage first.
fn stranded_by(fault: &FaultRecord, stops: &[Stop], history: &History) -> Vec<Finding> {
    let is_spread = |owner: &str| {
        let mut pods = history.live_pods_at(fault.begun);
        pods.any(|pod| pod.owner == owner && pod.node.as_ref() != Some(&fault.machine))
    };
    let mut stranded = Vec::from_iter(stops);
    stranded.retain(|stop| {
        stop.start == fault.begun && stop.machine.is_some() && !is_spread(&stop.name)
    });
    // On the only node, no application has a choice.
    if stranded.is_empty() || history.nodes.len() < 2 {
        return Vec::new();
    }
    stranded.sort_by_key(|stop| stop.duration);
    let case = Case::new(history, None, fault.begun);
    let each = stranded.into_iter().map(|stop| {
        let refusal = history.refusal(&stop.name, &(stop.start..stop.start + stop.duration));
        workloads::on_one_machine(&case, &stop.name, &fault.machine)
            .evidence(refusal.map(workloads::describe_refusal))
            .evidence([format!(
                "it had no ready pod for {}",
                whole_seconds(stop.duration)
            )])
    });
    each.collect()
}

/// The requests to an application have failed until a node with a fault became NotReady.
fn slow_detection(node: &str, time: &Range<Moment>, history: &History) -> Option<Finding> {
    let mut turns = history.nodes.get(node)?.turns.iter();
    let (noticed, _) = turns.find(|(at, ready)| time.contains(at) && *ready != Ready::True)?;
    // Otherwise, the revert may have helped.
    let later = Some(*noticed + 2 * WINDOW).filter(|it| time.contains(it))?;
    // Requests to the API do not depend on the state of a node.
    let mut applications = history.apps.iter().filter(|(client, _)| !client.is_api());
    let (application, _) = applications.find(|(_, requests)| {
        is_degraded(requests, *noticed) == Some(true) && is_degraded(requests, later) == Some(false)
    })?;
    let took = *noticed - time.start;
    (took >= MIN_DETECTION_TIME).then(|| {
        Finding::new(
            FindingKind::LossUnnoticed,
            format!("requests to {application} failed until Kubernetes noticed the loss of {node}"),
        )
        .evidence([format!("that took {}", whole_seconds(took))])
        .fix(platform::FASTER_DETECTION_FIX)
    })
}
