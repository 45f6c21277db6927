//! Whether a pod really runs. The API goes on reporting the last status of a pod whose machine is
//! off, paused or cut off.

use std::collections::BTreeSet;
use std::ops::Range;

use jiff::Timestamp;

use super::{FaultRecord, History, kubelet};
use crate::event::{Pod, Ready};
use crate::machine::State;
use crate::{FaultAction, Moment, Topology};

/// What has become of a pod that the API reports as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// Its machine runs, and its node is Ready.
    Running,
    /// It is paused, alone or with its machine.
    Frozen,
    /// Its machine is off. Or the pod has not started again since its machine booted, or a step killed it.
    Dead,
    /// Its machine runs, but its node is not Ready. Or a step killed it, and its kubelet may have
    /// started it again unseen.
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
    /// Whether its kubelet had reported the end of the pod. A deletion by force does not wait for that.
    pub had_stopped: bool,
}

/// What the API has reported about an owner of pods, such as a Deployment.
#[derive(Debug, Clone)]
pub enum OwnerChange {
    /// One of its pods has appeared, changed or gone.
    Pod(Pod),
    /// It wants this many pods. Only Deployments, StatefulSets and ReplicaSets report that.
    Replicas(usize),
}

impl History {
    /// The existing pod with this name, even if it is meant to end.
    pub fn pod_named(&self, name: &str) -> Option<&Pod> {
        self.pods.get(name).or_else(|| self.batch_pods.get(name))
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
        let booted = self.disturbed.get(machine).and_then(|it| it.booted);
        // A machine runs again before the step that starts it is recorded.
        let booted = booted.max(self.last_off.get(machine).copied());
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

    /// The same for the pod with this name, which a fault may have paused or killed alone.
    pub fn pod_liveness(
        &self,
        pod: &str,
        machine: &str,
        started: Option<Timestamp>,
        topology: &Topology,
    ) -> Liveness {
        let oldest = self
            .pod_named(pod)
            .and_then(|it| self.last_full_start(it))
            .or(started);
        let kill = self.last_kill(pod, started);
        let pauses = self.active_faults(machine).filter(|it| it.pauses_pods());
        // A kill ends a pause.
        let is_paused = pauses
            .filter(|pause| kill.is_none_or(|it| it.begun < pause.begun))
            .any(|it| it.pods.contains_key(pod) && !it.has_thawed(oldest));
        let stays_dead = |kill: &FaultRecord| {
            self.last_report(pod, &kill.pods[pod])
                .is_none_or(|it| !kubelet::may_have_restarted(it, kill, topology, self))
        };
        match self.liveness(machine, started) {
            _ if kill.is_some_and(stays_dead) => Liveness::Dead,
            Liveness::Running | Liveness::Unconfirmed if is_paused => Liveness::Frozen,
            Liveness::Running if kill.is_some() => Liveness::Unconfirmed,
            liveness => liveness,
        }
    }

    /// The last `kill-pod` that hit the containers that started at this time. kubelet reports that later.
    fn last_kill(&self, name: &str, started: Option<Timestamp>) -> Option<&FaultRecord> {
        let kills = self.injected();
        let kills = kills.filter(|it| matches!(it.verb, FaultAction::KillPod { .. }));
        let hits = kills.filter(|kill| {
            let latest = kill
                .pods
                .get(name)
                .and_then(|it| self.latest_starts.get(it));
            latest.is_some_and(|(start, reported)| {
                *reported <= kill.begun && started.is_some_and(|it| it <= *start)
            })
        });
        hits.max_by(|one, other| one.begun.total_cmp(&other.begun))
    }

    /// What the API last said about a pod, which may have been deleted since.
    fn last_report(&self, name: &str, uid: &str) -> Option<&Pod> {
        let deleted = self.deletions.iter().map(|it| &it.pod);
        let mut all = self.pod_named(name).into_iter().chain(deleted);
        all.find(|it| it.pod == name && it.uid == uid)
    }

    /// Whether the API reported the pod with this owner and name as ready at this time of the run.
    pub fn was_ready(&self, owner: &str, name: &str, at: Moment) -> bool {
        let then = self.reports(owner, name).rfind(|(since, _)| *since <= at);
        then.is_some_and(|(_, it)| it.ready && it.is_live())
    }

    /// When the oldest running container of a pod started. If none runs, this keeps its earlier value.
    pub fn last_full_start(&self, pod: &Pod) -> Option<Timestamp> {
        let own = self
            .reports(&pod.owner, &pod.pod)
            .filter(|(_, it)| it.uid == pod.uid);
        own.filter_map(|(_, it)| it.first_started)
            .max()
            .or(pod.first_started)
    }

    /// What the API has reported about the pods with this owner and name, oldest first.
    fn reports(&self, owner: &str, name: &str) -> impl DoubleEndedIterator<Item = (Moment, &Pod)> {
        let changes = self.owners.get(owner).into_iter().flatten();
        changes.filter_map(move |(at, change)| match change {
            OwnerChange::Pod(pod) if pod.pod == name => Some((*at, pod)),
            _ => None,
        })
    }

    /// The pods that were deleted, except those that were meant to end.
    pub fn deleted_pods(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.deletions.iter().map(|it| &it.pod);
        pods.filter(|it| !it.is_meant_to_end())
    }

    pub(super) fn pod(&mut self, at: Moment, pod: &Pod) {
        let latest = self.latest_starts.get(&pod.uid).map(|(start, _)| *start);
        if let Some(start) = pod.started.filter(|it| Some(*it) > latest) {
            self.latest_starts.insert(pod.uid.clone(), (start, at));
        }
        let pods = match pod.is_meant_to_end() {
            true => &mut self.batch_pods,
            false => &mut self.pods,
        };
        let before = match pod.is_gone() {
            true => pods.remove(&pod.pod),
            false => pods.insert(pod.pod.clone(), pod.clone()),
        };
        if pod.is_gone() {
            self.deletions.push(PodDeletion {
                at,
                pod: pod.clone(),
                // The garbage collector sets the phase too, but only kubelet reports containers.
                had_stopped: before.as_ref().is_some_and(Pod::has_ended) && pod.started.is_none(),
            });
        }
        if pod.is_meant_to_end() {
            return;
        }
        // For its old owner, a pod that was released or adopted is gone.
        let released = before.filter(|it| it.owner != pod.owner).map(|it| Pod {
            phase: "absent".to_owned(),
            ..it
        });
        for pod in released.into_iter().chain([pod.clone()]) {
            let changes = self.owners.entry(pod.owner.clone()).or_default();
            changes.push((at, OwnerChange::Pod(pod)));
        }
    }
}
