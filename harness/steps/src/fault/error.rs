//! Why work on a fault failed.

use jiff::Timestamp;
use quorate_model::SymptomKind;
use quorate_remote::error::MachineError;

/// Why a fault could not be injected or reverted. All but [`Self::Blocked`] break a run: nothing is
/// known about the cluster.
#[derive(Debug, thiserror::Error)]
pub enum FaultError {
    /// The machine or its provider refused.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The fault was refused before it changed anything.
    #[error("{0}")]
    Refused(String),
    /// The fault was no longer there when it was reverted: something else has ended it. The machine
    /// is as it was.
    #[error("{0}")]
    Gone(String),
    /// Something else had ended a part of it, and Quorate has reverted the rest.
    #[error("{0}")]
    PartlyGone(String),
    /// It has ended, but nobody knows whether Quorate or something else has ended it.
    #[error("{0}")]
    Unverified(String),
    /// It was reverted, but its effect is not proven.
    #[error("{0}")]
    Missed(String),
    /// The fault has begun, but the cluster does not react as the step expects. For example, pods
    /// do not leave. The run has failed.
    #[error("{reason}")]
    Blocked {
        /// The wall clock just before it began.
        begun: Timestamp,
        /// The kind of failure, for the diagnosis.
        symptom: SymptomKind,
        /// The description of the failure.
        reason: String,
    },
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

impl FaultError {
    /// Marks an error that happened before the fault changed anything, so that the fault is not
    /// reverted.
    pub(super) fn refused(self) -> Self {
        Self::Refused(self.to_string())
    }

    /// Marks an error that happened after the fault changed something, so that the fault is
    /// reverted.
    pub(super) fn partially_applied(self) -> Self {
        Self::Other(self.to_string())
    }
}

/// The result of work on a fault.
pub(super) type Result<T, E = FaultError> = std::result::Result<T, E>;
