//! `quorate compare --save`: saves the numbers of runs as a baseline for later runs.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::compare::baseline::Baseline;

use crate::{Exit, which};

pub(crate) fn save(file: &Path, runs: &[String]) -> Exit {
    if !file.exists() && which::find(&file.to_string_lossy()).is_ok() {
        let fix = "name the file first: `quorate compare --save FILE RUN…`";
        return Err(Problem::new(format!("{} is a run, not a file", file.display()), fix).into());
    }
    let mut baseline = which::baseline(runs.iter().map(String::as_str))?;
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
        baseline = baseline.with_bounds_of(&old);
    }
    baseline.write(file)?;
    let file = file.display();
    let runs = baseline.runs.len();
    let scenario = &baseline.scenario;
    let s = if runs == 1 { "" } else { "s" };
    writeln!(
        output::stdout(),
        "saved {file}: {} figures from {runs} run{s} of {scenario}",
        baseline.figures.len()
    )?;
    Ok(ExitCode::SUCCESS)
}
