//! Finds the machines that run etcd and the control plane.

use std::collections::BTreeMap;

use quorate_model::snapshot::{Instance, Snapshot, host_and_port};

pub(super) const ETCD: &str = "etcd";
pub(super) const API_SERVER: &str = "kube-apiserver";
pub(super) const CONTROLLER_MANAGER: &str = "kube-controller-manager";
pub(super) const SCHEDULER: &str = "kube-scheduler";

/// Returns the instances of a program from the best source that shows any. Empty means unknown, as
/// with a managed control plane.
pub(super) fn of(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    let sources = [from_api, from_machines, from_node_roles];
    let mut found = sources.iter().map(|source| source(snapshot, program));
    found.find(|all| !all.is_empty()).unwrap_or_default()
}

fn from_api(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    let mut instances = snapshot.control_plane.clone();
    instances.retain(|instance| instance.program == program);
    instances
}

/// External etcd has no mirror pods.
fn from_machines(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    // A machine that did not answer might run another instance.
    if snapshot.machines.len() < snapshot.addresses.len() {
        return Vec::new();
    }
    let manifest = format!("/{program}.yaml");
    let each = snapshot.machines.iter().filter_map(|(name, machine)| {
        let file = machine
            .files
            .iter()
            .find(|(path, _)| path.ends_with(&manifest));
        let flags = file
            .into_iter()
            .flat_map(|(_, lines)| lines)
            .filter(|line| line.starts_with("--"))
            .map(|line| line.split_once('=').unwrap_or((line.as_str(), "")))
            .map(|(flag, value)| (flag.to_owned(), value.to_owned()));
        (file.is_some() || machine.runs(program)).then(|| Instance {
            program: program.to_owned(),
            machine: name.clone(),
            ready: true,
            flags: flags.collect(),
        })
    });
    each.collect()
}

/// k3s runs all components in one process, and labels its nodes.
fn from_node_roles(snapshot: &Snapshot, program: &str) -> Vec<Instance> {
    // Where static pods are in use, a master without one does not run the program.
    if !snapshot.control_plane.is_empty() {
        return Vec::new();
    }
    let roles: &[&str] = match program {
        ETCD => &["etcd"],
        _ => &["control-plane", "controlplane", "master"],
    };
    let nodes = snapshot.nodes.iter();
    let nodes = nodes.filter(|node| node.roles.iter().any(|role| roles.contains(&role.as_str())));
    let each = nodes.map(|node| Instance {
        program: program.to_owned(),
        machine: node.name.clone(),
        ready: node.ready,
        flags: BTreeMap::new(),
    });
    each.collect()
}

/// Returns the machines of the instances that are ready.
pub(super) fn running(instances: &[Instance]) -> Vec<&str> {
    let ready = instances.iter().filter(|instance| instance.ready);
    ready.map(|instance| instance.machine.as_str()).collect()
}

/// Returns the machine that an address or a URL such as `https://10.0.0.1:6443` names.
pub(super) fn machine_at<'a>(snapshot: &'a Snapshot, url: &str) -> Option<&'a str> {
    let (host, _) = host_and_port(url);
    let is_named = |name: &str| host == name || host.split('.').next() == Some(name);
    let mut machines = snapshot.addresses.iter();
    let machine = machines.find(|(name, address)| *address == host || is_named(name));
    let node = || {
        snapshot.nodes.iter().find(|node| {
            is_named(&node.name) || node.addresses.iter().any(|address| address == host)
        })
    };
    let name = machine
        .map(|(name, _)| name)
        .or_else(|| Some(&node()?.name));
    name.map(String::as_str)
}
