//! Why a run did not pass. A cluster that misbehaved is never confused with a harness that could
//! not do its job.

use std::any::Any;
use std::fmt::Display;
use std::time::Duration;

use quorate_model::event::{EventKind, Verdict};
use quorate_model::problem::Problem;
use quorate_model::record::Span;
use quorate_model::{Mismatch, Obstacle, Symptom, SymptomKind, Unknown};
use tokio_util::sync::CancellationToken;

/// The result of a part of a run.
pub type Result<T, E = Failure> = std::result::Result<T, E>;

/// Why a run did not pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The cluster misbehaved.
    Failed(Mismatch),
    /// The cluster violated an invariant or hid its evidence, whichever step was under way.
    Violated(Mismatch),
    /// The cluster or its workload was not ready for the first step. The run is broken, because the
    /// scenario has not done anything yet.
    Unhealthy(Mismatch),
    /// Quorate or its host could not do its job.
    Error(String),
    /// The user stopped the run.
    Interrupted,
}

impl Failure {
    /// The verdict of a run that ends this way.
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::Failed(_) | Self::Violated(_) => Verdict::Failed,
            Self::Unhealthy(_) | Self::Error(_) => Verdict::Error,
            Self::Interrupted => Verdict::Interrupted,
        }
    }

    /// The reason for the verdict, as reports show it.
    pub fn reason(&self) -> String {
        match self {
            Self::Failed(mismatch) | Self::Violated(mismatch) | Self::Unhealthy(mismatch) => {
                mismatch.reason.clone()
            }
            Self::Error(reason) => reason.clone(),
            Self::Interrupted => "the run was interrupted".to_owned(),
        }
    }

    /// The symptom, if the cluster is the cause.
    pub fn symptom(&self) -> Option<&Symptom> {
        match self {
            Self::Failed(mismatch) | Self::Violated(mismatch) | Self::Unhealthy(mismatch) => {
                Some(&mismatch.symptom)
            }
            Self::Error(_) | Self::Interrupted => None,
        }
    }

    /// Adds to the symptom, if the cluster has failed the work that this failure ended.
    #[must_use]
    pub fn with(self, symptom: impl Into<Symptom>) -> Self {
        match self {
            Self::Failed(mismatch) => Self::Failed(mismatch.with(symptom)),
            other => other,
        }
    }

    /// Adds to the reason, unless the failure has nothing to do with the work that it ended.
    pub fn map(self, reason: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Failed(failed) => Self::Failed(failed.map(reason)),
            Self::Unhealthy(unhealthy) => Self::Unhealthy(unhealthy.map(reason)),
            Self::Error(error) => Self::Error(reason(error)),
            Self::Violated(_) | Self::Interrupted => self,
        }
    }
}

/// The failure when nobody could look for too long. The run has failed only if the cluster is why.
pub fn unobserved(
    problem: &str,
    Unknown {
        obstacle, reason, ..
    }: Unknown,
) -> Failure {
    let reason = format!("{problem}: {reason}");
    match obstacle {
        Obstacle::Cluster => failed(SymptomKind::Unobservable, reason),
        Obstacle::TooEarly | Obstacle::Quorate => Failure::Error(reason),
    }
}

/// A failure of the cluster.
pub fn failed(symptom: impl Into<Symptom>, reason: impl Display) -> Failure {
    Failure::Failed(Mismatch::new(reason.to_string()).with(symptom))
}

/// Turns an error of Quorate or its host into a failure.
pub fn run_error(error: impl Display) -> Failure {
    Failure::Error(error.to_string())
}

/// Like [`run_error`], but [`Failure::Interrupted`] if the run was interrupted, because errors are
/// expected then.
pub fn stopped(error: &impl Display, cancel: &CancellationToken) -> Failure {
    if cancel.is_cancelled() {
        Failure::Interrupted
    } else {
        run_error(error)
    }
}

/// Turns a panic into a failure.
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
        "please report it",
    ))
}

/// The event that ends a run with this result.
pub fn last_event(ended: Result<()>) -> EventKind {
    match ended {
        Ok(()) => EventKind::RunEnded {
            verdict: Verdict::Passed,
            reason: "all checks passed".to_owned(),
            symptom: None,
        },
        Err(failure) => EventKind::RunEnded {
            verdict: failure.verdict(),
            reason: failure.reason(),
            symptom: failure.symptom().cloned(),
        },
    }
}

/// Ends a span with the result of its work, and returns the result.
pub fn end<T>(span: &Span, result: Result<T>) -> Result<T> {
    match &result {
        Ok(_) => span.end(Verdict::Passed, None),
        Err(failure) => span.end(failure.verdict(), Some(failure.reason())),
    }
    result
}

/// Awaits the work of a span, which must be done within a limit, unless the run is interrupted.
pub async fn within<T>(
    limit: Duration,
    span: &Span,
    cancel: &CancellationToken,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    match cancel
        .run_until_cancelled(tokio::time::timeout(limit, work))
        .await
    {
        Some(done) => done.unwrap_or_else(|_| Err(Failure::Error(span.overdue(limit)))),
        None => Err(Failure::Interrupted),
    }
}
