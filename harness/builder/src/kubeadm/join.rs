//! Joins all other nodes with `kubeadm join`.
//!
//! When the second etcd member is added, etcd has no quorum until that member has started, and
//! nothing can be written. The balancer closes requests that wait for more than five seconds, and
//! kubeadm does not retry all of them. So all phases that do not change etcd run first, on all
//! machines in parallel. Then the members are added one by one. Their joins must not overlap: the
//! balancer also sends requests to an API server that is still starting, which refuses them.

use std::time::Duration;

use futures::future::try_join_all;
use quorate_model::{Machine, Role};

use super::config;
use crate::provisioner::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(300);

/// Joins all nodes but the first.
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
            .step(title, Some(machine), DEADLINE, work)
            .await?;
    }
    Ok(())
}

/// Runs all phases that do not change etcd. For a node without a control plane, these are all.
async fn prepare(provisioner: &Provisioner, machine: &Machine, ca_hash: &str) -> Result {
    let work = |_| async {
        let config = config::join(provisioner, machine, ca_hash)?;
        provisioner
            .upload(machine, "/etc/kubernetes/kubeadm.yaml", "600", &config)
            .await?;
        let part = if machine.role == Role::Master {
            "prepare"
        } else {
            "node"
        };
        run(provisioner, machine, part).await
    };
    provisioner
        .step("join the cluster", Some(machine), DEADLINE, work)
        .await
}

async fn run(provisioner: &Provisioner, machine: &Machine, part: &str) -> Result {
    let args = [part, &config::ignored(provisioner)];
    provisioner
        .script(
            machine,
            &format!("join-{part}"),
            include_str!("join.sh"),
            &args,
        )
        .await
        .map(drop)
}
