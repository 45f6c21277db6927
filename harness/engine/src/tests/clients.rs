//! Verdicts about the clients of an application.

use quorate_model::event::Verdict::{Error, Failed, Passed};

use super::assert_verdict;
use super::fake_cluster::Anomaly::{AppDown, ReplicaStuck, ScriptsFail, WriteLost, WritesUnlisted};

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
    assert_verdict(&none_lost, &unread, Failed, "cannot evaluate");
}

/// A limit of 20 s on the pauses of clients on the workers.
fn pauses(except: &str, steps: &str) -> String {
    text("workers", "outage-below: 20s", steps)
        .replace("20s } }", &format!("20s }}, except: {except} }}"))
}

#[test]
fn the_pause_of_a_client_that_is_cut_off_counts_unless_the_scenario_leaves_it_out() {
    let reason = "the client of db on worker1 could not write for at least 20";
    assert_verdict(&pauses("[]", CUT), &[], Failed, reason);
    assert_verdict(&pauses("{ on: worker2 }", CUT), &[], Failed, reason);
    for except in [
        "{ during: cut-off }",
        "{ during: local-fault }",
        "{ on: worker1 }",
    ] {
        let summary = assert_verdict(&pauses(except, CUT), &[], Passed, "");
        let excluded = &summary.always[0].result.excluded[0];
        assert_eq!(excluded.machine.as_deref(), Some("worker1"));
        assert!(excluded.duration.as_secs() >= 60);
        let down = [(10.0..40.0, AppDown)];
        assert_verdict(
            &pauses(except, CUT),
            &down,
            Failed,
            "on worker2 could not write",
        );
    }
    assert_verdict(
        &pauses("{ on: workers }", CUT),
        &[],
        Error,
        "all of its requests are left out",
    );
}

#[test]
fn a_fault_in_pods_does_not_excuse_the_clients_on_their_machines() {
    let steps = "{ isolate: { pods: app=db, on: workers } }, { hold: 1m }, { restore: workers }, { hold: 30s }";
    let text = pauses("{ during: local-fault }", steps);
    assert_verdict(&text, &[], Passed, "");
    assert_verdict(&text, &[(10.0..40.0, AppDown)], Failed, "at least 20");
}

#[test]
fn a_client_must_write_again_when_the_time_that_is_left_out_is_over() {
    let text = pauses("{ during: any-fault, plus: 90s }", CUT);
    assert_verdict(&text, &[(1.0..165.0, AppDown)], Passed, "");
    assert_verdict(&text, &[(1.0..EVER, AppDown)], Failed, "at least 20");
}

#[test]
fn the_side_with_the_quorum_is_not_cut_off_however_the_partition_is_written() {
    for sides in [
        "on: master1, from: [master2, master3]",
        "on: [master2, master3], from: master1",
    ] {
        let steps = format!("{{ partition: {{ {sides} }} }}, {{ hold: 5s }}");
        let text = pauses("{ during: cut-off }", &steps).replace("workers", "masters");
        let summary = assert_verdict(&text, &[(1.0..EVER, AppDown)], Failed, "on master2");
        let excluded = summary.always[0].result.excluded.iter();
        let machines: Vec<_> = excluded.filter_map(|it| it.machine.as_deref()).collect();
        assert_eq!(machines, ["master1"]);
    }
}

#[test]
fn a_client_that_is_off_has_no_pause_but_one_client_must_run() {
    assert_verdict(&pauses("[]", KILL), &[], Passed, "");
    for steps in [KILL, "{ kill: worker1 }, { hold: 60s }"] {
        assert_verdict(
            &text("worker1", "outage-below: 20s", steps),
            &[],
            Error,
            "cannot evaluate",
        );
    }
}

#[test]
fn lost_writes_are_found_after_a_failure_and_are_the_worse_news() {
    let text = text("workers", "outage-below: 20s, none-lost: true", CUT);
    let summary = assert_verdict(&text, &[(9.0..EVER, WriteLost)], Failed, "1 lost of");
    assert!(summary.always.iter().all(|it| it.violation.is_some()));
    assert_eq!(summary.steps[2].start, None);
}

#[test]
fn an_exception_that_cannot_work_is_refused_with_a_fix() {
    for (except, fix) in [
        ("{ plus: 1s }", "during: any-fault"),
        ("{}", "during: any-fault"),
        ("{ on: chosen }", "name the machines"),
        ("{ on: master1 }", "leaves out nothing"),
        ("{ containers: [etcd] }", "remove `containers`"),
    ] {
        let problems = super::scenario(&pauses(except, CUT)).unwrap_err();
        assert!(problems.contains(fix), "{problems}");
    }
}

#[test]
fn a_client_may_be_off_with_its_node_but_not_silent_without_a_fault() {
    assert_verdict(&text("worker1", "none-lost: true", KILL), &[], Passed, "");
    let silent = [(5.0..50.0, ScriptsFail)];
    let text = text("workers", "none-lost: true", "{ hold: 60s }");
    assert_verdict(&text, &silent, Error, "cannot evaluate");
}

#[test]
fn writes_are_acknowledged_for_all_clients_or_stopped_for_all() {
    let expect = |state: &str| {
        let steps = format!(
            "{{ hold: 2s }}, {{ partition: {{ on: worker1 }} }}, {{ expect: {{ writes: {{ of: db, is: {state} }}, within: 30s }} }}"
        );
        text("workers", "none-lost: true", &steps)
    };
    let down = [(1.0..35.0, AppDown)];
    assert_verdict(&expect("acknowledged"), &[], Failed, "on worker1");
    assert_verdict(&expect("acknowledged, from: worker2"), &[], Passed, "");
    assert_verdict(&expect("stopped"), &[], Failed, "on worker2");
    assert_verdict(&expect("stopped"), &down, Passed, "");
    assert_verdict(
        &expect("acknowledged"),
        &down,
        Failed,
        "was not acknowledged",
    );
}

#[test]
fn one_client_that_is_left_cannot_vouch_for_one_primary() {
    let one_primary = |steps| text("workers", "one-primary: true", steps);
    assert_verdict(&one_primary(KILL), &[], Passed, "");
    assert_verdict(
        &one_primary("{ kill: worker1 }, { hold: 60s }"),
        &[],
        Error,
        "it takes two clients",
    );
}

#[test]
fn a_replica_must_catch_up_when_the_time_that_is_left_out_is_over() {
    for before in ["", "{ hold: 5s }, "] {
        let steps = format!("{before}{{ kill: master1 }}, {{ hold: 9s }}, {{ start: master1 }}");
        let text = pauses("{ during: any-fault, plus: 1m }", &steps).replace("outage", "staleness");
        assert_verdict(&text, &[(7.0..50.0, ReplicaStuck)], Passed, "");
        assert_verdict(&text, &[(7.0..EVER, ReplicaStuck)], Failed, "behind");
    }
}

#[test]
fn an_application_that_answers_no_read_is_to_blame_for_the_lack_of_evidence() {
    let text = text("workers", "staleness-below: 5s", "{ hold: 20s }");
    assert_verdict(&text, &[(0.0..EVER, AppDown)], Failed, "");
}
