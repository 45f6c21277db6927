//! Whether the clients of a limit have looked all the time: at the start, at the end, and in
//! between.

use std::ops::Range;
use std::time::Duration;

use quorate_model::event::Window;
use quorate_model::history::{MIN_OUTAGE, Outage, Periods, between, idle, longest_break};
use quorate_model::slowness::slowness;
use quorate_model::{Evaluation, Moment, Obstacle, Unknown};

use super::{Client, MIN_REQUESTS, Threshold};
use crate::check::containers;
use crate::check::invariant::{Invariant, Traffic};
use crate::check::observations::TOLERANCE;

impl Threshold<'_> {
    /// Whether each client has had a success. False if one has only failed so far.
    pub fn all_clients_succeeded(&self) -> Evaluation {
        if self.is_about_watch() && !self.history.stream.begun {
            return Evaluation::unknown(Obstacle::TooEarly, "the watch never worked");
        }
        let clients = self.clients();
        let unanswered = clients
            .iter()
            .filter(|it| it.excluded != Periods::always() || self.always.starts_up())
            .filter(|it| !it.requests.iter().any(|request| request.ok));
        Evaluation::all(unanswered.map(|client| {
            let problem = format!("{} never worked", client.traffic);
            match client.requests.last() {
                Some(last) => Evaluation::fails(format!("{problem}: {}", last.why())),
                None => {
                    let why = self
                        .explain_gap(client, &(Moment::START..self.window.to))
                        .reason;
                    Evaluation::unknown(Obstacle::TooEarly, format!("{problem}: {why}"))
                }
            }
        }))
    }

    /// Fails while evidence from after the steps is missing. An outage must end first.
    pub fn require_final_observation(&self) -> Result<(), Unknown> {
        let ended = self.window.steps_ended;
        if matches!(self.always.invariant, Invariant::NoneCrashed(_)) {
            return containers::are_reported(
                &self.always.except,
                self.cluster,
                self.history,
                ended,
            );
        }
        let clients = self.clients();
        let lacks_requests = matches!(
            self.always.invariant,
            Invariant::OutageBelow(..) | Invariant::StalenessBelow(..)
        ) && clients.iter().all(|it| it.counted().next().is_none());
        for client in clients.iter().filter(|it| !it.excluded.is_ongoing()) {
            let Some(last) = between(client.requests, ended, self.window.to).next_back() else {
                return Err(self.explain_gap(client, &(ended..self.window.to)));
            };
            if self.longest_outage().is_some() && self.is_in_outage(client) {
                let reason = match self.is_about_watch() {
                    true => "the watch has not resumed".to_owned(),
                    false => format!(
                        "an outage of {} has not ended: {}",
                        client.traffic,
                        last.why()
                    ),
                };
                return Err(Unknown::new(Obstacle::TooEarly, reason));
            }
            if lacks_requests {
                return Err(Unknown::new(
                    Obstacle::TooEarly,
                    "all of its requests are left out",
                ));
            }
            self.has_caught_up(client, last)?;
            self.has_enough_requests(client)?;
            // A request that hangs looks like a silence until it is recorded.
            let window = Window {
                from: last.done,
                ..self.window
            };
            Self { window, ..*self }.require_coverage(client)?;
        }
        Ok(())
    }

    fn is_in_outage(&self, client: &Client<'_>) -> bool {
        let to = self.window.to;
        let has_succeeded = between(client.requests, self.window.steps_ended, to).any(|it| it.ok);
        if self.is_about_watch() {
            let mut reads = between(&self.history.requests, self.window.steps_ended, to);
            return self.history.stream.gap_since.is_some()
                || !(has_succeeded || reads.any(|it| it.ok));
        }
        !has_succeeded
            || Outage::among(client.requests, client.success_before(to), to)
                .iter()
                .any(|it| it.open)
    }

    fn has_enough_requests(&self, client: &Client<'_>) -> Result<(), Unknown> {
        let sent = client.counted().take(MIN_REQUESTS).count();
        let (count, what) = match self.always.invariant {
            Invariant::ErrorRateBelow(..) => (sent, "were sent"),
            Invariant::LatencyBelow(..) => (
                client
                    .counted()
                    .filter(|it| it.ok)
                    .take(MIN_REQUESTS)
                    .count(),
                "were answered",
            ),
            _ => return Ok(()),
        };
        let obstacle = match count {
            MIN_REQUESTS => return Ok(()),
            _ if count < sent => Obstacle::Cluster,
            _ => Obstacle::TooEarly,
        };
        Err(Unknown::new(
            obstacle,
            format!("only {count} of the {MIN_REQUESTS} requests that it needs {what}"),
        ))
    }

    /// Fails if a violation could have gone unnoticed. The writes have been read back by now.
    pub fn was_observed(&self) -> Result<(), Unknown> {
        let clients = self.clients();
        for client in &clients {
            self.require_coverage(client)?;
        }
        let lack = match &self.always.invariant {
            Invariant::WritesNoneLost(on)
            | Invariant::RefusedAbsent(on)
            | Invariant::WritesNoneRepeated(on) => self
                .audit(on)
                .is_none()
                .then_some("the writes were not read back"),
            Invariant::WatchNoneMissed | Invariant::WatchNoneRepeated => {
                (self.history.stream.reported < self.window.to)
                    .then_some("the watch has not reported what it delivered")
            }
            Invariant::OnePrimary(_) => self.lacks_primaries(&clients),
            Invariant::StalenessBelow(on, _) => return self.has_read_new_writes(on, &clients),
            Invariant::NoneCrashed(namespace) => {
                let except = &self.always.except;
                let namespace = namespace.as_deref();
                containers::has_pods(namespace, self.history)?;
                return containers::require_visible_crashes(
                    namespace,
                    except,
                    self.cluster,
                    self.history,
                    self.window,
                );
            }
            Invariant::Stays(_) => None,
            Invariant::OutageBelow(..)
            | Invariant::ErrorRateBelow(..)
            | Invariant::LatencyBelow(..) => {
                let counted: Vec<_> = clients
                    .iter()
                    .filter(|it| it.counted().next().is_some())
                    .collect();
                counted
                    .iter()
                    .try_for_each(|it| self.has_enough_requests(it))?;
                counted
                    .is_empty()
                    .then_some("all of its requests are left out")
            }
        };
        lack.map_or(Ok(()), |lack| Err(Unknown::new(Obstacle::Quorate, lack)))
    }

    /// Fails if a client was silent for too long.
    fn require_coverage(&self, client: &Client<'_>) -> Result<(), Unknown> {
        for silence in self.silences(client) {
            let is_too_long = client.counted_time(silence.clone()) >= TOLERANCE * slowness();
            if is_too_long
                || self
                    .longest_outage()
                    .is_some_and(|threshold| self.max_hidden_outage(client, &silence) >= threshold)
            {
                let Unknown {
                    obstacle, reason, ..
                } = self.explain_gap(client, &silence);
                let mut reason = format!(
                    "from {} to {}, {reason}",
                    self.history.clock.show(silence.start),
                    self.history.clock.show(silence.end)
                );
                if self
                    .off(&client.traffic)
                    .overlaps(silence.start - longest_break(), silence.end)
                {
                    reason += "; to give a client time after its machine was off, write `except: { during: cut-off, plus: 1m }`";
                }
                return Err(Unknown::new(obstacle, reason).since(silence.start));
            }
        }
        Ok(())
    }

    /// The length of the longest outage that a silence could be a part of.
    fn max_hidden_outage(&self, client: &Client<'_>, silence: &Range<Moment>) -> Duration {
        let mut outage = client.success_before(silence.start)..client.success_after(silence.start);
        if self.is_about_watch() {
            let gaps = self.history.watch_gaps(self.window.from, self.window.to);
            let joined: Periods = gaps.iter().chain([outage.clone()]).collect();
            outage = joined
                .iter()
                .find(|it| it.contains(&silence.start))
                .unwrap_or(outage);
        }
        client.counted_time(outage)
    }

    /// The longest time in which a client was silent. Pauses between its requests do not count.
    pub fn longest_silence(&self) -> Duration {
        let clients = self.clients();
        let lengths = clients.iter().flat_map(|client| {
            self.silences(client)
                .into_iter()
                .map(|it| client.counted_time(it))
        });
        lengths
            .filter(|it| *it > longest_break())
            .max()
            .unwrap_or_default()
    }

    /// The times in which a client should have had a request under way, but had none. Time that
    /// is left out makes a silence shorter, but does not end it.
    fn silences(&self, client: &Client<'_>) -> Vec<Range<Moment>> {
        let mut silences = Vec::new();
        for time in idle(client.requests, self.window.from, self.window.to) {
            let parts = Periods::from(time).without(&client.excluded);
            let whole = parts.iter().reduce(|first, last| first.start..last.end);
            silences.extend(whole.filter(|it| client.counted_time(it.clone()) > MIN_OUTAGE));
        }
        silences
    }

    fn cause_of_silence(&self, client: &Client<'_>, time: &Range<Moment>) -> Option<Unknown> {
        let unsent = client
            .traffic
            .client()
            .and_then(|app| self.history.unsent.get(&app));
        match unsent
            .into_iter()
            .flatten()
            // After a stall of the relay, a new request may leave before the stalled ones have ended.
            .rfind(|it| (time.start..=time.end + MIN_OUTAGE).contains(&it.at))
        {
            Some(unknown) => Some(Unknown::clone(unknown)),
            None => self
                .history
                .has_stalled(time.start, time.end)
                .then(|| Unknown::new(Obstacle::Quorate, "the host did not let Quorate run")),
        }
    }

    fn explain_gap(&self, client: &Client<'_>, time: &Range<Moment>) -> Unknown {
        self.cause_of_silence(client, time).unwrap_or_else(|| {
            let from = client
                .traffic
                .machine()
                .map(|it| format!(" from {it}"))
                .unwrap_or_default();
            let fix = match time.end - time.start <= longest_break() {
                true => "; if the client's `rate` is low, raise it",
                false => "",
            };
            Unknown::new(Obstacle::Quorate, format!("no request{from} was seen{fix}"))
        })
    }

    /// The limit, if it is one on outages.
    fn longest_outage(&self) -> Option<Duration> {
        self.always.invariant.longest_outage()
    }

    fn is_about_watch(&self) -> bool {
        self.always.invariant.traffic() == Some(&Traffic::Watch)
    }
}
