//! One cause, with its evidence and its remedy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rule::Rule;

/// The remedy if a program itself says what is wrong.
pub(crate) const REMOVE_CAUSE: &str = "remove the cause that this message names";

/// The rule that produced a finding. Unlike the finding's text, this is stable.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// A prediction of this `quorate check` rule came true.
    Predicted(Rule),
    /// A systemd unit that ran before the first fault no longer runs.
    UnitStopped,
    /// A node lost its routes to other nodes' pods.
    RoutesLost,
    /// A firewall drops traffic between machines without a fault.
    Firewall,
    /// An etcd member left its cluster.
    EtcdSplit,
    /// etcd has raised an alarm.
    EtcdAlarm,
    /// Too few etcd members are left.
    QuorumLost,
    /// The load balancer uses a failed server.
    HealthCheck,
    /// The load balancer keeps connections to a failed server open.
    StalledConnection,
    /// Kubernetes was slow to notice a lost node.
    LossUnnoticed,
    /// The API cannot call a required webhook.
    Webhook,
    /// A workload had only one pod, or all its pods on one machine.
    SingleInstance,
    /// A workload's missing pods are not replaced.
    NotReplaced,
    /// A PodDisruptionBudget blocks a drain.
    DisruptionBudget,
    /// A workload keeps its data only in its pod.
    NoVolume,
    /// A container was killed for lack of memory.
    OutOfMemory,
    /// A container keeps crashing.
    CrashLoop,
    /// An application lost acknowledged writes.
    WritesLost,
    /// A run failed, and no rule found a cause. Only batch reports list this.
    Unexplained,
}

/// A cause of a failure.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The rule that produced it.
    pub kind: FindingKind,
    /// What is wrong, and on which machines.
    pub cause: String,
    /// The observations and settings that show it.
    pub evidence: Vec<String>,
    /// What to change, if that is known.
    pub fix: Option<String>,
}

impl Finding {
    /// A finding that says this.
    pub fn new(kind: FindingKind, cause: impl Into<String>) -> Self {
        Self {
            kind,

            cause: cause.into(),
            evidence: Vec::new(),
            fix: None,
        }
    }

    /// Adds observations or settings that show it.
    #[must_use]
    pub fn evidence(mut self, evidence: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.evidence.extend(evidence.into_iter().map(Into::into));
        self
    }

    /// Says what to change.
    #[must_use]
    pub fn fix(self, fix: impl Into<String>) -> Self {
        Self {
            fix: Some(fix.into()),
            ..self
        }
    }

    /// Its lines, each with a label. The first one gets this `label`.
    pub fn lines(&self, label: &'static str) -> Vec<(&'static str, String)> {
        let mut lines = vec![(label, self.cause.clone())];
        lines.extend((!self.evidence.is_empty()).then(|| ("evidence", self.evidence.join("; "))));
        lines.extend(self.fix.clone().map(|it| ("fix", it)));
        lines
    }
}
