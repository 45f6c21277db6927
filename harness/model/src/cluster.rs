//! [`Cluster`], the description of the cluster under test.
//!
//! This type is the boundary between the two halves of Quorate: the *builder*, which creates
//! clusters, and the *tester*, which runs scenarios against them.

use std::any::Any;
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use ipnet::Ipv4Net;

use crate::named::named;
use crate::{
    Attachment, Layout, Machine, MachineAccess, MachineName, NetworkPlugin, PowerCommands, Role,
    Roles, Workload,
};

/// The host name with which clients address the cluster's virtual IP.
pub const VIRTUAL_IP: &str = "virtual-ip";

/// The default private network. If it is already in use, the machines move to another one.
pub const DEFAULT_NETWORK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(172, 27, 11, 0), 24);

/// The network of an existing cluster whose machines share none. It contains no machine's address.
pub const NO_NETWORK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::UNSPECIFIED, 32);

/// The default port of the API servers.
pub const API_PORT: u16 = 6443;

/// The size in bytes of the separate file system that etcd gets if a step fills its disk. This fits
/// a database and several 64 MB write-ahead logs.
pub const ETCD_DISK: u64 = 512 << 20;

/// The default interval at which a kubelet renews its node Lease.
pub const DEFAULT_LEASE_PERIOD: Duration = Duration::from_secs(10);

/// Everything that the tester knows about the cluster under test.
///
/// The builder plans a `Cluster` from a topology before any machine exists. For an existing
/// cluster, the value is read from a cluster file, and facts that the file omits are `None`.
///
/// Not to be confused with the library's `quorate::Cluster`, which is a test's handle to a run.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// The name shown in reports.
    pub name: String,
    /// The private network that all machines share, or [`NO_NETWORK`].
    pub network: Ipv4Net,
    /// Whether the machines can still move to another network, because nothing uses their
    /// addresses.
    pub any_network: bool,
    /// The machines, in file order. Only an existing cluster may list no master.
    pub machines: IndexMap<MachineName, Machine>,
    /// The locations of the Kubernetes services and files.
    pub layout: &'static Layout,
    /// The port of the API servers.
    pub api_port: u16,
    /// The virtual IP of the API, if the API address moves between machines.
    pub virtual_ip: Option<Ipv4Addr>,
    /// The part of the private network that is reserved for LoadBalancer Services, if any.
    pub service_addresses: Option<Ipv4Net>,
    /// The kind of load balancer in front of the API servers, if known.
    pub balancer: Option<BalancerKind>,
    /// The pod network plugin, if known.
    pub network_plugin: Option<NetworkPlugin>,
    /// The pod CIDR, if known.
    pub pod_subnet: Option<Ipv4Net>,
    /// The interval at which each kubelet renews its node Lease.
    pub lease_period: Duration,
    /// The kubelet's graceful node shutdown period, if known to be configured.
    pub shutdown_grace: Option<Duration>,
    /// The workload that all scenarios on this cluster share. Empty for an existing cluster.
    pub workload: Workload,
    /// Whether the cluster exists only for testing, in which case Quorate may read and modify
    /// anything in it. Only the builder sets this.
    pub disposable: bool,
    /// Whether the runner must build the cluster or attach to it.
    pub origin: Origin,
}

/// The source of a cluster.
#[derive(Debug, Clone)]
pub enum Origin {
    /// The builder creates the cluster from this recipe.
    Built(Arc<dyn OpaqueRecipe>),
    /// The cluster already exists.
    Existing(Box<Attachment>),
}

/// The builder's instructions for creating a cluster. Only the builder knows the concrete type,
/// which keeps the tester independent of it.
pub trait OpaqueRecipe: Any + Debug + Send + Sync {}

/// The kind of load balancer in front of the API servers.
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
    /// Creates a non-disposable cluster with kubeadm's layout and defaults. Optional facts are
    /// `None`.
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
            service_addresses: None,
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

    /// Moves all machines, the virtual IP and the Services' addresses to another network of the same
    /// size, and pins them there.
    pub fn move_to(&mut self, network: Ipv4Net) {
        self.network = network;
        self.any_network = false;
        let addresses = self.machines.values_mut().map(|machine| &mut machine.ip);
        for address in addresses.chain(&mut self.virtual_ip) {
            *address = relocate(*address, network);
        }
        if let Some(range) = &mut self.service_addresses {
            *range = Ipv4Net::new_assert(relocate(range.addr(), network), range.prefix_len());
        }
    }

    /// Returns whether the host may probe `address`. A cluster that Quorate built has addresses only
    /// in its own network, so any other address belongs to someone else.
    pub fn may_probe(&self, address: IpAddr) -> bool {
        let is_inside = matches!(address, IpAddr::V4(address) if self.network.contains(&address));
        !self.disposable || is_inside || address.is_loopback()
    }

    /// Returns the total memory of all machines, in bytes.
    pub fn memory(&self) -> u64 {
        self.machines.values().map(|machine| machine.memory).sum()
    }

    /// Returns the machines with `role`, in file order.
    pub fn of_role(&self, role: Role) -> impl Iterator<Item = &Machine> {
        self.machines
            .values()
            .filter(move |machine| machine.role == role)
    }

    /// Returns the masters, in file order. The first master initializes the cluster.
    pub fn masters(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(Role::Master)
    }

    /// Returns the machines that run an etcd member, in file order.
    pub fn members(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(self.roles().etcd)
    }

    /// Returns the roles of the machines that run etcd and the load balancers.
    pub fn roles(&self) -> Roles {
        let exists = |role| self.of_role(role).next().is_some();
        Roles::new(exists, self.has_local_balancers())
    }

    /// Returns true if every node reaches the API at localhost, workers through a local load
    /// balancer.
    pub fn has_local_balancers(&self) -> bool {
        self.balancer == Some(BalancerKind::ProxyOnWorkers)
    }

    /// Returns true if etcd runs on dedicated machines.
    pub fn external_etcd(&self) -> bool {
        self.of_role(Role::Etcd).next().is_some()
    }

    /// Returns the masters and workers that are Kubernetes nodes, in file order.
    pub fn nodes(&self) -> impl Iterator<Item = &Machine> {
        self.machines
            .values()
            .filter(|machine| machine.is_among(&[Role::Master, Role::Worker]))
    }

    /// Returns the machines that can hold the virtual IP. If the kind of load balancer is unknown,
    /// this includes the masters even when there are dedicated load balancer machines.
    pub fn address_candidates(&self) -> impl Iterator<Item = &Machine> {
        let can_hold =
            |role| role == self.roles().balancer || role == Role::Master && self.balancer.is_none();
        self.machines
            .values()
            .filter(move |machine| can_hold(machine.role))
    }

    /// Returns the machines that run a pod of a DaemonSet with the given placement.
    pub fn placed(&self, pods: Placement) -> impl Iterator<Item = &Machine> {
        self.nodes()
            .filter(move |machine| pods == Placement::OnePerNode || machine.role == Role::Master)
    }

    /// Returns the host's address on the private network. Every provider uses the first address.
    pub fn host_address(&self) -> Ipv4Addr {
        self.network.hosts().next().unwrap_or(self.network.addr())
    }

    /// Resolves the host name in an application address to a machine. `one-master` is the first
    /// master.
    pub fn machine_at(&self, host: &str) -> Option<&Machine> {
        let named = self.machines.get(host);
        if named.is_none() && host == "one-master" {
            return self.masters().next();
        }
        named
    }

    /// Returns the address for which `host` stands, if it names a machine or the virtual IP.
    pub fn address_of(&self, host: &str) -> Option<Ipv4Addr> {
        match self.machine_at(host) {
            Some(machine) => Some(machine.ip),
            None => self.virtual_ip.filter(|_| host == VIRTUAL_IP),
        }
    }

    /// Returns the machines that run a load balancer and share the virtual IP, if any. Depending on
    /// the topology, these are dedicated machines, masters or workers.
    pub fn balancers(&self) -> impl Iterator<Item = &Machine> {
        self.of_role(self.roles().balancer)
    }

    /// Returns the master that clients connect to directly, if the API URL bypasses load balancing.
    pub fn sole_api(&self) -> Option<&Machine> {
        let api = self.attachment()?.api.as_ref()?;
        self.masters().find(|master| {
            api.split(['/', ':'])
                .any(|part| part.parse() == Ok(master.ip))
        })
    }

    /// Returns the network that all machines share, if there is one.
    pub fn shared_network(&self) -> Option<Ipv4Net> {
        Some(self.network).filter(|network| *network != NO_NETWORK)
    }

    /// Returns true if Quorate can log in to the machine.
    pub fn has_ssh(&self, machine: &MachineName) -> bool {
        self.access_to(machine)
            .is_none_or(|access| access.login.is_some())
    }

    /// Returns the machines that Quorate cannot log in to.
    pub fn without_ssh(&self) -> impl Iterator<Item = &MachineName> {
        self.machines.keys().filter(|name| !self.has_ssh(name))
    }

    /// Returns the user's commands for the machine's power, if they are what controls it.
    pub fn power_commands(&self, machine: &MachineName) -> Option<&PowerCommands> {
        self.access_to(machine)?.power.as_ref()
    }

    /// Returns true if Quorate can query etcd's members. It reads their keys over SSH.
    pub fn observes_etcd(&self) -> bool {
        self.layout.is_known()
            && self.members().next().is_some()
            && self.members().all(|member| self.has_ssh(&member.name))
    }

    fn access_to(&self, machine: &MachineName) -> Option<&MachineAccess> {
        self.attachment()?.handles.get(machine)
    }

    /// Returns the connection details if this is an existing cluster.
    pub fn attachment(&self) -> Option<&Attachment> {
        if let Origin::Existing(attachment) = &self.origin {
            Some(attachment)
        } else {
            None
        }
    }
}

/// Replaces the network part of `ip` with that of `net`, keeping the host part.
pub fn relocate(ip: Ipv4Addr, net: Ipv4Net) -> Ipv4Addr {
    Ipv4Addr::from_bits((ip.to_bits() & net.hostmask().to_bits()) | net.network().to_bits())
}

named! {
    /// The set of machines on which a DaemonSet runs.
    pub enum Placement {
        /// One pod on every master.
        OnePerMaster = "one-per-master",
        /// One pod on every node.
        OnePerNode = "one-per-node",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relocate_keeps_host_part() {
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
