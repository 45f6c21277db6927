//! Prepares every machine with a kubelet for kubeadm: legacy iptables, no swap, a container
//! runtime, the right node address, and no route out of the cluster for pod traffic.

use std::time::Duration;

use futures::future::try_join_all;
use minijinja::context;

use super::context::{Provisioner, Result};
use crate::model::{Machine, Role};
use crate::process::slowness;
use crate::registry;
use crate::template::render;

const DEADLINE: Duration = Duration::from_secs(90);
/// Tells containerd where to pull images from, whatever their registry is.
const HOSTS: &str = "/etc/containerd/certs.d/_default/hosts.toml";

/// Prepares all nodes and etcd machines. Returns the cgroup driver, which is the same on all
/// machines.
pub(super) async fn prepare(provisioner: &Provisioner) -> Result<String> {
    let machines = provisioner
        .topology
        .nodes()
        .chain(provisioner.topology.of_role(Role::Etcd));
    let drivers = try_join_all(machines.map(|machine| prepare_one(provisioner, machine))).await?;
    Ok(drivers.into_iter().next().unwrap_or_default())
}

async fn prepare_one(provisioner: &Provisioner, machine: &Machine) -> Result<String> {
    let work = |_| async {
        let pod_subnet = provisioner.recipe.kubernetes.pod_subnet.to_string();
        let unit = render(include_str!("pod-traffic.service"), context! { pod_subnet })?;
        provisioner
            .upload(
                machine,
                "/etc/systemd/system/pod-traffic.service",
                "644",
                &unit,
            )
            .await?;
        let hosts = render(
            include_str!("hosts.toml"),
            context! { port => registry::PORT },
        )?;
        provisioner.upload(machine, HOSTS, "644", &hosts).await?;
        let address = machine.ip.to_string();
        let slowness = slowness().to_string();
        let output = provisioner
            .script(
                machine,
                "node",
                include_str!("node.sh"),
                &[&address, &slowness],
            )
            .await?;
        Ok(output.lines().last().unwrap_or_default().to_owned())
    };
    provisioner
        .step("prepare the machine", Some(machine), DEADLINE, work)
        .await
}
