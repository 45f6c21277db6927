//! Reads from a run's history what had failed, and when. These are the inputs of the graph in a run,
//! as a failure domain is in a prediction.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::event::{Pod, Ready};
use quorate_model::history::{FaultRecord, History, Periods};
use quorate_model::snapshot::{PodSnapshot, Snapshot};
use quorate_model::{Direction, Effect, MachineName, Moment, Owner, Peers, Service};

use crate::graph::NO_MACHINE;

/// The pod garbage collector, which acts on the `out-of-service` taint, runs every 20 s.
const COLLECTION_TIME: Duration = Duration::from_secs(30);

pub(super) fn node_of(pod: &Pod) -> &MachineName {
    pod.node.as_ref().unwrap_or(&NO_MACHINE)
}

/// Returns the periods in which Kubernetes reported the node with a status that `matches`.
pub(super) fn node_periods(
    history: &History,
    node: &MachineName,
    matches: impl Fn(Ready) -> bool,
) -> Periods {
    let transitions = history
        .nodes
        .get(node)
        .map_or(&[][..], |status| &status.transitions);
    let ends = transitions
        .iter()
        .skip(1)
        .map(|(at, _)| *at)
        .chain([Moment::NEVER]);
    let periods = transitions.iter().zip(ends);
    periods
        .filter(|((_, ready), _)| matches(*ready))
        .map(|((start, _), end)| *start..end)
        .collect()
}

/// Returns the node's Ready condition at `at`, or `None` if it had not been reported.
fn status(history: &History, node: &MachineName, at: Moment) -> Option<Ready> {
    let (_, ready) = history
        .nodes
        .get(node)?
        .transitions
        .iter()
        .rfind(|(since, _)| *since <= at)?;
    Some(*ready)
}

pub(super) fn is_ready(history: &History, node: &MachineName, at: Moment) -> bool {
    status(history, node, at) == Some(Ready::True)
}

pub(super) fn is_not_ready(history: &History, node: &MachineName, at: Moment) -> bool {
    status(history, node, at).is_some_and(|ready| ready != Ready::True)
}

/// Returns the periods in which a machine was lost to the cluster: off, unplugged, partitioned from
/// all others, or NotReady during any partition.
pub(super) fn lost(history: &History, machine: &MachineName) -> Periods {
    let others = history.first_snapshot.addresses.len().saturating_sub(1);
    let mut periods = Vec::from_iter(history.lost_periods(machine).iter());
    for fault in history.machine_level_faults(machine) {
        let is_from_all =
            matches!(&fault.action.from, Some(Peers::Machines(peers)) if peers.len() == others);
        if is_from_all && fault.action.has(&Effect::Partitioned(Direction::Both)) {
            periods.push(fault.period());
        } else if fault.action.partitioned_from().is_some() {
            let not_ready = node_periods(history, machine, |ready| ready != Ready::True);
            periods.extend(not_ready.intersection(&fault.period().into()).iter());
        }
    }
    periods.into_iter().collect()
}

pub(super) fn is_lost(history: &History, machine: &MachineName, at: Moment) -> bool {
    lost(history, machine).overlaps(at, at)
}

/// Returns the periods in which a fault kept the containers of `pod` from serving, whatever the API
/// reported.
pub(super) fn dead_periods(history: &History, pod: &Pod) -> Periods {
    let node = node_of(pod);
    let has_same_containers = |fault: &FaultRecord| {
        let before = history.pods.at(&pod.pod, fault.begun);
        before.is_some_and(|old| old.uid == pod.uid && old.started == pod.started)
    };
    let faults = history
        .injected_faults()
        .filter(|fault| fault.machine == *node);
    let hits = faults.filter_map(|fault| {
        let is_hit = fault.pods.contains_key(&pod.pod);
        if fault.action.powers_off() || is_hit && fault.action.has(&Effect::PodsKilled) {
            has_same_containers(fault).then_some(fault.begun..Moment::NEVER)
        } else {
            (is_hit && fault.action.has(&Effect::PodsFrozen)).then(|| fault.period())
        }
    });
    hits.chain(lost(history, node).iter()).collect()
}

pub(super) fn is_dead(history: &History, pod: &Pod, at: Moment) -> bool {
    dead_periods(history, pod).overlaps(at, at)
}

/// Whether a fault had suspended the processes of `pod` at `at`.
pub(super) fn is_paused(history: &History, pod: &Pod, at: Moment) -> bool {
    history.injected_faults().any(|fault| {
        fault.action.has(&Effect::PodsFrozen)
            && fault.machine == *node_of(pod)
            && fault.pods.contains_key(&pod.pod)
            && fault.period().contains(&at)
    })
}

/// Whether a fault that is not confined to pods was active on the machine at `at`.
pub(super) fn has_fault(history: &History, machine: &MachineName, at: Moment) -> bool {
    let mut faults = history.machine_level_faults(machine);
    faults.any(|fault| fault.period().contains(&at))
}

/// Returns the periods in which no API server was ready, or `None` if Quorate could reach none.
pub(super) fn without_api_server(history: &History) -> Option<Periods> {
    let each = history.reachable_api_servers.iter().map(|machine| {
        let outages = history
            .evidence
            .outages
            .get(&(Service::KubeApiserver, machine.clone()));
        Periods::from_iter(outages.into_iter().flatten().map(|it| it.during.clone()))
    });
    each.reduce(|all, one| all.intersection(&one))
}

/// Returns the pod that had `address` last, at or before `at`. Pods on the host network have none.
pub(super) fn holder_of<'a>(history: &'a History, address: &str, at: Moment) -> Option<&'a Pod> {
    if objects(history).addresses.values().any(|it| it == address) {
        return None;
    }
    let reports = history.pods.reports().flatten();
    let own =
        reports.filter(|(since, pod)| *since <= at && pod.address.as_deref() == Some(address));
    let (_, pod) = own.max_by(|one, other| {
        (!one.1.is_gone())
            .cmp(&!other.1.is_gone())
            .then(one.0.total_cmp(&other.0))
    })?;
    Some(pod)
}

/// Returns the addresses of the pods and machines that cannot answer now, or no longer exist.
pub fn silent_addresses(history: &History) -> BTreeSet<String> {
    let now = history.now;
    let pods = history.pods.reports().flatten();
    let mut silent = BTreeSet::from_iter(pods.filter_map(|(_, pod)| pod.address.clone()));
    let machines = &objects(history).addresses;
    silent.extend(machines.values().cloned());
    let working = history
        .pods
        .reports()
        .filter_map(<[_]>::last)
        .filter(|(_, pod)| !pod.is_gone() && !pod.has_ended() && !is_dead(history, pod, now));
    let running = machines
        .iter()
        .filter(|(name, _)| !is_lost(history, name, now));
    for address in working
        .flat_map(|(_, pod)| &pod.address)
        .chain(running.map(|(_, it)| it))
    {
        silent.remove(address);
    }
    silent
}

/// A step that let Kubernetes replace the pods of a lost machine.
pub(super) struct Remedy {
    pub(super) begun: Moment,
    /// The step as a scenario writes it.
    pub(super) step: String,
}

/// Returns the remedy for `machine`, if it was lost at `at`. Kubernetes never removes a pod from a
/// lost node by itself, so a user's command counts if a removal followed it.
pub(super) fn remedy_for(history: &History, machine: &MachineName, at: Moment) -> Option<Remedy> {
    let loss = lost(history, machine)
        .iter()
        .find(|loss| loss.contains(&at))?;
    let mut faults = history.injected_faults();
    if let Some(fault) = faults.find(|fault| {
        fault.machine == *machine && fault.action.frees_pods() && loss.contains(&fault.begun)
    }) {
        return Some(Remedy {
            begun: fault.begun,
            step: fault.action.describe(machine),
        });
    }
    let mut deletions = history.pods.deletions().iter();
    let removal = deletions
        .find(|deletion| node_of(&deletion.pod) == machine && loss.contains(&deletion.at))?;
    let command = history.procedures.iter().rfind(|command| {
        loss.contains(&command.start)
            && (command.start..command.end + COLLECTION_TIME).contains(&removal.at)
    })?;
    Some(Remedy {
        begun: command.start,
        step: "run".to_owned(),
    })
}

fn listed_pods(history: &History) -> impl Iterator<Item = &PodSnapshot> + Clone {
    history
        .first_snapshot
        .pods
        .iter()
        .chain(&history.latest_snapshot.pods)
}

/// Returns what a snapshot of the run says about a pod of `owner`. Replicas have the same settings.
pub(super) fn settings<'a>(history: &'a History, owner: &Owner) -> Option<&'a PodSnapshot> {
    listed_pods(history).find(|pod| pod.owner.as_ref() == Some(owner))
}

/// Combines the reported state of each of `pods` with its settings, which only snapshots have. A pod
/// that no snapshot lists was created from the same template as its siblings.
pub(super) fn with_settings<'a>(
    history: &History,
    pods: impl Iterator<Item = &'a Pod>,
) -> Vec<PodSnapshot> {
    let mut by_name = BTreeMap::new();
    let mut by_owner: BTreeMap<_, PodSnapshot> = BTreeMap::new();
    for listed in listed_pods(history) {
        by_name.entry(&listed.name).or_insert(listed);
        let template = by_owner
            .entry(listed.owner.as_ref())
            .or_insert_with(|| listed.clone());
        template.services.extend(listed.services.iter().cloned());
        template.services.sort();
        template.services.dedup();
    }
    let combined = pods.map(|pod| {
        let listed = by_name
            .get(&pod.pod)
            .copied()
            .or(by_owner.get(&Some(&pod.owner)));
        PodSnapshot {
            name: pod.pod.clone(),
            owner: Some(pod.owner.clone()),
            node: pod.node.clone(),
            address: pod.address.clone(),
            ready: pod.ready,
            terminating: false,
            ..listed.cloned().unwrap_or_default()
        }
    });
    combined.collect()
}

/// Returns the snapshot to read Services and routes from. The first one is preferred, because an
/// address can disappear from an object's status during an outage.
pub(super) fn objects(history: &History) -> &Snapshot {
    if history.first_snapshot.services.is_empty() {
        &history.latest_snapshot
    } else {
        &history.first_snapshot
    }
}
