//! The configuration of the balancers: HAProxy or nginx, and keepalived if they share an address.
//! On the masters, keepalived can also run alone.
//!
//! Each file is Quorate's own, or one that the user wrote for another cluster. Both go through a
//! [`draft`]: the file keeps its behavior, but names only machines of this cluster.

mod blocks;
mod draft;
mod haproxy;
mod keepalived;
mod nginx;
mod tags;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

pub use draft::{ConfigFile, Refusal};
pub(crate) use keepalived::INTERFACE;
pub use keepalived::script_names;
use quorate_model::event::names;
use quorate_model::source::Source;
use quorate_model::{
    API_PORT, Adaptation, KeepalivedFile, LoadBalancer, Machine, MachineName, Role, Service,
    Topology,
};

/// What runs on the balancers of a cluster.
#[derive(Debug, Clone)]
pub struct Balancer {
    /// HAProxy or nginx, if there is a proxy.
    pub program: Option<Service>,
    /// The port on which clients reach the API.
    pub port: u16,
    /// The algorithm that chooses an API server, such as `roundrobin`.
    pub balance: String,
    /// What each of its programs does, in words.
    pub behavior: Vec<String>,
    /// The settings that influence measurements, by name.
    pub settings: BTreeMap<String, String>,
    /// What became of the settings in the user's files.
    pub adaptations: Vec<Adaptation>,
    /// The files of each machine.
    pub(crate) files: BTreeMap<MachineName, Vec<ConfigFile>>,
}

/// The configuration of HAProxy or nginx.
struct Proxy {
    file: ConfigFile,
    /// The port on which clients reach the API.
    port: u16,
    /// All ports on which it listens.
    ports: BTreeSet<u16>,
    balance: String,
    behavior: String,
    settings: BTreeMap<String, String>,
}

impl Balancer {
    /// The configuration for the balancers of a cluster.
    pub fn of(topology: &Topology, settings: &LoadBalancer) -> Result<Self, Refusal> {
        let proxy = match (settings.program, &settings.file) {
            (None, _) => return Self::without_proxy(topology, settings),
            (Some(Service::Nginx), Some(file)) => nginx::adapt(file, topology)?,
            (Some(Service::Nginx), None) => nginx::adapt(&built_in(nginx::DEFAULT), topology)?,
            (_, Some(file)) => haproxy::adapt(file, topology, settings)?,
            (_, None) => haproxy::adapt(&built_in(haproxy::DEFAULT), topology, settings)?,
        };
        let mut balancer = Self {
            program: settings.program,
            port: proxy.port,
            balance: proxy.balance.clone(),
            behavior: Vec::new(),
            settings: proxy.settings.clone(),
            adaptations: Vec::new(),
            files: topology
                .balancers()
                .map(|machine| (machine.name.clone(), vec![proxy.file.clone()]))
                .collect(),
        };
        match settings.file {
            Some(_) => balancer.report(&proxy.behavior, std::slice::from_ref(&proxy.file)),
            None => balancer.behavior.push(proxy.behavior.clone()),
        }
        balancer.add_keepalived(topology, settings, &proxy.ports)?;
        Ok(balancer)
    }

    /// kube-vip or keepalived on the masters, whose API servers answer at the virtual address.
    fn without_proxy(topology: &Topology, settings: &LoadBalancer) -> Result<Self, Refusal> {
        let (balance, title) = match settings.kube_vip {
            Some(_) => ("kube-vip", "kube-vip"),
            None => ("keepalived", "keepalived without a proxy"),
        };
        let mut balancer = Self {
            program: None,
            port: API_PORT,
            balance: balance.to_owned(),
            behavior: vec![format!(
                "{title}: all requests go to the master that has the virtual address"
            )],
            settings: BTreeMap::new(),
            adaptations: Vec::new(),
            files: BTreeMap::new(),
        };
        if settings.kube_vip.is_none() {
            balancer
                .settings
                .insert(names::KEEPALIVED_ALONE.to_owned(), true.to_string());
            balancer.add_keepalived(topology, settings, &BTreeSet::new())?;
        }
        Ok(balancer)
    }

    /// Adds keepalived if there is a virtual address.
    fn add_keepalived(
        &mut self,
        topology: &Topology,
        settings: &LoadBalancer,
        proxy_ports: &BTreeSet<u16>,
    ) -> Result<(), Refusal> {
        let Some(address) = topology.virtual_address() else {
            return Ok(());
        };
        let cluster = &keepalived::TargetCluster {
            topology,
            settings,
            port: self.port,
            proxy_ports,
            address,
        };
        let own = &settings.keepalived;
        let default = KeepalivedFile {
            file: built_in(&keepalived::DEFAULT.replace("PROGRAM", cluster.server().as_str())),
            scripts: Vec::new(),
        };
        for (index, machine) in cluster.topology.balancers().enumerate() {
            let file = own.get(index).or(own.first()).unwrap_or(&default);
            let is_shared = own.len() == 1;
            let keepalived = keepalived::adapt(file, is_shared, machine, cluster)?;
            if index < own.len() {
                self.report(&keepalived.behavior, &keepalived.files);
                self.settings.extend(keepalived.settings);
            }
            let files = self.files.entry(machine.name.clone()).or_default();
            files.extend(keepalived.files);
        }
        Ok(())
    }

    /// Says what a program does with the user's files. The first is its configuration.
    fn report(&mut self, behavior: &str, files: &[ConfigFile]) {
        let path = files[0].source.path.display();
        self.behavior.push(format!("{path}: {behavior}"));
        for file in files {
            // Several files of keepalived may use the same script.
            let path = file.source.path.display().to_string();
            if self.adaptations.iter().all(|known| known.file != path) {
                self.adaptations.extend(file.adaptations.iter().cloned());
            }
        }
    }
}

fn built_in(text: &str) -> Arc<Source> {
    Source::new(Path::new("(built in)"), text)
}

/// The address for the clients of the API, and the same in words. A balancer without the virtual
/// address could not listen on it.
fn listens_on(topology: &Topology) -> (Ipv4Addr, &'static str) {
    match topology.balancers().next() {
        Some(it) if it.role == Role::Worker => (Ipv4Addr::LOCALHOST, "localhost"),
        Some(it) if topology.virtual_address().is_none() => (it.ip, "the address of the balancer"),
        _ => (Ipv4Addr::UNSPECIFIED, "all addresses of the balancer"),
    }
}

/// The port for the clients of the API. On a master, the API server has the usual one.
fn default_port(topology: &Topology) -> u16 {
    if topology.roles().balancer == Role::Master {
        8443
    } else {
        API_PORT
    }
}

/// The masters that take the place of one of the `count` API servers in a file. If there are more
/// masters than servers, the last server stands for all that are left. But a single server stays one: such
/// a balancer has no failover, and the test must show that.
fn masters_for(index: usize, count: usize, topology: &Topology) -> Vec<&Machine> {
    let wanted = if index + 1 == count && count > 1 {
        usize::MAX
    } else {
        1
    };
    topology.masters().skip(index).take(wanted).collect()
}

/// The port in `HOST:PORT`.
fn port(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}
