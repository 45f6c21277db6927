//! `quorate logs`: shows the logs of a machine around a step.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use quorate_model::history::{StepClock, log};
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_model::record::EVENTS;
use quorate_reports::report::Summary;
use quorate_reports::report::logs::{LogFocus, read, read_all, window};
use quorate_syntax::duration::parse_duration;

use crate::{Exit, run_lookup};

/// Show the logs of a machine around a step
///
/// Merges the journal of the machine, the logs of its pods, and the events of the run by time.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Machine, such as master2 [default: all, around the moment of the failure]
    machine: Option<String>,
    /// Show only the units and pods that have this in their names, such as kubelet
    #[arg(long, value_name = "NAME")]
    component: Option<String>,
    /// Show only errors and warnings
    #[arg(long)]
    errors: bool,
    /// Run: its id or the beginning of it, `last`, the name of its scenario, its directory, or its
    /// events.jsonl
    #[arg(long, value_name = "RUN", default_value = "last")]
    run: String,
    /// Moment to show: a step number from `quorate report`, or a time since the first step began,
    /// such as 81.2s [default: where the failure probably began]
    #[arg(long, value_name = "STEP", allow_hyphen_values = true)]
    around: Option<LogFocus>,
    /// Show this much time before and after it [default: 2s, or 10s with a filter]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    margin: Option<Duration>,
}

pub(crate) fn run(args: &Args) -> Exit {
    let directory = run_lookup::find(&args.run)?;
    let log = log::read(&directory.join(EVENTS))?;
    let clock = StepClock::of(&log.events);
    let failure = || {
        Summary::of(&log.events).failure.map(|failure| {
            LogFocus::At(clock.seconds(if args.machine.is_some() {
                failure.logs_from
            } else {
                failure.at
            }))
        })
    };
    let around = args.around.or_else(failure).ok_or_else(|| {
        Problem::new(
            "the run did not fail, so which moment?",
            "name a step, for example with `--around 4`",
        )
    })?;
    let usual = if args.errors || args.component.is_some() {
        Duration::from_secs(10)
    } else {
        Duration::from_secs(2)
    };
    let window = window(&log, around, args.margin.unwrap_or(usual))?;
    let mut lines = match &args.machine {
        Some(machine) => read(&log, &directory, machine, &window)?,
        None => read_all(&log, &directory, &window)?,
    };
    lines.retain(|it| {
        (!args.errors || it.is_error())
            && args
                .component
                .as_ref()
                .is_none_or(|name| it.source.contains(name))
    });
    let mut out = output::stdout();
    if lines.is_empty() {
        writeln!(
            out,
            "no logs from {} to {}",
            clock.show(*window.start()),
            clock.show(*window.end())
        )?;
    }
    let width = lines
        .iter()
        .map(|line| line.source.len())
        .max()
        .unwrap_or(0)
        .min(36);
    for line in &lines {
        writeln!(
            out,
            "{:>9.3} s  {:<width$}  {}",
            clock.seconds(line.at),
            line.source,
            line.text
        )?;
    }
    Ok(ExitCode::SUCCESS)
}
