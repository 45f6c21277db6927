//! Gives etcd's data its own file system if the scenario fills it. Otherwise the scenario would
//! fill the host's disk.
//!
//! The file system is in a file on the machine's disk, and is mounted again when the machine boots:
//! see docs/decisions/0011.

use std::time::Duration;

use futures::future::try_join_all;

use super::context::{Provisioner, Result};
use crate::model::ETCD_DISK;
use crate::model::Machine;

const DEADLINE: Duration = Duration::from_secs(60);

/// Creates and mounts the file system on all machines with an etcd member. kubeadm must run
/// afterwards.
pub(super) async fn create(provisioner: &Provisioner) -> Result {
    let members = provisioner
        .topology
        .members()
        .filter(|_| provisioner.etcd_disk);
    try_join_all(members.map(|machine| create_on(provisioner, machine)))
        .await
        .map(drop)
}

async fn create_on(provisioner: &Provisioner, machine: &Machine) -> Result {
    let work = |_| async {
        let unit = include_str!("etcd-disk.service");
        let script = include_str!("etcd-disk-mount.sh");
        provisioner
            .upload(
                machine,
                "/etc/systemd/system/quorate-etcd-disk.service",
                "644",
                unit,
            )
            .await?;
        provisioner
            .upload(machine, "/usr/local/sbin/quorate-etcd-disk", "755", script)
            .await?;
        let size = ETCD_DISK.to_string();
        provisioner
            .script(machine, "etcd-disk", include_str!("etcd-disk.sh"), &[&size])
            .await
    };
    provisioner
        .step("create the etcd disk", Some(machine), DEADLINE, work)
        .await
        .map(drop)
}
