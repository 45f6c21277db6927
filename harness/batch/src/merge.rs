//! Merges batches and runs from several state directories, for `quorate report --batch`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_model::problem::Problem;
use quorate_model::record::EVENT_LOG_FILE;
use quorate_runner::results::Finished;

use crate::plan::{BatchKind, CompletedTask, Partition, Plan, Task};
use crate::results::Results;
use crate::store::{LEDGER, Ledger, id};

/// The maximum directory depth at which runs and batches are found.
const DEPTH: usize = 6;

/// Merges the results of all batches and runs found under `directories`.
///
/// With `--partition`, each part is stored as its own batch. If the newest batch is such a part,
/// only the newest batch for each part is included, and older batches are ignored.
///
/// # Errors
/// Fails if a directory contains no run or batch, or if the batches differ in their kind, or in
/// the scenario that they explore.
pub fn merge(directories: &[PathBuf]) -> Result<Results, Box<dyn Error>> {
    let (mut ledgers, mut standalone_runs) = find_batches_and_runs(directories)?;
    let plan = ledgers.last().map(|newest| newest.plan.clone());
    let mut results = Results::new(plan.unwrap_or_else(|| Plan::new(BatchKind::List(Vec::new()))));
    let total_parts = results.plan.partition.of;
    if total_parts > 1 {
        results.notes = select_parts(
            &mut ledgers,
            &std::mem::take(&mut standalone_runs),
            total_parts,
        );
    }
    let must_share_configuration =
        total_parts > 1 || !matches!(results.plan.kind, BatchKind::List(_));
    let differs = |ledger: &Ledger| ledger.plan.fingerprint != results.plan.fingerprint;
    if must_share_configuration && ledgers.iter().any(differs) {
        let note = "The parts used different options, files or paths. Check that they tested the same configuration.";
        results.notes.push(note.to_owned());
    }
    if let BatchKind::List(names) = &mut results.plan.kind {
        names.clear();
    }
    for ledger in ledgers {
        add_batch(&mut results, ledger)?;
    }
    // Standalone runs, such as those started by nextest, are included only in a `BatchKind::List`.
    if let BatchKind::List(names) = &mut results.plan.kind {
        for directory in standalone_runs {
            let run = Finished::read(&directory)?;
            names.push(run.summary.run.scenario.clone());
            let task = Task::Listed;
            results.done.push(CompletedTask { task, run });
        }
    }
    results.plan.skipped.sort();
    results.plan.skipped.dedup();
    Ok(results)
}

/// Finds the batches, oldest first, and the runs that belong to none of them.
fn find_batches_and_runs(
    directories: &[PathBuf],
) -> Result<(Vec<Ledger>, Vec<PathBuf>), Box<dyn Error>> {
    let mut found = BTreeSet::new();
    for directory in directories {
        let path = directory.canonicalize();
        let path = path.map_err(|error| format!("{}: {error}", directory.display()))?;
        let nested = find_result_directories(&path, DEPTH);
        if nested.is_empty() {
            let problem = format!("no runs or batches found in {}", directory.display());
            return Err(Problem::new(problem, "pass a state directory, or a copy of one").into());
        }
        found.extend(nested);
    }
    let (batches, mut runs): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|directory| directory.join(LEDGER).is_file());
    let ledgers = batches.iter().map(|directory| Ledger::read(directory));
    let mut ledgers = ledgers.collect::<Result<Vec<_>, _>>()?;
    let in_batches: BTreeSet<_> = ledgers.iter().flat_map(Ledger::run_directories).collect();
    runs.retain(|run| !in_batches.contains(run));
    // If a batch was copied, keep the copy with the most runs.
    ledgers.sort_by_key(|ledger| (id(&ledger.directory), Reverse(ledger.runs.len())));
    ledgers.dedup_by_key(|ledger| id(&ledger.directory));
    Ok((ledgers, runs))
}

fn find_result_directories(directory: &Path, depth: usize) -> Vec<PathBuf> {
    if directory.join(LEDGER).is_file() || directory.join(EVENT_LOG_FILE).is_file() {
        return vec![directory.to_owned()];
    }
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| depth > 0 && entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .flat_map(|entry| find_result_directories(&entry.path(), depth - 1))
        .collect()
}

/// Keeps the newest batch of each part. Returns notes about what is excluded or missing.
fn select_parts(
    ledgers: &mut Vec<Ledger>,
    standalone_runs: &[PathBuf],
    parts: usize,
) -> Vec<String> {
    let mut selected = Vec::new();
    let mut notes = Vec::new();
    for part in 1..=parts {
        let partition = Partition { part, of: parts };
        match ledgers
            .iter()
            .rposition(|ledger| ledger.plan.partition == partition)
        {
            Some(index) => selected.push(ledgers.remove(index)),
            None => notes.push(format!(
                "Part {part} of {parts} is missing from this report."
            )),
        }
    }
    let excluded = ledgers
        .iter()
        .map(|ledger| &ledger.directory)
        .chain(standalone_runs);
    let excluded = Vec::from_iter(excluded.map(|directory| id(directory))).join(", ");
    if !excluded.is_empty() {
        notes.push(format!(
            "This report includes only the newest batch of each part. Excluded: {excluded}."
        ));
    }
    *ledgers = selected;
    notes
}

/// Explains why two batches cannot be merged.
fn describe_mismatch(one: &BatchKind, other: &BatchKind) -> &'static str {
    match (one, other) {
        (BatchKind::Explore(_), BatchKind::Explore(_)) => {
            "cannot merge explorations that differ in their scenario or options"
        }
        _ => "cannot merge a batch of scenarios with an exploration",
    }
}

fn add_batch(results: &mut Results, ledger: Ledger) -> Result<(), Problem> {
    let done = ledger.completed_tasks();
    match (&mut results.plan.kind, ledger.plan.kind) {
        (BatchKind::List(names), BatchKind::List(other_names)) => names.extend(other_names),
        (kind, other) if *kind == other => {}
        (kind, other) => {
            return Err(Problem::new(
                describe_mismatch(kind, &other),
                "pass only the parts of one batch",
            ));
        }
    }
    if let missing_results @ 1.. = ledger.runs.len() - done.len() {
        results.notes.push(format!(
            "Excluded {missing_results} of the runs in batch {}: they ended without a result, or their logs are missing.",
            id(&ledger.directory)
        ));
    }
    results.plan.skipped.extend(ledger.plan.skipped);
    results.done.extend(done);
    Ok(())
}
