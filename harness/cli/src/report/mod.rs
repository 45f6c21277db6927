//! `quorate report`: shows the report of a run, computed from its events.

mod batch;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use quorate_model::history::log;
use quorate_model::output;
use quorate_model::record::EVENTS;
use quorate_reports::report::{Summary, html, json, junit, markdown, text};

use crate::{Exit, run_lookup};

/// Show the report of a run, or the page of a batch of runs
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate report                                  # the newest run
  quorate report --batch                          # the newest batch
  quorate report --batch artifacts/ --out merged  # all batches and runs below a directory")]
pub(crate) struct Args {
    /// Run: its id or the beginning of it, `last`, the name of its scenario, its directory, or its
    /// events.jsonl
    #[arg(default_value = "last")]
    run: String,
    /// Show these batches on one page: ids or their beginnings, or directories with batches or runs
    ///
    /// A batch is what one `quorate explore` does, or one `quorate run` with several runs. Default:
    /// the newest.
    #[arg(long, num_args = 0.., default_missing_value = "last", conflicts_with = "run")]
    batch: Vec<String>,
    /// Also write the page of the batch into this directory, as HTML, Markdown and JSON
    #[arg(
        long,
        value_name = "DIRECTORY",
        requires = "batch",
        conflicts_with = "run"
    )]
    out: Option<PathBuf>,
    /// Print the report in this format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For terminals
    #[default]
    Text,
    /// For the summary page of a CI job
    Markdown,
    /// For programs; `quorate setup schema` describes it
    Json,
    /// For CI systems, with one test case per step
    Junit,
    /// For browsers. Links to logs only work in the directory of the run
    Html,
}

/// The exit code does not depend on the verdict of the run.
pub(crate) fn run(args: &Args) -> Exit {
    if !args.batch.is_empty() {
        return batch::show(&args.batch, args.format, args.out.as_deref());
    }
    let directory = run_lookup::find(&args.run)?;
    let log = log::read(&directory.join(EVENTS))?;
    let mut out = output::stdout();
    match args.format {
        Format::Json => json::write(&Summary::of(&log.events), &mut out)?,
        Format::Junit => junit::write(&[(&Summary::of(&log.events), &directory)], &mut out)?,
        Format::Html => out.write_all(html::html(&log)?.as_bytes())?,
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
