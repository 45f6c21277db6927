//! The fault timeline: when each fault was active, and which machines it took down or cut off.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::Timestamp;

use super::{History, Periods};
use crate::event::{Event, EventKind};
use crate::{Cluster, Effect, FaultAction, Machine, MachineName, Moment, PodName, State};

/// A fault injected into one machine, with its start and end times.
#[derive(Debug, Clone)]
pub struct FaultRecord {
    /// The fault, or a revert that found no active fault.
    pub action: FaultAction,
    /// The index of the step that injected the fault, if any.
    pub step: Option<usize>,
    /// The affected machine.
    pub machine: MachineName,
    /// For a fault that is confined to pods, the UID of each affected pod, by name.
    pub pods: BTreeMap<PodName, String>,
    /// When the injection began.
    pub begun: Moment,
    /// When the effect was verified.
    pub confirmed: Moment,
    /// When the effect was verified, on the host clock.
    pub confirmed_wall: Timestamp,
    /// The output that verifies the effect.
    pub proof: String,
    /// When the fault ended, or `None` while it is active.
    pub ended_at: Option<Moment>,
    /// When the revert completed. This is later than `over` if the machine had to boot.
    pub restored: Option<Moment>,
    /// Whether the user accepts the outages of the round that this fault begins.
    pub is_accepted: bool,
}

/// An injection or revert in flight. An injection becomes a [`FaultRecord`] once it is verified.
#[derive(Debug, Clone)]
pub struct Injection {
    /// When the injection began.
    pub begun: Moment,
    /// The machines that the fault targets. Empty for a revert or a fault in pods.
    pub machines: Vec<MachineName>,
    /// The machines on which a lasting fault targets only some pods.
    pub pods_on: Vec<MachineName>,
    /// Whether the fault powers off or pauses its machines.
    pub halts: bool,
}

impl FaultRecord {
    /// Returns true until the fault has ended.
    pub fn is_active(&self) -> bool {
        self.ended_at.is_none()
    }

    /// Returns the period from the start of the injection to the completion of the revert.
    pub fn period(&self) -> Range<Moment> {
        self.begun..self.restored.or(self.ended_at).unwrap_or(Moment::NEVER)
    }

    /// Returns true if this fault is on `one` and drops its traffic with `other`.
    fn separates(&self, one: &Machine, other: &Machine) -> bool {
        let peers = self.action.partitioned_from();
        let drops_packets = self.action.has(&Effect::Unplugged)
            || peers.is_some_and(|peers| peers.include(&other.name, other.role));
        drops_packets && self.machine == one.name && one.name != other.name
    }
}

impl History {
    /// Returns true if `machine` has an active fault that is not confined to pods.
    pub fn has_active_machine_fault(&self, machine: &MachineName) -> bool {
        self.machine_level_faults(machine)
            .any(FaultRecord::is_active)
    }

    /// Returns all injected faults, skipping reverts that found nothing to revert.
    pub fn injected_faults(&self) -> impl Iterator<Item = &FaultRecord> + Clone {
        self.faults.iter().filter(|fault| !fault.action.reverts())
    }

    /// Returns the faults injected into `machine`, except those that are confined to pods.
    pub fn machine_level_faults(
        &self,
        machine: &MachineName,
    ) -> impl Iterator<Item = &FaultRecord> {
        self.injected_faults()
            .filter(move |fault| fault.machine == *machine && !fault.action.hits_only_pods())
    }

    /// Returns the injection in flight, unless it is a revert or a fault in pods.
    pub fn new_fault(&self) -> Option<&Injection> {
        self.injection
            .as_ref()
            .filter(|injection| !injection.machines.is_empty())
    }

    /// Returns the injection in flight if it targets `machine` or any pods on it.
    pub fn injection_on(&self, machine: &MachineName) -> Option<&Injection> {
        self.injection.as_ref().filter(|injection| {
            let mut all = injection.machines.iter().chain(&injection.pods_on);
            all.any(|name| name == machine)
        })
    }

    /// Returns when the latest fault was verified or a [new injection](Self::new_fault) began,
    /// whichever is later.
    pub fn last_change(&self) -> Moment {
        let confirmed = self.injected_faults().map(|fault| fault.confirmed);
        confirmed
            .chain(self.new_fault().map(|injection| injection.begun))
            .fold(Moment::START, Moment::max)
    }

    /// Returns the periods in which `machine` was powered off, paused or rebooting.
    pub fn off_periods(&self, machine: &MachineName) -> Periods {
        self.injected_faults()
            .filter(|fault| {
                fault.machine == *machine && (fault.action.halts() || fault.action.powers_off())
            })
            .map(FaultRecord::period)
            .collect()
    }

    /// Returns true if an injection that powers off or pauses `machine` is in flight.
    pub fn is_halting(&self, machine: &MachineName) -> bool {
        self.new_fault()
            .is_some_and(|injection| injection.halts && injection.machines.contains(machine))
    }

    /// Returns true if network faults separated `machine` from all of `others` at time `at`.
    /// Returns false if `others` is empty.
    pub fn is_separated<'a>(
        &self,
        machine: &Machine,
        others: impl IntoIterator<Item = &'a Machine>,
        at: Moment,
    ) -> bool {
        let active = self
            .injected_faults()
            .filter(|fault| fault.period().contains(&at));
        let mut others = others.into_iter().peekable();
        others.peek().is_some()
            && others.all(|other| {
                active
                    .clone()
                    .any(|fault| fault.separates(machine, other) || fault.separates(other, machine))
            })
    }

    /// Returns the periods in which `machine` was unreachable because it was off or unplugged.
    pub fn lost_periods(&self, machine: &MachineName) -> Periods {
        let unplugged = self
            .injected_faults()
            .filter(|fault| fault.machine == *machine && fault.action.has(&Effect::Unplugged));
        unplugged
            .map(FaultRecord::period)
            .chain(self.off_periods(machine).iter())
            .collect()
    }

    /// Returns the periods in which `machine` was off, or separated from at least half of the etcd
    /// members. Faults on either side count, and so do combinations of faults.
    pub fn cut_off_periods(&self, machine: &MachineName, cluster: &Cluster) -> Periods {
        let separated = self.without_quorum(machine, cluster, |_| true);
        separated
            .iter()
            .chain(self.off_periods(machine).iter())
            .collect()
    }

    /// Returns the periods in which the faults that match `include` separated `machine` from at
    /// least half of the etcd members.
    fn without_quorum(
        &self,
        machine: &MachineName,
        cluster: &Cluster,
        include: impl Fn(&FaultRecord) -> bool,
    ) -> Periods {
        let Some(own) = cluster.machines.get(machine) else {
            return Periods::default();
        };
        let separated: Vec<Periods> = cluster
            .members()
            .map(|member| {
                let faults = self
                    .injected_faults()
                    .filter(|fault| include(fault))
                    .filter(|fault| fault.separates(own, member) || fault.separates(member, own));
                faults.map(FaultRecord::period).collect()
            })
            .collect();
        let mut changes: Vec<Moment> = separated
            .iter()
            .flat_map(Periods::iter)
            .flat_map(|period| [period.start, period.end])
            .collect();
        changes.sort_by(Moment::total_cmp);
        let without_quorum = changes
            .array_windows()
            .map(|&[from, to]| from..to)
            .filter(|time| {
                let lost = separated
                    .iter()
                    .filter(|periods| periods.overlaps(time.start, time.start));
                2 * lost.count() >= separated.len()
            });
        without_quorum.collect()
    }

    /// Returns the periods in which `machine` had a fault. A partition counts only against the side
    /// that is cut off from the etcd quorum, whichever side it was injected into.
    pub fn faulty_periods(&self, machine: &MachineName, cluster: &Cluster) -> Periods {
        let is_partition = |fault: &FaultRecord| fault.action.partitioned_from().is_some();
        self.machine_level_faults(machine)
            .filter(|fault| !is_partition(fault))
            .map(FaultRecord::period)
            .chain(self.without_quorum(machine, cluster, is_partition).iter())
            .collect()
    }
}

/// Applies a `Fault` event: ends the faults that it reverted, or records a new fault.
pub(super) fn apply(faults: &mut Vec<FaultRecord>, event: &Event, is_accepted: bool) {
    let EventKind::Fault {
        step,
        action,
        machine,
        reverted,
        proof,
        ..
    } = &event.kind
    else {
        return;
    };
    for ended in reverted {
        if let Some(fault) = faults
            .iter_mut()
            .rfind(|fault| fault.machine == *machine && fault.action == *ended)
        {
            fault.ended_at.get_or_insert(event.at);
            fault.restored.get_or_insert(event.at);
        }
    }
    if action.reverts() && !reverted.is_empty() {
        return;
    }
    let over = (!action.lasts()).then_some(event.at);
    let action = FaultAction::clone(action);
    let machine = machine.clone();
    let proof = proof.clone();
    faults.push(FaultRecord {
        action,
        step: *step,
        machine,
        pods: BTreeMap::new(),
        begun: event.began(),
        confirmed: event.at,
        confirmed_wall: event.wall,
        proof,
        ended_at: over,
        restored: over,
        is_accepted,
    });
}

/// Ends the power-off and pause faults of a machine that is running again. This does not wait for
/// the step that starts the machine, which may finish later or fail.
pub(super) fn apply_power_state(
    faults: &mut [FaultRecord],
    machine: &MachineName,
    state: State,
    since: Moment,
) {
    if state != State::Running {
        return;
    }
    let off = |fault: &&mut FaultRecord| {
        fault.action.halts()
            && fault.machine == *machine
            && fault.begun < since
            && fault.is_active()
    };
    faults
        .iter_mut()
        .filter(off)
        .for_each(|fault| fault.ended_at = Some(since));
}
