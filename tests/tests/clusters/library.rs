//! Tests that Rust tests share a cluster across processes and always clean up. The binary under
//! test is `src/bin/rust-test.rs`.

use std::path::Path;

use quorate::Verdict;
use quorate_model::event::EventKind;
use quorate_scenarios::{Bench, Finished, Running, host, label};
use rustix::process::Signal;

crate::case::cases! {
    Ci, DedicatedSmall: rust_tests_share_one_cluster_and_last_one_removes_it;
    Quick, DedicatedSmall: missing_provider_error_says_what_to_install;
    Lifecycle, DedicatedSmall: sigterm_reverts_faults_and_cleans_up;
    Lifecycle, DedicatedSmall: next_test_cleans_up_after_killed_test;
}

const RUST_TEST: &str = env!("CARGO_BIN_EXE_rust-test");

fn start<'a>(bench: &'a Bench, test: &str) -> Running<'a> {
    bench.start(Path::new(test), &[])
}

/// Returns the names of the injected faults and reverts, in order.
fn fault_names(run: &Finished) -> Vec<String> {
    let fault_names = run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Fault { action, .. } => Some(action.name.clone()),
        _ => None,
    });
    fault_names.collect()
}

fn rust_tests_share_one_cluster_and_last_one_removes_it(bench: Bench) {
    let bench = bench.with_runner(RUST_TEST);
    let mut first = start(&bench, "panics");
    let cluster = first.label();
    let second = start(&bench, "passes");

    let first = first.finish();
    first.assert(Verdict::Failed);
    first.assert_reason(&[
        "the test's own code",
        "panicked at tests/src/bin/rust-test.rs:",
        "no widget",
    ]);
    assert_eq!(
        fault_names(&first),
        ["block", "restore"],
        "{}",
        first.details()
    );
    let summary = first.summary();
    let line = summary.steps.last().unwrap().line as usize;
    let code = include_str!("../../src/bin/rust-test.rs")
        .lines()
        .nth(line - 1)
        .unwrap();
    assert!(code.contains("panic!"), "the report points at `{code}`");

    let second = second.finish();
    second.assert(Verdict::Passed);
    for text in [
        "waiting until another test",
        "reusing the cluster",
        "removing the cluster",
    ] {
        assert!(
            second.output.contains(text),
            "`{text}` is missing{}",
            second.details()
        );
    }
    assert_eq!(
        host::containers_and_networks(&cluster),
        Vec::<String>::new()
    );
    second.assert_clean(&bench);
}

fn missing_provider_error_says_what_to_install(bench: Bench) {
    let bench = bench.with_runner(RUST_TEST);
    let path = host::path_without(bench.directory(), "vagrant");
    let bench = bench.env("PATH", path);
    let run = start(&bench, "passes").finish();
    run.assert(Verdict::Error)
        .assert_reason(&["vagrant", "install"])
        .assert_clean(&bench);
}

/// nextest sends SIGTERM to a test that times out.
fn sigterm_reverts_faults_and_cleans_up(bench: Bench) {
    let bench = bench.with_runner(RUST_TEST);
    let mut run = start(&bench, "hangs");
    run.wait_for_start("hang");
    run.signal(Signal::TERM);
    let run = run.finish();
    run.assert(Verdict::Interrupted).assert_clean(&bench);
    assert_eq!(fault_names(&run), ["block", "restore"], "{}", run.details());
}

fn next_test_cleans_up_after_killed_test(bench: Bench) {
    let bench = bench.with_runner(RUST_TEST);
    let mut killed = start(&bench, "hangs");
    killed.wait_for_start("hang");
    killed.signal(Signal::KILL);
    let cluster = label(killed.finish().directory());
    assert!(!host::containers(&cluster).is_empty());

    let next = start(&bench, "passes").finish();
    next.assert(Verdict::Passed).assert_clean(&bench);
    assert_eq!(
        host::containers_and_networks(&cluster),
        Vec::<String>::new()
    );
}
