//! What a run does for the balancers of a cluster that Quorate built.

use std::net::SocketAddr;

use futures::future::try_join_all;
use quorate_builder::recipe::Recipe;
use quorate_engine::failure::{Result, run_error, stopped};

use crate::attach;
use crate::testbed::Testbed;

/// Starts keepalived where it does not run. The check scripts of many users stop it when the
/// balancer has stopped, so an earlier run may have left it that way.
pub(super) async fn revive(testbed: &Testbed) -> Result<()> {
    let Testbed { fleet, cancel, .. } = testbed;
    let cluster = &testbed.scenario.cluster;
    let is_own = Recipe::of(cluster).is_some_and(|it| !it.load_balancer.keepalived.is_empty());
    let each = cluster.balancers().filter(|_| is_own).map(async |machine| {
        let ssh = fleet.ssh(&machine.name).map_err(run_error)?;
        let start = ssh.command(["systemctl", "start", "keepalived"]);
        start
            .run_async(cancel)
            .await
            .map_err(|error| stopped(&error, cancel))
    });
    try_join_all(each).await.map(drop)
}

/// Lets the clients on this host use any master that answers, if only the workers have balancers.
pub(super) async fn use_all_masters(testbed: &Testbed) -> Result<()> {
    let Some(servers) = servers(testbed) else {
        return Ok(());
    };
    let address = attach::balancer::start(servers).await.map_err(run_error)?;
    testbed.access.use_server(address).map_err(run_error)
}

/// Gives the kubeconfig an address that still works after this process has ended.
pub(super) fn use_first_master(testbed: &Testbed) -> Result<()> {
    match servers(testbed).filter(|_| testbed.access.identity().exists()) {
        Some(servers) => testbed.access.use_server(servers[0]).map_err(run_error),
        None => Ok(()),
    }
}

/// The API servers, if this host has no balancer in front of them.
pub(super) fn servers(testbed: &Testbed) -> Option<Vec<SocketAddr>> {
    let cluster = &testbed.scenario.cluster;
    let servers = cluster.masters().map(|it| (it.ip, cluster.api_port).into());
    cluster.has_local_balancers().then(|| servers.collect())
}
