//! How to reach a cluster that somebody else built.

use std::path::PathBuf;

use indexmap::IndexMap;

use crate::MachineName;

/// How to reach a cluster that somebody else built, and what may be done to it.
#[derive(Debug, Clone)]
pub struct Attachment {
    /// The cluster file.
    pub file: PathBuf,
    /// Its text.
    pub text: String,
    /// Whether Quorate may inject faults.
    pub allow_disruption: bool,
    /// The address that clients use for the API, such as `https://10.0.0.10:6443`. Without one, they use any API server.
    pub api: Option<String>,
    /// An administrator's kubeconfig. By default, Quorate reads the one on the first master.
    pub kubeconfig: Option<PathBuf>,
    /// The directory with the user's Vagrantfile.
    pub vagrant: PathBuf,
    /// How to log in to each machine, and how to switch it.
    pub handles: IndexMap<MachineName, MachineAccess>,
}

/// How to log in to a machine, and how to switch it.
#[derive(Debug, Clone)]
pub struct MachineAccess {
    /// How to log in to the machine.
    pub login: Login,
    /// The user's own commands. Without them, Quorate can only switch the machines of Vagrant.
    pub power: Option<PowerCommands>,
}

/// How to log in to a machine.
#[derive(Debug, Clone)]
pub enum Login {
    /// As `vagrant ssh` does, by Vagrant's name of the machine.
    Vagrant(String),
    /// With `ssh` and this destination, such as `root@10.0.0.11`.
    Ssh(String),
}

/// The commands that switch a machine on this host's shell.
#[derive(Debug, Clone)]
pub struct PowerCommands {
    /// Where they run: the directory of the cluster file.
    pub directory: PathBuf,
    /// Cuts its power.
    pub off: String,
    /// Switches it on.
    pub on: String,
    /// Prints its state.
    pub state: String,
}
