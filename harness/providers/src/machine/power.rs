//! What can be done to a machine from outside: switch it off, pause it, or pull its network cable.

use async_trait::async_trait;
use ipnet::Ipv4Net;
use jiff::Timestamp;
use quorate_model::State;
use quorate_model::problem::Problem;
use tokio_util::task::task_tracker::{TaskTracker, TaskTrackerToken};

use super::MachineError;
use super::capability::Capability;

/// Controls machines from outside. Quorate may not have created them.
///
/// In all methods, `id` is the id of a machine at its provider, and `network` is the private
/// network of the machines.
#[async_trait]
pub trait Power: std::fmt::Debug + Send + Sync {
    /// Why the machines lack a capability, or `None` if they have it.
    async fn lacks(&self, _capability: Capability) -> Option<Problem> {
        None
    }

    /// Reads the state of a machine. The proof must change when the machine is restarted.
    async fn state(&self, id: &str) -> Result<PowerReport, MachineError>;

    /// Switches a machine.
    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError>;

    /// Plugs in or pulls the cable of a machine's private network.
    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError>;

    /// Reads whether the cable of a machine's private network is plugged in.
    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError>;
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

/// What can be done to the power of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// Powers the machine on.
    On,
    /// Cuts the power.
    Off,
    /// Freezes it.
    Pause,
    /// Lets it continue.
    Resume,
}

/// The state of a machine, as the provider reported it.
#[derive(Debug, Clone)]
pub struct PowerReport {
    /// The state of the machine.
    pub state: State,
    /// The provider's own words.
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
