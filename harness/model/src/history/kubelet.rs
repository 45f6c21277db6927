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
use crate::timeouts::timeout_multiplier;
use crate::{Cluster, Effect, Evaluation, MachineName, Moment, Obstacle, Service, Unknown};

/// How often a kubelet syncs the status of its pods, and by default renews its Lease.
const PERIOD: Duration = crate::DEFAULT_LEASE_PERIOD;
/// A Lease that has not been renewed for this many periods confirms nothing.
const EXPIRED: u32 = 2;
/// A renewal is overdue after this many periods.
const OVERDUE: f64 = 1.2;

/// Explains why a kubelet has not confirmed the status that the API shows.
#[derive(Debug)]
pub struct KubeletSilence {
    /// When the kubelet last confirmed the status.
    pub since: Moment,
    /// When the kubelet last showed signs of life. This can be later than `since`.
    alive: Moment,
    /// Whether the kubelet is unable to report, or its next report is not due yet.
    obstacle: Obstacle,
}

impl KubeletSilence {
    /// Returns an unknown evaluation for a check that needed the confirmation.
    pub fn evaluation(&self, reason: String) -> Evaluation {
        self.unknown(reason).into()
    }

    /// Like [`evaluation`](Self::evaluation), but returns the [`Unknown`] itself.
    pub fn unknown(&self, reason: String) -> Unknown {
        Unknown::new(self.obstacle, reason).since(self.alive)
    }
}

/// Succeeds if the kubelet on `machine` is working and has renewed its Lease since the last step.
pub fn confirms_node(
    machine: &MachineName,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    is_working(machine, cluster, history)?;
    has_renewed_for(Duration::ZERO, machine, cluster, history)
}

/// Succeeds if the status of a pod on `machine` is current. `updated` is the latest time at which
/// the kubelet is known to have changed the status, such as a container's start time.
///
/// A status from before the last step needs two Lease renewals. A recovering kubelet renews its
/// Lease first, and syncs its pods during the following period.
pub fn confirms_pod(
    updated: Option<Timestamp>,
    machine: &MachineName,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    is_working(machine, cluster, history)?;
    // Kubernetes truncates these times to whole seconds, so a later time is certainly after the
    // step. However, an active fault such as clock skew can make them meaningless.
    let has_fault = history
        .machine_level_faults(machine)
        .any(|fault| fault.is_active());
    if updated > history.last_cluster_change_at && !has_fault {
        return Ok(());
    }
    // The second renewal can come slightly early.
    has_renewed_for(PERIOD.mul_f64(0.95), machine, cluster, history)
}

/// Returns when the kubelet on `machine` last renewed its Lease, but no earlier than the run start.
pub fn last_renewal(machine: &MachineName, history: &History) -> Moment {
    latest_renewal_time(renewals(machine, history))
}

/// Fails if the Lease has expired, the node is NotReady, or the container runtime is down.
fn is_working(
    machine: &MachineName,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    if let Some(since) = unable_since(machine, history) {
        return Err(KubeletSilence {
            since,
            alive: since,
            obstacle: Obstacle::Cluster,
        });
    }
    let renewed = last_renewal(machine, history);
    let has_expired = history.exceeds_scaled_age(renewed, EXPIRED * renewal_interval(cluster));
    if has_expired || renewals(machine, history).is_empty() {
        return Err(explain_silence(renewed, machine, cluster, history));
    }
    Ok(())
}

/// Returns when the node became NotReady or lost its container runtime. In both states, a kubelet
/// can keep renewing its Lease while reporting a stale status.
fn unable_since(machine: &MachineName, history: &History) -> Option<Moment> {
    let stopped = history
        .active_faults(machine)
        .find(|fault| {
            fault
                .action
                .has(&Effect::ServiceStopped(Service::Containerd))
        })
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
        .and_then(|node| node.transitions.last())
        .map(|(since, _)| *since);
    stopped.or(unresponsive).or(not_ready)
}

/// Fails unless the renewals since the last step span at least `span`.
fn has_renewed_for(
    span: Duration,
    machine: &MachineName,
    cluster: &Cluster,
    history: &History,
) -> Result<(), KubeletSilence> {
    let Some(step) = history.last_cluster_change_at else {
        return Ok(());
    };
    let all = renewals(machine, history);
    let (before, after) = all.split_at(all.partition_point(|(_, renewed)| *renewed <= step));
    match after.first().zip(after.last()) {
        Some(((_, first), (_, last))) if *last >= *first + span => Ok(()),
        _ => Err(explain_silence(
            latest_renewal_time(before),
            machine,
            cluster,
            history,
        )),
    }
}

/// Builds the error, attributing it to the cluster if a fault blocks the next renewal or the
/// renewal is overdue.
fn explain_silence(
    since: Moment,
    machine: &MachineName,
    cluster: &Cluster,
    history: &History,
) -> KubeletSilence {
    let alive = last_renewal(machine, history);
    let is_stopped = history
        .active_faults(machine)
        .any(|fault| fault.action.disables(Service::Kubelet));
    // A renewal can be declared missing only as of the Lease watch's last report or error.
    let observed = history.watches.get(LEASES).and_then(|watch| {
        watch
            .error
            .as_ref()
            .map(|error| error.at)
            .or(watch.synced_at)
    });
    let limit = renewal_interval(cluster).mul_f64(OVERDUE) * timeout_multiplier();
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

/// Returns the renewal interval, which the user's kubelet settings can lengthen.
fn renewal_interval(cluster: &Cluster) -> Duration {
    cluster.lease_period.max(PERIOD)
}

fn renewals<'a>(machine: &MachineName, history: &'a History) -> &'a [(Moment, Timestamp)] {
    let node = history.nodes.get(machine);
    node.map_or_default(|node| node.renewals.as_slice())
}

fn latest_renewal_time(renewals: &[(Moment, Timestamp)]) -> Moment {
    renewals
        .last()
        .map_or(Moment::START, |(at, _)| at.max(Moment::START))
}
