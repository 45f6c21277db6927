//! The disks of machines that Quorate has built: file systems of a fixed size, which are mounted
//! again when the machine boots. The program `quorate-disk` on each machine manages them.

use quorate_remote::process::Command;
use quorate_remote::ssh::Ssh;

const PROGRAM: &str = "/usr/local/sbin/quorate-disk";
/// The smallest disk, in bytes. A smaller file system would have no room for its journal.
const SMALLEST: u64 = 16 << 20;

/// A disk of a machine. It need not exist.
#[derive(Debug)]
pub struct Disk {
    name: String,
    /// Where it is mounted.
    pub directory: String,
    mode: &'static str,
}

impl Disk {
    /// The disk of a PersistentVolume.
    pub fn of_volume(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            directory: format!("/var/lib/quorate/volumes/{name}"),
            mode: "777",
        }
    }

    /// The disk for etcd's data.
    pub fn of_etcd() -> Self {
        Self {
            name: "etcd".to_owned(),
            directory: "/var/lib/etcd".to_owned(),
            mode: "700",
        }
    }

    /// Creates and mounts it, unless that has been done.
    pub fn add(&self, machine: &Ssh, bytes: u64) -> Command {
        let bytes = bytes.max(SMALLEST).next_multiple_of(1 << 20).to_string();
        machine.command([
            PROGRAM,
            "add",
            &self.name,
            &bytes,
            &self.directory,
            self.mode,
        ])
    }

    /// Removes it with its data.
    pub fn remove(&self, machine: &Ssh) -> Command {
        machine.command([PROGRAM, "remove", &self.name, &self.directory])
    }
}

/// Gives the space of deleted files back to the host. Otherwise, the disks of a machine only grow.
pub fn trim(machine: &Ssh) -> Command {
    machine.script(include_str!("trim.sh"), &[])
}
