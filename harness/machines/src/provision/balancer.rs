//! Starts HAProxy in front of the API servers, and keepalived if there are several balancers. Or
//! kube-vip instead of both.

use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;

use super::context::{Provisioner, Result};
use crate::haproxy::Haproxy;
use crate::model::Machine;

const DEADLINE: Duration = Duration::from_secs(60);

/// Configures and starts the balancers, and waits until they listen.
pub(super) async fn start(provisioner: &Provisioner) -> Result {
    if let Some(program) = &provisioner.recipe.load_balancer.kube_vip {
        return kube_vip(provisioner, provisioner.first_master(), program).await;
    }
    let balancers = || provisioner.topology.balancers();
    let start_one = async |balancer: &Machine| {
        let work = |_| async {
            let Haproxy { text, port, .. } = &provisioner.haproxy;
            provisioner
                .upload(balancer, "/etc/haproxy/haproxy.cfg", "644", text)
                .await?;
            let script = include_str!("balancer.sh");
            provisioner
                .script(balancer, "balancer", script, &[&port.to_string()])
                .await?;
            if let Some(address) = provisioner.topology.virtual_address() {
                let address = format!("{address}/{}", provisioner.topology.network.prefix_len());
                let others = balancers()
                    .filter(|other| other.name != balancer.name)
                    .map(|other| other.ip.to_string());
                let args: Vec<String> = [address, balancer.ip.to_string()]
                    .into_iter()
                    .chain(others)
                    .collect();
                let args: Vec<&str> = args.iter().map(String::as_str).collect();
                provisioner
                    .script(balancer, "keepalived", include_str!("keepalived.sh"), &args)
                    .await?;
            }
            Ok(())
        };
        provisioner
            .step("start the balancer", Some(balancer), DEADLINE, work)
            .await
    };
    try_join_all(balancers().map(start_one)).await.map(drop)
}

/// Starts kube-vip on the masters that have joined. Before, they had no API server that could
/// answer at the virtual address.
pub(super) async fn extend(provisioner: &Provisioner) -> Result {
    let Some(program) = &provisioner.recipe.load_balancer.kube_vip else {
        return Ok(());
    };
    let others = provisioner.topology.masters().skip(1);
    try_join_all(others.map(|master| kube_vip(provisioner, master, program)))
        .await
        .map(drop)
}

async fn kube_vip(provisioner: &Provisioner, master: &Machine, program: &Path) -> Result {
    let work = |_| async {
        let install = [
            "install",
            "-m",
            "755",
            "/dev/stdin",
            "/usr/local/bin/kube-vip",
        ];
        provisioner
            .fleet
            .ssh(&master.name)?
            .command(install)
            .stdin_file(program)
            .output()
            .await?;
        let [address, own] = [provisioner.api_address().ip(), &master.ip].map(ToString::to_string);
        provisioner
            .script(
                master,
                "kube-vip",
                include_str!("kube-vip.sh"),
                &[&address, &own],
            )
            .await
    };
    provisioner
        .step("install kube-vip", Some(master), DEADLINE, work)
        .await
        .map(drop)
}
