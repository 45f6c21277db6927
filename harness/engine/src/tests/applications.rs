//! Tests of selectors and checks that refer to the user's applications.

use std::assert_matches;

use quorate_model::event::EventKind;
use quorate_model::event::Verdict::{Error, Failed, Passed};
use quorate_model::{ErrorKind, SymptomKind};
use quorate_steps::check::Invariant;

use super::fake_cluster::Anomaly::{
    ApiDown, AppDown, NotReady, ReplicaStuck, ScriptsFail, TestsFail, TwoPrimaries, WriteRepeated,
};
use super::{assert_verdict, events, problems, scenario};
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
    let steps = events.take_while(|event| !matches!(event.kind, EventKind::Measured(_)));
    let machines = steps.filter_map(|event| match event.kind {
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
        &primary.replace("hold: 2s", "run: { command: sleep 2, within: 1m }"),
        &[(FOREVER, ApiDown)],
        ErrorKind::NoTarget,
        "connection refused",
    );
    let reasons = [
        (primary, &[(FOREVER, NotReady("worker2"))][..]),
        (kill("node-of $(echo)"), &[]),
        (kill("node-of app=typo"), &[]),
        (kill("workers except node-of app=web"), &[]),
    ]
    .map(|(text, timeline)| assert_verdict(&text, timeline, ErrorKind::NoTarget, "").reason);
    insta::assert_snapshot!(reasons.join("\n"), @"
    step 2 (line 3, kill node-of role=primary): cannot select `node-of role=primary` within 30s: all matching pods are on nodes that are down or NotReady
    step 2 (line 3, kill node-of $(echo)): cannot select `node-of $(echo)` within 30s: the command printed nothing
    step 2 (line 3, kill node-of app=typo): cannot select `node-of app=typo` within 30s: no running pod matches the labels
    step 2 (line 3, kill workers except node-of app=web): `workers except node-of app=web` matches no machines after excluding worker1, worker2
    ");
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
        "worker1_5c1e",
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
    let plans = [
        "pause: workers except chosen",
        "start: node-of app=db",
        "wipe: masters except etcd-leader",
        "kill: one-worker as a; restore: workers except a",
        "expect: { lease: ops/lock, is: moved, within: 1m }",
    ];
    insta::assert_snapshot!(plans.map(plan_errors).join("\n"), @"
    `chosen` is undefined, because no earlier step uses a selector
    `start` reverts an earlier fault, so it cannot use a selector
    etcd would lose its quorum: 2 of 3 members would be wiped or unreachable
    there is no fault on workers except a
    the ops/lock Lease cannot have moved, because no earlier step injects a fault
    ");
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
    let mut reasons = Vec::new();
    for (victim, lease, verdict) in [
        ("worker1", "my-lease", Passed),
        ("worker2", "my-lease", Failed),
        ("workers", "my-lease", Failed),
        ("worker1", "typo", Error),
    ] {
        let text = format!(
            "steps: [{{ kill: {victim} }}, {{ expect: {{ lease: operators/{lease}, is: moved, within: 1m }} }}]"
        );
        let summary = assert_verdict(&text, &[], verdict, "");
        reasons.extend(summary.failure.map(|failure| failure.actual));
    }
    insta::assert_snapshot!(reasons.join("\n"), @"
    worker1 still holds the Lease operators/my-lease, as before `kill` (since 0.2 s)
    the Lease operators/my-lease has no holder (since 0.2 s)
    the result was unknown: the Lease operators/typo did not exist or had no holder before `kill`
    ");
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
    let summary = assert_verdict(
        text,
        &[(20.0..25.0, TestsFail)],
        SymptomKind::ConditionUnmet,
        "",
    );
    assert_eq!(summary.failure.unwrap().invariant, Some(0));
}

#[test]
fn consistency_thresholds_detect_their_anomalies() {
    let text = "
        clients: { db: { redis: 'redis://db.default.svc', from: workers } }
        always: [writes: { of: db, none-lost: true, none-repeated: true, one-primary: true, staleness-below: 8s }]
        steps: [hold: 30s]";
    assert_verdict(text, &[(5.0..11.0, ReplicaStuck)], Passed, "");
    assert_verdict(text, &[(5.0..25.0, AppDown)], Passed, "");
    let violations = [
        (5.0..15.0, ReplicaStuck),
        // The threshold is reached only after the last step.
        (29.0..99.0, ReplicaStuck),
        (5.0..6.0, TwoPrimaries),
        (FOREVER, WriteRepeated),
    ]
    .map(|anomaly| {
        let summary = assert_verdict(text, &[anomaly], SymptomKind::DataInconsistent, "");
        summary.failure.unwrap().invariant.unwrap()
    });
    let invariants = scenario(text).unwrap().invariants();
    assert_matches!(
        violations.map(|index| &invariants[index]),
        [
            Invariant::StalenessBelow(..),
            Invariant::StalenessBelow(..),
            Invariant::OnePrimary(..),
            Invariant::WritesNoneRepeated(..)
        ]
    );
    // An outage does not reset a replica's lag. If the replica never responds again, however, it
    // serves no stale read.
    let stuck = (27.0..99.0, ReplicaStuck);
    let silent = [stuck.clone(), (29.0..33.0, AppDown)];
    assert_verdict(text, &silent, SymptomKind::DataInconsistent, "8s");
    assert_verdict(text, &[stuck, (29.0..999.0, AppDown)], Passed, "");
    insta::assert_snapshot!(problems(&text.replace("workers", "worker1")), @"
    `one-primary` needs at least two clients to detect a second primary
    fix: run several clients, for example with `from: nodes` under `clients`
    ");
}
