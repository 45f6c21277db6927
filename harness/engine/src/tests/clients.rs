//! Verdict tests for clients that write to an application.

use quorate_model::event::Verdict::Passed;
use quorate_model::{ErrorKind, SymptomKind};

use super::assert_verdict;
use super::fake_cluster::Anomaly::{AppDown, ReplicaStuck, ScriptsFail, WriteLost, WritesUnlisted};
use super::{measured, problems};

const FOREVER: f64 = f64::MAX;
const CUT: &str = "{ partition: { on: worker1 } }, { hold: 60s }, { restore: worker1 }";
const KILL: &str = "{ kill: worker1 }, { hold: 60s }, { start: worker1 }";

fn text(from: &str, threshold: &str, steps: &str) -> String {
    format!(
        "clients: {{ db: {{ redis: 'redis://db.default.svc', from: {from} }} }}\n\
         always: [{{ writes: {{ of: db, {threshold} }} }}]\nsteps: [{steps}]"
    )
}

#[test]
fn none_lost_fails_on_lost_or_unreadable_writes() {
    let none_lost = text("workers", "none-lost: true", CUT);
    assert_verdict(&none_lost, &[], Passed, "");
    let lost = [(9.0..FOREVER, WriteLost)];
    let summary = assert_verdict(&none_lost, &lost, SymptomKind::DataLost, "db");
    assert_eq!(summary.applications[0].read_back.as_ref().unwrap().lost, 1);
    let unread = [(9.0..FOREVER, WritesUnlisted)];
    assert_verdict(
        &none_lost,
        &unread,
        [SymptomKind::DataLost, SymptomKind::Unobservable],
        "",
    );
}

/// Builds a scenario with a 20 s write outage threshold for clients on the workers.
fn outage_scenario(except: &str, steps: &str) -> String {
    text("workers", "outage-below: 20s", steps)
        .replace("20s } }", &format!("20s }}, except: {except} }}"))
}

#[test]
fn outage_of_partitioned_client_counts_unless_excluded() {
    for except in ["[]", "{ on: worker2 }"] {
        let text = outage_scenario(except, CUT);
        let summary = assert_verdict(&text, &[], SymptomKind::RequestsFailed, "worker1");
        assert!(measured(&summary, 0) >= 20.0);
    }
    for except in [
        "{ during: cut-off }",
        "{ during: local-fault }",
        "{ on: worker1 }",
    ] {
        let summary = assert_verdict(&outage_scenario(except, CUT), &[], Passed, "");
        let excluded = &summary.always[0].result.excluded[0];
        assert_eq!(excluded.machine.as_deref(), Some("worker1"));
        assert!(excluded.duration.as_secs() >= 60);
        let down = [(10.0..40.0, AppDown)];
        assert_verdict(
            &outage_scenario(except, CUT),
            &down,
            SymptomKind::RequestsFailed,
            "worker2",
        );
    }
    let text = outage_scenario("{ on: workers }", CUT);
    let summary = assert_verdict(&text, &[], ErrorKind::Unobserved, "");
    insta::assert_snapshot!(summary.reason, @"cannot evaluate `pauses between writes to db stay below 20s, except on worker1, worker2 at any time`: all of its requests are excluded");
}

#[test]
fn local_fault_exception_ignores_pod_faults() {
    let steps = "{ isolate: { pods: app=db, on: workers } }, { hold: 1m }, { restore: workers }, { hold: 30s }";
    let text = outage_scenario("{ during: local-fault }", steps);
    assert_verdict(&text, &[], Passed, "");
    assert_verdict(
        &text,
        &[(10.0..40.0, AppDown)],
        SymptomKind::RequestsFailed,
        "20",
    );
}

#[test]
fn outage_counts_again_after_excluded_period() {
    let text = outage_scenario("{ during: any-fault, plus: 90s }", CUT);
    assert_verdict(&text, &[(1.0..165.0, AppDown)], Passed, "");
    assert_verdict(
        &text,
        &[(1.0..FOREVER, AppDown)],
        SymptomKind::RequestsFailed,
        "20",
    );
}

#[test]
fn cut_off_exception_never_covers_quorum_side() {
    for sides in [
        "on: master1, from: [master2, master3]",
        "on: [master2, master3], from: master1",
    ] {
        let steps = format!("{{ partition: {{ {sides} }} }}, {{ hold: 5s }}");
        let text = outage_scenario("{ during: cut-off }", &steps).replace("workers", "masters");
        let summary = assert_verdict(
            &text,
            &[(1.0..FOREVER, AppDown)],
            SymptomKind::RequestsFailed,
            "master2",
        );
        let excluded = summary.always[0].result.excluded.iter();
        let machines: Vec<_> = excluded
            .filter_map(|exclusion| exclusion.machine.as_deref())
            .collect();
        assert_eq!(machines, ["master1"]);
    }
}

#[test]
fn outage_threshold_needs_one_running_client() {
    assert_verdict(&outage_scenario("[]", KILL), &[], Passed, "");
    for steps in [KILL, "{ kill: worker1 }, { hold: 60s }"] {
        assert_verdict(
            &text("worker1", "outage-below: 20s", steps),
            &[],
            ErrorKind::Unobserved,
            "",
        );
    }
}

#[test]
fn lost_writes_outrank_earlier_violation() {
    let text = text("workers", "outage-below: 20s, none-lost: true", CUT);
    let summary = assert_verdict(
        &text,
        &[(9.0..FOREVER, WriteLost)],
        SymptomKind::DataLost,
        "",
    );
    assert!(
        summary
            .always
            .iter()
            .all(|invariant| invariant.violation.is_some())
    );
    assert_eq!(summary.steps[2].start, None);
}

#[test]
fn invalid_exceptions_are_rejected_with_a_fix() {
    let exceptions = [
        "{ plus: 1s }",
        "{}",
        "{ on: chosen }",
        "{ on: master1 }",
        "{ containers: [etcd] }",
    ];
    let messages = exceptions.map(|except| {
        let text = outage_scenario(except, CUT);
        assert!(super::scenario(&text).is_err(), "{except}");
        format!("{except}\n{}", problems(&text))
    });
    insta::assert_snapshot!(messages.concat());
}

#[test]
fn none_lost_tolerates_powered_off_but_not_silent_client() {
    assert_verdict(&text("worker1", "none-lost: true", KILL), &[], Passed, "");
    let silent = [(5.0..50.0, ScriptsFail)];
    let text = text("workers", "none-lost: true", "{ hold: 60s }");
    assert_verdict(&text, &silent, ErrorKind::Unobserved, "");
}

#[test]
fn writes_check_applies_to_every_client() {
    let expect = |state: &str| {
        let steps = format!(
            "{{ hold: 2s }}, {{ partition: {{ on: worker1 }} }}, {{ expect: {{ writes: {{ of: db, is: {state} }}, within: 30s }} }}"
        );
        text("workers", "none-lost: true", &steps)
    };
    let down = [(5.1..35.0, AppDown)];
    assert_verdict(
        &expect("acknowledged"),
        &[],
        SymptomKind::RequestsFailed,
        "worker1",
    );
    assert_verdict(&expect("acknowledged, from: worker2"), &[], Passed, "");
    assert_verdict(
        &expect("stopped"),
        &[],
        SymptomKind::NotDisrupted,
        "worker2",
    );
    assert_verdict(&expect("stopped"), &down, Passed, "");
    assert_verdict(
        &expect("acknowledged"),
        &down,
        SymptomKind::RequestsFailed,
        "",
    );
}

#[test]
fn one_primary_needs_two_running_clients() {
    let one_primary = |steps| text("workers", "one-primary: true", steps);
    assert_verdict(&one_primary(KILL), &[], Passed, "");
    let summary = assert_verdict(
        &one_primary("{ kill: worker1 }, { hold: 60s }"),
        &[],
        ErrorKind::Unobserved,
        "",
    );
    insta::assert_snapshot!(summary.reason, @"cannot evaluate `db has one primary at a time`: detecting two primaries requires at least two running clients: start their nodes again, or add nodes to `from`");
}

#[test]
fn staleness_counts_again_after_excluded_period() {
    for before in ["", "{ hold: 5s }, "] {
        let steps = format!("{before}{{ kill: master1 }}, {{ hold: 9s }}, {{ start: master1 }}");
        let text = outage_scenario("{ during: any-fault, plus: 1m }", &steps)
            .replace("outage", "staleness");
        assert_verdict(&text, &[(7.0..50.0, ReplicaStuck)], Passed, "");
        assert_verdict(
            &text,
            &[(7.0..FOREVER, ReplicaStuck)],
            SymptomKind::DataInconsistent,
            "",
        );
    }
}

#[test]
fn staleness_blames_application_that_serves_no_reads() {
    let text = text("workers", "staleness-below: 5s", "{ hold: 20s }");
    assert_verdict(
        &text,
        &[(0.0..FOREVER, AppDown)],
        [SymptomKind::DataInconsistent, SymptomKind::Unobservable],
        "",
    );
}
