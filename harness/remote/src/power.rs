//! Out-of-band control of machines: the only interface through which the tester uses a provider.

use async_trait::async_trait;
use jiff::Timestamp;
use quorate_model::problem::Problem;
use quorate_model::{Machine, MachineName, State};
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::{TaskTracker, TaskTrackerToken};

use crate::capability::Capability;
use crate::error::MachineError;
use crate::process::Command;
use crate::ssh::{HostKeys, Ssh};

/// Controls the machines of one cluster from outside, like a hypervisor or a BMC.
///
/// `quorate-providers` implements it for the machines that Quorate builds and for those of an
/// existing cluster. Faults call it through [`Fleet`](crate::fleet::Fleet), which keeps the ssh
/// connections in step with the power state.
#[async_trait]
pub trait Power: std::fmt::Debug + Send + Sync {
    /// Returns the reason why one of `machines` lacks `capability`, or `None` if all have it.
    async fn lacks(&self, machines: &[MachineName], capability: Capability) -> Option<Problem>;

    /// Returns the OpenSSH configuration of a running machine, whose address may change with each
    /// boot. Returns `None` if the stored configuration of `current` still works.
    async fn ssh_config(
        &self,
        machine: &Machine,
        current: &Ssh,
    ) -> Result<Option<(String, HostKeys)>, MachineError>;

    /// Reads the power state. The proof must change when the machine restarts.
    async fn state(&self, machine: &MachineName) -> Result<PowerReport, MachineError>;

    /// Powers the machine on, unless it is already running.
    async fn start(
        &self,
        machine: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError>;

    /// Returns a command that shuts the machine down cleanly and waits until it is off. Without
    /// one, Quorate shuts the machine down over ssh.
    fn shutdown_command(&self, _machine: &MachineName) -> Option<Command> {
        None
    }

    /// Cuts the power as soon as all machines that share `together` are ready. Returns additional
    /// proof, if the new power state is not the only effect.
    async fn kill(
        &self,
        machine: &MachineName,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError>;

    /// Freezes the machine, or lets it continue if `paused` is false.
    async fn set_paused(
        &self,
        machine: &MachineName,
        paused: bool,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError>;

    /// Plugs in (`up`) or pulls the cable of the cluster's private network.
    async fn set_link(&self, machine: &MachineName, up: bool) -> Result<(), MachineError>;

    /// Reads whether the cable of the cluster's private network is plugged in.
    async fn link(&self, machine: &MachineName) -> Result<Link, MachineError>;
}

/// Lets machines lose their power at the same moment. Each machine gets a clone.
#[derive(Debug, Clone)]
pub struct PowerCutBarrier(TaskTrackerToken);

impl Default for PowerCutBarrier {
    fn default() -> Self {
        let all = TaskTracker::new();
        all.close();
        Self(all.token())
    }
}

impl PowerCutBarrier {
    /// Waits until all other clones are ready too, or were dropped.
    pub async fn ready(self) {
        let all = self.0.task_tracker().clone();
        drop(self);
        all.wait().await;
    }
}

/// The state of a machine, as the provider reported it.
#[derive(Debug, Clone)]
pub struct PowerReport {
    /// The state of the machine.
    pub state: State,
    /// The provider's own words. They must differ between two boots, for example by a start time,
    /// because that is how restarts are detected.
    pub proof: String,
    /// When the state began, by the host's clock, if the provider reports it.
    pub since: Option<Timestamp>,
    /// Whether it ended by SIGKILL, as when the host runs out of memory. Only Docker reports this.
    pub killed: bool,
}

impl PowerReport {
    /// A state about which nothing else is known.
    pub fn new(state: State, proof: impl Into<String>) -> Self {
        Self {
            state,
            proof: proof.into(),
            since: None,
            killed: false,
        }
    }
}

/// The cable of a machine's private network, as the provider reported it.
#[derive(Debug, Clone)]
pub struct Link {
    /// Whether it is plugged in.
    pub up: bool,
    /// The provider's own words.
    pub proof: String,
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_machine_waits_until_the_others_are_ready_or_have_given_up() {
        let first = PowerCutBarrier::default();
        let second = first.clone();
        let third = first.clone();
        let mut first = Box::pin(first.ready());
        drop(second);
        assert_eq!((&mut first).now_or_never(), None);
        assert_eq!(third.ready().now_or_never(), Some(()));
        assert_eq!(first.now_or_never(), Some(()));
    }
}
