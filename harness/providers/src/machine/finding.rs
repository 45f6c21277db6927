//! The result of a single host check, with a fix if the check found a problem.
//!
//! `quorate doctor` prints every finding. `quorate run` refuses to start if any is blocking.

use std::fmt;

use quorate_model::problem::Problem;
use quorate_remote::error::MachineError;

use crate::artifact::ArtifactError;

/// The status of one host requirement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// Fully working.
    Ok,
    /// Usable, but slow or unable to run some scenarios.
    Limited,
    /// Not installed.
    Missing,
    /// Installed, but older than the minimum version.
    TooOld,
    /// In conflict with something else on the host.
    Conflict,
    /// Installed, but not working.
    Unusable,
}

/// The result of checking one host requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostCheck {
    /// The subject of the check, such as a tool or kernel module.
    pub part: String,
    /// The outcome of the check.
    pub status: Status,
    /// The observed state, such as `Docker 28.5.2`.
    pub found: String,
    /// How to fix the problem. `None` only if the status is [`Status::Ok`].
    pub fix: Option<String>,
}

impl HostCheck {
    /// Creates a finding for a successful check.
    pub(super) fn ok(part: &str, found: impl Into<String>) -> Self {
        Self {
            part: part.to_owned(),
            status: Status::Ok,
            found: found.into(),
            fix: None,
        }
    }

    /// Creates a finding for a problem.
    pub(super) fn new(
        part: &str,
        status: Status,
        found: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self {
            part: part.to_owned(),
            status,
            found: found.into(),
            fix: Some(fix.into()),
        }
    }

    /// Creates a blocking finding from a failure to determine the default Kubernetes version.
    pub fn downloads(error: &ArtifactError) -> Self {
        let message = error.to_string();
        let Problem { message: what, fix } =
            Problem::parse(&message).unwrap_or_else(|| Problem::new(&message, "try again"));
        Self::new("downloads", Status::Unusable, what, fix)
    }

    /// Whether this finding prevents machines from being created.
    pub fn blocks(&self) -> bool {
        !matches!(self.status, Status::Ok | Status::Limited)
    }
}

impl fmt::Display for HostCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.fix {
            Some(fix) => Problem::new(&self.found, fix).fmt(f),
            None => f.write_str(&self.found),
        }
    }
}

/// Returns an error that lists all blocking findings, if there are any.
pub(super) fn fail_if_blocking(findings: &[HostCheck]) -> Result<(), MachineError> {
    let blocking: Vec<String> = findings
        .iter()
        .filter(|finding| finding.blocks())
        .map(ToString::to_string)
        .collect();
    if blocking.is_empty() {
        Ok(())
    } else {
        Err(MachineError(blocking.join("\n")))
    }
}
