//! Says for each test when it runs, on which cluster, and what it needs from the host.
//!
//! A test is named `CLUSTER::GROUP::MODULE::FUNCTION`. nextest takes tests in the order of their names, so
//! those that share a cluster follow each other. `.config/nextest.toml` selects tests by the first two parts.

use libtest_mimic::Trial;
use quorate_scenarios::needs::Need;
use quorate_scenarios::shared::SharedCluster;
use quorate_scenarios::{Bench, trials};

/// Lists the tests of a module, each as `GROUP, CLUSTER, NEED...: FUNCTION;`. The compiler reports a
/// test that is not listed as dead code.
macro_rules! cases {
    ($($group:ident, $cluster:ident $(, $need:ident)*: $test:ident;)+) => {
        pub(crate) fn cases() -> Vec<libtest_mimic::Trial> {
            vec![$(crate::case::trial(
                crate::case::Group::$group,
                crate::case::Cluster::$cluster,
                &[$(quorate_scenarios::needs::Need::$need),*],
                concat!(module_path!(), "::", stringify!($test)),
                $test,
            )),+]
        }
    };
}
pub(crate) use cases;

/// The profile of nextest that runs a test.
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
    Attached,
    /// Upgrades of Kubernetes.
    Upgrades,
    /// Clusters with Calico, which must be downloaded.
    Calico,
}

/// Where a test runs. The topologies of the shared clusters are in `tests/fixtures/shared`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cluster {
    /// The shared cluster with one master.
    OneMaster,
    /// The shared cluster with one master and two workers.
    Workers,
    /// The shared cluster with three masters.
    ThreeMasters,
    /// The shared cluster with two balancers, and with etcd on its own machines.
    Separate,
    /// The shared cluster that is built from a company's files.
    Company,
    /// The test starts its own machines, with one master at most.
    OwnSmall,
    /// The test starts its own machines, with several masters or members of etcd.
    OwnLarge,
}

impl Cluster {
    fn name(self) -> &'static str {
        match self {
            Self::OneMaster => "one-master",
            Self::Workers => "workers",
            Self::ThreeMasters => "three-masters",
            Self::Separate => "separate",
            Self::Company => "company",
            Self::OwnSmall => "own-small",
            Self::OwnLarge => "own-large",
        }
    }

    fn shared(self) -> Option<SharedCluster> {
        let env: &[_] = match self {
            Self::OwnSmall | Self::OwnLarge => return None,
            Self::OneMaster | Self::Workers | Self::Separate => &[],
            // Settings for the user's own Vagrantfiles must not reach those of a run.
            Self::ThreeMasters => &[
                ("VAGRANT_DOTFILE_PATH", ".theirs"),
                ("VAGRANT_VAGRANTFILE", "Theirs"),
            ],
            Self::Company => &[
                ("DEPLOY_TOKEN", "Planted-variable"),
                ("HTTPS_PROXY", "http://ada:Planted-proxy@127.0.0.1:1"),
                ("QUORATE_LOG", "quorate_machines=debug"),
            ],
        };
        let name = self.name();
        Some(SharedCluster { name, env })
    }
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
        match cluster.shared() {
            Some(shared) => shared.lend(bench, test),
            None => test(bench),
        }
    })
}
