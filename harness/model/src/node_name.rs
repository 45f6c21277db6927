//! The mapping from Kubernetes node names and host names to machine names.

use std::net::IpAddr;

use crate::{Cluster, Machine, MachineName};

/// The name of a Node object or a host. Unlike a [`MachineName`], it may have a domain or be an IP
/// address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeName<'a>(pub &'a str);

impl<'a> NodeName<'a> {
    /// The name without its domain. An IP address stays whole.
    pub fn short(self) -> &'a str {
        match self.0.split_once('.') {
            Some((short, _)) if self.0.parse::<IpAddr>().is_err() => short,
            _ => self.0,
        }
    }

    /// The whole name with hyphens for dots.
    pub fn hyphenated(self) -> MachineName {
        self.0.replace('.', "-").into()
    }

    /// Returns true if `machine` is named after this node. Prefer a [`NodeMapping`], which is exact.
    pub fn resembles(self, machine: &MachineName) -> bool {
        machine == self.short() || *machine == self.hyphenated()
    }
}

/// Finds the machine of a node or a host name.
#[derive(Debug, Clone, Default)]
pub struct NodeMapping {
    machines: Vec<Machine>,
}

impl NodeMapping {
    /// Creates the mapping for `machines`.
    pub fn new<'a>(machines: impl IntoIterator<Item = &'a Machine>) -> Self {
        let machines = machines.into_iter().cloned().collect();
        Self { machines }
    }

    /// Returns the machine with this node name, host name or machine name. A machine that declares
    /// no node name also matches with any domain, such as `master1.example.com`.
    pub fn find(&self, name: NodeName<'_>) -> Option<&MachineName> {
        let is = |known: &str| known.eq_ignore_ascii_case(name.0);
        let all = || self.machines.iter();
        let found = all()
            .find(|machine| is(machine.node_name()))
            .or_else(|| all().find(|machine| machine.hostname.as_deref().is_some_and(is)))
            .or_else(|| {
                all().find(|machine| match machine.node {
                    Some(_) => is(&machine.name),
                    None => name.short().eq_ignore_ascii_case(&machine.name),
                })
            });
        found.map(|machine| &machine.name)
    }

    /// Like [`find`](Self::find), but a node that the cluster does not list keeps its own name.
    pub fn machine_of(&self, node: NodeName<'_>) -> MachineName {
        self.find(node).cloned().unwrap_or_else(|| node.0.into())
    }
}

impl Cluster {
    /// Returns the mapping from node names to this cluster's machines.
    pub fn node_mapping(&self) -> NodeMapping {
        NodeMapping::new(self.machines.values())
    }
}
