//! Injects and reverts faults.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use jiff::Timestamp;
use kube::ResourceExt;
use quorate_model::event::EventKind;
use quorate_model::record::Recorder;
use quorate_model::text::format_duration;
use quorate_model::{FaultAction, Layout, MachineName};
use quorate_observers::probe::watch;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::power::PowerCutBarrier;
use quorate_remote::process::ProcessError;
use tokio_util::sync::CancellationToken;

use super::active::FaultTracker;
use super::definition::Confirmation;
use super::error::{FaultError, Result};
use super::rules::conflict;
use super::tools::{FaultTools, LIMIT};
use super::{inverse, restore, spec};

const RUNTIME_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of runtime.sh, which gives the runtime 10 s.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(20);

/// Separates what was done from a problem that does not change that: something else had ended the
/// fault before, its effect is not proven, or the cluster did not let it finish.
fn or_problem(result: Result<Confirmation>) -> Result<(Confirmation, Result<()>)> {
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
    /// A network fault has had no effect.
    dropped_nothing: bool,
    /// A fault in pods had already ended with those pods.
    pods_ended: bool,
}

impl RevertResults {
    /// Splits the output of a script into its results and the text for people.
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

/// What has become of a fault that `restore` has ended.
#[derive(Default)]
struct Restored {
    /// Whether Kubernetes had ended it before, by replacing its pods or restarting their containers.
    had_healed: bool,
    /// Why it has tested nothing, if that is so.
    missed: Option<String>,
}

impl Restored {
    fn into_result(self) -> Result<()> {
        self.missed.map(FaultError::Missed).map_or(Ok(()), Err)
    }
}

/// What it takes to inject and revert faults.
pub struct FaultContext<'a> {
    /// The machines.
    pub fleet: &'a Fleet,
    /// The credentials of etcd.
    pub access: &'a Access,
    /// The run's log.
    pub recorder: &'a Recorder,
    /// Cancels the work in progress.
    pub cancel: &'a CancellationToken,
    /// The step of the scenario; none at the end of a run.
    pub step: Option<usize>,
    /// The faults that are active now.
    pub active: &'a FaultTracker,
    /// Where Kubernetes keeps its services.
    pub layout: &'static Layout,
    /// For each machine, Bash that sets the variables of the user's commands. Reverts need none.
    pub exports: BTreeMap<MachineName, String>,
}

/// What happened to each active fault at the end, in sentences.
#[derive(Debug, Default)]
pub struct RevertedFaults {
    /// Quorate reverted these.
    pub reverted: Vec<String>,
    /// Why some faults have not tested what the scenario says.
    pub missed: Vec<String>,
    /// Something else had ended these.
    pub gone: Vec<String>,
    /// These may still be active.
    pub failed: Vec<String>,
}

impl FaultContext<'_> {
    /// Does what a step other than `restore` says, to all of its machines at once.
    pub async fn inject(&self, verb: &FaultAction, on: &[MachineName]) -> Result<()> {
        let verb = &verb.with_named_peers(self.fleet.machines(), on);
        let faults = self.active.faults();
        for machine in on {
            if let Some(active) = faults.on(machine).find(|active| conflict(active, verb)) {
                return Err(FaultError::Other(format!(
                    "cannot `{}` {machine} while `{}` is active there",
                    verb.name, active.name
                )));
            }
        }
        if let Some(check_preconditions) = spec(verb).check_preconditions {
            check_preconditions(&self.tools(), on)
                .await
                .map_err(FaultError::refused)?;
        }
        self.active.begin_step(on, verb);
        // Every machine finishes, even if another one refuses. Otherwise nobody would know whether
        // it was changed.
        let each = on
            .iter()
            .zip(vec![PowerCutBarrier::default(); on.len()])
            .map(|(machine, together)| self.inject_into(machine, verb, together));
        let results = join_all(each).await;
        results.into_iter().collect()
    }

    async fn inject_into(
        &self,
        machine: &MachineName,
        verb: &FaultAction,
        together: PowerCutBarrier,
    ) -> Result<()> {
        // Before anything changes on the machine: what fails or is killed halfway may have
        // happened.
        self.active.begin(machine, verb)?;
        let tools = FaultTools {
            together: Cell::new(together),
            ..self.tools()
        };
        let result = self.act(tools, machine, verb, false).boxed_local().await;
        if let Err(FaultError::Refused(_)) = result {
            // Otherwise the revert would change a machine that was not changed.
            self.active.give_up(machine, verb);
            self.end_lease(machine, verb).await;
        }
        let (done, problem) = or_problem(result)?;
        let reverted = self.active.end(machine, verb);
        for fault in &reverted {
            self.end_lease(machine, fault).await;
        }
        self.record(machine, verb, reverted, done);
        let hit = self.active.hit_by(machine, verb);
        let pods = BTreeMap::from_iter(
            hit.iter()
                .map(|it| (watch::key(it), it.uid().unwrap_or_default())),
        );
        if !pods.is_empty() {
            self.recorder.record(EventKind::PodsHit {
                machine: machine.to_string(),
                pods,
            });
        }
        if verb.commands.is_some() {
            self.check_runtime(machine).await;
        }
        problem
    }

    /// Records whether the container runtime of a machine responds, if that has changed. Call this
    /// after a command of the user's: without its runtime, a kubelet repeats the last status of its
    /// pods, and the node stays Ready for 30 s or more.
    pub async fn check_runtime(&self, machine: &MachineName) {
        if let Some(responds) = self.runtime_responds(machine).await
            && self.active.set_runtime(machine, responds)
        {
            let machine = machine.to_string();
            self.recorder
                .record(EventKind::Runtime { machine, responds });
        }
    }

    /// Keeps checking the container runtimes that do not respond, until this future is dropped.
    pub async fn await_runtimes(&self) -> Infallible {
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
            .deadline(self.fleet.timeout(RUNTIME_TIMEOUT));
        match script.run_async(self.cancel).await {
            Ok(_) => Some(true),
            Err(ProcessError::Status { status, .. }) if status.code() == Some(1) => Some(false),
            Err(ProcessError::Deadline { .. }) => Some(false),
            Err(_) => None,
        }
    }

    /// Ends the faults on these machines, or `only` the one with this name. Those that are `spared`
    /// stay. It goes on after an error.
    pub async fn restore(
        &self,
        on: &[MachineName],
        only: Option<&str>,
        spared: &[FaultAction],
    ) -> Result<()> {
        let mut faults = self.active.faults().restored_by(on, only);
        faults.retain(|(fault, _)| !spared.contains(fault));
        if faults.is_empty() {
            let on = MachineName::list(on);
            let problem = format!("`restore` would do nothing to {on}: it has no such fault");
            return Err(FaultError::Refused(problem));
        }
        let mut results = Vec::new();
        for (fault, mut machines) in faults {
            // A machine that was started has also started its units.
            machines.retain(|machine| self.active.faults().has(machine, &fault));
            let reverts = machines
                .iter()
                .map(|machine| self.restore_one(machine, &fault));
            if let Some(start) = inverse(&fault).filter(FaultAction::boots) {
                results.push(self.inject(&start, &machines).boxed_local().await);
            } else if fault.stops_machine_or_service() {
                // They may need each other to come back, as the members of etcd do.
                let reverted = join_all(reverts).await.into_iter();
                results.extend(reverted.map(|result| result.and_then(Restored::into_result)));
            } else {
                // One after the other, because etcd accepts only one new member at a time.
                for revert in reverts {
                    results.push(revert.await.and_then(Restored::into_result));
                }
            }
        }
        // A fault that may still be active matters more than one that had ended too early.
        results.sort_by_key(|result| match result {
            Err(FaultError::Missed(_)) => 2,
            Err(FaultError::Gone(_) | FaultError::PartlyGone(_) | FaultError::Unverified(_)) => 1,
            _ => 0,
        });
        results.into_iter().collect()
    }

    /// Reverts a fault that `start` does not revert. After an error, the end of the run tries again.
    async fn restore_one(&self, machine: &MachineName, fault: &FaultAction) -> Result<Restored> {
        self.active.touch([machine].into_iter(), true);
        let (done, problem) = or_problem(self.act(self.tools(), machine, fault, true).await)?;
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
                .unwrap_or("Let it last longer, or send traffic while it is active");
            format!("`{name}` dropped no packet, so it has tested nothing. {fix}")
        });
        Ok(Restored { had_healed, missed })
    }

    /// Injects a fault into a machine, or reverts it as a part of `restore`.
    async fn act(
        &self,
        tools: FaultTools<'_>,
        machine: &MachineName,
        verb: &FaultAction,
        restores: bool,
    ) -> Result<Confirmation> {
        let spec = spec(verb);
        let name = &verb.name;
        let Some(prepare) = spec.script else {
            let function = if restores { spec.restore } else { spec.inject };
            let function = function.ok_or_else(|| {
                FaultError::Refused(format!("`{name}` has no script, and no function here"))
            })?;
            return function(&tools, machine, verb).await;
        };
        let mut script = prepare(&tools, machine);
        if let Some(look_up) = spec.look_up.filter(|_| !restores) {
            let found = look_up(&tools, machine, verb).await;
            script.inject.extend(found.map_err(FaultError::refused)?);
        }
        if !restores && spec.changes.is_some_and(|changes| changes.ends_itself) {
            self.take_lease(machine, verb, &script)
                .await
                .map_err(FaultError::refused)?;
        }
        let begun = Timestamp::now();
        let (input, args) = if restores {
            (String::new(), &script.undo)
        } else {
            let input = spec.input.zip(self.exports.get(machine));
            let input = input.map(|(input, exports)| input(exports));
            (input.unwrap_or_default(), &script.inject)
        };
        let text = input + script.text;
        let proof = tools.script(machine, name, &text, args).await?;
        Ok(Confirmation { begun, proof })
    }

    /// What the modules of the faults can use.
    pub fn tools(&self) -> FaultTools<'_> {
        FaultTools {
            fleet: self.fleet,
            access: self.access,
            cancel: self.cancel,
            step: self.step,
            active: self.active,
            layout: self.layout,
            answering: Cell::default(),
            together: Cell::default(),
        }
    }

    /// Brings machines back to what they were, whatever has happened to their faults, the latest
    /// fault first. Each may take as long as a step. `chosen` gets each fault with its machine.
    pub async fn end_all(
        &self,
        chosen: impl Fn(&MachineName, &FaultAction) -> bool,
    ) -> RevertedFaults {
        let mut ended = RevertedFaults::default();
        for (machine, fault) in self.active.in_revert_order() {
            // A machine that was started has also started its units.
            if !chosen(&machine, &fault) || !self.active.faults().has(&machine, &fault) {
                continue;
            }
            let revert = async {
                match inverse(&fault).filter(FaultAction::boots) {
                    Some(start) => self
                        .inject(&start, std::slice::from_ref(&machine))
                        .await
                        .map(|()| Restored::default()),
                    None => self.restore_one(&machine, &fault).await,
                }
            };
            let limit = self.fleet.timeout(LIMIT);
            let reverted = tokio::time::timeout(limit, revert).await;
            let fault = format!("`{}`", fault.describe(&machine));
            match reverted {
                Ok(Ok(Restored { had_healed, missed })) => {
                    ended.reverted.extend((!had_healed).then_some(fault));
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
        }
        ended
    }

    fn record(
        &self,
        machine: &MachineName,
        verb: &FaultAction,
        reverted: Vec<FaultAction>,
        done: Confirmation,
    ) {
        let Confirmation { begun, proof } = done;
        let machine = machine.to_string();
        let verb = Box::new(verb.clone());
        self.recorder.record(EventKind::Fault {
            step: self.step,
            machine,
            verb,
            reverted,
            begun,
            proof,
        });
    }
}

#[cfg(test)]
mod tests;
