//! Movable volumes on libvirt: pool volumes that are hot-plugged as SCSI disks. Unlike a virtio
//! disk, a SCSI disk can be unplugged without the guest's consent.

use async_trait::async_trait;
use quorate_model::MachineName;
use quorate_remote::error::MachineError;

use super::{Libvirt, POOL, virsh};
use crate::machine::site::MachineSite;
use crate::machine::vm::other_vms;
use crate::machine::volume::{MovableVolume, VolumeStore};

#[async_trait]
impl VolumeStore for Libvirt {
    async fn create(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        bytes: u64,
    ) -> Result<(), MachineError> {
        let create = virsh([
            "vol-create-as",
            POOL,
            &volume.name(site),
            &bytes.to_string(),
        ]);
        match create
            .args(["--allocation=0", "--format=raw"])
            .output()
            .await
        {
            Err(error) if !error.mentions("exists already") => Err(error.into()),
            _ => Ok(()),
        }
    }

    async fn fence(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        keeper: Option<&MachineName>,
    ) -> Result<(), MachineError> {
        for vm in other_vms(self, site, keeper).await? {
            for (target, source) in disks(&vm).await? {
                if source.ends_with(&volume.name(site)) {
                    virsh(["detach-disk", &vm, &target, "--persistent"])
                        .output()
                        .await?;
                }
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
        let (vm, name) = (site.name(machine), volume.name(site));
        let disks = disks(&vm).await?;
        if !disks.iter().any(|(_, source)| source.ends_with(&name)) {
            // libvirt would add a model for which the machines' kernel has no driver.
            if !virsh(["dumpxml", &vm])
                .output()
                .await?
                .stdout
                .contains("virtio-scsi")
            {
                let controller = virsh(["attach-device", &vm, "/dev/stdin", "--persistent"]);
                controller
                    .stdin("<controller type='scsi' index='0' model='virtio-scsi'/>")
                    .output()
                    .await?;
            }
            let mut targets = ('a'..='z').map(|letter| format!("sd{letter}"));
            let target = targets
                .find(|target| disks.iter().all(|(used, _)| used != target))
                .ok_or_else(|| {
                    MachineError::new(
                        format!("{machine} cannot take another disk"),
                        "use fewer volumes on one node",
                    )
                })?;
            let path = virsh(["vol-path", &name, "--pool", POOL])
                .output()
                .await?
                .stdout;
            let attach = virsh([
                "attach-disk",
                &vm,
                path.trim(),
                &target,
                "--serial",
                volume.id(),
            ]);
            attach
                .args([
                    "--targetbus=scsi",
                    "--sourcetype=file",
                    "--subdriver=raw",
                    "--persistent",
                ])
                .output()
                .await?;
        }
        Ok(format!(
            "/dev/disk/by-id/scsi-*QEMU_HARDDISK_{}",
            volume.id()
        ))
    }

    async fn delete(&self, site: &MachineSite, volume: &MovableVolume) -> Result<(), MachineError> {
        match virsh(["vol-delete", &volume.name(site), "--pool", POOL])
            .output()
            .await
        {
            Err(error) if !error.mentions("Storage volume not found") => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// Returns the target and the source of each disk of a VM.
async fn disks(vm: &str) -> Result<Vec<(String, String)>, MachineError> {
    let listed = virsh(["--quiet", "domblklist", vm]).output().await?.stdout;
    let rows = listed
        .lines()
        .filter_map(|line| line.trim().split_once(' '));
    Ok(rows
        .map(|(target, source)| (target.to_owned(), source.trim().to_owned()))
        .collect())
}
