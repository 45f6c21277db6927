//! The error type for injecting and reverting faults.

use jiff::Timestamp;
use quorate_model::SymptomKind;
use quorate_remote::error::MachineError;

/// An error while injecting or reverting a fault.
///
/// [`Self::Blocked`] is the cluster's fault and fails the run. The other variants say nothing about
/// the cluster, so they lead to the verdict `error`.
#[derive(Debug, thiserror::Error)]
pub enum FaultError {
    /// An operation on the machine or its provider failed.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The fault was refused before it changed anything.
    #[error("{0}")]
    Refused(String),
    /// The fault had already ended when Quorate tried to revert it. The machine is in its original
    /// state.
    #[error("{0}")]
    Gone(String),
    /// Part of the fault had already ended, and Quorate reverted the rest.
    #[error("{0}")]
    PartlyGone(String),
    /// The fault is no longer active, but it is unknown whether it lasted until the revert.
    #[error("{0}")]
    Unverified(String),
    /// The fault was reverted, but had no observable effect. For example, it dropped no packets.
    #[error("{0}")]
    Missed(String),
    /// The fault started, but the cluster did not react as the step requires. For example, pods
    /// were not evicted.
    #[error("{reason}")]
    Blocked {
        /// The wall-clock time just before the fault started.
        begun: Timestamp,
        /// The kind of failure, for the diagnosis.
        symptom: SymptomKind,
        /// The description of the failure.
        reason: String,
    },
    /// Any other error. The fault may be partially applied.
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

/// The result of injecting or reverting a fault.
pub(super) type Result<T, E = FaultError> = std::result::Result<T, E>;
