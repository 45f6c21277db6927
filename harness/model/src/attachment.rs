//! Connection details for an existing cluster, as read from its cluster file.

use std::path::PathBuf;

use indexmap::IndexMap;

use crate::MachineName;

/// The connection details and permissions for an existing cluster.
#[derive(Debug, Clone)]
pub struct Attachment {
    /// The path of the cluster file.
    pub file: PathBuf,
    /// The contents of the cluster file.
    pub text: String,
    /// Whether Quorate may inject faults.
    pub allow_disruption: bool,
    /// The API URL that clients use, such as `https://10.0.0.10:6443`. If `None`, clients use any
    /// API server.
    pub api: Option<String>,
    /// The path of an admin kubeconfig. If `None`, Quorate reads the one on the first master.
    pub kubeconfig: Option<PathBuf>,
    /// The directory that contains the user's Vagrantfile.
    pub vagrant: PathBuf,
    /// The login and power control of each machine.
    pub handles: IndexMap<MachineName, MachineAccess>,
}

/// The login and power control of one machine in an existing cluster.
#[derive(Debug, Clone)]
pub struct MachineAccess {
    /// How to log in to the machine.
    pub login: Login,
    /// Custom power commands. Without them, Quorate can control only Vagrant machines.
    pub power: Option<PowerCommands>,
}

/// How to log in to a machine.
#[derive(Debug, Clone)]
pub enum Login {
    /// Like `vagrant ssh`, using this Vagrant machine name.
    Vagrant(String),
    /// With `ssh`, using this destination, such as `root@10.0.0.11`.
    Ssh(String),
}

/// User-supplied shell commands that control a machine's power. They run on the host.
#[derive(Debug, Clone)]
pub struct PowerCommands {
    /// The working directory, which is the directory of the cluster file.
    pub directory: PathBuf,
    /// Cuts the power.
    pub off: String,
    /// Powers the machine on.
    pub on: String,
    /// Prints the power state.
    pub state: String,
}
