//! Every fault of power and network against every check of pods, while the API goes on reporting them as running.

use quorate_model::event::{EventKind, Ready, Test};
use quorate_model::history::Liveness::{Dead, Frozen, Running, Unconfirmed};
use quorate_model::history::ObjectReading;
use quorate_model::{Direction, FaultAction, Judgement, Moment, Peers, Selector, State};
use serde_json::json;

use super::story::{MASTERS, PODS, Story, topology, wall};
use crate::check::object::tests::ready_pods;
use crate::check::{Check, PodsConnected, judge};

const VICTIM: &str = "master1";
const POD: &str = "sh-cgi-master1";
/// When all pods have started.
const STARTED: f64 = 8.0;
const NOW: f64 = 100.0;

/// What the observers have seen 80 s after a fault.
fn after(verb: &FaultAction) -> Story {
    let story = Story::healthy().fault(20.0, 21.0, verb.clone(), VICTIM);
    let reporting = |story: Story| story.lease(90.0, VICTIM, 90.0).lease(NOW, VICTIM, NOW);
    let mut story = match verb {
        FaultAction::Kill | FaultAction::Stop => story.machine(21.0, VICTIM, State::Stopped),
        FaultAction::Pause => story.machine(21.0, VICTIM, State::Paused),
        FaultAction::Isolate
        | FaultAction::ChangeAddress
        | FaultAction::Partition { .. }
        | FaultAction::Block { .. } => story.node(70.0, VICTIM, Ready::Unknown),
        FaultAction::InPods { .. } => reporting(story.add(
            21.0,
            EventKind::PodsHit {
                machine: VICTIM.into(),
                pods: vec![POD.into()],
            },
        )),
        _ => reporting(story),
    };
    for pod in story.0.pods.values_mut() {
        pod.address = Some("10.244.0.5".into());
    }
    story
        .lease(NOW, "master2", NOW)
        .lease(NOW, "master3", NOW)
        .listed(NOW)
}

/// `y` for true, `n` for false, and `?` for unknown.
fn answer(check: &Check, story: &Story) -> char {
    let objects = MASTERS.map(|machine| ObjectReading {
        name: format!("pods/sh-cgi-{machine}"),
        uid: machine.into(),
        has: Judgement::True,
        machine: Some(machine.into()),
        started: Some(wall(STARTED)),
    });
    let test = Test {
        check: check.spec().words,
        began: Moment::from_secs(NOW),
        judgement: Judgement::True,
        found: json!({ "objects": objects }),
    };
    match judge(
        check,
        &topology(),
        &story.clone().add(NOW, EventKind::Test(test)).0,
        Moment::from_secs(NOW),
    ) {
        Judgement::True => 'y',
        Judgement::False(_) => 'n',
        Judgement::Unknown(_) => '?',
    }
}

#[test]
fn all_checks_agree_on_whether_a_pod_runs() {
    let checks = [PODS(), ready_pods(None), ready_pods(Some(2))];
    let direction = Direction::Both;
    let pods = Selector {
        labels: "name=sh-cgi".into(),
        namespace: None,
    };
    // The answers are those of `daemonset`, `object`, and `object` with `at-most: 2`.
    // The last column is the number of pods that `pods: connected` demands an answer from.
    for (verb, liveness, answers, connected) in [
        (FaultAction::Kill, Dead, "nny", 2),
        (FaultAction::Stop, Dead, "nny", 2),
        (FaultAction::Reboot, Dead, "nny", 3),
        (FaultAction::Crash, Dead, "nny", 3),
        (FaultAction::Pause, Frozen, "nnn", 2),
        (
            FaultAction::InPods {
                pods,
                fault: FaultAction::Pause.into(),
            },
            Frozen,
            "nnn",
            3,
        ),
        (FaultAction::Isolate, Unconfirmed, "??n", 3),
        (FaultAction::ChangeAddress, Unconfirmed, "??n", 3),
        (
            FaultAction::Partition {
                from: Peers::Others,
                direction,
            },
            Unconfirmed,
            "??n",
            3,
        ),
        (
            FaultAction::Block {
                ports: vec![6443],
                direction,
            },
            Unconfirmed,
            "??n",
            3,
        ),
        (
            FaultAction::Slow {
                rate: Some(1 << 20),
                delay: None,
                loss: None,
            },
            Running,
            "yyn",
            3,
        ),
    ] {
        let story = after(&verb);
        assert_eq!(
            story.0.pod_liveness(POD, VICTIM, Some(wall(STARTED))),
            liveness,
            "{verb:?}"
        );
        assert_eq!(
            String::from_iter(checks.iter().map(|it| answer(it, &story))),
            answers,
            "{verb:?}"
        );
        let check = PodsConnected {
            of: "sh-cgi".into(),
            port: 80,
        };
        assert_eq!(
            check.pods(&topology(), &story.0).unwrap().len(),
            connected,
            "{verb:?}"
        );
    }
}
