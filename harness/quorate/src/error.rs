//! Why a test did not pass.

use std::fmt;
use std::panic::Location;
use std::path::{Path, PathBuf};

use quorate_engine::{Line, TestRequest};
use quorate_model::event::Verdict;

/// The result of a test, or of a part of it.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Why a test did not pass.
///
/// `?` turns any other error into this one, and notes the line for the report. Like
/// `anyhow::Error`, it therefore cannot implement [`std::error::Error`] itself.
///
/// ```
/// fn replicas(text: &str) -> quorate::Result<u32> {
///     Ok(text.parse()?)
/// }
/// let error = replicas("two").unwrap_err();
/// assert_eq!(error.verdict(), quorate::Verdict::Failed);
/// ```
pub struct Error(Box<Details>);

struct Details {
    verdict: Verdict,
    reason: String,
    /// Where the test's code has failed.
    at: Option<Line>,
    report: Option<PathBuf>,
}

impl Error {
    /// The verdict. It is never [`Verdict::Passed`].
    ///
    /// An error or a panic of the test's own code counts as [`Verdict::Failed`].
    pub fn verdict(&self) -> Verdict {
        self.0.verdict
    }

    /// What went wrong, and in which step.
    pub fn reason(&self) -> &str {
        &self.0.reason
    }

    /// The report for browsers, if the run has begun. Its directory has the events and the logs.
    pub fn report(&self) -> Option<&Path> {
        self.0.report.as_deref()
    }

    pub(crate) fn new(verdict: Verdict, reason: impl fmt::Display) -> Self {
        Self(Box::new(Details {
            verdict,
            reason: quorate_model::secret::mask(&reason.to_string()),
            at: None,
            report: None,
        }))
    }

    /// Quorate or its host could not do its job.
    pub(crate) fn run_error(reason: impl fmt::Display) -> Self {
        Self::new(Verdict::Error, reason)
    }

    pub(crate) fn with_report(mut self, report: PathBuf) -> Self {
        self.0.report = report.is_file().then_some(report);
        self
    }

    pub(crate) fn at(mut self, line: Line) -> Self {
        self.0.at = Some(line);
        self
    }

    /// What the engine must know about this error of the test's code. `code` is where that begins.
    pub(crate) fn into_request(self, code: &Location<'_>) -> TestRequest {
        TestRequest::Fail {
            reason: self.0.reason,
            at: self.0.at.unwrap_or_else(|| code.into()),
        }
    }

    #[cfg(test)]
    pub(crate) fn line(&self) -> Option<(&str, u32)> {
        self.0.at.as_ref().map(|at| (at.file.as_str(), at.number))
    }
}

impl<E: Into<Box<dyn std::error::Error + Send + Sync>>> From<E> for Error {
    #[track_caller]
    fn from(error: E) -> Self {
        let error = error.into();
        let at = Location::caller();
        let mut reason = format!("error at {at}: {error}");
        let mut source = error.source();
        while let Some(cause) = source {
            // Many errors repeat their source.
            if !reason.contains(&cause.to_string()) {
                reason = format!("{reason}: {cause}");
            }
            source = cause.source();
        }
        Self::new(Verdict::Failed, reason).at(at.into())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.verdict(), self.reason())?;
        match self.report() {
            Some(report) => write!(f, "\nreport: {}", report.display()),
            None => Ok(()),
        }
    }
}

/// The same as `Display`, because this is what a test prints when it returns the error.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_mark_notes_its_line() {
        let parse = || -> Result<u32> { Ok("two".parse()?) };
        let line = line!() - 1;
        let error = parse().unwrap_err();
        assert_eq!(error.line(), Some((file!(), line)));

        assert!(
            error.reason().ends_with(": invalid digit found in string"),
            "{error}"
        );
    }
}
