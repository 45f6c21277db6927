//! Table-driven tests. Each case lists the events of one application, one second apart.

use quorate_model::FaultAction;
use quorate_model::event::EventKind;

use super::*;
use crate::check::tests::history_builder::{HistoryBuilder, cluster, running_pod};
use crate::fault::testing::action;

/// Builds a pod. The digit in its name selects the master, and `a1'` is a replacement that reuses
/// the name `a1`.
fn pod(uid: &str, state: &str) -> Pod {
    let name = uid.trim_end_matches('\'');
    let phase = match state {
        "pending" | "unscheduled" => "Pending",
        "gone" => "absent",
        "failed" => "Failed",
        "ready" | "unready" | "terminating" => "Running",
        _ => panic!("unknown state: {state}"),
    };
    let master = format!("master{}", &name[name.len() - 1..]);
    Pod {
        uid: uid.to_owned(),
        phase: phase.to_owned(),
        ready: matches!(state, "ready" | "terminating"),
        terminating: state == "terminating",
        ..running_pod("app", name, (state != "unscheduled").then_some(&master))
    }
}

fn pause(builder: HistoryBuilder, at: f64, pod: Pod) -> HistoryBuilder {
    let pause = action("pause: { pods: app=db }");
    let machine = pod.node.unwrap();
    let pods = [(pod.pod, pod.uid)].into();
    builder
        .fault(at, at, pause, &machine)
        .add(at, EventKind::PodsHit { machine, pods })
}

fn on_other_masters(builder: HistoryBuilder, at: f64, action: &FaultAction) -> HistoryBuilder {
    let builder = builder.fault(at, at, action.clone(), "master2");
    builder.fault(at, at, action.clone(), "master3")
}

fn from_master1() -> FaultAction {
    action("partition: { from: master1 }")
}

fn history(events: &str) -> History {
    let mut builder = HistoryBuilder::default();
    let mut at = 0.0;
    for event in events.split(", ") {
        at += 1.0;
        match event.split_once(' ').unwrap_or((event, "")) {
            ("injecting", machine) => {
                let began = EventKind::InjectionBegan {
                    machines: Vec::new(),
                    pods_on: vec![machine.into()],
                    halts: false,
                };
                builder = builder.add(at, began);
            }
            ("injected", _) => builder = builder.add(at, EventKind::InjectionEnded),
            ("kill", machine) => builder = builder.fault(at, at, action("kill"), machine),
            ("start", machine) => builder = builder.fault(at, at, action("start"), machine),
            ("cut-off", _) => builder = on_other_masters(builder, at, &from_master1()),
            ("restore", _) => builder = on_other_masters(builder, at, &action("restore")),
            ("pause", name) => builder = pause(builder, at, pod(name, "ready")),
            ("scale", replicas) => {
                let owner = "app".into();
                let replicas = replicas.parse().unwrap();
                builder = builder.add(at, EventKind::Scale { owner, replicas });
            }
            (name, state) => builder = builder.add(at, EventKind::Pod(pod(name, state))),
        }
    }
    builder.0
}

/// Runs each line of `cases`, which has the form `works|fails: EVENT, ...`. The events apply to a
/// healthy application with two replicas.
fn assert_results(cases: &str) {
    let cluster = cluster();
    for case in cases.trim().lines() {
        let (expected, events) = case.trim().split_once(": ").unwrap();
        let history = history(&format!("scale 2, a1 ready, b2 ready, {events}"));
        let result = evaluate(&cluster, &history);
        assert_eq!(
            result == Evaluation::True,
            expected == "works",
            "{case}: {result:?}"
        );
    }
}

#[test]
fn evaluate_requires_declared_replicas() {
    assert_results(
        "
        fails: a1 unready
        works: a1 unready, a1 ready
        fails: a1 terminating
        fails: a1 failed
        fails: a1 gone
        fails: a1 gone, c3 pending
        works: a1 gone, c3 ready
        works: c3 pending
        works: c3 ready, a1 terminating
        fails: scale 3, c3 pending
        works: scale 3, c3 ready
        works: scale 1, a1 gone
        works: a1 unready, scale 0",
    );
}

#[test]
fn evaluate_excludes_replicas_affected_by_active_faults() {
    assert_results(
        "
        works: kill master1, a1 unready
        fails: kill master1, a1 unready, start master1
        fails: kill master1, b2 unready
        fails: kill master1, b2 gone
        works: kill master1, a1 gone, c3 unscheduled
        fails: kill master1, a1 gone, c3 unscheduled, start master1
        fails: a1 gone, c3 unscheduled, kill master1
        works: kill master1, kill master2, a1 unready, b2 unready
        works: kill master3, a1 gone, c3 pending
        works: cut-off master1, a1 unready
        fails: cut-off master1, a1 unready, restore master1
        works: injecting master1, a1 unready
        fails: injecting master1, b2 unready
        fails: injecting master1, a1 unready, injected
        works: pause a1, a1 unready
        fails: pause a1, b2 unready
        fails: pause x1, a1 unready
        works: pause a1, a1 gone, a1' unready",
    );
}

#[test]
fn evaluate_ignores_readiness_from_before_a_reboot() {
    let scale = EventKind::Scale {
        owner: "sh-cgi".into(),
        replicas: 3,
    };
    let rebooted =
        HistoryBuilder::healthy()
            .add(10.0, scale)
            .fault(20.0, 21.0, action("reboot"), "master1");
    let restarted = rebooted
        .clone()
        .pod(26.0, "sh-cgi-master1", Some("master1"), 25.0);
    for (HistoryBuilder(history), works) in [(rebooted, false), (restarted, true)] {
        let evaluation = evaluate(&cluster(), &history);
        assert_eq!(evaluation == Evaluation::True, works);
    }
}
