//! Faults over time: when each was active, what reverted it, and which machines it has cut off.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::Timestamp;

use super::{History, Periods};
use crate::event::{Event, EventKind};
use crate::{Cluster, Effect, FaultAction, Machine, Moment, State};

/// A fault that a step injected.
#[derive(Debug, Clone)]
pub struct FaultRecord {
    /// The fault. This can also be a revert that found no active fault.
    pub verb: FaultAction,
    /// The step that has injected it, if any.
    pub step: Option<usize>,
    /// The machine that it acts on.
    pub machine: String,
    /// The pods that it acts on, if it spares the rest of the machine: their uids by their names.
    pub pods: BTreeMap<String, String>,
    /// When it began.
    pub begun: Moment,
    /// When its effect was confirmed.
    pub confirmed: Moment,
    /// The same by the host's clock.
    pub confirmed_wall: Timestamp,
    /// The output that confirms it.
    pub proof: String,
    /// When it ended. `None` while it is active.
    pub over: Option<Moment>,
    /// When the step that ended it was done. For a machine that boots, this is later than `over`.
    pub restored: Option<Moment>,
}

/// A step that is injecting or reverting a fault. That becomes a [`FaultRecord`] once it is verified.
#[derive(Debug, Clone)]
pub struct Injection {
    /// When it began.
    pub begun: Moment,
    /// The machines that are getting a fault of their own.
    pub machines: Vec<String>,
    /// The machines on which only some pods are getting a fault that lasts.
    pub pods_on: Vec<String>,
    /// Whether the fault switches its machines off or pauses them.
    pub halts: bool,
}

impl FaultRecord {
    /// The time from the start of its injection to the end of its revert.
    pub fn period(&self) -> Range<Moment> {
        self.begun..self.restored.or(self.over).unwrap_or(Moment::NEVER)
    }

    /// Whether it is on one machine, and keeps that from connecting to another one.
    fn separates(&self, one: &Machine, other: &Machine) -> bool {
        let peers = self.verb.partitioned_from();
        let drops_packets = self.verb.has(&Effect::Unplugged)
            || peers.is_some_and(|peers| peers.include(&other.name, other.role));
        drops_packets && self.machine == one.name.as_str() && one.name != other.name
    }
}

impl History {
    /// All faults, without the reverts that found nothing to revert.
    pub fn injected(&self) -> impl Iterator<Item = &FaultRecord> + Clone {
        self.faults.iter().filter(|it| !it.verb.reverts())
    }

    /// The faults of a machine itself, without those that hit only some of its pods.
    pub fn faults_of(&self, machine: &str) -> impl Iterator<Item = &FaultRecord> {
        self.injected()
            .filter(move |it| it.machine == machine && !it.verb.hits_only_pods())
    }

    /// The injection that is under way, if it gives machines a fault.
    pub fn new_fault(&self) -> Option<&Injection> {
        self.injection.as_ref().filter(|it| !it.machines.is_empty())
    }

    /// The injection that is under way, if it gives a fault to this machine or to some of its pods.
    pub fn injection_on(&self, machine: &str) -> Option<&Injection> {
        self.injection.as_ref().filter(|it| {
            let mut all = it.machines.iter().chain(&it.pods_on);
            all.any(|name| name == machine)
        })
    }

    /// When the latest fault was verified, or the injection of a [new one](Self::new_fault) began.
    pub fn last_change(&self) -> Moment {
        let confirmed = self.injected().map(|it| it.confirmed);
        confirmed
            .chain(self.new_fault().map(|it| it.begun))
            .fold(Moment::START, Moment::max)
    }

    /// When a machine was off, paused or rebooting.
    pub fn off(&self, machine: &str) -> Periods {
        self.injected()
            .filter(|it| it.machine == machine && (it.verb.halts() || it.verb.powers_off()))
            .map(FaultRecord::period)
            .collect()
    }

    /// Whether a machine is being switched off or paused right now.
    pub fn is_halting(&self, machine: &str) -> bool {
        self.new_fault()
            .is_some_and(|it| it.halts && it.machines.iter().any(|name| name == machine))
    }

    /// Whether faults of the network kept a machine from all of these others at a time of the run.
    /// False if there are none.
    pub fn is_separated<'a>(
        &self,
        machine: &Machine,
        others: impl IntoIterator<Item = &'a Machine>,
        at: Moment,
    ) -> bool {
        let active = self.injected().filter(|it| it.period().contains(&at));
        let mut others = others.into_iter().peekable();
        others.peek().is_some()
            && others.all(|other| {
                active
                    .clone()
                    .any(|it| it.separates(machine, other) || it.separates(other, machine))
            })
    }

    /// When nobody could reach a machine, because it was off or unplugged.
    pub fn lost(&self, machine: &str) -> Periods {
        let unplugged = self
            .injected()
            .filter(|it| it.machine == machine && it.verb.has(&Effect::Unplugged));
        unplugged
            .map(FaultRecord::period)
            .chain(self.off(machine).iter())
            .collect()
    }

    /// When a machine was off, or separated from at least half of the etcd members. It does not
    /// matter which side had the faults, or how many it took.
    pub fn cut_off(&self, machine: &str, cluster: &Cluster) -> Periods {
        let separated = self.without_quorum(machine, cluster, |_| true);
        separated.iter().chain(self.off(machine).iter()).collect()
    }

    /// When some of the faults separated a machine from at least half of the etcd members.
    fn without_quorum(
        &self,
        machine: &str,
        cluster: &Cluster,
        is_meant: impl Fn(&FaultRecord) -> bool,
    ) -> Periods {
        let Some(own) = cluster
            .machines
            .values()
            .find(|it| it.name.as_str() == machine)
        else {
            return Periods::default();
        };
        let separated: Vec<Periods> = cluster
            .members()
            .map(|member| {
                let faults = self
                    .injected()
                    .filter(|it| is_meant(it))
                    .filter(|it| it.separates(own, member) || it.separates(member, own));
                faults.map(FaultRecord::period).collect()
            })
            .collect();
        let mut changes: Vec<Moment> = separated
            .iter()
            .flat_map(Periods::iter)
            .flat_map(|it| [it.start, it.end])
            .collect();
        changes.sort_by(Moment::total_cmp);
        let without_quorum = changes.windows(2).map(|it| it[0]..it[1]).filter(|time| {
            let lost = separated
                .iter()
                .filter(|it| it.overlaps(time.start, time.start));
            2 * lost.count() >= separated.len()
        });
        without_quorum.collect()
    }

    /// When a machine had a fault. A partition has two sides, and belongs to the one that is cut
    /// off.
    pub fn faulty(&self, machine: &str, cluster: &Cluster) -> Periods {
        let is_partition = |fault: &FaultRecord| fault.verb.partitioned_from().is_some();
        self.faults_of(machine)
            .filter(|it| !is_partition(it))
            .map(FaultRecord::period)
            .chain(self.without_quorum(machine, cluster, is_partition).iter())
            .collect()
    }
}

/// Adds a step that acted on a machine.
pub(super) fn apply(faults: &mut Vec<FaultRecord>, event: &Event) {
    let EventKind::Fault {
        step,
        verb,
        machine,
        reverted,
        proof,
        ..
    } = &event.what
    else {
        return;
    };
    for ended in reverted {
        if let Some(fault) = faults
            .iter_mut()
            .rfind(|fault| fault.machine == *machine && fault.verb == *ended)
        {
            fault.over.get_or_insert(event.at);
            fault.restored.get_or_insert(event.at);
        }
    }
    if verb.reverts() && !reverted.is_empty() {
        return;
    }
    let over = (!verb.lasts()).then_some(event.at);
    let verb = FaultAction::clone(verb);
    let machine = machine.clone();
    let proof = proof.clone();
    faults.push(FaultRecord {
        verb,
        step: *step,
        machine,
        pods: BTreeMap::new(),
        begun: event.began(),
        confirmed: event.at,
        confirmed_wall: event.wall,
        proof,
        over,
        restored: over,
    });
}

/// A machine that runs again is no longer off or paused, even if the step that starts it takes
/// longer or fails.
pub(super) fn machine_is(faults: &mut [FaultRecord], machine: &str, state: State, since: Moment) {
    if state != State::Running {
        return;
    }
    let off = |fault: &&mut FaultRecord| {
        fault.verb.halts()
            && fault.machine == machine
            && fault.begun < since
            && fault.over.is_none()
    };
    faults
        .iter_mut()
        .filter(off)
        .for_each(|fault| fault.over = Some(since));
}
