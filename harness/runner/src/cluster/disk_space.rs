//! Monitors free disk space on this host, where the machines' disks grow during a run.

use std::path::Path;
use std::time::Duration;

use quorate_model::problem::Problem;
use quorate_providers::machine::provider::Provider;

/// The polling interval for free space.
const SPACE_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum free space in bytes. Below this, the disk may have filled up between two polls.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// Waits until the host runs out of space, and returns the error message. Machines on a full host
/// get I/O errors even though their own disks have room.
pub(super) async fn wait_until_full(provider: &dyn Provider) -> String {
    let Some(directory) = provider.storage().await else {
        return std::future::pending().await;
    };
    loop {
        if let Some(problem) = low_space_error(&directory, MIN_FREE_BYTES) {
            return problem.into();
        }
        tokio::time::sleep(SPACE_INTERVAL).await;
    }
}

/// Returns a problem if the file system of `directory` has fewer than `reserve` bytes free.
fn low_space_error(directory: &Path, reserve: u64) -> Option<Problem> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    (free < reserve).then(|| {
        Problem::new(
            format!(
                "the host's disk is full: {} has only {} MiB left for the machines",
                directory.display(),
                free >> 20
            ),
            "free up disk space",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_space_error_triggers_below_the_reserve() {
        let directory = std::env::temp_dir();
        assert_eq!(low_space_error(&directory, 1), None);
        assert!(low_space_error(&directory, u64::MAX).is_some());
    }
}
