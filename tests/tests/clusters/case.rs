//! Says for each test when it runs, on which cluster, and what it needs from the host.
//!
//! A test is named `CLUSTER::GROUP::MODULE::FUNCTION`. nextest takes tests in the order of their names, so
//! those that share a cluster follow each other. `.config/nextest.toml` selects tests by the first two parts.

use libtest_mimic::Trial;
use quorate_scenarios::needs::Need;
use quorate_scenarios::shared::Cluster;
use quorate_scenarios::{Bench, trials};

/// Lists the tests of a module, each as `GROUP, CLUSTER, NEED...: FUNCTION;`. The compiler reports a
/// test that is not listed as dead code.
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

/// When a test runs. Each group except `Quick` has a nextest profile of the same name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Group {
    /// `./quickstart test`, and CI too.
    Quick,
    /// What must pass before a change lands.
    Ci,
    /// More cases in which checks and faults must give the right verdict.
    Verdicts,
    /// More ways to build, reuse and remove clusters.
    Lifecycle,
    /// Clusters that somebody else built.
    Existing,
    /// Upgrades of Kubernetes.
    Upgrades,
    /// Clusters with Calico, which must be downloaded.
    Calico,
}

/// The test for one line of [`cases`]. `path` is the full path of its function.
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
