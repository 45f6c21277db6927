//! Prepares each machine that runs a kubelet: configures iptables, containerd and the node IP, and
//! disables swap.

use std::time::Duration;

use futures::future::try_join_all;
use minijinja::context;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Machine, Role};
use quorate_remote::template::render;

use crate::provisioner::{Provisioner, Result};
use crate::registry;

const TIMEOUT: Duration = Duration::from_secs(90);
/// containerd's default registry configuration, which applies to all images.
const REGISTRY_HOSTS_FILE: &str = "/etc/containerd/certs.d/_default/hosts.toml";

/// Prepares all nodes and etcd machines. Returns the cgroup driver, which is the same on all
/// machines.
pub(super) async fn prepare(provisioner: &Provisioner) -> Result<String> {
    let machines = provisioner
        .cluster
        .nodes()
        .chain(provisioner.cluster.of_role(Role::Etcd));
    let drivers = try_join_all(machines.map(|machine| prepare_one(provisioner, machine))).await?;
    Ok(drivers.into_iter().next().unwrap_or_default())
}

async fn prepare_one(provisioner: &Provisioner, machine: &Machine) -> Result<String> {
    let work = |_| async {
        let hosts = render(
            include_str!("hosts.toml"),
            context! { port => registry::PORT },
        )?;
        provisioner
            .upload(machine, REGISTRY_HOSTS_FILE, "644", &hosts)
            .await?;
        install_patch_dependencies(provisioner, machine).await?;
        let address = machine.ip.to_string();
        let multiplier = timeout_multiplier().to_string();
        let output = provisioner
            .script(
                machine,
                "node",
                include_str!("node.sh"),
                &[&address, &multiplier, include_str!("runc.sh")],
            )
            .await?;
        super::capacity::limit(provisioner, machine).await?;
        Ok(output.lines().last().unwrap_or_default().to_owned())
    };
    provisioner
        .step("prepare the machine", Some(machine), TIMEOUT, work)
        .await
}

/// Installs the files and services that the user's kubeadm patches require. The files may contain
/// keys, so they are not saved as artifacts.
async fn install_patch_dependencies(provisioner: &Provisioner, machine: &Machine) -> Result {
    let user = &provisioner.recipe.kubernetes.kubeadm;
    if machine.role == Role::Master {
        for file in &user.files {
            provisioner
                .write(machine, &file.path, "600", &file.content)
                .await?;
        }
    }
    if let Some(grace) = user.shutdown_grace()
        && machine.role != Role::Etcd
    {
        let seconds = grace.as_secs_f64().ceil().to_string();
        provisioner
            .script(machine, "logind", include_str!("logind.sh"), &[&seconds])
            .await?;
    }
    Ok(())
}
