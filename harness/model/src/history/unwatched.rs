//! The parts of outages that Quorate did not sit through, because it gave up on the outage or
//! skipped the wait for an eviction.
//!
//! Both are attached to the last request that failed before, so every outage and error rate that
//! contains this request accounts for them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{History, Request};
use crate::event::{Abandonment, Pod, Ready};
use crate::{MachineName, Moment};

/// A client is down once it has had no success for this long. Shorter gaps occur by chance while
/// only a share of the requests fails.
pub const MIN_DOWNTIME: Duration = Duration::from_secs(3);
/// The requests of this long before an eviction stand for those of the skipped time.
const SAMPLE: Duration = Duration::from_secs(10);

/// The pods of one node that will be evicted early.
#[derive(Debug, Clone)]
pub(super) struct EarlyEviction {
    pub(super) machine: MachineName,
    pub(super) pods: BTreeSet<String>,
    pub(super) skipped: Duration,
}

fn is_down(requests: &[Request], at: Moment) -> bool {
    let mut recent = requests
        .iter()
        .rev()
        .take_while(|it| at - it.done < MIN_DOWNTIME);
    requests.last().is_some_and(|last| !last.ok) && recent.all(|request| !request.ok)
}

/// Notes that Quorate gave up on a client's failures at `at`.
pub(super) fn abandon(requests: &mut [Request], at: Moment, why: Abandonment) {
    let is_down = is_down(requests, at);
    if let Some(last) = requests.iter_mut().rfind(|request| !request.ok) {
        last.sequel.unwatched.abandoned = Some(why);
        last.sequel.is_down = is_down;
    }
}

/// Adds the time that was skipped at `at` to a client that was still failing then.
pub(super) fn skip(requests: &mut [Request], at: Moment, skipped: Duration) {
    let is_down = is_down(requests, at);
    let first = requests.partition_point(|request| at - request.done > SAMPLE);
    let first = first.min(requests.len().saturating_sub(1));
    let recent = &mut requests[first..];
    // A request that hung can fail long after its client has recovered.
    let is_current = |request: &Request| is_down || at - request.sent <= SAMPLE;
    let Some(last) = recent.iter_mut().rfind(|it| !it.ok && is_current(it)) else {
        return;
    };
    last.sequel.unwatched.skipped += skipped;
    last.sequel.is_down = is_down;
    for request in recent {
        request.sequel.repeats += skipped.div_duration_f64(SAMPLE).round() as usize;
    }
}

impl History {
    /// Accounts for the skipped time if `pod` is the first whose shortened toleration has expired.
    pub(super) fn notice_early_eviction(&mut self, at: Moment, pod: &Pod) {
        if pod.is_live() {
            return;
        }
        let mut expected = self.early_evictions.iter();
        let Some(index) = expected.position(|early| early.pods.contains(&pod.uid)) else {
            return;
        };
        let machine = &self.early_evictions[index].machine;
        let is_ready = self
            .nodes
            .get(machine)
            .is_some_and(|it| it.ready == Ready::True);
        // A runbook's step removes the pods at once in real time too.
        let is_freed = self.active_faults(machine).any(|it| it.action.frees_pods());
        if is_ready || is_freed {
            return;
        }
        let skipped = self.early_evictions.remove(index).skipped;
        self.skipped += skipped;
        self.clients.skip(at, skipped);
    }
}
