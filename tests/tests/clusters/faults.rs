//! Faults of the user's, and faults that act on pods.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, fixture};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

fn assert_fails(file: &str, reason: &[&str]) -> Finished {
    let bench = Bench::new(QUORATE);
    let run = bench.run(&fixture(file), &["--provider", "docker"]);
    run.assert(Verdict::Failed)
        .assert_reason(reason)
        .assert_clean(&bench);
    run
}

#[test]
fn the_remaining_faults_begin_and_end_and_a_master_without_a_pod_is_named() {
    assert_fails(
        "faults/remaining.yaml",
        &["step 24", "master3 has no such pod"],
    );
}

#[test]
fn pods_are_killed_deleted_and_drained_unless_their_budget_forbids_it() {
    let run = assert_fails(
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

/// Only `--profile full` runs these tests.
mod full {
    use super::*;

    #[test]
    fn the_panic_of_a_member_that_was_rolled_back_is_shown() {
        let run = assert_fails(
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

    #[test]
    fn a_master_that_gets_no_large_packets_fails_its_clients() {
        assert_fails("faults/mtu-black-hole.yaml", &["requests"])
            .assert_cause("fault black-hole on master");
    }
}
