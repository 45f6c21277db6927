//! The part of a snapshot that is read from machines over ssh.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A flag or a setting in a file that differs between machines. Its values are not kept, because they may be secret.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Difference {
    /// A unit or a static pod.
    pub program: String,
    /// Such as `--cluster-cidr`. An absolute path stands for the presence and the content of that file.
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
    /// The systemd units of Kubernetes, its container runtime and its load balancer, by name.
    pub units: BTreeMap<String, UnitSnapshot>,
    /// Its routes as `ip route` prints them, except the default route.
    pub routes: Vec<String>,
    /// The directory of etcd's log, if that is kept only in memory.
    pub etcd_in_memory: Option<String>,
    /// The files that have changed since their program started.
    pub edited: Vec<ProgramFile>,
    /// The files of running programs that hold an expired certificate.
    pub expired: Vec<ProgramFile>,
    /// The certificates that are not valid for the address which their program advertises.
    pub misnamed: Vec<ProgramFile>,
    /// The files that a running program loads at startup, and that no longer exist.
    pub missing: Vec<ProgramFile>,
    /// The files that a running program loads at startup, and that are stored only in memory.
    pub volatile: Vec<ProgramFile>,
    /// The error of each running program whose validator rejects the configuration on disk, by program.
    pub invalid: BTreeMap<String, String>,
    /// The differences between the running operating system and its boot configuration.
    pub boot_changes: Vec<BootChange>,
    /// The member list of the local etcd. Empty if the machine runs no etcd, or the list is unknown.
    pub etcd_members: Vec<EtcdMember>,
    /// How many packets each rule of its firewall has dropped. The rules are written as for `iptables`.
    pub firewall: BTreeMap<String, u64>,
    /// The connections that got no answer.
    pub calls: Vec<UnansweredConnection>,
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

/// An etcd member, as one of its peers sees it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct EtcdMember {
    /// The member's name. Empty if the member has never started.
    pub name: String,
    /// The host in the member's peer URL.
    pub address: String,
    /// Whether the member is a learner, which does not vote.
    pub is_learner: bool,
    /// Whether this is the member that reported the list.
    pub is_local: bool,
    /// Whether the reporting member can open a connection to this one. `None` if that is unknown, and
    /// for the reporting member itself.
    pub is_connected: Option<bool>,
}

/// A part of the running operating system that a reboot would change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct BootChange {
    /// The kind of change.
    pub kind: BootChangeKind,
    /// The affected item. Each kind describes its own.
    pub item: String,
    /// The file that causes the change. Empty if the cause is the absence of any setting.
    pub file: String,
}

/// The kinds of [`BootChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BootChangeKind {
    /// A swap device is activated, and kubelet does not tolerate swap.
    Swap,
    /// A required device does not exist.
    MissingDevice,
    /// A mount point with data of Kubernetes is not mounted again.
    LostMount,
    /// A sysctl that Kubernetes needs is no longer 1.
    LostSysctl,
    /// A kernel module that Kubernetes needs is not loaded again.
    LostModule,
    /// An address to which the load balancer binds is not assigned.
    LostAddress,
    /// A route is not added again.
    LostRoute,
    /// A firewall rule that accepts packets is not added again.
    LostFirewallRule,
    /// A firewall rule or policy that drops packets is added.
    NewFirewallRule,
    /// An active unit is not started. This covers the units outside [`MachineSnapshot::units`].
    LostUnit,
    /// An inactive unit is started. This covers the units outside [`MachineSnapshot::units`].
    NewUnit,
    /// The machine gets another host name.
    NewHostname,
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
    /// Whether it starts at boot, such as `enabled` or `disabled`. `indirect` if only another unit starts it.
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

/// Splits a URL or a `HOST:PORT` pair into its host and its port. An IPv6 address loses its brackets.
pub fn host_and_port(address: &str) -> (&str, Option<u16>) {
    let after_scheme = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = after_scheme.split('/').next().unwrap_or(after_scheme);
    let with_port = authority
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
    let (host, port) = with_port.unwrap_or((authority, None));
    (host.trim_matches(['[', ']']), port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_and_port_accepts_urls_and_pairs() {
        for (address, expected) in [
            ("https://192.0.2.1:6443/api", ("192.0.2.1", Some(6443))),
            ("https://api.example.com", ("api.example.com", None)),
            ("master1:6443", ("master1", Some(6443))),
            ("https://[2001:db8::1]:2380", ("2001:db8::1", Some(2380))),
            ("https://[2001:db8::1]", ("2001:db8::1", None)),
        ] {
            assert_eq!(host_and_port(address), expected);
        }
    }
}
