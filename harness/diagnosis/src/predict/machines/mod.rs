//! Rules over the state of the machines, which Quorate reads over ssh.

mod balancer;
mod clients;
mod drift;
mod etcd_peers;
mod keepalived;
mod restart;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::iter;
use std::net::IpAddr;

use quorate_model::snapshot::{MachineSnapshot, Snapshot};

use super::{Component, Forecast};

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    if snapshot.machines.is_empty() {
        forecast.unknown("the load balancer", "no ssh access");
        forecast.unknown("whether machines come back after a reboot", "no ssh access");
    }
    clients::predict(snapshot, forecast);
    balancer::predict(snapshot, forecast);
    keepalived::predict(snapshot, forecast);
    etcd_peers::predict(snapshot, forecast);
    restart::predict(snapshot, forecast);
    drift::predict(snapshot, forecast);
}

/// The component that a unit or a static pod provides.
fn component(program: &str) -> Component {
    match program {
        "containerd" | "crio" | "docker" => Component::ContainerRuntime,
        "etcd" => Component::Etcd,
        "kube-apiserver" => Component::ApiServer,
        "kube-controller-manager" => Component::ControllerManager,
        "kube-scheduler" => Component::Scheduler,
        "kube-proxy" => Component::KubeProxy,
        "haproxy" | "keepalived" | "nginx" => Component::LoadBalancer,
        // The units of k3s, RKE2 and k0s include kubelet.
        _ => Component::Kubelet,
    }
}

/// The recorded lines of the files whose paths end with `suffix`.
fn lines<'a>(machine: &'a MachineSnapshot, suffix: &'a str) -> impl Iterator<Item = &'a str> {
    let files = machine.files.iter();
    files
        .filter(move |(path, _)| path.ends_with(suffix))
        .flat_map(|(_, lines)| lines.iter().map(String::as_str))
}

/// Whether a program has a static pod, such as `nginx-proxy.yml` for nginx.
fn has_static_pod(machine: &MachineSnapshot, program: &str) -> bool {
    let start = format!("manifests/{program}");
    machine.files.keys().any(|path| path.contains(&start))
}

/// Whether a program runs as a unit or as a static pod.
fn runs(machine: &MachineSnapshot, program: &str) -> bool {
    machine.runs(program) || has_static_pod(machine, program)
}

/// HAProxy or nginx, if the machine runs one.
fn proxy(machine: &MachineSnapshot) -> Option<&'static str> {
    ["haproxy", "nginx"]
        .into_iter()
        .find(|program| runs(machine, program))
}

fn runs_api_server(machine: &MachineSnapshot) -> bool {
    ["kube-apiserver", "k3s", "k0scontroller"]
        .iter()
        .any(|program| runs(machine, program))
}

/// The inspected machines that run an API server.
fn api_servers(snapshot: &Snapshot) -> BTreeSet<&str> {
    let machines = snapshot.machines.iter();
    machines
        .filter(|(_, machine)| runs_api_server(machine))
        .map(|(name, _)| name.as_str())
        .collect()
}

/// The machine that the inspected machine `from` reaches at an address or a host name. Uses only its
/// `/etc/hosts` and the names of the machines, so it returns `None` for a virtual IP or a name in the DNS.
fn resolve<'a>(snapshot: &'a Snapshot, from: &'a str, host: &str) -> Option<&'a str> {
    let entries = lines(snapshot.machines.get(from)?, "/etc/hosts");
    let aliases = entries
        .filter(|entry| entry.split(' ').any(|word| word == host))
        .flat_map(|entry| entry.split(' ').take_while(|word| !word.starts_with('#')));
    let aliases = Vec::from_iter(iter::once(host).chain(aliases));
    let is_loopback = |alias: &&str| {
        *alias == "localhost" || alias.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    if aliases.iter().any(is_loopback) {
        return Some(from);
    }
    let mut names = snapshot.addresses.keys().chain(snapshot.machines.keys());
    let found = names.find(|name| {
        let address = snapshot.addresses.get(*name).map(String::as_str);
        aliases.iter().any(|alias| {
            [address, Some(name.as_str())].contains(&Some(*alias))
                || alias.split('.').next() == Some(name.as_str())
        })
    });
    found.map(String::as_str)
}
