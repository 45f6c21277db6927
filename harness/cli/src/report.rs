//! `quorate report`: shows the report of a run, computed from its events.

use std::io::Write;
use std::process::ExitCode;

use quorate_model::history::log;
use quorate_model::output;
use quorate_model::record::EVENTS;
use quorate_reports::report::{Summary, html, json, junit, markdown, text};

use crate::{Exit, which};

/// Show the report of a run
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Run: its id or the beginning of it, `last`, the name of its scenario, its folder, or its
    /// events.jsonl
    #[arg(default_value = "last")]
    run: String,
    /// Print the report in this format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// The same as --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For terminals
    #[default]
    Text,
    /// For the summary page of a CI job
    #[value(alias = "md")]
    Markdown,
    /// For programs; `quorate schema report` describes it
    Json,
    /// For CI systems, with one test case per step
    Junit,
    /// For browsers. Links to logs only work in the folder of the run
    Html,
}

/// The exit code does not depend on the verdict of the run.
pub(crate) fn run(args: &Args) -> Exit {
    let folder = which::find(&args.run)?;
    let log = log::read(&folder.join(EVENTS))?;
    let mut out = output::stdout();
    match if args.json { Format::Json } else { args.format } {
        Format::Json => json::write(&Summary::of(&log.events), &mut out)?,
        Format::Junit => junit::write(&[(&Summary::of(&log.events), &folder)], &mut out)?,
        Format::Html => out.write_all(html::html(&log)?.as_bytes())?,
        Format::Markdown => out.write_all(markdown::markdown(&log, Some(&folder)).as_bytes())?,
        Format::Text => {
            let width = console::Term::stdout()
                .size_checked()
                .map(|(_, columns)| columns.into());
            for line in text::report(&log, Some(&folder), width) {
                writeln!(out, "{line}")?;
            }
        }
    }
    out.flush()?;
    Ok(ExitCode::SUCCESS)
}
