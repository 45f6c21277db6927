//! Errors that suggest a fix. For errors at a position in a file, see `quorate_syntax::Problems`.

use std::fmt::Display;

/// A boxed error, for callers that do not need to distinguish between kinds.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Separates a problem from its fix. [`Problem::parse`] depends on this exact text.
const FIX: &str = "\n  fix: ";

/// An error that the user can fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}{fix}", FIX)]
pub struct Problem {
    /// A description of the error, including its cause.
    pub message: String,
    /// The suggested fix.
    pub fix: String,
}

impl Problem {
    /// Creates a problem. Both arguments should start in lowercase and have no final period.
    pub fn new(what: impl Display, fix: impl Display) -> Self {
        Self {
            message: what.to_string(),
            fix: fix.to_string(),
        }
    }

    /// Parses the output of `to_string`. Returns `None` if the message has no fix.
    pub fn parse(message: &str) -> Option<Self> {
        message
            .split_once(FIX)
            .map(|(what, fix)| Self::new(what, fix))
    }
}

impl From<Problem> for String {
    fn from(problem: Problem) -> Self {
        problem.to_string()
    }
}
