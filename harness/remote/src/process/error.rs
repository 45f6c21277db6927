//! The error type for failed commands, which includes the last lines of their output.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

/// An error that occurred while running a command.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The process could not be started.
    #[error("cannot start {program}: {source}")]
    Start {
        /// The name of the program.
        program: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The process exited unsuccessfully.
    #[error("`{command}` failed ({status}){}", tail_of(.tail, .log))]
    Status {
        /// The command line.
        command: String,
        /// The exit status.
        status: ExitStatus,
        /// The last lines of output.
        tail: Vec<String>,
        /// The file that holds the full output, if any.
        log: Option<PathBuf>,
    },
    /// The process timed out and was terminated.
    #[error("`{command}` did not finish within {deadline:?}{}", tail_of(.tail, .log))]
    Deadline {
        /// The command line.
        command: String,
        /// The timeout that was exceeded.
        deadline: Duration,
        /// The last lines of output.
        tail: Vec<String>,
        /// The file that holds the full output, if any.
        log: Option<PathBuf>,
    },
    /// The process was terminated because the run was interrupted.
    #[error("`{command}` was interrupted")]
    Cancelled {
        /// The command line.
        command: String,
    },
    /// The process's output could not be read or saved.
    #[error("cannot save the output of `{command}`: {}", quorate_model::paths::explain(.source))]
    Output {
        /// The command line.
        command: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

impl ProcessError {
    /// Returns true if the process was terminated because the run was interrupted.
    pub fn is_cancelled(&self) -> bool {
        matches!(self, Self::Cancelled { .. })
    }

    /// Returns the last lines of output. Empty unless the process failed or timed out.
    pub fn tail(&self) -> &[String] {
        match self {
            Self::Status { tail, .. } | Self::Deadline { tail, .. } => tail,
            _ => &[],
        }
    }

    /// Returns true if any of the last lines of output contains `text`.
    pub fn mentions(&self, text: &str) -> bool {
        self.tail().iter().any(|line| line.contains(text))
    }

    /// Returns whether the end of the output contains one of `texts`.
    pub fn mentions_any(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.mentions(text))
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
