//! Volumes that move between the machines of a cluster that Quorate builds.
//!
//! The provider keeps each volume on the host, and connects it to one machine at a time. There,
//! `volume.pl` presents it to kubelet's `fc` plugin, which needs no driver or image.

use std::path::PathBuf;

use async_trait::async_trait;
use quorate_model::MachineName;
use quorate_model::text::format_size;
use quorate_remote::error::MachineError;
use quorate_remote::process::Command;
use quorate_remote::ssh::Ssh;

use super::site::MachineSite;

pub(super) const SCRIPT: &str = include_str!("volume.pl");
/// The start of every volume's ID.
const ID_PREFIX: &str = "qv";

/// Stores the movable volumes of a provider's machines. Every method is idempotent.
#[async_trait]
pub trait VolumeStore: Send + Sync {
    /// Returns the host directory of the volumes, unless it is that of the machines' disks.
    fn directory(&self) -> Option<PathBuf> {
        None
    }

    /// Whether fencing a volume copies it, which needs room for a moment.
    fn copies_to_fence(&self) -> bool {
        false
    }

    /// Creates a blank volume.
    async fn create(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        bytes: u64,
    ) -> Result<(), MachineError>;

    /// Takes the volume away from every machine but `keeper`, whether it is running or not. Writes
    /// from those machines fail afterwards.
    async fn fence(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        keeper: Option<&MachineName>,
    ) -> Result<(), MachineError>;

    /// Connects the volume to a machine, and returns a pattern that matches its path there.
    async fn connect(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        machine: &MachineName,
    ) -> Result<String, MachineError>;

    /// Deletes a volume that no machine has.
    async fn delete(&self, site: &MachineSite, volume: &MovableVolume) -> Result<(), MachineError>;
}

/// Identifies a volume, which may not have been created yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MovableVolume {
    id: String,
}

impl MovableVolume {
    /// Returns the volume for the claim with this UID. A disk's serial number has 20 characters.
    pub fn of_claim(uid: &str) -> Self {
        let digits: String = uid
            .chars()
            .filter(char::is_ascii_hexdigit)
            .take(18)
            .collect();
        Self {
            id: format!("{ID_PREFIX}{digits}"),
        }
    }

    /// Returns the volume with this [`id`](Self::id), or `None` if no volume could have it.
    pub fn with_id(id: &str) -> Option<Self> {
        Some(Self::of_claim(id.strip_prefix(ID_PREFIX)?)).filter(|volume| volume.id == id)
    }

    /// Returns the WWID under which Kubernetes knows the volume.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the provider's name for the volume.
    pub(super) fn name(&self, site: &MachineSite) -> String {
        format!("{}-{}", site.prefix(), self.id)
    }

    /// Returns a command that presents the connected `disk` to the machine's kubelet.
    pub fn present(&self, machine: &Ssh, disk: &str) -> Command {
        script(machine, &["attach", &self.id, disk])
    }

    /// Returns a command that withdraws the volume from the machine's kubelet.
    pub fn withdraw(&self, machine: &Ssh) -> Command {
        script(machine, &["release", &self.id])
    }
}

fn script(machine: &Ssh, arguments: &[&str]) -> Command {
    machine
        .command(["perl", "-"].iter().chain(arguments))
        .stdin(SCRIPT)
        .label("volume.pl")
}

/// Returns the room that volumes of these sizes need once they are full. They are sparse, so the
/// free space says nothing about the volumes that already exist.
pub(super) fn space_needed(sizes: &[u64], copies_to_fence: bool) -> u64 {
    let copy = sizes.iter().max().filter(|_| copies_to_fence);
    let all = sizes.iter().chain(copy);
    all.fold(0, |sum, size| sum.saturating_add(*size))
}

/// Fails unless the file system of `directory` has room for `bytes`.
pub(super) fn require_space(directory: &std::path::Path, bytes: u64) -> Result<(), MachineError> {
    let disk = directory
        .ancestors()
        .find_map(|path| rustix::fs::statvfs(path).ok());
    let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if bytes <= free {
        return Ok(());
    }
    Err(MachineError::new(
        format!(
            "with this one, the cluster's movable volumes can take {}, but {} on this host has \
             only {} MiB free",
            format_size(bytes),
            directory.display(),
            free >> 20
        ),
        "request less `storage`, or free up disk space",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_id_accepts_only_ids_that_are_safe_in_commands() {
        let volume = MovableVolume::of_claim("0b3ed0c4-3ab2-4c62-a4bf-2a1c39d0fb0f");
        assert_eq!(volume.id(), "qv0b3ed0c43ab24c62a4");
        assert_eq!(MovableVolume::with_id(volume.id()), Some(volume));
        for id in ["36001405aaaa", "qv0b; reboot", "qv../../0b"] {
            assert_eq!(MovableVolume::with_id(id), None, "{id}");
        }
    }

    #[test]
    fn space_needed_covers_all_volumes_and_one_copy() {
        assert_eq!(space_needed(&[20, 30, 20], false), 70);
        assert_eq!(space_needed(&[20, 30, 20], true), 100);
        assert_eq!(space_needed(&[u64::MAX, 1], true), u64::MAX);
    }

    #[test]
    fn require_space_rejects_a_volume_larger_than_the_free_space() {
        let directory = std::env::temp_dir().join("not/created/yet");
        assert!(require_space(&directory, 1).is_ok());
        let error = require_space(&directory, 1 << 60).unwrap_err().to_string();
        assert!(error.contains("MiB free"), "{error}");
    }
}
