//! The topology of a cluster: its machines, Kubernetes, balancer and workload.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use indexmap::IndexMap;
use ipnet::Ipv4Net;

use crate::fence::Destination;
use crate::named::named;
use crate::source::{Placed, Source};
use crate::{
    Attachment, Kubeadm, KubernetesVersion, Layout, LocalImage, Machine, MachineName,
    NetworkPlugin, Role, Roles, Service, Workload,
};

/// The network of a topology that names none. If it is in use, the machines move to another one.
pub const DEFAULT_NETWORK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(172, 27, 11, 0), 24);

/// The usual port of API servers.
pub const API_PORT: u16 = 6443;

/// The size in bytes of the separate file system for etcd's data, which machines get if a step
/// fills it. It has room for a database and several write-ahead logs of 64 MB.
pub const ETCD_DISK: u64 = 512 << 20;

/// A cluster of machines.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Its name in reports.
    pub name: String,
    /// The private network that all machines share.
    pub network: Ipv4Net,
    /// The machines in the order of the file, with at least one master.
    pub machines: IndexMap<MachineName, Machine>,
    /// Where Kubernetes keeps its services and files.
    pub layout: &'static Layout,
    /// Who builds the cluster.
    pub origin: Origin,
}

/// Who builds a cluster.
#[derive(Debug, Clone)]
pub enum Origin {
    /// Quorate.
    Built(Recipe),
    /// Somebody else, before the run.
    Attached(Attachment),
}

/// What Quorate installs on the machines of a cluster.
#[derive(Debug, Clone)]
pub struct Recipe {
    /// Whether Quorate may move the machines to another network, because the user has not chosen
    /// one.
    pub any_network: bool,
    /// The DNS domain of the machines' host names.
    pub domain: String,
    /// The Kubernetes that runs on it.
    pub kubernetes: Kubernetes,
    /// The settings of the balancer.
    pub load_balancer: LoadBalancer,
    /// The address that moves between several balancers.
    pub virtual_address: Option<Ipv4Addr>,
    /// The images that no registry has.
    pub images: Vec<Placed<LocalImage>>,
    /// What machines and pods may reach outside of the cluster.
    pub allowed_egress: Vec<Destination>,
    /// What runs on the cluster.
    pub workload: Workload,
}

impl Cluster {
    /// Moves all machines to another network of the same size, where they stay.
    pub fn move_to(&mut self, network: Ipv4Net) {
        self.network = network;
        for machine in self.machines.values_mut() {
            machine.ip = relocate(machine.ip, network);
        }
        if let Origin::Built(recipe) = &mut self.origin {
            recipe.any_network = false;
            recipe.virtual_address = recipe
                .virtual_address
                .map(|address| relocate(address, network));
        }
    }

    /// The memory of all machines together, in bytes.
    pub fn memory(&self) -> u64 {
        self.machines.values().map(|machine| machine.memory).sum()
    }

    /// The machines of a role, in the order of the file.
    pub fn of_role(&self, role: Role) -> impl Iterator<Item = &Machine> {
        self.machines
            .values()
            .filter(move |machine| machine.role == role)
    }

    /// The masters, in the order of the file. The first initializes the cluster.
    pub fn masters(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(Role::Master)
    }

    /// The machines with an etcd member, in the order of the file.
    pub fn members(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(self.roles().etcd)
    }

    /// Which machines run etcd and the balancers.
    pub fn roles(&self) -> Roles {
        let exists = |role| self.of_role(role).next().is_some();
        Roles::new(exists, self.has_local_balancers())
    }

    /// Whether every node reaches the API at localhost: workers through their own balancers.
    pub fn has_local_balancers(&self) -> bool {
        self.recipe().is_some_and(|it| it.load_balancer.on_workers)
    }

    /// Whether etcd has its own machines.
    pub fn external_etcd(&self) -> bool {
        self.of_role(Role::Etcd).next().is_some()
    }

    /// The nodes of the cluster, in the order of the file.
    pub fn nodes(&self) -> impl Iterator<Item = &Machine> {
        self.machines
            .values()
            .filter(|machine| matches!(machine.role, Role::Master | Role::Worker))
    }

    /// The machines that can have the virtual address. In other people's clusters, masters may have
    /// it although there are balancers.
    pub fn address_candidates(&self) -> impl Iterator<Item = &Machine> {
        let can_have = |role| {
            role == self.roles().balancer || role == Role::Master && self.attachment().is_some()
        };
        self.machines
            .values()
            .filter(move |machine| can_have(machine.role))
    }

    /// The machines that run the pods of a DaemonSet.
    pub fn placed(&self, pods: Placement) -> impl Iterator<Item = &Machine> {
        self.nodes()
            .filter(move |machine| pods == Placement::OnePerNode || machine.role == Role::Master)
    }

    /// The DNS domain of the machines' host names, if Quorate builds the cluster.
    pub fn domain(&self) -> &str {
        self.recipe().map_or("", |recipe| recipe.domain.as_str())
    }

    /// What Quorate installs on the machines, if it builds the cluster.
    pub fn recipe(&self) -> Option<&Recipe> {
        if let Origin::Built(recipe) = &self.origin {
            Some(recipe)
        } else {
            None
        }
    }

    /// The user's settings for kubeadm, if Quorate builds the cluster.
    pub fn kubeadm(&self) -> Option<&Kubeadm> {
        Some(&self.recipe()?.kubernetes.kubeadm)
    }

    /// What machines and pods may reach outside of a cluster that Quorate builds.
    pub fn allowed_egress(&self) -> &[Destination] {
        self.recipe().map_or(&[], |recipe| &recipe.allowed_egress)
    }

    /// The address of this host on the private network. With every provider, it is the first one.
    pub fn host_address(&self) -> Ipv4Addr {
        self.network.hosts().next().unwrap_or(self.network.addr())
    }

    /// The port of the API servers.
    pub fn api_port(&self) -> u16 {
        self.attachment()
            .map_or(API_PORT, |attachment| attachment.api_port)
    }

    /// The address that moves between machines, so that clients always reach the API.
    pub fn virtual_address(&self) -> Option<Ipv4Addr> {
        let Some(attachment) = self.attachment() else {
            return self.recipe()?.virtual_address;
        };
        let address = address_in(attachment.api.as_ref()?).or(attachment.resolved_api)?;
        self.machines
            .values()
            .all(|machine| machine.ip != address)
            .then_some(address)
    }

    /// The machine that the host in the address of an application stands for. `one-master` is the first master.
    pub fn machine_at(&self, host: &str) -> Option<&Machine> {
        let named = self.machines.values().find(|it| it.name.as_str() == host);
        named.or_else(|| self.masters().next().filter(|_| host == "one-master"))
    }

    /// The machines in front of the API servers, which share the virtual address if there is one.
    /// They may be the masters or the workers.
    pub fn balancers(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(self.roles().balancer)
    }

    /// The master whose own address clients use for the API, instead of a balancer's.
    pub fn sole_api(&self) -> Option<&Machine> {
        let api = self.attachment()?.api.as_ref()?;
        self.masters().find(|master| {
            api.split(['/', ':'])
                .any(|part| part.parse() == Ok(master.ip))
        })
    }

    /// How to reach the cluster, if somebody else built it.
    pub fn attachment(&self) -> Option<&Attachment> {
        if let Origin::Attached(attachment) = &self.origin {
            Some(attachment)
        } else {
            None
        }
    }
}

/// The host of a URL, if it is an IPv4 address.
fn address_in(url: &str) -> Option<Ipv4Addr> {
    url.parse::<http::Uri>().ok()?.host()?.parse().ok()
}

/// Moves an address to another network of the same size.
pub fn relocate(ip: Ipv4Addr, net: Ipv4Net) -> Ipv4Addr {
    Ipv4Addr::from_bits((ip.to_bits() & net.hostmask().to_bits()) | net.network().to_bits())
}

named! {
    /// The machines that run the pods of a DaemonSet.
    pub enum Placement {
        /// One on every master.
        OnePerMaster = "one-per-master",
        /// One on every node.
        OnePerNode = "one-per-node",
    }
}

/// The Kubernetes of a topology.
#[derive(Debug, Clone)]
pub struct Kubernetes {
    /// If absent, the run chooses the default version.
    pub version: Option<KubernetesVersion>,
    /// The version that the cluster starts with if steps upgrade it to `version`. If absent, it is
    /// the minor release before that.
    pub upgraded_from: Option<KubernetesVersion>,
    /// The network of the pods.
    pub pod_subnet: Ipv4Net,
    /// What connects the pods.
    pub network_plugin: NetworkPlugin,
    /// The user's settings for kubeadm.
    pub kubeadm: Box<Kubeadm>,
}

impl Kubernetes {
    /// The version that a run tries first, unless that is the default. If the run `upgrades`, this
    /// is the new version.
    pub fn first_choice(&self, upgrades: bool) -> Option<KubernetesVersion> {
        let candidates = self
            .kubeadm
            .versions
            .candidates(self.version.as_ref(), upgrades);
        candidates.first().or(self.version.as_ref()).cloned()
    }

    /// Whether the cluster has kube-proxy. Some network plugins do its job.
    pub fn kube_proxy(&self) -> bool {
        self.kubeadm.cluster["proxy"]["disabled"] != true
    }
}

/// The settings of the balancer.
#[derive(Debug, Clone)]
pub struct LoadBalancer {
    /// HAProxy's settings, by the names of the template's variables.
    pub settings: minijinja::Value,
    /// HAProxy or nginx. Without one, the virtual address leads straight to an API server.
    pub program: Option<Service>,
    /// The user's configuration template for that program.
    pub file: Option<Arc<Source>>,
    /// The user's keepalived templates: one file for all balancers, or one for each.
    pub keepalived: Vec<KeepalivedFile>,
    /// Whether each worker has its own balancer, and each master uses its own API server.
    pub on_workers: bool,
    /// The program of kube-vip on this host, if that takes the place of HAProxy and keepalived.
    pub kube_vip: Option<PathBuf>,
}

impl LoadBalancer {
    /// Whether the masters run keepalived without a proxy.
    pub fn is_keepalived_alone(&self) -> bool {
        self.program.is_none() && !self.keepalived.is_empty()
    }

    /// All files of the user.
    pub fn files(&self) -> impl Iterator<Item = &Arc<Source>> {
        let keepalived = self.keepalived.iter();
        let keepalived = keepalived.flat_map(|it| [&it.file].into_iter().chain(&it.scripts));
        self.file.iter().chain(keepalived)
    }
}

/// A configuration of keepalived.
#[derive(Debug, Clone)]
pub struct KeepalivedFile {
    /// The file.
    pub file: Arc<Source>,
    /// The scripts beside it that it names.
    pub scripts: Vec<Arc<Source>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relocation_keeps_the_host_part() {
        for (ip, net, moved) in [
            ("172.27.11.10", "10.0.5.0/24", "10.0.5.10"),
            ("172.27.11.200", "10.1.0.0/16", "10.1.11.200"),
            ("172.27.11.13", "10.0.0.8/29", "10.0.0.13"),
        ] {
            assert_eq!(
                relocate(ip.parse().unwrap(), net.parse().unwrap()).to_string(),
                moved
            );
        }
    }
}
