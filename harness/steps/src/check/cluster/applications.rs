//! Verifies replica counts for the `cluster: working` check. Each Deployment, StatefulSet,
//! DaemonSet and ReplicaSet must have as many ready pods as it declares, minus those affected by an
//! active fault.
//!
//! For example, if a Deployment has three replicas and one of them was on a killed machine, it
//! needs two ready pods on other machines.

#[cfg(test)]
mod tests;

use std::collections::HashMap;

use quorate_model::event::Pod;
use quorate_model::event::names::IGNORE_REPLICAS;
use quorate_model::history::{FaultRecord, History, Liveness};
use quorate_model::{Cluster, Evaluation, Machine, Mismatch, Owner, Subject, SymptomKind};

use super::survivors;
use crate::check::pods;

/// The maximum number of controllers named in a failure message.
const MAX_CONTROLLERS: usize = 3;

/// True if every controller has enough ready pods.
pub(super) fn evaluate(cluster: &Cluster, history: &History) -> Evaluation {
    let impact = FaultImpact::new(cluster, history);
    let affected = impact.affected_replicas();
    // This runs after every event, so it must not scan all pods for each controller.
    let mut unaffected: HashMap<&Owner, Vec<&Pod>> = HashMap::new();
    for pod in history.pods.current().values() {
        if pod.is_live() && !impact.affects(pod) {
            unaffected.entry(&pod.owner).or_default().push(pod);
        }
    }
    let shortfalls = history
        .pods
        .desired_replicas()
        .iter()
        .filter_map(|(controller, declared)| {
            let needed = declared.saturating_sub(*affected.get(controller).unwrap_or(&0));
            let pods = unaffected.remove(controller).unwrap_or_default();
            shortfall(controller, needed, pods, history)
        })
        .take(MAX_CONTROLLERS);
    let mut evaluation = Evaluation::all(shortfalls.map(Evaluation::False));
    // Before the first step, no fault has been injected, so the pods are probably unready by design
    // (standbys) or were already broken. Suggest excluding them.
    if let Evaluation::False(Mismatch { reason, .. }) = &mut evaluation
        && history.clock.first_step().is_none()
    {
        *reason += &format!("; to exclude a controller, annotate it with `{IGNORE_REPLICAS}=true`");
    }
    evaluation
}

/// Describes a controller's missing pods, or returns `None` if enough are ready.
fn shortfall(
    controller: &Owner,
    needed: usize,
    pods: Vec<&Pod>,
    history: &History,
) -> Option<Mismatch> {
    let (ready, unready): (Vec<&Pod>, Vec<&Pod>) =
        pods.into_iter().partition(|pod| is_ready(pod, history));
    if ready.len() >= needed {
        return None;
    }
    let cause = match unready.first() {
        Some(pod) => {
            let reason = match &pod.node {
                Some(node) => format!("{} on {node} is not ready", pod.pod),
                None => format!("{} is not scheduled", pod.pod),
            };
            Mismatch::new(reason)
                .with(SymptomKind::PodsNotReady)
                .with(pods::symptom_of(pod))
        }
        None => Mismatch::new("a pod has not been replaced").with(SymptomKind::PodsMissing),
    };
    let ready = ready.len();
    let shortfall =
        cause.map(|cause| format!("{controller} has {ready} of {needed} ready pods: {cause}"));
    Some(shortfall.with(Subject::Workload(controller.clone())))
}

/// Returns true if `pod` is ready and not known to be dead. The API keeps reporting a pod as ready
/// for a while after a reboot or a `kill-pod`.
fn is_ready(pod: &Pod, history: &History) -> bool {
    let is_dead = |node| history.pod_liveness(&pod.pod, node, pod.started) == Liveness::Dead;
    pod.ready && !pod.node.as_ref().is_some_and(is_dead)
}

/// The machines and pods affected by the active faults.
struct FaultImpact<'a> {
    history: &'a History,
    survivors: Vec<&'a Machine>,
    faults: Vec<&'a FaultRecord>,
    /// The pods that existed when each active fault began, and those that exist now.
    snapshots: Vec<Vec<&'a Pod>>,
}

impl<'a> FaultImpact<'a> {
    fn new(cluster: &'a Cluster, history: &'a History) -> Self {
        let faults: Vec<_> = history
            .injected_faults()
            .filter(|fault| fault.period().contains(&history.now))
            .collect();
        let snapshots = faults
            .iter()
            .map(|fault| fault.begun)
            .chain(history.injection.as_ref().map(|injection| injection.begun))
            .chain([history.now])
            .map(|at| history.pods.live_at(at).collect())
            .collect();
        Self {
            history,
            survivors: survivors(cluster, history),
            faults,
            snapshots,
        }
    }

    /// Returns true if `pod` or its machine has a fault. While a pod-level fault is being injected,
    /// all pods on its machines are considered affected.
    fn affects(&self, pod: &Pod) -> bool {
        let Some(node) = pod.node.as_ref() else {
            return false;
        };
        let node_survives = self.survivors.iter().any(|machine| machine.name == *node);
        let pod_is_hit = self
            .faults
            .iter()
            .any(|fault| fault.pods.get(&pod.pod) == Some(&pod.uid));
        !node_survives || pod_is_hit || self.history.injection_on(node).is_some()
    }

    /// Returns the number of each controller's replicas that are affected by faults. Evicted pods
    /// are included, because their replacements may be unschedulable until the fault is reverted.
    fn affected_replicas(&self) -> HashMap<&'a Owner, usize> {
        let mut most = HashMap::new();
        for pods in &self.snapshots {
            let mut counts = HashMap::new();
            for pod in pods.iter().filter(|pod| self.affects(pod)) {
                let count = counts.entry(&pod.owner).or_insert(0);
                *count += 1;
                let most = most.entry(&pod.owner).or_insert(0);
                *most = usize::max(*most, *count);
            }
        }
        most
    }
}
