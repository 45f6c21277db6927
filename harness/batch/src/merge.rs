//! One page for what several hosts or commands have left in their folders.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_model::problem::Problem;
use quorate_model::record::EVENTS;

use super::ledger::{LEDGER, Ledger};
use super::page::Page;
use super::plan::{CompletedTask, Goal, Plan, Task};
use quorate_runner::results::Finished;

/// How deep below a folder runs and batch are found.
const DEPTH: usize = 6;

/// The page of all batches and runs in these folders and below. Its links start at `base`.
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
            let problem = format!("there is no run and no batch in {}", folder.display());
            return Err(Problem::new(problem, "name a state folder, or a copy of one").into());
        }
        found.extend(below);
    }
    let (batch, mut loose): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|it| it.join(LEDGER).is_file());
    let mut ledgers = Vec::new();
    for folder in batch {
        let ledger = Ledger::read(&folder)?;
        let own = ledger.folders(&folder);
        loose.retain(|run| !own.contains(run));
        ledgers.push((folder, ledger));
    }
    let mut notes = Vec::new();
    keep_latest_copies(&mut ledgers);
    let is_split = ledgers.last().is_some_and(|it| it.1.plan.partition.of > 1);
    if is_split {
        let mut others = keep_latest_parts(&mut ledgers);
        others.extend(loose.drain(..).map(|run| id(&run)));
        if !others.is_empty() {
            notes.push(format!(
                "This page has the newest batch of each part. Left out: {}.",
                others.join(", ")
            ));
        }
    }
    let mut parts = Vec::new();
    for (folder, ledger) in ledgers {
        let done = ledger.done(&folder);
        if let without @ 1.. = ledger.runs.len() - done.len() {
            notes.push(format!(
                "Left out {without} of the runs of batch {}: they ended without a result, or their logs are missing.",
                id(&folder)
            ));
        }
        parts.push((ledger.plan, done));
    }
    let differ = |one: &Plan, other: &Plan| {
        let is_one_batch = is_split || !matches!(one.goal, Goal::List(_));
        one.options != other.options || is_one_batch && one.fingerprint != other.fingerprint
    };
    if parts.iter().any(|it| differ(&parts[0].0, &it.0)) {
        let note =
            "The parts had different options, files or paths. Make sure that they tested the same.";
        notes.push(note.to_owned());
    }
    // Such as those of nextest. Beside variants or an exploration, they are somebody else's.
    if parts.iter().all(|it| matches!(it.0.goal, Goal::List(_))) {
        for folder in loose {
            let run = Finished::read(&folder)?;
            let plan = Plan::new(Goal::List(vec![run.summary.run.scenario.clone()]));
            let task = Task::Listed(0);
            parts.push((plan, vec![CompletedTask { task, run }]));
        }
    }
    notes.extend(missing_parts(&parts));
    let (plan, done) = join(parts)?;
    let mut page = Page::of(&plan, &done, base);
    page.notes.splice(0..0, notes);
    Ok(page)
}

/// The id of a batch or a run. It begins with the time of its start.
fn id(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().display().to_string()
}

/// Sorts batch by their start. Of several copies of one, keeps the one that got furthest.
fn keep_latest_copies(ledgers: &mut Vec<(PathBuf, Ledger)>) {
    ledgers.sort_by_key(|(folder, ledger)| (id(folder), Reverse(ledger.runs.len())));
    ledgers.dedup_by_key(|(folder, _)| id(folder));
}

/// Keeps the batch that are split like the newest one, unless their part was run again later.
/// Returns the ids of the others: state folders also hold those of earlier days.
fn keep_latest_parts(ledgers: &mut Vec<(PathBuf, Ledger)>) -> Vec<String> {
    let plans: Vec<Plan> = ledgers.iter().map(|it| it.1.plan.clone()).collect();
    let mut later = plans.iter();
    let others = ledgers.extract_if(.., |(_, Ledger { plan, .. })| {
        later.next();
        let repeats = |it: &Plan| it.partition == plan.partition && it.options == plan.options;
        let is_split_otherwise = |it: &Plan| it.partition.of != plan.partition.of;
        later.clone().any(repeats) || plans.last().is_some_and(is_split_otherwise)
    });
    others.map(|(folder, _)| id(&folder)).collect()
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

fn missing_parts(parts: &[(Plan, Vec<CompletedTask>)]) -> Vec<String> {
    let all = || parts.iter().map(|(plan, _)| plan.partition);
    let of = all().map(|it| it.of).max().unwrap_or(1);
    let is_missing = |part: &usize| !all().any(|it| it.of == of && it.part == *part);
    let missing = (1..=of).filter(is_missing);
    missing
        .map(|part| format!("Part {part} of {of} is not on this page."))
        .collect()
}

/// One batch with the runs of all parts.
fn join(parts: Vec<(Plan, Vec<CompletedTask>)>) -> Result<(Plan, Vec<CompletedTask>), Problem> {
    let different = || {
        Problem::new(
            "these batches compare or explore different things",
            "name only the parts of one batch",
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
