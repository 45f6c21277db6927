//! The part of a snapshot that is read from machines over ssh.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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
