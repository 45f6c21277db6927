//! Requests through the balancer, and the outages that clients experienced.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::event::{Event, What, rounded};

/// One request to the API through the balancer, a write, or an attempt to use an application. Times are in seconds since the run started.
#[derive(Debug, Clone)]
pub struct Request {
    /// When it was sent.
    pub sent: f64,
    /// When it was answered or failed.
    pub done: f64,
    /// Milliseconds in between.
    pub latency_ms: f64,
    /// Whether it succeeded.
    pub ok: bool,
    /// The machine whose API server it reached, if it reached one.
    pub server: Option<String>,
    /// What went wrong.
    pub error: Option<String>,
}

impl Request {
    pub(super) fn of(event: &Event) -> Option<Self> {
        let (ok, latency_ms, server, error) = match &event.what {
            What::ApiSample { ok, latency_ms, server, error, .. } => (ok, latency_ms, server, error),
            What::AppSample { ok, latency_ms, error, .. } | What::Write { acknowledged: ok, latency_ms, error, .. } => {
                (ok, latency_ms, &None, error)
            }
            _ => return None,
        };
        let (sent, done) = (rounded(event.at - latency_ms / 1e3), event.at);
        let (server, error) = (server.clone(), error.clone());
        Some(Self { sent, done, latency_ms: *latency_ms, ok: *ok, server, error })
    }
}

/// A time in which the API or an application did not answer: from the first request that failed until the first answer to a later request.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Outage {
    /// When the first request that failed was sent.
    pub start: f64,
    /// When the first answer to a later request came, or when the last request ended if there was none.
    pub end: f64,
    /// How many requests failed.
    pub failed: usize,
    /// Whether no later request was answered.
    pub open: bool,
}

impl Outage {
    /// Its length.
    pub fn seconds(&self) -> f64 {
        rounded(self.end - self.start)
    }

    /// The outages between `from` and `to` that clients with these requests experienced, in order. This is the only definition of
    /// an outage.
    pub(crate) fn among(requests: &[Request], from: f64, to: f64) -> Vec<Self> {
        let mut requests: Vec<&Request> = between(requests, from, to).collect();
        if requests.iter().all(|request| request.ok) {
            return Vec::new();
        }
        let last = requests.iter().map(|request| request.done).fold(from, f64::max);
        // A hanging request can end long after later ones were answered.
        requests.sort_by(|one, other| one.sent.total_cmp(&other.sent));
        let mut answered = f64::INFINITY;
        let mut next_answer: Vec<f64> = Vec::with_capacity(requests.len());
        for request in requests.iter().rev() {
            next_answer.push(answered);
            if request.ok {
                answered = answered.min(request.done);
            }
        }
        let mut outages: Vec<Outage> = Vec::new();
        for (request, end) in requests.iter().zip(next_answer.into_iter().rev()).filter(|(request, _)| !request.ok) {
            match outages.last_mut() {
                Some(outage) if outage.open || request.sent < outage.end => outage.failed += 1,
                _ => outages.push(Outage { start: request.sent, end: end.min(last), failed: 1, open: end > last }),
            }
        }
        outages
    }
}

/// The nearest-rank percentile of some values.
pub(crate) fn percentile(mut values: Vec<f64>, share: f64) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let rank = (share * values.len() as f64).ceil().max(1.0) as usize;
    values.get(rank - 1).copied()
}

/// The requests that were sent after `from` and had ended by `to`.
pub(crate) fn between(requests: &[Request], from: f64, to: f64) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    requests.iter().filter(move |request| request.sent >= from && request.done <= to)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Outages as (start, end, failed requests), from requests as (sent, done, answered).
    fn outages(requests: &[(f64, f64, bool)]) -> Vec<(f64, f64, usize)> {
        let requests = requests.iter().map(|(sent, done, ok)| Request {
            sent: *sent,
            done: *done,
            latency_ms: (done - sent) * 1e3,
            ok: *ok,
            server: None,
            error: None,
        });
        Outage::among(&requests.collect::<Vec<_>>(), 0.5, 10.0)
            .iter()
            .map(|outage| (outage.start, outage.end, outage.failed))
            .collect()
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
            assert_eq!(percentile(values.to_vec(), share), expected, "{values:?} {share}");
        }
    }

    #[test]
    fn an_outage_lasts_from_the_first_failed_request_to_the_first_later_answer() {
        type Case<'a> = (&'a str, &'a [(f64, f64, bool)], &'a [(f64, f64, usize)]);
        let cases: [Case<'_>; 7] = [
            ("all well", &[(1.0, 1.1, true), (1.25, 1.3, true)], &[]),
            ("one failure", &[(1.0, 1.1, true), (1.25, 1.26, false), (1.5, 1.6, true)], &[(1.25, 1.6, 1)]),
            (
                "two outages",
                &[(1.0, 1.0, false), (2.0, 2.1, true), (3.0, 3.0, false), (4.0, 4.0, false), (8.0, 9.0, true)],
                &[(1.0, 2.1, 1), (3.0, 9.0, 2)],
            ),
            ("it never answers again", &[(1.0, 1.0, true), (2.0, 2.0, false), (2.5, 6.0, false)], &[(2.0, 6.0, 2)]),
            ("outside of the time in question", &[(0.2, 0.4, false), (1.0, 1.1, true), (9.0, 11.0, false)], &[]),
            (
                "one master hangs while the others answer",
                &[(1.25, 1.3, true), (1.5, 1.55, true), (1.0, 6.0, false)],
                &[(1.0, 1.3, 1)],
            ),
            (
                "an answer is slow and a later one is not",
                &[(1.0, 1.0, false), (2.0, 2.2, true), (1.5, 8.0, true)],
                &[(1.0, 2.2, 1)],
            ),
        ];
        for (name, requests, expected) in cases {
            assert_eq!(outages(requests), expected, "{name}");
        }
    }
}
