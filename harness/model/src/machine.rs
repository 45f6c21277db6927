//! Machines, with their roles and power states.

use std::net::Ipv4Addr;

use crate::MachineName;
use crate::named::named;

/// A machine in a cluster.
#[derive(Debug, Clone)]
pub struct Machine {
    /// The name of the machine.
    pub name: MachineName,
    /// The name of the machine's node, if the cluster file gives one.
    pub node: Option<String>,
    /// The machine's host name, if the cluster file gives one. Lease holders use the host name.
    pub hostname: Option<String>,
    /// The machine's role in the cluster.
    pub role: Role,
    /// Whether the machine is a master that is not a Kubernetes node, such as a k0s controller.
    pub lacks_kubelet: bool,
    /// The address on the private network.
    pub ip: Ipv4Addr,
    /// The memory in bytes. Zero in an existing cluster.
    pub memory: u64,
    /// The number of CPUs. Zero in an existing cluster.
    pub cpus: u32,
    /// The node labels, each as `KEY=VALUE`.
    pub labels: Vec<String>,
    /// The node taints, each as `KEY=VALUE:EFFECT` or `KEY:EFFECT`.
    pub taints: Vec<String>,
}

impl Machine {
    /// Creates a machine that is named like its node, and has no known size, labels or taints.
    pub fn new(name: MachineName, role: Role, ip: Ipv4Addr) -> Self {
        Self {
            name,
            node: None,
            hostname: None,
            role,
            lacks_kubelet: false,
            ip,
            memory: 0,
            cpus: 0,
            labels: Vec::new(),
            taints: Vec::new(),
        }
    }

    /// Returns true if the machine belongs to the group that `roles` make up.
    pub fn is_among(&self, roles: &[Role]) -> bool {
        roles.contains(&self.role) && !(self.lacks_kubelet && Role::are_nodes(roles))
    }

    /// The name of the machine's node, which defaults to the machine's name.
    pub fn node_name(&self) -> &str {
        self.node.as_deref().unwrap_or(&self.name)
    }
}

named! {
    /// The role of a machine.
    #[derive(Hash)]
    pub enum Role {
        /// HAProxy or nginx in front of the API servers.
        Balancer = "balancer",
        /// A control plane node. Also runs an etcd member, unless etcd has dedicated machines.
        Master = "master",
        /// A dedicated etcd machine, which is not a Kubernetes node.
        Etcd = "etcd",
        /// A node that runs no control plane components.
        Worker = "worker",
    }
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 4] = [Self::Balancer, Self::Master, Self::Etcd, Self::Worker];

    /// Returns true if a group with these roles stands for the machines that run a kubelet, rather
    /// than for the control plane or for all machines.
    pub fn are_nodes(roles: &[Self]) -> bool {
        roles.contains(&Self::Worker) && !roles.contains(&Self::Balancer)
    }

    /// Returns the plural name of the role, for messages.
    pub fn plural(self) -> &'static str {
        match self {
            Self::Balancer => "balancers",
            Self::Master => "masters",
            Self::Etcd => "etcd machines",
            Self::Worker => "workers",
        }
    }
}

/// The roles of the machines that run etcd and the load balancers. Both default to the masters.
#[derive(Debug, Clone, Copy)]
pub struct Roles {
    /// The role of the machines that run an etcd member.
    pub etcd: Role,
    /// The role of the machines that run a load balancer.
    pub balancer: Role,
}

impl Roles {
    /// Derives the roles. `exists` returns whether the cluster has a machine with a given role.
    pub fn new(exists: impl Fn(Role) -> bool, balancers_on_workers: bool) -> Self {
        let or_master = |role| if exists(role) { role } else { Role::Master };
        Self {
            etcd: or_master(Role::Etcd),
            balancer: if balancers_on_workers {
                Role::Worker
            } else {
                or_master(Role::Balancer)
            },
        }
    }
}

named! {
    /// The power state of a machine.
    pub enum State {
        /// The machine is running.
        Running = "running",
        /// The machine is powered off.
        Stopped = "stopped",
        /// The machine is frozen.
        Paused = "paused",
        /// The machine does not exist.
        Absent = "absent",
    }
}
