//! [`FaultTools`], through which fault implementations access the cluster and run scripts.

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
pub const INJECTION_TIMEOUT: Duration = Duration::from_secs(360);

/// The timeout of a fault script. Shorter than [`INJECTION_TIMEOUT`], so that the script's error is
/// reported instead of a step timeout.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(INJECTION_TIMEOUT.as_secs() - 30);

/// The timeout for listing a machine's addresses. The machine may be paused.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// Helper functions that are prepended to every script.
pub(super) const COMMON: &str = include_str!("common.sh");

/// Locking and syncing around every script.
const WRAPPER: &str = include_str!("wrapper.sh");

/// Script exit code: the fault had already ended before the revert.
pub(super) const GONE: i32 = 3;

/// Script exit code: the fault cannot be injected, and nothing was changed.
pub(super) const REFUSED: i32 = 4;

/// Script exit code: the script failed, and its last line is a complete error message.
pub(super) const EXPLAINED: i32 = 5;
/// Script exit code: the fault was reverted, but part of it had already ended.
const PARTLY_GONE: i32 = 6;
/// Script exit code: the fault was reverted, but it is unknown whether it was still active.
pub(super) const UNVERIFIED: i32 = 7;

/// A fault implementation's access to the cluster.
pub struct FaultTools<'a> {
    /// The cluster's machines.
    pub(super) fleet: &'a Fleet,
    /// Credentials and clients for the API and etcd.
    pub(super) access: &'a Access,
    /// Cancels the work in progress.
    pub(super) cancel: &'a CancellationToken,
    /// The index of the current step, or `None` during the cleanup at the end of a run.
    pub(super) step: Option<usize>,
    /// The faults that are active now.
    pub(super) active: &'a FaultTracker,
    /// The paths and services of the cluster's Kubernetes distribution.
    pub(super) layout: &'static Layout,
    /// The API client whose last request succeeded, which the next request tries first.
    pub(super) last_client: Cell<Option<kube::Client>>,
    /// Synchronizes a power cut across all machines of the step.
    pub(super) barrier: Cell<PowerCutBarrier>,
}

impl FaultTools<'_> {
    /// Runs a script on a machine, with the helpers from `common.sh`. Returns its trimmed output,
    /// or the [`FaultError`] that corresponds to its exit code.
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
            .timeout(self.fleet.timeout(SCRIPT_TIMEOUT));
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

    /// Queries a machine's global addresses on the private network, including virtual IPs.
    pub(super) async fn current_addresses(&self, machine: &MachineName) -> Result<Vec<IpAddr>> {
        let address = self.address(machine).to_string();
        let ssh = self.fleet.ssh(machine)?;
        let script = ssh.script(include_str!("addresses.sh"), &[&address]);
        let script = script.timeout(self.fleet.timeout(LIST_TIMEOUT));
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
