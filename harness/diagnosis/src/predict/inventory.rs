//! Snapshot queries shared by the rules: where components run, and which machine has an address.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::net::IpAddr;

use quorate_model::snapshot::{Instance, MachineSnapshot, Snapshot, host_and_port};
use quorate_model::{MachineName, NodeName};

use super::Component;
use crate::graph::NO_MACHINE;

pub(super) const ETCD: &str = "etcd";
pub(super) const API_SERVER: &str = "kube-apiserver";
pub(super) const CONTROLLER_MANAGER: &str = "kube-controller-manager";
pub(super) const SCHEDULER: &str = "kube-scheduler";

/// Returns a component's instances from the most reliable source that lists any. An empty result
/// means unknown, as with a managed control plane.
pub(super) fn instances(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    let sources = [from_api, from_machines, from_etcd_servers, from_node_roles];
    let mut found = sources.iter().map(|source| source(snapshot, program));
    found.find(|all| !all.is_empty()).unwrap_or_default()
}

fn from_api(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    let mut instances = snapshot.control_plane.clone();
    instances.retain(|instance| instance.program == program);
    instances
}

/// Reads instances from ssh data, which also covers external etcd (it has no mirror pods).
fn from_machines(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    // An unreachable machine might run another instance.
    if snapshot.machines.len() < snapshot.addresses.len() {
        return Vec::new();
    }
    let manifest = format!("/{program}.yaml");
    let unit = format!("{program}.service");
    let instances = snapshot.machines.iter().filter_map(|(name, machine)| {
        let flags = lines(machine, &manifest)
            .chain(lines(machine, &unit))
            .filter(|line| line.starts_with("--"))
            .map(|line| line.split_once('=').unwrap_or((line, "")))
            .map(|(flag, value)| (flag.to_owned(), value.to_owned()));
        let is_part = program != ETCD && machine.runs("k0scontroller");
        (runs(machine, program) || is_part).then(|| Instance {
            program: program.to_owned(),
            machine: name.clone(),
            ready: true,
            flags: flags.collect(),
        })
    });
    instances.collect()
}

/// Infers etcd members that run outside pods from the API servers' `--etcd-servers`.
fn from_etcd_servers(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    let instances = snapshot.control_plane.iter();
    let lists = instances.filter_map(|instance| instance.flags.get("--etcd-servers"));
    let urls = BTreeSet::from_iter(lists.flat_map(|urls| urls.split(',')));
    // A single address may be a local proxy or a load balancer.
    if program != ETCD || urls.len() < 2 {
        return Vec::new();
    }
    let members = urls.into_iter().map(|url| {
        let machine = resolve(snapshot, &NO_MACHINE, host_and_port(url).0)?;
        let node = snapshot.nodes.iter().find(|node| node.name == *machine)?;
        Some(Instance {
            program: ETCD.to_owned(),
            machine: node.name.clone(),
            ready: node.ready,
            flags: BTreeMap::new(),
        })
    });
    members.collect::<Option<_>>().unwrap_or_default()
}

/// Infers instances from node role labels, for distributions such as k3s that run all components in
/// one process.
fn from_node_roles(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    // In a cluster with static pods, a master without the pod does not run the component.
    if !snapshot.control_plane.is_empty() {
        return Vec::new();
    }
    let roles: &[&str] = match program {
        ETCD => &["etcd"],
        _ => &["control-plane", "controlplane", "master"],
    };
    let nodes = snapshot.nodes.iter();
    let nodes = nodes.filter(|node| node.roles.iter().any(|role| roles.contains(&role.as_str())));
    let instances = nodes.map(|node| Instance {
        program: program.to_owned(),
        machine: node.name.clone(),
        ready: node.ready,
        flags: BTreeMap::new(),
    });
    instances.collect()
}

/// Returns the machines of the ready instances.
pub(super) fn running(instances: &[Instance]) -> Vec<&MachineName> {
    let ready = instances.iter().filter(|instance| instance.ready);
    ready.map(|instance| &instance.machine).collect()
}

/// Returns the addresses at which pods reach the API.
pub(super) fn api_endpoints(snapshot: &Snapshot) -> &[String] {
    match snapshot.service("default/kubernetes") {
        Some(service) => &service.endpoints,
        None => &[],
    }
}

/// Returns the component that a unit or static pod provides.
pub(crate) fn component(program: &str) -> Component {
    let mut all = Component::KEYWORDS.iter().map(|(_, component)| *component);
    let known = all.find(|component| component.programs().contains(&program));
    // The units of k3s, RKE2 and k0s include kubelet.
    known.unwrap_or(Component::Kubelet)
}

/// Returns the recorded lines of all files whose paths end with `suffix`.
pub(super) fn lines<'a>(
    machine: &'a MachineSnapshot,
    suffix: &'a str,
) -> impl Iterator<Item = &'a str> {
    let files = machine.files.iter();
    files
        .filter(move |(path, _)| path.ends_with(suffix))
        .flat_map(|(_, lines)| lines.iter().map(String::as_str))
}

/// Whether the machine has a static pod manifest for `program`, such as `nginx-proxy.yml` for
/// nginx.
pub(super) fn has_static_pod(machine: &MachineSnapshot, program: &str) -> bool {
    let start = format!("manifests/{program}");
    machine.files.keys().any(|path| path.contains(&start))
}

/// Whether `program` runs as a systemd unit or a static pod.
pub(super) fn runs(machine: &MachineSnapshot, program: &str) -> bool {
    machine.runs(program) || has_static_pod(machine, program)
}

/// Returns `haproxy` or `nginx` if the machine runs either.
pub(super) fn proxy(machine: &MachineSnapshot) -> Option<&'static str> {
    ["haproxy", "nginx"]
        .into_iter()
        .find(|program| runs(machine, program))
}

/// Resolves an address or hostname to a machine, as seen from the machine `from` (empty for an
/// external client). Only `/etc/hosts` is consulted, so virtual IPs and unknown DNS names yield
/// `None`.
pub(super) fn resolve<'a>(
    snapshot: &'a Snapshot,
    from: &'a MachineName,
    host: &str,
) -> Option<&'a MachineName> {
    let machines = &snapshot.machines;
    let machine = machines.get(from).or(machines.values().next());
    let entries = machine
        .into_iter()
        .flat_map(|machine| lines(machine, "/etc/hosts"));
    let aliases = entries
        .filter(|entry| entry.split(' ').any(|word| word == host))
        .flat_map(|entry| entry.split(' ').take_while(|word| !word.starts_with('#')));
    let aliases: Vec<_> = iter::once(host).chain(aliases).collect();
    let is_loopback = |alias: &&str| {
        *alias == "localhost" || alias.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    if aliases.iter().any(is_loopback) {
        return Some(from);
    }
    let of_nodes = snapshot.nodes.iter().flat_map(|node| {
        let addresses = node.addresses.iter();
        addresses.map(move |address| (&node.name, address))
    });
    // Older snapshots have no addresses, but `/etc/hosts` maps addresses to machine names.
    let names = machines.keys().map(|name| (name, name.as_str()));
    let addresses = snapshot.addresses.iter().chain(of_nodes);
    let addresses = addresses.map(|(name, address)| (name, address.as_str()));
    let (name, _) = addresses.chain(names).find(|(name, address)| {
        let is_named = |alias: &&str| NodeName(alias).resembles(name);
        aliases.contains(address) || aliases.iter().any(is_named)
    })?;
    Some(name)
}
