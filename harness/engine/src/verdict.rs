//! Ends a run, however its steps have ended: waits for the last evidence, reads the writes back,
//! gives each invariant its result, and decides the verdict from all of them.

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

/// How long the end of a run waits for evidence, besides the time that its limits allow. The
/// slowest client sends enough requests in 40 s.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The whole wait after a failure. It is short, because the faults are still active.
const EVIDENCE_TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// How long the API may take to accept writes again after a failure, and to list them.
const API_AUDIT_TIMEOUT: Duration = Duration::from_secs(45);
/// How long the end of a run tries to read back the writes to an application. It must become whole
/// first, and an old primary may take minutes to step down.
const APPLICATION_AUDIT_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause between two attempts at that.
const PAUSE: Duration = Duration::from_millis(500);

/// The state of a run when it has stopped waiting for evidence.
pub(super) struct FinalState {
    /// How the steps have ended.
    pub(super) ended: Result<()>,
    window: Window,
    /// For each invariant, the evidence that was still missing.
    missing: Vec<Option<Unknown>>,
    /// For each invariant that is a check, what had been seen of it.
    trackers: Vec<Option<CheckTracker>>,
    span: Span,
}

/// Why the writes to an application, or to the API, could not be read back.
type AuditErrors<'a> = BTreeMap<Option<&'a str>, Unknown>;

/// Why a run did not pass. Of several reasons, the first one here is the one to report.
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
    /// Waits until each invariant is breached or has its last evidence.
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
            let has_been_true = trackers.iter().any(|it| it.borrow().first_true.is_some());
            let check = watched.always.invariant.check().filter(|_| has_been_true);
            trackers.extend(check.map(|it| self.track_check(it, CheckTracker::at_once)));
        }
        self.backend.refresh();
        let had_failed = self.has_unexpected_failure(&ended);
        let mut is_reported = false;
        let complete = self.monitor.find(|history| {
            self.note_breaches(history);
            window.to = history.now;
            if !had_failed && let Some(failure) = self.unexpected_breach() {
                return Some(Err(failure));
            }
            let mut all = self.invariants.iter();
            let Some((always, unknown)) =
                all.find_map(|it| Some((it.always, self.missing(it, history, window)?)))
            else {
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
            .run_until_cancelled(timeout(self.patience(&ended), complete))
            .await;
        ended = ended.and(waited.map_or(Err(Failure::Interrupted), |it| it.unwrap_or(Ok(()))));
        let history = self.monitor.evaluated();
        self.recorder.record(EventKind::Measured(window));
        self.is_closed.set(true);
        let all = self.invariants.iter();
        FinalState {
            ended,
            window,
            missing: all
                .clone()
                .map(|it| self.missing(it, &history, window))
                .collect(),
            trackers: all
                .map(|it| it.trackers.take().first().map(|it| it.borrow().clone()))
                .collect(),
            span,
        }
    }

    /// The failure of the first invariant whose breach is not a known failure.
    fn unexpected_breach(&self) -> Option<Failure> {
        let mut unexpected = self
            .invariants
            .iter()
            .filter(|it| !it.shows_known_failure());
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

    /// How long to wait for the last evidence.
    fn patience(&self, ended: &Result<()>) -> Duration {
        if !has_verdict(ended) {
            return Duration::ZERO;
        }
        if self.has_unexpected_failure(ended) {
            return EVIDENCE_TIMEOUT_AFTER_FAILURE * slowness();
        }
        let allowed = self.scenario.always.iter().map(|always| {
            let plus = always.except.iter().map(|it| it.plus).max();
            always.invariant.allowed_time() + plus.unwrap_or_default()
        });
        // A write that hangs is recorded when its client gives up.
        let write = self.scenario.clients.iter().map(|it| it.timeout).max();
        allowed.max().unwrap_or_default()
            + (EVIDENCE_TIMEOUT + write.unwrap_or_default()) * slowness()
    }

    /// The evidence that an invariant still needs after the steps.
    fn missing(
        &self,
        watched: &WatchedInvariant<'_>,
        history: &History,
        window: Window,
    ) -> Option<Unknown> {
        if watched.breach.get().is_some() {
            return None;
        }
        let trackers = watched.trackers.borrow();
        let Some(tracker) = trackers.last().map(|it| it.borrow()) else {
            return self
                .threshold(watched, history, window)
                .require_final_observation()
                .err();
        };
        match &tracker.latest {
            _ if tracker.first_true.is_some() => None,
            Evaluation::Unknown(unknown) => Some(unknown.clone()),
            _ => Some(Unknown::new(Obstacle::TooEarly, "it was never true")),
        }
    }

    /// Reads the writes back, records the result of each invariant, and returns that of the run.
    pub(super) async fn evaluate(&self, mut closing: FinalState) -> Result<()> {
        let has_passed_so_far = closing.ended.is_ok();
        let unread = self.read_back(&closing).await.unwrap_or_else(|failure| {
            closing.ended = closing.ended.clone().and(Err(failure));
            AuditErrors::new()
        });
        let mut reasons = Vec::new();
        for (index, watched) in self.invariants.iter().enumerate() {
            let is_first = closing.ended.as_ref().err() == watched.failure().as_ref()
                && closing.ended.is_err();
            let (result, failure) = self.result(index, &closing, &unread);
            let rank = rank(watched, &result, failure.as_ref(), is_first);
            reasons.extend(failure.map(|failure| (rank, failure)));
            let invariant = watched.always.to_string();
            self.recorder.record(EventKind::Evaluated {
                index,
                invariant,
                result,
            });
        }
        if let Err(failure @ Failure::Failed(_)) = &closing.ended {
            let is_known = !self.has_unexpected_failure(&closing.ended);
            let rank = if is_known {
                Rank::KnownFailure
            } else {
                Rank::FirstFailure
            };
            reasons.insert(0, (rank, failure.clone()));
        }
        let verdict = match reasons.into_iter().min_by_key(|(rank, _)| *rank) {
            Some((_, failure)) if has_verdict(&closing.ended) => Err(self.with_services(failure)),
            _ => closing.ended,
        };
        if has_passed_so_far {
            return end(&closing.span, verdict);
        }
        closing.span.end(Verdict::Passed, None);
        verdict
    }

    /// Adds the Services of the applications whose clients are subjects of a failure.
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

    /// Reads back all writes. After a failure, that needs the faults to be reverted first.
    async fn read_back(
        &self,
        FinalState { ended, span, .. }: &FinalState,
    ) -> Result<AuditErrors<'_>> {
        let invariants = self.scenario.always.iter().map(|it| &it.invariant);
        let needs_api = invariants
            .filter(|it| it.is_about_each_write())
            .any(|it| matches!(it.traffic(), Some(Traffic::Writes | Traffic::Watch)));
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
                .map(|it| Some(it.name.as_str()));
            let each = [None].into_iter().chain(applications);
            let audits =
                join_all(each.map(async |of| Some((of, self.audit(of, span).await.err()?))));
            Ok(audits.await.into_iter().flatten().collect())
        };
        self.cancel
            .run_until_cancelled(read)
            .await
            .unwrap_or(Err(Failure::Interrupted))
    }

    /// Gives the API time to come back. Until then, the watch cannot deliver the last writes.
    async fn await_write(&self) {
        let since = self.recorder.now();
        let written = self.monitor.find(|history| {
            between(&history.writes, since, history.now)
                .any(|it| it.ok)
                .then_some(())
        });
        // If it does not come back, the audit says so.
        let _ = timeout(API_AUDIT_TIMEOUT * slowness(), written).await;
    }

    /// Reads back all writes to an application, or to the API. Tries again for a while if an
    /// invariant needs that.
    async fn audit(&self, of: Option<&str>, span: &Span) -> Result<(), Unknown> {
        let mut all = self.scenario.always.iter();
        let is_needed = all.any(|always| always.invariant.needs_audit(of));
        let is_added = of.is_some_and(|of| self.scenario.clients.iter().all(|it| it.name != of));
        let limit = of.map_or(API_AUDIT_TIMEOUT, |_| APPLICATION_AUDIT_TIMEOUT);
        let end = self.recorder.now() + limit * slowness();
        loop {
            match self.backend.audit(of).await {
                Err(unknown)
                    if (is_needed || is_added && unknown.obstacle == Obstacle::Cluster)
                        && self.recorder.now() < end =>
                {
                    span.progress(unknown.reason);
                }
                audited => return audited,
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The result of an invariant, and the failure that follows from it.
    fn result(
        &self,
        index: usize,
        closing: &FinalState,
        unread: &AuditErrors<'_>,
    ) -> (InvariantResult, Option<Failure>) {
        let watched = &self.invariants[index];
        let history = self.monitor.history();
        let limit = self.threshold(watched, &history, closing.window);
        let mut result = match &closing.trackers[index] {
            Some(tracker) => coverage_of_check(watched, tracker, closing.window),
            None => InvariantResult {
                excluded: limit.excluded(),
                unobserved: limit.longest_silence(),
                ..InvariantResult::default()
            },
        };
        let mut breach = watched.breach.get().cloned();
        if let Some(number) = limit.measure() {
            result.measurement = Some(number.measurement);
            breach = number.violation.map(Breach::False).or(breach);
        }
        let breach = breach.or_else(|| {
            let cut_short = (!has_verdict(&closing.ended))
                .then(|| Unknown::new(Obstacle::Quorate, "the run ended early"));
            let unread = unread
                .iter()
                .find(|(of, _)| watched.always.invariant.needs_audit(**of));
            cut_short
                .or(unread.map(|(_, unknown)| unknown.clone()))
                .or(closing.missing[index].clone())
                .or(limit.was_observed().err())
                .map(Breach::Unobserved)
        });
        let failure = match breach {
            None => {
                result.outcome = InvariantOutcome::Held;
                None
            }
            Some(Breach::False(violation)) => {
                self.note_breach(watched, Breach::False(violation.clone()));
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

/// Whether a run whose steps have ended like this says anything about the cluster.
fn has_verdict(ended: &Result<()>) -> bool {
    !matches!(ended, Err(Failure::Error(_) | Failure::Interrupted))
}

/// What was left out of a check, and for how long nobody could tell.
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
        excluded: Vec::from_iter(start_up.map(|it| Exclusion {
            machine: None,
            why: it.why(),
            duration,
        })),
        unobserved: tracker.unobserved,
        ..InvariantResult::default()
    }
}

/// The rank of an invariant that has not held. `is_first` says whether it has ended the steps.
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
