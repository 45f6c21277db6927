//! `quorate baseline`: saves the numbers of runs as a baseline for later runs.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::compare::baseline::Baseline;

use crate::{Exit, which};

/// Save the numbers of runs as a baseline
///
/// If the file exists, its samples are replaced and its limits are kept. Only runs that passed are
/// used.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Baseline file, such as baselines/kill-master2.yaml
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Runs: ids or their beginnings, `last`, or folders
    #[arg(value_name = "RUN", required = true, value_delimiter = ',')]
    runs: Vec<String>,
}

pub(crate) fn run(args: &Args) -> Exit {
    if !args.file.exists() && which::find(&args.file.to_string_lossy()).is_ok() {
        let fix = "name the file first: `quorate baseline FILE RUN…`";
        return Err(
            Problem::new(format!("{} is a run, not a file", args.file.display()), fix).into(),
        );
    }
    let mut baseline = which::baseline(args.runs.iter().map(String::as_str))?;
    if args.file.exists() {
        let old = Baseline::read(&args.file)?;
        if old.scenario != baseline.scenario {
            let file = args.file.display();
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
    baseline.write(&args.file)?;
    let file = args.file.display();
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
