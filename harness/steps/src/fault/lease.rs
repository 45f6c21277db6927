//! Faults in somebody else's cluster end by themselves if Quorate is gone: a timer on the machine
//! reverts them.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::{FaultAction, MachineName};

use super::definition::Script;
use super::error::{FaultError, Result};
use super::inject::FaultContext;
use super::tools::COMMON;

/// How long a fault goes on without Quorate.
pub const LEASE: Duration = Duration::from_secs(300);

/// The pause between two renewals.
const RENEWAL: Duration = Duration::from_secs(30);
/// The time limit for a renewal.
const DEADLINE: Duration = Duration::from_secs(20);

const SCRIPT: &str = include_str!("lease.sh");

impl FaultContext<'_> {
    /// Prepares the end of a fault before it is injected.
    pub(super) async fn take_lease(
        &self,
        machine: &MachineName,
        verb: &FaultAction,
        script: &Script,
    ) -> Result<()> {
        let seconds = LEASE.as_secs().to_string();
        let name = name(verb);
        let text = format!("{COMMON}{}", script.text);
        let args = ["take", &seconds, &name, &text]
            .into_iter()
            .chain(script.undo.iter().map(String::as_str));
        self.lease(machine, &args.collect::<Vec<_>>()).await
    }

    /// The fault was reverted.
    pub(super) async fn end_lease(&self, machine: &MachineName, verb: &FaultAction) {
        if let Err(error) = self.lease(machine, &["end", &name(verb)]).await {
            tracing::debug!(%error, "the lease of a fault did not end");
        }
    }

    /// Keeps all faults active until this is dropped.
    pub async fn renew_leases(&self) -> Infallible {
        loop {
            tokio::time::sleep(RENEWAL).await;
            let machines = self.active.leased();
            let renewed = join_all(
                machines
                    .iter()
                    .map(|machine| self.lease(machine, &["renew"])),
            )
            .await;
            for error in renewed.into_iter().filter_map(Result::err) {
                tracing::debug!(%error, "leases were not renewed");
            }
        }
    }

    /// Does nothing in a cluster that Quorate built. Unlike other scripts, this one never waits for
    /// another.
    async fn lease(&self, machine: &MachineName, args: &[&str]) -> Result<()> {
        if self.fleet.cluster().disposable {
            return Ok(());
        }
        let command = self
            .fleet
            .ssh(machine)?
            .script(SCRIPT, args)
            .label("lease.sh")
            .deadline(DEADLINE);
        let ended = command.run_async(self.cancel).await;
        ended
            .map(drop)
            .map_err(|error| FaultError::Other(format!("{machine}: {error}")))
    }
}

/// One word for each fault that can be active on a machine at the same time.
fn name(verb: &FaultAction) -> String {
    let subject = verb.subject.as_deref().unwrap_or_default();
    let step = verb
        .injected_by
        .map(|step| format!("-{step}"))
        .unwrap_or_default();
    format!("{}-{subject}{step}", verb.name).replace(['/', ' '], "_")
}
