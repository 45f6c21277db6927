//! Judges a limit in two parts: `metric` measures its one number, and `coverage` says whether a
//! violation could have gone unnoticed. This file says which clients and which times count.
//! `consistency` has both parts for stale reads and for two primaries.

mod consistency;
mod coverage;
mod metric;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Exclusion, Window};
use quorate_model::history::{History, Periods, Request, between};
use quorate_model::{Cluster, Moment};

use super::invariant::{Always, Invariant, Traffic};

/// A share or a percentile needs this many requests.
const MIN_REQUESTS: usize = 40;

/// A limit with all that it is judged by.
#[derive(Clone, Copy)]
pub struct Threshold<'a> {
    /// The invariant, with its exceptions.
    pub always: &'a Always,
    /// The cluster.
    pub cluster: &'a Cluster,
    /// What was observed.
    pub history: &'a History,
    /// The time that counts.
    pub window: Window,
}

/// One client of a limit.
struct Client<'a> {
    traffic: Traffic,
    /// All of its requests, in the order in which they ended.
    requests: &'a [Request],
    excluded: Periods,
    window: Window,
}

impl<'a> Threshold<'a> {
    fn clients(&self) -> Vec<Client<'a>> {
        let mut clients = Vec::new();
        for traffic in self.always.invariant.clients() {
            let reasons = self.exclusions_of(&traffic);
            clients.push(Client {
                requests: traffic.requests(self.history),
                excluded: reasons.iter().flat_map(|(_, it)| it.iter()).collect(),
                window: self.window,
                traffic,
            });
        }
        clients
    }

    /// The times that do not count for a client, by their reason.
    fn exclusions_of(&self, client: &Traffic) -> Vec<(String, Periods)> {
        let first_success = Request::first_answered(client.requests(self.history));
        let mut reasons = self.exceptions(client.machine(), first_success);
        let off = self.off(client).without(&self.all_clients_offline());
        reasons.push(("while it was off".to_owned(), off));
        reasons
    }

    fn exceptions(
        &self,
        machine: Option<&str>,
        first_success: Option<Moment>,
    ) -> Vec<(String, Periods)> {
        let all = self.always.except.iter();
        all.map(|it| {
            (
                it.why(),
                it.periods(machine, first_success, self.cluster, self.history),
            )
        })
        .collect()
    }

    fn off(&self, client: &Traffic) -> Periods {
        client
            .machine()
            .map(|it| self.history.off(it))
            .unwrap_or_default()
    }

    /// When all clients of an application were off. A limit on their pauses has no evidence then.
    fn all_clients_offline(&self) -> Periods {
        let Invariant::OutageBelow(all @ Traffic::Clients(..), _) = &self.always.invariant else {
            return Periods::default();
        };
        all.clients().iter().fold(Periods::always(), |times, it| {
            times.intersection(&self.off(it))
        })
    }

    /// What was left out, for the report.
    pub fn excluded(&self) -> Vec<Exclusion> {
        let invariant = &self.always.invariant;
        let mut clients = invariant.clients();
        // The clients on one machine share their exceptions.
        let mut machines = BTreeSet::new();
        clients.retain(|client| machines.insert(client.machine().map(str::to_owned)));
        let places: Vec<_> = match invariant {
            Invariant::NoneCrashed(_) => {
                let nodes = self.cluster.nodes().map(|it| Some(it.name.as_str()));
                nodes.map(|it| (it, self.exceptions(it, None))).collect()
            }
            // Every write counts.
            _ if invariant.is_about_each_write() => Vec::new(),
            _ => clients
                .iter()
                .map(|it| (it.machine(), self.exclusions_of(it)))
                .collect(),
        };
        let mut all = Vec::new();
        for (machine, reasons) in places {
            all.extend(reasons.into_iter().map(|(why, periods)| Exclusion {
                machine: machine.map(str::to_owned),
                why,
                duration: periods.duration_within(self.window.from..self.window.to),
            }));
        }
        all.retain(|it| !it.duration.is_zero());
        all
    }
}

impl Client<'_> {
    /// Its requests that count.
    fn counted(&self) -> impl DoubleEndedIterator<Item = &Request> + Clone {
        between(self.requests, self.window.from, self.window.to)
            .filter(|it| !self.excluded.overlaps(it.sent, it.done))
    }

    /// How much of a period counts.
    fn counted_time(&self, period: Range<Moment>) -> Duration {
        (period.end - period.start).saturating_sub(self.excluded.duration_within(period))
    }

    /// When its last success up to this time came, or else when the window begins.
    fn success_before(&self, at: Moment) -> Moment {
        let earlier = &self.requests[..self.requests.partition_point(|it| it.done <= at)];
        let success = earlier.iter().rfind(|it| it.ok);
        success.map_or(self.window.from, |it| it.done.max(self.window.from))
    }

    /// When its first success after this time came, or else when the window ends.
    fn success_after(&self, at: Moment) -> Moment {
        let later = &self.requests[self.requests.partition_point(|it| it.done <= at)..];
        let success = later.iter().find(|it| it.ok);
        success.map_or(self.window.to, |it| it.done.min(self.window.to))
    }
}
