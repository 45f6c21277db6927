//! What a Rust test says to the engine while it runs, and what it gets back.

use std::panic::Location;
use std::time::Duration;

use quorate_model::MachineName;
use tokio::sync::{oneshot, watch};

use crate::scenario::Written;

/// What a test asks of the engine. If a step does not pass, the run ends without a reply.
#[derive(Debug)]
pub enum TestRequest {
    /// Takes a step that a scenario file could have.
    Take {
        /// The step.
        step: Written,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<PassedStep>,
    },
    /// Reverts the fault of an earlier step.
    Revert {
        /// The index of that step.
        of: usize,
        /// The code that asks for it.
        at: &'static Location<'static>,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<PassedStep>,
    },
    /// Follows a step that consists of the test's own code.
    Custom {
        /// The step.
        step: CustomStep,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<PassedStep>,
    },
    /// The test has succeeded, and takes no more steps.
    Pass,
    /// The test's code has failed outside of a step.
    Fail {
        /// Why it has failed.
        reason: String,
        /// Where it has failed.
        at: Line,
    },
}

/// A step that consists of the test's own code.
#[derive(Debug)]
pub struct CustomStep {
    /// What the step shows.
    pub title: String,
    /// The time limit.
    pub within: Duration,
    /// The code of the step.
    pub at: Line,
    /// The link to the open bug that makes it fail.
    pub known_failure: Option<String>,
    /// What is still missing.
    pub progress: watch::Receiver<String>,
    /// Whether the code has succeeded, or why not.
    pub ended: oneshot::Receiver<Result<(), String>>,
}

/// A step that has passed.
#[derive(Debug)]
pub struct PassedStep {
    /// Its index, from 0.
    pub index: usize,
    /// The machines that it has acted on, if it is a fault.
    pub machines: Vec<MachineName>,
}

/// A line of code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// The file, as the compiler names it.
    pub file: String,
    /// The number of the line, from 1.
    pub number: u32,
}

impl From<&Location<'_>> for Line {
    fn from(at: &Location<'_>) -> Self {
        Self {
            file: at.file().to_owned(),
            number: at.line(),
        }
    }
}
