//! Evaluates thresholds such as `outage-below`. This module determines which clients and periods
//! apply, and its submodules do the rest:
//!
//! - `metric` computes the value that is compared with the threshold.
//! - `coverage` decides whether there were enough observations to rule out a violation.
//! - `downtime` applies `outage-below` to each round.
//! - `consistency` does both for `staleness-below` and `one-primary`.

mod consistency;
mod coverage;
mod downtime;
mod metric;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Exclusion, Window};
use quorate_model::history::{History, MIN_REQUESTS, Periods, Request, between};
use quorate_model::{ClientId, Cluster, MachineName, Moment};

use super::invariant::{DeclaredInvariant, Invariant, Traffic};

/// A threshold together with the data needed to evaluate it.
#[derive(Clone, Copy)]
pub struct ThresholdEvaluator<'a> {
    /// The invariant, with its exceptions.
    pub always: &'a DeclaredInvariant,
    /// The cluster under test.
    pub cluster: &'a Cluster,
    /// The recorded observations.
    pub history: &'a History,
    /// The period to evaluate.
    pub window: Window,
}

/// One client measured by a threshold.
struct Client<'a> {
    id: ClientId,
    /// All of the client's requests, in order of completion.
    requests: &'a [Request],
    excluded: Periods,
    window: Window,
}

impl<'a> ThresholdEvaluator<'a> {
    fn clients(&self) -> Vec<Client<'a>> {
        let mut clients = Vec::new();
        for id in self.history.sites.expand(&self.always.invariant.clients()) {
            let reasons = self.exclusions_of(&id);
            clients.push(Client {
                requests: self.history.clients.requests_of(&id),
                excluded: reasons
                    .iter()
                    .flat_map(|(_, periods)| periods.iter())
                    .collect(),
                window: self.window,
                id,
            });
        }
        clients
    }

    /// Returns the periods that are excluded for a client, each with its reason.
    fn exclusions_of(&self, client: &ClientId) -> Vec<(String, Periods)> {
        let first_success = Request::first_answered(self.history.clients.requests_of(client));
        let mut reasons = self.exceptions(client.machine(), first_success);
        let downtime = self
            .history
            .client_off_periods(client)
            .without(&self.all_clients_offline())
            .without(&self.history.return_periods());
        reasons.push(("while it was off".to_owned(), downtime));
        let reconnecting = self.history.reconnect_periods(client);
        reasons.push(("while it reconnected after a boot".to_owned(), reconnecting));
        let accepted = quorate_cells::accepted_periods(self.history, client);
        reasons.push(("for accepted outages".to_owned(), accepted));
        if !client.is_api() {
            reasons.push((
                "while pods moved back between rounds".to_owned(),
                self.history.return_periods(),
            ));
        }
        reasons
    }

    fn exceptions(
        &self,
        machine: Option<&MachineName>,
        first_success: Option<Moment>,
    ) -> Vec<(String, Periods)> {
        let all = self.always.except.iter();
        all.map(|exception| {
            (
                exception.why(),
                exception.periods(machine, first_success, self.cluster, self.history),
            )
        })
        .collect()
    }

    /// Returns the periods in which all clients of an application were off. They are not excluded
    /// automatically, because nothing was observed that could rule out an outage.
    fn all_clients_offline(&self) -> Periods {
        let Invariant::OutageBelow(all @ Traffic::Application { .. }, _) = &self.always.invariant
        else {
            return Periods::default();
        };
        all.clients()
            .iter()
            .fold(Periods::always(), |times, client| {
                times.intersection(&self.history.client_off_periods(client))
            })
    }

    /// Returns the excluded time by machine and reason, for the report.
    pub fn excluded(&self) -> Vec<Exclusion> {
        let invariant = &self.always.invariant;
        let mut clients = invariant.clients();
        // The clients on one machine share their exceptions.
        let mut machines = BTreeSet::new();
        clients.retain(|client| machines.insert(client.machine().cloned()));
        let places: Vec<_> = match invariant {
            Invariant::NoneCrashed(_) => {
                let nodes = self.cluster.nodes().map(|node| Some(&node.name));
                nodes
                    .map(|node| (node, self.exceptions(node, None)))
                    .collect()
            }
            // Exceptions do not apply to guarantees about individual writes.
            _ if invariant.is_about_each_write() => Vec::new(),
            _ => clients
                .iter()
                .map(|client| (client.machine(), self.exclusions_of(client)))
                .collect(),
        };
        let mut all = Vec::new();
        for (machine, reasons) in places {
            all.extend(reasons.into_iter().map(|(why, periods)| Exclusion {
                machine: machine.cloned(),
                why,
                duration: periods.duration_within(self.window.from..self.window.to),
            }));
        }
        all.retain(|exclusion| !exclusion.duration.is_zero());
        all
    }
}

impl Client<'_> {
    /// Returns the requests that are inside the window and not excluded.
    fn counted(&self) -> impl DoubleEndedIterator<Item = &Request> + Clone {
        between(self.requests, self.window.from, self.window.to)
            .filter(|request| !self.excluded.overlaps(request.sent, request.done))
    }

    /// Returns the length of `period`, minus the excluded time.
    fn counted_time(&self, period: Range<Moment>) -> Duration {
        (period.end - period.start).saturating_sub(self.excluded.duration_within(period))
    }

    /// Returns the time of the last success up to `at`, or the start of the window.
    fn success_before(&self, at: Moment) -> Moment {
        let earlier = &self.requests[..self.requests.partition_point(|request| request.done <= at)];
        let success = earlier.iter().rfind(|request| request.ok);
        success.map_or(self.window.from, |request| {
            request.done.max(self.window.from)
        })
    }

    /// Returns the time of the first success after `at`, or the end of the window.
    fn success_after(&self, at: Moment) -> Moment {
        let later = &self.requests[self.requests.partition_point(|request| request.done <= at)..];
        let success = later.iter().find(|request| request.ok);
        success.map_or(self.window.to, |request| request.done.min(self.window.to))
    }
}
