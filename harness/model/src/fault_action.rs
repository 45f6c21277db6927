//! Faults as data, as they are recorded in events and in the ledger of a run.
//!
//! Each fault is declared in `quorate_steps::fault`. The rest of Quorate knows a fault only by the
//! [`Effect`]s that it declares, and uses its name only for display.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use jiff::SignedDuration;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::named::named;
use crate::{Machine, MachineName, PodSelector, Role, Service, Target};

/// The action of a step that injects a fault into a machine, or reverts faults there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FaultAction {
    /// The key of the step in scenario files, such as `stop-service`.
    #[serde(rename = "verb")]
    pub name: String,
    /// Whether the action injects a lasting fault, injects a transient one, or reverts faults.
    pub mode: FaultMode,
    /// The effects that the fault declares. May be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Effect>,
    /// The service, process, certificate or pods that the fault acts on, or the name of a custom
    /// fault. Faults with different subjects can be active on the same machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The parameters for display, such as `leaving 64MiB`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub details: String,
    /// The parameters for the module that declares the fault: a JSON object, or null.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub parameters: Json,
    /// The pods that the fault is confined to. It then spares the rest of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// The index of the step that injected a fault in pods. In a later step, the same labels may
    /// select other pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub injected_by: Option<usize>,
    /// The peers that the fault cuts its machine off from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Peers>,
    /// The commands of a custom fault. They may contain secrets, so they are never recorded. The
    /// machine keeps a copy for the revert.
    #[serde(skip)]
    pub commands: Option<Box<CustomCommands>>,
}

/// Distinguishes lasting faults, transient faults and reverts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultMode {
    /// The fault ends by itself, like `reboot`.
    #[default]
    Transient,
    /// The fault stays active until a step reverts it, like `kill`.
    Lasting,
    /// The action reverts faults: `restore` or `start`.
    Revert,
}

/// A consequence of a fault that matters for planning, evaluating or explaining a run.
///
/// Effects apply to the whole machine. A fault that is confined to pods declares only
/// [`PodsFrozen`](Self::PodsFrozen) or [`PodsKilled`](Self::PodsKilled), if any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The machine is off until a step powers it on.
    PoweredOff,
    /// The machine boots after being off.
    PoweredOn,
    /// The machine shuts down cleanly and boots again.
    Rebooted,
    /// The machine boots again without shutting down.
    Reset,
    /// The machine is frozen, and keeps its memory.
    Paused,
    /// The machine has no link to the private network.
    Unplugged,
    /// All packets between the machine and the peers in [`FaultAction::from`] are dropped.
    Partitioned(Direction),
    /// Packets to some ports are dropped.
    PortsBlocked {
        /// TCP and UDP ports.
        ports: Vec<u16>,
        /// `In` for the ports of this machine, `Out` for those of other machines.
        direction: Direction,
    },
    /// The service is down until the fault is reverted.
    ServiceStopped(Service),
    /// The service is stopped and started again.
    ServiceRestarted(Service),
    /// The processes of the service are killed, and its supervisor may restart them.
    ServiceKilled(Service),
    /// The systemd unit in [`FaultAction::subject`] is stopped. A boot starts it again.
    UnitStopped,
    /// The processes of the pods are frozen.
    PodsFrozen,
    /// The processes of the pods are killed, and kubelet restarts their containers.
    PodsKilled,
    /// The clock of the machine is ahead by this duration, or behind if it is negative.
    ClockOffset(SignedDuration),
    /// The kernel may kill any process for lack of memory.
    MemoryPressure,
    /// The etcd member of the machine may drop out of its cluster, although nothing stops it.
    EtcdImpaired,
    /// The etcd member of the machine is stopped and has lost its data.
    EtcdDataLost,
}

impl Effect {
    /// The service that is stopped, restarted or killed.
    pub fn service(&self) -> Option<Service> {
        match self {
            Self::ServiceStopped(service)
            | Self::ServiceRestarted(service)
            | Self::ServiceKilled(service) => Some(*service),
            _ => None,
        }
    }
}

/// The Bash commands of a custom fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CustomCommands {
    /// Injects the fault.
    pub inject: String,
    /// Exits with 0 if the fault is active, and with 1 otherwise.
    pub verify: String,
    /// Reverts the fault.
    pub revert: String,
    /// The contents of the files that the commands refer to, by path relative to the scenario.
    pub files: BTreeMap<PathBuf, String>,
}

impl CustomCommands {
    /// The commands and the contents of their files.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        [&self.inject, &self.verify, &self.revert]
            .into_iter()
            .chain(self.files.values())
    }
}

impl FaultAction {
    /// Reads one of the [`parameters`](Self::parameters). A missing parameter reads as null.
    /// Returns `None` if the value is not a `T`.
    pub fn parameter<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        T::deserialize(&self.parameters[name]).ok()
    }

    /// Whether the fault declares this effect.
    pub fn has(&self, effect: &Effect) -> bool {
        self.effects.contains(effect)
    }

    /// Whether the fault stays active until a step reverts it.
    pub fn lasts(&self) -> bool {
        self.mode == FaultMode::Lasting
    }

    /// Whether the action reverts faults instead of injecting one.
    pub fn reverts(&self) -> bool {
        self.mode == FaultMode::Revert
    }

    /// Whether the action is `restore`, which reverts faults of any kind.
    pub fn is_restore(&self) -> bool {
        self.reverts() && !self.has(&Effect::PoweredOn)
    }

    /// Whether the fault is confined to pods. It then does not count as a fault of their machine.
    pub fn hits_only_pods(&self) -> bool {
        self.pods.is_some()
    }

    /// Whether nothing runs on the machine while the fault is active.
    pub fn halts(&self) -> bool {
        self.has(&Effect::PoweredOff) || self.has(&Effect::Paused)
    }

    /// Whether the machine is switched off, even if only for a restart.
    pub fn powers_off(&self) -> bool {
        self.has(&Effect::PoweredOff) || self.has(&Effect::Rebooted) || self.has(&Effect::Reset)
    }

    /// Whether the machine boots.
    pub fn boots(&self) -> bool {
        self.has(&Effect::PoweredOn) || self.has(&Effect::Rebooted) || self.has(&Effect::Reset)
    }

    /// Whether the fault keeps the machine, or one of its services or units, from running.
    pub fn stops_machine_or_service(&self) -> bool {
        let is_stop =
            |effect: &Effect| matches!(effect, Effect::ServiceStopped(_) | Effect::UnitStopped);
        self.halts() || self.effects.iter().any(is_stop)
    }

    /// The service that the fault stops, restarts or kills.
    pub fn service(&self) -> Option<Service> {
        self.effects.iter().find_map(Effect::service)
    }

    /// Whether a service of the machine is unusable while the fault is active.
    pub fn disables(&self, service: Service) -> bool {
        self.halts()
            || self.has(&Effect::Unplugged)
            || self.has(&Effect::ServiceStopped(service))
            || (service == Service::Etcd && self.has(&Effect::EtcdDataLost))
    }

    /// Whether etcd may lose the member on the machine while the fault is active.
    pub fn takes_etcd(&self) -> bool {
        self.disables(Service::Etcd) || self.has(&Effect::EtcdImpaired)
    }

    /// The peers that the whole machine is partitioned from.
    pub fn partitioned_from(&self) -> Option<&Peers> {
        self.from.as_ref()
    }

    /// The ports that the fault blocks on the whole machine, and the direction.
    pub fn blocked_ports(&self) -> Option<(&[u16], Direction)> {
        self.effects.iter().find_map(|effect| match effect {
            Effect::PortsBlocked { ports, direction } => Some((ports.as_slice(), *direction)),
            _ => None,
        })
    }

    /// Whether this action can end a fault that is active on the same machine.
    pub fn ends(&self, active: &Self) -> bool {
        if active.has(&Effect::PoweredOff) {
            self.has(&Effect::PoweredOn)
        } else {
            self.is_restore() || (self.boots() && active.has(&Effect::UnitStopped))
        }
    }

    /// Whether two faults have the same name and subject. A machine or pod can have only one of
    /// them at a time.
    pub fn repeats(&self, other: &Self) -> bool {
        self.name == other.name && self.subject == other.subject
    }

    /// The value of `only` that selects this fault in a `restore` step: the stopped service, the
    /// name of a custom fault, or else the name of the step.
    pub fn short_name(&self) -> &str {
        let subject = self.subject.as_ref().filter(|_| !self.hits_only_pods());
        subject.unwrap_or(&self.name)
    }

    /// The fault as injected by the step with this index.
    #[must_use]
    pub fn in_step(&self, step: usize) -> Self {
        Self {
            injected_by: self.hits_only_pods().then_some(step),
            ..self.clone()
        }
    }

    /// The fault as injected into the machines `on`, with the peers of a partition listed by name.
    /// `machines` are all machines of the cluster.
    #[must_use]
    pub fn with_named_peers<'a>(
        &self,
        machines: impl Iterator<Item = &'a Machine>,
        on: &[MachineName],
    ) -> Self {
        let mut fault = self.clone();
        if let Some(from) = self.partitioned_from() {
            let peers = machines
                .filter(|machine| !on.contains(&machine.name))
                .filter(|machine| from.include(&machine.name, machine.role))
                .map(|machine| machine.name.clone());
            fault.from = Some(Peers::Machines(peers.collect()));
        }
        fault
    }

    /// Describes the action on some machines, such as `stop-service etcd on master2` or
    /// `partition master1 from master2, master3`.
    pub fn describe(&self, on: &impl fmt::Display) -> String {
        let preposition = if self.subject.is_some() { " on" } else { "" };
        format!("{self}{preposition} {on}{}", self.suffix())
    }

    /// The end of a description: the peers and the details, each after a space.
    pub fn suffix(&self) -> String {
        let from = self.from.as_ref().map(|peers| format!(" from {peers}"));
        let space = if self.details.is_empty() { "" } else { " " };
        format!("{}{space}{}", from.unwrap_or_default(), self.details)
    }
}

/// Writes the name and the subject, such as `stop-service etcd`.
impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Some(subject) => write!(f, "{} {subject}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// The other side of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Peers {
    /// All machines without the fault.
    Others,
    /// All masters without the fault.
    OtherMasters,
    /// Machines that are only known when the step runs. Events have their names instead.
    #[serde(skip)]
    Selector(Target),
    /// These machines.
    #[serde(untagged)]
    Machines(Vec<MachineName>),
}

impl Peers {
    /// Whether they may include a machine without the fault.
    pub fn include(&self, machine: &MachineName, role: Role) -> bool {
        match self {
            Self::Others | Self::Selector(_) => true,
            Self::OtherMasters => role == Role::Master,
            Self::Machines(machines) => machines.contains(machine),
        }
    }
}

impl fmt::Display for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Others => f.write_str("all others"),
            Self::OtherMasters => f.write_str("the other masters"),
            Self::Selector(choice) => write!(f, "{choice}"),
            Self::Machines(machines) => f.write_str(&MachineName::list(machines)),
        }
    }
}

named! {
    /// The direction of traffic, as seen from the machine with the fault.
    pub enum Direction {
        /// To it and from it.
        Both = "both",
        /// To it.
        In = "in",
        /// From it.
        Out = "out",
    }
}
