//! Finds out how somebody else built a cluster, and describes it in a cluster file. Changes
//! nothing.

mod access;
pub(crate) mod balancer;
mod facts;
mod file;
pub(crate) mod requirements;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

pub(crate) use access::{api, credentials, read};
use facts::{MachineInfo, NAT};
pub(crate) use file::{DiscoveredCluster, FoundMachine};
use indexmap::IndexMap;
use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use quorate_model::problem::{Error, Problem};
use quorate_model::record::Recorder;
use quorate_model::{
    API_PORT, Attachment, Cluster, Layout, Login, Machine, MachineAccess, MachineName, Origin, Role,
};
use quorate_observers::probe;
use quorate_providers::machine::existing::ExistingMachines;
use quorate_providers::machine::vagrant;
use quorate_remote::access::Access;
use quorate_remote::capability::Capability;
use quorate_remote::fleet::Fleet;
pub(crate) use requirements::{Needs, lacks};

/// Describes the cluster whose Vagrantfile is in a directory, or whose machines have these
/// destinations for `ssh`.
pub async fn look(
    directory: &Path,
    ssh: &[String],
    kubeconfig: Option<&Path>,
) -> Result<DiscoveredCluster, Error> {
    let temp = tempfile::tempdir()?;
    let fleet = fleet(directory, ssh, temp.path())?;
    let look = async {
        let machines = facts::of_all(&fleet).await?;
        let layout = layout(&machines)?;
        let api_port = machines
            .values()
            .find_map(MachineInfo::api_port)
            .unwrap_or(API_PORT);
        let access = Access::new(temp.path().to_owned(), api_port);
        let (nodes, api) = nodes(&fleet, &machines, layout, kubeconfig, &access).await?;
        let network = network(&machines, &nodes)?;
        let described = machines
            .iter()
            .map(|(name, facts)| describe(&fleet, name, facts, &nodes, network));
        let mut machines: Vec<FoundMachine> = futures::future::join_all(described)
            .await
            .into_iter()
            .flatten()
            .collect();
        machines.sort_by(|one, other| one.name.cmp(&other.name));
        if !machines.iter().any(|machine| machine.role == Role::Master) {
            let fix = "name all machines, or check that `kubectl get nodes` shows them";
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
            kubeconfig: kubeconfig.map(Path::to_owned),
            machines,
        })
    };
    let found = look.await;
    fleet.close().await;
    found
}

/// The machines, as far as they are known before anybody has logged in.
fn fleet(vagrant: &Path, ssh: &[String], temp: &Path) -> Result<Fleet, Error> {
    let logins: Vec<(MachineName, Login)> = if ssh.is_empty() {
        vagrant::created(vagrant)
            .into_keys()
            .map(|name| (MachineName(name.clone()), Login::Vagrant(name)))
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
            .map(|destination| {
                (
                    MachineName(host(destination)),
                    Login::Ssh(destination.clone()),
                )
            })
            .collect()
    };
    if logins.is_empty() {
        let directory = vagrant.display();
        let (problem, fix) = match vagrant.join("Vagrantfile").exists() {
            true => (
                format!("Vagrant has created no machines in {directory}"),
                "run `vagrant up` there",
            ),
            false => (
                format!("there is no {directory}/Vagrantfile"),
                "name the directory of your Vagrantfile",
            ),
        };
        let fix =
            format!("{fix}, or log in without Vagrant: `quorate attach --ssh root@10.0.0.11,…`");
        return Err(Problem::new(problem, fix).into());
    }
    let unknown = |name: &MachineName| {
        let role = Role::Worker;
        let ip = Ipv4Addr::UNSPECIFIED;
        (
            name.clone(),
            Machine {
                name: name.clone(),
                role,
                ip,
                memory: 0,
                cpus: 0,
                labels: Vec::new(),
                taints: Vec::new(),
            },
        )
    };
    let machines = logins.iter().map(|(name, _)| unknown(name)).collect();
    let handles = logins
        .into_iter()
        .map(|(name, login)| (name, MachineAccess { login, power: None }))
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
    let attached = ExistingMachines::new(&attachment, Ipv4Net::default())?;
    let origin = Origin::Existing(attachment);
    let cluster = Cluster::new(String::new(), Ipv4Net::default(), machines, origin);
    Ok(visited(attached, &cluster, temp)?)
}

/// Machines to look at. Their connections need the empty directory `temp`.
pub(crate) fn visited(
    attached: ExistingMachines,
    cluster: &Cluster,
    temp: &Path,
) -> std::io::Result<Fleet> {
    let sockets = temp.join("s");
    for directory in [&sockets, &temp.join("ssh")] {
        std::fs::create_dir(directory)?;
    }
    Ok(Fleet::new(
        attached,
        cluster,
        temp,
        sockets,
        Recorder::unwritten(),
    ))
}

/// The distribution that the machines show traces of.
fn layout(machines: &IndexMap<MachineName, MachineInfo>) -> Result<&'static Layout, Problem> {
    let found = machines.values().find_map(MachineInfo::distribution);
    let found = found.and_then(|name| Layout::ALL.into_iter().find(|layout| layout.name == name));
    found.ok_or_else(|| {
        let known = Layout::ALL.map(|layout| layout.name);
        let fix = format!(
            "bring the cluster up first; Quorate knows {}",
            known.join(", ")
        );
        Problem::new(
            "no machine runs the control plane of a known Kubernetes distribution",
            fix,
        )
    })
}

/// The nodes of the cluster, and the address that clients use for its API. Without one, they use
/// any master that answers.
async fn nodes(
    fleet: &Fleet,
    machines: &IndexMap<MachineName, MachineInfo>,
    layout: &Layout,
    kubeconfig: Option<&Path>,
    access: &Access,
) -> Result<(Vec<Node>, Option<String>), Error> {
    let connect = async {
        let source = match kubeconfig {
            Some(own) => own.to_owned(),
            None => {
                let master = machines
                    .iter()
                    .find(|(_, facts)| facts.has(layout.kubeconfig));
                let (master, _) =
                    master.ok_or_else(|| format!("no machine has {}", layout.kubeconfig))?;
                access::kubeconfig(fleet, access, master, layout).await?
            }
        };
        let server = Access::server(&source)?;
        access.use_kubeconfig(&source, &server)?;
        // Without a balancer, the kubeconfig on a master is for that master itself.
        let is_local = ["//127.0.0.1:", "//localhost:"]
            .iter()
            .any(|own| server.contains(own));
        let reachable =
            || facts::reachable(machines).find(|(_, facts)| facts.has(layout.kubeconfig));
        let client = match is_local.then(reachable).flatten() {
            Some((master, _)) => access.directly(master).await?,
            None => access.through_balancer().await?,
        };
        Ok::<_, Error>((client, server, is_local))
    };
    let (client, server, is_local) = connect.await.map_err(|error| {
        Problem::new(
            format!("cannot use the kubeconfig: {error}"),
            "name another one with `--kubeconfig`",
        )
    })?;
    let nodes = Api::<Node>::all(client)
        .list(&ListParams::default())
        .await
        .map_err(|error| {
            let reason = if let kube::Error::Api(status) = error {
                status.message
            } else {
                error.to_string()
            };
            let problem = format!("the API at {server} does not list the nodes: {reason}");
            Problem::new(problem, "check `kubectl get nodes` from this host")
        })?;
    Ok((nodes.items, (!is_local).then_some(server)))
}

/// The network that all machines share. The nodes report their addresses on it, unless these are
/// behind NAT.
fn network(
    machines: &IndexMap<MachineName, MachineInfo>,
    nodes: &[Node],
) -> Result<Ipv4Net, Problem> {
    let shared: Vec<Ipv4Net> = facts::shared(machines);
    let internal: Vec<Ipv4Addr> = nodes
        .iter()
        .filter_map(internal_ip)
        .filter(|ip| *ip != NAT)
        .collect();
    let count = |network: &&Ipv4Net| internal.iter().filter(|ip| network.contains(*ip)).count();
    shared.iter().max_by_key(count).copied().ok_or_else(|| {
        Problem::new(
            "the machines have no network in common",
            "name only the machines of one cluster",
        )
    })
}

fn internal_ip(node: &Node) -> Option<Ipv4Addr> {
    let addresses = node.status.as_ref()?.addresses.as_ref()?;
    addresses
        .iter()
        .find(|address| address.type_ == "InternalIP")?
        .address
        .parse()
        .ok()
}

/// Finds out what a machine is. Machines that have nothing to do with the cluster are left out.
async fn describe(
    fleet: &Fleet,
    machine: &MachineName,
    facts: &MachineInfo,
    nodes: &[Node],
    network: Ipv4Net,
) -> Option<FoundMachine> {
    let is_it = |node: &&Node| {
        let ip = internal_ip(node).filter(|ip| *ip != NAT);
        probe::machine(&node.name_any()) == probe::machine(facts.host())
            || ip.is_some_and(|ip| facts.addresses().any(|address| address.addr() == ip))
    };
    let node = nodes.iter().find(is_it);
    let is_master = |node: &Node| {
        let labels = node.labels();
        ["control-plane", "master"]
            .iter()
            .any(|role| labels.contains_key(&format!("node-role.kubernetes.io/{role}")))
    };
    let role = match node {
        Some(node) if is_master(node) => Role::Master,
        Some(_) => Role::Worker,
        None if facts.runs("etcd") => Role::Etcd,
        None if ["haproxy", "keepalived", "nginx"]
            .iter()
            .any(|balancer| facts.runs(balancer)) =>
        {
            Role::Balancer
        }
        None => return None,
    };
    let name = probe::machine(&node.map_or_else(|| facts.host().to_owned(), Node::name_any));
    // A virtual IP comes after the machine's own address, or has the prefix length 32.
    let ip = facts
        .addresses()
        .find(|address| address.trunc() == network)?
        .addr();
    let login = fleet
        .cluster()
        .attachment()?
        .handles
        .get(machine)?
        .login
        .clone();
    let has_power = fleet.can([machine], Capability::Power).await;
    Some(FoundMachine {
        name,
        role,
        ip,
        login,
        has_power,
        zone: node.and_then(|it| it.labels().get("topology.kubernetes.io/zone").cloned()),
    })
}

#[cfg(test)]
mod tests;
