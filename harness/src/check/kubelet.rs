//! Whether a kubelet can have confirmed what the API says. The API repeats the last report of a kubelet for 40 s and more after its
//! machine was killed, paused or cut off.

use jiff::Timestamp;

use crate::event::{Pod, Ready};
use crate::fault::Verb;
use crate::history::History;
use crate::model::{Role, Service, Topology};

/// After this many seconds without a renewal of its lease, a kubelet counts as silent. It renews its lease every 10 s.
const SILENT: f64 = 20.0;

/// Since when nobody has heard from a node, if it may have changed since then. Times are in seconds since the run started.
pub(super) fn node_silent_since(machine: &str, topology: &Topology, history: &History) -> Option<f64> {
    silent_since(machine, 1, disturbed(machine, topology, history), history)
}

/// The same for a pod.
///
/// When a kubelet renews its lease again, it is back. It reports within 10 s how its pods have changed in the meantime, so they
/// count after the next renewal, or earlier if they have started since.
pub(super) fn pod_silent_since(pod: &Pod, machine: &str, topology: &Topology, history: &History) -> Option<f64> {
    let disturbed = disturbed(machine, topology, history);
    let renewals = if disturbed.is_some_and(|since| has_started_since(pod, since)) { 1 } else { 2 };
    blind_since(machine, history).or_else(|| silent_since(machine, renewals, disturbed, history))
}

/// Whether a container of the pod has started since then. Kubernetes reports that in whole seconds.
pub(super) fn has_started_since(pod: &Pod, time: Timestamp) -> bool {
    pod.started.is_some_and(|started| started.as_second() >= time.as_second())
}

/// When a step last acted on the machine or on the balancer, through which kubelets reach the API.
fn disturbed(machine: &str, topology: &Topology, history: &History) -> Option<Timestamp> {
    let balancers = topology.balancers().filter(|it| it.role == Role::Balancer || topology.virtual_address().is_some());
    let balancers = balancers.map(|balancer| balancer.name.as_str());
    balancers.chain([machine]).filter_map(|name| Some(history.disturbed.get(name)?.wall)).max()
}

/// When a kubelet was last heard from, unless it has renewed its lease so many times since a step acted on its machine.
fn silent_since(machine: &str, times: usize, disturbed: Option<Timestamp>, history: &History) -> Option<f64> {
    let renewals = history.nodes.get(machine).map_or(&[][..], |node| &node.renewals);
    let is_silent = renewals.last().is_none_or(|(at, _)| history.now - at > SILENT);
    let before = renewals.partition_point(|(_, renewed)| Some(*renewed) <= disturbed);
    let last = match is_silent {
        true => renewals.last(),
        false if disturbed.is_none() || renewals.len() - before >= times => return None,
        false => renewals[..before].last(),
    };
    Some(last.map_or(0.0, |(at, _)| at.max(0.0)))
}

/// Since when a kubelet cannot see its containers. It then repeats what it knew before.
fn blind_since(machine: &str, history: &History) -> Option<f64> {
    let mut active = history.active_faults(machine);
    let stopped = active.find(|fault| fault.verb == Verb::StopService { service: Service::Containerd });
    let not_ready = || history.nodes.get(machine).filter(|node| node.ready != Ready::True)?.turns.last();
    stopped.map(|fault| fault.begun).or_else(|| not_ready().map(|(at, _)| *at))
}
