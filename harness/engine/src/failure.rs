//! The engine's error type. [`Failure`] distinguishes a misbehaving cluster (verdict `failed`) from
//! a problem with Quorate or its host (verdict `error`).

use std::any::Any;
use std::fmt::Display;
use std::time::Duration;

use quorate_model::event::{Event, EventKind, Verdict};
use quorate_model::gap::{self, Accepted, Gap};
use quorate_model::problem::Problem;
use quorate_model::record::{Recorder, Span};
use quorate_model::{ErrorKind, Mismatch, Obstacle, Symptom, SymptomKind, Unknown};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_util::sync::CancellationToken;

/// The result of a run, or of one of its phases or steps.
pub type Result<T, E = Failure> = std::result::Result<T, E>;

/// The reason that a run did not pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// A step or the final health check failed because of the cluster.
    Step(Mismatch),
    /// The cluster violated an invariant or prevented its evaluation. Not tied to a step.
    Invariant(Mismatch),
    /// The cluster or its workload was unhealthy before the first step. The verdict is `error`,
    /// because nothing has been tested yet.
    InitiallyUnhealthy(Mismatch),
    /// Quorate or its host failed, or there were too few observations for a verdict.
    Error(ErrorKind, String),
    /// The user stopped the run.
    Interrupted,
}

impl Failure {
    /// Returns the verdict of a run that ends with this failure.
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::Step(_) | Self::Invariant(_) => Verdict::Failed,
            Self::InitiallyUnhealthy(_) | Self::Error(..) => Verdict::Error,
            Self::Interrupted => Verdict::Interrupted,
        }
    }

    /// Returns the reason that reports show next to the verdict.
    pub fn reason(&self) -> String {
        match self {
            Self::Step(mismatch)
            | Self::Invariant(mismatch)
            | Self::InitiallyUnhealthy(mismatch) => mismatch.reason.clone(),
            Self::Error(_, reason) => reason.clone(),
            Self::Interrupted => "the run was interrupted".to_owned(),
        }
    }

    /// Returns the symptom, if the cluster caused the failure.
    pub fn symptom(&self) -> Option<&Symptom> {
        match self {
            Self::Step(mismatch)
            | Self::Invariant(mismatch)
            | Self::InitiallyUnhealthy(mismatch) => Some(&mismatch.symptom),
            Self::Error(..) | Self::Interrupted => None,
        }
    }

    /// Returns the kind of error, if the verdict is `error`.
    pub fn error_kind(&self) -> Option<ErrorKind> {
        match self {
            Self::InitiallyUnhealthy(_) => Some(ErrorKind::Unhealthy),
            Self::Error(kind, _) => Some(*kind),
            Self::Step(_) | Self::Invariant(_) | Self::Interrupted => None,
        }
    }

    /// Extends the symptom of a [`Failure::Step`]. Other variants are returned unchanged.
    #[must_use]
    pub fn with_symptom(self, symptom: impl Into<Symptom>) -> Self {
        match self {
            Self::Step(mismatch) => Self::Step(mismatch.with(symptom)),
            other => other,
        }
    }

    /// Rewrites the reason, typically to add context. Violations and interrupts are returned
    /// unchanged, because they are unrelated to the operation that they aborted.
    pub fn map_reason(self, reason: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Step(failed) => Self::Step(failed.map(reason)),
            Self::InitiallyUnhealthy(unhealthy) => Self::InitiallyUnhealthy(unhealthy.map(reason)),
            Self::Error(kind, error) => Self::Error(kind, reason(error)),
            Self::Invariant(_) | Self::Interrupted => self,
        }
    }
}

/// Builds the failure for a result that stayed unknown, prefixing the reason with `problem`. The
/// verdict is `failed` if the cluster prevented the observation, and `error` otherwise.
pub fn unobserved(
    problem: &str,
    Unknown {
        obstacle, reason, ..
    }: Unknown,
) -> Failure {
    let reason = format!("{problem}: {reason}");
    match obstacle {
        Obstacle::Cluster => cluster_failure(SymptomKind::Unobservable, reason),
        Obstacle::TooEarly => Failure::Error(ErrorKind::TooEarly, reason),
        Obstacle::Quorate => Failure::Error(ErrorKind::Unobserved, reason),
    }
}

/// Builds a [`Failure::Step`], which blames the cluster.
pub fn cluster_failure(symptom: impl Into<Symptom>, reason: impl Display) -> Failure {
    Failure::Step(Mismatch::new(reason.to_string()).with(symptom))
}

/// Builds a [`Failure::Error`], which blames Quorate or its host.
pub fn run_error(error: impl Display) -> Failure {
    Failure::Error(ErrorKind::Other, error.to_string())
}

/// Like [`run_error`], but returns [`Failure::Interrupted`] if `cancel` has fired, because
/// cancellation routinely causes errors.
pub fn stopped(error: &impl Display, cancel: &CancellationToken) -> Failure {
    if cancel.is_cancelled() {
        Failure::Interrupted
    } else {
        run_error(error)
    }
}

/// Converts a panic payload to a [`Failure::Error`].
pub fn bug(panic: &(dyn Any + Send)) -> Failure {
    let message = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or(panic.downcast_ref::<&str>().copied());
    run_error(Problem::new(
        format!(
            "bug in Quorate: {}",
            message.unwrap_or("panic without a message")
        ),
        "please report this bug",
    ))
}

/// Fails if any of `gaps` is open.
pub fn require_covered(gaps: &[Gap]) -> Result<()> {
    gap::explain(gaps).map_or(Ok(()), |reason| Err(Failure::Error(ErrorKind::Gap, reason)))
}

/// Records the gaps that only the whole log shows, and then the `run-ended` event. `waivers` are the
/// scenario's own. `log` must have followed `recorder` since before the plan was recorded.
pub fn record_end(
    ended: Result<()>,
    waivers: &Accepted,
    recorder: &Recorder,
    mut log: UnboundedReceiver<Event>,
) {
    let mut events = Vec::from_iter(std::iter::from_fn(|| log.try_recv().ok()));
    for gap in quorate_cells::unlisted_gaps(&events) {
        recorder.gap(gap);
    }
    // Only a run that passed has met all of its gaps.
    if ended.is_ok()
        && events
            .iter()
            .any(|it| matches!(it.kind, EventKind::Measured(_)))
        && let Some(message) = waivers.unmatched_note(&recorder.gaps())
    {
        recorder.record(EventKind::Caveat { message });
    }
    events.extend(std::iter::from_fn(|| log.try_recv().ok()));
    let setback = ended.err().map(|failure| quorate_cells::Setback {
        verdict: failure.verdict(),
        reason: failure.reason(),
        symptom: failure.symptom().cloned(),
        error: failure.error_kind(),
    });
    recorder.record(quorate_cells::decide(&events, setback));
}

/// Ends `span` with the verdict of `result`, and returns `result`.
pub fn end_span<T>(span: &Span, result: Result<T>) -> Result<T> {
    match &result {
        Ok(_) => span.end(Verdict::Passed, None),
        Err(failure) => span.end(failure.verdict(), Some(failure.reason())),
    }
    result
}

/// Awaits `work`, failing if `cancel` fires or `limit` elapses. The timeout error includes the
/// latest progress message of `span`.
pub async fn with_timeout<T>(
    limit: Duration,
    span: &Span,
    cancel: &CancellationToken,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    match cancel
        .run_until_cancelled(tokio::time::timeout(limit, work))
        .await
    {
        Some(done) => {
            done.unwrap_or_else(|_| Err(Failure::Error(ErrorKind::Timeout, span.overdue(limit))))
        }
        None => Err(Failure::Interrupted),
    }
}
