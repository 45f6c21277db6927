//! Targets and checks that are about the user's applications.

use quorate_model::event::EventKind;
use quorate_model::event::Verdict::{Error, Failed, Passed};

use super::fake_cluster::Anomaly::{
    ApiDown, AppDown, NotReady, ReplicaStuck, ScriptsFail, TestsFail, TwoPrimaries, WriteRepeated,
};
use super::{assert_verdict, events, scenario};
use crate::scenario::Scenario;

const FOREVER: std::ops::Range<f64> = 0.0..f64::MAX;

/// A scenario with these steps, which `;` separates.
fn with_steps(steps: &str) -> Scenario {
    scenario(&format!("steps:\n- {}", steps.replace(';', "\n-"))).unwrap()
}

/// The machines that the faults of some steps have hit or left, in order.
fn hit(steps: &str) -> String {
    assert_eq!(refusal(steps), "");
    let events = events(&with_steps(steps), &[]).into_iter();
    let machines = events.filter_map(|event| match event.what {
        EventKind::Fault { machine, .. } => Some(machine),
        _ => None,
    });
    machines.collect::<Vec<_>>().join(" ")
}

fn refusal(steps: &str) -> String {
    let problems = crate::plan::check(&with_steps(steps));
    problems.iter().map(|problem| problem.message()).collect()
}

#[test]
fn a_step_acts_on_the_machines_that_run_something_or_on_the_others() {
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
        assert_eq!(hit(steps), machines, "{steps}");
    }
}

#[test]
fn a_choice_waits_for_its_pods_and_breaks_the_run_without_them() {
    let kill = |target| format!("steps: [{{ hold: 2s }}, {{ kill: {target} }}]");
    let primary = kill("node-of role=primary");
    assert_verdict(&primary, &[(0.0..12.0, ApiDown)], Passed, "");
    assert_verdict(
        &primary,
        &[(FOREVER, ApiDown)],
        Error,
        "within 30s: connection refused",
    );
    assert_verdict(
        &primary,
        &[(FOREVER, NotReady("worker2"))],
        Error,
        "down or NotReady",
    );
    assert_verdict(&kill("node-of $(echo)"), &[], Error, "printed nothing");
    assert_verdict(
        &kill("node-of app=typo"),
        &[],
        Error,
        "no running pod has these labels",
    );
    assert_verdict(
        &kill("workers except node-of app=web"),
        &[],
        Error,
        "leaves no machine",
    );
}

#[test]
fn after_a_fault_the_holder_of_a_lease_counts_only_if_it_renews_it() {
    let twice = |lease| {
        let kill = format!("{{ kill-service: {{ service: kubelet, on: holder-of {lease} }} }}");
        format!("steps: [{kill}, {kill}]")
    };
    assert_verdict(&twice("lock"), &[], Passed, "");
    assert_verdict(&twice("abandoned"), &[], Failed, "does not renew it");
}

#[test]
fn each_side_of_a_partition_is_chosen_once_and_they_do_not_overlap() {
    // With both orders, luck cannot keep a random choice away from the other side.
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
        let mut partitions = events.iter().filter_map(|event| match &event.what {
            EventKind::Fault { machine, verb, .. } => Some(verb.describe(machine)),
            _ => None,
        });
        let first = partitions.next().unwrap();
        assert_eq!(first, format!("partition {expected}"), "{sides}");
    }
}

#[test]
fn steps_that_cannot_work_with_such_a_choice_are_refused() {
    for (steps, problem) in [
        ("pause: workers except chosen", "no earlier step has chosen"),
        ("start: node-of app=db", "cannot choose machines"),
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
        let refusal = refusal(steps);
        assert!(refusal.contains(problem), "{steps}: {refusal}");
    }
}

#[test]
fn a_check_can_be_about_the_rest_of_a_group() {
    let text = |on| {
        format!(
            "steps: [{{ kill: holder-of lock as a }}, {{ hold: {{ node: {on}, is: ready, for: 1m }} }}]"
        )
    };
    assert_verdict(&text("workers except a"), &[], Passed, "");
    assert_verdict(&text("a"), &[], Failed, "worker1");
}

#[test]
fn any_lease_has_moved_if_another_holder_has_it_than_before_the_fault() {
    for (victim, lease, verdict, reason) in [
        ("worker1", "my-lease", Passed, ""),
        (
            "worker2",
            "my-lease",
            Failed,
            "worker1 still holds the Lease",
        ),
        ("workers", "my-lease", Failed, "nobody holds the Lease"),
        ("worker1", "typo", Error, "did not exist before `kill`"),
    ] {
        let text = format!(
            "steps: [{{ kill: {victim} }}, {{ expect: {{ lease: operators/{lease}, is: moved, within: 1m }} }}]"
        );
        assert_verdict(&text, &[], verdict, reason);
    }
}

#[test]
fn an_application_that_does_not_answer_fails_a_check_but_a_client_that_cannot_ask_does_not() {
    let check = "http: { url: 'http://master1:30080/', from: worker1 }";
    let expect = format!("steps: [{{ hold: 1s }}, {{ expect: {{ {check}, within: 30s }} }}]");
    let hold = format!("steps: [{{ hold: {{ {check}, for: 30s }} }}]");
    assert_verdict(&expect, &[(0.0..10.0, AppDown)], Passed, "");
    assert_verdict(&expect, &[(FOREVER, AppDown)], Failed, "connection refused");
    assert_verdict(
        &hold,
        &[(10.0..11.0, AppDown)],
        Failed,
        "connection refused",
    );
    assert_verdict(&expect, &[(FOREVER, ScriptsFail)], Error, "nsenter");
}

#[test]
fn an_invariant_about_an_object_that_a_command_creates_applies_once_it_is_true() {
    let text = "always: [{ object: cluster/db, has: condition=Ready, except: { during: start-up } }]\nsteps: [{ run: { command: sleep 30, within: 1m } }]";
    assert_verdict(text, &[(0.0..15.0, TestsFail)], Passed, "");
    assert_verdict(text, &[(20.0..25.0, TestsFail)], Failed, "at all times");
}

#[test]
fn stale_reads_duplicates_and_two_primaries_each_fail_their_own_limit() {
    let text = "
        clients: { db: { redis: 'redis://db.default.svc', from: workers } }
        always: [writes: { of: db, none-lost: true, none-repeated: true, one-primary: true, staleness-below: 8s }]
        steps: [hold: 30s]";
    for (trouble, verdict, reason) in [
        ((5.0..11.0, ReplicaStuck), Passed, ""),
        ((5.0..25.0, AppDown), Passed, ""),
        (
            (5.0..15.0, ReplicaStuck),
            Failed,
            "behind (limit 8s): write 7",
        ),
        // It reaches the limit only after the last step.
        ((29.0..99.0, ReplicaStuck), Failed, "behind (limit 8s)"),
        ((5.0..6.0, TwoPrimaries), Failed, "two primaries of db"),
        ((FOREVER, WriteRepeated), Failed, "more than once"),
    ] {
        assert_verdict(text, &[trouble], verdict, reason);
    }
    // A replica that stops answering has not caught up. But if it never answers again, no read is stale.
    let stuck = (27.0..99.0, ReplicaStuck);
    let silent = [stuck.clone(), (29.0..33.0, AppDown)];
    assert_verdict(text, &silent, Failed, "behind (limit 8s)");
    assert_verdict(text, &[stuck, (29.0..999.0, AppDown)], Passed, "");
    let error = scenario(&text.replace("workers", "worker1")).unwrap_err();
    assert!(error.contains("a single client"), "{error}");
}
