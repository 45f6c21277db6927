//! Watches the free space of this host, where the disks of built machines grow.

use std::path::Path;
use std::time::Duration;

use quorate_model::problem::Problem;
use quorate_providers::machine::provider::Provider;

/// The time between two looks at the free space of the host.
const SPACE_INTERVAL: Duration = Duration::from_millis(200);
/// With fewer free bytes than this, the disk of the host may have been full between two looks.
const RESERVE: u64 = 256 << 20;

/// Waits until the host runs out of space, and returns the message. Machines then get I/O errors
/// although their own disks are not full.
pub(super) async fn exhausted(provider: &dyn Provider) -> String {
    let Some(directory) = provider.storage().await else {
        return std::future::pending().await;
    };
    loop {
        if let Some(problem) = low_space_error(&directory, RESERVE) {
            return problem.into();
        }
        tokio::time::sleep(SPACE_INTERVAL).await;
    }
}

/// Says so if the disk of a directory has fewer than `reserve` bytes left.
fn low_space_error(directory: &Path, reserve: u64) -> Option<Problem> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    (free < reserve).then(|| {
        Problem::new(
            format!(
                "the disk of this host is full: {} has only {} MiB left for the machines",
                directory.display(),
                free >> 20
            ),
            "free some space",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_lacks_space_if_less_than_the_reserve_is_free() {
        let directory = std::env::temp_dir();
        assert_eq!(low_space_error(&directory, 1), None);
        assert!(low_space_error(&directory, u64::MAX).is_some());
    }
}
