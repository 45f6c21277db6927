//! `quorate compare`: compares runs with a baseline or with other runs.

use std::path::Path;
use std::process::ExitCode;

use quorate_model::event::Verdict;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::compare::evaluate;
use quorate_reports::report::regression;
use quorate_runner::results::REGRESSED;

use crate::{Exit, run_lookup};

/// Compare runs with a baseline or with other runs, or save a baseline
///
/// Only runs that passed are used.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Exit codes:
  0  no regression, or too few runs to tell
  2  the runs cannot be compared
  3  regression")]
pub(crate) struct Args {
    /// Baseline file (.yaml), or earlier runs separated by commas
    #[arg(value_name = "BASELINE")]
    before: String,
    /// New runs, separated by commas: ids or their beginnings, `last`, or directories
    #[arg(value_name = "RUN", required = true, value_delimiter = ',')]
    after: Vec<String>,
    /// Save the numbers of the runs in the file BASELINE, instead of comparing them
    ///
    /// If the file exists, its samples are replaced and its limits are kept. If BASELINE ends with `/`, it is a
    /// directory, and gets a file for each scenario.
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
            .is_some_and(|end| end == "yaml" || end == "yml");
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
