//! Tests of selectors and checks that refer to the user's applications.

use quorate_model::event::EventKind;
use quorate_model::event::Verdict::{Error, Failed, Passed};
use quorate_model::{ErrorKind, SymptomKind};

use super::fake_cluster::Anomaly::{
    ApiDown, AppDown, NotReady, ReplicaStuck, ScriptsFail, TestsFail, TwoPrimaries, WriteRepeated,
};
use super::{assert_verdict, events, scenario};
use crate::scenario::Scenario;

const FOREVER: std::ops::Range<f64> = 0.0..f64::MAX;

/// Loads a scenario from semicolon-separated steps.
fn with_steps(steps: &str) -> Scenario {
    scenario(&format!("steps:\n- {}", steps.replace(';', "\n-"))).unwrap()
}

/// Runs `steps`, and lists the machines on which faults were injected or reverted, in order.
fn affected_machines(steps: &str) -> String {
    assert_eq!(plan_errors(steps), "");
    let events = events(&with_steps(steps), &[]).into_iter();
    let machines = events.filter_map(|event| match event.kind {
        EventKind::Fault { machine, .. } => Some(machine),
        _ => None,
    });
    machines.collect::<Vec<_>>().join(" ")
}

fn plan_errors(steps: &str) -> String {
    let problems = crate::plan::check(&with_steps(steps));
    problems.iter().map(|problem| problem.message()).collect()
}

#[test]
fn application_selectors_resolve_to_expected_machines() {
    for (steps, machines) in [
        ("kill: node-of role=primary", "worker2"),
        ("kill: node-of app=web in default", "worker1 worker2"),
        ("kill: worker1; kill: node-of app=web", "worker1 worker2"),
        ("kill: holder-of ops/lock; start: chosen", "worker1 worker1"),
        ("kill: workers except worker1", "worker2"),
        (
            "kill: node-of $(echo worker2 worker1 worker2) as a; start: a",
            "worker1 worker2 worker1 worker2",
        ),
        ("kill: workers except node-of $(echo worker2)", "worker1"),
        (
            "pause: { pods: role=primary }; restore: { on: chosen, only: pause }",
            "worker2 worker2",
        ),
        (
            "kill: workers except worker1 as b; start: b",
            "worker2 worker2",
        ),
        (
            "kill: workers except node-of role=primary; start: chosen",
            "worker1 worker1",
        ),
        (
            "kill: node-of role=primary as a; pause: workers except a; restore: workers except a; start: chosen",
            "worker2 worker1 worker1 worker2",
        ),
    ] {
        assert_eq!(affected_machines(steps), machines, "{steps}");
    }
}

#[test]
fn node_of_retries_then_errors_without_matching_pods() {
    let kill = |target| format!("steps: [{{ hold: 2s }}, {{ kill: {target} }}]");
    let primary = kill("node-of role=primary");
    assert_verdict(&primary, &[(0.0..12.0, ApiDown)], Passed, "");
    assert_verdict(
        &primary,
        &[(FOREVER, ApiDown)],
        ErrorKind::NoTarget,
        "connection refused",
    );
    assert_verdict(
        &primary,
        &[(FOREVER, NotReady("worker2"))],
        ErrorKind::NoTarget,
        "down or NotReady",
    );
    assert_verdict(
        &kill("node-of $(echo)"),
        &[],
        ErrorKind::NoTarget,
        "printed nothing",
    );
    assert_verdict(
        &kill("node-of app=typo"),
        &[],
        ErrorKind::NoTarget,
        "no running pod matches the labels",
    );
    assert_verdict(
        &kill("workers except node-of app=web"),
        &[],
        ErrorKind::NoTarget,
        "matches no machines",
    );
}

#[test]
fn holder_of_requires_renewal_after_a_fault() {
    let twice = |lease| {
        let kill = format!("{{ kill-service: {{ service: kubelet, on: holder-of {lease} }} }}");
        format!("steps: [{kill}, {kill}]")
    };
    assert_verdict(&twice("lock"), &[], Passed, "");
    assert_verdict(
        &twice("abandoned"),
        &[],
        SymptomKind::ConditionUnmet,
        "is not renewing it",
    );
}

#[test]
fn partition_selectors_pick_disjoint_sides() {
    // Test both workers, so that the random selector cannot avoid the other side by chance.
    for (sides, expected) in [
        (
            "on: one-worker, from: node-of $(echo worker1)",
            "worker2 from worker1",
        ),
        (
            "on: one-worker, from: node-of $(echo worker2)",
            "worker1 from worker2",
        ),
        (
            "on: node-of $(echo worker1), from: one-worker",
            "worker1 from worker2",
        ),
        (
            "on: node-of $(echo worker2), from: one-worker",
            "worker2 from worker1",
        ),
        (
            "on: workers except node-of role=primary, from: one-worker",
            "worker1 from worker2",
        ),
    ] {
        let events = events(&with_steps(&format!("partition: {{ {sides} }}")), &[]);
        let mut partitions = events.iter().filter_map(|event| match &event.kind {
            EventKind::Fault {
                machine, action, ..
            } => Some(action.describe(machine)),
            _ => None,
        });
        let first = partitions.next().unwrap();
        assert_eq!(first, format!("partition {expected}"), "{sides}");
    }
}

#[test]
fn planner_rejects_impossible_selectors() {
    for (steps, problem) in [
        (
            "pause: workers except chosen",
            "no earlier step uses a selector",
        ),
        ("start: node-of app=db", "cannot use a selector"),
        ("wipe: masters except etcd-leader", "would lose its quorum"),
        (
            "kill: one-worker as a; restore: workers except a",
            "there is no fault on workers except a",
        ),
        (
            "expect: { lease: ops/lock, is: moved, within: 1m }",
            "cannot have moved",
        ),
    ] {
        let plan_errors = plan_errors(steps);
        assert!(plan_errors.contains(problem), "{steps}: {plan_errors}");
    }
}

#[test]
fn check_accepts_except_target() {
    let text = |on| {
        format!(
            "steps: [{{ kill: holder-of lock as a }}, {{ hold: {{ node: {on}, is: ready, for: 1m }} }}]"
        )
    };
    assert_verdict(&text("workers except a"), &[], Passed, "");
    assert_verdict(
        &text("a"),
        &[],
        [SymptomKind::NodeNotReady, SymptomKind::Unobservable],
        "worker1",
    );
}

#[test]
fn lease_moved_requires_a_new_holder() {
    for (victim, lease, verdict, reason) in [
        ("worker1", "my-lease", Passed, ""),
        (
            "worker2",
            "my-lease",
            Failed,
            "worker1 still holds the Lease",
        ),
        ("workers", "my-lease", Failed, "has no holder"),
        (
            "worker1",
            "typo",
            Error,
            "did not exist or had no holder before `kill`",
        ),
    ] {
        let text = format!(
            "steps: [{{ kill: {victim} }}, {{ expect: {{ lease: operators/{lease}, is: moved, within: 1m }} }}]"
        );
        assert_verdict(&text, &[], verdict, reason);
    }
}

#[test]
fn http_check_distinguishes_outage_from_client_error() {
    let check = "http: { url: 'http://master1:30080/', from: worker1 }";
    let expect = format!("steps: [{{ hold: 1s }}, {{ expect: {{ {check}, within: 30s }} }}]");
    let hold = format!("steps: [{{ hold: {{ {check}, for: 30s }} }}]");
    assert_verdict(&expect, &[(0.0..10.0, AppDown)], Passed, "");
    assert_verdict(
        &expect,
        &[(FOREVER, AppDown)],
        SymptomKind::RequestsFailed,
        "connection refused",
    );
    assert_verdict(
        &hold,
        &[(10.0..11.0, AppDown)],
        SymptomKind::RequestsFailed,
        "connection refused",
    );
    assert_verdict(
        &expect,
        &[(FOREVER, ScriptsFail)],
        ErrorKind::Unobserved,
        "nsenter",
    );
}

#[test]
fn start_up_exception_ends_when_check_first_passes() {
    let text = "always: [{ object: cluster/db, has: condition=Ready, except: { during: start-up } }]\nsteps: [{ run: { command: sleep 30, within: 1m } }]";
    assert_verdict(text, &[(0.0..15.0, TestsFail)], Passed, "");
    assert_verdict(
        text,
        &[(20.0..25.0, TestsFail)],
        SymptomKind::ConditionUnmet,
        "at all times",
    );
}

#[test]
fn consistency_thresholds_detect_their_anomalies() {
    let text = "
        clients: { db: { redis: 'redis://db.default.svc', from: workers } }
        always: [writes: { of: db, none-lost: true, none-repeated: true, one-primary: true, staleness-below: 8s }]
        steps: [hold: 30s]";
    for (anomaly, verdict, reason) in [
        ((5.0..11.0, ReplicaStuck), Passed, ""),
        ((5.0..25.0, AppDown), Passed, ""),
        (
            (5.0..15.0, ReplicaStuck),
            Failed,
            "behind (threshold 8s): write 7",
        ),
        // The threshold is reached only after the last step.
        ((29.0..99.0, ReplicaStuck), Failed, "behind (threshold 8s)"),
        ((5.0..6.0, TwoPrimaries), Failed, "two primaries of db"),
        ((FOREVER, WriteRepeated), Failed, "more than once"),
    ] {
        assert_verdict(text, &[anomaly], verdict, reason);
    }
    // An outage does not reset a replica's lag. If the replica never responds again, however, it
    // serves no stale read.
    let stuck = (27.0..99.0, ReplicaStuck);
    let silent = [stuck.clone(), (29.0..33.0, AppDown)];
    assert_verdict(text, &silent, SymptomKind::DataInconsistent, "8s");
    assert_verdict(text, &[stuck, (29.0..999.0, AppDown)], Passed, "");
    let error = scenario(&text.replace("workers", "worker1")).unwrap_err();
    assert!(error.contains("at least two clients"), "{error}");
}
