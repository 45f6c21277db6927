//! Errors of programs, with the last lines of their output.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

/// Why a program failed.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// It could not be started.
    #[error("cannot start {program}: {source}")]
    Start {
        /// The name of the program.
        program: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// It ended with an error.
    #[error("`{command}` failed ({status}){}", tail_of(.tail, .log))]
    Status {
        /// The command line.
        command: String,
        /// How the program ended.
        status: ExitStatus,
        /// The last lines of its output.
        tail: Vec<String>,
        /// The file with its full output.
        log: Option<PathBuf>,
    },
    /// It took too long and was stopped.
    #[error("`{command}` did not finish within {deadline:?}{}", tail_of(.tail, .log))]
    Deadline {
        /// The command line.
        command: String,
        /// How long it was allowed to take.
        deadline: Duration,
        /// The last lines of its output.
        tail: Vec<String>,
        /// The file with its full output.
        log: Option<PathBuf>,
    },
    /// It was stopped because the run was interrupted.
    #[error("`{command}` was interrupted")]
    Cancelled {
        /// The command line.
        command: String,
    },
    /// Its output could not be read or written.
    #[error("cannot save the output of `{command}`: {}", quorate_model::paths::explain(.source))]
    Output {
        /// The command line.
        command: String,
        /// The system's error.
        source: std::io::Error,
    },
}

impl ProcessError {
    /// Whether it was stopped because the run was interrupted.
    pub fn is_cancelled(&self) -> bool {
        matches!(self, Self::Cancelled { .. })
    }

    /// The last lines of its output.
    pub fn tail(&self) -> &[String] {
        match self {
            Self::Status { tail, .. } | Self::Deadline { tail, .. } => tail,
            _ => &[],
        }
    }

    /// Whether the last lines of its output contain a text.
    pub fn mentions(&self, text: &str) -> bool {
        self.tail().iter().any(|line| line.contains(text))
    }
}

fn tail_of(tail: &[String], log: &Option<PathBuf>) -> String {
    let colon = if tail.is_empty() { "" } else { ":" };
    let lines: String = tail.iter().map(|line| format!("\n    {line}")).collect();
    let log = log
        .as_ref()
        .map(|log| format!("\n    (full output: {})", log.display()));
    format!("{colon}{lines}{}", log.unwrap_or_default())
}
