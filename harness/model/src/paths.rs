//! The directories of Quorate on this host: the cache, which can be deleted, and the state, which must
//! be kept.

use std::path::PathBuf;

use crate::problem::Problem;

/// The cache for downloads and images: `QUORATE_CACHE`, or the user's cache directory.
pub fn cache() -> PathBuf {
    directory("QUORATE_CACHE", dirs::cache_dir(), ".cache")
}

/// The state directory with all runs: `QUORATE_STATE`, or the user's state directory.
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

/// The message of an error in the state directory, with the fix if the disk is full.
pub fn explain(error: &std::io::Error) -> String {
    let fix = "free some disk space, or set QUORATE_STATE to a directory on another disk";
    if error.kind() == std::io::ErrorKind::StorageFull {
        Problem::new(error, fix).into()
    } else {
        error.to_string()
    }
}
