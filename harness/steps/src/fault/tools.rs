//! What the module of a fault can use to inject and revert it.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use quorate_model::{Layout, MachineName};
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::power::PowerCutBarrier;
use quorate_remote::process::ProcessError;
use tokio_util::sync::CancellationToken;

use super::active::FaultTracker;
use super::error::{FaultError, Result};

/// How long a step may take to inject or revert a fault. A kubelet that waits for its own API
/// server may take more than two minutes to start the etcd member that this API server needs.
pub const LIMIT: Duration = Duration::from_secs(360);

/// How long a fault's script may run, so that its own error is seen.
const SCRIPT: Duration = Duration::from_secs(LIMIT.as_secs() - 30);

/// How long a machine gets to list its addresses. It may be paused.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// Functions for all scripts.
pub(super) const COMMON: &str = include_str!("common.sh");

/// What happens before and after each script.
const WRAPPER: &str = include_str!("wrapper.sh");

/// The exit code of a script that has reverted a fault, or had nothing to revert, because the fault
/// was gone.
pub(super) const GONE: i32 = 3;

/// The exit code of a script that has changed nothing, because it cannot inject the fault.
pub(super) const REFUSED: i32 = 4;

/// The exit code of a script that has failed, and has explained that in its last line.
pub(super) const EXPLAINED: i32 = 5;
/// The exit code of a script that has reverted a fault after something else had ended a part of it.
const PARTLY_GONE: i32 = 6;
/// The exit code of a script that has reverted a fault, but could not see whether it was still active.
pub(super) const UNVERIFIED: i32 = 7;

/// The cluster, as a fault sees it.
pub struct FaultTools<'a> {
    /// The machines.
    pub(super) fleet: &'a Fleet,
    /// The credentials of etcd.
    pub(super) access: &'a Access,
    /// Cancels the work in progress.
    pub(super) cancel: &'a CancellationToken,
    /// The step of the scenario; none at the end of a run.
    pub(super) step: Option<usize>,
    /// The faults that are active now.
    pub(super) active: &'a FaultTracker,
    /// Where Kubernetes keeps its services.
    pub(super) layout: &'static Layout,
    /// The client whose last request to the API was answered.
    pub(super) answering: Cell<Option<kube::Client>>,
    /// Waits for the other machines of the step.
    pub(super) together: Cell<PowerCutBarrier>,
}

impl FaultTools<'_> {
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
        let script = format!("{WRAPPER}(\n{COMMON}{script}\n)");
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
                Some(PARTLY_GONE) => FaultError::PartlyGone(reason),
                Some(UNVERIFIED) => FaultError::Unverified(reason),
                Some(REFUSED) if reason.is_empty() => {
                    FaultError::Refused(format!("{machine}: {error}"))
                }
                Some(REFUSED) => FaultError::Refused(format!("{machine}: {reason}")),
                Some(EXPLAINED) => FaultError::Other(format!("{machine}: {reason}")),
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

    /// Asks a machine for all its global addresses on the private network, including virtual ones.
    pub(super) async fn current_addresses(&self, machine: &MachineName) -> Result<Vec<IpAddr>> {
        let own = self.address(machine).to_string();
        let ssh = self.fleet.ssh(machine)?;
        let script = ssh.script(include_str!("addresses.sh"), &[&own]);
        let script = script.deadline(self.fleet.timeout(LIST_TIMEOUT));
        let output = script.run_async(self.cancel).await;
        let output = output.map_err(|error| FaultError::Other(error.to_string()))?;
        Ok(output.stdout.lines().flat_map(str::parse).collect())
    }

    /// The addresses of all other machines.
    pub(super) fn others(&self, machine: &MachineName) -> Vec<String> {
        let others = self.fleet.machines().filter(|other| other.name != *machine);
        others.map(|other| other.ip.to_string()).collect()
    }
}
