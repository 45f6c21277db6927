//! The low-level operations from which built and existing machines implement
//! [`quorate_remote::power::Power`].

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, PowerReport};

/// Switches single machines, through a provider or the user's commands.
///
/// In all methods, `id` is the id of a machine at its provider, and `network` is the private
/// network of the machines.
#[async_trait]
pub trait PowerDriver: std::fmt::Debug + Send + Sync {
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
