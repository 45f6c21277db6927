//! Injects and reverts faults.

use std::net::Ipv4Addr;
use std::time::Duration;

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::active::Active;
use super::definition::{Done, Facts};
use super::key::Key;
use super::{Verb, VerbExt, describe, expire, fill_etcd, isolate, network, power, wipe};
use crate::cluster::Access;
use crate::event::What;
use crate::machine::{Fleet, MachineError};
use crate::model::{Layout, MachineName};
use crate::process::ProcessError;
use crate::record::Recorder;
use crate::syntax::duration::format_duration;

/// How long a step may take to inject or revert a fault. A kubelet that waits for its own API
/// server may take more than two minutes to start the etcd member that this API server needs.
pub(crate) const LIMIT: Duration = Duration::from_secs(360);
/// How long a fault's script may run, so that its own error is seen.
const SCRIPT: Duration = Duration::from_secs(LIMIT.as_secs() - 30);
/// Functions for all scripts.
pub(super) const COMMON: &str = include_str!("common.sh");
/// The exit code of a script that has reverted a fault, or had nothing to revert, because the fault
/// was gone.
const GONE: i32 = 3;
/// The exit code of a script that has changed nothing, because it cannot inject the fault.
const REFUSED: i32 = 4;

pub(super) static RESTORE: Key = Key::machines(
    "restore: master2",
    "Revert all faults that no other step reverts",
    Verb::Restore,
);

/// Why a fault could not be injected or reverted. Each of these breaks a run: nothing is known
/// about the cluster.
#[derive(Debug, thiserror::Error)]
pub enum FaultError {
    /// The machine or its provider refused.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The fault was refused before it changed anything.
    #[error("{0}")]
    Refused(String),
    /// The fault was no longer there when it was reverted: something else has ended it. The machine
    /// is as it was.
    #[error("{0}")]
    Gone(String),
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

impl FaultError {
    /// Marks an error that happened before the fault changed anything, so that the fault is not
    /// reverted.
    pub(super) fn refused(self) -> Self {
        Self::Refused(self.to_string())
    }

    /// Marks an error that happened after the fault changed something, so that the fault is
    /// reverted.
    pub(super) fn halfway(self) -> Self {
        Self::Other(self.to_string())
    }
}

/// The result of work on a fault.
pub(super) type Result<T, E = FaultError> = std::result::Result<T, E>;

/// Separates what was done from the problem that something else had ended the fault before.
fn or_gone(result: Result<Done>) -> Result<(Done, Result<()>)> {
    match result {
        Err(FaultError::Gone(proof)) => Ok((
            Done {
                begun: Timestamp::now(),
                proof: proof.clone(),
            },
            Err(FaultError::Gone(proof)),
        )),
        result => Ok((result?, Ok(()))),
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
    pub active: &'a Active,
    /// Where Kubernetes keeps its services.
    pub layout: &'static Layout,
}

/// What happened to each active fault at the end, in sentences.
#[derive(Debug, Default)]
pub struct Ended {
    /// Quorate reverted these.
    pub reverted: Vec<String>,
    /// Something else had ended these.
    pub gone: Vec<String>,
    /// These may still be active.
    pub failed: Vec<String>,
}

impl FaultContext<'_> {
    /// Does what a step says to all of its machines at once.
    pub async fn inject(&self, verb: &Verb, on: &[MachineName]) -> Result<()> {
        if *verb == Verb::Restore {
            return self.restore(on).await;
        }
        let verb = &network::resolved(verb, self.fleet, on);
        for machine in on {
            if let Some(other) = self.active.conflict(machine, verb) {
                let (verb, active) = (verb.as_str(), other.as_str());
                return Err(FaultError::Other(format!(
                    "cannot `{verb}` {machine} while `{active}` is active there"
                )));
            }
        }
        self.look(verb, on).await.map_err(FaultError::refused)?;
        // Every machine finishes, even if another one refuses. Otherwise nobody would know whether
        // it was changed.
        let results =
            futures::future::join_all(on.iter().map(|machine| self.inject_into(machine, verb)))
                .await;
        results.into_iter().collect()
    }

    /// Fails if the rest of the cluster lacks what the revert of a fault needs. Changes nothing.
    async fn look(&self, verb: &Verb, on: &[MachineName]) -> Result<()> {
        match verb {
            Verb::Wipe => wipe::look(self, on).await,
            Verb::FillEtcd => fill_etcd::look(self, on).await,
            Verb::Expire { certificate } => expire::look(self, *certificate, on).await,
            _ => Ok(()),
        }
    }

    async fn inject_into(&self, machine: &MachineName, verb: &Verb) -> Result<()> {
        // Before anything changes on the machine: what fails or is killed halfway may have
        // happened.
        self.active.begin(machine, verb)?;
        let result = self.act(machine, verb, false).await;
        if let Err(FaultError::Refused(_)) = result {
            // Otherwise the revert would change a machine that was not changed.
            self.active.give_up(machine, verb);
            self.end_lease(machine, verb).await;
        }
        let (done, gone) = or_gone(result)?;
        let reverted = self.active.end(machine, verb);
        for fault in &reverted {
            self.end_lease(machine, fault).await;
        }
        self.record(machine, verb, reverted, done);
        gone
    }

    /// Reverts the faults of one machine after another, because etcd accepts only one new member at
    /// a time.
    async fn restore(&self, on: &[MachineName]) -> Result<()> {
        if on
            .iter()
            .all(|machine| self.active.awaiting(machine, &Verb::Restore).is_empty())
        {
            let on = MachineName::list(on);
            let problem = format!(
                "`restore` would do nothing to {on}: it has no active fault that `restore` reverts"
            );
            return Err(FaultError::Refused(problem));
        }
        let (mut failed, mut gone) = (Ok(()), Ok(()));
        for machine in on {
            let faults = self.active.awaiting(machine, &Verb::Restore);
            if faults.is_empty() {
                continue;
            }
            self.active.begin(machine, &Verb::Restore)?;
            for fault in faults {
                match or_gone(self.act(machine, &fault, true).await) {
                    Ok((done, ended)) => {
                        gone = gone.and(ended);
                        self.active.forget(machine, &fault);
                        self.end_lease(machine, &fault).await;
                        self.record(machine, &Verb::Restore, vec![fault], done);
                    }
                    // Continue with the other faults of this machine and with the other machines.
                    Err(error) => failed = failed.and(Err(error)),
                }
            }
            // What failed is tried again at the end of the run.
            if self.active.awaiting(machine, &Verb::Restore).is_empty() {
                self.active.end(machine, &Verb::Restore);
            }
        }
        failed.and(gone)
    }

    /// Injects a fault into a machine, or reverts it as a part of `restore`.
    async fn act(&self, machine: &MachineName, verb: &Verb, restores: bool) -> Result<Done> {
        let Facts {
            name,
            changes,
            script,
            ..
        } = verb.facts();
        let Some(script) = script.map(|prepare| prepare(self, machine)) else {
            return match verb {
                Verb::Isolate => isolate::plug(self, machine, restores).await,
                Verb::FillEtcd if restores => fill_etcd::restore(self, machine).await,
                Verb::FillEtcd => fill_etcd::inject(self, machine).await,
                Verb::Wipe if restores => wipe::restore(self, machine).await,
                Verb::Wipe => wipe::inject(self, machine).await,
                Verb::Kill
                | Verb::Stop
                | Verb::Start
                | Verb::Reboot
                | Verb::Crash
                | Verb::Pause
                | Verb::Resume => power::switch(self, machine, verb).await,
                _ => Err(FaultError::Refused(format!(
                    "`{name}` has no script, and no function here"
                ))),
            };
        };
        if !restores && changes.is_some_and(|changes| changes.ends_itself) {
            self.take_lease(machine, verb, &script)
                .await
                .map_err(FaultError::refused)?;
        }
        let begun = Timestamp::now();
        let args = if restores {
            &script.undo
        } else {
            &script.inject
        };
        Ok(Done {
            begun,
            proof: self.script(machine, name, script.text, args).await?,
        })
    }

    /// Brings machines back to what they were, whatever has happened to their faults, the latest
    /// fault first. Each may take as long as a step.
    pub(crate) async fn end_all(&self, on: impl Fn(&MachineName) -> bool) -> Ended {
        let mut ended = Ended::default();
        for (machine, verb) in self
            .active
            .inverses()
            .into_iter()
            .filter(|(machine, _)| on(machine))
        {
            // An earlier one may have reverted it as well.
            let faults = self.active.awaiting(&machine, &verb);
            if faults.is_empty() {
                continue;
            }
            let limit = self.fleet.timeout(LIMIT);
            let reverted =
                tokio::time::timeout(limit, self.inject(&verb, std::slice::from_ref(&machine)))
                    .await;
            let faults: Vec<String> = faults
                .iter()
                .map(|fault| format!("`{}`", describe(fault, &machine)))
                .collect();
            let faults = faults.join(" and ");
            match reverted {
                Ok(Ok(())) => ended.reverted.push(faults),
                Ok(Err(FaultError::Gone(reason))) => ended.gone.push(format!("{faults}: {reason}")),
                Ok(Err(error)) => ended.failed.push(format!("{faults}: {error}")),
                Err(_) => ended.failed.push(format!(
                    "{faults}: not reverted within {}",
                    format_duration(limit)
                )),
            }
        }
        ended
    }

    /// Runs a script on a machine and returns its output, which proves the fault.
    pub(super) async fn script(
        &self,
        machine: &MachineName,
        name: &str,
        script: &str,
        args: &[String],
    ) -> Result<String> {
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let label = [&[name], args.as_slice()].concat().join(" ");
        // A script goes on after its connection has ended, so the next one waits for it.
        let script = format!("exec 9< /run && flock 9\n{COMMON}{script}");
        let ssh = self
            .fleet
            .ssh(machine)
            .map_err(|error| FaultError::from(error).refused())?;
        let command = ssh
            .script(&script, &args)
            .label(label)
            .deadline(self.fleet.timeout(SCRIPT));
        let output = command.run_async(self.cancel).await.map_err(|error| {
            let (code, reason) = match &error {
                ProcessError::Status { status, tail, .. } => {
                    (status.code(), tail.last().cloned().unwrap_or_default())
                }
                _ => (None, String::new()),
            };
            match code {
                Some(GONE) => FaultError::Gone(reason),
                Some(REFUSED) if reason.is_empty() => {
                    FaultError::Refused(format!("{machine}: {error}"))
                }
                Some(REFUSED) => FaultError::Refused(format!("{machine}: {reason}")),
                _ => FaultError::Other(format!("{machine}: {error}")),
            }
        })?;
        Ok(output.stdout.trim().to_owned())
    }

    /// A machine's address on the private network.
    pub(super) fn address(&self, machine: &MachineName) -> Ipv4Addr {
        let found = self.fleet.machines().find(|other| other.name == *machine);
        found.map_or(Ipv4Addr::UNSPECIFIED, |machine| machine.ip)
    }

    /// The addresses of all other machines.
    pub(super) fn others(&self, machine: &MachineName) -> Vec<String> {
        let others = self.fleet.machines().filter(|other| other.name != *machine);
        others.map(|other| other.ip.to_string()).collect()
    }

    pub(super) fn record(
        &self,
        machine: &MachineName,
        verb: &Verb,
        reverted: Vec<Verb>,
        done: Done,
    ) {
        let Done { begun, proof } = done;
        let (machine, verb) = (machine.to_string(), verb.clone());
        self.recorder.record(What::Fault {
            step: self.step,
            machine,
            verb,
            reverted,
            begun,
            proof,
        });
    }
}

use crate::written;
use serde_json::json;

impl written::Fault {
    /// Ends the faults on these machines, such as [`partition`](Self::partition) or
    /// [`fill_disk`](Self::fill_disk), the latest first. It does not start machines, services or
    /// units.
    ///
    /// YAML: `restore: master2`
    pub fn restore(on: impl Into<written::Target>) -> Self {
        Self(json!({ "restore": on.into() }))
    }
}

#[cfg(test)]
mod tests;
