//! Tests the pod checks against power and network faults while the API keeps reporting the pods as
//! running.

use quorate_model::event::{EventKind, ForcedDeletion, Ready, Window, names};
use quorate_model::history::Liveness::{Dead, Frozen, Running, Unconfirmed};
use quorate_model::{Effect, Evaluation, FaultAction, Moment, Replicated, State};

use super::history_builder::{HistoryBuilder, cluster, one_pod_per_master, wall};
use crate::check::object::tests::evaluate_pod;
use crate::check::replicas::Replicas;
use crate::check::{Check, PodsConnected, containers, evaluate};
use crate::fault::testing::action;

const VICTIM: &str = "master1";
const POD: &str = "sh-cgi-master1";
/// The start time of all pods.
const STARTED: f64 = 8.0;
const NOW: f64 = 100.0;

/// Returns the history 80 s after a fault.
fn after(action: &FaultAction) -> HistoryBuilder {
    let builder = HistoryBuilder::healthy().fault(20.0, 21.0, action.clone(), VICTIM);
    let reporting =
        |builder: HistoryBuilder| builder.lease(90.0, VICTIM, 90.0).lease(NOW, VICTIM, NOW);
    let cuts_off_kubelet = action.has(&Effect::Unplugged)
        || action.partitioned_from().is_some()
        || action.blocked_ports().is_some();
    let mut builder = match action {
        _ if action.has(&Effect::PoweredOff) => builder.machine(21.0, VICTIM, State::Stopped),
        _ if action.has(&Effect::Paused) => builder.machine(21.0, VICTIM, State::Paused),
        _ if cuts_off_kubelet => builder.node(70.0, VICTIM, Ready::Unknown),
        _ if action.hits_only_pods() => reporting(builder.add(
            21.0,
            EventKind::PodsHit {
                machine: VICTIM.into(),
                pods: [(POD.into(), String::new())].into(),
            },
        )),
        _ => reporting(builder),
    };
    builder = builder.with_each_pod(|pod| pod.address = Some("10.244.0.5".into()));
    for at in [90.0, NOW] {
        builder = builder.lease(at, "master2", at).lease(at, "master3", at);
    }
    builder.listed(NOW)
}

/// `y` for true, `n` for false, and `?` for unknown.
fn letter(evaluation: &Evaluation) -> char {
    match evaluation {
        Evaluation::True => 'y',
        Evaluation::False(_) => 'n',
        Evaluation::Unknown(_) => '?',
    }
}

fn answer(check: &Check, builder: &HistoryBuilder) -> char {
    letter(&evaluate(
        check,
        &cluster(),
        &builder.0,
        Moment::from_secs(NOW),
    ))
}

#[test]
fn pod_checks_agree_on_liveness() {
    // `daemonset` and `object` must agree. The last column is the number of pods that `pods:
    // connected` tests.
    for (step, liveness, expected, connected) in [
        ("kill", Dead, 'n', 2),
        ("stop", Dead, 'n', 2),
        ("reboot", Dead, 'n', 3),
        ("crash", Dead, 'n', 3),
        ("pause", Frozen, 'n', 2),
        ("pause: { pods: name=sh-cgi }", Frozen, 'n', 2),
        ("isolate", Unconfirmed, '?', 3),
        ("partition: { from: others }", Unconfirmed, '?', 3),
        ("block: { ports: [6443] }", Unconfirmed, '?', 3),
        ("slow: { rate: 1mbit }", Running, 'y', 3),
    ] {
        let action = action(step);
        let builder = after(&action);
        assert_eq!(
            builder
                .0
                .pod_liveness(POD, &VICTIM.into(), Some(wall(STARTED))),
            liveness,
            "{action:?}"
        );
        assert_eq!(
            answer(&one_pod_per_master(), &builder),
            expected,
            "{action:?}"
        );
        let object = evaluate_pod("condition=Ready", STARTED, &builder);
        assert_eq!(letter(&object), expected, "{action:?}");
        let check = PodsConnected {
            of: "sh-cgi".into(),
            port: 80,
        };
        assert_eq!(
            check.pods(&cluster(), &builder.0).unwrap().len(),
            connected,
            "{action:?}"
        );
    }
}

#[test]
fn replicas_exclude_dead_pods() {
    let builder =
        after(&action("kill")).with_each_pod(|pod| pod.owner = Replicated::StatefulSet.owner("db"));
    let each = [1, 2, 3].map(|pods| {
        let check = Replicas {
            kind: Replicated::StatefulSet,
            name: "db".to_owned(),
            pods,
            is_minimum: false,
            on: None,
        };
        answer(&Check::new(check), &builder)
    });
    assert_eq!(String::from_iter(each), "nyn");
}

#[test]
fn killed_pod_is_dead_until_restarted() {
    let builder = after(&action("kill-pod: { pods: app=db }"));
    let liveness = |started| {
        builder
            .0
            .pod_liveness(POD, &VICTIM.into(), Some(wall(started)))
    };
    assert_eq!(liveness(STARTED), Dead);
    assert_eq!(liveness(22.0), Running);
    // Once the node is isolated, the pod could restart unobserved.
    let isolated = builder.clone().fault(NOW, NOW, action("isolate"), VICTIM);
    assert_eq!(answer(&one_pod_per_master(), &isolated), '?');
}

fn hides_a_crash(builder: &HistoryBuilder) -> bool {
    let window = Window {
        from: Moment::START,
        last_step_ended: None,
        steps_ended: builder.0.now,
        to: builder.0.now,
    };
    containers::require_visible_crashes(None, &[], &cluster(), &builder.0, window).is_err()
}

#[test]
fn crash_reports_require_container_runtime() {
    for (action, can) in [
        (action("stop-service: { service: containerd }"), false),
        (action("fill-etcd"), true),
    ] {
        let watched = EventKind::Watch {
            of: names::PODS.into(),
            connected: true,
            error: None,
        };
        let history = after(&action).add(NOW, watched).0;
        let reported = containers::are_reported(&[], &cluster(), &history, Moment::from_secs(90.0));
        assert_eq!(reported.is_ok(), can, "{action:?}");
    }
}

#[test]
fn daemonset_allows_unready_surge_pod() {
    for (node, ready, expected) in [
        (None, false, 'y'),
        (Some(VICTIM), false, 'y'),
        (Some(VICTIM), true, 'n'),
        (Some("worker1"), false, 'n'),
    ] {
        let builder = after(&action("fill-etcd"))
            .pod_with_status(NOW, "new", node, NOW, "Running", ready, false);
        assert_eq!(answer(&one_pod_per_master(), &builder), expected);
    }
}

#[test]
fn pod_stays_dead_while_machine_starts() {
    let starting = after(&action("kill")).machine(NOW, VICTIM, State::Running);
    assert_eq!(answer(&one_pod_per_master(), &starting), 'n');
}

#[test]
fn pod_status_is_unknown_until_the_runtime_responds_again() {
    let stopped = after(&action("fill-etcd")).runtime(NOW, VICTIM, false);
    assert_eq!(answer(&one_pod_per_master(), &stopped), '?');
    assert_eq!(
        answer(&one_pod_per_master(), &stopped.runtime(NOW, VICTIM, true)),
        'y'
    );
}

#[test]
fn forced_deletion_hides_crashes_unless_machine_is_off() {
    for (action, is_hidden) in [(action("isolate"), true), (action("kill"), false)] {
        let builder = after(&action);
        assert!(!hides_a_crash(&builder), "{action:?}");
        let deletion = EventKind::ForcedDeletion(ForcedDeletion {
            pod: POD.into(),
            node: VICTIM.into(),
        });
        assert_eq!(
            hides_a_crash(&builder.add(NOW, deletion)),
            is_hidden,
            "{action:?}"
        );
    }
}

#[test]
fn power_cut_hides_crashes_on_impaired_node() {
    let isolate = |machine| HistoryBuilder::healthy().fault(20.0, 21.0, action("isolate"), machine);
    for (builder, is_hidden) in [
        (isolate(VICTIM), true),
        (HistoryBuilder::healthy().runtime(20.0, VICTIM, false), true),
        (isolate("master2"), false),
    ] {
        let killed = builder.fault(30.0, 31.0, action("kill"), VICTIM);
        assert_eq!(hides_a_crash(&killed), is_hidden);
    }
}
