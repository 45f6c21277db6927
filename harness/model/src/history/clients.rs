//! The requests of Quorate's clients, and the audits of their writes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Observation, Periods, Request, unwatched};
use crate::event::{Abandonment, StaleRead, WritesAudit};
use crate::{ClientId, MachineName, Moment, Unknown};

/// The part of a [`History`](super::History) that describes what clients experienced.
#[derive(Debug, Default, Clone)]
pub struct ClientHistory {
    logs: BTreeMap<ClientId, Vec<Request>>,
    unsent: BTreeMap<ClientId, Vec<Observation<Unknown>>>,
    /// The clients that have written to each application.
    writers: BTreeMap<String, BTreeSet<ClientId>>,
    /// The first acknowledged write of each newly started client, by application.
    first_writes: BTreeMap<String, Vec<Request>>,
    /// The latest write audit of each application. The key `None` is the Kubernetes API.
    audits: BTreeMap<Option<String>, Observation<WritesAudit>>,
    stale_reads: Vec<Observation<StaleRead>>,
}

impl ClientHistory {
    /// The requests of every client, in order of completion.
    pub fn logs(&self) -> &BTreeMap<ClientId, Vec<Request>> {
        &self.logs
    }

    /// Returns the requests of one client, in order of completion.
    pub fn requests_of(&self, client: &ClientId) -> &[Request] {
        self.logs.get(client).map_or_default(Vec::as_slice)
    }

    /// The API reads sent through the load balancer.
    pub fn api_reads(&self) -> &[Request] {
        self.requests_of(&ClientId::API)
    }

    /// The API writes sent through the load balancer.
    pub fn api_writes(&self) -> &[Request] {
        self.requests_of(&ClientId::ApiWriter)
    }

    /// The reasons why each client was unable to send requests, oldest first.
    pub fn unsent(&self) -> &BTreeMap<ClientId, Vec<Observation<Unknown>>> {
        &self.unsent
    }

    /// Returns the names of the applications that clients have written to.
    pub fn applications(&self) -> impl Iterator<Item = &str> {
        self.writers.keys().map(String::as_str)
    }

    /// Returns the clients that have written to `application`.
    pub fn writers(&self, application: &str) -> impl Iterator<Item = &ClientId> + use<'_> {
        self.writers.get(application).into_iter().flatten()
    }

    /// Returns the latest write audit of an application, or of the Kubernetes API for `None`.
    pub fn audit(&self, application: Option<&str>) -> Option<&Observation<WritesAudit>> {
        self.audits.get(&application.map(str::to_owned))
    }

    /// The reads that missed an acknowledged write to an application, in order of completion.
    pub fn stale_reads(&self) -> &[Observation<StaleRead>] {
        &self.stale_reads
    }

    pub(super) fn first_writes(&self, application: &str) -> Option<&[Request]> {
        self.first_writes.get(application).map(Vec::as_slice)
    }

    pub(super) fn record_request(&mut self, client: &ClientId, request: Option<Request>) {
        if let ClientId::Writer(application, _) = client {
            let writers = self.writers.entry(application.clone()).or_default();
            writers.insert(client.clone());
        }
        self.logs.entry(client.clone()).or_default().extend(request);
    }

    pub(super) fn record_first_write(&mut self, application: &str, write: Option<Request>) {
        let writes = self.first_writes.entry(application.to_owned()).or_default();
        writes.extend(write);
    }

    pub(super) fn record_unsent(&mut self, at: Moment, client: &ClientId, reason: &Unknown) {
        let reasons = self.unsent.entry(client.clone()).or_default();
        reasons.push(Observation::new(at, reason));
    }

    pub(super) fn record_audit(&mut self, at: Moment, audit: &WritesAudit) {
        self.audits
            .insert(audit.of.clone(), Observation::new(at, audit));
    }

    pub(super) fn record_stale_read(&mut self, at: Moment, read: &StaleRead) {
        self.stale_reads.push(Observation::new(at, read));
    }

    pub(super) fn abandon(&mut self, at: Moment, client: &ClientId, why: Abandonment) {
        if let Some(requests) = self.logs.get_mut(client) {
            unwatched::abandon(requests, at, why);
        }
    }

    pub(super) fn logs_mut(&mut self) -> &mut BTreeMap<ClientId, Vec<Request>> {
        &mut self.logs
    }

    /// Discards the failures and latencies that any client measured during `from..to`.
    pub(super) fn discard_during(&mut self, from: Moment, to: Moment) {
        for requests in self.logs.values_mut() {
            requests.retain_mut(|request| request.adjust_for_pause(from, to));
        }
    }

    /// Discards the failures and latencies that clients on `machine` measured while it was `off`.
    /// They can already be in the history, because a fault is recorded only after verification.
    pub(super) fn discard_while_off(&mut self, machine: &MachineName, off: &Periods) {
        for (client, requests) in &mut self.logs {
            if client.machine() != Some(machine) {
                continue;
            }
            for period in off.iter() {
                requests.retain_mut(|request| request.adjust_for_pause(period.start, period.end));
            }
        }
    }
}
