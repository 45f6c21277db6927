//! Combines the verdicts of several runs into one result and exit code.

use std::cmp::Reverse;
use std::path::PathBuf;

use quorate_model::comparison::Comparison;
use quorate_model::event::Verdict;

use super::Finished;

/// The exit code when all runs passed, but regressed from the baseline.
pub const REGRESSED: u8 = 3;

/// The combined result of the runs of one command or test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Conclusion {
    /// All runs passed or reproduced their known failure.
    Passed,
    /// All runs passed, but regressed from the baseline.
    Regressed,
    /// At least one run did not pass. The fields describe the worst run.
    NotPassed {
        /// The effective verdict, after accounting for known failures.
        verdict: Verdict,
        /// The reason for the verdict.
        reason: String,
        /// The run's directory.
        directory: PathBuf,
    },
}

impl Conclusion {
    /// Combines finished runs and their baseline comparisons.
    pub fn of<'a>(
        runs: impl IntoIterator<Item = &'a Finished>,
        comparisons: &[Comparison],
    ) -> Self {
        // On a tie, this picks the first run.
        let worst = runs
            .into_iter()
            .min_by_key(|run| Reverse(run.summary.effective_verdict().exit_code()));
        let mismatches: Vec<_> = comparisons
            .iter()
            .filter_map(Comparison::mismatch)
            .collect();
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

    /// Returns the exit code for `quorate run`.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Passed => Verdict::Passed.exit_code(),
            Self::Regressed => REGRESSED,
            Self::NotPassed { verdict, .. } => verdict.exit_code(),
        }
    }
}
