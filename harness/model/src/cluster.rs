//! [`Cluster`], the value that the builder or a cluster file hands to the tester.

use std::any::Any;
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use ipnet::Ipv4Net;

use crate::named::named;
use crate::{Attachment, Layout, Machine, MachineName, NetworkPlugin, Role, Roles, Workload};

/// The network of a topology that names none. If it is in use, the machines move to another one.
pub const DEFAULT_NETWORK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(172, 27, 11, 0), 24);

/// The usual port of API servers.
pub const API_PORT: u16 = 6443;

/// The size in bytes of the separate file system for etcd's data, which machines get if a step
/// fills it. It has room for a database and several write-ahead logs of 64 MB.
pub const ETCD_DISK: u64 = 512 << 20;

/// How often a kubelet renews its node Lease by default.
pub const DEFAULT_LEASE_PERIOD: Duration = Duration::from_secs(10);

/// Everything that the tester knows about the cluster under test.
///
/// The builder plans one from a topology before any machine exists, and a cluster file describes an
/// existing one. The library's `quorate::Cluster` is a different type: a test's handle to a run.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Its name in reports.
    pub name: String,
    /// The private network that all machines share.
    pub network: Ipv4Net,
    /// Whether the machines may still move to another network, because nothing depends on their
    /// addresses yet.
    pub any_network: bool,
    /// The machines in the order of the file, with at least one master.
    pub machines: IndexMap<MachineName, Machine>,
    /// Where Kubernetes keeps its services and files.
    pub layout: &'static Layout,
    /// The port of the API servers.
    pub api_port: u16,
    /// The address of the API, if it moves between machines.
    pub virtual_ip: Option<Ipv4Addr>,
    /// What runs in front of the API servers, if known.
    pub balancer: Option<BalancerKind>,
    /// What connects the pods, if known.
    pub network_plugin: Option<NetworkPlugin>,
    /// The network of the pods, if known.
    pub pod_subnet: Option<Ipv4Net>,
    /// How often each kubelet renews its node Lease.
    pub lease_period: Duration,
    /// How long kubelet delays the shutdown of its machine to stop the pods, if it is known to.
    pub shutdown_grace: Option<Duration>,
    /// The workload that all scenarios on this cluster share. Empty for an existing cluster.
    pub workload: Workload,
    /// Whether the cluster exists only for testing, so that Quorate may change and read anything
    /// in it. Only the builder sets this.
    pub disposable: bool,
    /// How the runner gets the cluster.
    pub origin: Origin,
}

/// How the runner gets a cluster.
#[derive(Debug, Clone)]
pub enum Origin {
    /// The builder creates it.
    Built(Arc<dyn OpaqueRecipe>),
    /// It already exists.
    Existing(Attachment),
}

/// The builder's instructions for creating a cluster. Only the builder knows the concrete type, so
/// the tester cannot depend on them.
pub trait OpaqueRecipe: Any + Debug + Send + Sync {}

/// What runs in front of the API servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BalancerKind {
    /// HAProxy or nginx, shared by all nodes.
    Proxy,
    /// HAProxy or nginx on each worker. Each master uses its own API server.
    ProxyOnWorkers,
    /// kube-vip on the masters.
    KubeVip,
    /// keepalived on the masters, without a proxy.
    Keepalived,
}

impl Cluster {
    /// Creates a cluster that is not disposable, has kubeadm's layout and defaults, and is otherwise
    /// unknown.
    pub fn new(
        name: String,
        network: Ipv4Net,
        machines: IndexMap<MachineName, Machine>,
        origin: Origin,
    ) -> Self {
        Self {
            name,
            network,
            any_network: false,
            machines,
            layout: Layout::KUBEADM,
            api_port: API_PORT,
            virtual_ip: None,
            balancer: None,
            network_plugin: None,
            pod_subnet: None,
            lease_period: DEFAULT_LEASE_PERIOD,
            shutdown_grace: None,
            workload: Workload::default(),
            disposable: false,
            origin,
        }
    }

    /// Moves all machines to another network of the same size, where they stay.
    pub fn move_to(&mut self, network: Ipv4Net) {
        self.network = network;
        self.any_network = false;
        let addresses = self.machines.values_mut().map(|machine| &mut machine.ip);
        for address in addresses.chain(&mut self.virtual_ip) {
            *address = relocate(*address, network);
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
        self.balancer == Some(BalancerKind::ProxyOnWorkers)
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

    /// The machines that can have the virtual address. If the kind of load balancer is unknown,
    /// masters may have it although there are balancers.
    pub fn address_candidates(&self) -> impl Iterator<Item = &Machine> {
        let can_have =
            |role| role == self.roles().balancer || role == Role::Master && self.balancer.is_none();
        self.machines
            .values()
            .filter(move |machine| can_have(machine.role))
    }

    /// The machines that run the pods of a DaemonSet.
    pub fn placed(&self, pods: Placement) -> impl Iterator<Item = &Machine> {
        self.nodes()
            .filter(move |machine| pods == Placement::OnePerNode || machine.role == Role::Master)
    }

    /// The address of this host on the private network. With every provider, it is the first one.
    pub fn host_address(&self) -> Ipv4Addr {
        self.network.hosts().next().unwrap_or(self.network.addr())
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
        if let Origin::Existing(attachment) = &self.origin {
            Some(attachment)
        } else {
            None
        }
    }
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
