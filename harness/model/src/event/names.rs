//! The names of watches in events.

/// The watch of nodes.
pub const NODES: &str = "nodes";
/// The watch of the leases of nodes.
pub const LEASES: &str = "node leases";
/// The watch of the leases of the controller manager and the scheduler.
pub const COMPONENT_LEASES: &str = "component leases";
/// The watch of all other Leases.
pub const OTHER_LEASES: &str = "other leases";
/// The watch of all pods, for containers that end.
pub const CONTAINERS: &str = "containers";
/// The watch of DaemonSets.
pub const DAEMON_SETS: &str = "daemonsets";
/// The watch of Deployments.
pub const DEPLOYMENTS: &str = "deployments";
/// The watch of StatefulSets.
pub const STATEFUL_SETS: &str = "statefulsets";
/// The watch of ReplicaSets.
pub const REPLICA_SETS: &str = "replicasets";
/// The watch of pods.
pub const PODS: &str = "pods";
/// The annotation that excludes a controller from `cluster: working`, if its value is `true`.
pub const IGNORE_REPLICAS: &str = "quorate/ignore-replicas";

/// How the owner of a static pod begins. The name of the pod follows.
pub const STATIC_POD: &str = "static-pod/";
