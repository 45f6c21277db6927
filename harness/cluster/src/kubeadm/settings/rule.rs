//! What can happen to a setting, and the rules that both fields and flags follow.

use ipnet::Ipv4Net;
use quorate_model::{KubernetesVersion, Program, exceeds, quantity};

use super::address;

/// What the topology says that decides about a setting.
#[derive(Debug)]
pub(crate) struct RuleContext {
    /// The network of the machines.
    pub(crate) network: Ipv4Net,
    /// The memory in bytes and the CPUs of each node.
    pub(crate) nodes: Vec<(u64, u32)>,
    /// The version that the topology or the command line chooses.
    pub(crate) version: Option<KubernetesVersion>,
    /// Whether the topology has a `pod-subnet` of its own.
    pub(crate) has_pod_subnet: bool,
    /// Whether Services need kube-proxy with the topology's network plugin.
    pub(crate) needs_proxy: bool,
}

/// What happens to a setting.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// It is taken, or refused if it contains the address of another machine.
    Take,
    /// It is taken. It may look like an address, but nothing connects to it.
    TakeName,
    /// It is taken on virtual machines. Containers need a value of their own.
    TakeUnlessContainer,
    /// It gets this value.
    Change(String),
    /// The cluster has this instead.
    Replace(&'static str),
    /// It is left out for this reason.
    LeaveOut(&'static str),
    /// Its program does not know it.
    Unknown,
}

/// A part of a document that has several settings, or one that means more to Quorate than a value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Section {
    /// A mapping of more fields.
    Fields,
    Flags(Program),
    Volumes,
    Variables,
    Patches,
    SkippedPhases,
    PodSubnet,
    ServiceSubnet,
    KubernetesVersion,
    EtcdVersion,
}

pub(super) const OWN_ADDRESS: Rule = Rule::Replace("the address of each machine");
pub(super) const OWN_NAME: Rule = Rule::Replace("the name of each machine");
pub(super) const OWN_CERTIFICATES: Rule = Rule::Replace("the certificates of the new cluster");
pub(super) const OWN_ETCD: Rule = Rule::Replace("the etcd members of the topology");
pub(super) const OWN_IMAGES: Rule = Rule::Replace("the images that Quorate builds");
pub(super) const OWN_RUNTIME: Rule = Rule::Replace("the containerd of the machines");
pub(super) const OWN_CGROUPS: Rule = Rule::Replace("the cgroups of the machines");
pub(super) const OWN_DNS: Rule = Rule::Replace("what kubeadm derives from `networking`");
pub(super) const OWN_RESOLVER: Rule = Rule::Replace("the resolv.conf of the machines");
pub(super) const DEFAULT: Rule = Rule::Replace("kubeadm's default, which Quorate relies on");
pub(super) const NO_CLOUD: Rule = Rule::LeaveOut("the machines are not in your cloud");
pub(super) const OUTSIDE: Rule = Rule::LeaveOut("it would contact a server outside the cluster");
pub(super) const HARDWARE: Rule = Rule::LeaveOut("it depends on your hardware or kernel");
pub(super) const NO_APPROVER: Rule = Rule::LeaveOut("nobody would approve the certificates");
pub(super) const TAINTS: Rule = Rule::LeaveOut("machines get their `taints` from the topology");
pub(super) const SHARED_DISK: Rule = Rule::LeaveOut("the machines may share the disk of the host");

impl Rule {
    /// Takes the setting if the condition holds, and otherwise follows this rule.
    pub(super) fn unless(self, is_fine: bool) -> Self {
        if is_fine { Self::Take } else { self }
    }
}

/// The rule for an address that a program listens on.
pub(super) fn listening(value: &str) -> Rule {
    DEFAULT.unless(address::of_another_machine(value).is_none())
}

impl RuleContext {
    /// The rule for an amount of a resource that pods cannot use, such as `500Mi` of `memory`.
    pub(super) fn reservation(&self, resource: &str, amount: &str) -> Rule {
        let nodes = self.nodes.iter();
        #[allow(clippy::cast_precision_loss, reason = "the limit is a rough one")]
        let smallest = match resource {
            "memory" | "memory.available" => nodes.map(|node| node.0).min().map(|it| it as f64),
            "cpu" => nodes.map(|node| node.1).min().map(f64::from),
            "pid" | "pid.available" => return Rule::Take,
            _ => return SHARED_DISK,
        };
        let fits = |all| quantity(amount, all).is_none_or(|amount| amount <= all / 4.0);
        Rule::LeaveOut("it is more than a quarter of the smallest node")
            .unless(smallest.is_none_or(fits))
    }

    /// Whether a pod asks for more of a resource than any node has.
    pub(super) fn lacks(&self, resource: &str, amount: &str) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.all(|(memory, cpus)| exceeds(resource, amount, *memory, *cpus))
    }
}
