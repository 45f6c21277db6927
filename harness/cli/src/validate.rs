//! `quorate validate`: checks scenario and topology files.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_builder::topology::LoadOptions;
use quorate_engine::{plan, scenario};
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_syntax::Problems;

use crate::Exit;

/// Check scenario and topology files for errors
///
/// Does not execute anything in the files or modify the host. Exits with 0 if all files are valid,
/// and with 2 otherwise.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Scenario or topology files
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Validate against the existing cluster described by this file (see `quorate attach`)
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> Exit {
    crate::cluster::require_valid(args.cluster.as_deref())?;
    let options = LoadOptions {
        cluster: args.cluster.clone(),
        default_topology: crate::cluster::persistent_topology(),
        ..LoadOptions::default()
    };
    let mut problems = Problems::default();
    let mut valid = Vec::new();
    for file in &args.files {
        let found = check(file, &options);
        if found.is_empty() {
            valid.push(file);
        }
        problems.extend(found);
    }
    crate::print_problems(&problems);
    for file in valid {
        let _ = writeln!(output::stdout(), "{}: ok", file.display());
    }
    Ok(if problems.has_errors() {
        ExitCode::from(Verdict::Error.exit_code())
    } else {
        ExitCode::SUCCESS
    })
}

/// Returns the errors and warnings for one file.
fn check(file: &Path, options: &LoadOptions) -> Problems {
    let (scenario, mut problems) =
        scenario::validate(file, options).unwrap_or_else(|problems| (None, problems));
    problems.extend(scenario.as_ref().map(plan::check).unwrap_or_default());
    problems
}
