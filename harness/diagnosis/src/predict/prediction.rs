//! The result types of the prediction rules. They are part of the JSON output of `quorate check`.

use std::cmp::Reverse;
use std::sync::Arc;

use quorate_model::{EntryPoint, MachineName, Owner, Scheme};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::Rule;
use crate::graph::Component;
use crate::text::{abbreviated, about};

/// A problem that a failure or a reboot would cause.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Prediction {
    /// How serious the problem is.
    pub severity: Severity,
    /// Orders predictions of the same severity.
    #[serde(skip)]
    pub(super) rank: Rank,
    /// The rule that found the problem.
    pub rule: Rule,
    /// The event that causes the problem.
    pub trigger: Trigger,
    /// The machines to which the trigger applies. Any one of them is enough to cause the problem,
    /// except that the machines of a zone fail together.
    pub machines: Vec<MachineName>,
    /// The component or workload that breaks.
    pub subject: Subject,
    /// The sites and cluster services that are affected.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        serialize_with = "serialize_targets"
    )]
    #[schemars(with = "Vec<ImpactTarget>")]
    pub targets: Vec<Arc<ImpactTarget>>,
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
    /// The parts of the downtime, such as `50 s until NotReady + 300 s toleration + 5 s startup`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phases: Option<String>,
    /// The Service that stops, if its workload does not. It tells the findings of a workload apart.
    #[serde(skip)]
    pub(super) service: Option<String>,
}

fn serialize_targets<S: Serializer>(
    targets: &[Arc<ImpactTarget>],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(targets.iter().map(Arc::as_ref))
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
            rank: Rank {
                is_incidental: false,
                damage: Damage::Passing,
                concern: Concern::Platform,
                sites: Reverse(0),
                is_possible: false,
                callers: Reverse(0),
            },
            targets: Vec::new(),
            rule,
            trigger: Trigger::Now,
            machines: Vec::new(),
            subject,
            summary: summary.into(),
            evidence: Vec::new(),
            fix: String::new(),
            downtime_seconds: None,
            phases: None,
            service: None,
        }
    }

    /// Returns a name by which owners can accept the finding, such as
    /// `single-instance:deployment/shop/web`. It stays the same when pods move.
    pub fn id(&self) -> String {
        let rule = self.rule;
        let subject = match &self.subject {
            Subject::Workload { owner, .. } => match &self.service {
                Some(service) => format!("{owner}:{service}"),
                None => owner.to_string(),
            },
            Subject::Workloads { .. } => "cluster".to_owned(),
            Subject::Component { component, .. } if self.machines.is_empty() => {
                component.to_string()
            }
            Subject::Component { component, .. } => {
                format!("{component}@{}", self.machines.join("+"))
            }
        };
        match self.trigger {
            Trigger::ZoneFails { .. } => format!("zone-{rule}:{subject}"),
            _ => format!("{rule}:{subject}"),
        }
    }

    pub(super) fn concern(mut self, concern: Concern, targets: Vec<Arc<ImpactTarget>>) -> Self {
        self.rank.damage = match concern {
            Concern::DataLoss if !targets.is_empty() => Damage::Permanent,
            _ if concern < Concern::Service => Damage::Lasting,
            _ => Damage::Passing,
        };
        self.rank.concern = concern;
        // Every site needs DNS.
        let has_dns = targets
            .iter()
            .any(|target| matches!(**target, ImpactTarget::Dns));
        let sites = targets
            .iter()
            .filter(|target| matches!(***target, ImpactTarget::Site { .. }));
        self.rank.sites = Reverse(if has_dns { usize::MAX } else { sites.count() });
        self.targets = targets;
        self
    }

    /// Sets the trigger, and the machines to which it applies.
    pub(super) fn when<'a>(
        mut self,
        trigger: Trigger,
        machines: impl IntoIterator<Item = &'a MachineName>,
    ) -> Self {
        self.trigger = trigger;
        self.machines = machines.into_iter().cloned().collect();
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
        self.rank.damage = Damage::Passing;
        self
    }

    /// Adds `other` to this finding if both describe one outage of the same sites with one fix, or
    /// if `other` is the outage that comes with a loss of data. Returns whether it did.
    pub fn absorb(&mut self, other: &Self) -> bool {
        if other.rank.concern != Concern::Outage
            || (&self.machines, &self.trigger) != (&other.machines, &other.trigger)
        {
            return false;
        }
        if self.rule == Rule::DataLoss && self.subject == other.subject {
            self.summary += &format!(", and {}", other.summary);
        } else if self.rank.concern == Concern::Outage
            && (&self.summary, &self.fix, &self.targets)
                == (&other.summary, &other.fix, &other.targets)
        {
            // A short report shows only the first lines, so each workload's own line goes there.
            let position = self.subject.owners().len().min(self.evidence.len());
            self.evidence
                .splice(position..position, other.evidence.first().cloned());
            let owners = [self.subject.owners(), other.subject.owners()].concat();
            self.subject = Subject::Workloads { owners };
        } else {
            return false;
        }
        extend_unique(&mut self.evidence, &other.evidence);
        true
    }
}

fn extend_unique<T: Clone + PartialEq>(items: &mut Vec<T>, more: &[T]) {
    for item in more {
        if !items.contains(item) {
            items.push(item.clone());
        }
    }
}

pub(super) fn outage_summary(names: &[&str], seconds: Option<u64>, is_possible: bool) -> String {
    let verb = match names {
        _ if is_possible => "may be",
        [_] => "is",
        _ => "are",
    };
    let names = abbreviated(names);
    match seconds {
        Some(seconds) => format!("{names} {verb} down for {}", about(seconds)),
        None => format!("{names} {verb} down until someone acts"),
    }
}

/// The harm of a problem, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// Whether the loss of the subject, such as a bare pod, usually matters less than it seems.
    pub(super) is_incidental: bool,
    damage: Damage,
    concern: Concern,
    sites: Reverse<usize>,
    /// Whether the damage depends on a call that may be optional.
    pub(super) is_possible: bool,
    /// The number of workloads that call the subject.
    pub(super) callers: Reverse<usize>,
}

/// How long the damage to applications lasts, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    /// A site loses its data.
    Permanent,
    /// It lasts until someone acts.
    Lasting,
    Passing,
}

/// How serious a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A site, the API, cluster DNS or the creation of pods stops, a database loses its data, or a
    /// node does not recover.
    Critical,
    /// Requests partly fail, a workload with clients or data stops, redundancy that the owner asked
    /// for is missing, or the evidence shows only a risk.
    Warning,
    /// A fact that usually needs no action, such as a controller that pauses with its node.
    Note,
}

/// The kind of damage, starting with the one that users notice most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Concern {
    /// A site, cluster DNS or the admission of pods is down.
    Outage,
    /// A database loses its data.
    DataLoss,
    /// A site calls a Service that is down.
    Dependency,
    /// Pods are not ready now.
    Health,
    Quorum,
    Data,
    Redundancy,
    Capacity,
    Drain,
    /// A workload stays down until someone acts.
    Stuck,
    /// A Service is down until its pod is replaced.
    Service,
    /// A share of requests fails.
    Requests,
    Platform,
    /// A controller pauses, or a pod stops that belongs to its node.
    Pause,
}

/// Something that users or all workloads depend on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[schemars(rename = "Target")]
pub enum ImpactTarget {
    /// An exposed Service, or the rules of an Ingress or HTTPRoute that have the same backends.
    Site {
        /// The name by which users know the site, such as `shop.example.com`.
        name: String,
        /// The object that defines the site.
        entry: EntryPoint,
        /// The protocol: `https`, `http`, `tcp` or `other`.
        #[schemars(with = "String")]
        scheme: Scheme,
        /// The `Host` header that selects the site. Null for the entry point's first host name.
        host: Option<String>,
        /// The path that selects the site, such as `/` or `/api`.
        path: String,
    },
    /// The Kubernetes API.
    Api,
    /// Cluster DNS.
    Dns,
    /// The creation of pods, which needs the control plane and some admission webhooks.
    PodCreation,
}

impl ImpactTarget {
    /// Returns the name for messages.
    pub fn name(&self) -> &str {
        match self {
            Self::Site { name, .. } => name,
            Self::Api => "the API",
            Self::Dns => "cluster DNS",
            Self::PodCreation => "pod creation",
        }
    }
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
    /// All machines of a zone or rack fail.
    ZoneFails {
        /// The zone or rack, such as `zone a`.
        zone: String,
    },
    /// The node is drained.
    Drained,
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
        on: Vec<MachineName>,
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
    /// Several applications that suffer from one cause.
    Workloads {
        /// The controllers of their pods.
        #[schemars(with = "Vec<String>")]
        owners: Vec<Owner>,
    },
}

impl Subject {
    /// Returns the platform component that breaks, or `None` for an ordinary application.
    pub fn component(&self) -> Option<Component> {
        match self {
            Self::Component { component, .. } => Some(*component),
            Self::Workload { provides, .. } => *provides,
            Self::Workloads { .. } => None,
        }
    }

    /// Returns the workloads that break.
    pub fn owners(&self) -> &[Owner] {
        match self {
            Self::Component { .. } => &[],
            Self::Workload { owner, .. } => std::slice::from_ref(owner),
            Self::Workloads { owners } => owners,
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
