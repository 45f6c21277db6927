//! Deletes the oldest runs that exceed the limits for age and total size.
//!
//! The newest run, runs in progress and runs that left something on the host are kept.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use super::store::{Folder, StoreError, runs};

/// Deletes runs that are older than `age`, and the oldest until the rest fit into `size` bytes.
/// Returns a sentence for each deleted run.
pub fn tidy(age: Duration, size: u64) -> Result<Vec<String>, StoreError> {
    tidy_in(&runs(), age, size, Timestamp::now())
}

fn tidy_in(
    runs: &Path,
    age: Duration,
    size: u64,
    now: Timestamp,
) -> Result<Vec<String>, StoreError> {
    let mut folders = Folder::all_in(runs)?;
    let mut total = size_of(runs);
    folders.pop();
    let mut deleted = Vec::new();
    for folder in folders {
        // Somebody else may have put a folder here.
        let Some(started) = folder.started() else {
            continue;
        };
        let reason = match Duration::try_from(now.duration_since(started)) {
            Ok(old) if old > age => "too old",
            _ if total > size => "over the size limit",
            _ => continue,
        };
        let own = size_of(folder.path());
        if folder.delete()? {
            total -= own;
            deleted.push(format!(
                "deleted run {} ({} KiB): {reason}",
                folder.run(),
                own / 1024
            ));
        }
    }
    Ok(deleted)
}

/// The size of all readable files in a folder and its subfolders.
fn size_of(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => size_of(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.len()),
    });
    sizes.sum()
}

#[cfg(test)]
mod tests;
