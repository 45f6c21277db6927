//! The names of watches and clients in events.

pub(crate) const NODES: &str = "nodes";
pub(crate) const LEASES: &str = "node leases";
pub(crate) const COMPONENT_LEASES: &str = "component leases";
pub(crate) const DAEMON_SETS: &str = "daemonsets";
pub(crate) const PODS: &str = "pods";
pub(crate) const API: &str = "the API";
pub(crate) const WRITES: &str = "writes to the API";
