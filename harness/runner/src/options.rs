//! The options of a run.

use quorate_observers::client::Driver;
use quorate_providers::artifact::Sources;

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
    pub uses_persistent: bool,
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
    Persist,
    /// Leaves the cluster for the next run if it is as it was built, and removes the machines
    /// otherwise.
    Leave,
    /// Restores a cluster that somebody else built.
    Restore,
}
