//! Checks and invariants, and how they are judged. Recorded runs can be judged again: the result
//! depends only on the [`History`].
//!
//! Every check has a module with all that Quorate knows about it: how it is written in a scenario,
//! its words, what it needs, and how it is judged or tested. The lists of all checks are here: a
//! new one is a module, a variant of [`Check`], and its line in `KEYS` and in `Check::definition`.

mod api;
mod app;
mod certificates;
mod controllers;
mod daemonset;
mod definition;
mod dns;
mod etcd;
mod evidence;
pub(crate) mod invariant;
pub(crate) mod key;
mod kubelet;
mod lease;
mod limit;
mod nodes;
mod pods;
mod reach;
mod replicas;
mod stream;
mod virtual_address;
mod writes;
/// The names of watches and clients in events.
pub(crate) mod names {
    pub(crate) const NODES: &str = "nodes";
    pub(crate) const LEASES: &str = "node leases";
    pub(crate) const COMPONENT_LEASES: &str = "component leases";
    pub(crate) const DAEMON_SETS: &str = "daemonsets";
    pub(crate) const PODS: &str = "pods";
    pub(crate) const API: &str = "the API";
    pub(crate) const WRITES: &str = "writes to the API";
}

use std::fmt;

use crate::history::History;
pub use crate::model::Judgement;
pub(crate) use crate::model::{Doubt, Obstacle};
use crate::model::{MachineName, Target, Topology};
pub(crate) use api::ApiIs;
pub(crate) use certificates::CertificatesValid;
pub use daemonset::DaemonSet;
pub(crate) use daemonset::calico_check;
use definition::Definition;
pub(crate) use definition::{Facts, TestContext, Tested};
pub use etcd::EtcdIs;
pub(crate) use invariant::{Always, Share};
pub use invariant::{Invariant, Traffic};
use key::{Given, Key};
pub(crate) use lease::LeaseMoved;
pub(crate) use limit::TOLERANCE;
pub use limit::Violation;
pub use nodes::Node;
pub(crate) use reach::PodsConnected;
pub(crate) use replicas::{Replicas, Replicated};
pub(crate) use writes::WritesAre;

/// A statement about the cluster. It is true or false, or nobody could look: see [`Judgement`].
#[derive(Debug, Clone, PartialEq)]
pub enum Check {
    /// Nodes are in a state. To be Ready, they must have renewed their leases since the last fault
    /// on their machine.
    Node(Node),
    /// A DaemonSet has one Running and Ready pod on every machine of a kind, and no others.
    DaemonSet(DaemonSet),
    /// A Deployment or a StatefulSet has a number of Running and Ready pods on some machines, and
    /// no others.
    Replicas(Replicas),
    /// The etcd cluster is in a state.
    Etcd(EtcdIs),
    /// The API is in a state.
    Api(ApiIs),
    /// Exactly one machine has the virtual address of the API.
    VirtualAddressHeld,
    /// All API servers and etcd members serve certificates that stay valid.
    CertificatesValid(CertificatesValid),
    /// The writes through the balancer are in a state.
    Writes(WritesAre),
    /// The lease of a control plane component has moved to another machine since the latest fault.
    LeaseMoved(LeaseMoved),
    /// The controllers create Endpoints for a new Service.
    ControllersWorking,
    /// The pods of a DaemonSet on different machines reach each other over HTTP.
    PodsConnected(PodsConnected),
    /// Pods on every running node can look up the name of a Service.
    DnsResolves,
    /// Another check is false. Never nested.
    Not(Box<Check>),
}

/// The checks in the order of the reference. `not` is the last.
static KEYS: [&Key; 15] = [
    &nodes::ALL,
    &nodes::SOME,
    &daemonset::KEY,
    &replicas::DEPLOYMENT,
    &replicas::STATEFUL_SET,
    &etcd::KEY,
    &api::KEY,
    &virtual_address::KEY,
    &certificates::KEY,
    &writes::KEY,
    &lease::KEY,
    &controllers::KEY,
    &reach::KEY,
    &dns::KEY,
    &key::NOT,
];

impl Check {
    fn definition(&self) -> &dyn Definition {
        match self {
            Self::Node(check) => check,
            Self::DaemonSet(check) => check,
            Self::Replicas(check) => check,
            Self::Etcd(check) => check,
            Self::Api(check) => check,
            Self::VirtualAddressHeld => &virtual_address::Held,
            Self::CertificatesValid(check) => check,
            Self::Writes(check) => check,
            Self::LeaseMoved(check) => check,
            Self::ControllersWorking => &controllers::Working,
            Self::PodsConnected(check) => check,
            Self::DnsResolves => &dns::Resolves,
            Self::Not(check) => check.definition(),
        }
    }

    /// The check itself, without `not`.
    pub(crate) fn inner(&self) -> &Self {
        if let Self::Not(check) = self {
            check
        } else {
            self
        }
    }

    /// What it says and needs, without `not`.
    pub(crate) fn facts(&self) -> Facts<'_> {
        self.definition().facts()
    }

    /// Tests the cluster for this check, without `not`. Only for checks whose facts say
    /// `is_tested`.
    pub async fn test(&self, context: &TestContext<'_>) -> Tested {
        self.definition().test(context).await
    }

    /// Whether it is about machines that no step has chosen yet.
    pub(crate) fn awaits_choice(&self, topology: &Topology, history: &History) -> bool {
        targeted(self.facts().on, topology, history).is_empty()
    }

    /// Whether it is about an object outside the `default` namespace.
    pub(crate) fn needs_all_namespaces(&self) -> bool {
        self.facts()
            .workload
            .is_some_and(|(_, name)| name.contains('/'))
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.facts()) {
            (
                Self::Not(_),
                Facts {
                    negated: Some(words),
                    ..
                },
            ) => f.write_str(words),
            (Self::Not(_), Facts { words, .. }) => write!(f, "not {words}"),
            (_, Facts { words, .. }) => f.write_str(&words),
        }
    }
}

/// Judges a check. Only what was seen since `since`, in seconds of the run, counts as current.
pub fn judge(check: &Check, topology: &Topology, history: &History, since: f64) -> Judgement {
    let facts = check.facts();
    if let Err(doubt) = facts
        .watches
        .iter()
        .try_for_each(|of| evidence::watched(of, history, since))
    {
        return doubt.into();
    }
    if check.awaits_choice(topology, history) {
        return Judgement::unknown(Obstacle::Quorate, "no machine has been chosen");
    }
    let judged = check
        .definition()
        .judge(topology, history, since)
        .unwrap_or_else(Judgement::Unknown);
    if let Check::Not(check) = check {
        judged.negated(|| check.to_string())
    } else {
        judged
    }
}

/// Details for the message of a failed check. They change with every request, so they are not a
/// part of the [`Judgement`].
pub fn details(
    check: &Check,
    topology: &Topology,
    history: &History,
    since: f64,
) -> Option<String> {
    check.definition().details(topology, history, since)
}

/// What to do with an invariant that makes sense only after something has happened.
const IN_A_STEP: &str = "move it into a step with `expect` or `hold`";

/// The machines that a target currently selects, or all nodes if there is no target.
fn targeted<'a>(
    target: Option<&'a Target>,
    topology: &'a Topology,
    history: &'a History,
) -> Vec<&'a str> {
    match target {
        None => topology
            .nodes()
            .map(|machine| machine.name.as_str())
            .collect(),
        Some(Target::Machines(machines)) => machines.iter().map(MachineName::as_str).collect(),
        Some(Target::Part { .. }) => history.chosen(None).iter().map(String::as_str).collect(),
        Some(Target::Chosen(name)) => history
            .chosen(name.as_deref())
            .iter()
            .map(String::as_str)
            .collect(),
    }
}

#[cfg(test)]
mod tests;
