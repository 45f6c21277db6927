//! The numbers and the evidence of `staleness-below` and `one-primary`.

use std::time::Duration;

use quorate_model::event::{StaleRead, Unit};
use quorate_model::history::{LastSeen, Request, SplitBrain, between};
use quorate_model::seconds;
use quorate_model::text::{format_duration, time};
use quorate_model::{Moment, Obstacle, Unknown};

use super::metric::{Metric, measurement};
use super::{Client, Threshold};
use crate::check::invariant::{Invariant, Traffic, Violation};

impl Threshold<'_> {
    /// The stale reads of a client that have ended at this time or later.
    fn stale_reads(
        &self,
        reader: &Client<'_>,
        since: Moment,
    ) -> impl Iterator<Item = &LastSeen<StaleRead>> {
        let client = reader.traffic.client();
        let recent = self
            .history
            .stale_reads
            .iter()
            .rev()
            .take_while(move |it| it.at >= since);
        recent.filter(move |it| {
            Some(&it.reader) == client.as_ref()
                && it.began >= self.window.from
                && it.at <= self.window.to
        })
    }

    pub(super) fn staleness(
        &self,
        reader: &Client<'_>,
        bound: Duration,
        checked: Moment,
    ) -> Metric {
        let worst = self
            .stale_reads(reader, checked)
            .filter(|it| !reader.excluded.overlaps(it.began, it.at))
            .max_by_key(|it| it.age());
        let age = worst.map_or(Duration::ZERO, |it| it.age());
        let measurement = measurement(
            "oldest missed write",
            Unit::Staleness,
            seconds::of(age),
            seconds::of(bound),
        );
        let violation = worst.filter(|_| measurement.is_violation()).map(|read| {
            let StaleRead { reader, write, writer, .. } = &**read;
            let [began, acknowledged] = [read.began, read.acknowledged].map(|at| self.history.clock.seconds(at));
            Violation {
                message: format!(
                    "{reader} was {} behind (limit {}): write {write} of {writer} was acknowledged at {acknowledged:.2} s, \
                     and a read that began at {began:.2} s did not find it",
                    measurement.amount(),
                    format_duration(bound)
                ),
                began: Some(read.acknowledged), ..Violation::default()}
        });
        Metric {
            measurement,
            violation,
        }
    }

    /// Fails while the latest answer to a reader misses a write from the steps, and may yet reach
    /// the limit. If its `last` read has failed, a later one could still do so.
    pub(super) fn has_caught_up(&self, reader: &Client<'_>, last: &Request) -> Result<(), Unknown> {
        let Invariant::StalenessBelow(_, bound) = self.always.invariant else {
            return Ok(());
        };
        let mut reads = between(reader.requests, self.window.from, self.window.to);
        let answered = reads.rfind(|it| it.ok).unwrap_or(last);
        let mut missed = self
            .stale_reads(reader, answered.sent)
            .filter(|it| it.acknowledged <= self.window.steps_ended);
        match missed.find(|it| last.ok || last.sent < it.acknowledged + bound) {
            Some(read) => Err(Unknown::new(
                Obstacle::TooEarly,
                format!("{} still misses write {}", read.reader, read.write),
            )),
            None => Ok(()),
        }
    }

    /// Fails unless a read has succeeded after a new write. Otherwise, none could have been stale.
    pub(super) fn has_read_new_writes(
        &self,
        on: &Traffic,
        readers: &[Client<'_>],
    ) -> Result<(), Unknown> {
        let writers = self.history.clients(on.application().unwrap_or_default());
        let writes = writers.filter_map(|it| {
            between(self.history.app(it), self.window.from, self.window.to).find(|it| it.ok)
        });
        let written = writes.map(|it| it.done).fold(Moment::NEVER, Moment::min);
        let mut reads = readers.iter().flat_map(Client::counted).peekable();
        if reads.peek().is_none() {
            return Err(Unknown::new(
                Obstacle::Quorate,
                "all of its requests are left out",
            ));
        }
        if !reads.any(|it| it.ok && it.sent >= written) {
            let has_failed = readers.iter().flat_map(Client::counted).any(|it| !it.ok);
            return Err(Unknown::new(
                if has_failed {
                    Obstacle::Cluster
                } else {
                    Obstacle::Quorate
                },
                "no read has succeeded after a new write",
            ));
        }
        Ok(())
    }

    pub(super) fn split_brains(&self, of: &str) -> Metric {
        let splits = self
            .history
            .split_brains(of, self.window.from, self.window.to);
        let name = if splits.len() == 1 {
            "split brain"
        } else {
            "split brains"
        };
        let name = match self
            .history
            .count_primaries(of, self.window.from, self.window.to)
        {
            1 => format!("{name} (the clients met 1 primary)"),
            met => format!("{name} (the clients met {met} primaries)"),
        };
        Metric::count(splits.len() as u64, &name, |_| {
            let SplitBrain {
                start,
                end,
                primaries: [first, second],
            } = &splits[0];
            let [start, end] = [start, end].map(|at| self.history.clock.seconds(*at));
            Violation {
                message: format!(
                    "two primaries of {of} acknowledged writes for {}: {second} acknowledged one at {start:.2} s, \
                     and {first} still acknowledged one that was sent at {end:.2} s or later",
                    time(splits[0].duration())
                ),
                began: Some(splits[0].start),
                ..Violation::default()
            }
        })
    }

    /// Why the clients cannot tell primaries apart, or `None` if they can.
    pub(super) fn lacks_primaries(&self, clients: &[Client<'_>]) -> Option<&'static str> {
        let running = clients
            .iter()
            .filter(|it| !self.off(&it.traffic).is_ongoing());
        if running.count() < 2 {
            return Some(
                "it takes two clients to see two primaries, and fewer are left: start their nodes again, or add nodes to `from`",
            );
        }
        let mut writes = clients.iter().flat_map(|it| it.requests);
        writes
            .any(|it| it.ok && it.server.is_none())
            .then_some("a client has not named the primary of a write, as in `ok db-1`; a loopback address is no name")
    }
}
