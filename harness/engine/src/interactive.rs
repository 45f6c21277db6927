//! The interface between the engine and a console, in which the user types steps.

use std::fmt::Debug;

use async_trait::async_trait;
use quorate_diagnosis::Diagnosis;
use quorate_model::event::{EventKind, NO_LINE};
use quorate_model::record::Recorder;
use quorate_syntax::{Node, Problems, Scope};
use tokio_util::sync::CancellationToken;

use crate::failure::{Failure, Result, run_error};
use crate::scenario::{Scenario, Step, next_step};
use crate::{Engine, Monitor, plan};

/// Gives the user control of a run. The engine makes at most one call per run.
#[async_trait(?Send)]
pub trait Console: Debug {
    /// Runs typed steps instead of the scenario's steps, and returns the first failure.
    async fn instead_of_steps(&self, controls: Controls<'_>) -> Result<()>;

    /// Lets the user investigate a failure while its faults are active. The run stays failed.
    async fn after_failure(&self, controls: Controls<'_>, failure: &Failure);
}

/// A console's access to the run.
#[derive(Clone, Copy)]
pub struct Controls<'a> {
    /// The scenario that the run started with.
    pub scenario: &'a Scenario,
    /// The source of the current history.
    pub monitor: &'a Monitor,
    /// The event log.
    pub recorder: &'a Recorder,
    /// Cancels the whole run.
    pub cancel: &'a CancellationToken,
    engine: &'a Engine<'a>,
}

impl<'a> Controls<'a> {
    /// Hands the run over to the user. From now on, invariant violations do not abort steps.
    pub(crate) fn open(engine: &'a Engine<'a>) -> Self {
        engine.is_interactive.set(true);
        engine.recorder.record(EventKind::ConsoleOpened);
        Self {
            scenario: engine.scenario,
            monitor: engine.monitor,
            recorder: engine.recorder,
            cancel: engine.cancel,
            engine,
        }
    }

    /// Parses a step and returns it with its warnings. Adds any named selectors to `scope`.
    ///
    /// # Errors
    /// Returns all errors and warnings if the step is invalid.
    pub fn parse(&self, node: &Node, scope: &mut Scope) -> Result<(Step, Problems), Problems> {
        next_step(node, scope, &self.monitor.history())
    }

    /// Checks that a step can run on the cluster in its current state.
    ///
    /// # Errors
    /// The step conflicts with an active fault, or the cluster does not support it.
    pub async fn admit(&self, step: &Step) -> Result<()> {
        plan::check_now(&self.scenario.cluster, &self.monitor.history(), step)
            .map_err(run_error)?;
        self.engine.backend.admit(step).await
    }

    /// Runs a step that [`Self::admit`] has accepted.
    ///
    /// `stop` must be a child of [`Self::cancel`]. It aborts a check or a command, but not a fault.
    ///
    /// # Errors
    /// The step failed or was stopped.
    pub async fn run(&self, step: &Step, stop: &CancellationToken) -> Result<()> {
        let engine = self.engine;
        // Ignore `known-failure`: the session continues after a failed step, so the marker could
        // hide later failures.
        let label = engine.plan_step(step.to_string(), NO_LINE, step.expects(), None);
        let outer_stop = engine.stop.replace(stop.clone());
        let work = engine.as_step(&label, async |span| {
            engine.step(label.index, step, span).await
        });
        let result = Box::pin(work).await;
        engine.stop.replace(outer_stop);
        result.map(drop)
    }

    /// Diagnoses the current state of the cluster.
    pub async fn diagnose(&self) -> Diagnosis {
        let at = self.recorder.now();
        self.engine.backend.record_snapshot().await;
        quorate_diagnosis::diagnose(&self.monitor.history(), None, at)
    }

    /// Reverts all faults, and returns a description of each revert that failed. Unlike a `restore`
    /// step, this also covers partially injected faults.
    pub async fn revert_all(&self) -> Vec<String> {
        let machines = Vec::from_iter(self.scenario.cluster.machines.keys().cloned());
        self.engine.backend.revert(&machines, &[]).await.failed
    }
}
