//! Discovers a cluster through its API alone, and reads what Nodes say about their machines.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::{Endpoints, Node};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::problem::{Error, Problem};
use quorate_model::{API_PORT, Layout, NodeName, Role, UserKubeconfig};
use quorate_observers::probe::chain;
use quorate_remote::access::{Access, server_of};

use super::access::user_kubeconfig;
use super::file::{self, DiscoveredCluster, FoundMachine};

/// Discovers the cluster that a kubeconfig points to. Each Node becomes a machine without a login.
pub async fn look_at_api(wanted: &UserKubeconfig) -> Result<DiscoveredCluster, Error> {
    let kubeconfig = user_kubeconfig(wanted)?;
    // Name the context, so that switching to another one cannot redirect a run.
    let pinned = UserKubeconfig {
        path: wanted.path.clone().or_else(only_file_in_environment),
        context: kubeconfig.current_context.clone(),
    };
    let server = server_of(kubeconfig.clone())?;
    let temp = tempfile::tempdir()?;
    let access = Access::new(temp.path().to_owned(), API_PORT);
    access.use_kubeconfig(kubeconfig, &server)?;
    let client = access.through_balancer().await?;
    let nodes = list(&client, &server).await?;
    Ok(DiscoveredCluster {
        layout: Layout::UNKNOWN,
        api: Some(server),
        api_port: api_port(client).await.unwrap_or(API_PORT),
        network: None,
        directory: None,
        kubeconfig: pinned,
        machines: machines(&nodes)?,
    })
}

/// Returns the file that `KUBECONFIG` names, which the shell of a later run may not.
fn only_file_in_environment() -> Option<PathBuf> {
    let path = PathBuf::from(std::env::var_os("KUBECONFIG")?);
    path.is_file().then_some(path)
}

pub(super) async fn list(client: &Client, server: &str) -> Result<Vec<Node>, Problem> {
    let nodes: Api<Node> = Api::all(client.clone());
    let nodes = nodes.list(&ListParams::default()).await.map_err(|error| {
        let reason = match error {
            kube::Error::Api(status) => status.message,
            error => chain(&error),
        };
        Problem::new(
            format!("cannot list nodes through the API at {server}: {reason}"),
            "check that `kubectl get nodes` works from this host, without a proxy",
        )
    })?;
    Ok(nodes.items)
}

/// Returns the port that the API servers advertise, which a load balancer's URL does not show.
async fn api_port(client: Client) -> Option<u16> {
    let endpoints: Api<Endpoints> = Api::namespaced(client, "default");
    let subset = endpoints.get("kubernetes").await.ok()?.subsets?.pop()?;
    subset.ports?.first()?.port.try_into().ok()
}

pub(super) fn machines(nodes: &[Node]) -> Result<Vec<FoundMachine>, Problem> {
    if nodes.is_empty() {
        let fix = "select another cluster with `--context`, or add nodes to this one";
        return Err(Problem::new("the cluster has no nodes", fix));
    }
    let mut machines = Vec::new();
    for node in nodes {
        let name = node.name_any();
        let ip = internal_ip(node).or_else(|| address(node, "ExternalIP"));
        let ip = ip.ok_or_else(|| {
            Problem::new(
                format!("the node {name} has no IPv4 address"),
                "wait until `kubectl get nodes --output wide` shows one. Quorate needs IPv4",
            )
        })?;
        let hostname = node.labels().get("kubernetes.io/hostname");
        machines.push(FoundMachine {
            name: short_name(&name, nodes),
            hostname: hostname.unwrap_or(&name).clone(),
            node: Some(name),
            role: role(node),
            ip,
            login: None,
            has_power: false,
            zone: zone(node),
        });
    }
    file::replace_unusable_names(&mut machines);
    machines.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(machines)
}

pub(super) fn role(node: &Node) -> Role {
    let has_label = |role| {
        let label = format!("node-role.kubernetes.io/{role}");
        node.labels().contains_key(&label)
    };
    if has_label("control-plane") || has_label("master") {
        Role::Master
    } else {
        Role::Worker
    }
}

pub(super) fn zone(node: &Node) -> Option<String> {
    node.labels().get("topology.kubernetes.io/zone").cloned()
}

pub(super) fn internal_ip(node: &Node) -> Option<Ipv4Addr> {
    address(node, "InternalIP")
}

/// Returns the first IPv4 address of this type. A dual-stack node may list IPv6 first.
fn address(node: &Node, kind: &str) -> Option<Ipv4Addr> {
    let addresses = node.status.as_ref()?.addresses.iter().flatten();
    let mut of_kind = addresses.filter(|address| address.type_ == kind);
    of_kind.find_map(|address| address.address.parse().ok())
}

/// Drops the domain of `name` unless several nodes would then share a name, and replaces any
/// remaining dots.
pub(super) fn short_name(name: &str, nodes: &[Node]) -> String {
    let short = NodeName(name).short();
    let is_namesake = |node: &&Node| NodeName(&node.name_any()).short() == short;
    let is_shared = nodes.iter().filter(is_namesake).count() > 1;
    NodeName(if is_shared { name } else { short })
        .hyphenated()
        .to_string()
}
