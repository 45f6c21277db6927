//! Test registration: each test declares its group, its cluster and its host prerequisites.
//!
//! Tests are named `CLUSTER::GROUP::MODULE::FUNCTION`. nextest runs tests in name order, so tests
//! that share a cluster run consecutively. `.config/nextest.toml` filters on the first two parts.

use libtest_mimic::Trial;
use quorate_scenarios::needs::Need;
use quorate_scenarios::shared::Cluster;
use quorate_scenarios::{Bench, trials};

/// Registers a module's tests, each as `GROUP, CLUSTER, NEED...: FUNCTION;`. An unregistered test
/// triggers a dead code warning.
macro_rules! cases {
    ($($group:ident, $cluster:ident $(, $need:ident)*: $test:ident;)+) => {
        pub(crate) fn cases() -> Vec<libtest_mimic::Trial> {
            vec![$(crate::case::trial(
                crate::case::Group::$group,
                quorate_scenarios::shared::Cluster::$cluster,
                &[$(quorate_scenarios::needs::Need::$need),*],
                concat!(module_path!(), "::", stringify!($test)),
                $test,
            )),+]
        }
    };
}
pub(crate) use cases;

/// Determines when a test runs. Each group except `Quick` has a nextest profile of the same name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Group {
    /// Smoke tests, run by `./quickstart test` and in CI.
    Quick,
    /// Tests that must pass before a change is merged.
    Ci,
    /// Further tests that checks and faults produce the correct verdict.
    Verdicts,
    /// Further tests of building, reusing and removing clusters.
    Lifecycle,
    /// Tests on existing clusters, which Quorate did not build.
    Existing,
    /// Kubernetes upgrades.
    Upgrades,
    /// Tests with Calico, which has to be downloaded.
    Calico,
}

/// Creates the trial for one [`cases`] entry. `path` is the full path of the test function.
pub(crate) fn trial(
    group: Group,
    cluster: Cluster,
    needs: &[Need],
    path: &str,
    test: fn(Bench),
) -> Trial {
    let (_crate, function) = path.split_once("::").unwrap();
    let name = format!("{}::{group:?}::{function}", cluster.name()).to_lowercase();
    trials::needing(&[&[Need::Docker], needs].concat(), &name, move || {
        let bench = Bench::new(crate::QUORATE).env("QUORATE_PROVIDER", "docker");
        cluster.run(bench, test);
    })
}
