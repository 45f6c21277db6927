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

/// Check scenario and topology files
///
/// Changes nothing on this host. The exit code is 0 if all files are valid, and 2 if not.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Scenario or topology files
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Check scenarios for your own cluster, described in this file (see `quorate attach`)
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> Exit {
    let options = LoadOptions {
        cluster: args.cluster.clone(),
        ..LoadOptions::default()
    };
    let mut problems = Problems::default();
    let mut good = Vec::new();
    for file in &args.files {
        let found = check(file, &options);
        if found.is_empty() {
            good.push(file);
        }
        problems.extend(found);
    }
    crate::print_problems(&problems);
    for file in good {
        let _ = writeln!(output::stdout(), "{}: ok", file.display());
    }
    Ok(if problems.has_errors() {
        ExitCode::from(Verdict::Error.exit_code())
    } else {
        ExitCode::SUCCESS
    })
}

/// The errors and warnings about a file.
fn check(file: &Path, options: &LoadOptions) -> Problems {
    let (scenario, mut problems) =
        scenario::validate(file, options).unwrap_or_else(|problems| (None, problems));
    problems.extend(scenario.as_ref().map(plan::check).unwrap_or_default());
    problems
}
