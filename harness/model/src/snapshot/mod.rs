//! A point-in-time snapshot of a cluster, which is the input to diagnosis and `quorate check`.

mod dependency;
mod machine;
mod migration;
pub(crate) mod request_path;
mod role;
mod scheduling;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::dependency::*;
pub use self::machine::*;
use self::migration::non_empty;
use self::request_path::{ForeignRoute, Route, Scheme};
pub use self::role::*;
pub use self::scheduling::*;
use crate::gap::Gap;
use crate::{MachineName, Owner, PodName, ServiceName};

/// The state of a cluster. Parts that could not be read are empty, and are listed in `gaps`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Snapshot {
    /// The URL at which clients reach the API. `None` if it is unknown.
    #[serde(deserialize_with = "non_empty")]
    pub api: Option<String>,
    /// The address of each machine, by name.
    pub addresses: BTreeMap<MachineName, String>,
    /// The state of each machine that responded, by name.
    pub machines: BTreeMap<MachineName, MachineSnapshot>,
    /// The pods' log messages that began after the fault, for each machine without SSH.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_errors: BTreeMap<MachineName, Vec<LoggedError>>,
    /// The nodes that the API lists.
    pub nodes: Vec<NodeSnapshot>,
    /// The etcd and control plane static pods that the API lists.
    pub control_plane: Vec<Instance>,
    /// The leader election Leases of kube-controller-manager and kube-scheduler, by component.
    pub leases: BTreeMap<String, LeaseSnapshot>,
    /// The `server` in the kube-proxy ConfigMap.
    pub kube_proxy_server: Option<String>,
    /// The pods that are not in a terminal phase.
    pub pods: Vec<PodSnapshot>,
    /// The reasons why lost pods could not be replaced, by [`PodSnapshot::owner`].
    pub obstacles: BTreeMap<Owner, BTreeSet<PodObstacle>>,
    /// The Services.
    pub services: Vec<ServiceSnapshot>,
    /// The Service that each ExternalName Service points to, if it is in the cluster.
    pub aliases: BTreeMap<ServiceName, ServiceName>,
    /// The Services whose selector names no role, so that a standby never joins them.
    pub fixed_services: BTreeSet<ServiceName>,
    /// The Services that each workload calls.
    pub dependencies: Vec<Dependency>,
    /// The workloads that cannot simply run more replicas.
    pub singletons: BTreeMap<Owner, Singleton>,
    /// The rules of all Ingresses and HTTPRoutes.
    pub routes: Vec<Route>,
    /// The routes of other kinds, which Quorate cannot read.
    pub foreign_routes: Vec<ForeignRoute>,
    /// The Service behind each admission webhook that fails closed, by webhook name.
    pub webhooks: BTreeMap<String, ServiceName>,
    /// The names of the `webhooks` that must admit some of the cluster's pods.
    pub pod_webhooks: BTreeSet<String>,
    /// The Service behind each aggregated API, by API group, such as `metrics.k8s.io`.
    pub api_services: BTreeMap<String, ServiceName>,
    /// The PodDisruptionBudgets, by `NAMESPACE/NAME`.
    pub budgets: BTreeMap<String, Budget>,
    /// The sets of nodes that [`PodSnapshot::eligible_nodes`] refers to. Most pods share one.
    pub node_sets: BTreeMap<String, Vec<MachineName>>,
    /// The results of `quorate check --simulate`.
    pub simulated: Vec<Rescheduling>,
    /// The flags that differ between machines with the same role.
    pub differences: Vec<Difference>,
    /// The parts that could not be read.
    pub gaps: Vec<Gap>,
    /// The parts that Quorate did not try to read.
    pub unknown: Vec<Unchecked>,
    /// How long a snapshot after a failure took to read. Any part may be this much older than its event.
    #[serde(with = "crate::seconds::optional")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reading_time: Option<Duration>,
}

/// A part of the cluster that does not apply, or that the user did not ask Quorate to check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Unknown")]
pub struct Unchecked {
    /// The affected part, such as `the load balancer`.
    pub what: String,
    /// The reason, such as a lack of SSH access.
    pub reason: String,
}

impl Unchecked {
    /// Records that `what` is unknown because of `reason`.
    pub fn new(what: impl Into<String>, reason: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            reason: reason.into(),
        }
    }
}

/// A node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct NodeSnapshot {
    /// The name of the node's machine.
    pub name: MachineName,
    /// The node's IP addresses and host names.
    pub addresses: Vec<String>,
    /// The roles in the node's labels, such as `control-plane` or `etcd`.
    pub roles: Vec<String>,
    /// Whether the Ready condition is True.
    pub ready: bool,
    /// The kubelet version, such as `v1.34.3`.
    pub version: String,
    /// The labels that name the node's zone and rack.
    pub topology: BTreeMap<String, String>,
    /// The resources that are available to pods. `None` if unknown.
    pub allocatable: Option<Resources>,
}

/// One instance of etcd or of a control plane component.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Instance {
    /// The component, such as `kube-scheduler`.
    pub program: String,
    /// The machine that runs the instance.
    pub machine: MachineName,
    /// Whether the instance is ready.
    pub ready: bool,
    /// The values of the flags that affect failover, by flag name, such as `--etcd-servers`.
    pub flags: BTreeMap<String, String>,
}

/// A leader election Lease.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct LeaseSnapshot {
    /// The machine of the current leader.
    pub holder: MachineName,
    /// The Lease duration, in seconds.
    pub seconds: u64,
}

/// A reason why a lost pod could not be replaced.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodObstacle {
    /// The API rejected a dry run of a new pod with this message.
    Rejected(String),
    /// A ResourceQuota rejected a dry run of a new pod with this message.
    Quota(String),
    /// The pod requires this ConfigMap, which does not exist.
    MissingConfigMap(String),
    /// This webhook must admit the very pods that serve it.
    OwnWebhook(String),
    /// This image is never pulled, and no other node has it.
    LocalImage(String),
    /// The volume of this PersistentVolumeClaim can be attached to only one node at a time.
    AttachedVolume(String),
}

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct PodSnapshot {
    /// The pod's name.
    pub name: PodName,
    /// The pod's UID.
    pub uid: String,
    /// The owning workload, or `None` for a static pod or one that runs to completion.
    pub owner: Option<Owner>,
    /// The machine that runs the pod. `None` if the pod is not scheduled.
    #[serde(deserialize_with = "non_empty")]
    pub node: Option<MachineName>,
    /// The pod's IP address, once it is assigned.
    #[serde(deserialize_with = "non_empty")]
    pub address: Option<String>,
    /// Whether the Ready condition is True.
    pub ready: bool,
    /// Whether the pod is being deleted.
    pub terminating: bool,
    /// How long the pod tolerates an unreachable node, in seconds. `None` means forever.
    pub toleration_seconds: Option<i64>,
    /// The reason why the pod is unscheduled, or why one of its containers is waiting.
    pub trouble: Option<String>,
    /// The pod's `nodeSelector`, `affinity` and `topologySpreadConstraints` as JSON, if any are
    /// set.
    pub placement: Option<String>,
    /// Whether the pod mounts a volume that outlives it. `None` if unknown.
    pub has_persistent_volume: Option<bool>,
    /// A directory of the node to which the pod writes. Its contents do not follow the pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_path: Option<String>,
    /// The ports at which the pod listens on its node's address.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub host_ports: Vec<u16>,
    /// Whether a container has a `startupProbe`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_startup_probe: bool,
    /// Whether a container has a `preStop` hook.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_pre_stop: bool,
    /// Those of [`Snapshot::pod_webhooks`] whose selectors exclude the pod.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt_from: Vec<String>,
    /// What the pod's settings show about its role.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub signs: BTreeSet<Sign>,
    /// The constraint that pins the pod to its node, if any.
    pub tie: Option<NodeConstraint>,
    /// The Services that select the pod.
    pub services: Vec<ServiceName>,
    /// The PodDisruptionBudgets that select the pod.
    pub budgets: Vec<String>,
    /// The claim that the pod mounts. Of several, one that cannot leave its zone is preferred.
    pub volume: Option<Volume>,
    /// The claims that only one node can attach at a time, each with its name in a node's status.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub attachments: BTreeMap<String, String>,
    /// The resources that the pod requests.
    pub requests: Resources,
    /// The scheduling priority.
    pub priority: i32,
    /// Whether the pod holds a leader election Lease.
    pub is_leader: bool,
    /// The key in [`Snapshot::node_sets`] of the schedulable nodes that the pod's selectors,
    /// tolerations and volumes allow. `None` if unknown, and for pods that never move.
    pub eligible_nodes: Option<String>,
}

impl Snapshot {
    /// Returns the log messages that began after the fault, each with the name of its machine.
    pub fn logged_errors(&self) -> impl Iterator<Item = (&MachineName, &LoggedError)> {
        let over_ssh = self.machines.iter().map(|(name, it)| (name, &it.errors));
        let all = over_ssh.chain(&self.pod_errors);
        all.flat_map(|(name, errors)| errors.iter().map(move |error| (name, error)))
    }

    /// Returns the host at which clients reach the API.
    pub fn api_host(&self) -> Option<&str> {
        Some(host_and_port(self.api.as_ref()?).0)
    }
}

/// The reason why a pod can run on only one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeConstraint {
    /// The volume of this PersistentVolumeClaim exists only on that node.
    Claim(String),
    /// This field of the pod spec names the node.
    Field(String),
}

/// A Service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct ServiceSnapshot {
    /// The Service's name.
    pub name: ServiceName,
    /// The cluster IP. `None` for a headless Service.
    #[serde(deserialize_with = "non_empty")]
    pub address: Option<String>,
    /// The node ports.
    pub node_ports: Vec<u16>,
    /// The addresses of the ready endpoints.
    pub endpoints: Vec<String>,
    /// The value of `publishNotReadyAddresses`.
    pub publishes_not_ready: bool,
    /// Whether `sessionAffinity` is `ClientIP`, so that a client stays with one pod.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_affinity: bool,
    /// The ports.
    pub ports: Vec<ServicePort>,
    /// Whether the type is `LoadBalancer`.
    pub is_load_balancer: bool,
    /// Whether this is the manifest of a NodePort Service, whose node ports are not assigned yet.
    #[serde(skip)]
    pub awaits_node_ports: bool,
    /// The load balancer's addresses or DNS names, followed by the `externalIPs`.
    pub external_addresses: Vec<String>,
    /// Whether `externalTrafficPolicy` is `Local`, so that a node forwards only to its own pods.
    pub is_local: bool,
    /// Whether the Service or all of its ports are named after metrics.
    pub is_for_metrics: bool,
}

/// A port of a Service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ServicePort {
    /// The name, by which an Ingress may refer to the port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The port at the Service's own addresses.
    pub port: u16,
    /// The port at the nodes' addresses, if any.
    pub node_port: Option<u16>,
    /// The protocol, according to the port's `appProtocol`, name or number.
    pub scheme: Scheme,
    /// Whether the port's number or name belongs to a database or a message broker.
    #[serde(default)]
    pub is_database: bool,
    /// Whether that database is MySQL or MariaDB.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_mysql: bool,
    /// The path that kubelet requests at this port of every pod, if it has been looked up.
    #[serde(skip)]
    pub readiness_path: Option<String>,
}
