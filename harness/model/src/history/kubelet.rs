//! Whether a kubelet can have confirmed what the API says. The API repeats the last report of a
//! kubelet for 40 s and more after its machine was killed, paused or cut off.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use super::{FaultRecord, History, Periods};
use crate::event::names::{LEASES, NO_NETWORK_PLUGIN};
use crate::event::{Pod, Ready, RestartPolicy};
use crate::slowness::slowness;
use crate::{
    Direction, Doubt, FaultAction, Judgement, Machine, Moment, Obstacle, Role, Service, Topology,
};

/// How often a kubelet reports the changes of its pods, and by default renews its lease.
const PERIOD: Duration = Duration::from_secs(10);
/// After this many periods without a renewal of its lease, a kubelet counts as silent.
const SILENT: u32 = 2;
/// If the API shows no renewal for this many periods, the kubelet has missed one.
const OVERDUE: f64 = 1.2;
/// Within this time, a kubelet reports that a container has ended.
pub const REPORT_DELAY: Duration = Duration::from_secs(4);

/// The time within which a healthy kubelet renews its lease and reports its pods. The user's settings
/// can make that longer.
fn period(topology: &Topology) -> Duration {
    let renewal = topology.kubeadm().map(|it| it.lease_renewal());
    renewal.map_or(PERIOD, |it| it.max(PERIOD))
}

/// A kubelet has not confirmed what the API says.
#[derive(Debug)]
pub struct KubeletSilence {
    /// The time of its last report that counts.
    pub since: Moment,
    /// When it last showed that it works.
    alive: Moment,
    /// Why there is no report: the kubelet cannot send one, or it is too early.
    pub obstacle: Obstacle,
}

impl KubeletSilence {
    /// The judgement of a check that needs a report.
    pub fn judgement(&self, reason: String) -> Judgement {
        self.doubt(reason).into()
    }

    /// The same as a doubt.
    pub fn doubt(&self, reason: String) -> Doubt {
        Doubt::new(self.obstacle, reason).since(self.alive)
    }
}

/// Fails if a node may have changed since its kubelet last reported.
pub fn confirms_node(
    machine: &str,
    topology: &Topology,
    history: &History,
) -> Result<(), KubeletSilence> {
    let step = disturbed(machine, topology, history);
    has_renewed(machine, Duration::ZERO, step, topology, history)
}

/// The same for a pod, which may also depend on what a step has done to any other machine.
///
/// When a kubelet renews its lease again, it is back. It reports within 10 s how its pods have
/// changed in the meantime, so they count with the first renewal after that, or earlier if they
/// have started since.
pub fn confirms_pod(
    started: Option<Timestamp>,
    machine: &str,
    topology: &Topology,
    history: &History,
) -> Result<(), KubeletSilence> {
    sees_containers(machine, history)?;
    let is_new = is_after_last_step(started, history);
    // The next renewal can come a little early.
    let time = if is_new {
        Duration::ZERO
    } else {
        PERIOD.mul_f64(0.95)
    };
    has_renewed(machine, time, last_step(history), topology, history)
}

/// Fails while a kubelet cannot see its containers.
pub fn sees_containers(machine: &str, history: &History) -> Result<(), KubeletSilence> {
    blind_since(machine, history).map_or(Ok(()), |since| {
        Err(KubeletSilence {
            since,
            alive: since,
            obstacle: Obstacle::Cluster,
        })
    })
}

/// When a step last acted on any machine.
fn last_step(history: &History) -> Option<Timestamp> {
    history.disturbed.values().map(|it| it.wall).max()
}

/// Whether a step has acted on a machine, and this time is after the last such step.
pub fn is_after_last_step(time: Option<Timestamp>, history: &History) -> bool {
    // Kubernetes reports whole seconds.
    time.zip(last_step(history))
        .is_some_and(|(time, step)| time.as_second() >= step.as_second())
}

/// Whether a kubelet has been unable to carry out a change that was made at this time of the run.
pub fn has_missed(machine: &str, change: Moment, topology: &Topology, history: &History) -> bool {
    let Some(node) = history.nodes.get(machine) else {
        return false;
    };
    let was_not_ready = node
        .turns
        .iter()
        .rfind(|(at, _)| *at <= change)
        .is_some_and(|(_, it)| *it != Ready::True);
    let was_stopped = was_kept_from_reporting(machine, change, topology, history);
    let last = node.renewals.last().map_or(Moment::START, |(at, _)| *at);
    // Without a fault at that time, a silence that is noticed later may also have begun later.
    let had_fault = history
        .faults_of(machine)
        .any(|it| it.period().contains(&change));
    let silent_until = if had_fault { history.now } else { change };
    let was_silent = silent_until - last > SILENT * period(topology) * slowness();
    let is_blind = blind_since(machine, history).is_some_and(|since| since <= change);
    is_blind || (was_not_ready || was_stopped || was_silent) && last < change
}

/// Whether a fault had stopped a kubelet or cut it off, at this time of the run.
fn was_kept_from_reporting(
    machine: &str,
    at: Moment,
    topology: &Topology,
    history: &History,
) -> bool {
    let was_disabled = history
        .faults_of(machine)
        .any(|it| it.period().contains(&at) && it.verb.disables().contains(&Service::Kubelet));
    let mut nodes = topology.nodes().filter(|it| it.name.as_str() == machine);
    was_disabled || nodes.any(|it| lacks_api(it, at, topology, history))
}

/// Whether a kubelet was unable to report the state of its containers at this time of the run.
pub fn could_not_report(machine: &str, at: Moment, topology: &Topology, history: &History) -> bool {
    was_hindered(machine, at, topology, history) || was_silent_at(machine, at, topology, history)
}

/// The same, but only if a step is known to be the reason.
pub fn was_hindered(machine: &str, at: Moment, topology: &Topology, history: &History) -> bool {
    was_kept_from_reporting(machine, at, topology, history) || was_blind_at(machine, at, history)
}

/// Whether a kubelet may have started a killed pod again, and cannot report that.
pub(super) fn may_have_restarted(
    pod: &Pod,
    kill: &FaultRecord,
    topology: &Topology,
    history: &History,
) -> bool {
    let machine = kill.machine.as_str();
    let stops_it = |fault: &&FaultRecord| {
        let disabled = fault.verb.disables();
        // These cut the services off, but leave them running.
        !matches!(
            fault.verb,
            FaultAction::Isolate | FaultAction::ChangeAddress
        ) && disabled
            .iter()
            .any(|it| matches!(it, Service::Kubelet | Service::Containerd))
    };
    let stopped = history
        .faults_of(machine)
        .filter(stops_it)
        .map(FaultRecord::period);
    let stopped = Periods::from_iter(stopped.chain(blind_periods(machine, history)));
    let has_stayed_stopped = stopped
        .iter()
        .any(|it| it.start <= kill.begun && history.now < it.end);
    // A command of the user's can cut it off too.
    let is_overdue = pod.started.is_some()
        && history.is_older(kill.confirmed, REPORT_DELAY)
        && has_reported_since(machine, kill.begun, topology, history).is_err();
    pod.restart_policy != RestartPolicy::Never
        && !has_stayed_stopped
        && (is_overdue || has_missed(machine, history.now, topology, history))
}

/// Whether a fault kept a node from the API at this time of the run.
fn lacks_api(node: &Machine, at: Moment, topology: &Topology, history: &History) -> bool {
    let name = node.name.as_str();
    let mut faults = history
        .faults_of(name)
        .filter(|it| it.period().contains(&at));
    let is_blocked = faults.any(|it| {
        matches!(&it.verb, FaultAction::Block { ports, direction }
            if *direction != Direction::In && ports.contains(&topology.api_port()))
    });
    let needs_only_balancer =
        node.role == Role::Worker && topology.of_role(Role::Balancer).next().is_some();
    let unreachable = match needs_only_balancer {
        true => history.off(name),
        false => history.cut_off(name, topology),
    };
    is_blocked || unreachable.overlaps(at, at) || lacks_balancers(node, at, topology, history)
}

/// Whether no report of a kubelet arrived for a while around this time of the run.
fn was_silent_at(machine: &str, at: Moment, topology: &Topology, history: &History) -> bool {
    let node = history.nodes.get(machine);
    let mut times = node.into_iter().flat_map(|it| &it.reports).copied();
    let before = times.clone().rfind(|it| *it <= at).unwrap_or(Moment::START);
    let after = times.find(|it| *it > at).unwrap_or(history.now);
    after - before > SILENT * period(topology) * slowness()
}

/// Whether a node was cut off from all machines that are only balancers, at this time of the run.
pub fn lacks_balancers(node: &Machine, at: Moment, topology: &Topology, history: &History) -> bool {
    history.is_separated(node, topology.of_role(Role::Balancer), at)
}

/// Fails unless a kubelet has reported since this time of the run.
pub fn has_reported_since(
    machine: &str,
    since: Moment,
    topology: &Topology,
    history: &History,
) -> Result<(), KubeletSilence> {
    let last = history.nodes.get(machine).and_then(|it| it.renewals.last());
    let alive = last.map_or(Moment::START, |(at, _)| at.max(Moment::START));
    if alive >= since {
        return Ok(());
    }
    Err(KubeletSilence {
        since: alive,
        alive,
        obstacle: obstacle(machine, alive, topology, history),
    })
}

/// The machines that the reports of a kubelet depend on: its own, and the balancers through which
/// it reaches the API.
fn path<'a>(machine: &'a str, topology: &'a Topology) -> impl Iterator<Item = &'a str> {
    let balancers = topology
        .balancers()
        .filter(|it| it.role == Role::Balancer || topology.virtual_address().is_some());
    balancers
        .map(|balancer| balancer.name.as_str())
        .chain([machine])
}

/// When a step last acted on one of these machines.
fn disturbed(machine: &str, topology: &Topology, history: &History) -> Option<Timestamp> {
    path(machine, topology)
        .filter_map(|name| Some(history.disturbed.get(name)?.wall))
        .max()
}

/// Fails if a kubelet is silent, or has not been renewing its lease for this `time` since a step.
fn has_renewed(
    machine: &str,
    time: Duration,
    step: Option<Timestamp>,
    topology: &Topology,
    history: &History,
) -> Result<(), KubeletSilence> {
    let renewals = history
        .nodes
        .get(machine)
        .map_or(&[][..], |node| &node.renewals);
    let last = |renewals: &[(Moment, Timestamp)]| {
        renewals
            .last()
            .map_or(Moment::START, |(at, _)| at.max(Moment::START))
    };
    let alive = last(renewals);
    let unconfirmed = |since| KubeletSilence {
        since,
        alive,
        obstacle: obstacle(machine, alive, topology, history),
    };
    if renewals.is_empty() || history.is_older(alive, SILENT * period(topology)) {
        return Err(unconfirmed(alive));
    }
    let Some(step) = step else {
        return Ok(());
    };
    let (before, after) =
        renewals.split_at(renewals.partition_point(|(_, renewed)| *renewed <= step));
    match after.first().zip(after.last()) {
        Some(((_, first), (_, latest))) if *latest >= *first + time => Ok(()),
        _ => Err(unconfirmed(last(before))),
    }
}

/// Whether something keeps a kubelet from reporting, or its next report is not due yet.
fn obstacle(machine: &str, alive: Moment, topology: &Topology, history: &History) -> Obstacle {
    let mut disabled = path(machine, topology)
        .flat_map(|it| history.active_faults(it))
        .flat_map(|it| it.verb.disables());
    let is_disabled = disabled.any(|service| service == Service::Kubelet || service.is_balancer());
    // Only a watch that works can show that a renewal is missing. One that fails shows that the API
    // does not answer.
    let leases = history.listed.get(LEASES);
    let looked =
        leases.and_then(|leases| leases.error.as_ref().map(|error| error.at).or(leases.at));
    let limit = period(topology).mul_f64(OVERDUE) * slowness();
    let is_overdue = looked.is_some_and(|at| at - alive > limit);
    if is_disabled || is_overdue {
        Obstacle::Cluster
    } else {
        Obstacle::TooEarly
    }
}

/// Since when a kubelet cannot see its containers. It then repeats what it knew before.
fn blind_since(machine: &str, history: &History) -> Option<Moment> {
    let mut active = history.active_faults(machine);
    let stopped = active.find(|fault| stops_runtime(fault));
    let ongoing = || blind_periods(machine, history).find(|it| it.end == Moment::NEVER);
    let not_ready = || {
        history
            .nodes
            .get(machine)
            .filter(|node| node.ready != Ready::True && node.reason != NO_NETWORK_PLUGIN)?
            .turns
            .last()
    };
    stopped
        .map(|fault| fault.begun)
        .or_else(|| ongoing().map(|it| it.start))
        .or_else(|| not_ready().map(|(at, _)| *at))
}

/// Whether a step kept a kubelet from seeing its containers at this time of the run.
fn was_blind_at(machine: &str, at: Moment, history: &History) -> bool {
    let mut faults = history.faults_of(machine);
    faults.any(|it| stops_runtime(it) && it.period().contains(&at))
        || blind_periods(machine, history).any(|it| it.contains(&at))
}

fn blind_periods(machine: &str, history: &History) -> impl Iterator<Item = Range<Moment>> {
    history
        .blind_periods
        .get(machine)
        .into_iter()
        .flat_map(Periods::iter)
}

fn stops_runtime(fault: &FaultRecord) -> bool {
    fault.verb.disables() == [Service::Containerd]
}
