//! Diagnoses why an application involved in the failure lost its pods or its data.
//!
//! These rules run only if no platform component explains the failure.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_model::OwnerKind;
use quorate_model::SymptomKind::{
    ContainerCrashed, DataLost, EvictionRefused, NotAdmitted, PodsMissing, PodsNotReady,
};
use quorate_model::event::Pod;
use quorate_model::history::History;
use quorate_model::snapshot::PodSnapshot;
use quorate_model::{Moment, Owner, Subject};

use crate::blockers::{self, Blocker};
use crate::case::Case;
use crate::finding::REMOVE_CAUSE;
use crate::observed::{is_dead, is_lost, is_not_ready};
use crate::observed::{node_of, settings};
use crate::role::Roles;
use crate::text::{application, list};
use crate::{Finding, FindingKind, data, eviction, remedy};

pub(crate) fn causes(case: &Case<'_>) -> Vec<Finding> {
    let pods = case
        .history
        .pods
        .current()
        .values()
        .chain(case.history.pods.deleted());
    let owners = BTreeSet::from_iter(pods.map(|pod| &pod.owner));
    let each = owners.into_iter().filter_map(|owner| {
        if case.symptom_is(&[EvictionRefused]) {
            eviction::refused(case, owner)
        } else if !is_affected(case, owner) {
            None
        } else if case.is_about_availability() {
            out_of_memory(case, owner).or_else(|| without_pods(case, owner))
        } else if case.symptom_is(&[DataLost]) {
            data::cause(case, owner)
        } else if case.symptom_is(&[ContainerCrashed]) {
            out_of_memory(case, owner)
        } else {
            None
        }
    });
    let findings = Vec::from_iter(each);
    if findings.is_empty() {
        Vec::from_iter(failing_webhook(case))
    } else {
        findings
    }
}

/// Whether the symptom refers to the workload, one of its pods, or a Service that selects them.
fn is_affected(case: &Case<'_>, owner: &Owner) -> bool {
    let is_needed = |service: &String| {
        case.involves_service(service)
            || case.symptom_is(&[NotAdmitted])
                && case
                    .before
                    .webhooks
                    .values()
                    .any(|webhook| webhook == service)
    };
    let mut owned_pods = case
        .before
        .pods
        .iter()
        .filter(|pod| pod.owner.as_ref() == Some(owner));
    case.symptom_mentions(&owner.to_string())
        || pods_of(case, owner).any(|pod| case.symptom_mentions(&pod.pod))
        || owned_pods.any(|pod| pod.services.iter().any(is_needed))
}

/// Returns the workload's pods at the time of the failure.
fn pods_of<'a>(case: &Case<'a>, owner: &'a Owner) -> impl Iterator<Item = &'a Pod> + use<'a> {
    let pods = case.history.pods.current().values();
    pods.filter(move |pod| pod.owner == *owner && !pod.has_ended())
}

fn without_pods(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let history = case.history;
    let time = case.fault_began..Moment::NEVER;
    if pods_of(case, owner).any(|pod| pod.ready && pod.is_live() && !is_dead(history, pod, case.at))
    {
        // The workload is still serving, so only a check on its pods can have failed.
        let blocker = blocker(history, owner, &time)
            .filter(|_| case.symptom_is(&[PodsMissing, PodsNotReady]));
        return blocker.map(|blocker| not_replaced(owner, blocker));
    }
    outage(history, owner, &time)
}

/// Explains why a workload had no working pod during `time`, which begins with a fault.
pub(crate) fn outage(history: &History, owner: &Owner, time: &Range<Moment>) -> Option<Finding> {
    let mut pods: Vec<&Pod> = history.pods.live_at(time.start).collect();
    pods.retain(|pod| pod.owner == *owner && pod.ready);
    let nodes: BTreeSet<&str> = pods.iter().map(|pod| node_of(pod)).collect();
    let is_hit = |node: &&str| {
        history
            .injected_faults()
            .any(|fault| fault.machine == *node && time.contains(&fault.begun))
    };
    let end = time.end.min(history.now);
    let is_down = |node: &&str| is_lost(history, node, end) || is_not_ready(history, node, end);
    let is_all_hit = !nodes.is_empty() && nodes.iter().all(is_hit);
    match blocker(history, owner, time) {
        Some(blocker) if !is_all_hit || !nodes.iter().all(is_down) => {
            Some(not_replaced(owner, blocker))
        }
        blocker => {
            is_all_hit.then(|| on_one_machine(history, owner, &list(&nodes), pods.len(), blocker))
        }
    }
}

/// Returns what kept the pods of `owner` from being replaced at the end of `time`.
fn blocker(history: &History, owner: &Owner, time: &Range<Moment>) -> Option<Blocker> {
    let end = time.end.min(history.now);
    blockers::of_start_during(history, owner, time).or_else(|| {
        let pods = history
            .pods
            .reports()
            .filter_map(|reports| history.pods.at(&reports[0].1.pod, end));
        let mut own = pods.filter(|pod| pod.owner == *owner && !pod.is_gone() && !pod.has_ended());
        own.find_map(|pod| blockers::of_stranded(history, pod, end))
    })
}

fn not_replaced(owner: &Owner, blocker: Blocker) -> Finding {
    let cause = format!(
        "{} cannot replace its missing pods: {}",
        application(owner),
        blocker.reason
    );
    Finding {
        fix: blocker.fix,
        ..Finding::new(blocker.kind, cause)
    }
}

/// Builds the finding for a workload whose `replicas` were all on the failed `machines`.
fn on_one_machine(
    history: &History,
    owner: &Owner,
    machines: &str,
    replicas: usize,
    blocker: Option<Blocker>,
) -> Finding {
    let services = settings(history, owner).map_or(&[][..], |pod| &pod.services);
    let mut webhooks = history.first_snapshot.webhooks.iter();
    let served = webhooks.find(|(_, service)| services.contains(service));
    let role = served.map_or(String::new(), |(name, _)| {
        format!(", which serves the webhook {name},")
    });
    let mut cause = format!(
        "all pods of {}{role} were on {machines}",
        application(owner)
    );
    let mut fix = redundancy(history, owner, replicas);
    if let Some(blocker) = blocker {
        cause += &format!(", and {}", blocker.reason);
        // Another replica avoids the wait for a failed node, but not a replacement that cannot start.
        if blocker.kind != FindingKind::Toleration && owner.kind != OwnerKind::StatefulSet {
            fix = blocker.fix.unwrap_or(fix);
        }
    }
    Finding::new(FindingKind::SingleInstance, cause).fix(fix)
}

/// Suggests how a workload whose `replicas` were lost together can survive that.
pub(crate) fn redundancy(history: &History, owner: &Owner, replicas: usize) -> String {
    let unknown = PodSnapshot {
        owner: Some(owner.clone()),
        ..PodSnapshot::default()
    };
    let pod = settings(history, owner).unwrap_or(&unknown);
    remedy::redundancy(&Roles::new(&history.first_snapshot), pod, replicas, "nodes")
}

fn out_of_memory(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let is_recent = |ended: Moment| {
        case.history
            .clock
            .first_step()
            .is_none_or(|first| ended >= first)
    };
    let killed = case.history.pods.exits().iter().rfind(|ended| {
        ended.exit.is_out_of_memory
            && is_recent(ended.ended)
            && pods_of(case, owner).any(|pod| pod.pod == ended.exit.pod)
    })?;
    let exit = &killed.exit;
    let cause = format!("{} in pod {} was OOM-killed", exit.container, exit.pod);
    Some(match &exit.memory_limit {
        Some(limit) => Finding::new(FindingKind::OutOfMemory, format!("{cause} at its memory limit of {limit}"))
            .fix("raise `resources.limits.memory`, or reduce the application's memory usage"),
        None => Finding::new(FindingKind::OutOfMemory, format!("{cause} because {} ran out of memory", exit.node))
            .fix("set `resources.requests.memory` for the pods on that node, or give the node more memory"),
    })
}

/// Reports a required webhook that the API server failed to call, according to a rejection message.
fn failing_webhook(case: &Case<'_>) -> Option<Finding> {
    let mentions = case.subjects().filter_map(|subject| match subject {
        Subject::Mention(text) => Some(text),
        _ => None,
    });
    let mut errors = mentions.chain(
        case.history
            .pods
            .refusals()
            .iter()
            .filter(|refusal| refusal.at >= case.fault_began)
            .map(|refusal| &refusal.message),
    );
    let (webhook, error) = errors.find_map(|error| {
        let mut webhooks = case.before.webhooks.keys();
        Some((
            webhooks.find(|name| error.contains(&format!("failed calling webhook \"{name}\"")))?,
            error,
        ))
    })?;
    let (problem, fix) = if error.contains("x509") {
        (
            "does not trust the certificate of",
            "give the webhook a certificate that survives restarts, or update its `caBundle` at each start",
        )
    } else {
        ("cannot call", REMOVE_CAUSE)
    };
    let cause = format!(
        "the API server {problem} the webhook {webhook}, so it rejects matching requests (`failurePolicy: Fail`)"
    );
    Some(
        Finding::new(FindingKind::Webhook, cause)
            .evidence([error])
            .fix(fix),
    )
}
