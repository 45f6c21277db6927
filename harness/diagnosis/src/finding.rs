//! One cause, with its evidence and its remedy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The remedy if a program itself says what is wrong.
pub(crate) const REMOVE_CAUSE: &str = "remove the cause that this message names";

/// The rule that produced a finding. Unlike the finding's text, this is stable.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// A systemd unit that ran before the first fault no longer runs.
    UnitStopped,
    /// Stopping kubelet or the container runtime also stopped etcd.
    UnitsCoupled,
    /// A reboot changed the host name or a kernel setting.
    KernelSettingLost,
    /// A node lost its routes to other nodes' pods.
    RoutesLost,
    /// A firewall drops traffic between machines without a fault.
    Firewall,
    /// A component uses an expired certificate.
    CertificateExpired,
    /// A container keeps crashing.
    CrashLoop,
    /// An etcd member lost its data, or left its cluster.
    EtcdMemberLost,
    /// etcd has raised an alarm.
    EtcdAlarm,
    /// etcd has no quorum or no leader.
    EtcdLeaderless,
    /// A client or load balancer knows only a server that has failed.
    SingleServer,
    /// The virtual IP is not on a working load balancer.
    VirtualIp,
    /// The load balancer uses a failed server, or ignores a healthy one.
    HealthCheck,
    /// The load balancer keeps connections to a failed server open.
    StalledConnection,
    /// No controller manager or scheduler has taken over.
    NoLeader,
    /// Kubernetes was slow to notice a lost node.
    LossUnnoticed,
    /// A Service or kube-proxy still routes to a lost machine.
    StaleEndpoints,
    /// All pods of a workload were on one machine.
    SingleInstance,
    /// A workload's missing pods are not replaced.
    NotReplaced,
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
    /// The program whose failure it explains, with the program's machine.
    #[serde(skip)]
    pub program: Option<(String, String)>,
    /// What is wrong, and on which machines.
    pub because: String,
    /// The observations and settings that show it.
    pub seen: Vec<String>,
    /// What to change, if that is known.
    pub change: Option<String>,
}

impl Finding {
    /// A finding that says this.
    pub fn new(kind: FindingKind, because: impl Into<String>) -> Self {
        Self {
            kind,
            program: None,
            because: because.into(),
            seen: Vec::new(),
            change: None,
        }
    }

    /// Says that it explains why this program fails on this machine.
    pub(crate) fn about(self, program: &str, machine: &str) -> Self {
        Self {
            program: Some((program.to_owned(), machine.to_owned())),
            ..self
        }
    }

    /// Adds observations or settings that show it.
    #[must_use]
    pub fn seen(mut self, evidence: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.seen.extend(evidence.into_iter().map(Into::into));
        self
    }

    /// Says what to change.
    #[must_use]
    pub fn change(self, change: impl Into<String>) -> Self {
        Self {
            change: Some(change.into()),
            ..self
        }
    }

    /// Its lines, each with a label. The first one gets this `label`.
    pub fn lines(&self, label: &'static str) -> Vec<(&'static str, String)> {
        let mut lines = vec![(label, self.because.clone())];
        lines.extend((!self.seen.is_empty()).then(|| ("seen", self.seen.join("; "))));
        lines.extend(self.change.clone().map(|it| ("change", it)));
        lines
    }
}

/// `a`, `a and b`, or `a, b and c`.
pub(crate) fn list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|it| it.as_ref().to_owned()));
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// The owner of a pod in words, such as `the Deployment shop/web`.
pub(crate) fn application(owner: &str) -> String {
    match owner.split_once('/') {
        Some(("deployment", name)) => format!("the Deployment {name}"),
        Some(("statefulset", name)) => format!("the StatefulSet {name}"),
        Some(("pod", name)) => format!("the pod {name}"),
        _ => owner.to_owned(),
    }
}
