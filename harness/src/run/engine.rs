//! Runs the steps of a scenario, one after the other, on a cluster that is up.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::demand::test_during;
use super::failure::{Failure, Result, broken, end, stopped};
use super::monitor::Monitor;
use super::store::Folder;
use super::{choice, gate, procedure};
use crate::check::Check;
use crate::cluster::Access;
use crate::event::{CHECK_INVARIANTS, Phase};
use crate::fault::active::Active;
use crate::fault::{self, Ended, FaultContext};
use crate::fault::{Fault, Peers, Verb};
use crate::machine::Fleet;
use crate::model::{MachineName, Target};
use crate::probe::Observers;
use crate::problem::Problem;
use crate::record::{Recorder, Span};
use crate::scenario::{Action, Procedure, Scenario, Snapshot, Step};

/// The time limit for finishing and reading back all writes at the end of a run.
const SETTLE: Duration = Duration::from_secs(45);
/// How long to wait for data that confirms a check or an invariant. After a fault, a kubelet may take 21 s to confirm its pods.
const FIRST: Duration = Duration::from_secs(25);

/// The shared state of a run that has a cluster.
pub(super) struct Engine {
    pub(super) scenario: Scenario,
    /// The folder of this run.
    pub(super) folder: Folder,
    pub(super) access: Access,
    pub(super) fleet: Arc<Fleet>,
    pub(super) recorder: Recorder,
    pub(super) monitor: Monitor,
    pub(super) cancel: CancellationToken,
    pub(super) active: Active,
    pub(super) seed: u64,
    /// Whether the cluster has passed the gate before the first step.
    pub(super) proven: Cell<bool>,
    /// How many writes had been acknowledged before and after the latest snapshot of etcd was saved.
    pub(super) saved: Cell<(usize, usize)>,
}

/// A step of the scenario or a part of the gate, while it is under way.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    pub(super) engine: &'a Engine,
    pub(super) observers: &'a Observers,
    pub(super) span: &'a Span,
}

impl Engine {
    /// Runs the steps, repeats the gate, and checks the invariants. Stops at the first failure.
    pub(super) async fn steps(&self, observers: &Observers) -> Result<()> {
        let checks: Vec<&Check> = self.scenario.always.iter().filter_map(|always| always.invariant.check()).collect();
        let work = async {
            self.each_step(observers).await?;
            self.gate_again(observers).await
        };
        test_during(self, observers, &checks, work).await?;
        self.check_invariants(observers).await
    }

    /// Gives etcd a database of the size that the scenario wants.
    pub(super) async fn fill_database(&self) -> Result<()> {
        let (Some(size), Some(member)) = (self.scenario.load.database, self.scenario.topology.members().next()) else {
            return Ok(());
        };
        let span = self.recorder.span(Phase::BringUp, "fill etcd's database");
        let report = |done| span.advance("writing", done, Some(size), "bytes");
        let filled = fault::etcd::grow(&self.faults(None, &self.cancel), &member.name, size, report).await;
        end(&span, filled.map_err(|error| stopped(&error, &self.cancel)))
    }

    async fn each_step(&self, observers: &Observers) -> Result<()> {
        for (index, step) in self.scenario.steps.iter().enumerate() {
            let span = self.recorder.span_about(Phase::Scenario, step.to_string(), None, Some(index));
            let task = Task { engine: self, observers, span: &span };
            let ended = end(&span, task.step(index, step).await);
            let place = format!("step {} (line {}, {step})", index + 1, step.line());
            ended.map_err(|failure| failure.map(|reason| format!("{place}: {reason}")))?;
        }
        Ok(())
    }

    /// Repeats the gate after the last step, unless a fault is active.
    async fn gate_again(&self, observers: &Observers) -> Result<()> {
        let active = self.active.described();
        if active.is_empty() {
            return gate::pass(self, observers, Phase::Scenario).await;
        }
        let active = active.join(", ");
        self.recorder.notice(format!(
            "the cluster was not checked after the last step, because these faults are still active: {active}"
        ));
        Ok(())
    }

    /// Stops the writer, reads back what it wrote, and judges the invariants over the whole run.
    async fn check_invariants(&self, observers: &Observers) -> Result<()> {
        let deadline = self.fleet.timeout(SETTLE);
        let span = self.recorder.span(Phase::Scenario, CHECK_INVARIANTS);
        observers.refresh();
        let settle = async {
            observers.settle().await.map_err(|panic| broken(format!("an observer failed: {panic}")))?;
            observers.audit(|error| span.progress(format!("cannot read back the writes: {error}"))).await;
            Ok(())
        };
        let judge = async {
            // After a timeout, the invariants decide whether enough was read back.
            tokio::time::timeout(deadline, settle).await.unwrap_or(Ok(()))?;
            self.monitor.verdict(self.fleet.timeout(FIRST)).await
        };
        end(&span, self.cancel.run_until_cancelled(judge).await.unwrap_or(Err(Failure::Interrupted)))
    }

    /// Runs the procedure of a step. A violated invariant stops an upgrade, but not a command of the user's: that could leave their
    /// cluster half changed.
    async fn run_procedure(&self, step: usize, procedure: &Procedure, on: Option<&[MachineName]>) -> Result<()> {
        let name = format!("step-{}", step + 1);
        let stop = self.cancel.child_token();
        let mut work = pin!(procedure::run(self, &name, procedure, on, &stop));
        let ended = tokio::select! {
            ended = &mut work => ended,
            () = self.monitor.violation(), if procedure.upgrade.is_some() => {
                stop.cancel();
                work.await
            }
        };
        self.monitor.no_violation().and(ended)
    }

    /// Fails if machines still had a fault. They have none afterwards.
    async fn expect_repaired(&self, on: &[MachineName]) -> Result<()> {
        let Ended { reverted, failed, .. } =
            self.faults(None, &self.cancel).end_all(|machine| on.contains(machine)).await;
        match (failed.as_slice(), reverted.as_slice()) {
            ([], []) => Ok(()),
            ([], reverted) => Err(Failure::Failed(format!("not repaired: {}", reverted.join(", ")))),
            (failed, _) => Err(Failure::Broken(failed.join("; "))),
        }
    }

    pub(super) fn faults<'a>(&'a self, step: Option<usize>, cancel: &'a CancellationToken) -> FaultContext<'a> {
        FaultContext {
            fleet: &self.fleet,
            access: &self.access,
            recorder: &self.recorder,
            cancel,
            step,
            active: &self.active,
            layout: self.scenario.topology.layout,
        }
    }

    /// Reverts all active faults, even if the run was interrupted.
    pub(super) async fn revert_faults(&self) -> Result<()> {
        let span = self.recorder.span(Phase::CleanUp, "revert active faults");
        let cancel = CancellationToken::new();
        let faults = self.faults(None, &cancel);
        let ended = tokio::select! {
            ended = faults.end_all(|_| true) => ended,
            never = faults.renew_leases() => match never {},
        };
        // If a fault was gone, the scenario has not tested what it says, unless a procedure of the user's or an interrupted step may have
        // ended it.
        let explained = self.cancel.is_cancelled() || self.scenario.has_procedure();
        let problems = if explained { ended.failed } else { [ended.failed, ended.gone].concat() };
        end(&span, if problems.is_empty() { Ok(()) } else { Err(Failure::Broken(problems.join("; "))) })
    }

    /// Runs the steps of `finally`, whatever has happened. Without a cluster, there is nothing to clean up.
    pub(super) async fn finish(&self) -> Result<()> {
        let mut finished = Ok(());
        for (index, step) in self.scenario.finally.iter().enumerate().filter(|_| self.proven.get()) {
            let Action::Run(procedure) = &step.action else { continue };
            let span = self.recorder.span(Phase::CleanUp, step.to_string());
            let on = procedure.on.as_ref().and_then(|on| choice::known(self, on));
            let name = format!("finally-{}", index + 1);
            let ended = procedure::run(self, &name, procedure, on.as_deref(), &CancellationToken::new()).await;
            let ended = ended.map_err(|failure| {
                broken(format!("a step of `finally` failed (line {}): {}", step.line(), failure.reason()))
            });
            finished = finished.and(end(&span, ended));
        }
        finished
    }

    /// A machine by its name.
    pub(super) fn machine(&self, name: &str) -> Option<&MachineName> {
        self.scenario.topology.machines.keys().find(|machine| machine.as_str() == name)
    }
}

impl Task<'_> {
    async fn step(self, index: usize, step: &Step) -> Result<()> {
        let Self { engine, observers, .. } = self;
        match &step.action {
            Action::Expect { check, within } => {
                self.wait(check, *within).await?;
                if engine.monitor.arm() {
                    // Invariants ignore everything that was reported before.
                    observers.refresh();
                }
                Ok(())
            }
            Action::Hold { check, time } => self.hold(check.as_ref(), *time).await,
            Action::Run(procedure) => self.run(index, procedure).await,
            Action::Fault(Fault { verb, on }) => self.inject(index, verb, on).await.map(drop),
        }
    }

    async fn run(self, index: usize, procedure: &Procedure) -> Result<()> {
        let Self { engine, observers, .. } = self;
        let during = match &procedure.during {
            Some(Fault { verb, on }) => Some((verb, self.inject(index, verb, on).await?)),
            None => None,
        };
        let on = match &procedure.on {
            Some(target) => Some(choice::machines(self, index, target).await?),
            None => None,
        };
        let before = observers.acknowledged();
        engine.run_procedure(index, procedure, on.as_deref()).await?;
        let acknowledged = (before, observers.acknowledged());
        match procedure.snapshot {
            Some(Snapshot::Saved) => engine.saved.set(acknowledged),
            Some(Snapshot::Restored) => {
                let is_provable = observers.restored(engine.saved.get(), acknowledged);
                if !is_provable {
                    return Err(broken(Problem::new(
                        "no write was made between the snapshot and the restore, so nobody can tell whether it was restored",
                        "add `- hold: 10s` between them",
                    )));
                }
            }
            None => {}
        }
        if let Some((verb, on)) = during {
            let inverse = fault::inverse(verb).unwrap_or(Verb::Restore);
            self.inject(index, &inverse, &Target::Machines(on)).await?;
        }
        match &procedure.repairs {
            Some(target) => engine.expect_repaired(&choice::machines(self, index, target).await?).await,
            None => Ok(()),
        }
    }

    /// Injects or reverts a fault, and returns the machines.
    async fn inject(self, step: usize, verb: &Verb, on: &Target) -> Result<Vec<MachineName>> {
        let engine = self.engine;
        let deadline = engine.fleet.timeout(fault::LIMIT);
        let injected = tokio::time::timeout(deadline, async {
            let mut verb = verb.clone();
            if let Verb::Partition { from, .. } = &mut verb
                && let Peers::Choice(choice) = from
            {
                // `chosen` in later steps means the machines with the fault, so these are chosen first.
                *from = Peers::Machines(choice::machines(self, step, choice).await?);
            }
            let on = choice::machines(self, step, on).await?;
            engine.faults(Some(step), &engine.cancel).inject(&verb, &on).await.map_err(broken)?;
            Ok(on)
        });
        match injected.await {
            Ok(Ok(on)) => Ok(on),
            _ if engine.cancel.is_cancelled() => Err(Failure::Interrupted),
            Ok(failed) => failed,
            Err(_) => Err(Failure::Broken(self.span.overdue(deadline))),
        }
    }

    async fn hold(self, check: Option<&Check>, time: Duration) -> Result<()> {
        let Self { engine, observers, .. } = self;
        let since = engine.recorder.now();
        if let Some(check) = check {
            self.wait(check, FIRST).await?;
        }
        test_during(engine, observers, check.as_slice(), engine.monitor.hold(check, since, time)).await?;
        // At the end, fresh data must confirm the check: missing data is not enough.
        match check {
            Some(check) => self.wait(check, FIRST).await,
            None => Ok(()),
        }
    }

    /// Waits until a check is true.
    pub(super) async fn wait(self, check: &Check, within: Duration) -> Result<()> {
        let Self { engine, observers, span } = self;
        let since = engine.recorder.now();
        observers.refresh();
        let waited = engine.monitor.until(check, since, engine.fleet.timeout(within), span);
        test_during(engine, observers, &[check], waited).await
    }
}
