//! Runs the built-in scenarios and those in `tests/scenarios` on every provider. Tests are named
//! `PROVIDER::SCENARIO`, for example `docker::kill-master2`.
//!
//! If a provider does not work on this host, its tests are skipped, or fail if `QUORATE_PROVIDER`
//! requests it. If no provider works, one test fails to report this.

#![allow(clippy::unwrap_used)]

use std::path::{Path, PathBuf};

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load;
use quorate_model::event::Verdict;
use quorate_providers::machine::provider::Provider;
use quorate_providers::machine::providers;
use quorate_runner::cluster::can_share_cluster;
use quorate_runner::support::unsupported as unsupported_steps;
use quorate_scenarios::shared::Cluster;
use quorate_scenarios::trials::ProviderTests;
use quorate_scenarios::{Bench, fixture, trials, workspace};
use tokio_util::sync::CancellationToken;

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

/// Slow scenarios that `clusters/operations.rs` runs with further assertions.
const TESTED_ELSEWHERE: [&str; 2] = ["renewed-certificates.yaml", "upgrade.yaml"];

#[tokio::main]
async fn main() {
    let mut tests = ProviderTests::from_env();
    for provider in providers::all() {
        let provider_problem = trials::problem(provider.as_ref()).await;
        for file in scenarios() {
            let problem = match &provider_problem {
                None if !trials::is_selected() => unsupported(provider.as_ref(), &file).await,
                known => known.clone(),
            };
            let name = file.file_stem().unwrap().to_string_lossy().into_owned();
            let provider = provider.name();
            tests.add(provider, &name, problem.as_deref(), move || {
                assert_passes(&file, provider);
                Ok(())
            });
        }
    }
    tests.run().await;
}

fn scenarios() -> Vec<PathBuf> {
    let entries = ["scenarios", "tests/scenarios"]
        .into_iter()
        .flat_map(|directory| std::fs::read_dir(workspace().join(directory)).unwrap())
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = entries
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .filter(|path| !TESTED_ELSEWHERE.iter().any(|name| path.ends_with(name)))
        .collect();
    files.sort();
    assert!(!files.is_empty(), "there are no scenarios");
    files
}

/// Returns the reason why the provider or this host cannot run a scenario, if there is one.
async fn unsupported(provider: &dyn Provider, file: &Path) -> Option<String> {
    // An invalid scenario must fail its test rather than be skipped.
    let loaded = load(file, &LoadOptions::default()).ok()?;
    let problems = unsupported_steps(
        &loaded.scenario,
        Some(provider.name()),
        &CancellationToken::new(),
    )
    .await
    .unwrap();
    problems.problems.first_error()
}

fn assert_passes(file: &Path, provider: &str) {
    let test = |bench: Bench| {
        let run = bench.run(file, &["--provider", provider]);
        run.assert(Verdict::Passed).assert_clean(&bench);
    };
    let bench = Bench::new(QUORATE).env("QUORATE_ACCEPT", fixture("without-etcd-upgrade.yaml"));
    match shared_cluster(file) {
        Some(cluster) if provider == "docker" => cluster.run(bench, test),
        _ => test(bench),
    }
}

/// Returns the shared cluster that matches a scenario's topology. Scenarios that run custom
/// commands get a dedicated cluster, because the commands could modify a shared one.
fn shared_cluster(file: &Path) -> Option<Cluster> {
    let read = |file: &Path| load(file, &LoadOptions::default()).unwrap().scenario;
    let scenario = read(file);
    let examples = [
        (Cluster::ThreeMasters, "scenarios/kill-master2.yaml"),
        (Cluster::Readyz, "scenarios/stop-etcd.yaml"),
    ];
    let (cluster, _) = examples
        .into_iter()
        .find(|(_, example)| can_share_cluster(&scenario, &read(&workspace().join(example))))?;
    (!scenario.may_claim_volumes()).then_some(cluster)
}
