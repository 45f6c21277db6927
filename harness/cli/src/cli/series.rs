//! The end of `quorate run`: reports, the comparison with the baseline, and the exit code.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use super::Exit;
use crate::compare::baseline::Baseline;
use crate::compare::{Comparison, judge, series};
use crate::event::{Verdict, What};
use crate::history::log::{self, Log};
use crate::output;
use crate::problem::Problem;
use crate::record;
use crate::report::terminal::Mode;
use crate::report::{Summary, html, json, junit, markdown, regression};
use crate::run::store::{EVENTS, PAGE};

/// The exit code if all runs passed, but are worse than the baseline allows.
pub(super) const REGRESSED: u8 = 3;

/// The finished runs of one command, and the baseline to compare them with.
#[derive(Debug)]
pub(super) struct Series {
    baseline: Option<(PathBuf, Baseline)>,
    /// The folders of the runs.
    pub(super) folders: Vec<PathBuf>,
}

impl Series {
    /// Reads the baseline before the first run, so that an invalid one is reported at once.
    pub(super) fn new(scenario: &str, file: Option<&Path>) -> Result<Self, String> {
        let Some(file) = file else {
            return Ok(Self {
                baseline: None,
                folders: Vec::new(),
            });
        };
        let baseline = Baseline::read(file)?;
        judge::check_scenarios(&baseline.scenario, scenario)?;
        Ok(Self {
            baseline: Some((file.to_owned(), baseline)),
            folders: Vec::new(),
        })
    }

    /// How often to run a scenario if the user does not say: once, or as often as the comparison
    /// with the baseline needs.
    pub(super) fn default_count(&self) -> Result<usize, Problem> {
        self.baseline
            .as_ref()
            .map_or(Ok(1), |(_, baseline)| judge::runs_for(baseline))
    }

    /// Writes all reports, prints the result, and returns the exit code.
    pub(super) fn report(&self, mode: Mode, summary: Option<&Path>, junit: Option<&Path>) -> Exit {
        let logs = self
            .folders
            .iter()
            .map(|folder| log::read(&folder.join(EVENTS)));
        let mut logs = logs.collect::<Result<Vec<_>, _>>()?;
        let runs: Vec<Summary> = logs.iter().map(|log| Summary::of(&log.events)).collect();
        let comparison = match &self.baseline {
            Some((file, before)) if runs.iter().any(|run| run.verdict == Verdict::Passed) => {
                Some(judge::compare(
                    before,
                    Some(file.display().to_string()),
                    &Baseline::of(&runs)?,
                )?)
            }
            _ => None,
        };
        for ((folder, log), Summary { run, .. }) in self.folders.iter().zip(&mut logs).zip(&runs) {
            if let (Some(comparison), Some(end)) = (&comparison, log.events.last())
                && comparison.after.runs.contains(&run.id)
            {
                let compared = What::Compared {
                    comparison: comparison.clone(),
                };
                log.events
                    .push(record::append(&folder.join(EVENTS), end, compared)?);
            }
            write(folder, log)?;
        }
        if let Some(path) = summary {
            std::fs::write(path, self.markdown(&runs, &logs, comparison.as_ref()))?;
        }
        if let Some(path) = junit {
            let summaries: Vec<Summary> = logs.iter().map(|log| Summary::of(&log.events)).collect();
            let runs: Vec<_> = summaries
                .iter()
                .zip(self.folders.iter().map(PathBuf::as_path))
                .collect();
            junit::write(&runs, std::fs::File::create(path)?)?;
        }
        self.print(mode, &runs, comparison.as_ref())?;
        Ok(ExitCode::from(match series::verdict(&runs) {
            Verdict::Passed if comparison.is_some_and(|it| it.regressed()) => REGRESSED,
            verdict => verdict.exit_code(),
        }))
    }

    /// The report of a single run, or a summary of several runs and the reports of those that did
    /// not pass.
    fn markdown(&self, runs: &[Summary], logs: &[Log], comparison: Option<&Comparison>) -> String {
        let single = logs.len() == 1;
        let mut text = if single {
            String::new()
        } else {
            series::markdown(runs)
        };
        text.extend(comparison.filter(|_| !single).map(regression::markdown));
        let reported = |log: &Log| single || Summary::of(&log.events).verdict != Verdict::Passed;
        let logs = logs
            .iter()
            .zip(&self.folders)
            .filter(|(log, _)| reported(log));
        text.extend(logs.map(|(log, folder)| markdown::markdown(log, Some(folder))));
        text
    }

    fn print(
        &self,
        mode: Mode,
        runs: &[Summary],
        comparison: Option<&Comparison>,
    ) -> Result<(), Box<dyn Error>> {
        if mode == Mode::Json {
            if let Some(comparison) = comparison {
                let event = What::Compared {
                    comparison: comparison.clone(),
                };
                writeln!(output::stdout(), "{}", serde_json::to_string(&event)?)?;
            }
            return Ok(());
        }
        let mut lines = Vec::new();
        if self.folders.len() > 1 {
            lines.extend(series::lines(runs));
            if let Ok(passed) = Baseline::of(runs) {
                let runs = passed.runs.join(" ");
                lines.push(format!(
                    "\nto save these runs as a baseline: quorate baseline FILE {runs}"
                ));
            }
        }
        match comparison {
            Some(comparison) if mode == Mode::Quiet => {
                lines.extend(regression::verdict(comparison))
            }
            Some(comparison) => {
                lines.push(String::new());
                lines.extend(regression::lines(comparison));
            }
            None => {}
        }
        for line in lines {
            writeln!(output::stderr(), "{line}")?;
        }
        Ok(())
    }
}

/// Writes the reports of a finished run into its folder.
pub(super) fn write_reports(folder: &Path) -> Result<(), Box<dyn Error>> {
    write(folder, &log::read(&folder.join(EVENTS))?)
}

fn write(folder: &Path, log: &Log) -> Result<(), Box<dyn Error>> {
    json::write(
        &Summary::of(&log.events),
        std::fs::File::create(folder.join("report.json"))?,
    )?;
    Ok(std::fs::write(folder.join(PAGE), html::html(log)?)?)
}
