//! Decides the verdict of a run. A run passes only if its log proves everything that it planned.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Event, EventKind, InvariantOutcome, Phase, Unit, Verdict};
use quorate_model::gap::{self, Gap};
use quorate_model::history::{History, between};
use quorate_model::impact::Abandonment;
use quorate_model::problem::Problem;
use quorate_model::{ErrorKind, Moment, Symptom, SymptomKind};

use crate::host::{Delay, starvation};

/// The load of this long before a failure can explain it.
const RECENT: Duration = Duration::from_secs(60);

/// The start of the IDs of the gaps that stand for steps which the run has skipped.
pub const SPARED: &str = "spared:";

/// What kept a run from passing.
#[derive(Debug, Clone)]
pub struct Setback {
    /// The verdict that it calls for.
    pub verdict: Verdict,
    /// The explanation for the user.
    pub reason: String,
    /// What the cluster did wrong, if it did.
    pub symptom: Option<Symptom>,
    /// The kind of error, if that is the verdict.
    pub error: Option<ErrorKind>,
}

impl Setback {
    fn error(kind: ErrorKind, reason: String) -> Self {
        Self {
            verdict: Verdict::Error,
            reason,
            symptom: None,
            error: Some(kind),
        }
    }
}

/// Returns the `run-ended` event of a run that recorded `events`, and that `setback` has stopped.
pub fn decide(events: &[Event], setback: Option<Setback>) -> EventKind {
    let setback = match setback {
        Some(setback) => Some(blame_host(events, &setback).unwrap_or(setback)),
        None => unproved(events),
    };
    let Setback {
        verdict,
        reason,
        symptom,
        error,
    } = setback.unwrap_or_else(|| Setback {
        verdict: Verdict::Passed,
        reason: "all checks passed".to_owned(),
        symptom: None,
        error: None,
    });
    EventKind::RunEnded {
        verdict,
        reason,
        symptom,
        error,
    }
}

/// Returns the first part of the plan that the log does not prove, or else the open gaps.
fn unproved(events: &[Event]) -> Option<Setback> {
    let (mut steps, mut invariants) = (BTreeMap::new(), Vec::new());
    let mut step_of_span = BTreeMap::new();
    let mut gaps: Vec<Gap> = Vec::new();
    // A run that only brings a cluster up evaluates nothing.
    let mut is_test = false;
    for event in events {
        match &event.kind {
            EventKind::StepPlanned { step, title, .. } => {
                steps.insert(*step, title);
                is_test = true;
            }
            EventKind::SpanStarted {
                span,
                step: Some(step),
                ..
            } if !step_of_span.values().any(|known| known == step) => {
                step_of_span.insert(*span, *step);
            }
            EventKind::SpanEnded {
                span,
                verdict: Verdict::Passed,
                ..
            } if let Some(step) = step_of_span.get(span) => {
                steps.remove(step);
            }
            EventKind::InvariantPlanned { invariant, .. } => invariants.push(Some(invariant)),
            EventKind::Measured(_) => is_test = true,
            EventKind::Evaluated { index, result, .. }
                if result.outcome == InvariantOutcome::Held
                    && let Some(open) = invariants.get_mut(*index) =>
            {
                *open = None;
            }
            EventKind::Gap(gap) => gaps.push(gap.clone()),
            _ => {}
        }
    }
    // An open gap explains itself. An accepted one must not let a run without any fault pass.
    let is_spared = gaps.iter().any(|gap| gap.id.starts_with(SPARED));
    let has_fault = events
        .iter()
        .any(|it| matches!(it.kind, EventKind::Fault { .. }));
    if is_spared && !has_fault && !gaps.iter().any(Gap::is_open) {
        let reason = "every fault was skipped, so nothing was tested".to_owned();
        return Some(Setback::error(ErrorKind::Unobserved, reason));
    }
    if is_spared {
        steps.retain(|step, _| step_of_span.values().any(|started| started == step));
    }
    let mut open = steps.into_values().chain(invariants.into_iter().flatten());
    if let Some(part) = open.next().filter(|_| is_test) {
        let reason = format!("the run ended without a result for `{part}`");
        return Some(Setback::error(ErrorKind::Unobserved, reason));
    }
    gap::explain(&gaps).map(|reason| Setback::error(ErrorKind::Gap, reason))
}

/// Turns a failure into an error if the host was starved whenever something failed, and nothing
/// shows a wrong answer.
fn blame_host(events: &[Event], setback: &Setback) -> Option<Setback> {
    let symptom = setback.symptom.as_ref();
    let symptom = symptom.filter(|_| setback.verdict == Verdict::Failed)?;
    if symptom.kinds.iter().any(is_wrong_answer) || events.iter().any(is_beyond_load) {
        return None;
    }
    let history = History::from_events(events);
    let mut first: Option<Delay> = None;
    for period in failure_periods(events) {
        if has_wrong_answers(&history, symptom, &period) {
            return None;
        }
        first.get_or_insert(starvation(events, &history, &period)?);
    }
    let reason = format!(
        "the host was overloaded ({}), so this may not be the cluster's fault: {}",
        first?, setback.reason
    );
    let problem = Problem::new(reason, "repeat the run on a host with less load");
    Some(Setback::error(ErrorKind::HostStalled, problem.to_string()))
}

fn is_wrong_answer(kind: &SymptomKind) -> bool {
    use SymptomKind::{CertificateExpiring, EvictionRefused, NotDisrupted};
    kind.is_about_data() || matches!(kind, CertificateExpiring | EvictionRefused | NotDisrupted)
}

/// Whether `event` shows a violation that no delay explains: a count of wrong things, a stale read, or an outage
/// that cannot end by itself.
fn is_beyond_load(event: &Event) -> bool {
    let EventKind::Evaluated { result, .. } = &event.kind else {
        return false;
    };
    let mut measured = result.measurement.iter();
    result.outcome == InvariantOutcome::Violated
        && measured.any(|it| {
            matches!(it.unit, Unit::Count | Unit::Staleness)
                || it.unwatched.abandoned == Some(Abandonment::Endless)
        })
}

/// Whether an application itself answered most of the failed requests. A proxy answers with 502 to
/// 504 if its backend is merely slow.
fn has_wrong_answers(history: &History, symptom: &Symptom, period: &Range<Moment>) -> bool {
    symptom.clients().filter(|it| !it.is_api()).any(|client| {
        let requests = between(
            history.clients.requests_of(client),
            period.start,
            period.end,
        );
        let failed = requests.filter(|request| !request.ok);
        let answered = failed.clone().filter_map(|request| request.status);
        2 * answered
            .filter(|status| !(502..=504).contains(status))
            .count()
            > failed.count()
    })
}

/// Returns the time that led up to each violation, failed step and failed health check.
fn failure_periods(events: &[Event]) -> Vec<Range<Moment>> {
    // Building the cluster loads every host.
    let mut began = Moment::NEVER;
    let mut spans = Vec::new();
    let mut measured_until = Moment::NEVER;
    let mut periods = Vec::new();
    for event in events {
        let (since, at) = match &event.kind {
            EventKind::SpanStarted {
                span,
                phase: Phase::Scenario,
                stage,
                ..
            } => {
                began = began.min(event.at);
                // A stage only repeats the failures that it evaluates.
                spans.extend(stage.is_none().then_some(*span));
                continue;
            }
            EventKind::Measured(window) => {
                measured_until = window.to;
                continue;
            }
            EventKind::SpanEnded {
                span,
                verdict: Verdict::Failed,
                ..
            } if spans.contains(span) => (None, event.at),
            EventKind::Violation { since, .. } => (*since, event.at.min(measured_until)),
            _ => continue,
        };
        periods.push(since.unwrap_or(at).min(at - RECENT).max(began)..at);
    }
    if periods.is_empty() && measured_until < Moment::NEVER {
        // The cluster only kept an invariant from being evaluated.
        periods.push((measured_until - RECENT).max(began)..measured_until);
    }
    periods
}
