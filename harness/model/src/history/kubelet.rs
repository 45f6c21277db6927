//! Decides whether the status of a node or pod in the API is current.
//!
//! The API repeats a kubelet's last report for 40 s or more after its machine is killed, paused or
//! cut off. Quorate therefore trusts a status only after the kubelet has renewed its node Lease
//! since the last step.

use std::time::Duration;

use jiff::Timestamp;

use super::History;
use crate::event::Ready;
use crate::event::names::LEASES;
use crate::slowness::slowness;
use crate::{Cluster, Effect, Evaluation, Moment, Obstacle, Service, Unknown};

/// How often a kubelet syncs the status of its pods, and by default renews its Lease.
const PERIOD: Duration = crate::DEFAULT_LEASE_PERIOD;
/// A Lease that has not been renewed for this many periods confirms nothing.
const EXPIRED: u32 = 2;
/// A renewal is overdue after this many periods.
const OVERDUE: f64 = 1.2;

/// A kubelet has not confirmed the status that the API shows.
#[derive(Debug)]
pub struct KubeletSilence {
    /// When the kubelet last confirmed the status.
    pub since: Moment,
    /// When the kubelet last showed that it works. This can be later than `since`.
    alive: Moment,
    /// Whether the kubelet is unable to report, or its next report is not due yet.
    obstacle: Obstacle,
}

impl KubeletSilence {
    /// The unknown result of a check that needs the confirmation.
    pub fn evaluation(&self, reason: String) -> Evaluation {
        self.unknown(reason).into()
    }

    /// Like [`conclusion`](Self::evaluation), as a [`Unknown`].
    pub fn unknown(&self, reason: String) -> Unknown {
        Unknown::new(self.obstacle, reason).since(self.alive)
    }
}

/// Succeeds if the kubelet of `machine` works, and has renewed its Lease since the last step.
pub fn confirms_node(
    machine: &str,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    is_working(machine, cluster, history)?;
    has_renewed_for(Duration::ZERO, machine, cluster, history)
}

/// Succeeds if the status of a pod on `machine` is current. `updated` is the latest time at which
/// its kubelet is known to have changed that status, such as the start of a container.
///
/// A status from before the last step needs two renewals, because a kubelet that comes back
/// renews its Lease first, and syncs its pods within the following period.
pub fn confirms_pod(
    updated: Option<Timestamp>,
    machine: &str,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    is_working(machine, cluster, history)?;
    // Kubernetes rounds these times down to a second, so a later one is certainly after the step.
    // A fault on the machine, such as a wrong clock, can make them meaningless.
    let has_fault = history.faults_of(machine).any(|fault| fault.over.is_none());
    if updated > history.last_step && !has_fault {
        return Ok(());
    }
    // The second renewal can come slightly early.
    has_renewed_for(PERIOD.mul_f64(0.95), machine, cluster, history)
}

/// When the kubelet of `machine` last renewed its Lease, or the start of the run if that is later.
pub fn last_renewal(machine: &str, history: &History) -> Moment {
    latest(renewals(machine, history))
}

/// Fails if the Lease has expired, or if the kubelet cannot see its containers.
fn is_working(machine: &str, cluster: &Cluster, history: &History) -> Result<(), KubeletSilence> {
    if let Some(since) = unable_since(machine, history) {
        return Err(KubeletSilence {
            since,
            alive: since,
            obstacle: Obstacle::Cluster,
        });
    }
    let renewed = last_renewal(machine, history);
    let has_expired = history.is_older(renewed, EXPIRED * period(cluster));
    if has_expired || renewals(machine, history).is_empty() {
        return Err(silence(renewed, machine, cluster, history));
    }
    Ok(())
}

/// Since when a node has been NotReady or without its container runtime. In both states, a kubelet
/// can go on renewing its Lease while it repeats an old status.
fn unable_since(machine: &str, history: &History) -> Option<Moment> {
    let stopped = history
        .active_faults(machine)
        .find(|fault| fault.verb.has(&Effect::ServiceStopped(Service::Containerd)))
        .map(|fault| fault.begun);
    let unresponsive = history
        .runtime_outages(machine)
        .last()
        .filter(|outage| outage.end == Moment::NEVER)
        .map(|outage| outage.start);
    let not_ready = history
        .nodes
        .get(machine)
        .filter(|node| node.ready != Ready::True)
        .and_then(|node| node.turns.last())
        .map(|(since, _)| *since);
    stopped.or(unresponsive).or(not_ready)
}

/// Fails unless the renewals since the last step span at least `span`.
fn has_renewed_for(
    span: Duration,
    machine: &str,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    let Some(step) = history.last_step else {
        return Ok(());
    };
    let all = renewals(machine, history);
    let (before, after) = all.split_at(all.partition_point(|(_, renewed)| *renewed <= step));
    match after.first().zip(after.last()) {
        Some(((_, first), (_, last))) if *last >= *first + span => Ok(()),
        _ => Err(silence(latest(before), machine, cluster, history)),
    }
}

/// Blames the cluster if a fault blocks the next renewal or that renewal is overdue.
fn silence(since: Moment, machine: &str, cluster: &Cluster, history: &History) -> KubeletSilence {
    let alive = last_renewal(machine, history);
    let is_stopped = history
        .active_faults(machine)
        .any(|fault| fault.verb.disables(Service::Kubelet));
    // A renewal is missing only as of the last time that the watch of Leases reported or failed.
    let observed = history
        .listed
        .get(LEASES)
        .and_then(|watch| watch.error.as_ref().map(|error| error.at).or(watch.at));
    let limit = period(cluster).mul_f64(OVERDUE) * slowness();
    let is_overdue = observed.is_some_and(|at| at - alive > limit);
    let obstacle = if is_stopped || is_overdue {
        Obstacle::Cluster
    } else {
        Obstacle::TooEarly
    };
    KubeletSilence {
        since,
        alive,
        obstacle,
    }
}

/// The time between two renewals. The user's kubelet settings can make it longer than the default.
fn period(cluster: &Cluster) -> Duration {
    cluster.lease_period.max(PERIOD)
}

fn renewals<'a>(machine: &str, history: &'a History) -> &'a [(Moment, Timestamp)] {
    let node = history.nodes.get(machine);
    node.map_or(&[], |node| node.renewals.as_slice())
}

fn latest(renewals: &[(Moment, Timestamp)]) -> Moment {
    renewals
        .last()
        .map_or(Moment::START, |(at, _)| at.max(Moment::START))
}
