//! The parts of outages that Quorate did not sit through, because it gave up on the outage or
//! skipped the wait for an eviction.
//!
//! Both are attached to the last request that failed before, so every outage and error rate that
//! contains this request accounts for them. Skipped time starts as unclear. Only the client's
//! recovery shows whether the eviction ended its outage, and so whether the time belongs to it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{History, Request, ended_since, unrecovered_failure};
use crate::event::{Abandonment, Pod, Ready};
use crate::{ClientId, MachineName, Moment, Owner};

/// A client is down once it has had no success for this long. Shorter gaps occur by chance while
/// only a share of the requests fails.
pub const MIN_DOWNTIME: Duration = Duration::from_secs(3);
/// The requests of this long before an eviction stand for those of the skipped time.
const SAMPLE: Duration = Duration::from_secs(10);
/// A pod that leaves sooner after its node became NotReady was not evicted for its toleration.
const MIN_TOLERATION: Duration = Duration::from_secs(10);
/// Quorate can learn this much later than the clients that a pod is ready.
const MAX_WATCH_DELAY: Duration = Duration::from_secs(5);
/// Failures that go on for longer after a replacement became ready were ended by something else.
const MAX_REPLACEMENT_DELAY: Duration = Duration::from_secs(30);

/// The pods of one node that will be evicted early.
#[derive(Debug, Clone)]
pub(super) struct EarlyEviction {
    pub(super) machine: MachineName,
    pub(super) pods: BTreeSet<String>,
    pub(super) skipped: Duration,
}

/// An early eviction that has taken place.
#[derive(Debug, Clone)]
pub(super) struct Skip {
    at: Moment,
    /// The clients that were failing then, and have not recovered yet.
    failing: BTreeSet<ClientId>,
    /// The workloads that had a pod on the node.
    owners: BTreeSet<Owner>,
    /// The pods that cannot be replacements, because they existed then or have been counted.
    known_pods: BTreeSet<String>,
    /// When each replacement became ready.
    replaced: Vec<Moment>,
}

/// Returns the share of a client's requests that were failing at `at`.
fn failed_share(requests: &[Request], at: Moment) -> f64 {
    let is_failing = requests.last().is_some_and(|last| !last.ok);
    let latest = ended_since(requests, at - MIN_DOWNTIME);
    if is_failing && latest.iter().all(|request| !request.ok) {
        return 1.0;
    }
    let sample = ended_since(requests, at - SAMPLE);
    let failed = sample.iter().filter(|request| !request.ok).count();
    failed as f64 / sample.len().max(1) as f64
}

/// Notes that Quorate gave up on a client's failures at `at`.
pub(super) fn abandon(requests: &mut [Request], at: Moment, why: Abandonment) {
    let share = failed_share(requests, at);
    if let Some(last) = requests.iter_mut().rfind(|request| !request.ok) {
        last.sequel.unwatched.abandoned = Some(why);
        last.sequel.failed_share = share;
    }
}

/// Notes that time was skipped at `at`, and returns whether the client was failing then.
fn skip(requests: &mut [Request], at: Moment, skipped: Duration) -> bool {
    let share = failed_share(requests, at);
    let last = requests.iter_mut().rfind(|request| !request.ok);
    let Some(last) = last.filter(|_| share > 0.0) else {
        return false;
    };
    last.sequel.unclear += skipped;
    last.sequel.failed_share = share;
    true
}

impl Skip {
    /// Decides whether the skipped time belongs to the outage from which a client has recovered.
    fn settle(&self, requests: &mut [Request]) {
        let Some(last) = requests.iter().rfind(|request| !request.ok) else {
            return;
        };
        // Requests that hang may succeed once the replacement is ready, so that none fails later.
        let was_down_until_replaced = self.replaced.first().is_some_and(|ready| {
            let since = ended_since(requests, self.at - MIN_DOWNTIME).iter();
            since.take_while(|it| it.done < *ready).all(|it| !it.ok)
        });
        let has_outlasted_eviction = last.sent >= self.at || was_down_until_replaced;
        let has_ended_with_replacement = self.replaced.iter().any(|ready| {
            (*ready - MAX_WATCH_DELAY..=*ready + MAX_REPLACEMENT_DELAY).contains(&last.done)
        });
        if has_outlasted_eviction != has_ended_with_replacement {
            return;
        }
        let end = requests.partition_point(|request| request.done <= self.at);
        let before = &mut requests[..end];
        let Some(marked) = before.iter_mut().rfind(|it| !it.sequel.unclear.is_zero()) else {
            return;
        };
        let skipped = std::mem::take(&mut marked.sequel.unclear);
        if !has_ended_with_replacement {
            return;
        }
        marked.sequel.unwatched.skipped += skipped;
        let first = before.partition_point(|request| self.at - request.done > SAMPLE);
        for request in &mut before[first.min(end - 1)..] {
            request.sequel.repeats += skipped.div_duration_f64(SAMPLE).round() as usize;
        }
    }
}

impl History {
    /// Notices if `pod` is the first whose shortened toleration has expired, or replaces such a pod.
    pub(super) fn notice_early_eviction(&mut self, at: Moment, pod: &Pod) {
        if pod.is_live() {
            // After a revert, a pod may owe its start to the node's return.
            let reverted = self.reverts.last().copied().unwrap_or(Moment::DISTANT_PAST);
            for skip in self
                .skips
                .iter_mut()
                .filter(|it| pod.ready && it.at > reverted)
            {
                if skip.owners.contains(&pod.owner) && skip.known_pods.insert(pod.uid.clone()) {
                    skip.replaced.push(at);
                }
            }
            return;
        }
        let mut expected = self.early_evictions.iter_mut();
        let Some(index) = expected.position(|early| early.pods.remove(&pod.uid)) else {
            return;
        };
        let EarlyEviction { machine, pods, .. } = &self.early_evictions[index];
        let change = self.nodes.get(machine).and_then(|it| it.transitions.last());
        let is_ready = change.is_some_and(|(_, ready)| *ready == Ready::True);
        // If every pod leaves that soon, Quorate learned late that the node was NotReady.
        let is_too_soon = change.is_some_and(|(since, _)| at - *since < MIN_TOLERATION);
        // A runbook's step removes the pods at once in real time too.
        let is_freed = self.active_faults(machine).any(|it| it.action.frees_pods());
        if is_ready || is_freed || is_too_soon && !pods.is_empty() {
            return;
        }
        let EarlyEviction { pods, skipped, .. } = self.early_evictions.remove(index);
        self.skipped += skipped;
        let live = Vec::from_iter(self.pods.live_at(at));
        let evicted = live.iter().filter(|it| pods.contains(&it.uid));
        let mut failing = BTreeSet::new();
        for (client, requests) in self.clients.logs_mut() {
            if skip(requests, at, skipped) {
                failing.insert(client.clone());
            }
        }
        self.skips.push(Skip {
            at,
            failing,
            owners: evicted.chain([&pod]).map(|it| it.owner.clone()).collect(),
            known_pods: live.iter().map(|it| it.uid.clone()).collect(),
            replaced: Vec::new(),
        });
    }

    /// Settles the time that was skipped during the outage of `client`, if that has just ended.
    pub(super) fn settle_skips(&mut self, client: &ClientId) {
        for skip in &mut self.skips {
            if skip.failing.contains(client)
                && let Some(requests) = self.clients.logs_mut().get_mut(client)
                && unrecovered_failure(requests).is_none()
            {
                skip.failing.remove(client);
                skip.settle(requests);
            }
        }
    }
}
