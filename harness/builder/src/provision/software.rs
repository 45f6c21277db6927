//! Installs software from offline bundles: the node software on machines that boot plain Debian,
//! and the target Kubernetes version for upgrade scenarios.

use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_model::{Machine, Role};

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(300);
/// The directory for the unpacked archive.
const DIRECTORY: &str = "/var/lib/quorate/bundle";

/// Installs the software on every machine, unless the image already contains it.
pub(super) async fn install(provisioner: &Provisioner) -> Result {
    let Some(bundle) = &provisioner.image.bundle else {
        return Ok(());
    };
    let install_on = async |machine: &Machine| {
        let role = if machine.role == Role::Balancer {
            "balancer"
        } else {
            "node"
        };
        let script = format!(
            "mkdir -p {DIRECTORY} && tar -xz -C {DIRECTORY} && bash {DIRECTORY}/install.sh {role}"
        );
        unpack(
            provisioner,
            machine,
            bundle,
            "install",
            "install packages",
            &script,
        )
        .await
    };
    try_join_all(provisioner.cluster.machines.values().map(install_on))
        .await
        .map(drop)
}

/// Copies the target version of an upgrade to all nodes, so that the upgrade needs no downloads.
pub(super) async fn stage_upgrade(provisioner: &Provisioner) -> Result {
    let Some(bundle) = &provisioner.image.next else {
        return Ok(());
    };
    let title = "stage the Kubernetes upgrade";
    let script = include_str!("stage.sh");
    let stage_on = |machine| unpack(provisioner, machine, bundle, "stage", title, script);
    try_join_all(provisioner.cluster.nodes().map(stage_on))
        .await
        .map(drop)
}

/// Runs `script` on a machine, with `bundle` as its standard input.
async fn unpack(
    provisioner: &Provisioner,
    machine: &Machine,
    bundle: &Path,
    name: &str,
    title: &str,
    script: &str,
) -> Result {
    let work = |_| async {
        let command = provisioner
            .fleet
            .ssh(&machine.name)?
            .command(["bash", "-c", script])
            .stdin_file(bundle);
        provisioner.logged(machine, name, command).await
    };
    provisioner
        .step(title, Some(machine), TIMEOUT, work)
        .await
        .map(drop)
}
