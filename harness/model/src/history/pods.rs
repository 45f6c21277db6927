//! Pod history, and whether a pod is really running.
//!
//! The API keeps reporting a pod's last status after a fault has killed or paused the pod.
//! [`Liveness`] corrects for this, using the recorded faults and power states.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::Timestamp;

use super::{History, Observation};
use crate::event::{Event, Exit, ForcedDeletion, Pod, Ready};
use crate::machine::State;
use crate::{MachineName, Object};

use crate::{Effect, Moment, Owner, PodName};

/// The part of a [`History`] that describes pods and their controllers.
#[derive(Debug, Default, Clone)]
pub struct PodHistory {
    current: BTreeMap<PodName, Pod>,
    /// Every status reported for each pod, oldest first. Includes pods that run to completion.
    reports: BTreeMap<PodName, Vec<(Moment, Pod)>>,
    deletions: Vec<PodDeletion>,
    forced_deletions: Vec<Observation<ForcedDeletion>>,
    desired_replicas: BTreeMap<Owner, usize>,
    daemon_sets: BTreeSet<String>,
    exits: Vec<ContainerExit>,
    warnings: BTreeMap<PodName, Vec<PodWarning>>,
    refusals: Vec<Refusal>,
}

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

/// A Kubernetes Event of type `Warning` about a pod.
#[derive(Debug, Clone)]
pub struct PodWarning {
    /// When the warning was last reported.
    pub at: Moment,
    /// The event's reason, such as `FailedMount`.
    pub reason: String,
    /// The event's message.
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

/// A container exit, with its times converted to the run clock.
#[derive(Debug, Clone)]
pub struct ContainerExit {
    /// When the container started.
    pub started: Option<Moment>,
    /// When the container exited.
    pub ended: Moment,
    /// When Kubernetes reported the exit.
    pub reported: Moment,
    /// The exit as Kubernetes reported it.
    pub exit: Exit,
}

impl PodHistory {
    /// The pods that exist now, by name, except those that run to completion.
    pub fn current(&self) -> &BTreeMap<PodName, Pod> {
        &self.current
    }

    /// All pod deletions, including those of pods that run to completion.
    pub fn deletions(&self) -> &[PodDeletion] {
        &self.deletions
    }

    /// The running pods that were deleted without a grace period.
    pub fn forced_deletions(&self) -> &[Observation<ForcedDeletion>] {
        &self.forced_deletions
    }

    /// The desired replica count of each workload.
    pub fn desired_replicas(&self) -> &BTreeMap<Owner, usize> {
        &self.desired_replicas
    }

    /// The names of all DaemonSets.
    pub fn daemon_sets(&self) -> &BTreeSet<String> {
        &self.daemon_sets
    }

    /// The exits of containers that should have kept running.
    pub fn exits(&self) -> &[ContainerExit] {
        &self.exits
    }

    /// Returns the warnings about the pod `name`, oldest first. Collected only after the last step.
    pub fn warnings(&self, name: &str) -> &[PodWarning] {
        self.warnings.get(name).map_or_default(Vec::as_slice)
    }

    /// The pod creations that the API rejected. Collected only after the last step.
    pub fn refusals(&self) -> &[Refusal] {
        &self.refusals
    }

    /// Returns the statuses that were reported for each pod name, oldest first.
    pub fn reports(&self) -> impl Iterator<Item = &[(Moment, Pod)]> {
        self.reports.values().map(Vec::as_slice)
    }

    /// Returns the statuses that were reported for the pod `name`, oldest first.
    pub fn reports_of(&self, name: &str) -> &[(Moment, Pod)] {
        self.reports.get(name).map_or_default(Vec::as_slice)
    }

    /// Returns the last status reported for the pod `name` at or before `at`.
    pub fn at(&self, name: &str, at: Moment) -> Option<&Pod> {
        let reports = self.reports.get(name)?;
        let (_, pod) = reports.iter().rfind(|(reported, _)| *reported <= at)?;
        Some(pod)
    }

    /// Returns the pods that [counted as replicas](Pod::is_live) at time `at`.
    pub fn live_at(&self, at: Moment) -> impl Iterator<Item = &Pod> {
        self.reports
            .values()
            .filter_map(move |reports| reports.iter().rfind(|(reported, _)| *reported <= at))
            .map(|(_, pod)| pod)
            .filter(|pod| pod.is_live())
    }

    /// Returns the latest rejected pod creation of the workload `owner` within `time`.
    pub fn refusal(&self, owner: &Owner, time: &Range<Moment>) -> Option<&Refusal> {
        let pods = self.current.values().chain(self.deleted());
        // A pod's name is its controller's name followed by a hyphen and a suffix.
        let controllers: BTreeSet<&str> = pods
            .filter(|pod| pod.owner == *owner)
            .filter_map(|pod| Some(pod.pod.short().rsplit_once('-')?.0))
            .collect();
        self.refusals
            .iter()
            .filter(|refusal| {
                time.contains(&refusal.at) && controllers.contains(refusal.controller.as_str())
            })
            .max_by(|one, other| one.at.total_cmp(&other.at))
    }

    /// Returns true if the API reported the pod `name` of `owner` as ready at time `at`.
    pub fn was_ready(&self, owner: &Owner, name: &str, at: Moment) -> bool {
        self.at(name, at)
            .is_some_and(|pod| pod.owner == *owner && pod.ready && pod.is_live())
    }

    /// Returns the deleted pods, except those that run to completion.
    pub fn deleted(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.deletions.iter().map(|deletion| &deletion.pod);
        pods.filter(|pod| !pod.is_expected_to_exit())
    }

    pub(super) fn record_status(&mut self, at: Moment, pod: &Pod) {
        let reports = self.reports.entry(pod.pod.clone()).or_default();
        reports.push((at, pod.clone()));
        if pod.is_gone() {
            self.current.remove(&pod.pod);
            let pod = pod.clone();
            self.deletions.push(PodDeletion { at, pod });
        } else if !pod.is_expected_to_exit() {
            self.current.insert(pod.pod.clone(), pod.clone());
        }
    }

    pub(super) fn record_forced_deletion(&mut self, at: Moment, deletion: &ForcedDeletion) {
        self.forced_deletions.push(Observation::new(at, deletion));
    }

    pub(super) fn record_scale(&mut self, owner: &Owner, replicas: usize) {
        self.desired_replicas.insert(owner.clone(), replicas);
    }

    pub(super) fn record_daemon_set(&mut self, name: &str, exists: bool) {
        if exists {
            self.daemon_sets.insert(name.to_owned());
        } else {
            self.daemon_sets.remove(name);
        }
    }

    /// Records a Kubernetes warning about `object`, if it explains a missing pod.
    pub(super) fn record_warning(
        &mut self,
        at: Moment,
        object: &Object,
        reason: &str,
        message: &str,
    ) {
        let message = message.to_owned();
        if reason == "FailedCreate" {
            let controller = object.name.clone();
            self.refusals.push(Refusal {
                at,
                controller,
                message,
            });
        } else if object.kind == "Pod" {
            let name = PodName::new(&object.namespace, &object.name);
            let warnings = self.warnings.entry(name).or_default();
            let position = warnings.partition_point(|earlier| earlier.at <= at);
            let reason = reason.to_owned();
            warnings.insert(
                position,
                PodWarning {
                    at,
                    reason,
                    message,
                },
            );
        }
    }
}

impl History {
    /// Returns the liveness of a pod on `machine`, given the start time of its newest container.
    pub fn liveness(&self, machine: &MachineName, started: Option<Timestamp>) -> Liveness {
        // A machine is already running before the step that starts it is recorded.
        let booted = self
            .booted_at
            .get(machine)
            .max(self.last_off_at.get(machine));
        // Kubernetes reports whole seconds.
        let predates_boot = started
            .zip(booted)
            .is_some_and(|(started, booted)| started.as_second() < booted.as_second());
        let is_not_ready = self
            .nodes
            .get(machine)
            .is_some_and(|node| node.ready != Ready::True);
        match self.halted_state(machine) {
            _ if predates_boot => Liveness::Dead,
            Some(State::Paused) => Liveness::Frozen,
            Some(_) => Liveness::Dead,
            None if is_not_ready => Liveness::Unconfirmed,
            None => Liveness::Running,
        }
    }

    /// Like [`liveness`](Self::liveness), but also considers faults confined to the pod `name`.
    pub fn pod_liveness(
        &self,
        name: &str,
        machine: &MachineName,
        started: Option<Timestamp>,
    ) -> Liveness {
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
    fn is_killed(&self, name: &str, machine: &MachineName, started: Option<Timestamp>) -> bool {
        let has_fault = self.has_active_machine_fault(machine);
        let was_hit = self
            .injected_faults()
            .filter(|fault| fault.action.has(&Effect::PodsKilled))
            .filter(|kill| kill.pods.contains_key(name))
            .filter_map(|kill| self.pods.at(name, kill.begun))
            .any(|victim| started.is_some() && victim.started == started);
        was_hit && !has_fault
    }

    /// Returns true if `pause` has frozen a container of the pod. The pause ends early if the
    /// kubelet replaces the frozen containers after a failed liveness probe.
    fn is_paused(&self, name: &str, machine: &MachineName) -> bool {
        let pod = self.pods.at(name, self.now);
        let oldest_container = pod.and_then(|pod| pod.first_started);
        self.active_faults(machine).any(|fault| {
            fault.action.has(&Effect::PodsFrozen)
                && fault.pods.contains_key(name)
                && oldest_container <= Some(fault.confirmed_wall)
        })
    }

    pub(super) fn record_exit(&mut self, event: &Event, exit: &Exit) {
        let in_run = |time| event.at - self.timestamp_age(event, &exit.node, time);
        let exit = ContainerExit {
            started: exit.started.map(in_run),
            ended: exit.ended.map_or(event.at, in_run),
            reported: event.at,
            exit: exit.clone(),
        };
        self.pods.exits.push(exit);
    }
}
