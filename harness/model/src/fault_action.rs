//! Faults as data, in the form recorded in events and in a run's ledger.
//!
//! Each fault is declared in `quorate_steps::fault`. The rest of Quorate bases its decisions on a
//! fault's declared [`Effect`]s, and does not match on particular names.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use jiff::SignedDuration;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::named::named;
use crate::{Machine, MachineName, PodSelector, Role, Service, StepTarget};

/// An action that injects a fault into a machine, or reverts the machine's faults.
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
    /// fault. Faults with different subjects can be active on one machine at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The parameters formatted for display, such as `leaving 64MiB`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub details: String,
    /// The serialized parameter struct of the module that declares the fault, or null.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub parameters: Json,
    /// The pods that the fault is confined to. If set, the rest of the machine is unaffected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// For a pod fault, the index of the step that injected it. The same selector can match
    /// different pods in different steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub injected_by: Option<usize>,
    /// The peers that the machine is partitioned from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Peers>,
    /// The commands of a custom fault. They may contain secrets, so they are never recorded. A copy
    /// is stored on the machine for the revert.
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
    /// The machine is powered on and boots.
    PoweredOn,
    /// The machine shuts down cleanly and boots again.
    Rebooted,
    /// The machine boots again without shutting down.
    Reset,
    /// The machine is frozen with its memory intact.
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
    /// The systemd unit in [`FaultAction::subject`] is stopped. A reboot starts it again.
    UnitStopped,
    /// The processes of the pods are frozen.
    PodsFrozen,
    /// The processes of the pods are killed, and the kubelet restarts their containers.
    PodsKilled,
    /// The machine's clock is shifted by this offset. A negative offset sets it back.
    ClockOffset(SignedDuration),
    /// The kernel's OOM killer may terminate any process.
    MemoryPressure,
    /// The machine's etcd member keeps running, but may drop out of the etcd cluster.
    EtcdImpaired,
    /// The machine's etcd member is stopped and its data is lost.
    EtcdDataLost,
    /// The node has the taint that lets Kubernetes move its pods and detach its volumes.
    OutOfService,
    /// Pods were removed from the API without waiting for their node.
    PodsForgotten,
}

impl Effect {
    /// Returns the service that is stopped, restarted or killed.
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
    /// Returns the three commands, followed by the contents of their files.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        [&self.inject, &self.verify, &self.revert]
            .into_iter()
            .chain(self.files.values())
    }
}

impl FaultAction {
    /// Returns the [`parameters`](Self#structfield.parameters) as the struct that the fault
    /// declares. Returns `None` if they do not match it.
    pub fn parameters<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(&self.parameters).ok()
    }

    /// Returns true if the fault declares `effect`.
    pub fn has(&self, effect: &Effect) -> bool {
        self.effects.contains(effect)
    }

    /// Returns true if the action lets Kubernetes replace the pods of a failed node.
    pub fn frees_pods(&self) -> bool {
        self.has(&Effect::OutOfService) || self.has(&Effect::PodsForgotten)
    }

    /// Returns true if the fault stays active until a step reverts it.
    pub fn lasts(&self) -> bool {
        self.mode == FaultMode::Lasting
    }

    /// Returns true if the action reverts faults instead of injecting one.
    pub fn reverts(&self) -> bool {
        self.mode == FaultMode::Revert
    }

    /// Returns true for `restore`, as opposed to `start`, which only powers a machine on.
    pub fn is_restore(&self) -> bool {
        self.reverts() && !self.has(&Effect::PoweredOn)
    }

    /// Returns true if the fault is confined to pods, and so does not count as a machine fault.
    pub fn hits_only_pods(&self) -> bool {
        self.pods.is_some()
    }

    /// Returns true if the machine is off or paused while the fault is active.
    pub fn halts(&self) -> bool {
        self.has(&Effect::PoweredOff) || self.has(&Effect::Paused)
    }

    /// Returns true if the fault can be reverted only after the others on its machine.
    pub fn is_reverted_last(&self) -> bool {
        self.has(&Effect::EtcdDataLost) || self.has(&Effect::OutOfService)
    }

    /// Returns true if the machine goes down, even if only for a reboot or reset.
    pub fn powers_off(&self) -> bool {
        self.has(&Effect::PoweredOff) || self.has(&Effect::Rebooted) || self.has(&Effect::Reset)
    }

    /// Returns true if the action causes the machine to boot.
    pub fn boots(&self) -> bool {
        self.has(&Effect::PoweredOn) || self.has(&Effect::Rebooted) || self.has(&Effect::Reset)
    }

    /// Returns true if the fault halts the machine, or stops one of its services or units.
    pub fn stops_machine_or_service(&self) -> bool {
        let is_stop =
            |effect: &Effect| matches!(effect, Effect::ServiceStopped(_) | Effect::UnitStopped);
        self.halts() || self.effects.iter().any(is_stop)
    }

    /// Returns the service that the fault stops, restarts or kills.
    pub fn service(&self) -> Option<Service> {
        self.effects.iter().find_map(Effect::service)
    }

    /// Returns true if `service` is unusable on the machine while the fault is active.
    pub fn disables(&self, service: Service) -> bool {
        self.halts()
            || self.has(&Effect::Unplugged)
            || self.has(&Effect::ServiceStopped(service))
            || (service == Service::Etcd && self.has(&Effect::EtcdDataLost))
    }

    /// Returns true if etcd may lose the machine's member while the fault is active.
    pub fn endangers_etcd_member(&self) -> bool {
        self.disables(Service::Etcd) || self.has(&Effect::EtcdImpaired)
    }

    /// Returns the peers that the machine is partitioned from.
    pub fn partitioned_from(&self) -> Option<&Peers> {
        self.from.as_ref()
    }

    /// Returns the ports that the fault blocks on the whole machine, and the direction.
    pub fn blocked_ports(&self) -> Option<(&[u16], Direction)> {
        self.effects.iter().find_map(|effect| match effect {
            Effect::PortsBlocked { ports, direction } => Some((ports.as_slice(), *direction)),
            _ => None,
        })
    }

    /// Returns true if this action can end the fault `active` on the same machine.
    pub fn ends(&self, active: &Self) -> bool {
        if active.has(&Effect::PoweredOff) {
            self.has(&Effect::PoweredOn)
        } else {
            self.is_restore() || (self.boots() && active.has(&Effect::UnitStopped))
        }
    }

    /// Returns true if both faults have the same name and subject. Two such faults cannot be active
    /// on one machine or pod at the same time.
    pub fn repeats(&self, other: &Self) -> bool {
        self.name == other.name && self.subject == other.subject
    }

    /// Returns the value of `only` that selects this fault in a `restore` step. This is the
    /// subject, such as the stopped service. Pod faults and faults without a subject use the
    /// step's name.
    pub fn short_name(&self) -> &str {
        match &self.subject {
            Some(subject) if !self.hits_only_pods() => subject,
            _ => &self.name,
        }
    }

    /// Returns a copy that records `step` as the injecting step, if the fault is confined to pods.
    #[must_use]
    pub fn in_step(&self, step: usize) -> Self {
        Self {
            injected_by: self.hits_only_pods().then_some(step),
            ..self.clone()
        }
    }

    /// Returns a copy whose partition peers are resolved to machine names. `machines` lists the
    /// whole cluster, and `on` lists the machines that receive the fault.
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

    /// Describes the action applied to the machines `on`, such as `stop-service etcd on master2` or
    /// `partition master1 from master2, master3`.
    pub fn describe(&self, on: &impl fmt::Display) -> String {
        let preposition = if self.subject.is_some() { " on" } else { "" };
        format!("{self}{preposition} {on}{}", self.suffix())
    }

    /// Returns the end of a description: the peers and the details, each with a leading space.
    pub fn suffix(&self) -> String {
        let from = self.from.as_ref().map(|peers| format!(" from {peers}"));
        let space = if self.details.is_empty() { "" } else { " " };
        format!("{}{space}{}", from.unwrap_or_default(), self.details)
    }
}

/// Formats the name and the subject, such as `stop-service etcd`.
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
    /// All machines that do not receive the fault.
    Others,
    /// All masters that do not receive the fault.
    OtherMasters,
    /// A selector that is resolved when the step runs. Events contain the resolved names instead.
    #[serde(skip)]
    Selector(StepTarget),
    /// An explicit list of machines.
    #[serde(untagged)]
    Machines(Vec<MachineName>),
}

impl Peers {
    /// Returns true if the peers may include `machine`, assuming that it does not receive the
    /// fault.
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
            Self::Selector(target) => write!(f, "{target}"),
            Self::Machines(machines) => f.write_str(&machines.join(", ")),
        }
    }
}

named! {
    /// The direction of traffic, relative to the machine with the fault.
    #[derive(Default)]
    pub enum Direction {
        /// Incoming and outgoing traffic.
        #[default]
        Both = "both",
        /// Incoming traffic.
        In = "in",
        /// Outgoing traffic.
        Out = "out",
    }
}
