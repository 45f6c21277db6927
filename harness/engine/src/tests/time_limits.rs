//! How long the engine waits, and what it says when the time is up.

use quorate_model::event::EventKind;
use quorate_model::event::Verdict::{Error, Failed, Interrupted, Passed};
use quorate_model::slowness::slowness;

use super::fake_cluster::Anomaly::*;
use super::fake_cluster::Timeline;
use super::{assert_verdict, events, play, scenario};
use crate::Inspection;

const EVER: f64 = f64::MAX;
/// A fault that stays active, so that the health check is not repeated.
const FAULT: &str = "{ stop-service: { on: master1, service: cron } }";

#[test]
fn a_fault_that_fails_or_hangs_breaks_the_run_unless_the_user_has_stopped_it() {
    let text = "steps: [{ kill: master1 }]";
    assert_verdict(
        text,
        &[(0.0..EVER, FaultsFail)],
        Error,
        "the fault had no effect",
    );
    assert_verdict(
        text,
        &[(0.0..400.0, FaultsHang), (0.0..EVER, Silent)],
        Error,
        "not done within 6m",
    );
    assert_verdict(
        text,
        &[
            (0.0..2.0, FaultsHang),
            (1.0..EVER, Interrupt),
            (0.0..EVER, FaultsFail),
        ],
        Interrupted,
        "",
    );
}

#[test]
fn writes_are_read_back_again_for_45_seconds() {
    let text = format!("always: [{{ writes: {{ none-lost: true }} }}]\nsteps: [{FAULT}]");
    assert_verdict(&text, &[(0.0..45.0, WritesUnlisted)], Passed, "");
    assert_verdict(
        &text,
        &[(0.0..46.75, WritesUnlisted)],
        Failed,
        "no API server lists the writes",
    );
}

#[test]
fn expect_waits_for_evidence_for_all_its_time() {
    assert_verdict(
        "steps: [{ expect: { api: reachable, within: 1m } }]",
        &[(0.0..50.0, Silent)],
        Passed,
        "",
    );
}

#[test]
fn a_check_that_is_first_seen_to_be_true_after_a_stall_may_have_been_too_late() {
    let text = format!(
        "steps: [{FAULT}, {{ expect: {{ api: {{ is: reachable, on: master1 }}, within: 3s }} }}]"
    );
    assert_verdict(
        &text,
        &[(1.0..7.0, Stall)],
        Error,
        "did not let Quorate run",
    );
}

#[test]
fn a_cluster_that_somebody_else_built_gets_less_time_only_before_the_first_step() {
    let mut scenario = scenario("steps: [{ hold: 1s }]").unwrap();
    scenario.cluster.disposable = false;
    let unwell = Unwell(Inspection::Workload);
    assert_eq!(play(&scenario, &[(0.0..70.0, unwell)]).verdict, Passed);
    let reason = play(&scenario, &[(-1.0..EVER, unwell)]).reason;
    assert!(reason.contains("still failing after 1m:"), "{reason}");
}

#[test]
fn a_slow_host_gets_more_time_for_everything() {
    // A process reads its slowness once, so this test runs again in one of its own.
    if slowness() != 3 {
        let output = duct::cmd!(
            std::env::current_exe().unwrap(),
            "a_slow_host_gets_more_time"
        )
        .env("QUORATE_TIMEOUT_MULTIPLIER", "3")
        .unchecked()
        .read()
        .unwrap();
        assert!(output.contains(" 1 passed"), "{output}");
        return;
    }
    let passes = |always: &str, step: &str, timeline: &Timeline| {
        let always = if always.is_empty() {
            String::new()
        } else {
            format!("always: [{always}]\n")
        };
        assert_verdict(
            &format!("{always}steps: [{step}, {FAULT}]"),
            timeline,
            Passed,
            "",
        );
    };
    let share = "{ api: { error-rate-below: 1% } }";
    passes(
        "",
        "{ expect: { api: reachable, within: 2s } }",
        &[(0.0..5.0, Silent)],
    );
    passes(
        "",
        "{ hold: { api: reachable, for: 1s } }",
        &[(0.5..80.0, Silent)],
    );
    passes("", "{ reboot: etcd-leader }", &[(0.0..80.0, Silent)]);
    passes(
        "",
        "{ hold: 1s }",
        &[(0.0..400.0, FaultsHang), (0.0..EVER, Silent)],
    );
    passes("{ api: reachable }", "{ hold: 1s }", &[(0.0..80.0, Silent)]);
    passes("{ api: reachable }", "{ hold: 1s }", &[(1.0..80.0, Silent)]);
    passes(
        "{ writes: { none-lost: true } }",
        "{ hold: 1s }",
        &[(0.0..50.0, WritesUnlisted)],
    );
    passes(share, "{ hold: 1s }", &[(1.0..80.0, Silent)]);

    let log = events(
        &scenario("steps: [{ hold: 5s }]").unwrap(),
        &[(2.0..4.0, Stall)],
    );
    assert!(
        !log.iter()
            .any(|event| matches!(event.what, EventKind::Stall { .. }))
    );
    let silent = &[(1.0..EVER, Silent)];
    assert_verdict(
        "steps: [{ hold: { api: reachable, for: 2m } }]",
        silent,
        Error,
        "nobody could tell for 1m30s",
    );
    assert_verdict(
        "always: [{ api: reachable }]\nsteps: [{ hold: 2m }]",
        silent,
        Error,
        "nobody could tell for 1m30s",
    );
    let unwell = &[
        (0.0..EVER, Unwell(Inspection::Workload)),
        (8.0..EVER, Silent),
    ];
    assert_verdict(
        "steps: [{ hold: 1s }]",
        unwell,
        Failed,
        "still failing after 18m",
    );
    let too_early = "steps: [{ hold: 5s }, { run: { command: sleep 1, within: 1m } }, { expect: { nodes: ready, within: 1s } }]";
    assert_verdict(too_early, &[], Error, "the time was too short to tell");
}
