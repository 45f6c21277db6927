//! Fences each machine in from the inside. This fence works with every provider, and knows which pod
//! has sent a packet. Containers get a second one on the host: see docs/decisions/0050.

use std::time::Duration;

use futures::future::try_join_all;
use minijinja::context;
use minijinja::value::Serde;
use quorate_machines::template::render;

use crate::provisioner::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(60);

/// Raises the fence on all machines, now and after each boot.
pub(super) async fn raise(provisioner: &Provisioner) -> Result {
    let topology = &provisioner.topology;
    let kubernetes = &provisioner.recipe.kubernetes;
    let values = context! {
        host => topology.host_address().to_string(),
        allowed => Serde(topology.allowed_egress()),
        inside => Serde([topology.network, kubernetes.pod_subnet, kubernetes.kubeadm.service_subnet()]),
    };
    let rules = render(include_str!("fence.nft"), values)?;
    let files = [rules.as_str(), include_str!("fence.service")];
    let machines = topology.machines.values();
    let each = machines.map(|it| provisioner.script(it, "fence", include_str!("fence.sh"), &files));
    provisioner
        .step("fence the machines in", None, DEADLINE, |_| {
            try_join_all(each)
        })
        .await
        .map(drop)
}
