//! The last phase of a run: waits for final observations, reads back the writes, evaluates each
//! invariant, and picks the failure to report. This phase also runs after a step has failed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::event::{
    EventKind, Exclusion, InvariantOutcome, InvariantResult, Phase, Stage, Verdict, Window,
};
use quorate_model::history::{History, between};
use quorate_model::record::{Span, SpanOf};
use quorate_model::slowness::slowness;
use quorate_model::{Evaluation, Obstacle, Subject, Unknown};
use quorate_steps::check::{Invariant, Traffic};
use tokio::time::timeout;

use crate::Engine;
use crate::failure::{Failure, Result, end};
use crate::invariants::WatchedInvariant;
use crate::tracker::{Breach, CheckTracker};

/// How long to wait for final observations, in addition to the time that thresholds allow. The
/// slowest client needs 40 s to send enough requests.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The total wait after an unexpected failure. Kept short because faults are still active.
const EVIDENCE_TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// The timeout for the API to accept writes again after a failure, and for reading them back.
const API_AUDIT_TIMEOUT: Duration = Duration::from_secs(45);
/// The timeout for reading back an application's writes. The application must fully recover first,
/// and a former primary can take minutes to step down.
const APPLICATION_AUDIT_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The state of a run at the end of its measurement window.
pub(super) struct FinalState {
    /// The result of the steps and of the wait for final observations.
    pub(super) ended: Result<()>,
    window: Window,
    /// For each invariant, why it still lacks a final observation, if it does.
    missing: Vec<Option<Unknown>>,
    /// For each invariant that is a check, a copy of its first tracker.
    trackers: Vec<Option<CheckTracker>>,
    span: Span,
}

/// Errors from reading back writes, keyed by application name (`None` for the API).
type AuditErrors<'a> = BTreeMap<Option<&'a str>, Unknown>;

/// The priority of a failure. If a run has several, the earliest variant is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    LostWrites,
    FirstFailure,
    Violation,
    HiddenByCluster,
    Inconclusive,
    KnownFailure,
}

impl Engine<'_> {
    /// Waits until each invariant is breached or has a final observation, then ends the measurement
    /// window. `ended` is the result of the steps.
    pub(super) async fn close(&self, mut ended: Result<()>) -> FinalState {
        let phase = if ended.is_ok() {
            Phase::Scenario
        } else {
            Phase::CleanUp
        };
        let stage = SpanOf::Stage(Stage::EvaluateInvariants);
        let span = self
            .recorder
            .span_about(phase, "check the invariants".to_owned(), stage);
        let mut window = self.window_so_far(&self.monitor.history());
        for watched in &self.invariants {
            let mut trackers = watched.trackers.borrow_mut();
            let has_been_true = trackers
                .iter()
                .any(|tracked| tracked.borrow().first_true.is_some());
            let check = watched.always.invariant.check().filter(|_| has_been_true);
            trackers.extend(check.map(|check| self.track_check(check, CheckTracker::at_once)));
        }
        self.backend.refresh();
        let had_failed = self.has_unexpected_failure(&ended);
        let mut is_reported = false;
        let complete = self.monitor.find(|history| {
            self.record_breaches(history);
            window.to = history.now;
            if !had_failed && let Some(failure) = self.unexpected_breach() {
                return Some(Err(failure));
            }
            let mut all = self.invariants.iter();
            let Some((always, unknown)) = all.find_map(|watched| {
                Some((
                    watched.always,
                    self.missing_observation(watched, history, window)?,
                ))
            }) else {
                return Some(Ok(()));
            };
            if !is_reported && window.to > window.steps_ended + Duration::from_secs(1) {
                span.progress(format!("waiting for `{always}`: {}", unknown.reason));
                is_reported = true;
            }
            None
        });
        let waited = self
            .cancel
            .run_until_cancelled(timeout(self.final_observation_timeout(&ended), complete))
            .await;
        ended =
            ended.and(waited.map_or(Err(Failure::Interrupted), |result| result.unwrap_or(Ok(()))));
        let history = self.monitor.evaluated();
        self.recorder.record(EventKind::Measured(window));
        self.is_closed.set(true);
        let all = self.invariants.iter();
        FinalState {
            ended,
            window,
            missing: all
                .clone()
                .map(|watched| self.missing_observation(watched, &history, window))
                .collect(),
            trackers: all
                .map(|watched| {
                    watched
                        .trackers
                        .take()
                        .first()
                        .map(|tracked| tracked.borrow().clone())
                })
                .collect(),
            span,
        }
    }

    /// Returns the failure of the first breached invariant that is not a known failure.
    fn unexpected_breach(&self) -> Option<Failure> {
        let mut unexpected = self
            .invariants
            .iter()
            .filter(|watched| !watched.shows_known_failure());
        unexpected.find_map(WatchedInvariant::failure)
    }

    pub(super) fn has_unexpected_failure(&self, ended: &Result<()>) -> bool {
        match ended {
            Ok(()) => false,
            Err(Failure::Violated(_)) => self.unexpected_breach().is_some(),
            Err(Failure::Failed(_)) => self.step_failed_as_known.get() != Some(&true),
            Err(Failure::Unhealthy(_) | Failure::Error(_) | Failure::Interrupted) => true,
        }
    }

    /// Returns how long to wait for final observations.
    fn final_observation_timeout(&self, ended: &Result<()>) -> Duration {
        if !has_verdict(ended) {
            return Duration::ZERO;
        }
        if self.has_unexpected_failure(ended) {
            return EVIDENCE_TIMEOUT_AFTER_FAILURE * slowness();
        }
        let allowed_times = self.scenario.always.iter().map(|always| {
            let plus = always.except.iter().map(|exception| exception.plus).max();
            always.invariant.allowed_time() + plus.unwrap_or_default()
        });
        // A hung write is not recorded until its client times out.
        let write_timeout = self
            .scenario
            .clients
            .iter()
            .map(|client| client.timeout)
            .max();
        allowed_times.max().unwrap_or_default()
            + (EVIDENCE_TIMEOUT + write_timeout.unwrap_or_default()) * slowness()
    }

    /// Returns why an invariant still lacks a final observation, or `None` if it needs no more.
    fn missing_observation(
        &self,
        watched: &WatchedInvariant<'_>,
        history: &History,
        window: Window,
    ) -> Option<Unknown> {
        if watched.breach.get().is_some() {
            return None;
        }
        let trackers = watched.trackers.borrow();
        let Some(tracker) = trackers.last().map(|tracked| tracked.borrow()) else {
            return self
                .threshold(watched, history, window)
                .require_final_observation()
                .err();
        };
        match &tracker.latest {
            _ if tracker.first_true.is_some() => None,
            Evaluation::Unknown(unknown) => Some(unknown.clone()),
            _ => Some(Unknown::new(Obstacle::TooEarly, "the check never passed")),
        }
    }

    /// Reads back the writes, records each invariant's result, and returns the result of the run.
    pub(super) async fn evaluate(&self, mut state: FinalState) -> Result<()> {
        let has_passed_so_far = state.ended.is_ok();
        let audit_errors = self.read_back(&state).await.unwrap_or_else(|failure| {
            state.ended = state.ended.clone().and(Err(failure));
            AuditErrors::new()
        });
        let mut failures = Vec::new();
        for (index, watched) in self.invariants.iter().enumerate() {
            let is_first =
                state.ended.as_ref().err() == watched.failure().as_ref() && state.ended.is_err();
            let (result, failure) = self.evaluate_invariant(index, &state, &audit_errors);
            let rank = rank(watched, &result, failure.as_ref(), is_first);
            failures.extend(failure.map(|failure| (rank, failure)));
            let invariant = watched.always.to_string();
            self.recorder.record(EventKind::Evaluated {
                index,
                invariant,
                result,
            });
        }
        if let Err(failure @ Failure::Failed(_)) = &state.ended {
            let is_known = !self.has_unexpected_failure(&state.ended);
            let rank = if is_known {
                Rank::KnownFailure
            } else {
                Rank::FirstFailure
            };
            failures.insert(0, (rank, failure.clone()));
        }
        let verdict = match failures.into_iter().min_by_key(|(rank, _)| *rank) {
            Some((_, failure)) if has_verdict(&state.ended) => Err(self.with_services(failure)),
            _ => state.ended,
        };
        if has_passed_so_far {
            return end(&state.span, verdict);
        }
        state.span.end(Verdict::Passed, None);
        verdict
    }

    /// Adds the Service of each application that a failure names to its symptom, for diagnosis.
    fn with_services(&self, mut failure: Failure) -> Failure {
        if let Failure::Failed(mismatch) | Failure::Violated(mismatch) = &mut failure {
            let names = mismatch.symptom.names();
            let clients = self
                .scenario
                .clients
                .iter()
                .filter(|client| names.contains(&client.name));
            let services = clients
                .filter_map(|client| client.address.as_ref())
                .filter_map(|address| address.service().or(address.service_of_pod()));
            mismatch.symptom.subjects.extend(
                services.map(|(namespace, name)| Subject::Service(format!("{namespace}/{name}"))),
            );
        }
        failure
    }

    /// Reads back all writes. After a failure, active faults are reverted first.
    async fn read_back(
        &self,
        FinalState { ended, span, .. }: &FinalState,
    ) -> Result<AuditErrors<'_>> {
        let invariants = self.scenario.always.iter().map(|always| &always.invariant);
        let needs_api = invariants
            .filter(|invariant| invariant.is_about_each_write())
            .any(|invariant| matches!(invariant.traffic(), Some(Traffic::Writes | Traffic::Watch)));
        if !has_verdict(ended) {
            return Ok(AuditErrors::new());
        }
        if ended.is_err() {
            self.backend.wind_down(ended).await;
        }
        let read = async {
            if ended.is_err() && needs_api {
                self.await_write().await;
            }
            self.backend.stop_writing().await?;
            let applications = self
                .scenario
                .clients
                .iter()
                .map(|client| Some(client.name.as_str()));
            let audit_targets = [None].into_iter().chain(applications);
            let audits = join_all(audit_targets.map(async |application| {
                Some((application, self.audit(application, span).await.err()?))
            }));
            Ok(audits.await.into_iter().flatten().collect())
        };
        self.cancel
            .run_until_cancelled(read)
            .await
            .unwrap_or(Err(Failure::Interrupted))
    }

    /// Waits for the API to accept a write. The watch cannot deliver the last writes before then.
    async fn await_write(&self) {
        let since = self.recorder.now();
        let first_write = self.monitor.find(|history| {
            between(&history.writes, since, history.now)
                .any(|write| write.ok)
                .then_some(())
        });
        // Ignore a timeout: the audit reports an API that is still down.
        let _ = timeout(API_AUDIT_TIMEOUT * slowness(), first_write).await;
    }

    /// Reads back the writes to `application`, or to the API if `None`. Retries until a
    /// timeout if an invariant depends on the result.
    async fn audit(&self, application: Option<&str>, span: &Span) -> Result<(), Unknown> {
        let mut invariants = self.scenario.always.iter();
        let is_needed = invariants.any(|always| always.invariant.needs_audit(application));
        let is_added_client = application.is_some_and(|name| {
            self.scenario
                .clients
                .iter()
                .all(|client| client.name != name)
        });
        let audit_timeout = application.map_or(API_AUDIT_TIMEOUT, |_| APPLICATION_AUDIT_TIMEOUT);
        let deadline = self.recorder.now() + audit_timeout * slowness();
        loop {
            match self.backend.audit(application).await {
                Err(unknown)
                    if (is_needed || is_added_client && unknown.obstacle == Obstacle::Cluster)
                        && self.recorder.now() < deadline =>
                {
                    span.progress(unknown.reason);
                }
                audited => return audited,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Evaluates the invariant at `index`, and returns its result and any resulting failure.
    fn evaluate_invariant(
        &self,
        index: usize,
        state: &FinalState,
        audit_errors: &AuditErrors<'_>,
    ) -> (InvariantResult, Option<Failure>) {
        let watched = &self.invariants[index];
        let history = self.monitor.history();
        let threshold = self.threshold(watched, &history, state.window);
        let mut result = match &state.trackers[index] {
            Some(tracker) => coverage_of_check(watched, tracker, state.window),
            None => InvariantResult {
                excluded: threshold.excluded(),
                unobserved: threshold.longest_silence(),
                ..InvariantResult::default()
            },
        };
        let mut breach = watched.breach.get().cloned();
        if let Some(metric) = threshold.measure() {
            result.measurement = Some(metric.measurement);
            breach = metric.violation.map(Breach::False).or(breach);
        }
        let breach = breach.or_else(|| {
            let ended_early = (!has_verdict(&state.ended))
                .then(|| Unknown::new(Obstacle::Quorate, "the run ended early"));
            let audit_error = audit_errors
                .iter()
                .find(|(application, _)| watched.always.invariant.needs_audit(**application));
            ended_early
                .or(audit_error.map(|(_, unknown)| unknown.clone()))
                .or(state.missing[index].clone())
                .or(threshold.was_observed().err())
                .map(Breach::Unobserved)
        });
        let failure = match breach {
            None => {
                result.outcome = InvariantOutcome::Held;
                None
            }
            Some(Breach::False(violation)) => {
                self.record_breach(watched, Breach::False(violation.clone()));
                result.outcome = InvariantOutcome::Violated;
                result.reason = Some(violation.message.clone());
                result.since = violation.began;
                Some(watched.violated(violation.message, violation.symptom))
            }
            Some(Breach::Unobserved(unknown)) => {
                result.reason = Some(unknown.reason.clone());
                result.since = unknown.since;
                Some(watched.inconclusive(&unknown))
            }
        };
        (result, failure)
    }
}

/// Returns false if the steps ended with an error or an interrupt, and so prove nothing.
fn has_verdict(ended: &Result<()>) -> bool {
    !matches!(ended, Err(Failure::Error(_) | Failure::Interrupted))
}

/// Returns a result with a check's excluded start-up period and its longest unobserved period.
fn coverage_of_check(
    watched: &WatchedInvariant<'_>,
    tracker: &CheckTracker,
    window: Window,
) -> InvariantResult {
    let duration = tracker.first_true.unwrap_or(window.to) - window.from;
    let start_up = watched
        .always
        .except
        .first()
        .filter(|_| !duration.is_zero());
    InvariantResult {
        excluded: Vec::from_iter(start_up.map(|exception| Exclusion {
            machine: None,
            why: exception.why(),
            duration,
        })),
        unobserved: tracker.unobserved,
        ..InvariantResult::default()
    }
}

/// Ranks an invariant that did not hold. `is_first` is true if its breach aborted the steps.
fn rank(
    watched: &WatchedInvariant<'_>,
    result: &InvariantResult,
    failure: Option<&Failure>,
    is_first: bool,
) -> Rank {
    let is_violated = result.outcome == InvariantOutcome::Violated;
    match (&watched.always.invariant, failure) {
        _ if watched.shows_known_failure() => Rank::KnownFailure,
        (Invariant::WritesNoneLost(_), _) if is_violated => Rank::LostWrites,
        _ if is_first => Rank::FirstFailure,
        _ if is_violated => Rank::Violation,
        (_, Some(Failure::Violated(_))) => Rank::HiddenByCluster,
        _ => Rank::Inconclusive,
    }
}
