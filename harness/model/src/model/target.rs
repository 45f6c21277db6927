//! Which machines a step acts on.

use std::fmt;

use super::named::named;
use super::{MachineName, Role, Roles};

/// The machines that a step acts on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// These machines.
    Machines(Vec<MachineName>),
    /// Machines chosen when the step runs.
    Part {
        /// The part that the machine plays.
        part: Part,
        /// The workload, for [`Part::WorkerOf`].
        of: Option<String>,
        /// The name of the choice.
        name: Option<String>,
    },
    /// Machines that an earlier step chose: by the name of the choice, or the latest choice.
    Chosen(Option<String>),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Machines(machines) => f.write_str(&MachineName::list(machines)),
            Self::Part { part, of, name } => {
                f.write_str(part.as_str())?;
                of.iter().try_for_each(|of| write!(f, " {of}"))?;
                name.iter().try_for_each(|name| write!(f, " as {name}"))
            }
            Self::Chosen(None) => f.write_str("the chosen machines"),
            Self::Chosen(Some(name)) => f.write_str(name),
        }
    }
}

named! {
    /// A way to choose machines when a step runs. Only machines without an active fault are chosen. Choices that concern etcd are
    /// made among the etcd machines if the topology has any, and among the masters otherwise.
    #[derive(Hash)]
    pub enum Part {
        /// Any one master.
        OneMaster = "one-master",
        /// The masters in turn: the first time the first one, then the second, and so on.
        NextMaster = "next-master",
        /// Any one worker.
        OneWorker = "one-worker",
        /// The worker with the most pods of a workload.
        WorkerOf = "worker-of",
        /// As many as the cluster can lose without losing its quorum.
        Minority = "minority",
        /// More than half of the etcd members: without them there is no quorum.
        Majority = "majority",
        /// The machine of etcd's leader.
        EtcdLeader = "etcd-leader",
        /// Any machine with an etcd member that is not the leader.
        NotEtcdLeader = "not-etcd-leader",
        /// The master whose controller manager holds the lease.
        ControllerManagerLeader = "controller-manager-leader",
        /// The master whose scheduler holds the lease.
        SchedulerLeader = "scheduler-leader",
        /// The master with the most pods of the cluster's DNS.
        DnsMaster = "dns-master",
        /// The machine that has the virtual address.
        VipHolder = "vip-holder",
    }
}

impl Part {
    /// The role of the machines that it chooses from.
    pub fn role(self, roles: Roles) -> Role {
        match self {
            Self::Minority | Self::Majority | Self::EtcdLeader | Self::NotEtcdLeader => roles.etcd,
            Self::OneWorker | Self::WorkerOf => Role::Worker,
            Self::VipHolder => roles.balancer,
            _ => Role::Master,
        }
    }

    /// The choice with this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::WORDS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, part)| *part)
    }

    /// How many machines it chooses out of a number of candidates.
    pub fn size(self, candidates: usize) -> usize {
        match self {
            Self::Minority => candidates.saturating_sub(1) / 2,
            Self::Majority => candidates / 2 + 1,
            _ => candidates.min(1),
        }
    }
}
