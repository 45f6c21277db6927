//! The combined result of several runs.

use std::cmp::Reverse;
use std::path::PathBuf;

use quorate_model::comparison::Comparison;
use quorate_model::event::Verdict;

use super::Finished;

/// The exit code if all runs passed, but are worse than the baseline allows.
pub const REGRESSED: u8 = 3;

/// The combined result of the runs of one command or test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Conclusion {
    /// All runs have passed, or have reproduced their known failure.
    Passed,
    /// All runs have passed, but are worse than the baseline allows.
    Regressed,
    /// A run has not passed. This is the worst one.
    NotPassed {
        /// The verdict that it counts as.
        verdict: Verdict,
        /// The reason for that.
        reason: String,
        /// Its directory.
        directory: PathBuf,
    },
}

impl Conclusion {
    /// The conclusion from these runs, and from their comparisons with baselines.
    pub fn of<'a>(
        runs: impl IntoIterator<Item = &'a Finished>,
        comparisons: &[Comparison],
    ) -> Self {
        // Of equally bad runs, this picks the first.
        let worst = runs
            .into_iter()
            .min_by_key(|run| Reverse(run.summary.effective_verdict().exit_code()));
        let mismatches = Vec::from_iter(comparisons.iter().filter_map(Comparison::mismatch));
        match worst {
            Some(run) if run.summary.effective_verdict() != Verdict::Passed => Self::NotPassed {
                verdict: run.summary.effective_verdict(),
                reason: run.summary.effective_reason(),
                directory: run.directory.clone(),
            },
            _ if comparisons.iter().any(Comparison::regressed) => Self::Regressed,
            Some(run) if !mismatches.is_empty() => Self::NotPassed {
                verdict: Verdict::Error,
                reason: mismatches.join("; "),
                directory: run.directory.clone(),
            },
            _ => Self::Passed,
        }
    }

    /// The exit code of `quorate run`.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Passed => Verdict::Passed.exit_code(),
            Self::Regressed => REGRESSED,
            Self::NotPassed { verdict, .. } => verdict.exit_code(),
        }
    }
}
