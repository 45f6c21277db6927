//! `quorate compare --save`: saves the metrics of past runs as a baseline.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_model::history::log;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::compare::baseline::{Baseline, FORMAT};
use quorate_reports::report::Summary;

use crate::{Exit, run_lookup};

/// Writes a baseline to `path`. If `path` is a directory, writes one file per scenario.
/// Only `force` replaces a baseline with a smaller one.
pub(crate) fn save(path: &Path, runs: &[String], force: bool) -> Exit {
    let is_directory = path.is_dir() || path.to_string_lossy().ends_with('/');
    let mut by_file: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for run in runs {
        let file = is_directory.then(|| file_in(path, run)).transpose()?;
        let file = file.unwrap_or_else(|| path.to_owned());
        by_file.entry(file).or_default().push(run.clone());
    }
    for (file, runs) in by_file {
        save_file(&file, &runs, force)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the baseline file in `directory` for the scenario of `run`.
pub(crate) fn file_in(directory: &Path, run: &str) -> Result<PathBuf, Box<dyn Error>> {
    let started = log::first(&run_lookup::find(run)?.log)?;
    // The name comes from an untrusted event log, so it must not escape the directory.
    let scenario = Summary::of(&[started]).run.scenario.replace('/', "-");
    Ok(Baseline::file_in(directory, &scenario))
}

fn save_file(file: &Path, runs: &[String], force: bool) -> Result<(), Box<dyn Error>> {
    if !file.exists() && run_lookup::find(&file.to_string_lossy()).is_ok() {
        let fix = "put the baseline file before the runs: `quorate compare --save FILE RUN…`";
        return Err(Problem::new(
            format!("{} is a run, not a baseline file", file.display()),
            fix,
        )
        .into());
    }
    let (baseline, _) = run_lookup::baseline(runs.iter().map(String::as_str), FORMAT)?;
    if file.exists() && !force {
        let existing = Baseline::read(file)?;
        let old = existing.runs.len();
        let new = baseline.runs.len();
        if new < old && existing.scenario == baseline.scenario {
            return Err(Problem::new(
                format!(
                    "saving would replace the {old} runs in {} with only {new}",
                    file.display()
                ),
                format!("pass at least {old} different runs that passed, or add `--force`"),
            )
            .into());
        }
    }
    writeln!(output::stdout(), "{}", baseline.save(file)?)?;
    Ok(())
}
