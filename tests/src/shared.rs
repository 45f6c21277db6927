//! Clusters that tests share, although nextest gives each test its own process.
//!
//! The first test that borrows a cluster builds it with `quorate up`. No test knows whether it is the
//! last, so each one starts `remove-when-idle.sh`. After a failed test, the next one gets a new cluster.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_model::event::{EventKind, Phase, Verdict};
use quorate_model::history::log::read as read_log;

use crate::{Bench, benches, fixture, timing};

/// Where a test runs. The topologies of the shared clusters are in `tests/fixtures/shared`.
#[derive(Debug, Clone, Copy)]
pub enum Cluster {
    /// The shared cluster with one master.
    OneMaster,
    /// The shared cluster with one master and two workers.
    Workers,
    /// The shared cluster with three masters.
    ThreeMasters,
    /// The same with a balancer that asks `/readyz`.
    Readyz,
    /// The shared cluster with two balancers, and with etcd on its own machines.
    Separate,
    /// The shared cluster that is built from a company's files.
    Company,
    /// The test starts its own machines, with one master at most.
    DedicatedSmall,
    /// The test starts its own machines, with several masters or members of etcd.
    DedicatedLarge,
}

impl Cluster {
    /// The name of its topology, and the beginning of the names of its tests.
    pub fn name(self) -> &'static str {
        match self {
            Self::OneMaster => "one-master",
            Self::Workers => "workers",
            Self::ThreeMasters => "three-masters",
            Self::Readyz => "readyz",
            Self::Separate => "separate",
            Self::Company => "company",
            Self::DedicatedSmall => "dedicated-small",
            Self::DedicatedLarge => "dedicated-large",
        }
    }

    /// Environment variables for all commands, including `quorate up`.
    fn env(self) -> &'static [(&'static str, &'static str)] {
        match self {
            // Settings for the user's own Vagrantfiles must not reach those of a run.
            Self::ThreeMasters => &[
                ("VAGRANT_DOTFILE_PATH", ".theirs"),
                ("VAGRANT_VAGRANTFILE", "Theirs"),
            ],
            Self::Company => &[
                ("DEPLOY_TOKEN", "Planted-variable"),
                ("HTTPS_PROXY", "http://ada:Planted-proxy@127.0.0.1:1"),
                (
                    "QUORATE_LOG",
                    "quorate_remote=debug,quorate_providers=debug",
                ),
            ],
            _ => &[],
        }
    }

    /// Runs a test there.
    pub fn run(self, bench: Bench, test: impl FnOnce(Bench)) {
        match self {
            Self::DedicatedSmall | Self::DedicatedLarge => test(bench),
            _ => self.lend(bench, test),
        }
    }

    /// Runs a test on the shared cluster, and builds that first if necessary.
    fn lend(self, bench: Bench, test: impl FnOnce(Bench)) {
        let lock = File::create(self.lock_file()).unwrap();
        lock.lock().unwrap();
        let directory = self.directory();
        std::fs::create_dir_all(&directory).unwrap();
        let mut bench = bench.state_in(directory.join("state"));
        self.remove_when_idle(&bench);

        // This file stays if the test fails or is killed.
        let unfinished = directory.join("unfinished");
        if unfinished.exists() {
            std::fs::rename(&unfinished, directory.join("failed")).unwrap();
            bench.succeed(&["down"]);
            bench.succeed(&["clean", "--all"]);
        }
        File::create(&unfinished).unwrap();

        let needs_build = bench.persistent_cluster().is_none();
        let topology = fixture(&format!("shared/{}.yaml", self.name()));
        if needs_build {
            // First, because `env` may name a proxy that does not answer.
            bench.succeed(&["setup", "fetch", "--provider", "docker"]);
        }
        for (name, value) in self.env() {
            bench = bench.env(name, value);
        }
        if needs_build {
            bench.up(&topology);
        }

        let state = bench.state.clone();
        let before = crate::runs(&state);
        test(bench);
        for run in crate::runs(&state).difference(&before) {
            assert_used_and_cleaned_up(run);
        }
        std::fs::remove_file(unfinished).unwrap();
    }

    /// It is outside of the cluster's directory, which is deleted while the lock is held.
    fn lock_file(self) -> PathBuf {
        benches().join(format!("{}.lock", self.name()))
    }

    /// Each `cargo nextest run` or `cargo test` has its own.
    fn directory(self) -> PathBuf {
        let id = std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| std::process::id().to_string());
        benches().join(format!("{}-{id:.8}", self.name()))
    }

    fn remove_when_idle(self, bench: &Bench) {
        let borrower = bench.directory().to_str().unwrap();
        std::fs::write(self.directory().join("borrower"), borrower).unwrap();
        // `tests/run` waits for the lock, and fails if there are errors.
        let errors = File::options()
            .create(true)
            .append(true)
            .open(benches().join("removals.errors"))
            .unwrap();
        duct::cmd!(
            "setsid",
            "--fork",
            "flock",
            "--shared",
            benches().join("removals.lock"),
            crate::workspace().join("tests/src/remove-when-idle.sh"),
            &bench.binary,
            self.directory(),
            self.lock_file(),
            borrower
        )
        .stdin_null()
        .stdout_null()
        .stderr_file(errors)
        .run()
        .unwrap();
    }
}

/// Asserts that a run has used the shared cluster, and has left it fit for the next test. The verdict
/// does not show that: it only has the first thing that went wrong.
fn assert_used_and_cleaned_up(run: &Path) {
    let events = read_log(&run.join("events.jsonl")).unwrap().events;
    let run = run.display();
    assert!(
        !timing::has_built_cluster(&events),
        "{run} has built its own cluster, because its topology differs from the shared one"
    );
    let mut cleanups = Vec::new();
    for event in &events {
        match &event.what {
            EventKind::SpanStarted {
                span,
                phase: Phase::CleanUp,
                ..
            } => cleanups.push(span),
            EventKind::SpanEnded {
                span,
                verdict,
                message,
                ..
            } if cleanups.contains(&span) => assert!(
                *verdict == Verdict::Passed && message.is_none(),
                "{run} has not cleaned up: {message:?}"
            ),
            _ => {}
        }
    }
}
