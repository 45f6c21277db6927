//! Decides what one client's requests say about one round.

use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Abandonment, Event, EventKind};
use quorate_model::history::{
    FaultRecord, History, MIN_DOWNTIME, Outage, Periods, Request, between,
};
use quorate_model::impact::{Degradation, Impact, Interference, Unwatched};
use quorate_model::{ClientId, Moment};

/// A shorter fault may fall between two requests.
const MIN_FAULT: Duration = Duration::from_secs(10);
/// A shorter wait without a failed request goes unnoticed by users.
const NOTICEABLE: Duration = Duration::from_secs(1);
/// Failures that are further apart belong to different periods of partial failure.
const MAX_GAP: Duration = Duration::from_secs(15);

/// The moments at which a step may have ended an outage.
pub(super) struct Steps {
    reverts: Vec<Moment>,
    runbook: Vec<Moment>,
}

impl Steps {
    pub(super) fn of(events: &[Event], history: &History) -> Self {
        let is_revert =
            |it: &&Event| matches!(&it.kind, EventKind::Fault { action, .. } if action.reverts());
        let freeing = history
            .injected_faults()
            .filter(|it| it.action.frees_pods());
        let commands = history.procedures.iter().map(|period| period.start);
        Self {
            reverts: events.iter().filter(is_revert).map(Event::began).collect(),
            runbook: freeing.map(|fault| fault.begun).chain(commands).collect(),
        }
    }
}

/// A client, with its outages over the whole run. An outage is never cut at the end of a round.
pub(super) struct Observer<'a> {
    pub(super) client: &'a ClientId,
    pub(super) requests: &'a [Request],
    blind: Periods,
    outages: Vec<Outage>,
}

/// What one client saw in one round.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) impact: Impact,
    pub(super) longest_outage: Duration,
    pub(super) failed: usize,
    pub(super) requests: usize,
}

impl<'a> Observer<'a> {
    pub(super) fn new(
        history: &'a History,
        client: &'a ClientId,
        measured: &Range<Moment>,
    ) -> Self {
        let requests = history.clients.requests_of(client);
        let blind = history.client_blind_periods(client);
        Self {
            client,
            requests,
            outages: Outage::across(&blind, requests, measured.start, measured.end),
            blind,
        }
    }

    /// Whether the client's own machine was down once `fault` was in place.
    pub(super) fn went_down_with(&self, history: &History, fault: &FaultRecord) -> bool {
        self.client.machine().is_some_and(|machine| {
            let lost = history.lost_periods(machine);
            lost.overlaps(fault.begun, fault.confirmed)
        })
    }

    /// Whether the client measured nothing for as long as `fault` lasted.
    pub(super) fn missed(&self, fault: &FaultRecord, window: &Range<Moment>) -> bool {
        let end = fault.period().end.min(window.end);
        let mut requests = between(self.requests, fault.confirmed, end);
        fault.confirmed + MIN_FAULT < end
            && !requests.any(|request| request.sent >= fault.confirmed)
    }

    /// Counts the client's acknowledged writes that the round lost.
    pub(super) fn lost_writes(&self, history: &History, window: &Range<Moment>) -> usize {
        let ClientId::Writer(application, _) = self.client else {
            return 0;
        };
        let audit = history.clients.audit(Some(application));
        let losses = audit.into_iter().flat_map(|audit| &audit.losses);
        // A fault loses the writes just before it, so a loss belongs to the round that it touches last.
        losses
            .filter(|loss| loss.client == self.client.to_string())
            .filter(|loss| window.contains(&(loss.end + MIN_DOWNTIME).min(history.now)))
            .map(|loss| loss.writes)
            .sum()
    }

    pub(super) fn measure(&self, window: &Range<Moment>, steps: &Steps) -> Seen {
        // The request that a fault breaks may have been sent just before it.
        let onset = |outage: &Outage| (outage.start + NOTICEABLE).min(outage.end);
        let is_inherited = |it: &Outage| onset(it) < window.start && window.start < it.end;
        let mut requests = Vec::from_iter(between(self.requests, window.start, window.end));
        requests.retain(|request| !self.blind.overlaps(request.sent, request.done));
        let own = self.outages.iter().filter(|it| window.contains(&onset(it)));
        let longest = own.max_by_key(|outage| (outage.unwatched.abandoned, outage.duration()));
        let abandoned = longest.and_then(|it| it.unwatched.abandoned);
        let is_down =
            abandoned.is_some() || longest.is_some_and(|it| it.duration() >= MIN_DOWNTIME);
        if longest.is_none() && requests.is_empty()
            || !is_down && self.outages.iter().any(is_inherited)
        {
            return Seen::default();
        }
        let partial = degradation(&requests);
        let impact = match (longest, partial) {
            (_, Some(partial)) if partial.unwatched.abandoned > abandoned => {
                Impact::Degraded(partial)
            }
            (Some(outage), _) if is_down => of_outage(outage, partial, window, steps),
            (_, Some(partial)) => Impact::Degraded(partial),
            (Some(outage), None) if outage.duration() >= NOTICEABLE => {
                Impact::Degraded(Degradation {
                    failed: 0,
                    percent: 0,
                    duration: outage.duration(),
                    unwatched: Unwatched::default(),
                })
            }
            _ => Impact::Unaffected,
        };
        Seen {
            impact,
            longest_outage: longest.map_or_default(Outage::duration),
            failed: requests.iter().filter(|request| !request.ok).count(),
            requests: requests.len(),
        }
    }
}

/// Classifies an outage by why it ended.
fn of_outage(
    outage: &Outage,
    partial: Option<Degradation>,
    window: &Range<Moment>,
    steps: &Steps,
) -> Impact {
    let Unwatched { skipped, abandoned } = outage.unwatched;
    let duration = outage.duration();
    // A revert can itself break requests, and those may have been sent just before it.
    let was_met = |at: &Moment| (outage.start + NOTICEABLE..outage.end).contains(at);
    if abandoned == Some(Abandonment::Endless) {
        return Impact::DownUntilSomeoneActs {
            watched: duration.saturating_sub(skipped),
        };
    }
    let interference = if steps.reverts.iter().any(was_met) {
        Some(Interference::Revert)
    } else {
        (outage.end > window.end).then_some(Interference::NextFault)
    };
    let has_ended = abandoned.is_none() && !outage.open;
    if !has_ended || interference.is_some() {
        return Impact::Unfinished {
            at_least: duration,
            skipped,
            ended_after: interference.filter(|_| has_ended),
        };
    }
    Impact::Down {
        duration,
        skipped,
        needed_runbook: steps.runbook.iter().any(was_met),
        amid: partial.filter(|partial| partial.duration > duration * 5 / 4 + MIN_DOWNTIME),
    }
}

/// Returns the worst period in which some of the `requests` failed.
fn degradation(requests: &[&Request]) -> Option<Degradation> {
    let mut failures = Vec::from_iter(requests.iter().filter(|request| !request.ok));
    failures.sort_by(|one, other| one.sent.total_cmp(&other.sent));
    let periods = failures.chunk_by(|one, next| next.sent - one.done <= MAX_GAP);
    let each = periods.map(|failed| {
        let (first, last) = (failed[0], failed[failed.len() - 1]);
        let all = requests
            .iter()
            .filter(|it| (first.sent..=last.sent).contains(&it.sent));
        let each = failed.iter().map(|it| it.sequel.unwatched);
        let unwatched = each.fold(Unwatched::default(), Unwatched::and);
        Degradation {
            failed: failed.len(),
            percent: (100 * failed.len()).div_ceil(all.count()) as u8,
            duration: (last.sent - first.sent) + unwatched.skipped,
            unwatched,
        }
    });
    each.max_by_key(|it| (it.unwatched.abandoned, it.unwatched.skipped, it.failed))
}
