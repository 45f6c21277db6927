//! Finds the periods in which a client's requests failed, and splits each into phases.

use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::history::{History, Outage, Periods, Request, between};

use super::RequestPath;
use super::state::Break;
use crate::disruption::Wait;

/// Failures that are closer than this belong to one disruption, unless a new round lies between.
const MAX_GAP: Duration = Duration::from_secs(10);
/// The resolution of phases, which is also the default interval between requests.
const TICK: Duration = Duration::from_millis(250);
/// A shorter phase is attributed to its neighbor.
const MIN_PHASE: Duration = Duration::from_secs(1);
/// After a repair, requests can fail for this long until every proxy has learned about it.
const PROPAGATION: Duration = Duration::from_secs(5);
/// A request that fails sooner than this was rejected, not dropped.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

/// A period with one state of the path.
pub(super) struct Stretch<'a> {
    pub(super) time: Range<Moment>,
    pub(super) state: Break<'a>,
}

/// Returns the periods within `window` in which requests failed, after the first success.
pub(super) fn disruptions(
    history: &History,
    requests: &[Request],
    window: &Range<Moment>,
) -> Vec<Range<Moment>> {
    let Some(first_success) = Request::first_answered(requests) else {
        return Vec::new();
    };
    let start = window.start.max(first_success);
    let failed = between(requests, start, window.end).filter(|request| !request.ok);
    let outages = Outage::among(requests, start, window.end).into_iter();
    let failures = failed
        .map(|request| request.sent..request.sent + TICK)
        .chain(
            outages
                .filter(|it| it.failed > 0)
                .map(|it| it.start..it.end),
        );
    let rounds = round_starts(history);
    let mut periods: Vec<Range<Moment>> = Periods::from_iter(failures).iter().collect();
    periods.dedup_by(|later, earlier| {
        // A fault can break a request that was sent just before it.
        let gap = earlier.end..later.start + TICK;
        let is_same =
            later.start <= earlier.end + MAX_GAP && !rounds.iter().any(|at| gap.contains(at));
        if is_same {
            earlier.end = later.end;
        }
        is_same
    });
    periods
}

/// Returns the moments at which a fault began while no other was active.
fn round_starts(history: &History) -> Vec<Moment> {
    let is_alone = |at: &Moment| {
        let mut faults = history.injected_faults();
        !faults.any(|other| other.begun < *at && other.period().contains(at))
    };
    let starts = history.injected_faults().map(|fault| fault.begun);
    starts.filter(is_alone).collect()
}

/// Returns the requests that were sent during `period`.
pub(super) fn sent_during<'a>(
    requests: &'a [Request],
    period: &Range<Moment>,
) -> impl Iterator<Item = &'a Request> + Clone {
    between(requests, period.start, Moment::NEVER).filter(|request| request.sent < period.end)
}

/// Splits a period of failed requests by the state of the path.
pub(super) fn stretches<'a>(
    path: &'a RequestPath<'_>,
    requests: &[Request],
    period: &Range<Moment>,
) -> Vec<Stretch<'a>> {
    let sent: Vec<&Request> = sent_during(requests, period).collect();
    let mut stretches: Vec<Stretch<'_>> = Vec::new();
    let mut at = period.start;
    while at < period.end {
        let is_refused = sent.iter().any(|request| {
            !request.ok
                && (at - PROPAGATION..at + PROPAGATION).contains(&request.sent)
                && request.latency() < REFUSAL_TIME
        });
        let state = path
            .fitting_break(&sent, period, at)
            .or_else(|| path.state_of_rollout(at, period.start, is_refused))
            .unwrap_or(Break::UNKNOWN);
        let end = period.end.min(at + TICK);
        match stretches.last_mut() {
            Some(last) if last.state.wait == state.wait && last.state.is_like(&state) => {
                last.time.end = end;
            }
            _ => stretches.push(Stretch {
                time: at..end,
                state,
            }),
        }
        at = end;
    }
    absorb_short(stretches)
}

/// Merges each stretch that is too short to mean anything into its neighbor. Events are recorded a
/// little after the changes that they report, and proxies apply them later still.
fn absorb_short(stretches: Vec<Stretch<'_>>) -> Vec<Stretch<'_>> {
    let is_short = |stretch: &Stretch<'_>| {
        let is_unknown = stretch.state.wait == Wait::Unknown;
        let minimum = if is_unknown { PROPAGATION } else { MIN_PHASE };
        stretch.time.end - stretch.time.start < minimum
    };
    let mut merged: Vec<Stretch<'_>> = Vec::new();
    for stretch in stretches {
        let Some(last) = merged.last_mut() else {
            merged.push(stretch);
            continue;
        };
        let is_same = last.state.wait == stretch.state.wait && last.state.is_like(&stretch.state);
        if is_short(last) && stretch.state.wait != Wait::Unknown {
            last.state = stretch.state;
        } else if !is_same && !is_short(&stretch) {
            merged.push(stretch);
            continue;
        }
        last.time.end = stretch.time.end;
    }
    merged
}
