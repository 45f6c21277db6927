//! Fixed-size file systems for PersistentVolumes and etcd on machines that Quorate builds.
//!
//! The `quorate-disk` script on each machine manages the disks and remounts them at boot.

use quorate_remote::process::Command;
use quorate_remote::ssh::Ssh;

const PROGRAM: &str = "/usr/local/sbin/quorate-disk";
/// The minimum disk size in bytes. A smaller file system has no room for its journal.
const MIN_SIZE: u64 = 16 << 20;

/// Describes a disk, which may not have been created yet.
#[derive(Debug)]
pub struct Disk {
    name: String,
    /// The mount point on the machine.
    pub directory: String,
    mode: &'static str,
}

impl Disk {
    /// Returns the disk that backs the PersistentVolume `name`.
    pub fn of_volume(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            directory: format!("/var/lib/quorate/volumes/{name}"),
            mode: "777",
        }
    }

    /// Returns the disk for etcd's data directory.
    pub fn of_etcd() -> Self {
        Self {
            name: "etcd".to_owned(),
            directory: "/var/lib/etcd".to_owned(),
            mode: "700",
        }
    }

    /// Returns an idempotent command that creates and mounts the disk.
    pub fn add(&self, machine: &Ssh, bytes: u64) -> Command {
        let bytes = rounded_size(bytes).to_string();
        machine.command([
            PROGRAM,
            "add",
            &self.name,
            &bytes,
            &self.directory,
            self.mode,
        ])
    }

    /// Returns a command that deletes the disk and its data.
    pub fn remove(&self, machine: &Ssh) -> Command {
        machine.command([PROGRAM, "remove", &self.name, &self.directory])
    }
}

/// Rounds a size in bytes up to a whole number of MiB, with a minimum of 16 MiB.
pub(super) fn rounded_size(bytes: u64) -> u64 {
    bytes.max(MIN_SIZE).next_multiple_of(1 << 20)
}

/// Returns a command that releases unused disk blocks to the host. Without trimming, disk images
/// only grow.
pub fn trim(machine: &Ssh) -> Command {
    machine.script(include_str!("trim.sh"), &[])
}
