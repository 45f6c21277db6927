//! What Quorate finds on a host: one finding for each part, with a fix if something is wrong.
//!
//! `quorate doctor` prints all findings. `quorate run` refuses to start because of the same ones.

use std::fmt;

use quorate_model::problem::Problem;
use quorate_remote::error::MachineError;

use crate::artifact::ArtifactError;

/// The state of one part of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// It works.
    Ok,
    /// It works, but slowly or not for every scenario.
    Limited,
    /// It is not installed.
    Missing,
    /// It is too old.
    TooOld,
    /// It conflicts with something else on the host.
    Conflict,
    /// It is installed but does not work.
    Unusable,
}

/// What was found about one part of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The part, for example a tool or a kernel module.
    pub part: String,
    /// Its state.
    pub status: Status,
    /// What was found.
    pub found: String,
    /// How to fix it. Missing only if nothing is wrong.
    pub fix: Option<String>,
}

impl Finding {
    /// A part that works.
    pub(super) fn ok(part: &str, found: impl Into<String>) -> Self {
        Self {
            part: part.to_owned(),
            status: Status::Ok,
            found: found.into(),
            fix: None,
        }
    }

    /// A part with a problem.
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

    /// An error that keeps a run from choosing its Kubernetes.
    pub fn downloads(error: &ArtifactError) -> Self {
        let message = error.to_string();
        let Problem { what, fix } =
            Problem::parse(&message).unwrap_or_else(|| Problem::new(&message, "try again"));
        Self::new("downloads", Status::Unusable, what, fix)
    }

    /// Whether no machine can be created until this is fixed.
    pub fn blocks(&self) -> bool {
        !matches!(self.status, Status::Ok | Status::Limited)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.fix {
            Some(fix) => Problem::new(&self.found, fix).fmt(f),
            None => f.write_str(&self.found),
        }
    }
}

/// Fails if one of the findings blocks a run.
pub(super) fn refuse_blocking(findings: &[Finding]) -> Result<(), MachineError> {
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
