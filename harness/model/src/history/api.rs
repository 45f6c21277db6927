//! The requests of clients, and the outages that they experienced.

use std::ops::Range;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Periods;
use crate::Moment;
use crate::event::{Event, EventKind, WriteOutcome};
use crate::slowness::slowness;

/// Clients send four requests a second. A shorter time without an answer is one failed or slow
/// request, not an outage.
pub const MIN_OUTAGE: Duration = Duration::from_millis(500);

/// If no request of a client is under way for longer than this, no `rate` explains that. An
/// outage ends there, and reports show the gap.
pub fn longest_break() -> Duration {
    Duration::from_secs(2) * slowness()
}

/// One request to the API through the balancer, a write, or an attempt to use an application.
#[derive(Debug, Clone)]
pub struct Request {
    /// When it was sent.
    pub sent: Moment,
    /// When it was answered or failed.
    pub done: Moment,
    /// Whether it succeeded.
    pub ok: bool,
    /// The machine whose API server it reached, or the primary that has acknowledged it.
    pub server: Option<String>,
    /// What went wrong.
    pub error: Option<String>,
}

impl Request {
    /// The request in an event, unless Quorate stalled while it failed.
    pub(super) fn of(event: &Event, stalls: &[(Moment, Moment)]) -> Option<Self> {
        let (ok, latency_ms, server, error) = match &event.what {
            EventKind::ApiSample {
                ok,
                latency_ms,
                server,
                error,
                ..
            } => (ok, latency_ms, server, error),
            EventKind::AppSample {
                ok,
                latency_ms,
                error,
                ..
            }
            | EventKind::Write {
                acknowledged: ok,
                latency_ms,
                error,
                ..
            } => (ok, latency_ms, &None, error),
            EventKind::ClientWrite {
                outcome,
                latency_ms,
                server,
                error,
                ..
            } => (
                &(*outcome == WriteOutcome::Acknowledged),
                latency_ms,
                server,
                error,
            ),
            EventKind::FirstWrite {
                latency_ms, server, ..
            } => (&true, latency_ms, server, &None),
            _ => return None,
        };
        let sent = Moment::from_secs(event.at.since_start() - latency_ms / 1e3).rounded();
        let done = event.at;
        let server = server.clone();
        let error = error.clone();
        let mut request = Self {
            sent,
            done,
            ok: *ok,
            server,
            error,
        };
        stalls
            .iter()
            .all(|(from, to)| request.survives(*from, *to))
            .then_some(request)
    }

    /// Whether it still counts if Quorate did not run in this time. An answer does, but not the
    /// wait for it.
    pub(super) fn survives(&mut self, from: Moment, to: Moment) -> bool {
        if self.sent >= to || self.done <= from {
            return true;
        }
        self.sent = self.done;
        self.ok
    }

    /// How long it took.
    pub fn latency(&self) -> Duration {
        self.done - self.sent
    }

    /// When the first of these requests that got an answer was sent.
    pub fn first_answered(requests: &[Self]) -> Option<Moment> {
        requests
            .iter()
            .find(|request| request.ok)
            .map(|request| request.sent)
    }

    /// Why it failed.
    pub fn why(&self) -> &str {
        self.error.as_deref().unwrap_or("no reason given")
    }
}

/// A time in which none of a client's requests was answered, whether they failed or hung.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Outage {
    /// When the first request after the last answer was sent.
    pub start: Moment,
    /// When the next answer came, or when the last request ended if there was none.
    pub end: Moment,
    /// How many of the requests that were sent meanwhile failed.
    pub failed: usize,
    /// Whether no later request was answered.
    pub open: bool,
    /// The seconds of it in which the client's machine was off. They do not count.
    #[serde(default, with = "crate::seconds")]
    #[schemars(with = "f64")]
    pub off: Duration,
}

impl Outage {
    /// Its length.
    pub fn duration(&self) -> Duration {
        (self.end - self.start).saturating_sub(self.off)
    }

    /// The outages between `from` and `to` that a client with these requests experienced, in order.
    pub fn among(requests: &[Request], from: Moment, to: Moment) -> Vec<Self> {
        Self::across(&Periods::default(), requests, from, to)
    }

    /// The same for a client that was off at these times, which does not end an outage. This is the
    /// only definition of an outage.
    pub fn across(off: &Periods, requests: &[Request], from: Moment, to: Moment) -> Vec<Self> {
        let answers = answers(requests, from, to);
        let mut outages: Vec<Self> = Vec::new();
        let mut awaited = None;
        for request in by_start(requests, from, to) {
            let own = request.ok.then_some(request.done);
            let answer = first_after(&answers, request.sent)
                .into_iter()
                .chain(own)
                .reduce(Moment::min);
            let end = answer.map_or(request.done, |answer| answer.min(request.done));
            let failed = usize::from(!request.ok);
            match outages.last_mut() {
                Some(outage)
                    if answer == awaited
                        && request.sent - outage.end
                            <= longest_break() + off.duration_within(outage.end..request.sent) =>
                {
                    outage.end = outage.end.max(end);
                    outage.failed += failed;
                }
                _ => outages.push(Self {
                    start: request.sent.max(from),
                    end,
                    failed,
                    open: answer.is_none(),
                    off: Duration::ZERO,
                }),
            }
            awaited = answer;
        }
        for outage in &mut outages {
            outage.off = off.duration_within(outage.start..outage.end);
        }
        outages.retain(|outage| outage.duration() >= MIN_OUTAGE);
        outages
    }
}

/// The times between `from` and `to` in which a client had no request under way, if they are
/// longer than the shortest outage.
pub fn idle(requests: &[Request], from: Moment, to: Moment) -> Vec<Range<Moment>> {
    let mut idle = Vec::new();
    let mut start = from;
    for request in by_start(requests, from, Moment::NEVER) {
        idle.push(start..request.sent.min(to));
        start = start.max(request.done);
    }
    idle.push(start..to);
    idle.retain(|it| it.end - it.start > MIN_OUTAGE);
    idle
}

/// When answers came between `from` and `to`, in order.
fn answers(requests: &[Request], from: Moment, to: Moment) -> Vec<Moment> {
    ended_since(requests, from)
        .iter()
        .filter(|it| it.ok && it.done <= to)
        .map(|request| request.done)
        .collect()
}

/// The first of these times that is later than `at`.
fn first_after(times: &[Moment], at: Moment) -> Option<Moment> {
    times
        .get(times.partition_point(|time| *time <= at))
        .copied()
}

/// The requests that ended between two times, in the order in which they were sent. One that hangs
/// ends long after later ones.
fn by_start(requests: &[Request], from: Moment, to: Moment) -> Vec<&Request> {
    let ended = ended_since(requests, from).iter();
    let mut requests: Vec<&Request> = ended.filter(|it| it.done <= to).collect();
    requests.sort_by(|one, other| one.sent.total_cmp(&other.sent));
    requests
}

pub(super) fn ended_since(requests: &[Request], from: Moment) -> &[Request] {
    &requests[requests.partition_point(|request| request.done < from)..]
}

/// The nearest-rank percentile of some latencies.
pub fn percentile(mut values: Vec<Duration>, share: f64) -> Option<Duration> {
    values.sort();
    let rank = (share * values.len() as f64).ceil().max(1.0) as usize;
    values.get(rank - 1).copied()
}

/// The requests that were sent after `from` and had ended by `to`.
pub fn between(
    requests: &[Request],
    from: Moment,
    to: Moment,
) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    ended_since(requests, from)
        .iter()
        .filter(move |request| request.sent >= from && request.done <= to)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Requests from (sent, done, answered), in the order in which they ended.
    fn requests(all: &[(f64, f64, bool)]) -> Vec<Request> {
        let request = |&(sent, done, ok): &(f64, f64, bool)| Request {
            sent: Moment::from_secs(sent),
            done: Moment::from_secs(done),
            ok,
            server: None,
            error: None,
        };
        all.iter().map(request).collect()
    }

    #[test]
    fn percentiles_are_nearest_rank() {
        for (values, share, expected) in [
            (&[][..], 0.5, None),
            (&[7.0], 0.99, Some(7.0)),
            (&[3.0, 1.0, 2.0], 0.5, Some(2.0)),
            (&[3.0, 1.0, 2.0], 0.95, Some(3.0)),
            (&[3.0, 1.0, 2.0], 1.0, Some(3.0)),
        ] {
            assert_eq!(
                percentile(
                    values
                        .iter()
                        .copied()
                        .map(Duration::from_secs_f64)
                        .collect(),
                    share
                ),
                expected.map(Duration::from_secs_f64),
                "{values:?} {share}"
            );
        }
    }

    #[test]
    fn an_outage_is_a_time_in_which_no_request_is_answered() {
        type Case<'a> = (&'a str, &'a [(f64, f64, bool)], &'a [(f64, f64, usize)]);
        let cases: [Case<'_>; 10] = [
            ("all well", &[(1.0, 1.1, true), (1.25, 1.3, true)], &[]),
            (
                "one failure",
                &[(1.0, 1.1, true), (1.25, 1.26, false), (1.5, 1.6, true)],
                &[],
            ),
            (
                "two outages",
                &[
                    (1.0, 1.0, false),
                    (2.0, 2.1, true),
                    (3.0, 3.0, false),
                    (4.0, 4.0, false),
                    (6.0, 9.0, true),
                ],
                &[(1.0, 2.1, 1), (3.0, 9.0, 2)],
            ),
            (
                "all requests hang, and none fails",
                &[(1.0, 4.0, true), (2.0, 4.0, true), (3.0, 4.1, true)],
                &[(1.0, 4.0, 0)],
            ),
            (
                "it never answers again",
                &[(1.0, 1.0, true), (2.0, 2.0, false), (2.5, 6.0, false)],
                &[(2.0, 6.0, 2)],
            ),
            (
                "outside of the time in question",
                &[(0.2, 0.4, false), (1.0, 1.1, true), (9.0, 11.0, false)],
                &[],
            ),
            (
                "one master hangs while the others answer",
                &[(1.25, 1.3, true), (1.5, 1.55, true), (1.0, 6.0, false)],
                &[],
            ),
            (
                "answers are slow, but keep coming",
                &[
                    (-0.25, 0.85, true),
                    (0.0, 1.1, true),
                    (0.25, 1.35, true),
                    (1.0, 2.0, true),
                ],
                &[],
            ),
            (
                "an answer is slow and a later one is not",
                &[(1.0, 1.0, false), (2.0, 2.2, true), (1.5, 8.0, true)],
                &[(1.0, 2.2, 1)],
            ),
            (
                "nobody asks between two failures",
                &[(1.0, 2.0, false), (7.0, 7.1, false), (8.0, 8.1, true)],
                &[(1.0, 2.0, 1), (7.0, 8.1, 1)],
            ),
        ];
        for (name, all, expected) in cases {
            let outages = Outage::among(
                &requests(all),
                Moment::from_secs(0.5),
                Moment::from_secs(10.0),
            );
            let outages: Vec<_> = outages
                .iter()
                .map(|it| (it.start.since_start(), it.end.since_start(), it.failed))
                .collect();
            assert_eq!(outages, expected, "{name}");
        }
    }

    #[test]
    fn a_client_is_idle_while_it_has_no_request_under_way() {
        let all = requests(&[(1.5, 5.0, false), (5.5, 6.0, false), (9.0, 9.0, true)]);
        let at = Moment::from_secs;
        assert_eq!(
            idle(&all, at(2.0), at(12.0)),
            [at(6.0)..at(9.0), at(9.0)..at(12.0)]
        );
    }

    #[test]
    fn a_request_that_hangs_at_the_start_counts_from_then_on() {
        let outages = Outage::among(
            &requests(&[(1.0, 9.0, true)]),
            Moment::from_secs(2.0),
            Moment::from_secs(10.0),
        );
        assert_eq!(outages[0].duration(), Duration::from_secs(7));
    }
}
