//! Derives what was broken on a request path at one moment, from how Kubernetes routes requests.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::{Pod, Ready};

use super::volumes::{has_predecessor, wait_for_volume};
use super::{Hop, RequestPath};
use crate::disruption::Wait;
use crate::graph::{self, Outcome, Thing};
use crate::observed::{self, remedy_for};
use crate::observed::{is_not_ready, settings};
use crate::observed::{lost, node_of};

/// How far apart a change to a pod and its report may be, including the delay of proxies.
const PROPAGATION: Duration = Duration::from_secs(3);

/// Kubernetes and operators get this long to disprove that an outage has no end.
const STUCK_TIME: Duration = Duration::from_secs(15);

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
    /// Returns the breaks at `at`, with the share of the requests that each can stop. The most harmful
    /// come first. A hop without any working pod usually outlasts the move of an address.
    pub(super) fn breaks(&self, at: Moment) -> Vec<(Break<'_>, f64)> {
        let outcome = self.evaluate(at);
        let mut breaks = Vec::from_iter(self.without_address(at).map(|broken| (broken, 1.0)));
        for (index, hop) in self.hops.iter().enumerate() {
            let broken = match outcome.own(hop.id) {
                None => None,
                Some(state) if state.effect == graph::Effect::Degraded => {
                    let share = if self.is_local(hop) { 1.0 } else { state.share };
                    self.with_dead_pod(index, hop, at)
                        .map(|broken| (broken, share))
                }
                Some(state) => Some((self.without_pods(index, hop, state.effect, at), 1.0)),
            };
            breaks.extend(broken);
        }
        breaks.sort_by_key(|(broken, _)| {
            let is_partial = !broken.is_total && broken.hop.is_some();
            // Pods that were working become unready because of what they call.
            let is_consequence = broken.wait == Wait::Readiness
                && broken.pod.is_some_and(|pod| self.has_served(pod, at));
            (
                is_partial,
                is_consequence,
                self.is_behind(broken),
                broken.hop.is_none(),
            )
        });
        breaks
    }

    /// Evaluates the graph with the pods that were dead or outside their Services at `at`.
    fn evaluate(&self, at: Moment) -> Outcome {
        let (mut dead, mut absent) = (Vec::new(), BTreeSet::new());
        for hop in &self.hops {
            let endpoints = hop.endpoints(at);
            for edge in self.graph.edges(hop.id) {
                let Thing::Pod(name) = self.graph.thing(edge.to) else {
                    continue;
                };
                let pod = match edge.weight {
                    0 => self
                        .history
                        .pods
                        .at(name, at)
                        .filter(|pod| pod.ready && pod.is_live()),
                    _ => endpoints.iter().copied().find(|pod| pod.pod == *name),
                };
                match pod {
                    None => _ = absent.insert((hop.id, edge.to)),
                    Some(pod) if self.is_dead(pod, at) => dead.push(edge.to),
                    Some(_) => {}
                }
            }
        }
        self.graph.evaluate(dead, &absent)
    }

    /// Whether the site is down at `at`, and only the return of a node can change that.
    pub fn awaits_node(&self, at: Moment) -> bool {
        let is_stuck = |at: Moment| {
            self.breaks(at).iter().any(|(broken, _)| match broken.wait {
                Wait::AddressMove => self.has_fixed_node(),
                Wait::ControlPlane => true,
                Wait::NodeReturn | Wait::Scheduling => broken.is_total,
                Wait::VolumeDetach => broken.pod.is_some_and(|pod| {
                    observed::is_lost(self.history, broken.machine, at)
                        && has_predecessor(self.history, pod, broken.machine, at)
                }),
                // Its replacement would have no other node.
                Wait::Toleration => broken
                    .pod
                    .and_then(|pod| settings(self.history, &pod.owner))
                    .is_some_and(|pod| pod.tie.is_some()),
                _ => false,
            })
        };
        is_stuck(at) && is_stuck(at - STUCK_TIME)
    }

    /// Whether the broken hop is one that the site's pods call.
    pub(super) fn is_behind(&self, broken: &Break<'_>) -> bool {
        broken
            .hop
            .is_some_and(|index| !self.hops[index].calls.is_empty())
    }

    /// Whether the pod was ready before `at`, and no fault has hit its node.
    pub(super) fn has_served(&self, pod: &Pod, at: Moment) -> bool {
        let mut reports = self.history.pods.reports_of(&pod.pod).iter();
        reports.any(|(since, report)| *since <= at && report.uid == pod.uid && report.ready)
            && self
                .history
                .injected_faults()
                .all(|fault| fault.machine != node_of(pod) || fault.begun > at)
    }

    /// Returns a new pod that was considered ready without evidence, or a pod that was shutting
    /// down. Either explains only failures that began with it, at `since`.
    pub(super) fn state_of_rollout(
        &self,
        at: Moment,
        since: Moment,
        is_refused: bool,
    ) -> Option<Break<'_>> {
        let own_hops = self.hops.iter().take_while(|hop| hop.calls.is_empty());
        own_hops.enumerate().find_map(|(index, hop)| {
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
        if observed::is_lost(self.history, holder, at) {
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
        } else if let Some(loss) = lost(self.history, node_of(pod))
            .iter()
            .find(|loss| loss.contains(&at))
        {
            let mut transitions = self
                .history
                .nodes
                .get(node_of(pod))
                .into_iter()
                .flat_map(|node| &node.transitions);
            let is_noticed =
                transitions.any(|(since, ready)| loss.contains(since) && *ready != Ready::True);
            if is_noticed || loss.end >= self.history.now {
                Wait::NodeDetection
            } else {
                Wait::NodeRestart
            }
        } else {
            Wait::PodDetection
        }
    }

    fn without_pods<'a>(
        &'a self,
        index: usize,
        hop: &Hop<'a>,
        effect: graph::Effect,
        at: Moment,
    ) -> Break<'a> {
        let waits = hop.pods(at).map(|pod| {
            let volume = wait_for_volume(self.history, pod, at);
            let wait =
                match volume.map_or_else(|| self.wait_for_replacement(pod, at), |(wait, _)| wait) {
                    _ if effect == graph::Effect::Failover => Wait::Promotion,
                    _ if pod.ready && pod.is_live() => self.wait_for_removal(hop, pod, at),
                    _ if hop.is_frozen(at) => Wait::ControlPlane,
                    wait => wait,
                };
            let machine = volume
                .filter(|(step, _)| *step == wait)
                .map_or(node_of(pod), |(_, machine)| machine);
            Break {
                machine,
                ..Break::of_pod(wait, index, pod)
            }
        });
        // The variants are in the order of a recovery, so this is the pod that is furthest along.
        let furthest = waits.max_by_key(|it| (it.pod.is_some_and(Pod::is_live), it.wait));
        Break {
            is_total: true,
            ..furthest.unwrap_or(Break {
                wait: Wait::Creation,
                hop: Some(index),
                ..Break::UNKNOWN
            })
        }
    }

    /// Returns what must happen next for an unready pod, or its successor, to serve requests.
    fn wait_for_replacement(&self, pod: &Pod, at: Moment) -> Wait {
        let Some(node) = &pod.node else {
            return Wait::Scheduling;
        };
        let is_stranded = is_not_ready(self.history, node, at);
        let is_replaceable = pod.owner.kind.is_stateless();
        let remedy = remedy_for(self.history, node, at);
        match (is_stranded, pod.terminating) {
            (false, false) => Wait::Readiness,
            (true, _) if remedy.as_ref().is_some_and(|step| step.begun <= at) => Wait::Creation,
            (true, false) if is_replaceable && self.toleration(pod).is_some() => Wait::Toleration,
            (true, true) if is_replaceable => Wait::Creation,
            (true, _) if remedy.is_some() => Wait::Intervention,
            (true, _) => Wait::NodeReturn,
            (false, true) => Wait::Creation,
        }
    }

    /// Returns how many seconds the pods of `pod`'s workload tolerate an unreachable node, or `None`
    /// for no limit.
    pub(super) fn toleration(&self, pod: &Pod) -> Option<i64> {
        settings(self.history, &pod.owner)?.toleration_seconds
    }

    /// Whether a fault kept the pod from serving at `at`, whatever the API reported.
    pub fn is_dead(&self, pod: &Pod, at: Moment) -> bool {
        observed::is_dead(self.history, pod, at)
    }
}
