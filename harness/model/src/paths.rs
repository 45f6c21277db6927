//! Quorate's directories on the host. The cache is safe to delete, but the state must be kept.

use std::path::PathBuf;

use crate::problem::Problem;

/// Returns the cache for downloads and images: `$QUORATE_CACHE`, by default `~/.cache/quorate`.
pub fn cache() -> PathBuf {
    directory("QUORATE_CACHE", dirs::cache_dir(), ".cache")
}

/// Returns the directory that holds all runs: `$QUORATE_STATE`, by default
/// `~/.local/state/quorate`.
pub fn state() -> PathBuf {
    directory("QUORATE_STATE", dirs::state_dir(), ".local/state")
}

fn directory(variable: &str, base: Option<PathBuf>, fallback: &str) -> PathBuf {
    std::env::var_os(variable)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from)
        .unwrap_or_else(|| {
            base.unwrap_or_else(|| PathBuf::from(fallback))
                .join("quorate")
        })
}

/// Formats an I/O error from the state directory, adding a fix if the disk is full.
pub fn explain(error: &std::io::Error) -> String {
    let fix = "free some disk space, or set QUORATE_STATE to a directory on another disk";
    if error.kind() == std::io::ErrorKind::StorageFull {
        Problem::new(error, fix).into()
    } else {
        error.to_string()
    }
}
