//! Pod history, and whether a pod is really running.
//!
//! The API keeps reporting a pod's last status after a fault has killed or paused the pod.
//! [`Liveness`] corrects for this, using the recorded faults and power states.

use std::collections::BTreeSet;
use std::ops::Range;

use jiff::Timestamp;

use super::History;
use crate::event::{Pod, Ready};
use crate::machine::State;
use crate::{Effect, Moment};

/// The actual state of a pod that the API reports as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// The pod's machine is running, and its node is Ready.
    Running,
    /// The pod or its machine is paused.
    Frozen,
    /// The machine is off, or the pod has not restarted since a boot or a `kill-pod`.
    Dead,
    /// The pod's machine is running, but its node is not Ready.
    Unconfirmed,
}

/// A pod creation that the API rejected, for example because of a quota or an admission webhook.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// When the rejection was last reported.
    pub at: Moment,
    /// The name of the ReplicaSet, StatefulSet or DaemonSet, without its namespace.
    pub controller: String,
    /// The error message from Kubernetes.
    pub message: String,
}

/// The deletion of a pod from the API.
#[derive(Debug, Clone)]
pub struct PodDeletion {
    /// When the deletion was reported.
    pub at: Moment,
    /// The deleted pod.
    pub pod: Pod,
}

impl History {
    /// Returns the last status reported for the pod `name` at or before `at`.
    fn pod_at(&self, name: &str, at: Moment) -> Option<&Pod> {
        let reports = self.pod_reports.get(name)?;
        let (_, pod) = reports.iter().rfind(|(reported, _)| *reported <= at)?;
        Some(pod)
    }

    /// Returns the pods that [counted as replicas](Pod::is_live) at time `at`.
    pub fn live_pods_at(&self, at: Moment) -> impl Iterator<Item = &Pod> {
        let names = self.pod_reports.keys();
        names
            .filter_map(move |name| self.pod_at(name, at))
            .filter(|pod| pod.is_live())
    }

    /// Returns the latest rejected pod creation of the workload `owner` within `time`.
    pub fn refusal(&self, owner: &str, time: &Range<Moment>) -> Option<&Refusal> {
        let pods = self.pods.values().chain(self.deleted_pods());
        // A pod's name is its controller's name followed by a hyphen and a suffix.
        let controllers: BTreeSet<&str> = pods
            .filter(|pod| pod.owner == owner)
            .filter_map(|pod| Some(pod.pod.rsplit('/').next()?.rsplit_once('-')?.0))
            .collect();
        self.refusals
            .iter()
            .filter(|refusal| {
                time.contains(&refusal.at) && controllers.contains(refusal.controller.as_str())
            })
            .max_by(|one, other| one.at.total_cmp(&other.at))
    }

    /// Returns the liveness of a pod on `machine`, given the start time of its newest container.
    pub fn liveness(&self, machine: &str, started: Option<Timestamp>) -> Liveness {
        // A machine is already running before the step that starts it is recorded.
        let booted = self.booted.get(machine).max(self.last_off.get(machine));
        // Kubernetes reports whole seconds.
        let predates_boot = started
            .zip(booted)
            .is_some_and(|(started, booted)| started.as_second() < booted.as_second());
        let is_not_ready = self
            .nodes
            .get(machine)
            .is_some_and(|node| node.ready != Ready::True);
        match self.halted(machine) {
            _ if predates_boot => Liveness::Dead,
            Some(State::Paused) => Liveness::Frozen,
            Some(_) => Liveness::Dead,
            None if is_not_ready => Liveness::Unconfirmed,
            None => Liveness::Running,
        }
    }

    /// Like [`liveness`](Self::liveness), but also considers faults confined to the pod `name`.
    pub fn pod_liveness(&self, name: &str, machine: &str, started: Option<Timestamp>) -> Liveness {
        match self.liveness(machine, started) {
            Liveness::Running if self.is_killed(name, machine, started) => Liveness::Dead,
            Liveness::Running | Liveness::Unconfirmed if self.is_paused(name, machine) => {
                Liveness::Frozen
            }
            liveness => liveness,
        }
    }

    /// Returns true if `kill-pod` hit the containers that started at `started`. Returns false while
    /// the machine has an active fault, which could hide their restart.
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

    /// Returns true if `pause` has frozen a container of the pod. The pause ends early if the
    /// kubelet replaces the frozen containers after a failed liveness probe.
    fn is_paused(&self, name: &str, machine: &str) -> bool {
        let pod = self.pod_at(name, self.now);
        let oldest_container = pod.and_then(|pod| pod.first_started);
        self.active_faults(machine).any(|fault| {
            fault.verb.has(&Effect::PodsFrozen)
                && fault.pods.contains_key(name)
                && oldest_container <= Some(fault.confirmed_wall)
        })
    }

    /// Returns true if the API reported the pod `name` of `owner` as ready at time `at`.
    pub fn was_ready(&self, owner: &str, name: &str, at: Moment) -> bool {
        self.pod_at(name, at)
            .is_some_and(|pod| pod.owner == owner && pod.ready && pod.is_live())
    }

    /// Returns the deleted pods, except those that run to completion.
    pub fn deleted_pods(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.deletions.iter().map(|deletion| &deletion.pod);
        pods.filter(|pod| !pod.is_expected_to_exit())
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
