//! The runs of one command or test: shows each of them, writes their reports, and compares them
//! with a baseline.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};

use quorate_engine::run::store::{EVENTS, PAGE};
use quorate_engine::run::{Cluster, Session};
use quorate_engine::scenario::Scenario;
use quorate_model::record;

use crate::compare::baseline::Baseline;
use crate::compare::{Comparison, judge, series};
use crate::event::{Verdict, What};
use crate::history::log::{self, Log};
use crate::output;
use crate::problem::Problem;

use crate::report::terminal::{Mode, Terminal};
use crate::report::{Summary, html, json, junit, markdown, regression};

/// The exit code if all runs passed, but are worse than the baseline allows.
pub const REGRESSED: u8 = 3;

/// How a series has ended.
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
        /// Its folder.
        folder: PathBuf,
    },
}

impl Conclusion {
    /// The exit code of `quorate run`.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Passed => Verdict::Passed.exit_code(),
            Self::Regressed => REGRESSED,
            Self::NotPassed { verdict, .. } => verdict.exit_code(),
        }
    }
}

/// The finished runs of one command, and the baseline to compare them with.
#[derive(Debug)]
pub struct Series {
    baseline: Option<(PathBuf, Baseline)>,
    /// The folders of the runs.
    pub folders: Vec<PathBuf>,
}

impl Series {
    /// Reads the baseline before the first run, so that an invalid one is reported at once.
    pub fn new(scenario: &Scenario, mut file: Option<&Path>) -> Result<Self, String> {
        if scenario.has_known_failure() && file.take().is_some() {
            let _ = writeln!(
                output::stderr(),
                "warning: ignoring the baseline: the scenario has a known failure, and only runs that pass can be compared"
            );
        }
        let Some(file) = file else {
            return Ok(Self {
                baseline: None,
                folders: Vec::new(),
            });
        };
        let baseline = Baseline::read(file)?;
        judge::check_scenarios(&baseline.scenario, &scenario.name)?;
        Ok(Self {
            baseline: Some((file.to_owned(), baseline)),
            folders: Vec::new(),
        })
    }

    /// How often to run a scenario if the user does not say: once, or as often as the comparison
    /// with the baseline needs.
    pub fn default_count(&self) -> Result<usize, Problem> {
        self.baseline
            .as_ref()
            .map_or(Ok(1), |(_, baseline)| judge::runs_for(baseline))
    }

    /// Shows a run until it has ended, and writes its report. `cluster` is what an earlier run has
    /// left, and the result is what this one leaves.
    pub async fn run(
        &mut self,
        session: Session,
        cluster: Option<Cluster>,
        mode: Mode,
    ) -> Option<Cluster> {
        let folder = session.path().to_owned();
        self.folders.push(folder.clone());
        let terminal = Terminal::new(mode).follow(&session.recorder);
        let left = session.run(cluster).await;
        if let Err(error) = write_reports(&folder) {
            tracing::warn!(%error, "cannot write the report yet");
        }
        match terminal.await {
            Ok(mut terminal) => terminal.conclude(&folder),
            Err(error) => tracing::warn!(%error, "the terminal ended early"),
        }
        left
    }

    /// Writes all reports, and prints the result. `summary` and `junit` are files for a Markdown
    /// summary and a JUnit report.
    pub fn report(
        &self,
        mode: Mode,
        summary: Option<&Path>,
        junit: Option<&Path>,
    ) -> Result<Conclusion, Box<dyn Error>> {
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
        let verdict = series::verdict(&runs);
        let worst = runs
            .iter()
            .zip(&self.folders)
            .find(|(run, _)| run.counts_as() == verdict);
        Ok(match worst {
            Some((run, folder)) if verdict != Verdict::Passed => Conclusion::NotPassed {
                verdict,
                reason: run.counts_because(),
                folder: folder.clone(),
            },
            _ if comparison.is_some_and(|it| it.regressed()) => Conclusion::Regressed,
            _ => Conclusion::Passed,
        })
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
        let reported =
            |log: &Log| single || Summary::of(&log.events).headline() != Verdict::Passed.as_str();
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
                lines.extend(regression::verdict(comparison));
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
fn write_reports(folder: &Path) -> Result<(), Box<dyn Error>> {
    write(folder, &log::read(&folder.join(EVENTS))?)
}

fn write(folder: &Path, log: &Log) -> Result<(), Box<dyn Error>> {
    json::write(
        &Summary::of(&log.events),
        std::fs::File::create(folder.join("report.json"))?,
    )?;
    Ok(std::fs::write(folder.join(PAGE), html::html(log)?)?)
}
