//! Movable volumes on containers: files in a Docker volume that all machines of a cluster mount.

use async_trait::async_trait;
use quorate_model::MachineName;
use quorate_remote::error::MachineError;

use super::{LABEL, docker};
use crate::machine::site::MachineSite;
use crate::machine::volume::{MovableVolume, SCRIPT, VolumeStore};

/// The mount point of the shared Docker volume. Must match `containers.rb.tmpl` and the scripts.
const DIRECTORY: &str = "/disks/.volumes";

pub(super) struct SharedFiles;

#[async_trait]
impl VolumeStore for SharedFiles {
    fn copies_to_fence(&self) -> bool {
        true
    }

    async fn create(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        bytes: u64,
    ) -> Result<(), MachineError> {
        let container = any_running(site).await?;
        if docker(["exec", &container, "mountpoint", "--quiet", DIRECTORY])
            .output()
            .await
            .is_err()
        {
            return Err(MachineError::new(
                "the cluster's machines have no shared disk",
                "build a new cluster with `quorate down` and `quorate up`",
            ));
        }
        docker([
            "exec",
            &container,
            "truncate",
            "--size",
            &bytes.to_string(),
            &file(volume),
        ])
        .output()
        .await?;
        Ok(())
    }

    /// Containers share a kernel, so any of them can fence the others, even a paused one.
    async fn fence(
        &self,
        site: &MachineSite,
        volume: &MovableVolume,
        keeper: Option<&MachineName>,
    ) -> Result<(), MachineError> {
        let container = match keeper {
            Some(machine) => site.name(machine),
            None => any_running(site).await?,
        };
        let script = docker([
            "exec",
            &container,
            "perl",
            "-e",
            SCRIPT,
            "fence",
            &file(volume),
        ]);
        script
            .args(keeper.map(|_| volume.id()))
            .label("volume.pl")
            .output()
            .await?;
        Ok(())
    }

    async fn connect(
        &self,
        _site: &MachineSite,
        volume: &MovableVolume,
        _machine: &MachineName,
    ) -> Result<String, MachineError> {
        Ok(file(volume))
    }

    async fn delete(&self, site: &MachineSite, volume: &MovableVolume) -> Result<(), MachineError> {
        docker([
            "exec",
            &any_running(site).await?,
            "rm",
            "--force",
            &file(volume),
        ])
        .output()
        .await?;
        Ok(())
    }
}

fn file(volume: &MovableVolume) -> String {
    format!("{DIRECTORY}/{}.img", volume.id())
}

async fn any_running(site: &MachineSite) -> Result<String, MachineError> {
    let label = format!("--filter=label={LABEL}={}", site.prefix());
    let listed = docker(["ps", "--quiet", "--filter=status=running", &label])
        .output()
        .await?;
    let first = listed.stdout.lines().next().map(str::to_owned);
    first.ok_or_else(|| MachineError("no machine is running".to_owned()))
}
