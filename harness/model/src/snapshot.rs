//! The state of a cluster at one moment, as far as a diagnosis needs it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The state of a cluster. What could not be read is empty.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Snapshot {
    /// The URL at which clients reach the API.
    pub api: String,
    /// The address of every machine, by its name.
    pub addresses: BTreeMap<String, String>,
    /// The machines that have answered, by name.
    pub machines: BTreeMap<String, MachineSnapshot>,
    /// The `server` in the ConfigMap of kube-proxy.
    pub kube_proxy_server: Option<String>,
    /// The pods that have not ended.
    pub pods: Vec<PodSnapshot>,
    /// The Services.
    pub services: Vec<ServiceSnapshot>,
    /// The admission webhooks without which the API refuses requests: their Services, by their names.
    pub webhooks: BTreeMap<String, String>,
    /// The flags that are not the same on all machines of one role.
    pub differences: Vec<Difference>,
}

/// A flag or a setting in a file that differs between machines. Its values are not kept, because they may be secret.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Difference {
    /// A unit or a static pod.
    pub program: String,
    /// Such as `--cluster-cidr`.
    pub flag: String,
    /// The machines that have the flag, in one group for each value.
    pub with: Vec<Vec<String>>,
    /// The machines on which the program lacks it.
    pub without: Vec<String>,
}

/// The state of a machine.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct MachineSnapshot {
    /// The lines that matter for failover, by the path of their file.
    pub files: BTreeMap<String, Vec<String>>,
    /// Its systemd units, by name.
    pub units: BTreeMap<String, UnitSnapshot>,
    /// Its routes as `ip route` prints them, except the default route.
    pub routes: Vec<String>,
    /// The folder of etcd's log, if that is kept only in memory.
    pub etcd_in_memory: Option<String>,
    /// The files that have changed since their program started.
    pub edited: Vec<ProgramFile>,
    /// The files of running programs that hold an expired certificate.
    pub expired: Vec<ProgramFile>,
    /// How many packets each rule of its firewall has dropped. The rules are written as for `iptables`.
    pub firewall: BTreeMap<String, u64>,
    /// The connections that got no answer.
    pub calls: Vec<UnansweredConnection>,
    /// Where it sends the traffic of Services: each address with its `NAMESPACE/NAME`.
    pub service_targets: Vec<(String, String)>,
    /// The status of each server of its HAProxy, such as `UP` or `no check`, by `ADDRESS:PORT`.
    pub backends: BTreeMap<String, String>,
    /// The errors in its logs that began after the fault, and still repeat.
    pub errors: Vec<LoggedError>,
    /// Whether some of its connections, logs or rules for Services could not be read in time.
    pub is_incomplete: bool,
}

impl MachineSnapshot {
    /// Whether a unit is active.
    pub fn runs(&self, unit: &str) -> bool {
        self.units.get(unit).is_some_and(|it| it.state == "active")
    }
}

/// A file that a program uses.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct ProgramFile {
    /// The unit or the static pod.
    pub program: String,
    /// The path on its machine.
    pub path: String,
}

/// A systemd unit.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct UnitSnapshot {
    /// Such as `active` or `failed`.
    pub state: String,
    /// Whether it starts at boot, such as `enabled` or `disabled`.
    pub at_boot: String,
}

/// A connection that gets no answer.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct UnansweredConnection {
    /// The name of its process.
    pub program: String,
    /// The UID of the pod of that process. Empty if it has none.
    pub pod: String,
    /// `ADDRESS:PORT`.
    pub to: String,
}

/// An error that a program keeps logging.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct LoggedError {
    /// The unit or the container.
    pub program: String,
    /// The latest of its lines.
    pub message: String,
    /// How often it was logged.
    pub count: usize,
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
    /// Whether Kubernetes maintains these.
    pub has_selector: bool,
    /// Its `publishNotReadyAddresses`.
    pub publishes_not_ready: bool,
}
