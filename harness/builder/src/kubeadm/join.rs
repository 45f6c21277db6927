//! Joins the remaining nodes with `kubeadm join`.
//!
//! Adding the second etcd member breaks quorum until that member starts, so writes stall. The load
//! balancer closes requests after five seconds, and kubeadm does not retry all of them. Joining
//! therefore has two stages:
//!
//! 1. All machines run the phases that do not modify etcd, in parallel.
//! 2. The masters add their etcd members one at a time. These joins must not overlap, because the
//!    load balancer also routes requests to API servers that are still starting and reject them.

use std::time::Duration;

use futures::future::try_join_all;
use quorate_model::{Machine, Role};

use super::config;
use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Joins every node except the first master.
pub(crate) async fn join(provisioner: &Provisioner, ca_hash: &str) -> Result {
    let first = provisioner.first_master();
    let others = provisioner
        .cluster
        .nodes()
        .filter(|machine| machine.name != first.name);
    try_join_all(others.map(|machine| prepare(provisioner, machine, ca_hash))).await?;
    let title = if provisioner.cluster.external_etcd() {
        "start the control plane"
    } else {
        "add the etcd member"
    };
    for machine in provisioner.cluster.masters().skip(1) {
        let work = |_| run(provisioner, machine, "enter");
        provisioner
            .step(title, Some(machine), TIMEOUT, work)
            .await?;
    }
    Ok(())
}

/// Runs the phases that do not modify etcd. For a worker, this is the entire join.
async fn prepare(provisioner: &Provisioner, machine: &Machine, ca_hash: &str) -> Result {
    let work = |_| async {
        let config = config::join(provisioner, machine, ca_hash)?;
        provisioner
            .upload(machine, "/etc/kubernetes/kubeadm.yaml", "600", &config)
            .await?;
        let stage = if machine.role == Role::Master {
            "prepare"
        } else {
            "node"
        };
        run(provisioner, machine, stage).await
    };
    provisioner
        .step("join the cluster", Some(machine), TIMEOUT, work)
        .await
}

async fn run(provisioner: &Provisioner, machine: &Machine, stage: &str) -> Result {
    let args = [stage, &config::ignored_preflight_errors(provisioner)];
    provisioner
        .script(
            machine,
            &format!("join-{stage}"),
            include_str!("join.sh"),
            &args,
        )
        .await
        .map(drop)
}
