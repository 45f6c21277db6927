//! The baseline that a series is compared with.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};

use quorate_engine::scenario::Scenario;
use quorate_model::comparison::Comparison;
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::compare::judge;
use quorate_reports::report::Summary;

/// A baseline with its file, or none.
#[derive(Debug, Default)]
pub struct Reference(Option<(PathBuf, Baseline)>);

impl Reference {
    /// Reads the baseline before the first run, so that an invalid one is reported at once.
    pub fn read(scenario: &Scenario, mut file: Option<&Path>) -> Result<Self, String> {
        if scenario.has_known_failure() && file.take().is_some() {
            let _ = writeln!(
                output::stderr(),
                "warning: ignoring the baseline: the scenario has a known failure, and only runs that pass can be compared"
            );
        }
        let Some(file) = file else {
            return Ok(Self(None));
        };
        let baseline = Baseline::read(file)?;
        judge::check_scenarios(&baseline.scenario, &scenario.name)?;
        Ok(Self(Some((file.to_owned(), baseline))))
    }

    /// How often to run a scenario if the user does not say: once, or as often as the comparison
    /// with the baseline needs.
    pub fn default_count(&self) -> Result<usize, Problem> {
        self.0
            .as_ref()
            .map_or(Ok(1), |(_, baseline)| judge::runs_for(baseline))
    }

    /// Compares those of the runs that have passed with the baseline, if there are both.
    pub(super) fn compare(&self, runs: &[&Summary]) -> Result<Option<Comparison>, Box<dyn Error>> {
        match &self.0 {
            Some((file, before)) if runs.iter().any(|run| run.verdict == Verdict::Passed) => {
                let after = Baseline::of(runs.iter().copied())?;
                let file = Some(file.display().to_string());
                Ok(Some(judge::compare(before, file, &after)?))
            }
            _ => Ok(None),
        }
    }
}
