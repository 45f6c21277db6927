//! Initializes the cluster with `kubeadm init` on the first master.

use std::path::Path;
use std::time::Duration;

use quorate_model::Machine;
use quorate_model::event::EventKind;
use quorate_remote::access::Recipient;
use quorate_remote::access::only_certificates;

use super::config;
use crate::provisioner::{Provisioner, Result, save};

const TIMEOUT: Duration = Duration::from_secs(300);
const ETCD_PKI_DIR: &str = "/etc/kubernetes/pki/etcd";

/// Initializes the cluster and downloads its credentials. Returns the CA hash, which joining nodes
/// use to verify the API server.
pub(crate) async fn init(provisioner: &Provisioner, cgroup_driver: &str) -> Result<String> {
    let machine = provisioner.first_master();
    let work = |_| async {
        let config = config::init(provisioner, machine, cgroup_driver)?;
        provisioner
            .upload(machine, "/etc/kubernetes/kubeadm.yaml", "600", &config)
            .await?;
        let args = [
            &config::ignored_preflight_errors(provisioner),
            config::skipped_phases(provisioner),
        ];
        provisioner
            .script(machine, "init", include_str!("init.sh"), &args)
            .await?;
        provisioner
            .script(machine, "credentials", include_str!("credentials.sh"), &[])
            .await?;
        let kubeconfig = provisioner
            .read(machine, "/etc/kubernetes/quorate.conf")
            .await?;
        save(
            &provisioner.access.identity(),
            &only_certificates(&kubeconfig)?,
        )?;
        if provisioner.cluster.has_local_balancers() {
            let server = (machine.ip, provisioner.cluster.api_port);
            provisioner.access.use_server(server.into())?;
        }
        if !provisioner.cluster.external_etcd() {
            fetch_etcd_credentials(provisioner, machine).await?;
        }
        let hash = provisioner
            .script(machine, "ca-hash", include_str!("ca-hash.sh"), &[])
            .await?;
        Ok(hash.trim().to_owned())
    };
    let ca_hash = provisioner
        .step("initialize the cluster", Some(machine), TIMEOUT, work)
        .await?;
    let path = provisioner
        .access
        .export_kubeconfig(Recipient::Person)?
        .display()
        .to_string();
    provisioner.recorder.record(EventKind::Kubeconfig { path });
    Ok(ca_hash)
}

/// Downloads the etcd client credentials from a machine that runs a member.
pub(super) async fn fetch_etcd_credentials(provisioner: &Provisioner, machine: &Machine) -> Result {
    for (remote, local) in [
        ("ca.crt", "ca.crt"),
        ("healthcheck-client.crt", "client.crt"),
        ("healthcheck-client.key", "client.key"),
    ] {
        fetch(
            provisioner,
            machine,
            &format!("{ETCD_PKI_DIR}/{remote}"),
            &provisioner.access.etcd(local),
        )
        .await?;
    }
    Ok(())
}

async fn fetch(provisioner: &Provisioner, machine: &Machine, from: &str, to: &Path) -> Result {
    save(to, &provisioner.read(machine, from).await?)
}
