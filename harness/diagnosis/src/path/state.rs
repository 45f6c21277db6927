//! Derives what was broken on a request path at one moment, from how Kubernetes routes requests.

use std::time::Duration;

use quorate_model::event::{Pod, Ready};
use quorate_model::history::FaultRecord;
use quorate_model::{Effect, Moment};

use super::{Hop, RequestPath};
use crate::case::{lost, node_of};
use crate::disruption::Wait;

/// How far apart a change to a pod and its report may be, including the delay of proxies.
const PROPAGATION: Duration = Duration::from_secs(3);

/// A broken part of a request path.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Break<'a> {
    pub(super) wait: Wait,
    /// The index of the broken hop, or `None` for the address.
    pub(super) hop: Option<usize>,
    /// Whether the hop had no working endpoint.
    pub(super) is_total: bool,
    /// The pod that recovery depends on, if any.
    pub(super) pod: Option<&'a Pod>,
    /// The machine that recovery depends on. Empty if there is none.
    pub(super) machine: &'a str,
}

impl<'a> Break<'a> {
    pub(super) const UNKNOWN: Self = Self {
        wait: Wait::Unknown,
        hop: None,
        is_total: false,
        pod: None,
        machine: "",
    };

    /// Whether two breaks have the same root cause, such as two phases of replacing one pod.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (self.hop, self.is_total) == (other.hop, other.is_total)
            && (self.is_total || self.wait == other.wait)
    }

    fn of_pod(wait: Wait, hop: usize, pod: &'a Pod) -> Self {
        Self {
            wait,
            hop: Some(hop),
            is_total: false,
            pod: Some(pod),
            machine: node_of(pod),
        }
    }
}

impl RequestPath<'_> {
    /// Returns the break that stopped the most requests at `at`. A hop without any working pod comes
    /// first, because it usually outlasts the move of an address.
    pub(super) fn state(&self, at: Moment) -> Option<Break<'_>> {
        let hops = || self.hops.iter().enumerate();
        hops()
            .find_map(|(index, hop)| self.without_pods(index, hop, at))
            .or_else(|| self.without_address(at))
            .or_else(|| hops().find_map(|(index, hop)| self.with_dead_pod(index, hop, at)))
    }

    /// Returns a new pod that was considered ready without evidence, or a pod that was shutting
    /// down. Either explains only failures that began with it, at `since`.
    pub(super) fn state_of_rollout(
        &self,
        at: Moment,
        since: Moment,
        is_refused: bool,
    ) -> Option<Break<'_>> {
        self.hops.iter().enumerate().find_map(|(index, hop)| {
            let earlier = hop.endpoints(since - PROPAGATION);
            let is_unproven = |pod: &&Pod| {
                !pod.reports_readiness
                    && earlier
                        .iter()
                        .all(|old| old.uid != pod.uid || old.started != pod.started)
            };
            let new = hop.endpoints(at).into_iter().find(is_unproven);
            if is_refused && let Some(pod) = new {
                return Some(Break::of_pod(Wait::Listening, index, pod));
            }
            let later = hop.endpoints(at + PROPAGATION);
            let is_leaving = |pod: &&Pod| {
                let mut pods = hop.pods(at + PROPAGATION);
                let has_left = pods.all(|it| it.uid != pod.uid || it.terminating);
                has_left && !later.is_empty() && !self.is_dead(pod, at)
            };
            let leaving = hop.pods(at - PROPAGATION).find(is_leaving)?;
            Some(Break::of_pod(Wait::Termination, index, leaving))
        })
    }

    fn without_address(&self, at: Moment) -> Option<Break<'_>> {
        let broken = |wait, machine| Break {
            wait,
            machine,
            ..Break::UNKNOWN
        };
        let Some(holder) = self.holder_at(at)? else {
            let mut earlier = self.holders.iter().filter(|(since, _)| *since <= at);
            let (_, last) = earlier.rfind(|(_, holder)| holder.is_some())?;
            return Some(broken(Wait::AddressMove, last.as_deref()?));
        };
        if self.history.lost_periods(holder).overlaps(at, at) {
            return Some(broken(Wait::AddressMove, holder));
        }
        if self.is_lost(holder, at) {
            return Some(broken(Wait::Partition, holder));
        }
        let front = self.hops.first().filter(|hop| self.is_local(hop))?;
        let endpoints = front.endpoints(at);
        let has_pod = endpoints.iter().any(|pod| node_of(pod) == holder);
        (!has_pod).then(|| broken(Wait::LocalPod, holder))
    }

    /// Whether the hop's requests go only to the pods on the node that receives them.
    fn is_local(&self, hop: &Hop<'_>) -> bool {
        self.site.is_local && self.site.front() == Some(&hop.service)
    }

    fn with_dead_pod<'a>(&self, index: usize, hop: &Hop<'a>, at: Moment) -> Option<Break<'a>> {
        let mut endpoints = hop.endpoints(at);
        if self.is_local(hop) {
            let holder = self.holder_at(at).flatten();
            endpoints.retain(|pod| Some(node_of(pod)) == holder);
        }
        let pod = endpoints.into_iter().find(|pod| self.is_dead(pod, at))?;
        Some(Break::of_pod(
            self.wait_for_removal(hop, pod, at),
            index,
            pod,
        ))
    }

    /// Returns what keeps a dead pod among the endpoints.
    fn wait_for_removal(&self, hop: &Hop<'_>, pod: &Pod, at: Moment) -> Wait {
        if hop.is_frozen(at) {
            Wait::ControlPlane
        } else if !pod.ready {
            Wait::PublishedPod
        } else if self.is_lost(node_of(pod), at) {
            Wait::NodeDetection
        } else {
            Wait::PodDetection
        }
    }

    fn without_pods<'a>(&self, index: usize, hop: &Hop<'a>, at: Moment) -> Option<Break<'a>> {
        let endpoints = hop.endpoints(at);
        if endpoints.iter().any(|pod| !self.is_dead(pod, at)) {
            return None;
        }
        let waits = hop.pods(at).map(|pod| {
            let wait = match self.wait_for_replacement(pod, at) {
                _ if pod.ready && pod.is_live() => self.wait_for_removal(hop, pod, at),
                _ if hop.is_frozen(at) => Wait::ControlPlane,
                wait => wait,
            };
            Break::of_pod(wait, index, pod)
        });
        // The variants are in the order of a recovery, so this is the pod that is furthest along.
        let furthest = waits.max_by_key(|it| (it.pod.is_some_and(Pod::is_live), it.wait));
        Some(Break {
            is_total: true,
            ..furthest.unwrap_or(Break {
                wait: Wait::Creation,
                hop: Some(index),
                ..Break::UNKNOWN
            })
        })
    }

    /// Returns what must happen next for an unready pod, or its successor, to serve requests.
    fn wait_for_replacement(&self, pod: &Pod, at: Moment) -> Wait {
        let Some(node) = &pod.node else {
            return Wait::Scheduling;
        };
        let transitions = self.history.nodes.get(node).map(|node| &node.transitions);
        let status = transitions.and_then(|all| all.iter().rfind(|(since, _)| *since <= at));
        let is_stranded = status.is_some_and(|(_, ready)| *ready != Ready::True);
        let is_replaceable = pod.owner.kind.is_stateless();
        match (is_stranded, pod.terminating) {
            (false, false) => Wait::Readiness,
            (true, false) if is_replaceable && self.toleration(pod).is_some() => Wait::Toleration,
            (true, true) if is_replaceable => Wait::Creation,
            (true, _) => Wait::NodeReturn,
            (false, true) => Wait::Creation,
        }
    }

    /// Returns how many seconds the pods of `pod`'s workload tolerate an unreachable node, or `None`
    /// for no limit.
    pub(super) fn toleration(&self, pod: &Pod) -> Option<i64> {
        let known = self.history.first_snapshot.pods.iter();
        let mut known = known.chain(&self.history.latest_snapshot.pods);
        let sibling = known.find(|it| it.owner.as_ref() == Some(&pod.owner))?;
        sibling.toleration_seconds
    }

    /// Whether a fault kept the pod from serving at `at`, whatever the API reported.
    pub fn is_dead(&self, pod: &Pod, at: Moment) -> bool {
        let has_not_restarted = |fault: &FaultRecord| {
            let before = self.history.pods.at(&pod.pod, fault.begun);
            before.is_some_and(|old| old.uid == pod.uid && old.started == pod.started)
        };
        let faults = self.history.injected_faults();
        let mut faults = faults.filter(|fault| fault.machine == node_of(pod) && fault.begun <= at);
        self.is_lost(node_of(pod), at)
            || faults.any(|fault| {
                let is_hit = fault.pods.contains_key(&pod.pod);
                if fault.action.powers_off() || is_hit && fault.action.has(&Effect::PodsKilled) {
                    has_not_restarted(fault)
                } else {
                    is_hit && fault.period().contains(&at)
                }
            })
    }

    fn is_lost(&self, machine: &str, at: Moment) -> bool {
        lost(self.history, machine).overlaps(at, at)
    }
}
