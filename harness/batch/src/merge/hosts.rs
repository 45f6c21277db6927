//! Finds the hosts whose results do not belong with the others. Each state directory is one host.
//!
//! This needs no part numbers, so it also covers nextest's parts and unpartitioned batches.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use quorate_model::gap::Gap;

use super::is_part;
use crate::store::{Ledger, id, started, state_of};

/// Results that started this long before the newest ones are from another night.
const NIGHT: SignedDuration = SignedDuration::from_hours(12);

/// Returns the gap of each host that has nothing from the latest night, or that tested only other
/// commits in that night. The ledgers must be sorted oldest first.
pub(super) fn gaps(ledgers: &[Ledger], runs: &[PathBuf]) -> BTreeMap<PathBuf, Gap> {
    let batches = ledgers.iter().map(|ledger| ("batch", &ledger.directory));
    let mut results = Vec::from_iter(batches.chain(runs.iter().map(|run| ("run", run))));
    results.sort_by_key(|(_, directory)| started(directory));
    let Some(&(_, newest)) = results.last() else {
        return BTreeMap::new();
    };
    let latest_by_host: BTreeMap<_, _> = results
        .into_iter()
        .map(|result| (state_of(result.1), result))
        .collect();

    let mut gaps = other_commits(ledgers, newest);
    for (host, (kind, directory)) in latest_by_host {
        if is_earlier_night(directory, newest) {
            let reason = earlier_night_reason(directory, newest);
            gaps.insert(host.to_owned(), gap(kind, directory, reason));
        }
    }
    gaps
}

/// Returns the gap of each host that did not test the commit of the newest part, or of the newest
/// batch if there are no parts. A host may have tested other commits as well.
fn other_commits(ledgers: &[Ledger], newest: &Path) -> BTreeMap<PathBuf, Gap> {
    let current = ledgers
        .iter()
        .filter(|ledger| !is_earlier_night(&ledger.directory, newest));
    let tested =
        Vec::from_iter(current.filter_map(|ledger| Some((ledger, ledger.plan.commit.as_ref()?))));
    let newest_part = tested.iter().rfind(|(ledger, _)| is_part(ledger));
    let Some(&(_, expected)) = newest_part.or(tested.last()) else {
        return BTreeMap::new();
    };
    let (matching, others): (Vec<_>, Vec<_>) = tested
        .into_iter()
        .partition(|(_, commit)| *commit == expected);
    let mut gaps = BTreeMap::new();
    for (ledger, commit) in others {
        let reason = other_commit_reason(commit, expected);
        gaps.insert(host_of(ledger), gap("batch", &ledger.directory, reason));
    }
    for (ledger, _) in matching {
        gaps.remove(&host_of(ledger));
    }
    gaps
}

/// The gap is transient, because accepting it would hide a host that never delivers again.
fn gap(kind: &str, directory: &Path, reason: String) -> Gap {
    Gap::new(
        format!("{kind}:{}", id(directory)),
        state_of(directory).display(),
        reason,
        "check the job of that host, or leave its directory out",
    )
    .transient()
}

pub(super) fn host_of(ledger: &Ledger) -> PathBuf {
    state_of(&ledger.directory).to_owned()
}

pub(super) fn is_earlier_night(directory: &Path, newest: &Path) -> bool {
    let times = started(directory).zip(started(newest));
    times.is_some_and(|(time, newest)| newest.duration_since(time) > NIGHT)
}

pub(super) fn earlier_night_reason(directory: &Path, newest: &Path) -> String {
    format!(
        "its latest results, {}, started more than {} hours before {}",
        id(directory),
        NIGHT.as_hours(),
        id(newest)
    )
}

pub(super) fn other_commit_reason(actual: &str, expected: &str) -> String {
    format!("it tested commit {actual:.12}, not {expected:.12}")
}
