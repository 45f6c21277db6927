//! Reports the connections that the egress firewall refused, and lookups of external DNS names.
//! Both reveal a workload's external dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_builder::recipe::Recipe;
use quorate_model::MachineName;
use quorate_model::event::EventKind;
use quorate_model::problem::Problem;
use serde::Deserialize;
use serde_json::Value;

use super::firewall;
use crate::testbed::Testbed;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// An entry of the `refused` set in `firewall.nft`.
#[derive(Debug, Deserialize)]
struct RefusedConnection {
    from: String,
    to: Ipv4Addr,
    protocol: String,
    port: u16,
}

impl RefusedConnection {
    fn destination(&self) -> String {
        format!("{}:{} ({})", self.to, self.port, self.protocol)
    }
}

/// The egress firewall's state on one machine.
struct FirewallReport {
    /// The refused connections, or `None` if the firewall was removed or modified.
    connections: Option<Vec<RefusedConnection>>,
    /// External DNS lookups, as pod address and queried name.
    lookups: Vec<(String, String)>,
}

/// Records a caveat for each pod or machine that tried to reach something outside the cluster.
/// Fails if a virtual machine has lost its firewall.
pub(super) async fn report(testbed: &Testbed, are_vms: bool) -> Result<(), Problem> {
    let fleet = &testbed.fleet;
    let caveat = |message| testbed.recorder.record(EventKind::Caveat { message });
    let each = fleet
        .machines()
        .map(async |machine| Some((&machine.name, query_firewall(testbed, &machine.name).await?)));
    let mut refused = Vec::new();
    let mut lookups = Vec::new();
    let mut confined = Ok(());
    for (machine, report) in join_all(each).await.into_iter().flatten() {
        lookups.extend(report.lookups);
        match report.connections {
            Some(connections) => refused.extend(
                connections
                    .into_iter()
                    .map(|connection| (machine, connection)),
            ),
            None if are_vms => confined = Err(firewall::lost(machine)),
            None => caveat(format!(
                "the egress firewall inside {machine} was removed. The host's firewall still \
                 applies, but does not list refused connections"
            )),
        }
    }
    if refused.is_empty() && lookups.is_empty() {
        return confined;
    }
    let pods = testbed.list::<Pod>("").await.unwrap_or_default();
    // Ignore Service addresses: clients often call a new Service before its rules exist.
    refused.retain(|(_, connection)| !is_service_address(testbed, connection.to));
    let refused = refused.into_iter().map(|(machine, connection)| {
        let sender = pod_at(&pods, &connection.from)
            .unwrap_or_else(|| format!("{machine} ({})", connection.from));
        (sender, connection.destination())
    });
    for (sender, destinations) in group_by_sender(refused) {
        caveat(format!(
            "the egress firewall refused connections from {sender} to {destinations}. To permit \
             them, add `allow-egress` to the topology"
        ));
    }
    let lookups = lookups
        .into_iter()
        .map(|(from, name)| (pod_at(&pods, &from).unwrap_or(from), name));
    for (sender, names) in group_by_sender(lookups) {
        caveat(format!(
            "{sender} looked up {names}, but the cluster cannot resolve external names"
        ));
    }
    confined
}

/// Returns whether `address` is in the Service subnet. The firewall drops such packets silently.
fn is_service_address(testbed: &Testbed, address: Ipv4Addr) -> bool {
    let recipe = Recipe::of(&testbed.scenario.cluster);
    recipe.is_some_and(|recipe| {
        recipe
            .kubernetes
            .kubeadm
            .service_subnet()
            .contains(&address)
    })
}

/// Groups attempts by sender, joining each sender's destinations with commas.
fn group_by_sender(
    attempts: impl Iterator<Item = (String, String)>,
) -> impl Iterator<Item = (String, String)> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (sender, destination) in attempts {
        all.entry(sender).or_default().insert(destination);
    }
    all.into_iter()
        .map(|(sender, destinations)| (sender, Vec::from_iter(destinations).join(", ")))
}

/// Reads a machine's firewall state. Returns `None` if it is unreachable or has no firewall yet.
async fn query_firewall(testbed: &Testbed, machine: &MachineName) -> Option<FirewallReport> {
    let age = testbed.recorder.now().since_start().ceil().to_string();
    let ssh = testbed.fleet.ssh(machine).ok()?;
    let script = ssh.script(include_str!("refused.sh"), &[&age]);
    let output = script
        .timeout(testbed.fleet.timeout(QUERY_TIMEOUT))
        .output();
    let stdout = output.await.ok()?.stdout;
    let mut lines = stdout.lines();
    Some(FirewallReport {
        connections: lines.next().and_then(parse),
        lookups: lines.filter_map(parse_external_lookup).collect(),
    })
}

/// Parses a lookup, ignoring Service names. Those also leave the cluster if the Service does not
/// exist yet.
fn parse_external_lookup(line: &str) -> Option<(String, String)> {
    let (pod, name) = line.trim_end_matches('.').split_once(' ')?;
    (name.contains('.') && !name.ends_with(".svc")).then(|| (pod.to_owned(), name.to_owned()))
}

/// Parses the `refused` set from nft's JSON output.
fn parse(stdout: &str) -> Option<Vec<RefusedConnection>> {
    let listed: Value = serde_json::from_str(stdout).ok()?;
    let entries = listed["nftables"][1]["set"]["elem"]
        .as_array()
        .into_iter()
        .flatten();
    Some(
        entries
            .filter_map(|entry| RefusedConnection::deserialize(&entry["concat"]).ok())
            .collect(),
    )
}

fn pod_at(pods: &[Pod], address: &str) -> Option<String> {
    let pod = pods.iter().find(|pod| {
        pod.status.as_ref().is_some_and(|status| {
            status.pod_ip.as_deref() == Some(address) && status.pod_ip != status.host_ip
        })
    })?;
    Some(format!("the pod {}/{}", pod.namespace()?, pod.name_any()))
}
