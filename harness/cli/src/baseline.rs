//! `quorate compare --save`: saves the numbers of runs as a baseline for later runs.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use quorate_model::history::log;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_model::record::EVENTS;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::report::Summary;

use crate::{Exit, run_lookup};

/// `path` is a file, or a directory that gets one for each scenario.
pub(crate) fn save(path: &Path, runs: &[String]) -> Exit {
    if !path.is_dir() && !path.to_string_lossy().ends_with('/') {
        return save_file(path, runs);
    }
    let mut by_scenario: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for run in runs {
        let started = log::first(&run_lookup::find(run)?.join(EVENTS))?;
        by_scenario
            .entry(Summary::of(&[started]).run.scenario)
            .or_default()
            .push(run.clone());
    }
    std::fs::create_dir_all(path)
        .map_err(|error| format!("cannot create {}: {error}", path.display()))?;
    for (scenario, runs) in by_scenario {
        // The name comes from a log, which may be somebody else's.
        save_file(&Baseline::file(path, &scenario.replace('/', "-")), &runs)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn save_file(file: &Path, runs: &[String]) -> Exit {
    if !file.exists() && run_lookup::find(&file.to_string_lossy()).is_ok() {
        let fix = "name the file first: `quorate compare --save FILE RUN…`";
        return Err(Problem::new(format!("{} is a run, not a file", file.display()), fix).into());
    }
    let mut baseline = run_lookup::baseline(runs.iter().map(String::as_str))?;
    if file.exists() {
        let old = Baseline::read(file)?;
        if old.scenario != baseline.scenario {
            let file = file.display();
            let old = old.scenario;
            let new = baseline.scenario;
            return Err(Problem::new(
                format!("{file} is a baseline of {old}, not of {new}"),
                "write to another file",
            )
            .into());
        }
        baseline = baseline.with_tolerances_of(&old);
    }
    baseline.write(file)?;
    let file = file.display();
    let runs = baseline.runs.len();
    let scenario = &baseline.scenario;
    let s = if runs == 1 { "" } else { "s" };
    writeln!(
        output::stdout(),
        "saved {file}: {} metrics from {runs} run{s} of {scenario}",
        baseline.metrics.len()
    )?;
    Ok(ExitCode::SUCCESS)
}
