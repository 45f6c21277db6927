//! The rules of `quorate check`, which both predictions and findings refer to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The mechanism behind a problem.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// etcd has too few running members to keep its quorum.
    Quorum,
    /// A client or load balancer knows only one server.
    SingleServer,
    /// A component or workload runs on only one machine.
    SingleInstance,
    /// Traffic keeps going to a failed server.
    NoFailover,
    /// A timer delays the failover.
    SlowFailover,
    /// A pod cannot be replaced on another node.
    NotReplaced,
    /// A restart would load something other than the running state.
    Restart,
    /// Machines with the same role have different settings.
    Drift,
}
