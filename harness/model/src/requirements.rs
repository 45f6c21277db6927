//! The requirements that a scenario passes to the builder.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::KubernetesVersion;
use crate::source::Placed;

/// A scenario's constraints on the cluster that is built for it.
#[derive(Debug)]
pub struct Requirements {
    /// The scenario's name and source location, for error messages.
    pub scenario: Placed<String>,
    /// Whether a step fills etcd's disk, which requires a separate file system.
    pub etcd_disk: bool,
    /// The steps that upgrade Kubernetes, each with its target version if specified.
    pub upgrades: Vec<Placed<Option<KubernetesVersion>>>,
    /// The literal IP addresses in URLs, commands and manifests. Quorate cannot rewrite them, so
    /// the builder must keep these addresses instead of choosing another subnet.
    pub addresses: BTreeSet<Ipv4Addr>,
}
