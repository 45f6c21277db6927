//! One machine: its name, its role and its state.

use std::fmt;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::named::named;

/// The name of a machine and of its node: a lower-case DNS label.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MachineName(pub String);

impl MachineName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Joins names with commas.
    pub fn list(names: &[Self]) -> String {
        names
            .iter()
            .map(Self::as_str)
            .collect::<Vec<_>>()
            .join(", ")
    }
}

impl fmt::Display for MachineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// One machine of a topology.
#[derive(Debug, Clone)]
pub struct Machine {
    /// Its name, which is also the name of its node.
    pub name: MachineName,
    /// What it does in the cluster.
    pub role: Role,
    /// Its address on the private network.
    pub ip: Ipv4Addr,
    /// Its memory in bytes.
    pub memory: u64,
    /// Its number of CPUs.
    pub cpus: u32,
    /// The labels of its node, each as `KEY=VALUE`.
    pub labels: Vec<String>,
    /// The taints of its node, each as `KEY=VALUE:EFFECT` or `KEY:EFFECT`.
    pub taints: Vec<String>,
}

named! {
    /// The role of a machine.
    #[derive(Hash)]
    pub enum Role {
        /// HAProxy or nginx in front of the API servers.
        Balancer = "balancer",
        /// A control plane node, with an etcd member unless etcd has its own machines.
        Master = "master",
        /// Only an etcd member. Not a node of the cluster.
        Etcd = "etcd",
        /// A node without a control plane.
        Worker = "worker",
    }
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 4] = [Self::Balancer, Self::Master, Self::Etcd, Self::Worker];

    /// What several machines with this role are called.
    pub fn plural(self) -> &'static str {
        match self {
            Self::Balancer => "balancers",
            Self::Master => "masters",
            Self::Etcd => "etcd machines",
            Self::Worker => "workers",
        }
    }
}

/// The roles of the machines that run etcd and the balancers. Without machines of their own, both
/// run on the masters.
#[derive(Debug, Clone, Copy)]
pub struct Roles {
    /// The role of the machines with an etcd member.
    pub etcd: Role,
    /// The role of the machines with a balancer.
    pub balancer: Role,
}

impl Roles {
    /// `exists` says whether the cluster has a machine with a role.
    pub fn new(exists: impl Fn(Role) -> bool, balancers_on_workers: bool) -> Self {
        let or_master = |role| if exists(role) { role } else { Role::Master };
        Self {
            etcd: or_master(Role::Etcd),
            balancer: match balancers_on_workers {
                true => Role::Worker,
                false => or_master(Role::Balancer),
            },
        }
    }
}

named! {
    /// The state of a machine.
    pub enum State {
        /// It runs.
        Running = "running",
        /// It is off.
        Stopped = "stopped",
        /// It is frozen.
        Paused = "paused",
        /// It does not exist.
        Absent = "absent",
    }
}
