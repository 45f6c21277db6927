//! Selects the parts that belong together, and finds those that are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use quorate_model::gap::Gap;

use crate::plan::Partition;
use crate::store::{Ledger, id, started, state_of};

/// Results that started this long before the newest ones are from another night.
const NIGHT: SignedDuration = SignedDuration::from_hours(12);

const RUN_AGAIN: &str = "run all parts again, with the same files and options";

/// What a merged report leaves out.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) gaps: Vec<Gap>,
    /// The IDs of the batches and runs that newer ones have replaced.
    pub(super) excluded: Vec<String>,
}

/// Keeps the `ledgers` and standalone `runs` that count. The ledgers must be sorted oldest first.
///
/// The newest part defines the night. Every command that ran a part in that night must have run
/// all of its parts, so no other batch can stand in for a missing one.
pub(super) fn select(ledgers: &mut Vec<Ledger>, runs: &mut Vec<PathBuf>) -> Selection {
    let Some(newest) = ledgers.iter().rfind(|ledger| is_part(ledger)) else {
        let batches = ledgers
            .iter()
            .map(|ledger| ("batch", ledger.directory.as_path()));
        let runs = runs.iter().map(|run| ("run", run.as_path()));
        return Selection {
            gaps: stale_hosts(batches.chain(runs)),
            excluded: Vec::new(),
        };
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
                selection
                    .gaps
                    .push(missing_part(partition, ledgers, &newest));
                continue;
            };
            selected.insert(found.directory.clone());
            if let (Some(expected), Some(actual)) = (commit, &found.plan.commit)
                && expected != actual
            {
                let reason = format!("it tested commit {actual:.12}, not {expected:.12}");
                selection.gaps.push(part_gap(partition, reason, RUN_AGAIN));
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

fn is_part(ledger: &Ledger) -> bool {
    ledger.plan.partition.of > 1
}

fn is_earlier_night(directory: &Path, newest: &Path) -> bool {
    let times = started(directory).zip(started(newest));
    times.is_some_and(|(time, newest)| newest.duration_since(time) > NIGHT)
}

fn earlier_night_reason(directory: &Path, newest: &Path) -> String {
    format!(
        "its latest results, {}, started more than {} hours before {}",
        id(directory),
        NIGHT.as_hours(),
        id(newest)
    )
}

/// Explains why none of the `ledgers` can serve as this part.
fn missing_part(partition: Partition, ledgers: &[Ledger], newest: &Path) -> Gap {
    match ledgers
        .iter()
        .rfind(|ledger| ledger.plan.partition == partition)
    {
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

/// Returns a gap for each state directory that has nothing from the latest night. This covers
/// nextest's parts, which do not tell Quorate their numbers. Each result comes with its kind.
fn stale_hosts<'a>(results: impl Iterator<Item = (&'a str, &'a Path)>) -> Vec<Gap> {
    let mut results = Vec::from_iter(results);
    results.sort_by_key(|(_, directory)| started(directory));
    let Some(&(_, newest)) = results.last() else {
        return Vec::new();
    };
    let latest_by_host: BTreeMap<_, _> = results
        .into_iter()
        .map(|result| (state_of(result.1), result))
        .collect();
    let mut gaps = Vec::new();
    for (state, (kind, directory)) in latest_by_host {
        if is_earlier_night(directory, newest) {
            gaps.push(Gap::new(
                format!("{kind}:{}", id(directory)),
                state.display(),
                earlier_night_reason(directory, newest),
                "check the job of that host, or leave its directory out",
            ));
        }
    }
    gaps
}
