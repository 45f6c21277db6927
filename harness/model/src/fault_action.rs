//! What a step does to a machine, as events record it. How it is done is up to the engine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use crate::named::named;
use crate::{MachineName, Role, Selector, Service, Supervisor, Target};

/// What a step does to a machine: it injects a fault or reverts one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "kebab-case")]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum FaultAction {
    /// Powers the machine off at once.
    Kill,
    /// Shuts the machine down.
    Stop,
    /// Powers the machine on.
    Start,
    /// Shuts the machine down and powers it on.
    Reboot,
    /// Restarts the machine at once, without shutting it down.
    Crash,
    /// Freezes the machine.
    Pause,
    /// Lets a paused machine continue.
    Resume,
    /// Stops a service until it is started.
    StopService { service: Service },
    /// Kills the processes of a service, which kubelet or systemd may start again.
    KillService { service: Service },
    /// Starts a stopped service.
    StartService { service: Service },
    /// Stops a service and starts it again.
    RestartService { service: Service },
    /// Stops a systemd unit until it is started.
    StopUnit { unit: String },
    /// Starts a stopped unit.
    StartUnit { unit: String },
    /// Kills the processes of a systemd unit.
    KillUnit { unit: String },
    /// Stops a systemd unit and starts it again.
    RestartUnit { unit: String },
    /// Kills all processes of the program with this file name.
    KillProcess { name: String },
    /// Deletes some pods, and waits until they are gone.
    DeletePod { pods: Selector },
    /// Kills the processes of some pods.
    KillPod { pods: Selector },
    /// Cordons the node, and evicts its pods within a time limit.
    Drain { within: Duration },
    /// Unplugs the cable of the private network.
    Isolate,
    /// Gives the machine another address on the private network.
    ChangeAddress,
    /// Drops all packets between the machine and others.
    Partition { from: Peers, direction: Direction },
    /// Drops packets to some TCP and UDP ports, of the machine (`In`) or of others (`Out`).
    Block {
        ports: Vec<u16>,
        direction: Direction,
    },
    /// Slows down what the machine sends. At least one of the three is set.
    Slow {
        /// Bits per second.
        rate: Option<u64>,
        /// Added latency.
        #[serde(with = "jiff::fmt::serde::unsigned_duration::friendly::compact::optional")]
        delay: Option<Duration>,
        /// Percentage of packets to drop.
        loss: Option<u32>,
    },
    /// Pauses some pods of the machine, or disturbs their network, and spares the others.
    InPods {
        pods: Selector,
        fault: Box<FaultAction>,
        /// The step, once that has begun. In a later step, the same labels may mean other pods.
        #[serde(rename = "injected-by")]
        injected_by: Option<usize>,
    },
    /// Fills the volumes of some pods, or else etcd's disk, and leaves this many bytes free.
    FillDisk {
        leave: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pods: Option<Selector>,
    },
    /// Limits how many bytes per second some pods can write to their volumes, or else etcd to its disk.
    SlowDisk {
        rate: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pods: Option<Selector>,
    },
    /// Uses up the machine's memory until only this many bytes are available.
    EatMemory { leave: u64 },
    /// Uses up the quota of etcd's database, so that etcd raises an alarm and rejects writes.
    FillEtcd,
    /// Stops the etcd member and deletes its data.
    Wipe,
    /// Replaces a certificate of the control plane with one that has expired.
    Expire { certificate: Certificate },
    /// Sets the machine's clock ahead, or back if this is negative, and stops whatever would
    /// correct it.
    SkewClock {
        #[serde(serialize_with = "jiff::fmt::serde::duration::friendly::compact::required")]
        by: SignedDuration,
    },
    /// Runs commands of the user's.
    #[serde(rename = "fault")]
    Custom(CustomFault),
    /// As a step, ends any fault. As an event, it has ended one that no other verb reverts.
    Restore,
}

/// A custom fault. Its commands may be secret, so events and ledgers have only its name. Its machine
/// knows how to revert it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomFault {
    /// Its name in reports.
    pub name: String,
    /// Bash that injects it.
    #[serde(skip)]
    pub inject: String,
    /// Bash that says whether it is active.
    #[serde(skip)]
    pub verify: String,
    /// Bash that reverts it.
    #[serde(skip)]
    pub revert: String,
    /// The files beside the scenario that the commands name, by their relative paths.
    #[serde(skip)]
    pub files: BTreeMap<PathBuf, String>,
}

impl CustomFault {
    /// Its commands and the texts of its files.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        [&self.inject, &self.verify, &self.revert]
            .into_iter()
            .chain(self.files.values())
    }
}

impl FaultAction {
    /// The other side, if it is a partition.
    pub fn peers_mut(&mut self) -> Option<&mut Peers> {
        match self {
            Self::Partition { from, .. } => Some(from),
            Self::InPods { fault, .. } => fault.peers_mut(),
            _ => None,
        }
    }

    /// The same fault, as this step injects it.
    #[must_use]
    pub fn in_step(&self, step: usize) -> Self {
        let mut verb = self.clone();
        if let Self::InPods { injected_by, .. } = &mut verb {
            *injected_by = Some(step);
        }
        verb
    }

    /// The step that has injected it, if it is [`Self::InPods`].
    pub fn injected_by(&self) -> Option<usize> {
        match self {
            Self::InPods { injected_by, .. } => *injected_by,
            _ => None,
        }
    }

    /// The service that it stops, kills, starts or restarts.
    pub fn service(&self) -> Option<Service> {
        match self {
            Self::StopService { service }
            | Self::KillService { service }
            | Self::StartService { service }
            | Self::RestartService { service } => Some(*service),
            _ => None,
        }
    }

    /// Whether it hits only some pods. It is then no fault of their machine.
    pub fn hits_only_pods(&self) -> bool {
        matches!(
            self,
            Self::InPods { .. }
                | Self::DeletePod { .. }
                | Self::KillPod { .. }
                | Self::FillDisk { pods: Some(_), .. }
                | Self::SlowDisk { pods: Some(_), .. }
        )
    }

    /// Whether it reverts faults rather than injecting one.
    pub fn reverts(&self) -> bool {
        matches!(
            self,
            Self::Start
                | Self::Resume
                | Self::StartService { .. }
                | Self::StartUnit { .. }
                | Self::Restore
        )
    }

    /// Whether nothing runs on the machine while it is active.
    pub fn halts(&self) -> bool {
        matches!(self, Self::Kill | Self::Stop | Self::Pause)
    }

    /// Whether it switches the machine off, for good or for a restart.
    pub fn powers_off(&self) -> bool {
        matches!(self, Self::Kill | Self::Stop | Self::Reboot | Self::Crash)
    }

    /// The services of its machine that nobody can use while it is active.
    pub fn disables(&self) -> Vec<Service> {
        match self {
            Self::Kill | Self::Stop | Self::Pause | Self::Isolate | Self::ChangeAddress => {
                Service::all()
            }
            Self::StopService { service } => vec![*service],
            Self::StopUnit { unit } => Service::all()
                .into_iter()
                .filter(|it| it.supervisor() == Supervisor::Unit && it.as_str() == unit)
                .collect(),
            Self::Wipe => vec![Service::Etcd],
            _ => Vec::new(),
        }
    }

    /// Whether it stays active until another step reverts it.
    pub fn lasts(&self) -> bool {
        let is_brief = matches!(
            self,
            Self::Reboot
                | Self::Crash
                | Self::KillService { .. }
                | Self::RestartService { .. }
                | Self::KillUnit { .. }
                | Self::RestartUnit { .. }
                | Self::KillProcess { .. }
                | Self::DeletePod { .. }
                | Self::KillPod { .. }
        );
        !is_brief && !self.reverts()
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
    /// The pods with these labels. Only other pods can be cut off from them.
    Pods(Selector),
    /// Machines that are only known when the step runs. Events have their names instead.
    #[serde(skip)]
    Choice(Target),
    /// These machines.
    #[serde(untagged)]
    Machines(Vec<MachineName>),
}

impl Peers {
    /// Whether they may include a machine without the fault.
    pub fn include(&self, machine: &MachineName, role: Role) -> bool {
        match self {
            Self::Others | Self::Choice(_) => true,
            Self::Pods(_) => false,
            Self::OtherMasters => role == Role::Master,
            Self::Machines(machines) => machines.contains(machine),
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

impl Direction {
    /// The direction as a fault's details say it.
    pub fn details(self) -> &'static str {
        match self {
            Self::Both => "",
            Self::In => " (incoming only)",
            Self::Out => " (outgoing only)",
        }
    }
}

named! {
    /// A certificate of the control plane, by its file name.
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

impl Certificate {
    /// The service that uses it.
    pub fn user(self) -> Service {
        match self {
            Self::EtcdServer | Self::EtcdPeer => Service::Etcd,
            _ => Service::KubeApiserver,
        }
    }
}
