//! Diagnoses why an application involved in the failure lost its pods or its data.
//!
//! These rules run only if no platform component explains the failure.

use std::collections::BTreeSet;

use quorate_model::SymptomKind::{
    ContainerCrashed, DataLost, EvictionRefused, NotAdmitted, PodsMissing, PodsNotReady,
};
use quorate_model::event::Pod;
use quorate_model::history::Refusal;
use quorate_model::text::whole_seconds;
use quorate_model::{Moment, Owner, OwnerKind, Subject};

use crate::case::{Case, node_of};
use crate::finding::REMOVE_CAUSE;
use crate::text::{application, list};
use crate::{Finding, FindingKind, predict};

const SPREAD: &str = "run two or more pods on different nodes (`topologySpreadConstraints`)";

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
            refused_eviction(case, owner)
        } else if !is_affected(case, owner) {
            None
        } else if case.is_about_availability() {
            out_of_memory(case, owner).or_else(|| without_pods(case, owner))
        } else if case.symptom_is(&[DataLost]) {
            without_volume(case, owner)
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

/// Splits a workload's pods into those on failed nodes and the others.
fn stranded_and_other_pods<'a>(case: &Case<'a>, owner: &'a Owner) -> (Vec<&'a Pod>, Vec<&'a Pod>) {
    pods_of(case, owner).partition(|pod| {
        let node = node_of(pod);
        case.is_lost(node) || case.has_fault(node) && !case.is_ready(node)
    })
}

/// Reports a pod that Kubernetes leaves on its failed node for now.
fn tolerating(case: &Case<'_>, pod: &Pod) -> Option<Finding> {
    let node = node_of(pod);
    if pod.terminating || case.is_ready(node) || !pod.owner.kind.is_stateless() {
        return None;
    }
    let (not_ready_since, _) = case.history.nodes.get(node)?.transitions.last()?;
    let settings = case.before.pods.iter().find(|it| it.name == pod.pod)?;
    let limit = match settings.toleration_seconds {
        Some(seconds) => format!("for {seconds} s"),
        None => "indefinitely".to_owned(),
    };
    let cause = format!(
        "{} does not replace its pod on {node} yet, because the pod tolerates a failed node {limit}",
        application(&pod.owner)
    );
    let waited = whole_seconds(case.at - *not_ready_since);
    Some(
        Finding::new(FindingKind::Toleration, cause)
            .evidence([format!("{node} had been NotReady for {waited}")])
            .fix("lower `tolerationSeconds` for `node.kubernetes.io/unreachable` and `node.kubernetes.io/not-ready`"),
    )
}

fn without_pods(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let (stranded, others) = stranded_and_other_pods(case, owner);
    let obstacle = obstacle(case, owner);
    if others.iter().any(|pod| pod.ready && pod.is_live()) {
        // The workload is still serving, so only a check on its pods can have failed.
        if !case.symptom_is(&[PodsMissing, PodsNotReady]) {
            return None;
        }
        let is_stuck = |pod: &&&Pod| {
            owner.kind == OwnerKind::StatefulSet && (pod.terminating || case.is_lost(node_of(pod)))
        };
        let stuck = stranded.iter().find(is_stuck).map(|pod| {
            not_replaced(
                owner,
                format!(
                    "{} is not replaced, because a StatefulSet must never run a pod twice",
                    pod.pod
                ),
            )
            .fix("taint the failed node with `node.kubernetes.io/out-of-service`")
        });
        let tolerated = stranded.iter().find_map(|pod| tolerating(case, pod));
        return obstacle.or(stuck).or(tolerated);
    }
    // Unready pods on healthy nodes indicate a different problem.
    if !stranded.is_empty() && (others.is_empty() || stranded.iter().all(|pod| pod.terminating)) {
        let nodes: BTreeSet<_> = stranded.iter().map(|pod| node_of(pod)).collect();
        let evidence = obstacle.into_iter().flat_map(|obstacle| obstacle.evidence);
        return Some(on_one_machine(case, owner, &list(nodes)).evidence(evidence));
    }
    obstacle.or_else(|| single_replica(case, owner))
}

/// Builds the finding for a workload whose pods were all on the failed `machines`. Includes the
/// evidence and fix of a matching prediction, if there is one.
pub(crate) fn on_one_machine(case: &Case<'_>, owner: &Owner, machines: &str) -> Finding {
    let cause = format!("all pods of {} were on {machines}", application(owner));
    let finding = Finding::new(FindingKind::SingleInstance, cause);
    let predicted = case.predictions.iter().find(|prediction| {
        let predict::Subject::Workload { owner: subject, .. } = &prediction.subject else {
            return false;
        };
        subject == owner && prediction.machines == [machines]
    });
    match predicted {
        Some(prediction) => finding
            .evidence([&prediction.summary])
            .evidence(&prediction.phases)
            .evidence(&prediction.evidence)
            .fix(&prediction.fix),
        None => finding.fix(SPREAD),
    }
}

fn not_replaced(owner: &Owner, evidence: String) -> Finding {
    Finding::new(
        FindingKind::NotReplaced,
        format!("{} cannot replace its missing pods", application(owner)),
    )
    .evidence([evidence])
}

pub(crate) fn describe_refusal(refusal: &Refusal) -> String {
    format!(
        "Kubernetes could not create a new pod: `{}`",
        refusal.message
    )
}

/// Reports the reason that Kubernetes gives for not running a replacement pod.
pub(crate) fn obstacle(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let (_, pods) = stranded_and_other_pods(case, owner);
    let history = case.history;
    // Ignore a rejection if a pod was created after it.
    let refusal = history
        .pods
        .refusal(owner, &(history.last_change()..Moment::NEVER))
        .filter(|refusal| {
            pods.iter()
                .all(|pod| pod.terminating || history.pods.was_ready(owner, &pod.pod, refusal.at))
        });
    if let Some(refusal) = refusal {
        return Some(not_replaced(owner, describe_refusal(refusal)).fix(REMOVE_CAUSE));
    }
    // Mounts often fail briefly after a reboot. A pod gets its address once they have succeeded.
    let mut waiting = pods
        .iter()
        .filter(|pod| pod.address.is_none() && !pod.ready && !pod.terminating);
    let volume_error = waiting.find_map(|pod| {
        let error = history
            .pods
            .volume_errors()
            .get(pod.pod.rsplit('/').next()?)?;
        Some(format!("{} cannot mount a volume: {error}", pod.pod))
    });
    if let Some(error) = volume_error {
        return Some(not_replaced(owner, error).fix(REMOVE_CAUSE));
    }
    let mut current = history
        .latest_snapshot
        .pods
        .iter()
        .filter(|pod| pod.owner.as_ref() == Some(owner) && !case.is_lost(&pod.node));
    // A newly scheduled pod is always in ContainerCreating for a while.
    let (pod, trouble) = current.find_map(|pod| {
        Some((
            pod,
            pod.trouble
                .as_ref()
                .filter(|trouble| !trouble.starts_with("ContainerCreating"))?,
        ))
    })?;
    Some(if pod.node.is_empty() {
        not_replaced(owner, format!("{} is not scheduled: {trouble}", pod.name))
            .evidence(
                pod.placement
                    .iter()
                    .map(|placement| format!("the pod has {placement}")),
            )
            .fix("make sure that another node can run the pod")
    } else {
        not_replaced(
            owner,
            format!("{} on {} does not start: {trouble}", pod.name, pod.node),
        )
    })
}

/// Returns the workload's pod if it had exactly one before the fault.
fn only_pod<'a>(case: &Case<'a>, owner: &Owner) -> Option<&'a Pod> {
    let mut pods = case
        .history
        .pods
        .live_at(case.fault_began)
        .filter(|pod| pod.owner == *owner);
    match (pods.next(), pods.next()) {
        (Some(only), None) => Some(only),
        _ => None,
    }
}

fn single_replica(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let node = node_of(only_pod(case, owner).filter(|pod| pod.ready)?);
    let fault = case
        .history
        .injected_faults()
        .find(|fault| fault.machine == node && fault.begun >= case.fault_began)?;
    let cause = format!(
        "{} has only one replica, and `{}` took it down before a replacement was ready",
        application(owner),
        fault.action.describe(&node)
    );
    Some(
        Finding::new(FindingKind::SingleInstance, cause)
            .fix(format!("{SPREAD}, with a PodDisruptionBudget")),
    )
}

fn without_volume(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let mut owned_pods = case
        .before
        .pods
        .iter()
        .filter(|pod| pod.owner.as_ref() == Some(owner));
    owned_pods
        .next()
        .filter(|pod| pod.has_persistent_volume == Some(false) && owned_pods.next().is_none())?;
    let pod = case
        .history
        .pods
        .deleted()
        .find(|pod| pod.owner == *owner)?;
    let cause = format!(
        "{} has no persistent volume, so its data was deleted with the pod {}",
        application(owner),
        pod.pod
    );
    Some(
        Finding::new(FindingKind::NoVolume, cause).fix("store the data on a PersistentVolumeClaim"),
    )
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

/// Reports a PodDisruptionBudget that blocks a drain. A drain evicts all pods except those of
/// DaemonSets, so any other remaining pod is protected by a budget.
fn refused_eviction(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let node = &case.history.injected_faults().last()?.machine;
    let is_evictable = owner.kind.has_replicas();
    let pod =
        pods_of(case, owner).find(|pod| is_evictable && pod.is_live() && node_of(pod) == node)?;
    let ready = pods_of(case, owner)
        .filter(|pod| pod.ready && pod.is_live())
        .count();
    let cause = format!(
        "a PodDisruptionBudget blocks the eviction of pod {} of {}",
        pod.pod,
        application(owner)
    );
    Some(
        Finding::new(FindingKind::DisruptionBudget, cause)
            .evidence([format!("ready pods: {ready}; disruptions allowed: 0")])
            .fix("add a replica, or relax the budget to `maxUnavailable: 1`"),
    )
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
