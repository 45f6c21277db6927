//! Errors that say how to fix them. Mistakes in files also have a line and a column: see
//! `Problems` in the engine.

use std::fmt::Display;

/// Any error, where nobody needs to tell one kind from another.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Separates a problem from its fix.
const FIX: &str = "\n  fix: ";

/// Something that the user can fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}{}{fix}", FIX)]
pub struct Problem {
    /// What is wrong, including the error that caused it.
    pub what: String,
    /// What to do about it.
    pub fix: String,
}

impl Problem {
    /// A problem and its fix, both as lowercase fragments.
    pub fn new(what: impl Display, fix: impl Display) -> Self {
        Self {
            what: what.to_string(),
            fix: fix.to_string(),
        }
    }

    /// The inverse of `to_string`. `None` if the message has no fix.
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
