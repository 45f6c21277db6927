//! Errors that say how to fix them. Mistakes in files also have a line and a column: see
//! `Problems` in the engine.

use std::fmt::Display;

/// Any error, where nobody needs to tell one kind from another.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Something that the user can fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}\n  fix: {fix}")]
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
}

impl From<Problem> for String {
    fn from(problem: Problem) -> Self {
        problem.to_string()
    }
}
