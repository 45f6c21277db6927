//! Gets access to clusters that Quorate did not build. [`look`] discovers such a cluster's machines,
//! roles and network for `quorate attach`, without changing anything.
//!
//! This crate is internal to Quorate and has no stable API.

mod access;
pub mod balancer;
mod facts;
mod file;
mod nodes;
mod requirements;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

pub use access::{api, credentials, kubeconfig_problem, read, user_kubeconfig};
use facts::{MachineInfo, NAT_ADDRESS};
pub use file::DiscoveredCluster;
use file::FoundMachine;
use indexmap::IndexMap;
use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
pub use nodes::look_at_api;
use nodes::{internal_ip, short_name};
use quorate_model::problem::{Error, Problem};
use quorate_model::record::Recorder;
use quorate_model::{
    API_PORT, Attachment, Cluster, Layout, Login, Machine, MachineAccess, MachineName, NO_NETWORK,
    NodeName, Origin, Role, UserKubeconfig,
};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_providers::machine::vagrant;
use quorate_remote::access::{Access, server_of};
use quorate_remote::capability::Capability;
use quorate_remote::fleet::Fleet;
pub use requirements::{DEDICATED_KERNEL, Needs, UnmetRequirements, unmet_requirements};

/// Discovers the cluster at the given `ssh` destinations or, if there are none, the cluster whose
/// Vagrantfile is in `directory`. `kubeconfig` defaults to the admin kubeconfig on a master.
pub async fn look(
    directory: &Path,
    ssh: &[String],
    kubeconfig: &UserKubeconfig,
) -> Result<DiscoveredCluster, Error> {
    let temp = tempfile::tempdir()?;
    let fleet = fleet(directory, ssh, temp.path())?;
    let discover = async {
        let machines = facts::collect_all(&fleet).await?;
        let layout = layout(&machines)?;
        let api_port = machines
            .values()
            .find_map(MachineInfo::api_port)
            .unwrap_or(API_PORT);
        let access = Access::new(temp.path().to_owned(), api_port);
        let (nodes, api) = read_nodes(&fleet, &machines, layout, kubeconfig, &access).await?;
        let network = network(&machines, &nodes);
        let mut found = Vec::new();
        for (name, facts) in &machines {
            let Some(machine) = describe(facts, &nodes, network) else {
                continue;
            };
            let access = fleet.cluster().attachment().map(|it| &it.handles[name]);
            found.push(FoundMachine {
                login: access.and_then(|access| access.login.clone()),
                has_power: fleet.can([name], Capability::Power).await,
                ..machine
            });
        }
        let mut machines = found;
        file::replace_unusable_names(&mut machines);
        machines.sort_by(|left, right| left.name.cmp(&right.name));
        if !machines.iter().any(|machine| machine.role == Role::Master) {
            let fix = "include all machines, and check that `kubectl get nodes` lists them";
            return Err(
                Problem::new("none of the machines is a master of the cluster", fix).into(),
            );
        }
        let directory = ssh.is_empty().then(|| directory.to_owned());
        Ok(DiscoveredCluster {
            layout,
            api,
            api_port,
            network,
            directory,
            kubeconfig: kubeconfig.clone(),
            machines,
        })
    };
    let found = discover.await;
    fleet.close().await;
    found
}

/// Creates a fleet for discovery. Roles and addresses are placeholders, since they are not yet
/// known.
fn fleet(vagrant: &Path, ssh: &[String], temp: &Path) -> Result<Fleet, Error> {
    let logins: Vec<(MachineName, Login)> = if ssh.is_empty() {
        vagrant::created(vagrant)
            .into_keys()
            .map(|name| (name.as_str().into(), Login::Vagrant(name)))
            .collect()
    } else {
        let host = |destination: &String| {
            destination
                .rsplit(['@', '/'])
                .next()
                .unwrap_or_default()
                .to_owned()
        };
        ssh.iter()
            .map(|destination| (host(destination).into(), Login::Ssh(destination.clone())))
            .collect()
    };
    if logins.is_empty() {
        let directory = vagrant.display();
        let (problem, fix) = if vagrant.join("Vagrantfile").exists() {
            (
                format!("Vagrant has created no machines in {directory}"),
                "run `vagrant up` in that directory",
            )
        } else {
            (
                format!("{directory}/Vagrantfile does not exist"),
                "pass the directory that contains your Vagrantfile",
            )
        };
        let fix = format!("{fix}, or use `--ssh root@10.0.0.11,…` or `--kubeconfig FILE` instead");
        return Err(Problem::new(problem, fix).into());
    }
    let machines = logins.iter().map(|(name, _)| {
        let machine = Machine::new(name.clone(), Role::Worker, Ipv4Addr::UNSPECIFIED);
        (name.clone(), machine)
    });
    let machines = machines.collect();
    let handles = logins
        .into_iter()
        .map(|(name, login)| {
            let login = Some(login);
            (
                name,
                MachineAccess {
                    login,
                    ..MachineAccess::default()
                },
            )
        })
        .collect();
    let file = PathBuf::new();
    let vagrant = vagrant.to_owned();
    let attachment = Attachment {
        file,
        text: String::new(),
        allow_disruption: false,
        api: None,
        kubeconfig: None,
        vagrant,
        handles,
    };
    let origin = Origin::Existing(attachment.clone().into());
    let cluster = Cluster::new(String::new(), NO_NETWORK, machines, origin);
    let existing = ExistingMachines::new(&attachment, &cluster)?;
    Ok(read_only_fleet(existing, &cluster, temp)?)
}

/// Creates a fleet for read-only access outside a run. `temp` is an empty directory for its ssh
/// configuration and sockets.
pub fn read_only_fleet(
    existing: ExistingMachines,
    cluster: &Cluster,
    temp: &Path,
) -> std::io::Result<Fleet> {
    let sockets = temp.join("s");
    for directory in [&sockets, &temp.join("ssh")] {
        std::fs::create_dir(directory)?;
    }
    Ok(Fleet::new(
        existing,
        cluster,
        temp,
        sockets,
        Recorder::unwritten(),
    ))
}

/// Detects the Kubernetes distribution from the machines' units and files.
fn layout(machines: &IndexMap<MachineName, MachineInfo>) -> Result<&'static Layout, Problem> {
    let found = machines.values().find_map(MachineInfo::distribution);
    let found = found.and_then(|name| Layout::ALL.into_iter().find(|layout| layout.name == name));
    found.ok_or_else(|| {
        let known = Layout::ALL.map(|layout| layout.name);
        let fix = format!(
            "start the cluster first. Quorate knows {}. For any other, run `quorate attach \
             --kubeconfig FILE` without SSH",
            known.join(", ")
        );
        Problem::new(
            "no machine runs the control plane of a known Kubernetes distribution",
            fix,
        )
    })
}

/// Returns the cluster's nodes and its API URL. The URL is `None` if the kubeconfig points to
/// localhost, in which case clients use any available master.
async fn read_nodes(
    fleet: &Fleet,
    machines: &IndexMap<MachineName, MachineInfo>,
    layout: &Layout,
    kubeconfig: &UserKubeconfig,
    access: &Access,
) -> Result<(Vec<Node>, Option<String>), Error> {
    let master = machines.iter().find(|(_, it)| it.has(layout.kubeconfig));
    let connect = async {
        let source = match master {
            _ if kubeconfig.is_explicit() => {
                user_kubeconfig(kubeconfig).map_err(|it| it.message)?
            }
            Some((master, _)) => access::kubeconfig(fleet, master, layout).await?,
            None => return Err(format!("no machine has {}", layout.kubeconfig).into()),
        };
        let server = server_of(source.clone())?;
        access.use_kubeconfig(source, &server)?;
        Ok::<_, Error>((access.through_balancer().await?, server))
    };
    let (balanced, server) = connect.await.map_err(|error| {
        Problem::new(
            format!("cannot use the kubeconfig: {error}"),
            "pass a different one with `--kubeconfig`",
        )
    })?;
    // Without a load balancer, a master's kubeconfig points to localhost.
    let is_local = ["//127.0.0.1:", "//localhost:"]
        .iter()
        .any(|host| server.contains(host));
    let mut listed = None;
    if is_local && let Some((_, master)) = master {
        let shared = facts::shared_networks(machines);
        let mut addresses = Vec::from_iter(master.own_addresses());
        addresses.sort_by_key(|address| !shared.iter().any(|it| it.contains(address)));
        for address in addresses {
            let nodes = nodes::list(&access.directly(address).await?, &address.to_string()).await;
            if listed.insert(nodes).is_ok() {
                break;
            }
        }
    }
    let nodes = match listed {
        Some(nodes) => nodes?,
        None => nodes::list(&balanced, &server).await?,
    };
    Ok((nodes, (!is_local).then_some(server)))
}

/// Returns the shared subnet that contains the most node addresses, ignoring NAT addresses. Returns
/// `None` if the nodes talk to each other across subnets, such as one per zone.
fn network(machines: &IndexMap<MachineName, MachineInfo>, nodes: &[Node]) -> Option<Ipv4Net> {
    let internal = Vec::from_iter(nodes.iter().filter_map(node_address));
    let count = |network: &Ipv4Net| internal.iter().filter(|ip| network.contains(*ip)).count();
    let best = facts::shared_networks(machines)
        .into_iter()
        .max_by_key(count)?;
    (internal.is_empty() || count(&best) > 0).then_some(best)
}

fn node_address(node: &Node) -> Option<Ipv4Addr> {
    internal_ip(node).filter(|ip| *ip != NAT_ADDRESS)
}

/// Determines a machine's name, role and address. Returns `None` if it is not part of the cluster.
fn describe(facts: &MachineInfo, nodes: &[Node], network: Option<Ipv4Net>) -> Option<FoundMachine> {
    let has_address = |node: &&Node| {
        node_address(node).is_some_and(|ip| facts.own_addresses().any(|it| it == ip))
    };
    let has_name = |node: &&Node| {
        let name = node.name_any();
        name == facts.host() || short_name(&name, nodes) == NodeName(facts.host()).short()
    };
    let node = nodes
        .iter()
        .find(has_address)
        .or(nodes.iter().find(has_name));
    let role = match node {
        Some(node) => nodes::role(node),
        None if facts.server().is_some() => Role::Master,
        None if facts.runs("etcd") => Role::Etcd,
        None if ["haproxy", "keepalived", "nginx"]
            .iter()
            .any(|balancer| facts.runs(balancer)) =>
        {
            Role::Balancer
        }
        None => return None,
    };
    let ip = match (network, node.and_then(node_address)) {
        (Some(network), _) => facts.address_in(network)?,
        (None, Some(address)) => address,
        (None, None) => nearest_address(facts, nodes)?,
    };
    let node_name = node.map(Node::name_any);
    Some(FoundMachine {
        name: short_name(node_name.as_deref().unwrap_or(facts.host()), nodes),
        node: node_name,
        hostname: facts.host().to_owned(),
        role,
        ip,
        login: None,
        has_power: false,
        zone: node.and_then(nodes::zone),
    })
}

/// Returns the machine's first address that starts like a node's, which tells a private address
/// from a public one. Falls back to its first address.
fn nearest_address(facts: &MachineInfo, nodes: &[Node]) -> Option<Ipv4Addr> {
    let is_near = |address: &Ipv4Addr| {
        let mut others = nodes.iter().filter_map(node_address);
        others.any(|other| other.octets()[0] == address.octets()[0])
    };
    let near = facts.own_addresses().find(is_near);
    near.or_else(|| facts.own_addresses().next())
}

#[cfg(test)]
mod tests;
