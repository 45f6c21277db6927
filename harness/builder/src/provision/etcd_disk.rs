//! Puts etcd's data on a small dedicated disk in scenarios that use `fill-disk`. Filling the root
//! disk would also break kubelet and containerd, and a tmpfs would lose its data on power loss.

use std::time::Duration;

use futures::future::try_join_all;
use quorate_model::{ETCD_DISK, Machine};
use quorate_providers::machine::disk::Disk;

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Creates and mounts the file system on every machine with an etcd member. Must run before
/// kubeadm.
pub(super) async fn create(provisioner: &Provisioner) -> Result {
    if !provisioner.recipe.etcd_disk {
        return Ok(());
    }
    let members = provisioner.cluster.members();
    try_join_all(members.map(|machine| create_on(provisioner, machine)))
        .await
        .map(drop)
}

async fn create_on(provisioner: &Provisioner, machine: &Machine) -> Result {
    let work = |_| async {
        let add = Disk::of_etcd().add(&provisioner.fleet.ssh(&machine.name)?, ETCD_DISK);
        provisioner.logged(machine, "etcd-disk", add).await
    };
    provisioner
        .step("create the etcd disk", Some(machine), TIMEOUT, work)
        .await
        .map(drop)
}
