//! Identifies what a batch tests, so that only parts that belong together are merged.

use std::fmt::Debug;
use std::process::Command;

use quorate_engine::scenario::Scenario;
use quorate_model::DEFAULT_NETWORK;
use sha2::{Digest, Sha256};

/// Returns a hash of the scenarios with their clusters, workloads and waivers, of Quorate's version,
/// and of the `settings` that decide how the runs are split.
///
/// Hosts may differ in their provider, their network and the location of their checkout.
pub(super) fn fingerprint<'a>(
    scenarios: impl IntoIterator<Item = &'a Scenario>,
    settings: impl Debug,
) -> String {
    let directory = std::env::current_dir().unwrap_or_default();
    let directory = directory.display().to_string();
    let mut hash = Sha256::new_with_prefix(format!("{} {settings:?}", env!("CARGO_PKG_VERSION")));
    for scenario in scenarios {
        let mut cluster = scenario.cluster.clone();
        cluster.move_to(DEFAULT_NETWORK);
        let with_paths = format!("{cluster:?} {:?}", scenario.workload);
        hash.update(format!("{} {:?}", scenario.text, scenario.accepted));
        hash.update(with_paths.replace(&format!("\"{directory}"), "\""));
    }
    format!("{:.16}", hex::encode(hash.finalize()))
}

/// Returns the Git commit that is checked out in the current directory, if there is one.
pub(super) fn current_commit() -> Option<String> {
    let git = Command::new("git").args(["rev-parse", "HEAD"]).output();
    let output = git.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
