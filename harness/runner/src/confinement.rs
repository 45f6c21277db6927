//! Keeps journeys and custom clients away from the real site. On a cluster that Quorate built, their
//! site usually has the host name of a production server.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddrV4};
use std::sync::Arc;

use quorate_builder::recipe::Recipe;
use quorate_model::Cluster;
use quorate_model::problem::Problem;
use quorate_observers::Enclosure;
use quorate_observers::probe::Entrance;
use quorate_remote::process::Command;
use tokio::net::lookup_host;
use tokio::sync::OnceCell;

use crate::testbed::Testbed;

/// The enclosure that the programs of one run share, or the reason why the host has none.
#[derive(Default)]
pub(crate) struct Confinement(OnceCell<Result<Arc<Enclosure>, String>>);

impl Confinement {
    /// Moves a `command` and its `entrance` into the enclosure. Without a command, the code is part
    /// of a Rust test. Code that cannot be confined may use only a site whose name is harmless.
    pub(crate) async fn apply(
        &self,
        testbed: &Testbed,
        entrance: &mut Entrance,
        command: Option<&mut Command>,
    ) -> Result<(), Problem> {
        let cluster = &testbed.scenario.cluster;
        if !cluster.disposable {
            return Ok(());
        }
        let Some(command) = command else {
            let obstacle = "Quorate cannot confine the code of a Rust test";
            return require_harmless(cluster, &entrance.url, obstacle, "use a command").await;
        };
        let open = async || {
            let api = testbed.access.server().unwrap_or_default();
            let enclosure = Enclosure::open(&allowed(cluster, &api)).await;
            enclosure.map(Arc::new).map_err(|error| error.to_string())
        };
        match self.0.get_or_init(open).await {
            Ok(enclosure) => {
                *command = enclosure.enter(command.clone());
                entrance.enclosure = Some(Arc::clone(enclosure));
                Ok(())
            }
            Err(error) => {
                let obstacle = format!("this host cannot confine a command ({error})");
                let fix = "allow user namespaces, on Ubuntu with `sudo sysctl \
                           kernel.apparmor_restrict_unprivileged_userns=0`";
                require_harmless(cluster, &entrance.url, &obstacle, fix).await
            }
        }
    }
}

/// Returns the addresses of the API, and the single servers that the topology allows. The URL `api`
/// may lead to a load balancer on the host.
fn allowed(cluster: &Cluster, api: &str) -> Vec<SocketAddrV4> {
    let own = cluster.machines.values().map(|machine| machine.ip);
    let own = own.chain(cluster.virtual_ip);
    let mut all = BTreeSet::from_iter(own.map(|ip| SocketAddrV4::new(ip, cluster.api_port)));
    all.extend(api.trim_start_matches("https://").parse::<SocketAddrV4>());
    for to in Recipe::of(cluster).iter().flat_map(|it| &it.allowed_egress) {
        if let (32, Some(port)) = (to.network.prefix_len(), to.port) {
            all.insert(SocketAddrV4::new(to.network.addr(), port.get()));
        }
    }
    Vec::from_iter(all)
}

/// Fails if the host resolves the name in `url` to an address outside the cluster.
async fn require_harmless(
    cluster: &Cluster,
    url: &str,
    obstacle: &str,
    fix: &str,
) -> Result<(), Problem> {
    let url = url.parse::<http::Uri>().unwrap_or_default();
    let name = url.host().unwrap_or_default();
    let is_inside = |ip: &IpAddr| matches!(ip, IpAddr::V4(ip) if cluster.network.contains(ip));
    let addresses = lookup_host((name, 0)).await.into_iter().flatten();
    match addresses.map(|it| it.ip()).find(|ip| !is_inside(ip)) {
        None => Ok(()),
        Some(ip) => Err(Problem::new(
            format!("{name} leads to {ip} outside the test cluster, and {obstacle}"),
            format!("give the site a host name that ends in `.test`, or {fix}"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_builder::topology::LoadOptions;
    use quorate_engine::scenario::load_text;

    use super::*;

    fn cluster() -> Cluster {
        let text = "name: a\nsteps: [hold: 1s]\ntopology:\n  extends: single\n  \
                    allow-egress: ['192.0.2.7:443', 192.0.2.8, '198.51.100.0/24:443']";
        let options = LoadOptions::default();
        let loaded = load_text(text, Path::new("a.yaml"), Path::new(""), &options);
        loaded.unwrap().scenario.cluster
    }

    #[test]
    fn only_the_api_and_single_allowed_servers_get_a_passage() {
        let cluster = cluster();
        let (own, others): (Vec<_>, Vec<_>) = (allowed(&cluster, "https://127.0.0.1:7")
            .into_iter())
        .partition(|it| cluster.network.contains(it.ip()));
        assert!(!own.is_empty() && own.iter().all(|it| it.port() == cluster.api_port));
        assert_eq!(
            others,
            ["127.0.0.1:7", "192.0.2.7:443"].map(|it| it.parse().unwrap())
        );
    }

    #[tokio::test]
    async fn unconfined_code_may_not_use_a_name_that_leads_elsewhere() {
        let cluster = cluster();
        let master = cluster.masters().next().unwrap().ip.to_string();
        for (host, is_harmless) in [(master.as_str(), true), ("localhost", false)] {
            let url = format!("https://{host}:8443/shop");
            let checked = require_harmless(&cluster, &url, "", "").await;
            assert_eq!(checked.is_ok(), is_harmless, "{checked:?}");
        }
    }
}
