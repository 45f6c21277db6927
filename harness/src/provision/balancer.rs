//! Starts HAProxy in front of the API servers, and keepalived if there are several balancers.

use std::time::Duration;

use futures::future::try_join_all;

use super::context::{Provisioner, Result};
use crate::haproxy::Haproxy;
use crate::model::{Machine, Role};

const DEADLINE: Duration = Duration::from_secs(60);

/// Configures and starts the balancers, and waits until they listen.
pub(super) async fn start(provisioner: &Provisioner) -> Result {
    let balancers = || provisioner.topology.of_role(Role::Balancer);
    let start_one = async |balancer: &Machine| {
        let work = |_| async {
            let Haproxy { text, port, .. } = &provisioner.haproxy;
            provisioner.upload(balancer, "/etc/haproxy/haproxy.cfg", "644", text).await?;
            let script = include_str!("balancer.sh");
            provisioner.script(balancer, "balancer", script, &[&port.to_string()]).await?;
            if let Some(address) = provisioner.topology.virtual_address() {
                let address = format!("{address}/{}", provisioner.topology.network.prefix_len());
                let others = balancers().filter(|other| other.name != balancer.name).map(|other| other.ip.to_string());
                let args: Vec<String> = [address, balancer.ip.to_string()].into_iter().chain(others).collect();
                let args: Vec<&str> = args.iter().map(String::as_str).collect();
                provisioner.script(balancer, "keepalived", include_str!("keepalived.sh"), &args).await?;
            }
            Ok(())
        };
        provisioner.step("start the balancer", Some(balancer), DEADLINE, work).await
    };
    try_join_all(balancers().map(start_one)).await.map(drop)
}
