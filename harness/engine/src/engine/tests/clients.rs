//! Verdicts about the clients of an application.

use super::assert_verdict;
use super::world::Trouble::{AppDown, ScriptsFail, WriteLost, WritesUnlisted};
use crate::event::Verdict::{Broken, Failed, Passed};

const EVER: f64 = f64::MAX;
const CUT: &str = "{ partition: { on: worker1 } }, { hold: 60s }, { restore: worker1 }";
const KILL: &str = "{ kill: worker1 }, { hold: 60s }, { start: worker1 }";

fn text(from: &str, limit: &str, steps: &str) -> String {
    format!(
        "clients: {{ db: {{ redis: 'redis://db.default.svc', from: {from} }} }}\n\
         always: [{{ writes: {{ of: db, {limit} }} }}]\nsteps: [{steps}]"
    )
}

#[test]
fn a_lost_write_fails_the_run_and_the_report_says_so() {
    let none_lost = text("workers", "none-lost: true", CUT);
    assert_verdict(&none_lost, &[], Passed, "");
    let lost = [(9.0..EVER, WriteLost)];
    let summary = assert_verdict(&none_lost, &lost, Failed, "acknowledged writes to db");
    assert_eq!(summary.applications[0].read_back.as_ref().unwrap().lost, 1);
    let unread = [(9.0..EVER, WritesUnlisted)];
    assert_verdict(&none_lost, &unread, Failed, "cannot judge");
}

#[test]
fn a_pause_counts_unless_the_client_is_cut_off_and_another_is_not() {
    let pause = |from, steps: &str| text(from, "pause-below: 20s", steps);
    for steps in [CUT, KILL, "{ partition: { on: worker1 } }, { hold: 60s }"] {
        assert_verdict(&pause("workers", steps), &[], Passed, "");
        let down = [(10.0..40.0, AppDown)];
        let reason = "the client of db on worker2 could not write";
        assert_verdict(&pause("workers", steps), &down, Failed, reason);
    }
    let in_turn = format!("{CUT}, {}", KILL.replace("worker1", "worker2"));
    assert_verdict(&pause("workers", &in_turn), &[], Passed, "");
    let reason = "the client of db on worker1 could not write";
    let from = |peers| CUT.replacen("worker1", &format!("worker1, from: {peers}"), 1);
    let all = from("[master1, master2, master3, worker2]");
    let part = from("worker2");
    assert_verdict(&pause("workers", &all), &[], Passed, "");
    assert_verdict(&pause("workers", &part), &[], Failed, reason);
    assert_verdict(&pause("worker1", CUT), &[], Failed, reason);
    assert_verdict(&pause("worker1", KILL), &[], Broken, "cannot judge");
    assert_verdict(
        &pause("worker1", "{ kill: worker1 }, { hold: 60s }"),
        &[],
        Broken,
        "cannot judge",
    );
}

#[test]
fn a_client_may_be_off_with_its_node_but_not_silent_without_a_fault() {
    assert_verdict(&text("worker1", "none-lost: true", KILL), &[], Passed, "");
    let silent = [(5.0..50.0, ScriptsFail)];
    let text = text("workers", "none-lost: true", "{ hold: 60s }");
    assert_verdict(&text, &silent, Broken, "cannot judge");
}

#[test]
fn writes_are_acknowledged_for_all_connected_clients_or_stopped_for_all() {
    let expect = |state: &str| {
        let steps = format!(
            "{{ hold: 2s }}, {{ partition: {{ on: worker1 }} }}, {{ expect: {{ writes: {state}, of: db, within: 30s }} }}"
        );
        text("workers", "none-lost: true", &steps)
    };
    let down = [(1.0..35.0, AppDown)];
    assert_verdict(&expect("acknowledged"), &[], Passed, "");
    assert_verdict(&expect("stopped"), &[], Failed, "on worker2");
    assert_verdict(&expect("stopped"), &down, Passed, "");
    assert_verdict(
        &expect("acknowledged"),
        &down,
        Failed,
        "was not acknowledged",
    );
}
