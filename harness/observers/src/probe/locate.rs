//! Finds the machines that run given pods or hold a Lease, using the API.
//!
//! An [`Unknown`] with [`Obstacle::Cluster`] may be temporary and is worth retrying. Other errors
//! usually need a change to the scenario.

use std::collections::BTreeSet;
use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::event::RestartPolicy;
use quorate_model::{
    Cluster, MachineName, NodeMapping, NodeName, Obstacle, Owner, PodSelector, Unknown, split_name,
};

use super::answer::ask;
use super::time::from_api;
use super::watch::{application, restart_policy, starts};

const RUNNING: &str = "status.phase=Running";

/// A pod in the Running phase that is not being deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningPod {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub name: String,
    /// The [application] that the pod belongs to.
    pub application: Option<Owner>,
    /// The machine that runs the pod.
    pub machine: MachineName,
    /// The pod's IP address.
    pub address: Option<String>,
    /// Whether all main containers are running or have completed. Init containers and native
    /// sidecars are ignored.
    pub has_all_containers: bool,
    /// When the pod's newest container started.
    pub started: Option<Timestamp>,
}

/// The node or pod that a host name or address resolves to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeOrPod {
    /// The node with this name.
    Node(MachineName),
    /// A running pod.
    Pod(RunningPod),
    /// The pod with this name, which is pending, has ended or is being deleted.
    IdlePod(String),
}

/// The holder of a Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The `holderIdentity` of the Lease.
    pub identity: String,
    /// The machine that runs the holder.
    pub machine: MachineName,
    /// When the holder last renewed the Lease, by its own clock.
    pub renewed: Option<Timestamp>,
}

/// Lists the running pods that match a selector, excluding terminating ones. Fails if they are in
/// more than one namespace.
pub async fn pods(
    client: &Client,
    cluster: &Cluster,
    selector: &PodSelector,
) -> Result<Vec<RunningPod>, Unknown> {
    let api = match &selector.namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let params = ListParams::default().labels(&selector.labels);
    let pods = list(cluster, &api, &params.fields(RUNNING)).await?;
    in_one_namespace(pods, selector)
}

/// Lists the running pods that [`pod_at`] could find for `host`, excluding terminating ones. The
/// API server filters them, because a cluster can have thousands.
async fn candidates(
    client: &Client,
    cluster: &Cluster,
    host: &str,
) -> Result<Vec<RunningPod>, Unknown> {
    let api = Api::all(client.clone());
    let mut pods = Vec::new();
    for selector in field_selectors(host) {
        let params = ListParams::default().fields(&format!("{selector},{RUNNING}"));
        pods.extend(list(cluster, &api, &params).await?);
    }
    Ok(pods)
}

fn field_selectors(host: &str) -> Vec<String> {
    if host.parse::<IpAddr>().is_ok() {
        return vec![format!("status.podIP={host}")];
    }
    let mut selectors = vec![name_selector(host)];
    selectors.extend(host.split_once('.').map(|(pod, _)| name_selector(pod)));
    selectors
}

/// The name is a command's output, so it may contain the selector's own syntax.
fn name_selector(name: &str) -> String {
    let escaped = name
        .replace('\\', r"\\")
        .replace(',', r"\,")
        .replace('=', r"\=");
    format!("metadata.name={escaped}")
}

/// Finds the node or pod with this host name or address, ignoring any `:PORT` suffix. The prefix
/// `node/` or `pod/` resolves an ambiguous name.
pub async fn resolve(client: &Client, name: &str, cluster: &Cluster) -> Result<NodeOrPod, Unknown> {
    let host = name.trim_start_matches("pod/").trim_start_matches("node/");
    let host = host.split(':').next().unwrap_or(host);
    let machine = cluster.node_mapping().machine_of(NodeName(host));
    let mut nodes = cluster.nodes();
    if !name.starts_with("pod/")
        && let Some(node) = nodes.find(|node| node.name == machine || node.ip.to_string() == host)
    {
        let node = &node.name;
        if !name.starts_with("node/") {
            // A node must be found even if the API cannot list pods.
            reject_ambiguous_name(
                host,
                node,
                &candidates(client, cluster, host).await.unwrap_or_default(),
            )?;
        }
        return Ok(NodeOrPod::Node(node.clone()));
    }
    let running = candidates(client, cluster, host).await?;
    if let Some(pod) = pod_at(host, &running) {
        return Ok(NodeOrPod::Pod(pod.clone()));
    }
    let named = ListParams::default().fields(&name_selector(host));
    let all = ask(Api::<Pod>::all(client.clone()).list_metadata(&named)).await?;
    if all.iter().any(|pod| pod.name_any() == host) && running.iter().all(|pod| pod.name != host) {
        return Ok(NodeOrPod::IdlePod(host.to_owned()));
    }
    let reason = format!("`{host}` does not match a node or exactly one running pod");
    Err(Unknown::new(Obstacle::Cluster, reason))
}

/// Fails if the host name of a node also names a pod that runs elsewhere.
fn reject_ambiguous_name(
    host: &str,
    node: &MachineName,
    pods: &[RunningPod],
) -> Result<(), Unknown> {
    let Some(RunningPod { name, machine, .. }) =
        pod_at(host, pods).filter(|pod| pod.machine != *node)
    else {
        return Ok(());
    };
    let reason = format!(
        "`{host}` names both a node and a pod on {machine}: print `node/{node}` or `pod/{name}`"
    );
    Err(Unknown::new(Obstacle::Quorate, reason))
}

/// Finds the only pod that matches `host`: an IP address, a pod name, or `POD.SERVICE.NAMESPACE…`.
fn pod_at<'a>(host: &str, pods: &'a [RunningPod]) -> Option<&'a RunningPod> {
    let labels: Vec<_> = host.split('.').collect();
    let mut named = pods.iter().filter(|pod| {
        pod.address.as_deref() == Some(host)
            || pod.name == host
            || pod.name == labels[0]
                && labels
                    .get(2)
                    .is_none_or(|namespace| *namespace == pod.namespace)
    });
    let first = named.next()?;
    named.next().is_none().then_some(first)
}

fn in_one_namespace(
    pods: Vec<RunningPod>,
    selector: &PodSelector,
) -> Result<Vec<RunningPod>, Unknown> {
    let namespaces: BTreeSet<&str> = pods.iter().map(|pod| pod.namespace.as_str()).collect();
    let namespaces = Vec::from_iter(namespaces);
    let [first, _, ..] = namespaces[..] else {
        return Ok(pods);
    };
    let reason = format!(
        "pods in several namespaces match: {}; name one, as in `{selector} in {first}`",
        namespaces.join(", ")
    );
    Err(Unknown::new(Obstacle::Quorate, reason))
}

async fn list(
    cluster: &Cluster,
    api: &Api<Pod>,
    params: &ListParams,
) -> Result<Vec<RunningPod>, Unknown> {
    let mut pods = ask(api.list(params)).await?.items;
    pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
    let mapping = cluster.node_mapping();
    let placed = pods.iter().filter_map(|pod| {
        Some(RunningPod {
            namespace: pod.namespace()?,
            name: pod.name_any(),
            application: application(pod),
            has_all_containers: has_all_containers(pod),
            started: starts(pod).max(),
            address: pod.status.as_ref().and_then(|status| status.pod_ip.clone()),
            machine: mapping.machine_of(NodeName(pod.spec.as_ref()?.node_name.as_ref()?)),
        })
    });
    Ok(placed.collect())
}

fn has_all_containers(pod: &Pod) -> bool {
    let may_finish = restart_policy(pod) != RestartPolicy::Always;
    let is_healthy = |state: &ContainerState| match &state.terminated {
        Some(end) => may_finish && end.exit_code == 0,
        None => state.running.is_some(),
    };
    let status = pod.status.as_ref();
    let containers = status.and_then(|status| status.container_statuses.as_ref());
    containers.is_some_and(|all| {
        all.iter()
            .all(|container| container.state.as_ref().is_some_and(is_healthy))
    })
}

/// The holder of the Lease `NAME` or `NAMESPACE/NAME`.
pub async fn holder(client: &Client, lease: &str, cluster: &Cluster) -> Result<Holder, Unknown> {
    let missing = |reason: String| Unknown::new(Obstacle::Cluster, reason);
    let (namespace, name) = split_name(lease);
    let leases: Api<Lease> = Api::namespaced(client.clone(), namespace);
    let lease = ask(leases.get_opt(name)).await?;
    let lease =
        lease.ok_or_else(|| missing(format!("the Lease {namespace}/{name} does not exist")))?;
    let spec = lease.spec.unwrap_or_default();
    let identity = spec
        .holder_identity
        .filter(|identity| !identity.is_empty())
        .ok_or_else(|| missing("the Lease has no holder".to_owned()))?;
    // Selectors poll the holder, so list all pods only if the Lease's namespace gives no match.
    let nearby = Api::namespaced(client.clone(), namespace);
    let running = ListParams::default().fields(RUNNING);
    let nearby = list(cluster, &nearby, &running).await?;
    let nodes = NodeMapping::new(cluster.nodes());
    let mut machine = machine_of(&identity, namespace, &nearby, &nodes);
    if machine.is_none() {
        let everywhere = Api::all(client.clone());
        let all = list(cluster, &everywhere, &running).await?;
        machine = machine_of(&identity, namespace, &all, &nodes);
    }
    let machine = machine.ok_or_else(|| {
        missing(format!(
            "the Lease holder `{identity}` does not match a node or exactly one running pod"
        ))
    })?;
    Ok(Holder {
        identity,
        machine,
        renewed: spec.renew_time.map(|time| from_api(time.0)),
    })
}

/// Maps a `holderIdentity` to a machine. An identity starts with the pod's host name, which is the
/// node's name with `hostNetwork`. Most programs append `_` and a random ID, and some append `-`
/// and their own name.
fn machine_of(
    identity: &str,
    namespace: &str,
    pods: &[RunningPod],
    nodes: &NodeMapping,
) -> Option<MachineName> {
    let host = identity.split('_').next()?;
    let is_named =
        |pod: &&RunningPod| pod.name == host || Some(&*pod.name) == host.split('.').next();
    let mut named: Vec<_> = pods.iter().filter(is_named).collect();
    if named.is_empty()
        && let Some(machine) = nodes.find(NodeName(host))
    {
        return Some(machine.clone());
    }
    if named.is_empty() && host == identity {
        let is_prefix = |pod: &&RunningPod| host.starts_with(&format!("{}-", pod.name));
        named = pods.iter().filter(is_prefix).collect();
    }
    if named.len() > 1 {
        named.retain(|pod| pod.namespace == namespace);
    }
    match named[..] {
        [pod] => Some(pod.machine.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::{Machine, Role};

    use super::*;

    fn pod(namespace: &str, name: &str, machine: &str) -> RunningPod {
        RunningPod {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            application: None,
            machine: machine.into(),
            address: None,
            has_all_containers: true,
            started: None,
        }
    }

    #[test]
    fn node_name_is_ambiguous_if_a_pod_elsewhere_has_it() {
        for (machine, is_clear) in [("db-1", true), ("db-2", false)] {
            let pods = [pod("default", "db-1", machine)];
            assert_eq!(
                reject_ambiguous_name("db-1", &"db-1".into(), &pods).is_ok(),
                is_clear
            );
        }
    }

    #[test]
    fn field_selectors_cover_addresses_and_both_forms_of_names() {
        assert_eq!(field_selectors("192.0.2.7"), ["status.podIP=192.0.2.7"]);
        assert_eq!(
            field_selectors("db-1.db"),
            ["metadata.name=db-1.db", "metadata.name=db-1"]
        );
        assert_eq!(field_selectors("a=b,c"), [r"metadata.name=a\=b\,c"]);
    }

    #[test]
    fn machine_of_resolves_pod_and_node_identities() {
        let pods = [
            pod("ops", "op-1", "worker1"),
            pod("other", "op-1", "worker2"),
            pod("other", "alone", "worker2"),
            pod("a", "twice", "worker1"),
            pod("b", "twice", "worker2"),
        ];
        let master = Machine::new("master1".into(), Role::Master, [192, 0, 2, 1].into());
        let renamed = Machine {
            name: "cp-zone-a".into(),
            node: Some("cp.zone-a".to_owned()),
            hostname: Some("cp-a".to_owned()),
            ..master.clone()
        };
        let nodes = NodeMapping::new([&master, &renamed]);
        for (identity, expected) in [
            ("op-1", Some("worker1")),
            ("op-1_5c1e", Some("worker1")),
            ("op-1-external-controller", Some("worker1")),
            ("op-1.op.ops.svc.cluster.local_5c1e", Some("worker1")),
            ("alone_5c1e", Some("worker2")),
            ("master1_5c1e", Some("master1")),
            ("master1.example.com_5c1e", Some("master1")),
            ("cp.zone-a_5c1e", Some("cp-zone-a")),
            ("CP-A_5c1e", Some("cp-zone-a")),
            ("cp.zone-b_5c1e", None),
            ("op-10_5c1e", None),
            ("op-1-old_5c1e", None),
            ("master1-agent_5c1e", None),
            ("twice", None),
        ] {
            let found = machine_of(identity, "ops", &pods, &nodes);
            assert_eq!(found.as_deref(), expected, "{identity}");
        }
    }

    #[test]
    fn has_all_containers_is_false_while_a_container_is_waiting() {
        for (state, expected) in [("running", true), ("waiting", false), ("terminated", true)] {
            let containers =
                ["running", state].map(|name| serde_json::json!({ "state": { name: {} } }));
            let pod = serde_json::json!({
                "spec": { "restartPolicy": "OnFailure" },
                "status": { "containerStatuses": containers },
            });
            assert_eq!(
                has_all_containers(&serde_json::from_value(pod).unwrap()),
                expected
            );
        }
    }

    #[test]
    fn in_one_namespace_rejects_pods_in_two_namespaces() {
        let selector = PodSelector {
            labels: "app=db".to_owned(),
            namespace: None,
        };
        let pods = vec![pod("b", "db", "worker1"), pod("a", "db", "worker2")];
        insta::assert_snapshot!(in_one_namespace(pods, &selector).unwrap_err().reason, @"pods in several namespaces match: a, b; name one, as in `app=db in a`");
    }

    #[test]
    fn pod_at_matches_an_address_or_a_unique_name() {
        let mut pods = [
            pod("a", "db-0", "worker1"),
            pod("b", "db-0", "worker2"),
            pod("a", "db-1", "worker3"),
        ];
        pods[0].address = Some("10.244.1.5".to_owned());
        for (host, node) in [
            ("10.244.1.5", Some("worker1")),
            ("db-0.db.b.svc", Some("worker2")),
            ("db-1", Some("worker3")),
            ("db-0", None),
            ("10.244.1.50", None),
        ] {
            assert_eq!(pod_at(host, &pods).map(|pod| &*pod.machine), node, "{host}");
        }
    }
}
