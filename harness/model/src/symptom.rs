//! Structured descriptions of why a check, threshold or step failed.
//!
//! Diagnosis and reports base their decisions on a [`Symptom`], never on the wording of a message.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ClientId, Destination, MachineName, Owner, OwnerKind, PodName, Service, ServiceName};

/// The reason for a failure, both as a message and as data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    /// A human-readable explanation.
    pub reason: String,
    /// The structured form, used by the diagnosis.
    pub symptom: Symptom,
}

/// The kinds of problem that a failure showed, and the objects involved.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Symptom {
    /// The kind that the failed check declares, plus any more specific kinds that it observed.
    pub kinds: BTreeSet<SymptomKind>,
    /// The objects that the check covers or found to be faulty.
    pub subjects: BTreeSet<Subject>,
    /// The step or invariant that failed. `None` for a health check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<ScenarioPart>,
}

/// A kind of problem.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum SymptomKind {
    /// `cluster: working` was false. Additional kinds identify the failing component.
    ClusterNotWorking,
    /// An etcd member was unhealthy.
    EtcdUnhealthy,
    /// Requests to the Kubernetes API failed or were slow, or an API server was not ready.
    ApiUnavailable,
    /// A node was NotReady, or its container runtime did not respond.
    NodeNotReady,
    /// Kubernetes still reported a lost node or its pods as healthy.
    LossUnnoticed,
    /// kube-controller-manager did not reconcile objects.
    ControllersStalled,
    /// The API rejected a new pod or Service.
    NotAdmitted,
    /// A new pod was not scheduled.
    NotScheduled,
    /// A workload did not have the expected pods.
    PodsMissing,
    /// A pod existed, but did not become ready.
    PodsNotReady,
    /// A Service still sent traffic to a lost machine.
    StaleEndpoints,
    /// A new Service was reachable by its IP address, but not by its DNS name.
    StaleDns,
    /// Requests to an application or to cluster DNS failed or were slow.
    RequestsFailed,
    /// A certificate had expired or was about to expire.
    CertificateExpiring,
    /// Acknowledged writes were missing.
    DataLost,
    /// Data was stale or duplicated, a rejected write was stored, or there were two primaries.
    DataInconsistent,
    /// A container crashed.
    ContainerCrashed,
    /// Pods did not leave a drained node in time.
    DrainBlocked,
    /// A PodDisruptionBudget rejected the evictions of a drain.
    EvictionRefused,
    /// The command of a `run` or `upgrade` step failed.
    CommandFailed,
    /// Another condition was not met, such as an `object` or `command` check.
    ConditionUnmet,
    /// Something kept working although the scenario expected a disruption.
    NotDisrupted,
    /// The cluster did not report its state, so the check could not be evaluated.
    Unobservable,
}

impl SymptomKind {
    /// Returns true for data correctness problems, which a slow or lost machine never excuses.
    pub fn is_about_data(self) -> bool {
        matches!(self, Self::DataLost | Self::DataInconsistent)
    }
}

/// Why a run ended with the verdict `error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The cluster or its workload was unhealthy before the first step.
    Unhealthy,
    /// A client of an invariant never succeeded before the first step.
    ClientNeverWorked,
    /// A selector matched no machine.
    NoTarget,
    /// A fault could not be injected or reverted, or had no effect.
    Fault,
    /// Quorate could not observe the cluster.
    Unobserved,
    /// A step or the scenario ended before a check had enough observations.
    TooEarly,
    /// The host stalled Quorate.
    HostStalled,
    /// One of Quorate's own operations timed out.
    Timeout,
    /// Nothing failed, but the run has a gap that the user has not accepted.
    Gap,
    /// Any other problem with Quorate, its input or its host.
    Other,
}

/// An object involved in a failure.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    /// A machine or its node.
    Machine(MachineName),
    /// A Kubernetes or load balancer service.
    Component(Service),
    /// A workload.
    Workload(Owner),
    /// A pod.
    Pod(PodName),
    /// A Service.
    Service(ServiceName),
    /// A client whose requests failed.
    Client(ClientId),
    /// Text that may contain object names, such as a command or a label selector. This comes from
    /// the user or from Kubernetes, never from one of Quorate's messages.
    Mention(String),
}

impl Subject {
    /// Creates a machine subject.
    pub fn machine(name: impl AsRef<str>) -> Self {
        Self::Machine(name.as_ref().into())
    }

    /// Creates a workload subject from a `kind` such as `Deployment` and a
    /// [`crate::qualified_name`].
    pub fn workload(kind: &str, name: &str) -> Self {
        Self::Workload(Owner::named(OwnerKind::from_kind(kind), name))
    }
}

/// A step or an invariant of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScenarioPart {
    /// The step with this zero-based index.
    Step(usize),
    /// The invariant with this zero-based index.
    Invariant(usize),
}

impl Symptom {
    /// Merges in a kind, a subject, an origin or another symptom.
    #[must_use]
    pub fn with(mut self, more: impl Into<Self>) -> Self {
        let more = more.into();
        self.kinds.extend(more.kinds);
        self.subjects.extend(more.subjects);
        self.origin = self.origin.or(more.origin);
        self
    }

    /// Returns the names of the machines among the subjects.
    pub fn machines(&self) -> impl Iterator<Item = &MachineName> {
        self.subjects.iter().filter_map(|subject| match subject {
            Subject::Machine(name) => Some(name),
            _ => None,
        })
    }

    /// Returns the clients among the subjects.
    pub fn clients(&self) -> impl Iterator<Item = &ClientId> {
        self.subjects.iter().filter_map(|subject| match subject {
            Subject::Client(client) => Some(client),
            _ => None,
        })
    }

    /// Returns the names of all subjects, without kind or namespace. For a client, this is the name
    /// of its application, or the first DNS label of the host that it connects to.
    pub fn names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for subject in &self.subjects {
            match subject {
                Subject::Machine(name) => _ = names.insert(name.to_string()),
                Subject::Client(ClientId::Writer(name, _) | ClientId::Reader(name, _)) => {
                    names.insert(name.clone());
                }
                Subject::Pod(pod) => _ = names.insert(pod.short().to_owned()),
                Subject::Service(service) => _ = names.insert(service.short().to_owned()),
                Subject::Workload(owner) => _ = names.insert(owner.name.clone()),
                Subject::Component(service) => _ = names.insert(service.to_string()),
                Subject::Client(client @ ClientId::Probe(probe))
                    if matches!(probe.to, Destination::Http(_) | Destination::Tcp(_)) =>
                {
                    names.extend(client.host().split('.').next().map(str::to_owned));
                }
                Subject::Client(_) => {}
                Subject::Mention(text) => {
                    let words =
                        text.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
                    names.extend(words.filter(|word| !word.is_empty()).map(str::to_owned));
                }
            }
        }
        names
    }
}

impl From<SymptomKind> for Symptom {
    fn from(kind: SymptomKind) -> Self {
        Self {
            kinds: [kind].into(),
            ..Self::default()
        }
    }
}

impl From<Subject> for Symptom {
    fn from(subject: Subject) -> Self {
        Self::from_iter([subject])
    }
}

impl From<ScenarioPart> for Symptom {
    fn from(origin: ScenarioPart) -> Self {
        Self {
            origin: Some(origin),
            ..Self::default()
        }
    }
}

impl FromIterator<Subject> for Symptom {
    fn from_iter<I: IntoIterator<Item = Subject>>(subjects: I) -> Self {
        Self {
            subjects: subjects.into_iter().collect(),
            ..Self::default()
        }
    }
}

impl Mismatch {
    /// Creates a mismatch with an empty symptom.
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            symptom: Symptom::default(),
        }
    }

    /// Extends the symptom. See [`Symptom::with`].
    #[must_use]
    pub fn with(self, more: impl Into<Symptom>) -> Self {
        Self {
            symptom: self.symptom.with(more),
            ..self
        }
    }

    /// Transforms the message, keeping the symptom.
    #[must_use]
    pub fn map(self, reason: impl FnOnce(String) -> String) -> Self {
        Self {
            reason: reason(self.reason),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Probe;

    #[test]
    fn names_omit_kinds_namespaces_and_domains() {
        let client = |to| Subject::Client(ClientId::Probe(Probe::to(to)));
        let symptom = Symptom::from_iter([
            Subject::workload("Deployment", "shop/web"),
            Subject::Mention("app=db".to_owned()),
            client(Destination::Http("http://cart.shop.svc/health".to_owned())),
            client(Destination::Lookup("kubernetes.default.svc".to_owned())),
        ]);
        assert_eq!(
            Vec::from_iter(symptom.names()),
            ["app", "cart", "db", "web"]
        );
    }
}
