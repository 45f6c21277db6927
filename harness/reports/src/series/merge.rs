//! One page for what several hosts or commands have left in their folders.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_engine::run::store::EVENTS;

use super::finished::Finished;
use super::page::Page;
use super::plan::{Done, Goal, Plan, Task};
use super::store::{LEDGER, Ledger};
use crate::problem::Problem;

/// How deep below a folder runs and series are found.
const DEPTH: usize = 6;

/// The page of all series and runs in these folders and below. Its links start at `base`.
///
/// # Errors
/// If there are none, or if they are not parts of the same thing.
pub fn merge(folders: &[PathBuf], base: &Path) -> Result<Page, Box<dyn Error>> {
    let mut found = BTreeSet::new();
    for folder in folders {
        let path = folder.canonicalize();
        let path = path.map_err(|error| format!("{}: {error}", folder.display()))?;
        let mut below = BTreeSet::new();
        search(&path, DEPTH, &mut below);
        if below.is_empty() {
            let problem = format!("there is no run and no series in {}", folder.display());
            return Err(Problem::new(problem, "name a state folder, or a copy of one").into());
        }
        found.extend(below);
    }
    let (series, mut loose): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|it| it.join(LEDGER).is_file());
    // The same part may have been copied twice.
    let mut ids = BTreeSet::new();
    let mut parts = Vec::new();
    let mut notes = Vec::new();
    for folder in series {
        let ledger = Ledger::read(&folder)?;
        let own = ledger.folders(&folder);
        loose.retain(|run| !own.contains(run));
        if !ids.insert(folder.file_name().map(ToOwned::to_owned)) {
            continue;
        }
        let done = ledger.done(&folder);
        if let without @ 1.. = own.len() - done.len() {
            let id = folder.file_name().unwrap_or_default().display();
            notes.push(format!(
                "Left out {without} of the runs of series {id}: they have not ended, or their logs are missing."
            ));
        }
        parts.push((ledger.plan, done));
    }
    // Such as those of nextest. Beside variants or an exploration, they are somebody else's.
    if parts.iter().all(|it| matches!(it.0.goal, Goal::List(_))) {
        for folder in loose {
            let run = Finished::read(&folder)?;
            let plan = Plan::new(Goal::List(vec![run.summary.run.scenario.clone()]));
            let task = Task::Listed(0);
            parts.push((plan, vec![Done { task, run }]));
        }
    }
    notes.extend(missing_parts(&parts));
    let differ = |one: &Plan, other: &Plan| {
        !matches!(one.goal, Goal::List(_))
            && (one.options != other.options || one.fingerprint != other.fingerprint)
    };
    if parts.iter().any(|it| differ(&parts[0].0, &it.0)) {
        let note =
            "The parts had different options, files or paths. Make sure that they tested the same.";
        notes.push(note.to_owned());
    }
    let (plan, done) = join(parts)?;
    let mut page = Page::of(&plan, &done, base);
    page.notes.splice(0..0, notes);
    Ok(page)
}

fn search(folder: &Path, depth: usize, found: &mut BTreeSet<PathBuf>) {
    if folder.join(LEDGER).is_file() || folder.join(EVENTS).is_file() {
        found.insert(folder.to_owned());
    } else if depth > 0 {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|it| it.is_dir()) {
                search(&entry.path(), depth - 1, found);
            }
        }
    }
}

fn missing_parts(parts: &[(Plan, Vec<Done>)]) -> Vec<String> {
    let all = || parts.iter().map(|(plan, _)| plan.partition);
    let of = all().map(|it| it.of).max().unwrap_or(1);
    let is_missing = |part: &usize| !all().any(|it| it.of == of && it.part == *part);
    let missing = (1..=of).filter(is_missing);
    missing
        .map(|part| format!("Part {part} of {of} is not on this page."))
        .collect()
}

/// One series with the runs of all parts.
fn join(parts: Vec<(Plan, Vec<Done>)>) -> Result<(Plan, Vec<Done>), Problem> {
    let different = || {
        Problem::new(
            "these series compare or explore different things",
            "name only the parts of one series",
        )
    };
    let mut parts = parts.into_iter();
    let (mut plan, mut all) = parts.next().ok_or_else(different)?;
    for (other, mut done) in parts {
        match (&mut plan.goal, other.goal) {
            (Goal::List(names), Goal::List(more)) => {
                for it in &mut done {
                    if let Task::Listed(index) = &mut it.task {
                        *index += names.len();
                    }
                }
                names.extend(more);
            }
            (goal, other) if *goal == other => {}
            _ => return Err(different()),
        }
        plan.skipped.extend(other.skipped);
        all.extend(done);
    }
    plan.skipped.sort();
    plan.skipped.dedup();
    Ok((plan, all))
}
