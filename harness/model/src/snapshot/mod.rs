//! The state of a cluster at one moment, as far as a diagnosis needs it.

mod machine;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::machine::*;

/// The state of a cluster. Parts that could not be read are empty, and listed in `unknown`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Snapshot {
    /// The URL at which clients reach the API.
    pub api: String,
    /// The address of every machine, by its name.
    pub addresses: BTreeMap<String, String>,
    /// The machines that have answered, by name.
    pub machines: BTreeMap<String, MachineSnapshot>,
    /// The nodes that the API lists.
    pub nodes: Vec<NodeSnapshot>,
    /// The static pods of etcd and the control plane that the API lists.
    pub control_plane: Vec<Instance>,
    /// The leader election Leases of kube-controller-manager and kube-scheduler, by component.
    pub leases: BTreeMap<String, LeaseSnapshot>,
    /// The `server` in the ConfigMap of kube-proxy.
    pub kube_proxy_server: Option<String>,
    /// The pods that have not ended.
    pub pods: Vec<PodSnapshot>,
    /// The reasons why lost pods could not be replaced, by [`PodSnapshot::owner`].
    pub obstacles: BTreeMap<String, BTreeSet<Obstacle>>,
    /// The Services.
    pub services: Vec<ServiceSnapshot>,
    /// The admission webhooks without which the API refuses requests: their Services, by their names.
    pub webhooks: BTreeMap<String, String>,
    /// The flags that are not the same on all machines of one role.
    pub differences: Vec<Difference>,
    /// The parts that could not be read.
    pub unknown: Vec<Unknown>,
}

/// Something that Quorate could not read or evaluate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unknown {
    /// A noun phrase, such as `the load balancer`.
    pub what: String,
    /// The reason, such as `no ssh access`.
    pub reason: String,
}

impl Unknown {
    /// Records that `what` is unknown for this `reason`.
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
    /// The name of its machine.
    pub name: String,
    /// Its IP addresses and host names.
    pub addresses: Vec<String>,
    /// The roles in its labels, such as `control-plane` or `etcd`.
    pub roles: Vec<String>,
    /// Whether its Ready condition is True.
    pub ready: bool,
    /// The version of its kubelet, such as `v1.34.3`.
    pub version: String,
}

/// One instance of etcd or of a control plane component.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Instance {
    /// The component, such as `kube-scheduler`.
    pub program: String,
    /// The machine that runs it.
    pub machine: String,
    /// Whether it is ready.
    pub ready: bool,
    /// The values of the flags that affect failover, by names such as `--etcd-servers`.
    pub flags: BTreeMap<String, String>,
}

/// A leader election Lease.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct LeaseSnapshot {
    /// The machine of the current leader.
    pub holder: String,
    /// How many seconds the Lease stays valid without a renewal.
    pub seconds: u64,
}

/// A reason why a lost pod could not be replaced.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    /// The API rejected a dry run of a new pod with this message.
    Rejected(String),
    /// A ResourceQuota rejected a dry run of a new pod with this message.
    Quota(String),
    /// The pod requires the ConfigMap with this name, which does not exist.
    MissingConfigMap(String),
    /// The webhook with this name must admit the pods that serve it.
    OwnWebhook(String),
    /// This image is never pulled, and no other node has it.
    LocalImage(String),
    /// The volume of the claim with this name can be attached to only one node at a time.
    AttachedVolume(String),
    /// All other nodes are not ready, cordoned, tainted, or excluded by the pod's `nodeSelector`.
    NoOtherNode,
}

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct PodSnapshot {
    /// Its name, as in [`crate::event::Pod`].
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its application, as in [`crate::event::Pod`]. Empty for a static pod.
    pub owner: String,
    /// Its machine. Empty if it is not scheduled.
    pub node: String,
    /// Its address. Empty if it has none.
    pub address: String,
    /// Whether its Ready condition is True.
    pub ready: bool,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// For how many seconds it tolerates an unreachable node. `None` means forever.
    pub toleration_seconds: Option<i64>,
    /// Why it is not scheduled, or why one of its containers waits.
    pub trouble: Option<String>,
    /// Its `nodeSelector`, `affinity` and `topologySpreadConstraints` as JSON, if it has any.
    pub placement: Option<String>,
    /// Whether it mounts a volume that outlives it. `None` if that is unknown.
    pub has_persistent_volume: Option<bool>,
    /// What ties it to its node, if anything.
    pub tie: Option<NodeConstraint>,
    /// The Services that select it.
    pub services: Vec<String>,
}

/// Why a pod can run on only one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeConstraint {
    /// The volume of its claim with this name exists only there.
    Claim(String),
    /// This field of its spec names that node.
    Field(String),
}

/// A Service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct ServiceSnapshot {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// Its cluster IP.
    pub address: String,
    /// Its node ports.
    pub node_ports: Vec<u16>,
    /// The addresses that its Endpoints list as ready.
    pub endpoints: Vec<String>,
    /// Its `publishNotReadyAddresses`.
    pub publishes_not_ready: bool,
}
