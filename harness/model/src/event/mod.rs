//! The events of a run: everything that it does and observes.
//!
//! Checks, reports and numbers are all computed from them. [`crate::record`] writes events, and
//! [`crate::history`] turns them into the state of the cluster over time.

pub mod names;
mod result;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
pub use result::{Exclusion, InvariantOutcome, InvariantResult, Measurement, Unit, Window};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::comparison::Comparison;
use crate::named::named;
use crate::snapshot::Snapshot;
use crate::{
    App, Evaluation, FaultAction, MachineName, Moment, Object, ScenarioPart, SelectorRule, Service,
    State, Symptom, Unknown,
};

/// The format version of `events.jsonl`. It changes when an old reader would misread new logs.
pub const FORMAT: u32 = 3;

/// The line of a step that was taken by hand.
pub const NO_LINE: u32 = 0;

/// Vagrant's output while it removed the machines, in the directory of the run that created them.
pub const REMOVAL_LOG: &str = "logs/removal.log";

/// How often the pressure on the host is recorded.
pub const PRESSURE_INTERVAL: Duration = Duration::from_secs(2);

/// One line of `events.jsonl`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// When it was recorded, on a clock that never jumps.
    pub at: Moment,
    /// The host's clock at that moment.
    pub wall: Timestamp,
    /// What happened.
    #[serde(flatten)]
    pub what: EventKind,
}

impl Event {
    /// When the reported change began. Faults and state changes
    /// are reported after they happened.
    pub fn began(&self) -> Moment {
        let (EventKind::Fault { begun, .. }
        | EventKind::Machine {
            since: Some(begun), ..
        }
        | EventKind::Restart {
            since: Some(begun), ..
        }
        | EventKind::Procedure {
            since: Some(begun), ..
        }
        | EventKind::Crash(Crash { since: begun, .. })
        | EventKind::Warning { since: begun, .. }) = &self.what
        else {
            return self.at;
        };
        // Ignored if the host's clock jumped in between.
        let since = Duration::try_from(self.wall.duration_since(*begun)).ok();
        let since = since.filter(|it| *it <= self.at - Moment::START);
        (self.at - since.unwrap_or_default()).rounded()
    }
}

named! {
    /// How a run, a step or a span of work ended.
    #[derive(Hash, Default, JsonSchema)]
    pub enum Verdict {
        /// All checks were true.
        Passed = "passed",
        /// The cluster misbehaved.
        Failed = "failed",
        /// Quorate or its host could not do its job, so nothing is known about the cluster.
        Error = "error",
        /// The user stopped the run.
        #[default]
        Interrupted = "interrupted",
    }
}

impl Verdict {
    /// The exit status of `quorate run` for this verdict.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Failed => 1,
            Self::Error => 2,
            Self::Interrupted => 130,
        }
    }
}

/// The number of a span in its run.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct SpanId(pub u32);

/// A part of a run.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Choosing a provider, and getting Kubernetes and the node image.
    Prepare,
    /// Building or reusing the cluster.
    BringUp,
    /// The steps of the scenario.
    Scenario,
    /// Collecting logs and removing the machines.
    CleanUp,
}

/// A span that reports treat specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// kubeadm validates the user's settings.
    ValidateSettings,
    /// The invariants are evaluated, after the last step.
    EvaluateInvariants,
}

/// The status of a node's Ready condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Ready {
    /// The node is healthy.
    True,
    /// NotReady, reported by its kubelet.
    False,
    /// NotReady, because its kubelet is silent.
    Unknown,
    /// The node does not exist.
    #[default]
    #[serde(rename = "absent")]
    Absent,
}

/// The state of the watch of all writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StreamState {
    /// It delivers every write.
    Delivering,
    /// An acknowledged write is more than a second late.
    Stalled,
    /// Its connection was cut.
    Cut,
}

/// The kind of a run's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileRole {
    /// A configuration file.
    Config,
    /// The output of a program.
    Log,
    /// The journal of a machine.
    Journal,
    /// The logs of a machine's pods.
    PodLogs,
}

/// The provider of the machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Provider {
    /// Its name.
    pub name: String,
    /// Why it was chosen.
    pub reason: String,
}

/// Software that the cluster was made of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Artifact {
    /// Its name.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The version that was asked for, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted: Option<String>,
    /// Where it came from.
    pub source: String,
    /// Lower-case hexadecimal SHA-256 sums by file name.
    pub sha256: BTreeMap<String, String>,
}

/// When kubelet restarts the containers of a pod.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartPolicy {
    /// Whenever they end.
    #[default]
    Always,
    /// Until they succeed.
    OnFailure,
    /// Not at all.
    Never,
}

/// Any pod but the static ones of the control plane.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Pod {
    /// The DaemonSet it belongs to, or `KIND/NAME` of any other owner, such as `deployment/web`.
    pub owner: String,
    /// Its name, after its namespace and a slash unless that is `default`.
    pub pod: String,
    /// Tells it from earlier pods with the same name, as in a StatefulSet.
    #[serde(default)]
    pub uid: String,
    /// The node it is bound to.
    pub node: Option<String>,
    /// Its phase, such as `Running`.
    pub phase: String,
    /// Whether its Ready condition is True.
    pub ready: bool,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// Its IP address, if it has one.
    pub address: Option<String>,
    /// When its newest container started, by the node's clock.
    pub started: Option<Timestamp>,
    /// The same for its oldest container that still runs.
    #[serde(rename = "first-started")]
    pub first_started: Option<Timestamp>,
    /// When its containers are restarted.
    #[serde(default, rename = "restart-policy")]
    pub restart_policy: RestartPolicy,
    /// Whether it has a readiness gate, or all its containers have a readiness probe.
    #[serde(default, rename = "reports-readiness")]
    pub reports_readiness: bool,
}

impl Pod {
    /// Whether it runs only until its work is done, as the pod of a Job does. Some operators do not
    /// let kubelet restart their servers either, but those report their readiness.
    pub fn is_expected_to_exit(&self) -> bool {
        let has_operator = !["job/", "pod/"].iter().any(|it| self.owner.starts_with(it));
        self.restart_policy != RestartPolicy::Always && !(has_operator && self.reports_readiness)
    }

    /// Whether the API no longer has it.
    pub fn is_gone(&self) -> bool {
        self.phase == "absent"
    }

    /// Whether its containers will never run again, for example after an eviction. Kubernetes keeps
    /// such pods for a long time.
    pub fn has_ended(&self) -> bool {
        ["Failed", "Succeeded"].contains(&self.phase.as_str())
    }

    /// Whether it counts as a replica of its workload.
    pub fn is_live(&self) -> bool {
        !self.terminating && !self.has_ended() && !self.is_gone()
    }
}

/// An etcd member, as it reports itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Etcd {
    /// The machine of the member.
    pub machine: String,
    /// Whether it serves and has a leader.
    pub healthy: bool,
    /// Its member id, in hexadecimal.
    pub member: Option<String>,
    /// The member id of its leader, in hexadecimal.
    pub leader: Option<String>,
    /// How many members it knows.
    pub members: Option<usize>,
    /// Its term: the number of elections.
    pub term: Option<u64>,
    /// Its latest revision.
    pub revision: Option<u64>,
    /// The active alarms, for example `NOSPACE`.
    #[serde(default)]
    pub alarms: Vec<String>,
    /// What went wrong, if anything.
    pub error: Option<String>,
    /// What Quorate saw instead of an answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Silence>,
}

/// What Quorate saw of a server that did not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Silence {
    /// Its machine refused the connection, so it does not run.
    Down,
    /// It accepted a connection from its own machine, but did not serve it.
    Unresponsive,
    /// Quorate could not reach it. This says nothing about the server.
    Unreachable,
}

named! {
    /// How a write to an application has ended.
    pub enum WriteOutcome {
        /// It must never be lost.
        Acknowledged = "acknowledged",
        /// It has certainly not happened.
        Refused = "refused",
        /// It may have happened or not.
        Unknown = "unknown",
    }
}

/// Acknowledged writes of one client that are missing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Loss {
    /// The client that has written them.
    pub client: String,
    /// When the first was acknowledged, in seconds since the run started.
    pub start: Moment,
    /// When the last was.
    pub end: Moment,
    /// How many they are.
    pub writes: usize,
}

/// A comparison of what the API or an application has stored with the writes to it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct WritesAudit {
    /// The application, unless it is the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// The machine of the API server that was asked. Empty for an application.
    pub server: String,
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// The `seq` of the last of them.
    pub last: u64,
    /// How many of them are missing.
    pub lost: usize,
    /// How many of them have a different revision than the acknowledged one, or are out of order.
    pub out_of_order: usize,
    /// How many of them still exist, although they are newer than the snapshot of etcd that was
    /// restored.
    #[serde(default)]
    pub leftover: usize,
    /// Some of the lost, disordered and leftover ones.
    pub examples: Vec<String>,
    /// When the lost writes to an application were acknowledged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
    /// How many writes an application has stored although it has refused them.
    #[serde(default)]
    pub rejected_present: usize,
    /// Some of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejected_examples: Vec<String>,
    /// How many writes an application has stored more than once.
    #[serde(default)]
    pub repeated: usize,
    /// Some of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repeated_examples: Vec<String>,
}

/// A read that lacks a write which was acknowledged before the read began.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StaleRead {
    /// The client that has read.
    pub reader: App,
    /// When the read began.
    pub began: Moment,
    /// The number of the oldest such write.
    pub write: u64,
    /// The client that has written it.
    pub writer: App,
    /// When it was acknowledged.
    pub acknowledged: Moment,
}

impl StaleRead {
    /// How old the write was when the read began.
    pub fn age(&self) -> Duration {
        self.began - self.acknowledged
    }
}

impl WritesAudit {
    /// What was written to, in words.
    pub fn subject(&self) -> &str {
        self.of.as_deref().unwrap_or("the API")
    }
}

/// A comparison of the data of the etcd members, at the same revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EtcdHash {
    /// The revision of the data that was hashed.
    pub revision: u64,
    /// The hashes by machine. Members that lag or are silent have none.
    pub hashes: BTreeMap<String, u32>,
    /// The machines whose members said that they have not reached the revision.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub behind: BTreeSet<String>,
}

/// What an API server answered when it was asked directly whether it is ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Readyz {
    /// The machine of the API server.
    pub machine: String,
    /// Whether it says that it is ready.
    pub ready: bool,
    /// The HTTP status, if it answered.
    pub status: Option<u16>,
    /// What went wrong, if anything.
    pub error: Option<String>,
}

/// A test of the cluster for a check, because the observers do not see what it needs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Test {
    /// Identifies the check: its key in scenarios, followed by its parameters after a space.
    pub id: String,
    /// The check in words.
    pub check: String,
    /// When it began.
    pub began: Moment,
    /// The result.
    #[serde(flatten)]
    pub evaluation: Evaluation,
    /// What it found. Its keys depend on the check.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub found: Json,
}

/// A container or a kubelet that did not run, or kept crashing, when the run failed or broke.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Crash {
    /// The machine on which it crashed.
    pub machine: String,
    /// The name of the container, or `kubelet`.
    #[serde(default)]
    pub name: String,
    /// Its pod, unless it is a part of the control plane.
    pub pod: Option<String>,
    /// When the container that ended was created, by the machine's clock.
    pub started: Option<Timestamp>,
    /// When it ended, by the machine's clock.
    pub since: Timestamp,
    /// How often it had been restarted before.
    pub restarts: Option<u32>,
    /// What ended, how it ended, and its last errors.
    pub message: String,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.machine, self.message)
    }
}

/// The end of a container that should have kept running.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Exit {
    /// Its pod, after the namespace and a slash unless that is `default`.
    pub pod: String,
    /// Its name.
    pub container: String,
    /// The machine of its node.
    pub node: String,
    /// Its exit code.
    pub code: i32,
    /// Whether the kernel killed it for lack of memory.
    #[serde(
        rename = "out-of-memory",
        default,
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub is_out_of_memory: bool,
    /// Its memory limit, such as `48Mi`, if it has one.
    #[serde(rename = "memory-limit", skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<String>,
    /// When it had started, by the node's clock.
    pub started: Option<Timestamp>,
    /// When it ended, by the node's clock. If its runtime has lost it, this is when the next one
    /// started, if that has happened.
    pub ended: Option<Timestamp>,
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            pod,
            container,
            node,
            code,
            ..
        } = self;
        write!(f, "{container} in pod {pod} on {node} exited with {code}")
    }
}

/// A pod that was removed from the API before its kubelet had reported the end of its containers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ForcedDeletion {
    /// The name of the pod, as in [`Pod::pod`].
    pub pod: String,
    /// The machine of its node.
    pub node: String,
}

/// What happened. Machines and nodes have the names of the topology.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "kebab-case",
    rename_all_fields = "kebab-case"
)]
pub enum EventKind {
    /// Always the first event.
    RunStarted {
        /// [`FORMAT`] of the writer.
        format: u32,
        /// The id of the run.
        run: String,
        /// The version of Quorate.
        version: String,
        /// The name of the scenario.
        scenario: String,
        /// What the scenario tests, in the words of its author.
        #[serde(skip_serializing_if = "Option::is_none")]
        description: Option<String>,
        /// The path of the scenario file.
        path: String,
        /// The text of the scenario file.
        text: String,
        /// The seed of random choices.
        #[serde(default)]
        seed: u64,
        /// The file of the user's own cluster, if the run uses one.
        #[serde(skip_serializing_if = "Option::is_none")]
        cluster: Option<String>,
        /// The options of the command line that influence how the cluster is built.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        options: Vec<String>,
        /// The name of the test, if `cargo test` has started the run.
        #[serde(skip_serializing_if = "Option::is_none")]
        test: Option<String>,
        /// The directory that the paths in the scenario file start from, if the file is not in it.
        #[serde(skip_serializing_if = "Option::is_none")]
        directory: Option<String>,
    },
    /// The provider of the machines was chosen.
    Provider(Provider),
    /// A part of the cluster's software, for example `kubernetes` or `node-image`.
    Artifact(Artifact),
    /// The settings that can influence the run's numbers.
    Settings {
        /// Values by name.
        settings: BTreeMap<String, String>,
    },
    /// A step of the scenario. All are recorded before the run starts.
    StepPlanned {
        /// Its index, from 0.
        step: usize,
        /// The step in words.
        title: String,
        /// Its line in the scenario file, from 1, or [`NO_LINE`].
        line: u32,
        /// What it expects, if it has a check.
        expects: Option<String>,
    },
    /// An invariant of the scenario. All are recorded before the run starts.
    InvariantPlanned {
        /// Its title.
        invariant: String,
        /// Its line in the scenario file, from 1.
        line: u32,
    },
    /// The scenario says that a step or an invariant fails because of an open bug.
    KnownFailure {
        /// What fails.
        of: ScenarioPart,
        /// The address of the bug report.
        link: String,
    },
    /// A span of work starts.
    SpanStarted {
        /// The new span.
        span: SpanId,
        /// The part of the run.
        phase: Phase,
        /// Its title, a short imperative.
        title: String,
        /// The machine, if it is about one.
        machine: Option<String>,
        /// The scenario's step, if it is one.
        step: Option<usize>,
        /// The stage, if it is one.
        #[serde(skip_serializing_if = "Option::is_none")]
        stage: Option<Stage>,
    },
    /// The progress of a span. Replaces earlier progress.
    Progress {
        /// The span that made progress.
        span: SpanId,
        /// What it is doing or waiting for.
        message: String,
        /// How much is done, in `unit`.
        done: Option<u64>,
        /// How much there is, in `unit`.
        total: Option<u64>,
        /// The unit of `done` and `total`, for example `bytes`.
        unit: Option<String>,
    },
    /// A span of work ends.
    SpanEnded {
        /// The span that ended.
        span: SpanId,
        /// How it ended.
        verdict: Verdict,
        /// Its duration in seconds.
        #[serde(with = "crate::seconds")]
        took: Duration,
        /// Why it did not pass, or its result.
        message: Option<String>,
    },
    /// A machine changed its state.
    Machine {
        /// The name of the machine.
        machine: String,
        /// Its new state.
        state: State,
        /// The provider's output that proves it.
        proof: String,
        /// When the state changed, by the host's clock, if the provider reports it.
        #[serde(skip_serializing_if = "Option::is_none")]
        since: Option<Timestamp>,
    },
    /// A step injected a fault into a machine or reverted one, and this was proven.
    Fault {
        /// The scenario's step; none if the fault was reverted at the end of the run.
        step: Option<usize>,
        /// The machine that the step acted on.
        machine: String,
        /// The action of the step, with its effects.
        #[serde(flatten)]
        verb: Box<FaultAction>,
        /// The faults that it reverted.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        reverted: Vec<FaultAction>,
        /// The host's clock just before.
        begun: Timestamp,
        /// The output that proves it.
        proof: String,
    },
    /// A step begins to inject or revert a fault.
    InjectionBegan {
        /// The machines that are getting a fault of their own. Empty for a revert or a fault in pods.
        machines: Vec<String>,
        /// The machines on which only some pods are getting a fault that lasts.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pods_on: Vec<String>,
        /// Whether the fault switches its machines off or pauses them.
        #[serde(default)]
        halts: bool,
    },
    /// That step has recorded its faults, or has given up.
    InjectionEnded,
    /// The latest fault on a machine acts only on some of its pods.
    PodsHit {
        /// The name of the machine.
        machine: String,
        /// The uids of the pods by their names, as in [`Pod`].
        pods: BTreeMap<String, String>,
    },
    /// The container runtime of a node has stopped responding after a command of the user's, or
    /// responds again.
    Runtime {
        /// The name of the machine.
        machine: String,
        /// Whether the runtime responds now.
        responds: bool,
    },
    /// A procedure of the user's has ended. It may have changed these machines.
    Procedure {
        /// The machines that it ran on.
        machines: Vec<String>,
        /// Whether it ran on all of them at the same time.
        #[serde(default)]
        parallel: bool,
        /// When it began, by the host's clock.
        since: Option<Timestamp>,
    },
    /// The manifest of a static pod changed, or a unit was stopped or started. Only watched in
    /// scenarios with procedures.
    Restart {
        /// The machine of the service.
        machine: String,
        /// The service that restarted.
        service: Service,
        /// When that happened, by the host's clock, if the machine knows it.
        since: Option<Timestamp>,
    },
    /// Machines were chosen for a fault.
    Selection {
        /// The scenario's step.
        step: usize,
        /// How they were chosen.
        rule: SelectorRule,
        /// The name of the choice.
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// The chosen machines.
        machines: Vec<String>,
        /// Why these machines were chosen.
        why: String,
    },
    /// A node's Ready condition changed.
    Node {
        /// The name of the node.
        node: String,
        /// The status of its Ready condition.
        ready: Ready,
        /// The condition's reason.
        reason: String,
        /// Its roles, from its labels.
        roles: Vec<String>,
    },
    /// A node's kubelet renewed its lease.
    NodeLease {
        /// The name of the node.
        node: String,
        /// When, by the node's clock.
        renewed: Timestamp,
    },
    /// The lease of a control plane component has a new holder.
    ComponentLease {
        /// The component, for example `kube-scheduler`.
        component: String,
        /// The holder's machine; none if nobody holds the lease.
        machine: Option<String>,
        /// The holder's identity.
        holder: String,
        /// How often the holder has changed.
        transitions: i32,
        /// When it was acquired, by the holder's clock.
        acquired: Option<Timestamp>,
    },
    /// A container has ended, and kubelet starts it again.
    Exit(Exit),
    /// A running pod was deleted without a grace period.
    ForcedDeletion(ForcedDeletion),
    /// Any other Lease has a new holder.
    Lease {
        /// The name of the Lease: `NAME`, or `NAMESPACE/NAME` outside of `default`.
        lease: String,
        /// The holder's identity; none if nobody holds it.
        holder: Option<String>,
    },
    /// Whether a machine has the virtual address of the API.
    VirtualIp {
        /// The name of the machine.
        machine: String,
        /// Whether it has the address now.
        held: bool,
    },
    /// A pod appeared or changed.
    Pod(Pod),
    /// A Deployment, StatefulSet, DaemonSet or standalone ReplicaSet appeared, was scaled, or was deleted.
    Scale {
        /// Its name, as in [`Pod::owner`].
        owner: String,
        /// How many pods it declares. Zero if it is being deleted, or the user has excluded it.
        replicas: usize,
    },
    /// A DaemonSet changed.
    DaemonSet {
        /// The name of the DaemonSet.
        name: String,
        /// Whether it exists.
        exists: bool,
        /// How many nodes should run a pod of it.
        desired: i32,
        /// How many pods are ready.
        ready: i32,
    },
    /// A watch through the balancer broke, or is up to date.
    Watch {
        /// What is watched.
        of: String,
        /// Whether the watch is connected now.
        connected: bool,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// One request to the API through the balancer, over a new connection.
    ApiSample {
        /// Whether it succeeded.
        ok: bool,
        /// The HTTP status, if there was an answer.
        status: Option<u16>,
        /// Milliseconds until it succeeded or failed.
        latency_ms: f64,
        /// The machine of the server that answered, if its certificate says so.
        server: Option<String>,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// One attempt to use an application, or the API in another way than [`EventKind::ApiSample`].
    AppSample {
        /// The client that made the attempt.
        app: App,
        /// Whether it worked.
        ok: bool,
        /// Milliseconds until it worked or failed.
        latency_ms: f64,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// A client could not send a request. That says nothing about what it would have used.
    Unsent {
        /// The client.
        client: App,
        /// Why it could not send the request.
        unknown: Unknown,
    },
    /// Quorate did not run for a while, for example because its host was overloaded. What it
    /// measured meanwhile does not count.
    Stall {
        /// When that began.
        from: Moment,
        /// When it ended.
        to: Moment,
    },
    /// An API server was asked whether it is ready.
    Readyz(Readyz),
    /// One write through the balancer.
    Write {
        /// Its number, from 1.
        seq: u64,
        /// The ConfigMap that it creates or changes in the `quorate-writes` namespace.
        object: String,
        /// Whether the API acknowledged it. It may have happened even if not.
        acknowledged: bool,
        /// Its revision in etcd.
        revision: Option<u64>,
        /// Milliseconds until it was acknowledged or failed.
        latency_ms: f64,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// One write to an application. Of those that were acknowledged, about four a second are
    /// recorded.
    ClientWrite {
        /// The name of the application.
        of: String,
        /// The node of the client, unless it is this host.
        from: Option<MachineName>,
        /// How it has ended.
        outcome: WriteOutcome,
        /// Milliseconds until then.
        latency_ms: f64,
        /// The primary that has acknowledged it, if the client can tell.
        server: Option<String>,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// A new client of an application has had its first write acknowledged.
    FirstWrite {
        /// The name of the application.
        of: String,
        /// Milliseconds from its start until then.
        latency_ms: f64,
        /// The primary that has acknowledged it, if the client can tell.
        server: Option<String>,
    },
    /// A read has missed a write. The [`EventKind::AppSample`] of that read follows.
    StaleRead(StaleRead),
    /// The writes were compared with what the cluster has stored.
    WritesAudit(WritesAudit),
    /// The watch of all writes through the balancer changed its state, or missed or repeated a
    /// write.
    Stream {
        /// The new state of the watch.
        state: StreamState,
        /// Seconds since it had last delivered everything; 0 if it has.
        #[serde(with = "crate::seconds")]
        gap: Duration,
        /// The latest delivered revision.
        revision: u64,
        /// The number of delivered changes.
        delivered: u64,
        /// The number of missed acknowledged writes.
        missed: u64,
        /// The number of repeated changes.
        repeated: u64,
        /// How often it could not resume, and everything had to be listed again.
        relisted: u64,
        /// What went wrong, if anything.
        error: Option<String>,
    },
    /// A check tested the cluster.
    Test(Test),
    /// The hashes of etcd's data were read.
    EtcdHash(EtcdHash),
    /// An etcd member was asked for its state.
    Etcd(Etcd),
    /// The run writes a file into its directory.
    File {
        /// Its path in the run's directory.
        path: String,
        /// What it is.
        role: FileRole,
        /// The machine that it is about, if any.
        machine: Option<String>,
        /// The text of a configuration file, without secrets.
        text: Option<String>,
    },
    /// `kubectl` can use the cluster with this file, until the machines are removed.
    Kubeconfig {
        /// The path of the file.
        path: String,
    },
    /// Something the user should know that does not change the verdict.
    Notice {
        /// The text for the user.
        message: String,
    },
    /// The run tests something kinder than the scenario asks for. Reports say so under the verdict.
    Caveat {
        /// The text for the user.
        message: String,
    },
    /// A machine or an etcd member changed, but no step of the scenario caused it.
    Unexplained {
        /// The name of the machine.
        machine: String,
        /// What happened to it.
        message: String,
    },
    /// The settings and units of the machines were read before the first fault.
    FirstSnapshot(Box<Snapshot>),
    /// The state of the cluster was read for a diagnosis.
    Snapshot(Box<Snapshot>),
    /// A program crashed on a machine.
    Crash(Crash),
    /// Kubernetes reported a problem: an event of the type `Warning`.
    Warning {
        /// The object that has the problem.
        object: Object,
        /// The event's reason, for example `FailedScheduling`.
        reason: String,
        /// The text for the user.
        message: String,
        /// When it was last reported, by the clock of the cluster.
        since: Timestamp,
        /// Whether the object is a pod that still had this problem, and had not started.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pending: bool,
    },
    /// An invariant was seen to be violated. [`EventKind::Evaluated`] has its final number.
    Violation {
        /// The index of the invariant, from 0.
        index: usize,
        /// The invariant in words.
        invariant: String,
        /// How it was violated.
        message: String,
        /// When the violation began, if that was earlier.
        since: Option<Moment>,
    },
    /// A person has taken over.
    ConsoleOpened,
    /// Quorate has stopped measuring.
    Measured(Window),
    /// The result of an invariant. They come in the order of [`EventKind::InvariantPlanned`].
    Evaluated {
        /// The index of the invariant, from 0.
        index: usize,
        /// The invariant in words.
        invariant: String,
        /// Its result.
        #[serde(flatten)]
        result: InvariantResult,
    },
    /// A `hold` had no evidence for a while.
    Unobserved {
        /// The scenario's step.
        step: usize,
        /// The longest such time.
        #[serde(rename = "seconds", with = "crate::seconds")]
        duration: Duration,
    },
    /// How busy the host of Quorate has been since the last such event.
    Pressure {
        /// The percentage of the time in which some task waited for a CPU.
        cpu: u8,
        /// The same for a disk.
        io: u8,
    },
    /// The last event of every run that was not killed. Only comparisons follow it.
    RunEnded {
        /// The verdict of the run.
        verdict: Verdict,
        /// The reason for the verdict.
        reason: String,
        /// The reason as data. A broken run has it only if the cluster was not ready for the first step.
        #[serde(skip_serializing_if = "Option::is_none")]
        symptom: Option<Symptom>,
    },
    /// The run was compared with a baseline.
    Compared {
        /// The result for each metric.
        comparison: Comparison,
    },
    /// An event of another version of Quorate.
    #[serde(other)]
    Other,
}
