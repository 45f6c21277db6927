//! Starts an external etcd cluster, if the topology has etcd machines. As in kubeadm's guide, each
//! member is a static pod managed by a standalone kubelet:
//! <https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/setup-ha-etcd-with-kubeadm/>
//!
//! The first machine creates the CA. Each member deletes its copy of the CA key after generating
//! its certificates.

use std::time::Duration;

use futures::future::try_join_all;
use minijinja::context;
use quorate_model::{Machine, Role};
use quorate_remote::template::render;

use super::config;
use super::init::fetch_etcd_credentials;
use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(120);
const PKI: &str = "/etc/kubernetes/pki";
/// The files that a member needs to generate its certificates.
const CA_FILES: [&str; 2] = ["etcd/ca.crt", "etcd/ca.key"];
/// The files that an API server needs to connect to etcd. kubeadm copies them to the other masters.
const CLIENT_FILES: [&str; 3] = [
    "etcd/ca.crt",
    "apiserver-etcd-client.crt",
    "apiserver-etcd-client.key",
];

/// Starts all members in parallel and waits until they are healthy. Does nothing with stacked etcd.
pub(crate) async fn start(provisioner: &Provisioner, driver: &str) -> Result {
    let machines: Vec<&Machine> = provisioner.cluster.of_role(Role::Etcd).collect();
    let Some((first, others)) = machines.split_first() else {
        return Ok(());
    };
    let work = |_| create_ca(provisioner, first, others);
    provisioner
        .step("create the etcd certificates", Some(first), TIMEOUT, work)
        .await?;
    let members = machines
        .iter()
        .map(|machine| start_member(provisioner, machine, driver));
    try_join_all(members).await.map(drop)
}

/// Creates the CA and copies it to the other members. Also distributes client certificates to the
/// host and the first master.
async fn create_ca(provisioner: &Provisioner, machine: &Machine, others: &[&Machine]) -> Result {
    configure(provisioner, machine).await?;
    provisioner
        .script(machine, "etcd-ca", include_str!("etcd-ca.sh"), &[])
        .await?;
    fetch_etcd_credentials(provisioner, machine).await?;
    copy(
        provisioner,
        machine,
        provisioner.first_master(),
        &CLIENT_FILES,
    )
    .await?;
    try_join_all(
        others
            .iter()
            .map(|other| copy(provisioner, machine, other, &CA_FILES)),
    )
    .await
    .map(drop)
}

async fn start_member(provisioner: &Provisioner, machine: &Machine, driver: &str) -> Result {
    let work = |_| async {
        configure(provisioner, machine).await?;
        let kubelet = config::etcd_kubelet(provisioner, driver)?;
        provisioner
            .upload(machine, "/var/lib/kubelet/etcd.yaml", "644", &kubelet)
            .await?;
        let unit = render(
            include_str!("etcd-kubelet.conf"),
            context! { cri_socket => config::CRI_SOCKET },
        )?;
        provisioner
            .upload(
                machine,
                "/etc/systemd/system/kubelet.service.d/20-etcd.conf",
                "644",
                &unit,
            )
            .await?;
        let address = machine.ip.to_string();
        provisioner
            .script(machine, "etcd", include_str!("etcd.sh"), &[&address])
            .await
    };
    provisioner
        .step("start the etcd member", Some(machine), TIMEOUT, work)
        .await
        .map(drop)
}

async fn configure(provisioner: &Provisioner, machine: &Machine) -> Result {
    let config = config::etcd(provisioner, machine)?;
    provisioner
        .upload(machine, "/etc/kubernetes/kubeadm.yaml", "600", &config)
        .await
}

/// Copies files in [`PKI`] from one machine to another.
async fn copy(provisioner: &Provisioner, from: &Machine, to: &Machine, files: &[&str]) -> Result {
    for file in files {
        let path = format!("{PKI}/{file}");
        let content = provisioner.read(from, &path).await?;
        provisioner.write(to, &path, "600", &content).await?;
    }
    Ok(())
}
