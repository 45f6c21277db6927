//! `quorate runs`: lists past runs.

use std::io::Write;
use std::process::ExitCode;

use quorate_model::event::Verdict;
use quorate_model::history::log;
use quorate_model::record::EVENT_LOG_FILE;
use quorate_model::{output, text};
use quorate_reports::report::Summary;
use quorate_state::Ownership;

use crate::{Exit, run_lookup};

/// List past runs, or their remaining machines and faults
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Maximum number of runs to list, newest first
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20)]
    limit: usize,
    /// List machines and active faults instead, including those left behind by earlier runs
    #[arg(long, conflicts_with = "limit")]
    machines: bool,
}

pub(crate) fn run(Args { limit, machines }: &Args) -> Exit {
    if *machines {
        return crate::block_on(crate::machines::list());
    }
    let runs = run_lookup::all()?;
    let mut out = output::stdout();
    if runs.is_empty() {
        writeln!(out, "no runs yet")?;
        return Ok(ExitCode::SUCCESS);
    }
    let width = console::Term::stdout()
        .size_checked()
        .map_or(usize::MAX, |(_, columns)| columns.into());
    let truncate = |line: String| console::truncate_str(&line, width, "…").into_owned();
    writeln!(
        out,
        "{}",
        format_columns("RUN", "VERDICT", "TIME", "DOWNTIME", "SCENARIO")
    )?;
    for directory in runs.iter().take(*limit) {
        match log::read(&directory.path().join(EVENT_LOG_FILE)) {
            Ok(log) => writeln!(
                out,
                "{}",
                truncate(format_run(
                    directory.run(),
                    &Summary::of(&log.events),
                    matches!(directory.ownership(), Ok(Ownership::Alive))
                ))
            )?,
            Err(error) => writeln!(
                out,
                "{}",
                truncate(format_columns(
                    directory.run(),
                    "unreadable",
                    "-",
                    "-",
                    &error.to_string()
                ))
            )?,
        }
    }
    if runs.len() > *limit {
        writeln!(out, "and {} older runs", runs.len() - limit)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats a table row with the worst downtime of any client and, unless it passed, the failure reason.
fn format_run(run: &str, summary: &Summary, is_alive: bool) -> String {
    let is_running = is_alive && !summary.run.ended;
    let verdict = if is_running {
        "running"
    } else {
        summary.headline()
    };
    let outage = match summary.worst_downtime() {
        None => "-".to_owned(),
        Some(worst) if worst.unwatched.abandoned.is_some() || worst.is_open => "no end".to_owned(),
        Some(worst) if !worst.unclear.is_zero() => "unclear".to_owned(),
        Some(worst) => text::time(worst.time),
    };
    let mut scenario = summary.run.scenario.clone();
    if summary.verdict != Verdict::Passed && !is_running {
        scenario = format!("{scenario}: {}", summary.failure_reason());
    }
    format_columns(
        run,
        verdict,
        &text::time(summary.run.duration),
        &outage,
        &scenario,
    )
}

fn format_columns(run: &str, verdict: &str, time: &str, outage: &str, scenario: &str) -> String {
    format!("{run:<20}  {verdict:<15}  {time:>8}  {outage:>8}  {scenario}")
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::BufReader;
    use std::path::Path;

    use flate2::read::GzDecoder;

    use super::*;

    fn recorded(name: &str) -> Summary {
        let path = Path::new("../reports/src/report/recorded").join(format!("{name}.jsonl.gz"));
        let text = BufReader::new(GzDecoder::new(File::open(&path).unwrap()));
        Summary::of(&log::parse(text, &path).unwrap().events)
    }

    #[test]
    fn row_shows_a_reason_only_for_runs_that_did_not_pass() {
        let reason = "impatient: the etcd member on master2 is unhealthy";
        assert!(format_run("r", &recorded("failed"), false).contains(reason));
        let summary = recorded("passed");
        assert!(format_run("r", &summary, false).ends_with(&summary.run.scenario));
    }
}
