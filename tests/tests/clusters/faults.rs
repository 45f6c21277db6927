//! Faults begin and end on real machines, and have the effect that their names promise.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, fixture};

crate::case::cases! {
    Ci, Separate: a_wiped_member_is_replaced;
    Ci, ThreeMasters: another_master_replaces_each_part_of_the_control_plane;
    Ci, DedicatedLarge: etcd_recovers_from_a_full_database_and_a_full_disk;
    Ci, ThreeMasters: the_remaining_faults_begin_and_end;
    Ci, Workers: pods_are_killed_deleted_and_drained_unless_their_budget_forbids_it;
    Ci, Workers: everyday_steps_pass;
    Lifecycle, DedicatedLarge: the_panic_of_a_member_that_was_rolled_back_is_shown;
    Verdicts, ThreeMasters: a_master_that_gets_no_large_packets_fails_its_clients;
}

fn assert_fails(bench: &Bench, file: &str, reason: &[&str]) -> Finished {
    let run = bench.run(&fixture(file), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(reason)
        .assert_clean(bench);
    run
}

fn another_master_replaces_each_part_of_the_control_plane(bench: Bench) {
    let reason = ["step 7", "has served no request through the load balancer"];
    assert_fails(&bench, "faults/control-plane.yaml", &reason);
}

fn a_wiped_member_is_replaced(bench: Bench) {
    let run = bench.run(&fixture("faults/wiped.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}

fn etcd_recovers_from_a_full_database_and_a_full_disk(bench: Bench) {
    let run = bench.run(&fixture("faults/no-space.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}

fn the_remaining_faults_begin_and_end(bench: Bench) {
    let run = bench.run(&fixture("faults/remaining.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}

fn pods_are_killed_deleted_and_drained_unless_their_budget_forbids_it(bench: Bench) {
    let run = assert_fails(
        &bench,
        "faults/pods.yaml",
        &["step 16", "master1 was not drained", "disruption budget db"],
    );
    let faults = run.summary().faults;
    let last: Vec<&str> = faults.iter().rev().take(4).map(|it| &*it.title).collect();
    assert_eq!(
        last,
        [
            "restore master1 from fault budget",
            "restore master1 from drain",
            "drain master1",
            "fault budget on master1",
        ]
    );
}

fn everyday_steps_pass(bench: Bench) {
    let run = bench.run(&fixture("faults/everyday.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}

fn the_panic_of_a_member_that_was_rolled_back_is_shown(bench: Bench) {
    let run = assert_fails(
        &bench,
        "faults/member-rolled-back.yaml",
        &["step 3", "the etcd member on master"],
    );
    run.assert_cause("fault rolled-back on master");
    let crashes = run.summary().failure.unwrap().crashes;
    assert!(
        crashes.iter().any(|it| it.contains("panic: tocommit(")),
        "{}",
        run.details()
    );
}

fn a_master_that_gets_no_large_packets_fails_its_clients(bench: Bench) {
    assert_fails(&bench, "faults/mtu-black-hole.yaml", &["requests"])
        .assert_cause("fault black-hole on master");
}
