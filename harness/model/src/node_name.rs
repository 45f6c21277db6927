//! The mapping from Kubernetes node names to machine names.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::{Cluster, MachineName};

/// The name of a Node object. Unlike a [`MachineName`], it may have a domain or be an IP address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeName<'a>(pub &'a str);

impl<'a> NodeName<'a> {
    /// The name without its domain.
    pub fn short(self) -> &'a str {
        self.0.split_once('.').map_or(self.0, |(short, _)| short)
    }

    /// The whole name as one DNS label.
    fn hyphenated(self) -> MachineName {
        MachineName(self.0.replace('.', "-"))
    }
}

/// Finds the machine of a node.
///
/// A machine usually has its node's name without the domain, such as `master1` for
/// `master1.example.com`. Where that is ambiguous, it has the whole name with hyphens for dots,
/// such as `cp-zone-a` for `cp.zone-a`.
#[derive(Debug, Clone, Default)]
pub struct NodeMapping {
    machines: BTreeSet<MachineName>,
}

impl NodeMapping {
    /// Chooses a distinct machine name for each of `nodes`.
    pub fn for_nodes(nodes: &[NodeName<'_>]) -> Self {
        let is_ambiguous = |node: &&NodeName<'_>| {
            let namesakes = nodes.iter().filter(|other| other.short() == node.short());
            node.0.parse::<IpAddr>().is_ok() || namesakes.count() > 1
        };
        let ambiguous = nodes.iter().filter(is_ambiguous);
        Self {
            machines: ambiguous.map(|node| node.hyphenated()).collect(),
        }
    }

    /// Returns the name of a node's machine. The cluster may not list that machine.
    pub fn machine_of(&self, node: NodeName<'_>) -> MachineName {
        match self.machines.get(&node.hyphenated()) {
            Some(machine) => machine.clone(),
            None => MachineName(node.short().to_owned()),
        }
    }
}

impl Cluster {
    /// Returns the mapping from node names to this cluster's machines.
    pub fn node_mapping(&self) -> NodeMapping {
        NodeMapping {
            machines: self.machines.keys().cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinct_nodes_get_distinct_machines() {
        let nodes = ["master1.example.com", "cp.zone-a", "cp.zone-b", "10.0.0.1"].map(NodeName);
        let mapping = NodeMapping::for_nodes(&nodes);
        assert_eq!(
            nodes.map(|node| mapping.machine_of(node).0),
            ["master1", "cp-zone-a", "cp-zone-b", "10-0-0-1"]
        );
    }
}
