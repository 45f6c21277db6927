//! Identifies the host that a run's machines are on. Hosts may share a state folder, for example on
//! NFS, but see only their own machines.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// A host in a ledger.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HostId {
    id: String,
    pub(crate) name: String,
}

impl HostId {
    pub(crate) fn here() -> Self {
        let read = |path| {
            std::fs::read_to_string(path)
                .unwrap_or_default()
                .trim()
                .to_owned()
        };
        let name = read("/proc/sys/kernel/hostname");
        // Unlike the name, the machine id never changes. It is confidential, and people share
        // evidence, so only a hash is kept.
        let machine = read("/etc/machine-id");
        let id = if machine.is_empty() { &name } else { &machine };
        Self {
            id: format!("{:x}", Sha256::digest(format!("quorate {id}"))),
            name,
        }
    }

    pub(crate) fn is_here(&self) -> bool {
        self.id == Self::here().id
    }
}
