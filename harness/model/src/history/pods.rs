//! The pods over time, and whether a pod really runs. The API keeps reporting the last status of a
//! pod that a fault has killed or paused.

use std::collections::BTreeSet;
use std::ops::Range;

use jiff::Timestamp;

use super::History;
use crate::event::{Pod, Ready};
use crate::machine::State;
use crate::{Effect, Moment};

/// What has become of a pod that the API reports as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// Its machine runs, and its node is Ready.
    Running,
    /// It is paused, alone or with its machine.
    Frozen,
    /// Its machine is off, or the pod has not restarted since a boot or a `kill-pod`.
    Dead,
    /// Its machine runs, but its node is not Ready.
    Unconfirmed,
}

/// The API has refused a controller a new pod, for example because of a quota or a webhook.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// When that was last reported.
    pub at: Moment,
    /// The name of the ReplicaSet, StatefulSet or DaemonSet, without its namespace.
    pub controller: String,
    /// Why, in the words of Kubernetes.
    pub message: String,
}

/// The API no longer has a pod.
#[derive(Debug, Clone)]
pub struct PodDeletion {
    /// When that was reported.
    pub at: Moment,
    /// The pod.
    pub pod: Pod,
}

impl History {
    /// The last report about the pod with this name up to a time of the run.
    fn pod_at(&self, name: &str, at: Moment) -> Option<&Pod> {
        let reports = self.pod_reports.get(name)?;
        let (_, pod) = reports.iter().rfind(|(reported, _)| *reported <= at)?;
        Some(pod)
    }

    /// The pods that [counted as replicas](Pod::is_live) at a time of the run.
    pub fn live_pods_at(&self, at: Moment) -> impl Iterator<Item = &Pod> {
        let names = self.pod_reports.keys();
        names
            .filter_map(move |name| self.pod_at(name, at))
            .filter(|pod| pod.is_live())
    }

    /// The latest refusal that an application got within this time.
    pub fn refusal(&self, owner: &str, time: &Range<Moment>) -> Option<&Refusal> {
        let pods = self.pods.values().chain(self.deleted_pods());
        // A pod has the name of its controller, a hyphen and a suffix.
        let controllers: BTreeSet<&str> = pods
            .filter(|it| it.owner == owner)
            .filter_map(|it| Some(it.pod.rsplit('/').next()?.rsplit_once('-')?.0))
            .collect();
        self.refusals
            .iter()
            .filter(|it| time.contains(&it.at) && controllers.contains(it.controller.as_str()))
            .max_by(|one, other| one.at.total_cmp(&other.at))
    }

    /// The liveness of a pod on this machine. `started` is when its newest container started, if
    /// that is known.
    pub fn liveness(&self, machine: &str, started: Option<Timestamp>) -> Liveness {
        // A machine runs again before the step that starts it is recorded.
        let booted = self.booted.get(machine).max(self.last_off.get(machine));
        // Kubernetes reports whole seconds.
        let is_from_before = started
            .zip(booted)
            .is_some_and(|(started, booted)| started.as_second() < booted.as_second());
        let is_not_ready = self
            .nodes
            .get(machine)
            .is_some_and(|it| it.ready != Ready::True);
        match self.halted(machine) {
            _ if is_from_before => Liveness::Dead,
            Some(State::Paused) => Liveness::Frozen,
            Some(_) => Liveness::Dead,
            None if is_not_ready => Liveness::Unconfirmed,
            None => Liveness::Running,
        }
    }

    /// Like [`liveness`](Self::liveness), but also considers faults that hit only the pod `name`.
    pub fn pod_liveness(&self, name: &str, machine: &str, started: Option<Timestamp>) -> Liveness {
        match self.liveness(machine, started) {
            Liveness::Running if self.is_killed(name, machine, started) => Liveness::Dead,
            Liveness::Running | Liveness::Unconfirmed if self.is_paused(name, machine) => {
                Liveness::Frozen
            }
            liveness => liveness,
        }
    }

    /// Whether `kill-pod` has hit the containers that started at this time. A fault on the machine
    /// could hide their restart, so the pod then does not count as killed.
    fn is_killed(&self, name: &str, machine: &str, started: Option<Timestamp>) -> bool {
        let has_fault = self.faults_of(machine).any(|fault| fault.over.is_none());
        let was_hit = self
            .injected()
            .filter(|fault| fault.verb.has(&Effect::PodsKilled))
            .filter(|kill| kill.pods.contains_key(name))
            .filter_map(|kill| self.pod_at(name, kill.begun))
            .any(|victim| started.is_some() && victim.started == started);
        was_hit && !has_fault
    }

    /// Whether a pod has a container that `pause` has frozen. kubelet replaces frozen containers
    /// that have a liveness probe, which ends the pause.
    fn is_paused(&self, name: &str, machine: &str) -> bool {
        let pod = self.pod_at(name, self.now);
        let oldest_container = pod.and_then(|pod| pod.first_started);
        self.active_faults(machine).any(|fault| {
            fault.verb.has(&Effect::PodsFrozen)
                && fault.pods.contains_key(name)
                && oldest_container <= Some(fault.confirmed_wall)
        })
    }

    /// Whether the API reported the pod with this owner and name as ready at this time of the run.
    pub fn was_ready(&self, owner: &str, name: &str, at: Moment) -> bool {
        self.pod_at(name, at)
            .is_some_and(|pod| pod.owner == owner && pod.ready && pod.is_live())
    }

    /// The pods that were deleted, except those that were meant to end.
    pub fn deleted_pods(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.deletions.iter().map(|it| &it.pod);
        pods.filter(|it| !it.is_expected_to_exit())
    }

    pub(super) fn pod(&mut self, at: Moment, pod: &Pod) {
        let reports = self.pod_reports.entry(pod.pod.clone()).or_default();
        reports.push((at, pod.clone()));
        if pod.is_gone() {
            self.pods.remove(&pod.pod);
            let pod = pod.clone();
            self.deletions.push(PodDeletion { at, pod });
        } else if !pod.is_expected_to_exit() {
            self.pods.insert(pod.pod.clone(), pod.clone());
        }
    }
}
