//! The scenario language as Rust values.
//!
//! A Rust test writes the same language as a scenario file, one step at a time. Each type here
//! serializes as what the file would say, and the decoders of files validate it. So a value that is
//! out of range is an error when a test uses it, not when it is created.
//!
//! A type has only the methods that make sense for it. The constructors are beside the decoders,
//! in the file of each fault, check and step.
//!
//! The library exports all public types of this module, and `Service`.

mod clients;
pub mod kind;
#[cfg(test)]
pub(crate) mod tests;
mod units;

use std::fmt;
use std::marker::PhantomData;
use std::ops::Not;

pub use clients::{Containers, Requests, Watch, Writes};
use quorate_model::named::named;
use quorate_observers::client::Factory;
use quorate_syntax::known_failure;
use serde::{Serialize, Serializer};
use serde_json::{Value as Json, json};
pub use units::{Bandwidth, Percentage, Rate, Size};

/// The machines that a fault, a check or a procedure is about: names, a group, or a choice.
///
/// Strings and lists of strings convert into it. Choices are made when the step runs, among
/// machines without active faults.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Fault, Target};
///
/// let one = Fault::reboot("master2");
/// let two = Fault::reboot(["master1", "master2"]);
/// let group = Fault::reboot(Target::Workers);
/// let choice = Fault::kill(Target::EtcdLeader.named("old-leader"));
/// let same_machine = Fault::start("old-leader");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// A machine, or an earlier choice that was [named](Self::named): `master2`.
    Name(String),
    /// These machines: `[master1, master2]`.
    List(Vec<String>),
    /// All masters: `masters`.
    Masters,
    /// All workers: `workers`.
    Workers,
    /// All masters and workers: `nodes`.
    Nodes,
    /// All machines with an etcd member: `etcd`.
    Etcd,
    /// All machines, including the balancer: `machines`.
    Machines,
    /// The balancer, whatever its name is: `balancer`.
    Balancer,
    /// A random master: `one-master`.
    OneMaster,
    /// The masters in turn. The first step gets the first one, the next step the second:
    /// `next-master`.
    NextMaster,
    /// A random worker: `one-worker`.
    OneWorker,
    /// The worker with the most pods of a workload: `worker-of web`. See [`Self::worker_of`].
    WorkerOf(String),
    /// Random etcd members whose loss leaves a quorum, such as one of three: `minority`.
    Minority,
    /// Random etcd members whose loss breaks the quorum, such as two of three: `majority`.
    Majority,
    /// The machine of the etcd leader: `etcd-leader`.
    EtcdLeader,
    /// A random machine with an etcd member that is not the leader: `not-etcd-leader`.
    NotEtcdLeader,
    /// The master whose controller manager holds the lease: `controller-manager-leader`.
    ControllerManagerLeader,
    /// The master whose scheduler holds the lease: `scheduler-leader`.
    SchedulerLeader,
    /// The node with the most pods of the cluster's DNS, usually a master: `dns-master`.
    DnsMaster,
    /// The balancer or master that has the virtual address: `vip-holder`.
    VipHolder,
    /// The nodes of the running pods with some labels: `node-of app=db`. See [`Self::node_of`].
    NodeOf(String),
    /// The node of the holder of a Lease: `holder-of my-lease`. See [`Self::holder_of`].
    HolderOf(String),
    /// The nodes of a group that have some labels: `workers with zone=a`. See [`Self::with`].
    With(Box<Target>, String),
    /// A group without a machine or a choice: `workers except primary`. See [`Self::except`].
    Except(Box<Target>, Box<Target>),
    /// The machines of the latest choice: `chosen`.
    Chosen,
    /// A choice with a name for later steps: `one-master as first`. See [`Self::named`].
    As(Box<Target>, String),
}

impl Target {
    /// The worker with the most pods of a Deployment, StatefulSet or DaemonSet. Write
    /// `NAMESPACE/NAME` for one outside the `default` namespace.
    ///
    /// YAML: `worker-of web`
    pub fn worker_of(workload: impl Into<String>) -> Self {
        Self::WorkerOf(workload.into())
    }

    /// The nodes of all running pods that a label selector matches. Add ` in NAMESPACE` if pods in
    /// several namespaces have these labels.
    ///
    /// YAML: `node-of app=db`
    pub fn node_of(selector: impl Into<String>) -> Self {
        Self::NodeOf(selector.into())
    }

    /// The node of the holder of a Lease. Write `NAMESPACE/NAME` for one outside the `default`
    /// namespace.
    ///
    /// YAML: `holder-of operators/my-lease`
    pub fn holder_of(lease: impl Into<String>) -> Self {
        Self::HolderOf(lease.into())
    }

    /// The nodes of what a Bash command on this host prints: names or addresses of pods or nodes.
    ///
    /// YAML: `node-of $(echo db-0)`
    pub fn node_of_output(command: &str) -> Self {
        Self::NodeOf(format!("$({command})"))
    }

    /// The nodes of this group that have these labels in the topology or the cluster file, as in
    /// `workers with zone=a`.
    #[must_use]
    pub fn with(self, labels: impl Into<String>) -> Self {
        Self::With(Box::new(self), labels.into())
    }

    /// This group without a machine or a choice.
    ///
    /// YAML: `workers except primary`
    #[must_use]
    pub fn except(self, without: impl Into<Self>) -> Self {
        Self::Except(Box::new(self), Box::new(without.into()))
    }

    /// Gives a choice a name. Later steps use the name to refer to the same machines.
    ///
    /// YAML: `one-master as first`
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self::As(Box::new(self), name.into())
    }
}

/// Writes the target as a scenario file does.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Name(name) => name,
            Self::List(names) => return write!(f, "[{}]", names.join(", ")),
            Self::Masters => "masters",
            Self::Workers => "workers",
            Self::Nodes => "nodes",
            Self::Etcd => "etcd",
            Self::Machines => "machines",
            Self::Balancer => "balancer",
            Self::OneMaster => "one-master",
            Self::NextMaster => "next-master",
            Self::OneWorker => "one-worker",
            Self::WorkerOf(workload) => return write!(f, "worker-of {workload}"),
            Self::Minority => "minority",
            Self::Majority => "majority",
            Self::EtcdLeader => "etcd-leader",
            Self::NotEtcdLeader => "not-etcd-leader",
            Self::ControllerManagerLeader => "controller-manager-leader",
            Self::SchedulerLeader => "scheduler-leader",
            Self::DnsMaster => "dns-master",
            Self::VipHolder => "vip-holder",
            Self::NodeOf(selector) => return write!(f, "node-of {selector}"),
            Self::HolderOf(lease) => return write!(f, "holder-of {lease}"),
            Self::Except(group, without) => return write!(f, "{group} except {without}"),
            Self::With(group, labels) => return write!(f, "{group} with {labels}"),
            Self::Chosen => "chosen",
            Self::As(choice, name) => return write!(f, "{choice} as {name}"),
        })
    }
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::List(names) => names.serialize(serializer),
            word => serializer.collect_str(word),
        }
    }
}

impl From<&str> for Target {
    fn from(name: &str) -> Self {
        Self::Name(name.to_owned())
    }
}

impl From<String> for Target {
    fn from(name: String) -> Self {
        Self::Name(name)
    }
}

impl From<&String> for Target {
    fn from(name: &String) -> Self {
        Self::Name(name.clone())
    }
}

impl<T: AsRef<str>> From<&[T]> for Target {
    fn from(names: &[T]) -> Self {
        Self::List(names.iter().map(|name| name.as_ref().to_owned()).collect())
    }
}

impl<T: AsRef<str>, const N: usize> From<[T; N]> for Target {
    fn from(names: [T; N]) -> Self {
        names.as_slice().into()
    }
}

impl<T: AsRef<str>> From<Vec<T>> for Target {
    fn from(names: Vec<T>) -> Self {
        names.as_slice().into()
    }
}

impl<T: AsRef<str>> From<&Vec<T>> for Target {
    fn from(names: &Vec<T>) -> Self {
        names.as_slice().into()
    }
}

/// Pods for a fault that spares the rest of their nodes.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Fault, Pods};
///
/// let frozen = Fault::pause(Pods::with("app=db").on("worker1"));
/// let unreachable = Fault::isolate(Pods::with("role=primary"));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pods {
    pods: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    on: Option<Target>,
}

impl Pods {
    /// The running pods that a label selector matches. Add ` in NAMESPACE` if pods in several
    /// namespaces have these labels.
    pub fn with(selector: impl Into<String>) -> Self {
        Self {
            pods: selector.into(),
            on: None,
        }
    }

    /// Only those on these nodes.
    #[must_use]
    pub fn on(self, nodes: impl Into<Target>) -> Self {
        Self {
            on: Some(nodes.into()),
            ..self
        }
    }
}

/// What a pause or a network fault acts on. [`Pods`] and every [`Target`] convert into it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum MachinesOrPods {
    /// Whole machines.
    Machines(Target),
    /// Only some pods.
    Pods(Pods),
}

impl MachinesOrPods {
    /// Adds its keys to the parameters of a step.
    pub(crate) fn with(self, parameters: Json) -> Json {
        match self {
            Self::Machines(on) => merged(json!({ "on": on }), parameters),
            Self::Pods(pods) => merged(json!(pods), parameters),
        }
    }
}

impl<T: Into<Target>> From<T> for MachinesOrPods {
    fn from(target: T) -> Self {
        Self::Machines(target.into())
    }
}

impl From<Pods> for MachinesOrPods {
    fn from(pods: Pods) -> Self {
        Self::Pods(pods)
    }
}

/// The other side of a [partition](Fault::partition). Every [`Target`] converts
/// into it. See [`Fault`] for an example.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Peers {
    /// All other machines: `others`.
    Others,
    /// All other masters: `other-masters`.
    OtherMasters,
    /// These machines.
    #[serde(untagged)]
    Target(Target),
}

impl<T: Into<Target>> From<T> for Peers {
    fn from(target: T) -> Self {
        Self::Target(target.into())
    }
}

/// Something that breaks on machines, or a step that reverts it.
///
/// ```
/// # mod quorate { pub use quorate_steps::constructors::*; pub use quorate_model::Service; }
/// use std::time::Duration;
///
/// use quorate::{Fault, Peers, Service, Percentage, Slowdown, Target};
///
/// let power_cut = Fault::kill(Target::EtcdLeader);
/// let no_etcd = Fault::stop_service(Service::Etcd, "master2");
/// let split = Fault::partition("master1", Peers::OtherMasters);
/// let lag = Slowdown::delay(Duration::from_millis(100)).and(Slowdown::loss(Percentage::new(5)));
/// let bad_network = Fault::slow(Target::Masters, lag);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use = "a fault does nothing until it is injected"]
pub struct Fault(pub(crate) Json);

/// How [`Fault::slow`] slows down a network: a bandwidth limit, a delay, lost packets, or several
/// of these. See [`Fault`] for an example.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Slowdown(pub(crate) Json);

named! {
    /// A certificate of the control plane, by its file name. See [`Fault::expire`].
    pub enum Certificate {
        /// Of the API server for its clients.
        Apiserver = "apiserver",
        /// Of the API server for etcd.
        ApiserverEtcdClient = "apiserver-etcd-client",
        /// Of the API server for kubelets.
        ApiserverKubeletClient = "apiserver-kubelet-client",
        /// Of etcd for its clients.
        EtcdServer = "etcd-server",
        /// Of etcd for other members.
        EtcdPeer = "etcd-peer",
    }
}

/// A statement about the cluster. It is true or false, or nobody can tell.
///
/// `!check` is true if the check is false. If nobody can tell, neither is true.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::Check;
///
/// let ready = Check::nodes_ready();
/// let noticed = Check::node_not_ready("master2");
/// let replicas = Check::deployment_ready("kube-system/coredns", 2);
/// let degraded = !Check::etcd_healthy();
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use = "a check does nothing until it is expected or held"]
pub struct Check(pub(crate) Json);

/// YAML: `not: { etcd: healthy }`
impl Not for Check {
    type Output = Self;

    fn not(mut self) -> Self {
        // The language has no `not` within `not`.
        match self.0.get_mut("not") {
            Some(check) => Self(check.take()),
            None => Self(json!({ "not": self.0 })),
        }
    }
}

/// Something that must hold from the first step to the end. Every [`Threshold`] and [`Check`] converts
/// into it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use = "an invariant does nothing until it is added to a test"]
pub struct Invariant(pub(crate) Json);

impl Invariant {
    /// Says that the invariant is violated because of the open bug at this link. The test then
    /// passes if it fails just here, and fails if the invariant holds.
    ///
    /// In a scenario file, this is `known-failure`.
    pub fn known_failure(mut self, link: &str) -> Self {
        self.0[known_failure::KEY] = json!(link);
        self
    }
}

/// A limit that must hold from the first step to the end. [`Requests`], [`Writes`], [`Watch`] and
/// [`Containers`] create one.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::Writes;
///
/// let open_bug = Writes::to("db").none_lost().known_failure("https://example.com/issues/1");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent, bound = "")]
#[must_use = "a limit does nothing until it is added to a test"]
pub struct Threshold<K = kind::Clients>(pub(crate) Json, PhantomData<K>);

impl<K> Threshold<K> {
    /// The same as [`Invariant::known_failure`].
    pub fn known_failure(self, link: &str) -> Self {
        Self(Invariant::from(self).known_failure(link).0, PhantomData)
    }
}

impl<K> From<Threshold<K>> for Invariant {
    fn from(limit: Threshold<K>) -> Self {
        Self(limit.0)
    }
}

/// The check must be true all the time. Checks that refer to a step, such as
/// [`Check::api_balanced`], cannot be invariants.
impl From<Check> for Invariant {
    fn from(check: Check) -> Self {
        Self(check.0)
    }
}

/// The clients or the time that a limit leaves out. In a scenario file, this is `except`.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use std::time::Duration;
///
/// use quorate::{Except, Writes};
///
/// let pauses = Writes::to("db")
///     .outage_below(Duration::from_secs(30))
///     .except(Except::cut_off().plus(Duration::from_secs(60)));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Except(pub(crate) Json);

/// A command of yours or an upgrade of Kubernetes. It runs while Quorate observes the cluster.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use std::time::Duration;
///
/// use quorate::{Procedure, Target};
///
/// let renew = Procedure::command("kubeadm certs renew all")
///     .on(Target::Masters)
///     .within(Duration::from_secs(60));
/// let upgrade = Procedure::upgrade("master1");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use = "a procedure does nothing until it is run"]
#[serde(transparent, bound = "")]
pub struct Procedure<K>(pub(crate) Json, pub(crate) PhantomData<K>);

/// What keeps the cluster busy during a test. By default, a cluster is almost idle.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Load, Rate};
///
/// let busy = Load::writes(Rate::per_second(200));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use]
pub struct Load(pub(crate) Json);

/// The clients of one application. They write numbers to it during the whole test, and read them
/// back at the end.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Clients, Target, Writes};
///
/// let db = Clients::postgres("postgres://app@db-rw.default.svc/app")
///     .password_from("db-app", "password")
///     .from(Target::Workers);
/// let none_lost = Writes::to("db").none_lost();
/// ```
#[derive(Debug, Clone, Serialize)]
#[serde(transparent)]
#[must_use = "clients do nothing until they are added to a test"]
pub struct Clients {
    pub(crate) settings: Json,
    /// Present if they are written in Rust.
    #[serde(skip)]
    pub(crate) factory: Option<Factory>,
}

/// What a scenario file would say for a check.
pub fn json_of(check: Check) -> Json {
    check.0
}

/// What creates these clients, if they are written in Rust. A method would be part of the library.
pub fn factory_of(clients: Clients) -> Option<Factory> {
    clients.factory
}

/// Adds the keys of the second mapping to the first. It replaces keys that both have.
pub fn merged(mut mapping: Json, more: Json) -> Json {
    if let (Json::Object(mapping), Json::Object(more)) = (&mut mapping, more) {
        mapping.extend(more);
    }
    mapping
}

/// Sets a parameter in a mapping with one key, such as `within` in `run: { command: make }`.
pub(crate) fn with_parameter(mut step: Json, key: &str, value: impl Serialize) -> Json {
    if let Some(parameters) = step.as_object_mut().and_then(|it| it.values_mut().next()) {
        parameters[key] = json!(value);
    }
    step
}
