//! Where a run keeps its machines on this host, and how it names them.

use std::path::PathBuf;

use ipnet::Ipv4Net;
use quorate_model::MachineName;

use crate::artifact::NodeImage;

/// The files and names that belong to the machines of a run.
#[derive(Debug, Clone)]
pub struct MachineSite {
    /// The run's id.
    pub run: String,
    /// The run's directory.
    pub directory: PathBuf,
    /// The log of Vagrant's output.
    pub log: PathBuf,
    /// The private network of the machines.
    pub network: Ipv4Net,
    /// What the machines start from.
    pub vm_box: VmBox,
}

/// A Vagrant box for virtual machines, or an image for containers.
#[derive(Debug, Clone, Default)]
pub struct VmBox {
    /// Vagrant's name for it.
    pub name: String,
    /// The file that contains it. Without one, Vagrant downloads the box.
    pub file: Option<PathBuf>,
}

impl VmBox {
    /// The box that the user chose for virtual machines, or else what Quorate built.
    pub fn new(chosen: Option<&str>, built: &NodeImage) -> Self {
        match chosen.filter(|_| built.bundle.is_some()) {
            Some(name) => Self {
                name: name.to_owned(),
                file: None,
            },
            None => Self {
                name: built.reference.clone(),
                file: built.vm_box.clone(),
            },
        }
    }

    /// Whether the user chose this box with `--box`. Only meaningful for virtual machines.
    pub(super) fn is_custom(&self) -> bool {
        self.file.is_none()
    }
}

impl MachineSite {
    /// The prefix of everything that the provider creates for this run.
    pub fn prefix(&self) -> String {
        prefix(&self.run)
    }

    /// The name of a machine at the provider.
    pub fn name(&self, machine: &MachineName) -> String {
        format!("{}-{machine}", self.prefix())
    }

    /// The private key for all machines. The public key is next to it, with the suffix `.pub`.
    pub(crate) fn private_key(&self) -> PathBuf {
        self.directory.join("ssh/id_ed25519")
    }
}

/// The prefix of everything that a provider creates for a run.
pub fn prefix(run: &str) -> String {
    format!("quorate-{run}")
}
