//! Targets, which specify the machines that a step acts on.
//!
//! A target is either a fixed list of machines or a *selector*, such as `etcd-leader`, that is
//! resolved when the step runs. The machines that a selector resolves to are its *selection*.

use std::fmt;

use crate::named::named;
use crate::{Cluster, EntryPoint, MachineName, PodSelector, Role, Roles};

/// The machines that a step acts on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepTarget {
    /// A fixed list of machines.
    Machines(Vec<MachineName>),
    /// A selector that is resolved when the step runs, such as `node-of app=db as primary`.
    Selector {
        /// The rule that picks the machines.
        rule: SelectorRule,
        /// The rule's argument, if it takes one.
        of: Option<SelectorArgument>,
        /// The name given to the selection with `as`.
        name: Option<String>,
    },
    /// An earlier selection, by name. `None` refers to the latest selection.
    Chosen(Option<String>),
    /// A group minus the machines of an earlier selection. This does not create a new selection.
    Except(Except),
}

/// The argument of a selector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SelectorArgument {
    /// The workload of [`SelectorRule::WorkerOf`].
    Workload(String),
    /// The pods of [`SelectorRule::NodeOf`], except those that are paused or awaiting a restart.
    Pods(PodSelector),
    /// The pods of a fault that has no `on` key, including those that are paused or awaiting a
    /// restart.
    PodsOfFault(PodSelector),
    /// The pods of a fault that hits only one of them. One of their nodes is selected at random.
    OnePod(PodSelector),
    /// A command that prints the pods or nodes of [`SelectorRule::NodeOf`].
    Command(String),
    /// The Lease of [`SelectorRule::HolderOf`], as a [`crate::qualified_name`].
    Lease(String),
    /// The site whose address [`SelectorRule::HolderOf`] follows.
    Site(EntryPoint),
    /// The machines of [`SelectorRule::Except`].
    Rest(Except),
}

/// A group minus some of its machines, such as `workers except primary`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Except {
    /// The name of the group.
    pub group: String,
    /// The machines in the group.
    pub machines: Vec<MachineName>,
    /// The machines to exclude.
    pub without: Box<StepTarget>,
}

impl Except {
    /// Returns the machines of the group that are not in `without`.
    pub fn rest(&self, without: &[MachineName]) -> Vec<MachineName> {
        let rest = self.machines.iter().filter(|it| !without.contains(it));
        rest.cloned().collect()
    }
}

impl fmt::Display for Except {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} except {}", self.group, self.without)
    }
}

impl StepTarget {
    /// Returns true if the target is a selector that picks machines at random.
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

    /// Returns the machines that the target can resolve to, or `None` for an earlier selection.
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
                let eligible = all.filter(|machine| machine.is_among(&roles));
                Some(eligible.map(|machine| machine.name.clone()).collect())
            }
            Self::Chosen(_) => None,
        }
    }
}

impl fmt::Display for StepTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Machines(machines) => f.write_str(&machines.join(", ")),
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
                    Some(SelectorArgument::Site(entry)) => write!(f, "{rule} {entry}"),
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
    /// The rule by which a selector picks machines when its step runs.
    ///
    /// Random rules skip machines with an active fault. The etcd rules pick from the dedicated etcd
    /// machines if the topology has any, and from the masters otherwise.
    #[derive(Hash)]
    pub enum SelectorRule {
        /// A random master.
        OneMaster = "one-master",
        /// The next master in rotation, starting with the first.
        NextMaster = "next-master",
        /// The next worker in rotation.
        NextWorker = "next-worker",
        /// The next master or worker in rotation.
        NextNode = "next-node",
        /// The next machine of any role in rotation.
        NextMachine = "next-machine",
        /// A random worker.
        OneWorker = "one-worker",
        /// The worker with the most pods of a workload.
        WorkerOf = "worker-of",
        /// As many etcd members as the cluster can lose while keeping its quorum.
        Minority = "minority",
        /// More than half of the etcd members, so that losing them breaks the quorum.
        Majority = "majority",
        /// The machine of the etcd leader.
        EtcdLeader = "etcd-leader",
        /// The machine of a random etcd follower.
        NotEtcdLeader = "not-etcd-leader",
        /// The master that holds the kube-controller-manager Lease.
        ControllerManagerLeader = "controller-manager-leader",
        /// The master that holds the kube-scheduler Lease.
        SchedulerLeader = "scheduler-leader",
        /// The node with the most cluster DNS pods. This is a master unless the pods have moved.
        DnsMaster = "dns-master",
        /// The machine that holds the virtual IP.
        VipHolder = "vip-holder",
        /// The nodes of the running pods that match a label selector.
        NodeOf = "node-of",
        /// The node that runs the holder of a Lease, or that announces a site's address.
        HolderOf = "holder-of",
        /// A group minus some of its machines.
        Except = "except",
    }
}

impl SelectorRule {
    /// Returns the roles of the machines that the rule picks from.
    pub fn roles(self, roles: Roles) -> Vec<Role> {
        match self {
            Self::Minority | Self::Majority | Self::EtcdLeader | Self::NotEtcdLeader => {
                vec![roles.etcd]
            }
            Self::OneWorker | Self::NextWorker | Self::WorkerOf => vec![Role::Worker],
            Self::VipHolder => vec![roles.balancer],
            Self::NextNode | Self::NodeOf | Self::HolderOf | Self::DnsMaster => {
                vec![Role::Master, Role::Worker]
            }
            Self::NextMachine | Self::Except => Role::ALL.into(),
            _ => vec![Role::Master],
        }
    }

    /// Describes the eligible machines for a message, such as `masters and workers`.
    pub fn among(self, roles: Roles) -> String {
        let roles: Vec<_> = self.roles(roles).iter().map(|role| role.plural()).collect();
        roles.join(" and ")
    }

    /// Returns true if the rule picks each candidate in turn.
    pub fn rotates(self) -> bool {
        matches!(
            self,
            Self::NextMaster | Self::NextWorker | Self::NextNode | Self::NextMachine
        )
    }

    /// Looks up a rule by its keyword.
    pub fn of(name: &str) -> Option<Self> {
        Self::KEYWORDS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, rule)| *rule)
    }

    /// Returns the minimum number of machines that the rule picks out of `candidates`.
    pub fn size(self, candidates: usize) -> usize {
        match self {
            Self::Minority => candidates.saturating_sub(1) / 2,
            Self::Majority => candidates / 2 + 1,
            _ => candidates.min(1),
        }
    }
}
