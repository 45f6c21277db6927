//! Movable volumes on VirtualBox: disk images that are hot-plugged into a free SATA port.

use std::path::PathBuf;

use async_trait::async_trait;
use quorate_model::{MachineName, State, paths};
use quorate_remote::error::{MachineError, cannot};
use quorate_remote::process::Command;

use super::{VirtualBox, manage};
use crate::machine::provider::ResourceKind;
use crate::machine::site::MachineSite;
use crate::machine::vm::{Hypervisor, other_vms};
use crate::machine::volume::{MovableVolume, VolumeStore};

#[async_trait]
impl VolumeStore for VirtualBox {
    fn directory(&self) -> Option<PathBuf> {
        Some(directory())
    }

    async fn create(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        bytes: u64,
    ) -> Result<(), MachineError> {
        let file = directory().join(file_name(site, volume));
        if !file.exists() {
            paths::create_private(&directory())
                .map_err(cannot("create the directory for volumes"))?;
            manage([
                "createmedium",
                "disk",
                "--sizebyte",
                &bytes.to_string(),
                "--filename",
            ])
            .arg(file)
            .output()
            .await?;
        }
        Ok(())
    }

    async fn fence(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        keeper: Option<&MachineName>,
    ) -> Result<(), MachineError> {
        for vm in other_vms(self, site, keeper).await? {
            let settings = self.state(&vm).output().await?.stdout;
            if let Some(port) = Port::with(&settings, &file_name(site, volume)) {
                port.plug(&vm).args(["--medium", "none"]).output().await?;
            }
        }
        Ok(())
    }

    async fn connect(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        machine: &MachineName,
    ) -> Result<String, MachineError> {
        let (vm, name) = (site.name(machine), file_name(site, volume));
        let read = async || self.state(&vm).output().await.map(|read| read.stdout);
        let plug = |port: Port<'_>| {
            let plug = port.plug(&vm).args(["--type", "hdd", "--medium"]);
            plug.arg(directory().join(&name))
        };
        let mut settings = read().await?;
        if Port::with(&settings, &name).is_none() {
            let port = Port::with(&settings, "none").ok_or_else(|| {
                MachineError::new(
                    format!("{machine} has no free SATA port"),
                    "use fewer volumes on one node, or the box that Quorate builds",
                )
            })?;
            plug(port).output().await?;
            settings = read().await?;
        }
        // A disk that a running VM gets is hot-pluggable anyway. There, VirtualBox refuses the
        // option after attaching the disk, and neither saves nor undoes the attachment.
        if self.read_state(&settings).state == State::Stopped
            && let Some(port) = Port::with(&settings, &name)
        {
            plug(port).args(["--hotpluggable", "on"]).output().await?;
        }
        let disk = Port::with(&settings, &name).and_then(|port| port.disk(&settings));
        disk.ok_or_else(|| MachineError(format!("VirtualBox did not connect {name} to {machine}")))
    }

    async fn delete(&self, site: &MachineSite, volume: &MovableVolume) -> Result<(), MachineError> {
        let file = directory().join(file_name(site, volume));
        if file.exists() {
            manage(["closemedium", "disk"])
                .arg(file)
                .arg("--delete")
                .output()
                .await?;
        }
        Ok(())
    }
}

/// Lists the files, because VirtualBox forgets a disk that no VM has. They are removed after the
/// VMs, and even if VirtualBox cannot open them.
pub(super) fn resource_kind() -> ResourceKind {
    ResourceKind {
        what: "volume",
        list: Command::new("sh")
            .args(["-c", r#"[ ! -d "$0" ] || ls "$0""#])
            .arg(directory()),
        remove: |names| {
            let files = names.iter().map(|name| directory().join(name));
            let commands = files.map(|file| {
                [
                    manage(["closemedium", "disk"]).arg(&file),
                    Command::new("rm").arg("-f").arg(&file),
                ]
            });
            commands.flatten().collect()
        },
    }
}

fn directory() -> PathBuf {
    paths::state().join("volumes")
}

fn file_name(site: &MachineSite, volume: &MovableVolume) -> String {
    format!("{}.vdi", volume.name(site))
}

/// A port of a VM's SATA controller.
#[derive(Debug, PartialEq)]
struct Port<'a> {
    controller: &'a str,
    number: &'a str,
}

impl<'a> Port<'a> {
    /// Finds the first port whose medium ends with `name`, in the output of `showvminfo`.
    fn with(settings: &'a str, name: &str) -> Option<Self> {
        let (key, _) = entries(settings).find(|(_, value)| *value == "IntelAhci")?;
        let name_key = key.replace("type", "name");
        let (_, controller) = entries(settings).find(|(key, _)| *key == name_key)?;
        entries(settings).find_map(|(key, medium)| {
            let number = key
                .strip_prefix(controller)?
                .strip_prefix('-')?
                .strip_suffix("-0")?;
            (number.parse::<u8>().is_ok() && medium.ends_with(name))
                .then_some(Self { controller, number })
        })
    }

    fn plug(&self, vm: &str) -> Command {
        manage([
            "storageattach",
            vm,
            "--storagectl",
            self.controller,
            "--port",
            self.number,
            "--device",
            "0",
        ])
    }

    /// Returns the path in the VM. A disk's serial number begins like its UUID.
    fn disk(&self, settings: &str) -> Option<String> {
        let uuid_key = format!("{}-ImageUUID-{}-0", self.controller, self.number);
        let (_, uuid) = entries(settings).find(|(key, _)| *key == uuid_key)?;
        Some(format!(
            "/dev/disk/by-id/ata-VBOX_HARDDISK_VB{}-*",
            uuid.get(..8)?
        ))
    }
}

fn entries(settings: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = settings.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.trim_matches('"'), value.trim_matches('"')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_belong_to_the_sata_controller() {
        let settings = r#"storagecontrollername0="IDE"
storagecontrollertype0="PIIX4"
storagecontrollername1="SATA Controller"
storagecontrollertype1="IntelAhci"
"IDE-0-0"="none"
"SATA Controller-0-0"="/vms/disk.vmdk"
"SATA Controller-1-0"="/volumes/a.vdi"
"SATA Controller-ImageUUID-1-0"="0b3ed0c4-3ab2-4c62-a4bf-2a1c39d0fb0f"
"SATA Controller-2-0"="none"
"#;
        let free = Port {
            controller: "SATA Controller",
            number: "2",
        };
        assert_eq!(Port::with(settings, "none"), Some(free));
        assert_eq!(Port::with(settings, "b.vdi"), None);
        let disk = Port::with(settings, "a.vdi").unwrap().disk(settings);
        assert_eq!(
            disk.unwrap(),
            "/dev/disk/by-id/ata-VBOX_HARDDISK_VB0b3ed0c4-*"
        );
    }
}
