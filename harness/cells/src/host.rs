//! Decides whether the host was starved, so that its load could explain a failure.
//!
//! Pressure alone proves nothing, because a small host shows it in healthy runs too. Delay alone
//! proves nothing either, because a fault can slow the API on an idle host.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::{Event, EventKind};
use quorate_model::history::{History, MIN_REQUESTS, between, percentile};
use quorate_model::text::time;

/// The median latency of the API is at most 0.4 s on busy hosts whose clusters still work.
const MAX_LATENCY: Duration = Duration::from_millis(600);
/// The share of the time, in percent, for which a starved host stalls Quorate.
const MAX_STALLED_PERCENT: u32 = 15;
/// One short stall says nothing about a host, even in a short period.
const MIN_STALLED: Duration = Duration::from_secs(5);
/// The mean CPU or I/O pressure of a starved host, in percent.
const MIN_PRESSURE: usize = 90;

/// A delay that Quorate measured, and that is too long for a host with resources to spare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delay {
    /// Quorate itself was stalled for this long in total.
    Stalls(Duration),
    /// The API servers that answered needed this long, in the median.
    Latency(Duration),
}

impl Delay {
    /// Returns the delay within `period`, if there was one.
    pub fn of(history: &History, period: &Range<Moment>) -> Option<Self> {
        let stalled = history.stall_duration(period.start, period.end);
        if stalled >= MIN_STALLED.max((period.end - period.start) * MAX_STALLED_PERCENT / 100) {
            return Some(Self::Stalls(stalled));
        }
        let requests = between(history.clients.api_reads(), period.start, period.end);
        let latencies = Vec::from_iter(requests.filter(|it| it.ok).map(|it| it.latency()));
        if latencies.len() < MIN_REQUESTS {
            return None;
        }
        let median = percentile(latencies, 0.5)?;
        (median >= MAX_LATENCY).then_some(Self::Latency(median))
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Stalls(total) => write!(f, "Quorate was stalled for {}", time(total)),
            Self::Latency(median) => write!(f, "the API needed {} per request", time(median)),
        }
    }
}

/// Returns the delay within `period`, if the host was also under pressure then.
pub(crate) fn starvation(
    events: &[Event],
    history: &History,
    period: &Range<Moment>,
) -> Option<Delay> {
    let mut pressures = Vec::new();
    for event in events.iter().filter(|event| period.contains(&event.at)) {
        if let EventKind::Pressure { cpu, io } = event.kind {
            pressures.push(usize::from(cpu.max(io)));
        }
    }
    let mean = pressures
        .iter()
        .sum::<usize>()
        .checked_div(pressures.len())?;
    Delay::of(history, period).filter(|_| mean >= MIN_PRESSURE)
}
