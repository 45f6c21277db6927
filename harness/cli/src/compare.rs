//! `quorate compare`: compares runs with a baseline or with other runs.

use std::path::Path;
use std::process::ExitCode;

use quorate_model::event::Verdict;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::compare::evaluate;
use quorate_reports::report::regression;
use quorate_runner::results::REGRESSED;

use crate::{Exit, run_lookup};

/// Compare runs with a baseline, or save a new baseline
///
/// Runs that did not pass are ignored.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate compare --save baseline.yaml RUN1,RUN2,RUN3  # save a baseline
  quorate compare baseline.yaml RUN4,RUN5,RUN6         # compare later runs with it

Exit codes:
  0  no regression, or too few runs to detect one
  2  the runs cannot be compared
  3  a metric regressed")]
pub(crate) struct Args {
    /// Baseline file (.yaml), or a comma-separated list of earlier runs
    #[arg(value_name = "BASELINE")]
    before: String,
    /// Comma-separated list of runs: IDs, ID prefixes, `last`, or run directories
    #[arg(value_name = "RUN", required = true, value_delimiter = ',')]
    after: Vec<String>,
    /// Save the runs' metrics to BASELINE instead of comparing
    ///
    /// If the file exists, its samples are replaced and its tolerances are kept. If BASELINE is a
    /// directory or ends with `/`, one file is written per scenario.
    #[arg(long)]
    save: bool,
}

pub(crate) fn run(args: &Args) -> Exit {
    let path = Path::new(&args.before);
    if args.save {
        return crate::baseline::save(path, &args.after);
    }
    let is_file = path.is_file() && run_lookup::find(&args.before).is_err()
        || path
            .extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml");
    let (before, file) = if is_file {
        (Baseline::read(path)?, Some(args.before.clone()))
    } else {
        (run_lookup::baseline(args.before.split(','))?, None)
    };
    let after = run_lookup::baseline(args.after.iter().map(String::as_str))?;
    let comparison = evaluate::compare(&before, file, &after)?;
    let printed = crate::print_text(&(regression::lines(&comparison).join("\n") + "\n"))?;
    Ok(if comparison.regressed() {
        ExitCode::from(REGRESSED)
    } else if comparison.mismatch().is_some() {
        ExitCode::from(Verdict::Error.exit_code())
    } else {
        printed
    })
}
