//! Finds the times in which two primaries of an application have acknowledged writes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

use super::{History, Request, between};
use crate::Moment;

/// If a server acknowledges no write for this much longer than its writes take, another one may have
/// taken over and handed back in between.
const STEADY: Duration = Duration::from_secs(2);

/// A time in which two primaries have acknowledged writes. Each has acknowledged a write that was sent
/// after an acknowledgement of the other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct SplitBrain {
    /// When the second primary first acknowledged a write, in seconds since the start of the run.
    pub start: Moment,
    /// Until when both took writes.
    pub end: Moment,
    /// The first primary and the second, as the clients name them.
    pub primaries: [String; 2],
}

impl SplitBrain {
    /// Its length.
    pub fn duration(&self) -> Duration {
        self.end - self.start
    }
}

/// A time in which one server has steadily acknowledged writes.
struct Term<'a> {
    server: &'a str,
    first_acknowledged: Moment,
    last_sent: Moment,
}

impl History {
    /// How many primaries of an application have acknowledged a write between two times.
    pub fn count_primaries(&self, application: &str, from: Moment, to: Moment) -> usize {
        let servers = self
            .all_writes(application, from, to)
            .filter_map(|it| it.server.as_ref());
        BTreeSet::from_iter(servers).len()
    }

    /// The writes of the clients that stay connected, and of new ones.
    fn all_writes(
        &self,
        application: &str,
        from: Moment,
        to: Moment,
    ) -> impl Iterator<Item = &Request> {
        let new = self.first_writes.get(application).map(Vec::as_slice);
        let clients = self.clients(application).map(|it| self.app(it)).chain(new);
        clients.flat_map(move |writes| between(writes, from, to))
    }

    /// The split brains of an application between two times, in order.
    pub fn split_brains(&self, application: &str, from: Moment, to: Moment) -> Vec<SplitBrain> {
        let writes = self.all_writes(application, from, to);
        // If a write spans a stall or a pause, we cannot tell when it was sent.
        let terms = terms(
            writes
                .filter(|it| it.ok && !it.latency().is_zero())
                .collect(),
        );
        let mut splits = Vec::new();
        for (index, second) in terms.iter().enumerate() {
            for first in terms[..index]
                .iter()
                .filter(|it| it.server != second.server)
            {
                let start = second.first_acknowledged;
                if first.last_sent > start && second.last_sent > first.first_acknowledged {
                    let end = first.last_sent.min(second.last_sent).max(start);
                    splits.push(SplitBrain {
                        start,
                        end,
                        primaries: [first.server, second.server].map(str::to_owned),
                    });
                }
            }
        }
        splits
    }
}

/// The terms of all servers, in the order in which they began.
fn terms(mut writes: Vec<&Request>) -> Vec<Term<'_>> {
    writes.sort_by(|one, other| {
        one.server
            .cmp(&other.server)
            .then(one.done.total_cmp(&other.done))
    });
    let chunks = writes.chunk_by(|one, next| {
        // One write alone may hang while another server is the primary.
        let latency = one.latency().min(next.latency());
        one.server == next.server && next.done - one.done <= latency + STEADY
    });
    let mut terms = Vec::from_iter(chunks.filter_map(|writes| {
        Some(Term {
            server: writes[0].server.as_deref()?,
            first_acknowledged: writes[0].done,
            last_sent: writes.iter().map(|it| it.sent).reduce(Moment::max)?,
        })
    }));
    terms.sort_by(|one, other| one.first_acknowledged.total_cmp(&other.first_acknowledged));
    terms
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of terms of a server whose writes were sent and acknowledged at these times.
    fn count_terms(times: &[(f64, f64)]) -> usize {
        let writes = Vec::from_iter(times.iter().map(|(sent, done)| Request {
            sent: Moment::from_secs(*sent),
            done: Moment::from_secs(*done),
            ok: true,
            server: Some("a".to_owned()),
            error: None,
        }));
        terms(writes.iter().collect()).len()
    }

    #[test]
    fn slow_writes_do_not_end_a_term_but_one_that_hangs_does() {
        assert_eq!(count_terms(&[(0.0, 6.0), (6.1, 12.1), (12.2, 18.2)]), 1);
        assert_eq!(count_terms(&[(0.0, 0.1), (0.2, 18.0), (18.1, 18.2)]), 2);
        assert_eq!(count_terms(&[(0.0, 6.0), (9.0, 15.0)]), 2);
    }
}
