//! Scenarios that tempt Quorate to give a verdict without evidence. The logic is tested without
//! machines, in `engine/tests`. These tests show that the real observers tell it the truth.

use quorate_model::event::Verdict;
use quorate_model::event::Verdict::{Broken, Failed, Passed};
use quorate_scenarios::{Bench, fixture};
use rustix::process::Signal;

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");
const DOCKER: [&str; 2] = ["--provider", "docker"];

fn assert_verdict(name: &str, verdict: Verdict, reason: &[&str]) {
    let bench = Bench::new(QUORATE);
    bench
        .run(&fixture(&format!("evidence/{name}.yaml")), &DOCKER)
        .assert(verdict)
        .assert_reason(reason)
        .assert_clean(&bench);
}

/// Only `--profile full` runs these tests.
mod full {
    use super::*;

    #[test]
    fn invariants_hold_before_the_first_expect() {
        assert_verdict(
            "fault-before-the-first-expect",
            Failed,
            &["the API did not answer", "(limit 5s)"],
        );
    }

    #[test]
    fn nodes_are_not_known_to_be_ready_without_masters() {
        assert_verdict(
            "nodes-ready-without-masters",
            Failed,
            &["cannot judge", "nobody could tell for 30s"],
        );
    }

    #[test]
    fn etcd_keeps_its_leader_if_only_quorate_is_cut_off() {
        assert_verdict("leaderless-and-writing", Failed, &["step 3", " leads"]);
    }

    #[test]
    fn an_error_of_quorates_script_is_no_proof() {
        assert_verdict(
            "own-error-as-proof",
            Broken,
            &["step 3", "master2", "nsenter"],
        );
    }

    #[test]
    fn a_short_freeze_is_an_outage() {
        assert_verdict("short-freeze", Failed, &["(limit 1s); the requests hung"]);
    }

    #[test]
    fn the_first_line_of_a_command_counts() {
        assert_verdict(
            "first-line-fails",
            Failed,
            &["step 1", "no-such-deployment"],
        );
    }

    #[test]
    fn a_workload_that_never_starts_breaks_the_run() {
        assert_verdict(
            "workload-never-starts",
            Broken,
            &["cannot get the image", "registry.invalid/shop:1"],
        );
    }

    #[test]
    fn a_pod_that_has_ended_does_not_count() {
        assert_verdict("ended-pod-counts", Passed, &[]);
    }

    #[test]
    fn a_short_scenario_waits_for_enough_writes() {
        assert_verdict("healthy-but-failed", Passed, &[]);
    }

    #[test]
    fn a_missing_program_is_not_blamed_on_the_cluster() {
        assert_verdict(
            "missing-program",
            Broken,
            &["step 2", "no-such-program: command not found"],
        );
    }

    #[test]
    fn a_stopped_container_runtime_does_not_pass_the_gate() {
        assert_verdict(
            "runtime-stopped",
            Failed,
            &["after the last step", "containerd does not run"],
        );
    }

    #[test]
    fn a_client_must_come_back_after_its_machine() {
        assert_verdict("client-does-not-return", Failed, &["from a pod on worker1"]);
    }

    #[test]
    fn an_observer_survives_the_drain_of_its_node() {
        assert_verdict("drained-observer", Passed, &[]);
    }

    #[test]
    fn a_run_step_can_create_a_workload_but_does_not_excuse_a_typo() {
        assert_verdict("mistyped-name", Broken, &["the Deployment `wep`"]);
    }

    #[test]
    fn the_gate_misses_the_pod_of_an_operator_in_spite_of_a_run_step() {
        assert_verdict(
            "operator-loses-a-pod",
            Failed,
            &["after the last step", "0 of its 1 pods"],
        );
    }

    #[test]
    fn a_paused_client_has_no_outage() {
        assert_verdict("client-paused", Passed, &[]);
    }

    #[test]
    fn a_watch_that_hangs_with_the_api_has_a_gap() {
        assert_verdict(
            "watch-frozen",
            Failed,
            &["delivered nothing for", "(limit 10s)"],
        );
    }

    #[test]
    fn a_frozen_quorate_is_not_blamed_on_the_cluster() {
        let bench = Bench::new(QUORATE);
        let mut run = bench.start(&fixture("evidence/frozen-observer.yaml"), &DOCKER);
        run.wait_for_start("hold for");
        run.signal(Signal::STOP);
        std::thread::sleep(std::time::Duration::from_secs(6));
        run.signal(Signal::CONT);
        run.finish()
            .assert(Broken)
            .assert_reason(&["the host did not let Quorate run"])
            .assert_clean(&bench);
    }
}
