//! What a scenario needs from the builder.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::KubernetesVersion;
use crate::source::Placed;

/// The preparations that a scenario needs before its cluster is built.
#[derive(Debug)]
pub struct Requirements {
    /// The name and position of the scenario, for error messages.
    pub scenario: Placed<String>,
    /// Whether a step fills etcd's disk, which must then be a separate file system.
    pub etcd_disk: bool,
    /// The steps that upgrade Kubernetes, each with its target version if it names one.
    pub upgrades: Vec<Placed<Option<KubernetesVersion>>>,
    /// The literal addresses in URLs, commands and manifests. Quorate cannot rewrite them, so
    /// machines with these addresses must not move.
    pub addresses: BTreeSet<Ipv4Addr>,
}
