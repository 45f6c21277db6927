//! Reports the connections and lookups that the fence has refused. They show what a workload depends on.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_builder::recipe::Recipe;
use quorate_model::MachineName;
use quorate_model::event::EventKind;
use serde::Deserialize;
use serde_json::Value;

use crate::testbed::Testbed;

const DEADLINE: Duration = Duration::from_secs(10);

/// An entry of the set `refused` in firewall.nft.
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

/// What a machine says about its fence.
struct FirewallReport {
    /// `None` if something has removed or changed the fence.
    connections: Option<Vec<RefusedConnection>>,
    /// The address of each pod that has looked up an outside name, with that name.
    lookups: Vec<(String, String)>,
}

/// Notes under the verdict what each sender has tried to reach.
pub(super) async fn report(testbed: &Testbed, in_containers: bool) {
    let fleet = &testbed.fleet;
    let note = |message| testbed.recorder.record(EventKind::Caveat { message });
    let each = fleet
        .machines()
        .map(async |it| Some((&it.name, query_firewall(testbed, &it.name).await?)));
    let mut refused = Vec::new();
    let mut lookups = Vec::new();
    for (machine, report) in join_all(each).await.into_iter().flatten() {
        lookups.extend(report.lookups);
        match report.connections {
            Some(connections) => refused.extend(connections.into_iter().map(|it| (machine, it))),
            None if in_containers => note(format!(
                "something removed the fence inside {machine}. The fence on this host does not list what it refuses"
            )),
            None => note(format!(
                "something removed the fence of {machine}, so its packets could leave the cluster"
            )),
        }
    }
    if refused.is_empty() && lookups.is_empty() {
        return;
    }
    let pods = testbed.list::<Pod>("").await.unwrap_or_default();
    // Clients call a new Service before it works.
    refused.retain(|(_, connection)| !is_for_services(testbed, connection.to));
    let refused = refused.into_iter().map(|(machine, it)| {
        let sender = pod_at(&pods, &it.from).unwrap_or_else(|| format!("{machine} ({})", it.from));
        (sender, it.destination())
    });
    for (sender, destinations) in by_sender(refused) {
        note(format!(
            "the fence refused connections from {sender} to {destinations}. `allow-egress` in the topology lets them pass"
        ));
    }
    let lookups = lookups
        .into_iter()
        .map(|(from, name)| (pod_at(&pods, &from).unwrap_or(from), name));
    for (sender, names) in by_sender(lookups) {
        note(format!(
            "{sender} looked up {names}, but the cluster knows no outside names"
        ));
    }
}

/// Whether an address is in the range of Services. The fence drops such packets without an answer.
fn is_for_services(testbed: &Testbed, address: Ipv4Addr) -> bool {
    let recipe = Recipe::of(&testbed.scenario.cluster);
    recipe.is_some_and(|it| it.kubernetes.kubeadm.service_subnet().contains(&address))
}

/// Each sender with a list of its destinations.
fn by_sender(
    attempts: impl Iterator<Item = (String, String)>,
) -> impl Iterator<Item = (String, String)> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (sender, destination) in attempts {
        all.entry(sender).or_default().insert(destination);
    }
    all.into_iter()
        .map(|(sender, destinations)| (sender, Vec::from_iter(destinations).join(", ")))
}

/// `None` if the machine does not answer, or has not got its fence yet.
async fn query_firewall(testbed: &Testbed, machine: &MachineName) -> Option<FirewallReport> {
    let age = testbed.recorder.now().since_start().ceil().to_string();
    let ssh = testbed.fleet.ssh(machine).ok()?;
    let script = ssh.script(include_str!("refused.sh"), &[&age]);
    let output = script.deadline(testbed.fleet.timeout(DEADLINE)).output();
    let printed = output.await.ok()?.stdout;
    let mut lines = printed.lines();
    Some(FirewallReport {
        connections: lines.next().and_then(parse),
        lookups: lines.filter_map(outside_lookup).collect(),
    })
}

/// Resolvers also ask the outside for the short name of a Service that does not exist yet.
fn outside_lookup(line: &str) -> Option<(String, String)> {
    let (pod, name) = line.trim_end_matches('.').split_once(' ')?;
    (name.contains('.') && !name.ends_with(".svc")).then(|| (pod.to_owned(), name.to_owned()))
}

/// Reads the set `refused`, as nft prints it.
fn parse(printed: &str) -> Option<Vec<RefusedConnection>> {
    let listed: Value = serde_json::from_str(printed).ok()?;
    let entries = listed["nftables"][1]["set"]["elem"]
        .as_array()
        .into_iter()
        .flatten();
    Some(
        entries
            .filter_map(|it| RefusedConnection::deserialize(&it["concat"]).ok())
            .collect(),
    )
}

fn pod_at(pods: &[Pod], address: &str) -> Option<String> {
    let pod = pods.iter().find(|pod| {
        pod.status
            .as_ref()
            .is_some_and(|it| it.pod_ip.as_deref() == Some(address) && it.pod_ip != it.host_ip)
    })?;
    Some(format!("the pod {}/{}", pod.namespace()?, pod.name_any()))
}
