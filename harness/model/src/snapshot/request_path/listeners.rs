//! Finds the ingress controllers that listen at the addresses of their nodes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{EntryPoint, Site};
use crate::MachineName;
use crate::snapshot::{PodSnapshot, Snapshot};

/// The pods that use `hostPort` or `hostNetwork` at the addresses in the status of routes.
#[derive(Debug)]
pub struct NodeListeners<'a> {
    addresses: BTreeMap<&'a EntryPoint, &'a [String]>,
    nodes: HashMap<&'a String, &'a MachineName>,
    /// The ready pods with host ports, by node.
    pods: HashMap<&'a MachineName, Vec<&'a PodSnapshot>>,
}

impl Snapshot {
    /// Indexes the pods that listen at the addresses of nodes.
    pub fn node_listeners(&self) -> NodeListeners<'_> {
        let mut pods: HashMap<_, Vec<_>> = HashMap::new();
        for pod in self
            .pods
            .iter()
            .filter(|pod| pod.ready && !pod.host_ports.is_empty())
        {
            if let Some(node) = &pod.node {
                pods.entry(node).or_default().push(pod);
            }
        }
        let nodes = self.nodes.iter();
        let nodes =
            nodes.flat_map(|node| node.addresses.iter().map(|address| (address, &node.name)));
        // The first route of an entry point represents it.
        let routes = self.routes.iter().rev();
        NodeListeners {
            addresses: routes
                .map(|route| (&route.entry, &route.addresses[..]))
                .collect(),
            nodes: nodes.collect(),
            pods,
        }
    }
}

impl<'a> NodeListeners<'a> {
    /// Returns whether `address` belongs to a node.
    pub fn is_node(&self, address: &String) -> bool {
        self.nodes.contains_key(address)
    }

    /// Returns the pods that receive the requests of a site whose address belongs to no Service.
    pub fn of(&self, site: &Site) -> Vec<&'a PodSnapshot> {
        let Some(addresses) = self
            .addresses
            .get(&site.entry)
            .filter(|_| site.front().is_none())
        else {
            return Vec::new();
        };
        let nodes = BTreeSet::from_iter(addresses.iter().filter_map(|it| self.nodes.get(it)));
        let pods = nodes
            .into_iter()
            .filter_map(|node| self.pods.get(node))
            .flatten();
        pods.filter(|pod| pod.host_ports.contains(&site.port))
            .copied()
            .collect()
    }
}
