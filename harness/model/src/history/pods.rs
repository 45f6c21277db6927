//! Whether a pod really runs. The API goes on reporting the last status of a pod whose machine is
//! off, paused or cut off.

use std::collections::BTreeSet;
use std::ops::Range;

use jiff::Timestamp;

use super::History;
use crate::event::{Pod, Ready};
use crate::machine::State;
use crate::{FaultAction, Moment};

/// What has become of a pod that the API reports as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// Its machine runs, and its node is Ready.
    Running,
    /// It is paused, alone or with its machine.
    Frozen,
    /// Its machine is off, or has booted since the pod started.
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
    /// Whether its kubelet had reported the end of the pod. A deletion by force does not wait for that.
    pub had_stopped: bool,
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

    /// The same for the pod with this name, which a fault may have paused alone.
    pub fn pod_liveness(&self, pod: &str, machine: &str, started: Option<Timestamp>) -> Liveness {
        // A pause ends when kubelet has restarted all containers, because their liveness probes have failed.
        let oldest = self
            .pod_named(pod)
            .and_then(|it| it.first_started)
            .or(started);
        let is_paused = self.active_faults(machine).any(|it| {
            matches!(&it.verb, FaultAction::InPods { fault, .. } if **fault == FaultAction::Pause)
                && it.pods.contains_key(pod)
                && oldest.is_none_or(|started| started <= it.confirmed_wall)
        });
        match self.liveness(machine, started) {
            Liveness::Running | Liveness::Unconfirmed if is_paused => Liveness::Frozen,
            liveness => liveness,
        }
    }

    /// Whether an active fault has hit the pod with this name. That ends once another pod with the
    /// same name has been ready, as in a StatefulSet.
    pub fn is_hit(&self, pod: &str) -> bool {
        let turns = self.readiness.get(pod).into_iter().flatten();
        let mut active = self.injected().filter(|it| it.over.is_none());
        active.any(|fault| {
            fault.pods.get(pod).is_some_and(|uid| {
                !turns
                    .clone()
                    .any(|(at, it)| *at > fault.begun && it.uid != *uid && is_ready(it))
            })
        })
    }

    /// The pods that the API reported as ready at this time of the run.
    pub fn ready_pods_at(&self, at: Moment) -> impl Iterator<Item = &Pod> {
        self.pods_at(at).filter(|it| is_ready(it))
    }

    /// The pods that the API had at this time of the run, each as it was when its readiness last changed.
    pub fn pods_at(&self, at: Moment) -> impl Iterator<Item = &Pod> {
        let then = self
            .readiness
            .values()
            .filter_map(move |turns| turns.iter().rfind(|(since, _)| *since <= at));
        then.map(|(_, pod)| pod).filter(|it| !it.is_gone())
    }

    /// Whether a pod that was ready at this time has next turned unready without a restart, as a
    /// leader does when it steps down.
    pub fn steps_down(&self, pod: &Pod, at: Moment) -> bool {
        let mut turns = self.readiness.get(&pod.pod).into_iter().flatten();
        turns
            .find(|(since, _)| *since > at)
            .is_some_and(|(_, next)| {
                next.is_live() && !next.is_gone() && next.started == pod.started
            })
    }

    /// The pods that stopped being ready during the steps, in that order.
    pub fn pods_that_turned_unready(&self) -> impl Iterator<Item = &Pod> {
        let since = self.clock.first_step().unwrap_or(Moment::NEVER);
        let turns = self.readiness.values().flat_map(|it| it.windows(2));
        let losses = turns.filter(|it| is_ready(&it[0].1) && it[1].0 >= since);
        let mut losses = Vec::from_iter(losses.map(|it| &it[1]));
        losses.sort_by(|one, other| one.0.total_cmp(&other.0));
        losses.into_iter().map(|(_, pod)| pod)
    }

    /// The pods that were deleted, except those that were meant to end.
    pub fn deleted_pods(&self) -> impl Iterator<Item = &Pod> {
        let pods = self.deletions.iter().map(|it| &it.pod);
        pods.filter(|it| !it.is_meant_to_end())
    }

    pub(super) fn pod(&mut self, at: Moment, pod: &Pod) {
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
        let has_turned = pod.is_gone() || before.is_none_or(|it| is_ready(&it) != is_ready(pod));
        if has_turned && !pod.is_meant_to_end() {
            self.readiness
                .entry(pod.pod.clone())
                .or_default()
                .push((at, pod.clone()));
        }
    }
}

fn is_ready(pod: &Pod) -> bool {
    pod.ready && pod.is_live() && !pod.is_gone()
}
