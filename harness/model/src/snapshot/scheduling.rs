//! The part of a snapshot that determines which pods fail together, and whether they can move.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PodSnapshot, Snapshot};
use crate::{MachineName, OwnerKind, PodName};

/// The label that names a node's zone.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// An amount of the resources that pods request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// CPU, in millicores.
    pub cpu: u64,
    /// Memory, in bytes.
    pub memory: u64,
    /// The number of pods.
    pub pods: u64,
}

impl Resources {
    /// Combines two amounts resource by resource, for example with [`u64::max`].
    #[must_use]
    pub fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            cpu: operation(self.cpu, other.cpu),
            memory: operation(self.memory, other.memory),
            pods: operation(self.pods, other.pods),
        }
    }

    /// Returns whether this amount is at least `other` in every resource.
    pub fn covers(self, other: Self) -> bool {
        self.combine(other, u64::max) == self
    }
}

impl std::iter::Sum for Resources {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), |sum, amount| {
            sum.combine(amount, u64::saturating_add)
        })
    }
}

/// Parses a Kubernetes quantity, such as `500Mi`.
pub fn quantity(text: &str) -> Option<f64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[number.len()..] {
        "" => 1.0,
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "Ki" => 1024_f64,
        "Mi" => 1024_f64.powi(2),
        "Gi" => 1024_f64.powi(3),
        "Ti" => 1024_f64.powi(4),
        _ => return None,
    };
    Some(number.parse::<f64>().ok()? * unit)
}

/// A PersistentVolumeClaim that a pod mounts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// The name of the claim, without the namespace.
    pub claim: String,
    /// The zone that the volume cannot leave, if any.
    pub zone: Option<String>,
}

/// A PodDisruptionBudget.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Budget {
    /// The number of pods that the budget selects if all replicas exist.
    pub expected: usize,
    /// The number of pods that must stay ready.
    pub required: usize,
    /// Whether another object owns the budget, so that an operator may change it during a drain.
    pub is_managed: bool,
}

/// Nodes that fail together: one node, or all nodes of a zone or rack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct FailureDomain {
    /// The node label that defines the zone or rack. Null for a single node.
    pub label: Option<String>,
    /// The value of the label, or the name of the node.
    pub name: String,
    /// The nodes in the domain.
    pub nodes: BTreeSet<MachineName>,
}

/// Formats the domain as `worker1`, `zone a` or `rack 7`.
impl fmt::Display for FailureDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(label) = &self.label {
            write!(f, "{} ", label.rsplit('/').next().unwrap_or(label))?;
        }
        f.write_str(&self.name)
    }
}

/// The decisions of the real scheduler after the simulated loss of a failure domain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Rescheduling {
    /// The domain that was lost.
    pub domain: FailureDomain,
    /// The pods whose replacements stayed Pending, by name, with the scheduler's reason.
    pub pending: BTreeMap<PodName, String>,
    /// The names of the pods that were preempted.
    pub preempted: BTreeSet<PodName>,
}

impl Snapshot {
    /// Returns each node, followed by each zone and rack with several nodes, but not all of them.
    pub fn failure_domains(&self) -> Vec<FailureDomain> {
        // The list of nodes may be a gap.
        let of_pods = self.pods.iter().flat_map(|pod| &pod.node);
        let names = self.nodes.iter().map(|node| &node.name).chain(of_pods);
        let names = BTreeSet::from_iter(names);
        let mut domains = Vec::from_iter(names.into_iter().map(|name| FailureDomain {
            label: None,
            name: name.to_string(),
            nodes: [name.clone()].into(),
        }));

        let mut groups: BTreeMap<_, BTreeSet<MachineName>> = BTreeMap::new();
        for node in &self.nodes {
            for label in &node.topology {
                groups.entry(label).or_default().insert(node.name.clone());
            }
        }
        groups.retain(|_, nodes| (2..self.nodes.len()).contains(&nodes.len()));
        for ((label, name), nodes) in groups {
            domains.push(FailureDomain {
                label: Some(label.clone()),
                name: name.clone(),
                nodes,
            });
        }
        domains
    }
}

impl PodSnapshot {
    /// Whether the pod is scheduled on `machine`.
    pub fn is_on(&self, machine: &MachineName) -> bool {
        self.node.as_ref() == Some(machine)
    }

    /// Returns whether Kubernetes creates a replacement for this pod while its node is unreachable.
    pub fn is_recreated(&self) -> bool {
        let kind = self.owner.as_ref().map(|owner| &owner.kind);
        kind.is_some_and(OwnerKind::is_stateless)
            && self.toleration_seconds.is_some()
            && !self.terminating
    }
}
