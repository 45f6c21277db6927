//! The error type for operations on machines.

use std::fmt::Display;

use quorate_model::problem::Problem;
use tokio_util::sync::CancellationToken;

use crate::process::ProcessError;

/// A failed operation on a machine or its provider. Holds the message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MachineError(pub String);

impl MachineError {
    /// Creates an error that suggests a fix.
    pub fn new(problem: impl Display, fix: impl Display) -> Self {
        Problem::new(problem, fix).into()
    }
}

impl From<ProcessError> for MachineError {
    fn from(error: ProcessError) -> Self {
        Self(error.to_string())
    }
}

impl From<Problem> for MachineError {
    fn from(problem: Problem) -> Self {
        Self(problem.into())
    }
}

/// Runs `work` until it completes or `cancel` fires. On cancellation, `work` is dropped, which
/// terminates its processes, and an error is returned.
pub async fn interruptible<T>(
    cancel: &CancellationToken,
    work: impl Future<Output = Result<T, MachineError>>,
) -> Result<T, MachineError> {
    cancel
        .run_until_cancelled(work)
        .await
        .unwrap_or_else(|| Err(MachineError("interrupted".to_owned())))
}

/// Returns a `map_err` adapter that formats an error as `cannot ACTION: ERROR`.
pub fn cannot<E: Display>(action: impl Display) -> impl FnOnce(E) -> MachineError {
    move |error| MachineError(format!("cannot {action}: {error}"))
}
