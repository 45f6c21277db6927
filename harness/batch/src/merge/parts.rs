//! Selects the parts that belong together, and finds those that are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use quorate_model::gap::Gap;

use super::hosts::{self, earlier_night_reason, host_of, is_earlier_night, other_commit_reason};
use super::is_part;
use crate::plan::Partition;
use crate::store::{Ledger, id};

const RUN_AGAIN: &str = "run all parts again, with the same files and options";

/// What a merged report leaves out.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) gaps: Vec<Gap>,
    /// The IDs of the batches and runs that newer ones have replaced.
    pub(super) excluded: Vec<String>,
    /// The state directories whose results the gap of a part already rejects.
    rejected_hosts: BTreeSet<PathBuf>,
}

/// Keeps the `ledgers` and standalone `runs` that count. The ledgers must be sorted oldest first.
pub(super) fn select(ledgers: &mut Vec<Ledger>, runs: &mut Vec<PathBuf>) -> Selection {
    let mut host_gaps = hosts::gaps(ledgers, runs);
    let mut selection = select_parts(ledgers, runs);
    host_gaps.retain(|host, _| !selection.rejected_hosts.contains(host));
    selection.gaps.extend(host_gaps.into_values());
    selection
}

/// Removes the results that newer parts replace, and finds the parts that are missing.
///
/// The newest part defines the night. Every command that ran a part in that night must have run
/// all of its parts, so no other batch can stand in for a missing one.
fn select_parts(ledgers: &mut Vec<Ledger>, runs: &mut Vec<PathBuf>) -> Selection {
    let Some(newest) = ledgers.iter().rfind(|ledger| is_part(ledger)) else {
        return Selection::default();
    };
    let newest = newest.directory.clone();
    let is_current = |directory: &Path| !is_earlier_night(directory, &newest);

    let mut commands: BTreeMap<_, Vec<&Ledger>> = BTreeMap::new();
    for ledger in ledgers.iter() {
        if is_part(ledger) && is_current(&ledger.directory) {
            let command = (ledger.plan.partition.of, &ledger.plan.fingerprint);
            commands.entry(command).or_default().push(ledger);
        }
    }
    let mut selection = Selection::default();
    let mut selected = BTreeSet::new();
    for (&(of, _), batches) in &commands {
        let commit = batches
            .iter()
            .rev()
            .find_map(|ledger| ledger.plan.commit.as_ref());
        for part in 1..=of {
            let partition = Partition { part, of };
            let Some(found) = batches
                .iter()
                .rfind(|ledger| ledger.plan.partition == partition)
            else {
                let unfit = ledgers
                    .iter()
                    .rfind(|ledger| ledger.plan.partition == partition);
                selection.gaps.push(missing_part(partition, unfit, &newest));
                selection.rejected_hosts.extend(unfit.map(host_of));
                continue;
            };
            selected.insert(found.directory.clone());
            if let (Some(expected), Some(actual)) = (commit, &found.plan.commit)
                && expected != actual
            {
                let reason = other_commit_reason(actual, expected);
                selection.gaps.push(part_gap(partition, reason, RUN_AGAIN));
                selection.rejected_hosts.insert(host_of(found));
            }
        }
    }

    let is_replaced = |ledger: &mut Ledger| {
        !is_current(&ledger.directory) || is_part(ledger) && !selected.contains(&ledger.directory)
    };
    let old_batches = ledgers
        .extract_if(.., is_replaced)
        .map(|ledger| ledger.directory);
    let old_runs = runs.extract_if(.., |run| !is_current(run));
    selection.excluded = old_batches
        .chain(old_runs)
        .map(|directory| id(&directory))
        .collect();
    selection
}

/// Explains why a part is missing. `unfit` is the newest batch with its number, if there is one.
fn missing_part(partition: Partition, unfit: Option<&Ledger>, newest: &Path) -> Gap {
    match unfit {
        None => part_gap(
            partition,
            "its results are missing".to_owned(),
            "check the job that ran it, and pass its state directory",
        ),
        Some(Ledger { directory, .. }) if is_earlier_night(directory, newest) => part_gap(
            partition,
            earlier_night_reason(directory, newest),
            RUN_AGAIN,
        ),
        Some(_) => part_gap(
            partition,
            "the parts differ in their scenarios, files, options or version of Quorate".to_owned(),
            RUN_AGAIN,
        ),
    }
}

fn part_gap(partition: Partition, reason: String, fix: &str) -> Gap {
    let what = format!("part {} of {}", partition.part, partition.of);
    Gap::new(format!("part:{partition}"), what, reason, fix).transient()
}
