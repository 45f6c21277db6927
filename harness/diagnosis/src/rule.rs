//! Identifies the `quorate check` rules. Both predictions and findings refer to them.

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
    /// A client or load balancer is configured with only one server.
    SingleServer,
    /// A component or workload runs on only one machine.
    SingleInstance,
    /// Traffic continues to go to a failed server.
    NoFailover,
    /// A timer delays the failover.
    SlowFailover,
    /// A pod cannot be replaced on another node.
    NotReplaced,
    /// The state after a restart would differ from the running state.
    Restart,
    /// Machines with the same role have different settings.
    Drift,
}
