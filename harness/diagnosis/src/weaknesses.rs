//! Finds weaknesses: causes of disruption that do not have to fail a run.
//!
//! Reports show them as warnings, and batch reports rank them across runs.

use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Event, EventKind, ProbeResult};
use quorate_model::history::{FaultRecord, History};
use quorate_model::text::whole_seconds;
use quorate_model::{Evaluation, Moment, Owner, Service, SymptomKind};

use crate::case::Case;
use crate::path::RequestPath;
use crate::predict::Component;
use crate::requests::loses_requests;
use crate::{Finding, FindingKind, Stop, confirmed, path, stalls, workloads};

/// A well-configured load balancer stops routing to a failed master within this time.
const BACKEND_REMOVAL_TIME: Duration = Duration::from_secs(15);
/// A load balancer that closes connections to failed masters ends a stall within this time.
const CONNECTION_CLOSE_TIME: Duration = Duration::from_secs(20);

/// Returns the causes of the disruption that clients and applications experienced during each
/// fault. `history` must be built from `events`, and `ended` is the end of the last step.
pub fn weaknesses(
    events: &[Event],
    history: &History,
    stops: &[Stop],
    ended: Moment,
) -> Vec<Finding> {
    let window = history.clock.first_step().unwrap_or(ended)..ended;
    let mut findings = path::warnings(history, &window);

    let paths = RequestPath::of_clients(history);
    for fault in history
        .injected_faults()
        .filter(|fault| is_alone(fault, history))
    {
        let time = fault.begun..fault.ended_at.map_or(ended, |over| over.min(ended));
        // A site's outage already names the application that it was waiting for.
        let is_site_down = findings.iter().any(|finding| {
            let mut disruption = finding.disruption.iter();
            finding.kind == FindingKind::SingleInstance
                && disruption.any(|it| it.start < time.end && time.start < it.start + it.duration())
        });
        let hops = paths.iter().flat_map(|(_, path)| &path.hops);
        let endpoints = hops.flat_map(|hop| hop.endpoints(fault.begun));
        let explained = Vec::from_iter(endpoints.map(|pod| &pod.owner).filter(|_| is_site_down));
        findings.extend(stranded_by(fault, stops, &explained, history));
        if time.end - time.start >= BACKEND_REMOVAL_TIME
            && loses_requests(&fault.machine, history, time.end)
        {
            let at = time.end.just_before();
            let until_then = History::from_events(events.iter().take_while(|event| event.at <= at));
            let mut causes = confirmed::causes(&Case::new(&until_then, None, at));
            causes.retain(|(component, _)| *component == Component::LoadBalancer);
            findings.extend(causes.into_iter().map(|(_, finding)| finding));
        }
        findings.extend(stale_dns(fault, &time, events));
    }
    findings.extend(stalls::longest(history, ended, CONNECTION_CLOSE_TIME));
    findings
}

/// Whether no other fault overlapped this one. Disruption cannot be attributed to overlapping
/// faults.
fn is_alone(fault: &FaultRecord, history: &History) -> bool {
    let Range { start, end } = fault.period();
    let overlaps = |other: &&FaultRecord| other.begun < end && other.period().end > start;
    history.injected_faults().filter(overlaps).count() == 1
}

/// Reports the applications whose pods were all on the faulted machine, shortest outage first.
/// Skips those that are `explained`.
fn stranded_by(
    fault: &FaultRecord,
    stops: &[Stop],
    explained: &[&Owner],
    history: &History,
) -> Vec<Finding> {
    let is_spread = |owner: &Owner| {
        let mut pods = history.pods.live_at(fault.begun);
        pods.any(|pod| pod.owner == *owner && pod.node.as_ref() != Some(&fault.machine))
    };
    let mut stranded = Vec::new();
    for stop in stops {
        if let Some(owner) = stop.application()
            && stop.start == fault.begun
            && stop.machine.is_some()
            && !is_spread(&owner)
            && !explained.contains(&&owner)
        {
            stranded.push((owner, stop));
        }
    }
    // In a single-node cluster, pods cannot be spread.
    if stranded.is_empty() || history.nodes.len() < 2 {
        return Vec::new();
    }
    stranded.sort_by_key(|(_, stop)| stop.duration);
    let findings = stranded.into_iter().filter_map(|(owner, stop)| {
        let end = (stop.start + stop.duration)
            .min(fault.period().end)
            .just_before();
        let finding = workloads::outage(history, &owner, &(stop.start..end))?;
        Some(finding.evidence([format!(
            "no pod was ready for {}",
            whole_seconds(stop.duration)
        )]))
    });
    findings.collect()
}

/// Reports that `cluster: working` could reach new Services only by IP address during a fault.
fn stale_dns(fault: &FaultRecord, time: &Range<Moment>, events: &[Event]) -> Option<Finding> {
    let mut failed_tests = events.iter().filter_map(|event| match &event.kind {
        EventKind::ProbeResult(ProbeResult {
            began,
            evaluation: Evaluation::False(mismatch),
            ..
        }) if time.contains(began) && mismatch.symptom.kinds.contains(&SymptomKind::StaleDns) => {
            Some(event.at)
        }
        _ => None,
    });
    let last_failure = failed_tests.next_back()?;
    let machine = &fault.machine;
    let finding = Finding::new(
        FindingKind::StaleDns,
        format!("cluster DNS did not resolve new Services during the fault on {machine}"),
    )
    .evidence([format!(
        "{} after the fault, a new Service was reachable only by its IP address",
        whole_seconds(last_failure - time.start)
    )]);
    if !fault.action.endangers_etcd_member() || fault.action.disables(Service::KubeApiserver) {
        return Some(finding);
    }
    Some(finding.fix(
        "stop a master's API server before its etcd member. An API server without etcd keeps its \
         watches open, but sends no updates",
    ))
}
