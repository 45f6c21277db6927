//! Whether a pod really runs. The API goes on reporting the last status of a pod whose machine is
//! off, paused or cut off.

use jiff::Timestamp;

use super::History;
use crate::event::{Pod, Ready};
use crate::machine::State;

/// What has become of a pod that the API reports as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// Its machine runs, and its node is Ready.
    Running,
    /// Its machine is paused.
    Frozen,
    /// Its machine is off, or has booted since the pod started.
    Dead,
    /// Its machine runs, but its node is not Ready.
    Unconfirmed,
}

impl History {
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

    /// Whether the API reported an existing pod as ready at this time of the run.
    pub fn was_ready(&self, pod: &str, at: f64) -> bool {
        let mut turns = self.readiness.get(pod).into_iter().flatten();
        turns
            .rfind(|(since, _)| *since <= at)
            .is_some_and(|(_, ready)| *ready)
    }

    pub(super) fn pod(&mut self, at: f64, pod: &Pod) {
        if pod.is_gone() {
            self.pods.remove(&pod.pod);
            self.readiness.remove(&pod.pod);
            return;
        }
        let before = self.pods.insert(pod.pod.clone(), pod.clone());
        if before.is_some_and(|it| it.ready) != pod.ready {
            self.readiness
                .entry(pod.pod.clone())
                .or_default()
                .push((at, pod.ready));
        }
    }
}
