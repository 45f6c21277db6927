//! `quorate report`: shows the report of a run, computed from its events.

mod batch;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use quorate_model::history::log;
use quorate_model::output;
use quorate_reports::report::{Summary, html, json, junit, markdown, text};

use crate::accept::AcceptArgs;
use crate::run_lookup::RunFiles;
use crate::{Exit, run_lookup};

/// Show the report of a run or a batch of runs
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate report                                  # show the latest run
  quorate report --batch                          # show the latest batch
  quorate report --batch artifacts/ --out merged  # merge all batches and runs in a directory

Exit codes with --batch:
  0  all runs passed
  1  a run failed
  2  a run ended with an error, or results are missing or do not belong together
  3  all runs passed, but a metric regressed from the baseline")]
pub(crate) struct Args {
    /// Run to show: an ID or ID prefix, `last`, a scenario name, a run directory, or an
    /// event log
    #[arg(default_value = "last")]
    run: String,
    /// Show a combined report of these batches: IDs, ID prefixes, or directories to search
    ///
    /// A batch is the set of runs started by one `quorate run` or `quorate explore` command.
    /// Without a value, shows the latest batch.
    #[arg(long, num_args = 0.., default_missing_value = "last", conflicts_with = "run")]
    batch: Vec<String>,
    /// Also write the batch report to this directory, as HTML, Markdown and JSON
    #[arg(
        long,
        value_name = "DIRECTORY",
        requires = "batch",
        conflicts_with = "run"
    )]
    out: Option<PathBuf>,
    #[command(flatten)]
    accept: AcceptArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// Markdown, for CI job summaries
    Markdown,
    /// JSON (see `quorate setup schema report`)
    Json,
    /// JUnit XML, with one test case per step
    Junit,
    /// HTML; links to logs work only if the file is in the run directory
    Html,
}

/// Prints the report. The exit code is the worst result of a batch, but ignores a single run's verdict.
pub(crate) fn run(args: &Args) -> Exit {
    if !args.batch.is_empty() {
        let accepted = args.accept.read()?;
        return batch::show(&args.batch, args.format, args.out.as_deref(), &accepted);
    }
    let RunFiles { directory, log } = run_lookup::find(&args.run)?;
    let log = log::read(&log)?;
    let mut out = output::stdout();
    match args.format {
        Format::Json => json::write(&Summary::of(&log.events), &mut out)?,
        Format::Junit => {
            let mut xml = Vec::new();
            junit::write(&[(&Summary::of(&log.events), &directory)], &mut xml)?;
            output::print_markup(&String::from_utf8(xml)?)?;
        }
        Format::Html => output::print_markup(&html::html(&log)?)?,
        Format::Markdown => out.write_all(markdown::markdown(&log, Some(&directory)).as_bytes())?,
        Format::Text => {
            let width = console::Term::stdout()
                .size_checked()
                .map(|(_, columns)| columns.into());
            for line in text::report(&log, Some(&directory), width) {
                writeln!(out, "{line}")?;
            }
        }
    }
    out.flush()?;
    Ok(ExitCode::SUCCESS)
}
