//! Scenarios that tempt Quorate to give a verdict without evidence. The logic is tested without
//! machines, in `engine/tests`. These tests show that the real observers tell it the truth.

use quorate_model::event::Verdict;
use quorate_model::event::Verdict::{Error, Failed, Passed};
use quorate_scenarios::{Bench, fixture};
use rustix::process::Signal;

crate::case::cases! {
    Ci, Separate: members_that_are_seen_to_be_stopped_have_no_leader;
    Ci, OneMaster: quorate_looks_past_its_faults_and_an_error_of_its_script_is_no_proof;
    Verdicts, OneMaster: nodes_are_not_known_to_be_ready_without_masters;
    Ci, OneMaster: a_pod_that_is_not_replaced_is_missed_and_its_quota_is_named;
    Verdicts, OneMaster: a_short_freeze_is_an_outage;
    Verdicts, OneMaster: a_pod_that_has_ended_does_not_count;
    Verdicts, OneMaster: a_short_scenario_waits_for_enough_writes;
    Lifecycle, DedicatedSmall: a_stopped_container_runtime_does_not_pass_the_gate;
    Verdicts, Workers: a_client_must_come_back_after_its_machine;
    Verdicts, Workers: an_observer_survives_the_drain_of_its_node;
    Verdicts, OneMaster: a_run_step_can_create_a_workload_but_does_not_excuse_a_typo;
    Lifecycle, DedicatedSmall: the_gate_misses_the_pod_of_an_operator_in_spite_of_a_run_step;
    Verdicts, Workers: a_refusal_by_a_packet_filter_does_not_prove_that_etcd_is_down;
    Verdicts, Workers: a_fault_does_not_last_if_its_pod_gets_a_new_network;
    Verdicts, Workers: a_pod_stays_paused_if_only_its_sidecar_restarts;
    Verdicts, Workers: the_same_labels_can_mean_another_pod_in_a_later_fault;
    Verdicts, Workers: a_hold_waits_for_the_requests_that_hang;
    Verdicts, Workers: a_check_under_always_waits_for_the_requests_that_hang;
    Verdicts, Workers: a_slow_request_counts_for_those_that_wait_behind_it;
    Verdicts, Workers: a_rule_of_the_network_plugin_does_not_bypass_a_partition;
    Verdicts, Workers: a_rule_of_a_firewall_does_not_bypass_a_block;
    Verdicts, Workers: a_pod_is_not_known_to_be_ready_after_a_command_has_stopped_its_runtime;
    Verdicts, Workers: a_runtime_that_does_not_answer_kubelet_is_as_good_as_stopped;
    Verdicts, Workers: a_command_that_stops_a_kubelet_cannot_hide_a_crash;
    Verdicts, Workers: a_process_is_killed_even_if_it_has_changed_its_title;
    Verdicts, Workers: a_node_that_is_being_drained_need_not_keep_its_pods;
    Verdicts, Workers: a_paused_client_has_no_outage;
    Verdicts, Workers: a_pod_must_report_again_after_a_fault_on_another_node;
    Verdicts, Workers: a_frozen_primary_is_not_its_own_successor;
    Verdicts, Workers: a_command_cannot_name_a_frozen_primary_either;
    Verdicts, Workers: a_command_may_name_a_pending_pod_among_others;
    Verdicts, Workers: an_object_stays_when_its_kind_changes_its_version;
    Verdicts, Workers: a_first_crash_counts_before_its_restart_is_reported;
    Verdicts, Workers: the_pings_that_prove_a_partition_are_no_effect_of_another;
    Verdicts, Workers: a_hold_sees_the_write_that_hangs_when_it_begins;
    Verdicts, Workers: a_pod_stays_paused_until_its_native_sidecar_restarts;
    Verdicts, Workers: a_pod_that_scaling_has_removed_is_not_missed;
    Verdicts, Workers: the_proof_of_a_slow_link_does_not_fill_it;
    Verdicts, Workers: a_replica_set_must_replace_its_pod;
    Verdicts, Workers: a_fault_of_the_users_cannot_hide_a_crash;
    Verdicts, Workers: a_hold_waits_for_the_timeout_of_a_write;
    Verdicts, Workers: a_container_that_its_runtime_has_lost_has_crashed;
    Verdicts, Workers: a_lost_node_hides_no_missing_pod_of_a_daemonset;
    Verdicts, Workers: pods_and_units_can_be_killed_twice_without_the_balancer;
    Verdicts, Workers: network_faults_cover_ipv6_and_tell_no_sender;
    Verdicts, Workers: a_command_must_repair_all_of_a_fault;
    Verdicts, Workers: a_disk_that_is_still_full_is_not_repaired;
    Verdicts, Workers: a_link_that_is_still_slow_is_not_repaired;
    Verdicts, Workers: a_unit_that_keeps_crashing_is_not_repaired;
    Verdicts, Workers: a_busy_link_can_be_slowed_down;
    Verdicts, Workers: pods_that_answer_with_an_error_are_connected;
    Verdicts, OneMaster: a_watch_that_hangs_with_the_api_has_a_gap;
    Verdicts, OneMaster: a_frozen_quorate_is_not_blamed_on_the_cluster;
}

fn assert_verdict(bench: &Bench, name: &str, verdict: Verdict, reason: &[&str]) {
    bench
        .run(&fixture(&format!("evidence/{name}.yaml")), &[])
        .assert(verdict)
        .assert_reason(reason)
        .assert_clean(bench);
}

fn quorate_looks_past_its_faults_and_an_error_of_its_script_is_no_proof(bench: Bench) {
    assert_verdict(
        &bench,
        "past-the-faults",
        Error,
        &["step 8", "the result was unknown", "nsenter"],
    );
}

fn a_pod_that_is_not_replaced_is_missed_and_its_quota_is_named(bench: Bench) {
    let run = bench.run(&fixture("evidence/pod-not-replaced.yaml"), &[]);
    run.assert(Failed)
        .assert_reason(&["step 4", "shop/web has 1 of 2 ready pods"]);
    run.assert_cause("exceeded quota: pods");
}

fn members_that_are_seen_to_be_stopped_have_no_leader(bench: Bench) {
    assert_verdict(&bench, "members-stopped", Passed, &[]);
}

fn nodes_are_not_known_to_be_ready_without_masters(bench: Bench) {
    assert_verdict(
        &bench,
        "nodes-ready-without-masters",
        Failed,
        &["cannot evaluate", "the result was unknown for 30s"],
    );
}

fn a_short_freeze_is_an_outage(bench: Bench) {
    assert_verdict(
        &bench,
        "short-freeze",
        Failed,
        &["(threshold 1s); the requests hung"],
    );
}

fn a_pod_that_has_ended_does_not_count(bench: Bench) {
    assert_verdict(&bench, "ended-pod-counts", Passed, &[]);
}

fn a_short_scenario_waits_for_enough_writes(bench: Bench) {
    assert_verdict(&bench, "healthy-but-failed", Passed, &[]);
}

fn a_stopped_container_runtime_does_not_pass_the_gate(bench: Bench) {
    assert_verdict(
        &bench,
        "runtime-stopped",
        Failed,
        &["after the last step", "containerd is not running"],
    );
}

fn a_client_must_come_back_after_its_machine(bench: Bench) {
    assert_verdict(
        &bench,
        "client-does-not-return",
        Failed,
        &["from a pod on worker1"],
    );
}

fn an_observer_survives_the_drain_of_its_node(bench: Bench) {
    assert_verdict(&bench, "drained-observer", Passed, &[]);
}

fn a_run_step_can_create_a_workload_but_does_not_excuse_a_typo(bench: Bench) {
    assert_verdict(&bench, "mistyped-name", Error, &["the Deployment `wep`"]);
}

fn the_gate_misses_the_pod_of_an_operator_in_spite_of_a_run_step(bench: Bench) {
    assert_verdict(
        &bench,
        "operator-loses-a-pod",
        Failed,
        &["after the last step", "0 of its 1 pods"],
    );
}

fn a_paused_client_has_no_outage(bench: Bench) {
    assert_verdict(&bench, "client-paused", Passed, &[]);
}

fn a_watch_that_hangs_with_the_api_has_a_gap(bench: Bench) {
    assert_verdict(
        &bench,
        "watch-frozen",
        Failed,
        &["delivered nothing for", "(threshold 10s)"],
    );
}

fn a_frozen_quorate_is_not_blamed_on_the_cluster(bench: Bench) {
    let mut run = bench.start(&fixture("evidence/frozen-observer.yaml"), &[]);
    run.wait_for_start("hold for");
    run.signal(Signal::STOP);
    std::thread::sleep(std::time::Duration::from_secs(6));
    run.signal(Signal::CONT);
    run.finish()
        .assert(Error)
        .assert_reason(&["Quorate was stalled on the host"])
        .assert_clean(&bench);
}

fn a_refusal_by_a_packet_filter_does_not_prove_that_etcd_is_down(bench: Bench) {
    assert_verdict(
        &bench,
        "etcd-unseen",
        Error,
        &["cannot reach the etcd member"],
    );
}

fn the_same_labels_can_mean_another_pod_in_a_later_fault(bench: Bench) {
    assert_verdict(&bench, "second-primary", Passed, &[]);
}

fn a_fault_does_not_last_if_its_pod_gets_a_new_network(bench: Bench) {
    assert_verdict(&bench, "new-sandbox", Error, &["ended early"]);
}

fn a_pod_stays_paused_if_only_its_sidecar_restarts(bench: Bench) {
    assert_verdict(&bench, "sidecar-thaws-pod", Failed, &["is frozen"]);
}

fn a_hold_waits_for_the_requests_that_hang(bench: Bench) {
    assert_verdict(&bench, "hold-ends-before-its-requests", Failed, &["step 3"]);
}

fn a_check_under_always_waits_for_the_requests_that_hang(bench: Bench) {
    assert_verdict(
        &bench,
        "always-ends-before-its-requests",
        Failed,
        &["no answer within"],
    );
}

fn a_slow_request_counts_for_those_that_wait_behind_it(bench: Bench) {
    assert_verdict(&bench, "reused-connection-hides-latency", Failed, &["p99"]);
}

fn a_rule_of_the_network_plugin_does_not_bypass_a_partition(bench: Bench) {
    assert_verdict(
        &bench,
        "rule-ahead-of-the-partition",
        Failed,
        &["(threshold 20s)"],
    );
}

fn a_rule_of_a_firewall_does_not_bypass_a_block(bench: Bench) {
    assert_verdict(&bench, "rule-ahead-of-the-block", Passed, &[]);
}

fn a_pod_is_not_known_to_be_ready_after_a_command_has_stopped_its_runtime(bench: Bench) {
    assert_verdict(&bench, "runbook-stops-the-runtime", Failed, &["step 4"]);
}

fn a_runtime_that_does_not_answer_kubelet_is_as_good_as_stopped(bench: Bench) {
    assert_verdict(&bench, "runtime-without-cri", Failed, &["step 2"]);
}

fn a_command_that_stops_a_kubelet_cannot_hide_a_crash(bench: Bench) {
    assert_verdict(
        &bench,
        "runbook-hides-a-crash",
        Error,
        &["was deleted by force"],
    );
}

fn a_process_is_killed_even_if_it_has_changed_its_title(bench: Bench) {
    assert_verdict(&bench, "process-with-a-title", Passed, &[]);
}

fn a_node_that_is_being_drained_need_not_keep_its_pods(bench: Bench) {
    assert_verdict(&bench, "rolling-drain", Passed, &[]);
}

fn the_pings_that_prove_a_partition_are_no_effect_of_another(bench: Bench) {
    assert_verdict(
        &bench,
        "partition-drops-only-own-pings",
        Error,
        &["dropped no packet"],
    );
}

fn a_hold_sees_the_write_that_hangs_when_it_begins(bench: Bench) {
    assert_verdict(&bench, "hold-skips-the-hanging-write", Failed, &["step 4"]);
}

fn a_pod_stays_paused_until_its_native_sidecar_restarts(bench: Bench) {
    assert_verdict(&bench, "native-sidecar-stays-frozen", Failed, &["step 3"]);
}

fn a_pod_that_scaling_has_removed_is_not_missed(bench: Bench) {
    assert_verdict(&bench, "rollout-after-scale-down", Passed, &[]);
}

fn the_proof_of_a_slow_link_does_not_fill_it(bench: Bench) {
    assert_verdict(&bench, "slow-floods-its-own-link", Passed, &[]);
}

fn a_replica_set_must_replace_its_pod(bench: Bench) {
    assert_verdict(
        &bench,
        "only-pod-is-never-replaced",
        Failed,
        &["solo has 0 of 1 ready pods"],
    );
}

fn a_fault_of_the_users_cannot_hide_a_crash(bench: Bench) {
    assert_verdict(
        &bench,
        "crash-while-runtime-hangs",
        Failed,
        &["no confirmed status from worker1"],
    );
}

fn a_hold_waits_for_the_timeout_of_a_write(bench: Bench) {
    assert_verdict(
        &bench,
        "patient-client-hangs",
        Failed,
        &["was not acknowledged"],
    );
}

fn a_container_that_its_runtime_has_lost_has_crashed(bench: Bench) {
    assert_verdict(&bench, "lost-container", Failed, &["exited with 137"]);
}

fn pods_and_units_can_be_killed_twice_without_the_balancer(bench: Bench) {
    assert_verdict(&bench, "kills-without-the-balancer", Passed, &[]);
}

fn a_lost_node_hides_no_missing_pod_of_a_daemonset(bench: Bench) {
    assert_verdict(
        &bench,
        "daemonset-beside-a-lost-node",
        Failed,
        &["step 6", "agent has 0 of 1 ready pods"],
    );
}

fn network_faults_cover_ipv6_and_tell_no_sender(bench: Bench) {
    assert_verdict(&bench, "silent-drops", Passed, &[]);
}

fn a_disk_that_is_still_full_is_not_repaired(bench: Bench) {
    assert_verdict(&bench, "moved-aside", Failed, &["step 3", "not repaired"]);
}

fn a_link_that_is_still_slow_is_not_repaired(bench: Bench) {
    assert_verdict(&bench, "still-slow", Failed, &["step 2", "not repaired"]);
}

fn a_unit_that_keeps_crashing_is_not_repaired(bench: Bench) {
    assert_verdict(&bench, "crash-loop", Failed, &["step 3", "not repaired"]);
}

fn a_busy_link_can_be_slowed_down(bench: Bench) {
    assert_verdict(&bench, "busy-link", Passed, &[]);
}

fn pods_that_answer_with_an_error_are_connected(bench: Bench) {
    assert_verdict(&bench, "answers-404", Passed, &[]);
}

fn a_command_must_repair_all_of_a_fault(bench: Bench) {
    assert_verdict(&bench, "half-repaired", Failed, &["step 6", "not repaired"]);
}

fn a_pod_must_report_again_after_a_fault_on_another_node(bench: Bench) {
    assert_verdict(&bench, "far-side-of-a-partition", Failed, &["step 2"]);
}

fn a_frozen_primary_is_not_its_own_successor(bench: Bench) {
    assert_verdict(&bench, "frozen-primary", Failed, &["step 2", "are paused"]);
}

fn a_command_cannot_name_a_frozen_primary_either(bench: Bench) {
    let reason = ["step 2", "which is paused"];
    assert_verdict(&bench, "frozen-primary-by-command", Failed, &reason);
}

fn a_command_may_name_a_pending_pod_among_others(bench: Bench) {
    assert_verdict(&bench, "pending-pod-by-command", Passed, &[]);
}

fn an_object_stays_when_its_kind_changes_its_version(bench: Bench) {
    assert_verdict(&bench, "kind-changes-its-version", Passed, &[]);
}

fn a_first_crash_counts_before_its_restart_is_reported(bench: Bench) {
    assert_verdict(&bench, "first-crash", Failed, &["exited with 1"]);
}
