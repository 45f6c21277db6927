//! The requirements that a scenario passes to the builder.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::KubernetesVersion;
use crate::source::Placed;

/// The preparations that a scenario needs before its cluster is built.
#[derive(Debug)]
pub struct Requirements {
    /// The name and position of the scenario, for error messages.
    pub scenario: Placed<String>,
    /// Whether a step fills etcd's disk, which requires a separate file system.
    pub etcd_disk: bool,
    /// The steps that upgrade Kubernetes, each with its target version if specified.
    pub upgrades: Vec<Placed<Option<KubernetesVersion>>>,
    /// The literal IP addresses in URLs, commands and manifests. Quorate cannot rewrite them, so
    /// machines that have these addresses must not move to another network.
    pub addresses: BTreeSet<Ipv4Addr>,
}
