//! The result types of the prediction rules. They are part of the JSON output of `quorate check`.

use quorate_model::Owner;
use schemars::JsonSchema;
use serde::Serialize;

use crate::rule::Rule;

/// A problem that a failure or a reboot would cause.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Prediction {
    /// How serious the problem is.
    pub severity: Severity,
    /// The rule that found the problem.
    pub rule: Rule,
    /// The event that causes the problem.
    pub trigger: Trigger,
    /// The machines to which the trigger applies. Any one of them is enough to cause the problem.
    pub machines: Vec<String>,
    /// The component or workload that breaks.
    pub subject: Subject,
    /// The consequence, in one line. The wording may change between releases.
    pub summary: String,
    /// The settings and observations that support the prediction.
    pub evidence: Vec<String>,
    /// How to prevent the problem.
    pub fix: String,
    /// The expected downtime in seconds. Absent if the duration is unknown, or if the problem lasts
    /// until an operator intervenes or the machine returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtime_seconds: Option<u64>,
}

impl Prediction {
    /// Creates a prediction without machines, evidence or a fix. Predictions that differ only in
    /// their machines are merged, so the text should not name the trigger's machine.
    pub(super) fn new(
        severity: Severity,
        rule: Rule,
        subject: Subject,
        summary: impl Into<String>,
    ) -> Self {
        Self {
            severity,
            rule,
            trigger: Trigger::Now,
            machines: Vec::new(),
            subject,
            summary: summary.into(),
            evidence: Vec::new(),
            fix: String::new(),
            downtime_seconds: None,
        }
    }

    /// Sets the trigger, and the machines to which it applies.
    pub(super) fn when(
        mut self,
        trigger: Trigger,
        machines: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        self.trigger = trigger;
        self.machines = machines.into_iter().map(Into::into).collect();
        self
    }

    pub(super) fn evidence(mut self, lines: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.evidence.extend(lines.into_iter().map(Into::into));
        self
    }

    pub(super) fn fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = fix.into();
        self
    }

    pub(super) fn downtime(mut self, seconds: u64) -> Self {
        self.downtime_seconds = Some(seconds);
        self
    }
}

/// How serious a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A component or workload stays down until the machine returns or an operator intervenes, or
    /// cluster DNS or a required webhook goes down.
    Critical,
    /// The outage is partial or temporary, or the evidence shows only a risk.
    Warning,
}

/// The event that causes a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Trigger {
    /// The problem already exists and needs no trigger.
    Now,
    /// The machine loses power or network connectivity and stays down.
    Fails,
    /// A service stops while its machine keeps running.
    ServiceStops {
        /// The systemd unit or the static pod, such as `haproxy`.
        service: String,
    },
    /// The machine restarts.
    Reboots,
}

/// The component or workload that breaks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Subject {
    /// A platform component.
    Component {
        /// The component that breaks.
        component: Component,
        /// The machines on which the component breaks. Empty if it breaks on the trigger's machine
        /// or cluster-wide.
        on: Vec<String>,
    },
    /// An application.
    Workload {
        /// The pods' controller, such as `deployment/shop/web`. The `default` namespace is omitted.
        #[schemars(with = "String")]
        owner: Owner,
        /// The Services that select its pods, as `NAMESPACE/NAME`.
        services: Vec<String>,
        /// The platform component that the application provides, if any.
        #[serde(skip_serializing_if = "Option::is_none")]
        provides: Option<Component>,
    },
}

impl Subject {
    /// Returns the platform component that breaks, or `None` for an ordinary application.
    pub fn component(&self) -> Option<Component> {
        match self {
            Self::Component { component, .. } => Some(*component),
            Self::Workload { provides, .. } => *provides,
        }
    }
}

impl From<Component> for Subject {
    fn from(component: Component) -> Self {
        Self::Component {
            component,
            on: Vec::new(),
        }
    }
}

/// A platform component, in dependency order: each component depends only on earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Component {
    /// The operating system of a machine, including its mounts and firewall.
    Machine,
    /// containerd or CRI-O.
    ContainerRuntime,
    /// kubelet.
    Kubelet,
    /// etcd.
    Etcd,
    /// kube-apiserver.
    ApiServer,
    /// The API load balancer, including its virtual IP.
    LoadBalancer,
    /// kube-controller-manager.
    ControllerManager,
    /// kube-scheduler.
    Scheduler,
    /// kube-proxy.
    KubeProxy,
    /// The pod network.
    PodNetwork,
    /// Cluster DNS.
    Dns,
    /// An admission webhook with `failurePolicy: Fail`.
    Webhook,
}
