//! Shares clusters between tests, even though nextest runs each test in its own process.
//!
//! The first test that needs a cluster builds it with `quorate up`. Since no test knows whether it
//! is the last, each one spawns `remove-when-idle.sh`. After a test fails, the cluster is rebuilt
//! for the next one.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_model::event::{EventKind, Phase, Verdict};
use quorate_model::history::log::read as read_log;

use crate::{Bench, benches, fixture, timing};

/// The cluster that a test runs on. Shared clusters are defined in `tests/fixtures/shared`.
#[derive(Debug, Clone, Copy)]
pub enum Cluster {
    /// Shared: one master.
    OneMaster,
    /// Shared: one master and two workers.
    Workers,
    /// Shared: three masters.
    ThreeMasters,
    /// Shared: three masters, with a load balancer that checks `/readyz`.
    Readyz,
    /// Shared: two load balancers, one master and external etcd.
    Separate,
    /// Shared: custom HAProxy and kubeadm files that contain planted secrets.
    Company,
    /// Not shared: the test builds a cluster with at most one master.
    DedicatedSmall,
    /// Not shared: the test builds a cluster with several masters or etcd members.
    DedicatedLarge,
}

impl Cluster {
    /// The prefix of test names. For a shared cluster, this is also the name of the topology file.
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
            // The user's own Vagrant settings must not affect a run.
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

    /// Runs `test` on this cluster.
    pub fn run(self, bench: Bench, test: impl FnOnce(Bench)) {
        match self {
            Self::DedicatedSmall | Self::DedicatedLarge => test(bench),
            _ => self.run_shared(bench, test),
        }
    }

    /// Locks the shared cluster, builds it if necessary, and runs `test` on it.
    fn run_shared(self, bench: Bench, test: impl FnOnce(Bench)) {
        let lock = File::create(self.lock_file()).unwrap();
        lock.lock().unwrap();
        let directory = self.directory();
        std::fs::create_dir_all(&directory).unwrap();
        let mut bench = bench.state_in(directory.join("state"));
        self.remove_when_idle(&bench);

        // This marker is left behind if the test fails or is killed.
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
            // Download before applying `env`, which may set an unreachable proxy.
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

    /// The lock file is outside the cluster's directory, which is deleted while the lock is held.
    fn lock_file(self) -> PathBuf {
        benches().join(format!("{}.lock", self.name()))
    }

    /// The cluster's directory, unique to this invocation of `cargo nextest run` or `cargo test`.
    fn directory(self) -> PathBuf {
        let id = std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| std::process::id().to_string());
        benches().join(format!("{}-{id:.8}", self.name()))
    }

    fn remove_when_idle(self, bench: &Bench) {
        let borrower = bench.directory().to_str().unwrap();
        std::fs::write(self.directory().join("borrower"), borrower).unwrap();
        // `tests/run` waits for `removals.lock`, and fails if `removals.errors` is not empty.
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

/// Asserts that a run used the shared cluster and cleaned up successfully. The verdict cannot show
/// this, because it reflects only the first failure.
fn assert_used_and_cleaned_up(run: &Path) {
    let events = read_log(&run.join("events.jsonl")).unwrap().events;
    let run = run.display();
    assert!(
        !timing::has_built_cluster(&events),
        "{run} built its own cluster, because its topology differs from the shared one"
    );
    let mut cleanups = Vec::new();
    for event in &events {
        match &event.kind {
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
                "{run} failed to clean up: {message:?}"
            ),
            _ => {}
        }
    }
}
