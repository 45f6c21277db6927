//! Injects and reverts faults according to their specs, and records each change as an event.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use jiff::Timestamp;
use kube::ResourceExt;
use quorate_model::event::EventKind;
use quorate_model::record::Recorder;
use quorate_model::text::format_duration;
use quorate_model::{Effect, FaultAction, Layout, MachineName};
use quorate_observers::probe::watch;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::power::PowerCutBarrier;
use quorate_remote::process::ProcessError;
use tokio_util::sync::CancellationToken;

use super::active::FaultTracker;
use super::definition::{Confirmation, Mechanism};
use super::error::{FaultError, Result};
use super::rules::conflict;
use super::tools::{FaultTools, INJECTION_TIMEOUT};
use super::{inverse, restore, spec};

const RUNTIME_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of runtime.sh, which itself waits up to 10 s for the runtime.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(20);

/// Splits off the errors for which the action must still be recorded: the fault ended early, had no
/// effect, or was blocked by the cluster. Other errors are returned in the outer `Result`.
fn split_problem(result: Result<Confirmation>) -> Result<(Confirmation, Result<()>)> {
    let (begun, error) = match result {
        Err(
            error @ (FaultError::Gone(_)
            | FaultError::PartlyGone(_)
            | FaultError::Unverified(_)
            | FaultError::Missed(_)),
        ) => (Timestamp::now(), error),
        Err(error @ FaultError::Blocked { begun, .. }) => (begun, error),
        result => return Ok((result?, Ok(()))),
    };
    let proof = error.to_string();
    Ok((Confirmation { begun, proof }, Err(error)))
}

/// The results that a revert script reports with `result KEY VALUE` from common.sh.
#[derive(Debug, Default, PartialEq)]
struct RevertResults {
    /// A network fault dropped no packets.
    dropped_nothing: bool,
    /// A pod fault had already ended, because all of its pods had exited or restarted.
    pods_ended: bool,
}

impl RevertResults {
    /// Splits a script's output into results and human-readable text.
    fn parse(output: &str) -> (Self, String) {
        let mut results = Self::default();
        let mut text = Vec::new();
        for line in output.lines() {
            match line
                .strip_prefix("@result ")
                .and_then(|result| result.split_once('='))
            {
                Some(("dropped-packets", count)) => results.dropped_nothing = count == "0",
                Some(("pods-remaining", count)) => results.pods_ended = count == "0",
                _ => text.push(line),
            }
        }
        (results, text.join("\n"))
    }
}

/// The outcome of reverting one fault.
#[derive(Default)]
struct Restored {
    /// Whether Kubernetes had already ended the fault by replacing or restarting its pods.
    had_healed: bool,
    /// An error message if the fault had no effect.
    missed: Option<String>,
}

impl Restored {
    fn into_result(self) -> Result<()> {
        self.missed.map(FaultError::Missed).map_or(Ok(()), Err)
    }
}

/// The dependencies needed to inject and revert faults.
pub struct FaultContext<'a> {
    /// The cluster's machines.
    pub fleet: &'a Fleet,
    /// Credentials and clients for the API and etcd.
    pub access: &'a Access,
    /// The run's event log.
    pub recorder: &'a Recorder,
    /// Cancels the work in progress.
    pub cancel: &'a CancellationToken,
    /// The index of the current step, or `None` during the cleanup at the end of a run.
    pub step: Option<usize>,
    /// The faults that are active now.
    pub active: &'a FaultTracker,
    /// The paths and services of the cluster's Kubernetes distribution.
    pub layout: &'static Layout,
    /// For each machine, Bash that exports the variables for user commands. Not used by reverts.
    pub exports: BTreeMap<MachineName, String>,
}

/// The outcome of [`FaultContext::end_all`], as messages for the user.
#[derive(Debug, Default)]
pub struct RevertedFaults {
    /// Faults that Quorate reverted.
    pub reverted: Vec<String>,
    /// Explanations for faults that had no effect, partly ended early, or could not be verified.
    pub missed: Vec<String>,
    /// Faults that had already ended.
    pub gone: Vec<String>,
    /// Faults that could not be reverted and may still be active.
    pub failed: Vec<String>,
}

impl RevertedFaults {
    fn extend(&mut self, other: Self) {
        self.reverted.extend(other.reverted);
        self.missed.extend(other.missed);
        self.gone.extend(other.gone);
        self.failed.extend(other.failed);
    }
}

impl FaultContext<'_> {
    /// Performs an action other than `restore` on all of the given machines concurrently.
    pub async fn inject(&self, action: &FaultAction, on: &[MachineName]) -> Result<()> {
        let action = &action.with_named_peers(self.fleet.machines(), on);
        let faults = self.active.faults();
        for machine in on {
            if let Some(active) = faults.on(machine).find(|active| conflict(active, action)) {
                return Err(FaultError::Other(format!(
                    "cannot `{}` {machine} while `{}` is active there",
                    action.name, active.name
                )));
            }
        }
        if let Some(check_preconditions) = spec(action).check_preconditions {
            check_preconditions(&self.tools(), on)
                .await
                .map_err(FaultError::refused)?;
        }
        self.active.begin_step(on, action);
        // Let every machine finish even if another fails. Canceling would leave its state unknown.
        let each = on
            .iter()
            .zip(vec![PowerCutBarrier::default(); on.len()])
            .map(|(machine, barrier)| self.inject_into(machine, action, barrier));
        let results = join_all(each).await;
        results.into_iter().collect()
    }

    async fn inject_into(
        &self,
        machine: &MachineName,
        action: &FaultAction,
        barrier: PowerCutBarrier,
    ) -> Result<()> {
        // Record the fault before changing the machine, because an injection that fails or is
        // killed may be partially applied.
        self.active.begin(machine, action)?;
        let tools = FaultTools {
            barrier: Cell::new(barrier),
            ..self.tools()
        };
        let result = self.apply(tools, machine, action).boxed_local().await;
        if let Err(FaultError::Refused(_)) = result {
            // The machine is unchanged, so there is nothing to revert.
            self.active.give_up(machine, action);
            self.end_lease(machine, action).await;
        }
        let (done, problem) = split_problem(result)?;
        let reverted = self.active.end(machine, action);
        for fault in &reverted {
            self.end_lease(machine, fault).await;
        }
        self.record(machine, action, reverted, done);
        let hit = self.active.hit_by(machine, action);
        let pods: BTreeMap<_, _> = hit
            .iter()
            .map(|pod| (watch::key(pod).into(), pod.uid().unwrap_or_default()))
            .collect();
        if !pods.is_empty() {
            self.recorder.record(EventKind::PodsHit {
                machine: machine.clone(),
                pods,
            });
        }
        if action.commands.is_some() {
            self.check_runtime(machine).await;
        }
        problem
    }

    /// Records an event if the machine's container runtime has started or stopped responding.
    ///
    /// Call this after a user command. Without its runtime, kubelet keeps reporting the last status
    /// of its pods, and the node stays Ready for 30 s or more.
    pub async fn check_runtime(&self, machine: &MachineName) {
        if let Some(responds) = self.runtime_responds(machine).await
            && self.active.set_runtime(machine, responds)
        {
            let machine = machine.clone();
            self.recorder
                .record(EventKind::Runtime { machine, responds });
        }
    }

    /// Polls unresponsive container runtimes until this future is dropped.
    pub async fn await_runtimes(&self) -> ! {
        loop {
            tokio::time::sleep(RUNTIME_INTERVAL).await;
            for machine in self.active.unresponsive_runtimes() {
                self.check_runtime(&machine).await;
            }
        }
    }

    /// Returns `None` if Quorate cannot log in to the machine.
    async fn runtime_responds(&self, machine: &MachineName) -> Option<bool> {
        if self.active.is_down(machine) {
            return None;
        }
        let ssh = self.fleet.ssh(machine).ok()?;
        let script = ssh
            .script(super::CHECK_RUNTIME, &[])
            .timeout(self.fleet.timeout(RUNTIME_TIMEOUT));
        match script.run_async(self.cancel).await {
            Ok(_) => Some(true),
            Err(ProcessError::Status { status, .. }) if status.code() == Some(1) => Some(false),
            Err(ProcessError::Deadline { .. }) => Some(false),
            Err(_) => None,
        }
    }

    /// Reverts the faults on these machines, or `only` the fault with that name, except for those
    /// in `spared`. Continues after errors, and returns the most important one.
    pub async fn restore(
        &self,
        on: &[MachineName],
        only: Option<&str>,
        spared: &[FaultAction],
    ) -> Result<()> {
        let mut faults = self.active.faults().restored_by(on, only);
        faults.retain(|(fault, _)| !spared.contains(fault));
        if faults.is_empty() {
            let on = on.join(", ");
            let problem =
                format!("`restore` would have no effect on {on}: no matching fault is active");
            return Err(FaultError::Refused(problem));
        }
        let mut results = Vec::new();
        for (fault, mut machines) in faults {
            // Starting a machine may already have reverted this fault, because units start at boot.
            machines.retain(|machine| self.active.faults().has(machine, &fault));
            let reverts = machines
                .iter()
                .map(|machine| self.restore_one(machine, &fault));
            if let Some(start) = inverse(&fault).filter(FaultAction::boots) {
                results.push(self.inject(&start, &machines).boxed_local().await);
            } else if fault.stops_machine_or_service() {
                // Revert concurrently, because services such as etcd members need each other to
                // start.
                let reverted = join_all(reverts).await.into_iter();
                results.extend(reverted.map(|result| result.and_then(Restored::into_result)));
            } else {
                // Revert sequentially, because etcd accepts only one new member at a time.
                for revert in reverts {
                    results.push(revert.await.and_then(Restored::into_result));
                }
            }
        }
        // A fault that may still be active matters more than one that ended early.
        results.sort_by_key(|result| match result {
            Err(FaultError::Missed(_)) => 2,
            Err(FaultError::Gone(_) | FaultError::PartlyGone(_) | FaultError::Unverified(_)) => 1,
            _ => 0,
        });
        results.into_iter().collect()
    }

    /// Reverts a fault that does not need `start`. On failure, the fault stays in the tracker, so
    /// the cleanup at the end of the run retries it.
    async fn restore_one(&self, machine: &MachineName, fault: &FaultAction) -> Result<Restored> {
        self.active.touch([machine].into_iter(), true);
        let (done, problem) = split_problem(undo(self.tools(), machine, fault).await)?;
        self.active.forget(machine, fault);
        self.end_lease(machine, fault).await;
        let (results, proof) = RevertResults::parse(&done.proof);
        let has_missed = self
            .active
            .has_missed_everywhere(machine, fault, results.dropped_nothing);
        let had_healed = results.pods_ended;
        self.record(
            machine,
            &restore(),
            vec![fault.clone()],
            Confirmation { proof, ..done },
        );
        self.active.touch([machine].into_iter(), false);
        problem?;
        let missed = has_missed.then(|| {
            let name = &fault.name;
            let fix = spec(fault)
                .fix_if_missed
                .unwrap_or("Keep the fault active for longer, or send traffic while it is active");
            format!("`{name}` dropped no packets, so the fault had no effect. {fix}")
        });
        Ok(Restored { had_healed, missed })
    }

    /// Injects a fault into a machine.
    async fn apply(
        &self,
        tools: FaultTools<'_>,
        machine: &MachineName,
        action: &FaultAction,
    ) -> Result<Confirmation> {
        let spec = spec(action);
        let (mut script, extra_args, preamble) = match spec.mechanism {
            Mechanism::None => return Err(not_implemented(action)),
            Mechanism::Code { inject, .. } => return inject(&tools, machine, action).await,
            Mechanism::Script {
                prepare,
                extra_args,
                preamble,
            } => (prepare(&tools, machine), extra_args, preamble),
        };
        if let Some(extra_args) = extra_args {
            let found = extra_args(&tools, machine, action).await;
            script
                .inject_args
                .extend(found.map_err(FaultError::refused)?);
        }
        if spec
            .changes
            .is_some_and(|changes| changes.is_self_reverting)
        {
            self.take_lease(machine, action, &script)
                .await
                .map_err(FaultError::refused)?;
        }
        let text = match (preamble, self.exports.get(machine)) {
            (Some(preamble), Some(exports)) => preamble(exports) + script.text,
            _ => script.text.to_owned(),
        };
        let begun = Timestamp::now();
        let proof = tools
            .script(machine, &action.name, &text, &script.inject_args)
            .await?;
        Ok(Confirmation { begun, proof })
    }

    /// Creates the tools that fault implementations use.
    pub fn tools(&self) -> FaultTools<'_> {
        FaultTools {
            fleet: self.fleet,
            access: self.access,
            cancel: self.cancel,
            step: self.step,
            active: self.active,
            layout: self.layout,
            last_client: Cell::default(),
            barrier: Cell::default(),
        }
    }

    /// Reverts all active faults for which `chosen` returns true, newest first. Continues after
    /// errors. Each revert has the same timeout as a step.
    pub async fn end_all(
        &self,
        chosen: impl Fn(&MachineName, &FaultAction) -> bool,
    ) -> RevertedFaults {
        let mut ended = RevertedFaults::default();
        let mut faults = self.active.in_revert_order();
        faults.retain(|(machine, fault)| chosen(machine, fault));
        // A machine without SSH may show that it runs only through the API, which needs the others.
        let first = faults.extract_if(.., |(machine, fault)| {
            fault.has(&Effect::PoweredOff) && !self.fleet.cluster().has_ssh(machine)
        });
        let first = first.map(async |(machine, fault)| self.end(&machine, &fault).await);
        for outcome in join_all(first).await {
            ended.extend(outcome);
        }
        for (machine, fault) in faults {
            // Starting a machine may already have reverted this fault, because units start at boot.
            if self.active.faults().has(&machine, &fault) {
                ended.extend(self.end(&machine, &fault).await);
            }
        }
        ended
    }

    async fn end(&self, machine: &MachineName, fault: &FaultAction) -> RevertedFaults {
        let revert = async {
            match inverse(fault).filter(FaultAction::boots) {
                Some(start) => self
                    .inject(&start, std::slice::from_ref(machine))
                    .await
                    .map(|()| Restored::default()),
                None => self.restore_one(machine, fault).await,
            }
        };
        let limit = self.fleet.timeout(INJECTION_TIMEOUT);
        let reverted = tokio::time::timeout(limit, revert.boxed_local()).await;
        let fault = format!("`{}`", fault.describe(machine));
        let mut ended = RevertedFaults::default();
        match reverted {
            Ok(Ok(Restored { had_healed, missed })) => {
                if !had_healed {
                    ended.reverted.push(fault);
                }
                ended.missed.extend(missed);
            }
            Ok(Err(FaultError::Missed(why) | FaultError::PartlyGone(why))) => {
                ended.reverted.push(fault);
                ended.missed.push(why);
            }
            Ok(Err(FaultError::Unverified(why))) => ended.missed.push(why),
            Ok(Err(FaultError::Gone(why))) => ended.gone.push(format!("{fault}: {why}")),
            Ok(Err(error)) => ended.failed.push(format!("{fault}: {error}")),
            Err(_) => ended.failed.push(format!(
                "{fault}: not reverted within {}",
                format_duration(limit)
            )),
        }
        ended
    }

    fn record(
        &self,
        machine: &MachineName,
        action: &FaultAction,
        reverted: Vec<FaultAction>,
        done: Confirmation,
    ) {
        let Confirmation { begun, proof } = done;
        let machine = machine.clone();
        let action = Box::new(action.clone());
        self.recorder.record(EventKind::Fault {
            step: self.step,
            machine,
            action,
            reverted,
            begun,
            proof,
        });
    }
}

/// Reverts a fault on a machine.
async fn undo(
    tools: FaultTools<'_>,
    machine: &MachineName,
    action: &FaultAction,
) -> Result<Confirmation> {
    match spec(action).mechanism {
        Mechanism::Script { prepare, .. } => {
            let script = prepare(&tools, machine);
            let begun = Timestamp::now();
            let proof = tools
                .script(machine, &action.name, script.text, &script.revert_args)
                .await?;
            Ok(Confirmation { begun, proof })
        }
        Mechanism::Code {
            revert: Some(revert),
            ..
        } => revert(&tools, machine, action).await,
        Mechanism::Code { revert: None, .. } | Mechanism::None => Err(not_implemented(action)),
    }
}

fn not_implemented(action: &FaultAction) -> FaultError {
    let name = &action.name;
    FaultError::Refused(format!(
        "this version of Quorate has no implementation of `{name}`"
    ))
}

#[cfg(test)]
mod tests;
