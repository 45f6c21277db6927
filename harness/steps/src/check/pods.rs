//! Evaluates pod readiness and placement for the `daemonset`, `deployment` and `statefulset`
//! checks.

use std::collections::BTreeMap;

use quorate_model::event::Pod;
use quorate_model::history::kubelet::KubeletSilence;
use quorate_model::history::{History, Liveness, kubelet};
use quorate_model::{Cluster, Evaluation, MachineName, PodName, Subject, Symptom, SymptomKind};

/// True if all `pods` are confirmed to be Running and Ready on one of `machines`. `missing` lists
/// problems that the caller has already found, which also make the result false.
pub(super) fn run_on(
    machines: &[MachineName],
    pods: &[(&PodName, &Pod)],
    missing: Vec<String>,
    cluster: &Cluster,
    history: &History,
) -> Evaluation {
    let mut unconfirmed_pods: BTreeMap<_, (KubeletSilence, Vec<&str>)> = BTreeMap::new();
    let mut failures: Vec<_> = missing.into_iter().map(Evaluation::fails).collect();
    for (name, pod) in pods {
        let mut add =
            |reason: String| failures.push(Evaluation::fails(reason).with(symptom_of(pod)));
        let Some(machine) = &pod.node else {
            add(format!("{name} is not scheduled to a node"));
            continue;
        };
        if !machines.contains(machine) {
            add(format!(
                "{name} is on {machine}, which is not one of the expected nodes"
            ));
        } else if let Some(reason) = not_running_reason(name, pod, machine, history) {
            add(reason);
        } else if let Err(unconfirmed) =
            kubelet::confirms_pod(pod.started, machine, cluster, history)
        {
            unconfirmed_pods
                .entry(machine)
                .or_insert((unconfirmed, Vec::new()))
                .1
                .push(name);
        }
    }
    let unconfirmed_pods = unconfirmed_pods
        .into_iter()
        .map(|(machine, (unconfirmed, pods))| {
            let them = if pods.len() == 1 { "it" } else { "them" };
            let pods = pods.join(", ");
            let since = history.clock.show(unconfirmed.since);
            let reason = format!(
                "no confirmed status from {pods} on {machine} since {since}, but the API still \
             reports {them} as running"
            );
            match history.liveness(machine, None) {
                Liveness::Dead | Liveness::Frozen => Evaluation::fails(reason)
                    .with(SymptomKind::LossUnnoticed)
                    .with(Subject::machine(machine)),
                Liveness::Running | Liveness::Unconfirmed => unconfirmed.evaluation(reason),
            }
        });
    Evaluation::all(failures.into_iter().chain(unconfirmed_pods))
}

/// Returns the subjects of a pod's failure: the pod and its machine.
pub(super) fn symptom_of(pod: &Pod) -> Symptom {
    Symptom::from_iter(pod.node.iter().map(Subject::machine)).with(Subject::Pod(pod.pod.clone()))
}

/// Returns the reason if the pod is definitely not running and ready on `machine`.
fn not_running_reason(
    name: &str,
    pod: &Pod,
    machine: &MachineName,
    history: &History,
) -> Option<String> {
    if pod.terminating {
        return Some(format!("{name} on {machine} is being deleted"));
    }
    if pod.phase != "Running" || !pod.ready {
        let ready = if pod.ready { "ready" } else { "not ready" };
        return Some(format!("{name} on {machine} is {} and {ready}", pod.phase));
    }
    // The caller reports halted machines, including when they were last confirmed.
    match history.pod_liveness(name, machine, pod.started) {
        _ if history.halted_state(machine).is_some() => None,
        Liveness::Running | Liveness::Unconfirmed => None,
        Liveness::Frozen => Some(format!("{name} on {machine} is paused")),
        Liveness::Dead if history.liveness(machine, pod.started) != Liveness::Dead => {
            Some(format!("{name} on {machine} was killed"))
        }
        Liveness::Dead => Some(format!(
            "the API reports {name} on {machine} as Running, but that status dates from before \
             {machine} booted"
        )),
    }
}
