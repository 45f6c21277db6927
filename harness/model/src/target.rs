//! Which machines a step acts on.

use std::fmt;

use crate::named::named;
use crate::{Cluster, MachineName, PodSelector, Role, Roles};

/// The machines that a step acts on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// These machines.
    Machines(Vec<MachineName>),
    /// Machines chosen when the step runs.
    Selector {
        /// The part that the machine plays.
        rule: SelectorRule,
        /// What the choice is about, if it needs that.
        of: Option<SelectorArgument>,
        /// The name of the choice.
        name: Option<String>,
    },
    /// Machines that an earlier step chose: by the name of the choice, or the latest choice.
    Chosen(Option<String>),
    /// A group without the machines of an earlier choice. This is no new choice.
    Except(Except),
}

/// What a choice is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SelectorArgument {
    /// The workload of [`SelectorRule::WorkerOf`].
    Workload(String),
    /// The pods of [`SelectorRule::NodeOf`], except those that are paused or wait for a restart.
    Pods(PodSelector),
    /// The pods of a fault that does not say `on`. These may also be paused or wait for a restart.
    PodsOfFault(PodSelector),
    /// The pods of a fault that hits only one of them. One of their nodes is chosen at random.
    OnePod(PodSelector),
    /// A command that prints the pods or nodes of [`SelectorRule::NodeOf`].
    Command(String),
    /// The Lease of [`SelectorRule::HolderOf`]: `NAME`, or `NAMESPACE/NAME` outside of `default`.
    Lease(String),
    /// The machines of [`SelectorRule::Except`].
    Rest(Except),
}

/// A group without some of its machines: `workers except primary`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Except {
    /// The name of the group.
    pub group: String,
    /// All machines of the group.
    pub machines: Vec<MachineName>,
    /// What is left out.
    pub without: Box<Target>,
}

impl Except {
    /// The machines of the group that are not among these.
    pub fn rest(&self, without: &[&str]) -> impl Iterator<Item = &MachineName> {
        let machines = self.machines.iter();
        machines.filter(move |machine| !without.contains(&machine.as_str()))
    }
}

impl fmt::Display for Except {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} except {}", self.group, self.without)
    }
}

impl Target {
    /// Whether it is a new choice that is made at random.
    pub fn is_random(&self) -> bool {
        use SelectorRule::{Majority, Minority, NotEtcdLeader, OneMaster, OneWorker};
        matches!(
            self,
            Self::Selector {
                rule: OneMaster | OneWorker | Minority | Majority | NotEtcdLeader,
                ..
            }
        )
    }

    /// The machines that it can select, unless that depends on an earlier choice alone.
    pub fn candidates(&self, cluster: &Cluster) -> Option<Vec<MachineName>> {
        match self {
            Self::Machines(machines)
            | Self::Except(Except { machines, .. })
            | Self::Selector {
                of: Some(SelectorArgument::Rest(Except { machines, .. })),
                ..
            } => Some(machines.clone()),
            Self::Selector { rule, .. } => {
                let roles = rule.roles(cluster.roles());
                let all = cluster.machines.values();
                let meant = all.filter(|machine| roles.contains(&machine.role));
                Some(meant.map(|machine| machine.name.clone()).collect())
            }
            Self::Chosen(_) => None,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Machines(machines) => f.write_str(&MachineName::list(machines)),
            Self::Selector { rule, of, name } => {
                match of {
                    None => write!(f, "{rule}"),
                    Some(SelectorArgument::Workload(of) | SelectorArgument::Lease(of)) => {
                        write!(f, "{rule} {of}")
                    }
                    Some(
                        SelectorArgument::Pods(pods)
                        | SelectorArgument::PodsOfFault(pods)
                        | SelectorArgument::OnePod(pods),
                    ) => {
                        write!(f, "{rule} {pods}")
                    }
                    Some(SelectorArgument::Command(command)) => write!(f, "{rule} $({command})"),
                    Some(SelectorArgument::Rest(rest)) => write!(f, "{rest}"),
                }?;
                name.iter().try_for_each(|name| write!(f, " as {name}"))
            }
            Self::Chosen(None) => f.write_str("the chosen machines"),
            Self::Chosen(Some(name)) => f.write_str(name),
            Self::Except(rest) => write!(f, "{rest}"),
        }
    }
}

named! {
    /// A way to choose machines when a step runs. Random choices skip machines with an active fault. Choices that concern etcd are
    /// made among the etcd machines if the topology has any, and among the masters otherwise.
    #[derive(Hash)]
    pub enum SelectorRule {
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
        /// The node with the most pods of the cluster's DNS: a master, unless they have moved.
        DnsMaster = "dns-master",
        /// The machine that has the virtual address.
        VipHolder = "vip-holder",
        /// The nodes of the running pods with some labels.
        NodeOf = "node-of",
        /// The node of the holder of a Lease.
        HolderOf = "holder-of",
        /// A group without some of its machines.
        Except = "except",
    }
}

impl SelectorRule {
    /// The roles of the machines that it chooses from.
    pub fn roles(self, roles: Roles) -> Vec<Role> {
        match self {
            Self::Minority | Self::Majority | Self::EtcdLeader | Self::NotEtcdLeader => {
                vec![roles.etcd]
            }
            Self::OneWorker | Self::WorkerOf => vec![Role::Worker],
            Self::VipHolder => vec![roles.balancer],
            Self::NodeOf | Self::HolderOf | Self::DnsMaster => vec![Role::Master, Role::Worker],
            Self::Except => Role::ALL.into(),
            _ => vec![Role::Master],
        }
    }

    /// The machines that it chooses from, for messages: `masters and workers`.
    pub fn among(self, roles: Roles) -> String {
        let roles: Vec<_> = self.roles(roles).iter().map(|role| role.plural()).collect();
        roles.join(" and ")
    }

    /// The choice with this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::KEYWORDS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, rule)| *rule)
    }

    /// How many machines it chooses at least, out of a number of candidates.
    pub fn size(self, candidates: usize) -> usize {
        match self {
            Self::Minority => candidates.saturating_sub(1) / 2,
            Self::Majority => candidates / 2 + 1,
            _ => candidates.min(1),
        }
    }
}
