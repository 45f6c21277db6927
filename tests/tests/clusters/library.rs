//! Tests in Rust share a cluster across processes, and leave nothing, however they end. Their code
//! is in `src/bin/rust-test.rs`.

use std::path::Path;

use quorate::Verdict;
use quorate_model::event::EventKind;
use quorate_scenarios::{Bench, Finished, Running, host, label};
use rustix::process::Signal;

crate::case::cases! {
    Ci, DedicatedSmall: tests_take_turns_on_one_cluster_and_the_last_one_removes_it;
    Quick, DedicatedSmall: without_a_provider_a_test_fails_and_says_what_to_install;
    Lifecycle, DedicatedSmall: sigterm_reverts_the_faults_and_leaves_nothing;
    Lifecycle, DedicatedSmall: the_next_test_cleans_up_after_one_that_was_killed;
}

const RUST_TEST: &str = env!("CARGO_BIN_EXE_rust-test");

fn start<'a>(bench: &'a Bench, test: &str) -> Running<'a> {
    bench.start(Path::new(test), &[])
}

/// The titles of the faults and reverts, without their machines.
fn verbs(run: &Finished) -> Vec<String> {
    let verbs = run.events.iter().filter_map(|event| match &event.what {
        EventKind::Fault { verb, .. } => Some(verb.name.clone()),
        _ => None,
    });
    verbs.collect()
}

fn tests_take_turns_on_one_cluster_and_the_last_one_removes_it(bench: Bench) {
    let bench = bench.starting(RUST_TEST);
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
    assert_eq!(verbs(&first), ["block", "restore"], "{}", first.details());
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

fn without_a_provider_a_test_fails_and_says_what_to_install(bench: Bench) {
    let bench = bench.starting(RUST_TEST);
    let path = host::path_without(bench.directory(), "vagrant");
    let bench = bench.env("PATH", path);
    let run = start(&bench, "passes").finish();
    run.assert(Verdict::Error)
        .assert_reason(&["vagrant", "install"])
        .assert_clean(&bench);
}

/// nextest ends a test that takes too long like this.
fn sigterm_reverts_the_faults_and_leaves_nothing(bench: Bench) {
    let bench = bench.starting(RUST_TEST);
    let mut run = start(&bench, "hangs");
    run.wait_for_start("hang");
    run.signal(Signal::TERM);
    let run = run.finish();
    run.assert(Verdict::Interrupted).assert_clean(&bench);
    assert_eq!(verbs(&run), ["block", "restore"], "{}", run.details());
}

fn the_next_test_cleans_up_after_one_that_was_killed(bench: Bench) {
    let bench = bench.starting(RUST_TEST);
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
