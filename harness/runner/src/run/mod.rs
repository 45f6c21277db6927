//! Runs a scenario: gets a healthy cluster, runs the steps, checks the invariants, and cleans up.
//!
//! `session` opens a run, records its planned steps, and ends it, and `stages` lists what happens
//! in between. [`quorate_engine`] runs the steps, on the real cluster of `world`.

mod admission;
mod attach;
mod balancer;
mod build;
mod clients;
mod cluster;
mod code;
mod diagnosis;
mod evidence;
mod finally;
mod host;
mod images;
mod inspect;
mod lock;
mod pod_network;
mod procedure;
mod refused;
mod removal;
mod render;
mod restoration;
pub mod retention;
mod reuse;
mod secrets;
mod session;
mod settings;
mod snapshot;
pub mod software;
mod source;
mod stages;
pub mod standing;
pub mod store;
mod testbed;
mod trust;
mod volumes;
mod watchdog;
mod workload;
mod world;

pub use attach::changes;
pub use cluster::{HeldCluster, can_share_cluster};
pub use code::{Link, Ready};
use quorate_observers::client::Driver;
use quorate_providers::artifact::Sources;
pub use removal::clean_up_killed_consoles;
pub use session::Session;

/// The options of a run.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The provider. By default, the first one that works on this host.
    pub provider: Option<String>,
    /// The Vagrant box of virtual machines.
    pub vm_box: Option<String>,
    /// The sources of the cluster's software.
    pub sources: Sources,
    /// Whether to use the cluster of `quorate up` if it fits. That one is never removed.
    pub uses_standing: bool,
    /// What to do with the cluster when the run ends.
    pub ending: Ending,
    /// The name of the test, if `cargo test` has started the run. Tests share clusters only with
    /// each other.
    pub test: Option<String>,
    /// The seed for random choices. By default, a new one.
    pub seed: Option<u64>,
    /// The database drivers that were compiled in.
    pub drivers: &'static [Driver],
    /// How the command line said all this, as far as it influences how the cluster is built. It
    /// begins with the command, unless that is `run`.
    pub as_written: Vec<String>,
}

/// What a run does with its cluster when it ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ending {
    /// Removes the machines.
    #[default]
    Remove,
    /// Keeps the machines until `quorate down`.
    Stand,
    /// Leaves the cluster for the next run if it is as it was built, and removes the machines
    /// otherwise.
    Leave,
    /// Restores a cluster that somebody else built.
    Restore,
}
