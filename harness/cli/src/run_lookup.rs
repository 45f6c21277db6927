//! Finds a run by its id, the start of its id, `last`, a path, or the name of its scenario.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};

use quorate_model::event::Verdict;
use quorate_model::history::log;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_model::record::EVENTS;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::report::Summary;
use quorate_runner::state::{RunDirectory, StoreError};

/// Finds the directory of a run, or of the newest run of a scenario.
pub(super) fn find(run: &str) -> Result<PathBuf, Box<dyn Error>> {
    if let Ok(path) = Path::new(run).canonicalize() {
        let directory = if path.is_file() {
            path.parent().unwrap_or(&path)
        } else {
            &path
        };
        if has_log(directory) {
            return Ok(directory.to_owned());
        }
    }
    let directories = all()?;
    let ids: Vec<&str> = directories.iter().map(RunDirectory::run).collect();
    let is_of_scenario =
        |directory: &RunDirectory| directory.scenario().is_some_and(|scenario| scenario == run);
    let found = choose(&ids, run)
        .or_else(|error| directories.iter().position(is_of_scenario).ok_or(error))?;
    Ok(directories[found].path().to_owned())
}

/// All runs with an event log, newest first.
pub(super) fn all() -> Result<Vec<RunDirectory>, StoreError> {
    Ok(RunDirectory::all()?
        .into_iter()
        .rev()
        .filter(|directory| has_log(directory.path()))
        .collect())
}

/// The baseline of some runs. Warns about those that did not pass, because it ignores them.
pub(super) fn baseline<'a>(
    runs: impl IntoIterator<Item = &'a str>,
) -> Result<Baseline, Box<dyn Error>> {
    let mut summaries = Vec::new();
    for run in runs {
        let summary = Summary::of(&log::read(&find(run)?.join(EVENTS))?.events);
        if summary.run.is_interactive {
            let _ = writeln!(
                output::stderr(),
                "ignoring run {}, whose steps were taken by hand",
                summary.run.id
            );
        } else if summary.verdict != Verdict::Passed {
            let run = &summary.run.id;
            let verdict = summary.verdict;
            let _ = writeln!(
                output::stderr(),
                "ignoring run {run}, which did not pass: {verdict}"
            );
        }
        summaries.push(summary);
    }
    Ok(Baseline::of(&summaries)?)
}

fn has_log(directory: &Path) -> bool {
    directory.join(EVENTS).is_file()
}

/// The index of the run that `run` refers to. The ids are sorted, newest first.
fn choose(ids: &[&str], run: &str) -> Result<usize, String> {
    let begins = |id: &str| run == "last" || !run.is_empty() && id.starts_with(run);
    let found: Vec<usize> = (0..ids.len()).filter(|index| begins(ids[*index])).collect();
    match found[..] {
        [] if run == "last" => Err(Problem::new(
            "there are no runs yet",
            "start one, for example with `quorate run kill-one-master`",
        )
        .into()),
        [] => Err(Problem::new(format!("no run `{run}`"), "`quorate runs` lists all runs").into()),
        [newest, ..] if run == "last" || found.len() == 1 => Ok(newest),
        _ => Err(Problem::new(
            format!("{} runs begin with `{run}`", found.len()),
            "write more of the id, or `last`; `quorate runs` lists all runs",
        )
        .into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_found_by_the_start_of_its_id_or_by_last() {
        let ids = ["20260103-a", "20260102-b", "20260102-a"];
        for (run, expected) in [
            ("20260103-a", Ok(0)),
            ("20260103", Ok(0)),
            ("last", Ok(0)),
            ("20260102-a", Ok(2)),
            ("20260102", Err("2 runs begin with `20260102`")),
            ("2025", Err("no run `2025`")),
            ("", Err("no run ``")),
        ] {
            match (choose(&ids, run), expected) {
                (Err(error), Err(message)) => assert!(error.contains(message), "{error}"),
                (found, expected) => assert_eq!(found, expected.map_err(str::to_owned), "{run}"),
            }
        }
        assert!(choose(&[], "last").unwrap_err().contains("no runs yet"));
    }
}
