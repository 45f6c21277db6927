//! Every fault of power and network against every check of pods, while the API goes on reporting them as running.

use quorate_model::event::{EventKind, Ready, RestartPolicy, Test, Window, names};
use quorate_model::history::Liveness::{Dead, Frozen, Running, Unconfirmed};
use quorate_model::history::{ObjectReading, kubelet};
use quorate_model::{
    Direction, FaultAction, Judgement, Moment, Peers, Replicated, Selector, Service, State,
};
use serde_json::json;

use super::story::{MASTERS, PODS, Story, topology, wall};
use crate::check::object::tests::{pods_with, ready_pods};
use crate::check::replicas::Replicas;
use crate::check::{Check, PodsConnected, containers, judge};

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
        FaultAction::InPods { .. } | FaultAction::KillPod { .. } => reporting(story.add(
            21.0,
            EventKind::PodsHit {
                machine: VICTIM.into(),
                pods: [(POD.into(), String::new())].into(),
            },
        )),
        _ => reporting(story),
    };
    for pod in story.0.pods.values_mut() {
        pod.address = Some("10.244.0.5".into());
    }
    for at in [90.0, NOW] {
        story = story.lease(at, "master2", at).lease(at, "master3", at);
    }
    story.listed(NOW)
}

/// `y` for true, `n` for false, and `?` for unknown.
fn answer(check: &Check, story: &Story) -> char {
    answer_after_report(check, story, STARTED)
}

/// The same if the kubelets last changed the status of their pods at this time.
fn answer_after_report(check: &Check, story: &Story, reported: f64) -> char {
    answer_if_victim_has(&Judgement::True, check, story, reported)
}

/// The same if the API says this about the pod on the machine with the fault.
fn answer_if_victim_has(has: &Judgement, check: &Check, story: &Story, reported: f64) -> char {
    let objects = MASTERS.map(|machine| ObjectReading {
        name: format!("pods/sh-cgi-{machine}"),
        uid: machine.into(),
        has: if machine == VICTIM {
            has.clone()
        } else {
            Judgement::True
        },
        machine: Some(machine.into()),
        started: Some(wall(STARTED)),
        reported: Some(wall(reported)),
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
                injected_by: None,
            },
            Frozen,
            "nnn",
            2,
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
            story
                .0
                .pod_liveness(POD, VICTIM, Some(wall(STARTED)), &topology()),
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

#[test]
fn a_kubelet_without_its_runtime_has_not_stopped_a_deleted_pod() {
    let service = Service::Containerd;
    for (verb, has_missed) in [
        (FaultAction::StopService { service }, true),
        (FaultAction::FillEtcd, false),
    ] {
        let history = after(&verb).0;
        let deleted = Moment::from_secs(95.0);
        assert_eq!(
            kubelet::has_missed(VICTIM, deleted, &topology(), &history),
            has_missed
        );
    }
}

#[test]
fn a_status_from_before_a_fault_is_no_evidence_even_if_the_kubelet_works() {
    for machine in [VICTIM, "worker1"] {
        let hit = after(&FaultAction::FillEtcd).fault(NOW, NOW, FaultAction::FillEtcd, machine);
        assert_eq!(answer(&ready_pods(None), &hit), '?', "{machine}");
    }
}

#[test]
fn a_status_that_kubelet_has_changed_since_a_fault_counts_at_once() {
    let hit = after(&FaultAction::FillEtcd).fault(98.0, 98.0, FaultAction::FillEtcd, "worker1");
    assert_eq!(answer_after_report(&ready_pods(None), &hit, 98.0), '?');
    assert_eq!(answer_after_report(&ready_pods(None), &hit, 99.0), 'y');
}

#[test]
fn pods_that_are_not_ready_do_not_count_as_replicas() {
    let mut story = after(&FaultAction::Kill);
    for pod in story.0.pods.values_mut() {
        pod.owner = Replicated::StatefulSet.owner("db");
    }
    let each = [1, 2, 3].map(|pods| {
        let check = Replicas {
            kind: Replicated::StatefulSet,
            name: "db".to_owned(),
            pods,
            on: None,
        };
        answer(&Check::new(check), &story)
    });
    assert_eq!(String::from_iter(each), "nyn");
}

#[test]
fn an_old_count_of_restarts_is_no_evidence() {
    let check = pods_with("jsonpath={.status.containerStatuses[0].restartCount}=0");
    assert_eq!(answer(&check, &after(&FaultAction::Isolate)), '?');
    assert_eq!(answer(&check, &after(&FaultAction::FillEtcd)), 'y');
    let just_hit = after(&FaultAction::FillEtcd).fault(NOW, NOW, FaultAction::FillEtcd, VICTIM);
    assert_eq!(answer(&check, &just_hit), '?');
    assert_eq!(answer_after_report(&check, &just_hit, NOW), 'y');
}

#[test]
fn a_pod_that_is_deleted_behind_a_partition_takes_its_crashes_with_it() {
    for (verb, is_hidden) in [
        (FaultAction::Isolate, true),
        (
            FaultAction::StopService {
                service: Service::Containerd,
            },
            true,
        ),
        (FaultAction::Kill, false),
        (FaultAction::FillEtcd, false),
    ] {
        let deleted = after(&verb).pod_as(NOW, POD, Some(VICTIM), STARTED, "absent", false, true);
        // This renewal was stuck on its way.
        let deleted = deleted.lease(NOW + 1.0, VICTIM, NOW - 5.0);
        assert_eq!(hides_a_crash(&deleted), is_hidden, "{verb:?}");
    }
}

#[test]
fn a_killed_pod_is_dead_until_it_has_started_again() {
    let pods = Selector {
        labels: "app=db".to_owned(),
        namespace: None,
    };
    let story = after(&FaultAction::KillPod { pods });
    let liveness = |started| {
        story
            .0
            .pod_liveness(POD, VICTIM, Some(wall(started)), &topology())
    };
    assert_eq!(liveness(STARTED), Dead);
    assert_eq!(liveness(22.0), Running);
}

#[test]
fn the_pod_of_a_job_can_hide_a_crash_only_if_it_is_restarted() {
    for (policy, is_hidden) in [
        (RestartPolicy::OnFailure, true),
        (RestartPolicy::Never, false),
    ] {
        let story = after(&FaultAction::Isolate);
        let mut pod = story.0.pods[POD].clone();
        pod.restart_policy = policy;
        pod.phase = "absent".into();
        let deleted = story.add(NOW, EventKind::Pod(pod));
        assert_eq!(hides_a_crash(&deleted), is_hidden, "{policy:?}");
    }
}

fn hides_a_crash(story: &Story) -> bool {
    let window = Window {
        from: Moment::START,
        steps_ended: story.0.now,
        to: story.0.now,
    };
    containers::none_is_hidden(&[], &topology(), &story.0, window).is_err()
}

#[test]
fn a_kubelet_without_its_runtime_cannot_rule_out_a_crash() {
    let service = Service::Containerd;
    for (verb, can) in [
        (FaultAction::StopService { service }, false),
        (FaultAction::FillEtcd, true),
    ] {
        let watched = EventKind::Watch {
            of: names::CONTAINERS.into(),
            connected: true,
            error: None,
        };
        let history = after(&verb).add(NOW, watched).0;
        let reported =
            containers::are_reported(&[], &topology(), &history, Moment::from_secs(90.0));
        assert_eq!(reported.is_ok(), can, "{verb:?}");
    }
}

#[test]
fn a_kubelet_misses_a_deletion_as_soon_as_the_port_of_the_api_is_blocked() {
    for (port, has_missed) in [(6443, true), (80, false)] {
        let block = FaultAction::Block {
            ports: vec![port],
            direction: Direction::Out,
        };
        let story = Story::healthy()
            .lease(19.0, VICTIM, 19.0)
            .fault(20.0, 21.0, block, VICTIM);
        let deleted = Moment::from_secs(21.0);
        assert_eq!(
            kubelet::has_missed(VICTIM, deleted, &topology(), &story.0),
            has_missed
        );
    }
}

#[test]
fn a_kubelet_that_lacks_only_its_network_plugin_still_sees_its_containers() {
    for (reason, sees) in [(names::NO_NETWORK_PLUGIN, true), ("KubeletNotReady", false)] {
        let mut history = Story::healthy().node(NOW, VICTIM, Ready::False).0;
        history.nodes.get_mut(VICTIM).unwrap().reason = reason.to_owned();
        assert_eq!(kubelet::sees_containers(VICTIM, &history).is_ok(), sees);
    }
}

#[test]
fn a_daemonset_may_start_a_new_pod_beside_the_old_one() {
    for (node, ready, expected) in [
        (None, false, 'y'),
        (Some(VICTIM), false, 'y'),
        (Some(VICTIM), true, 'n'),
        (Some("worker1"), false, 'n'),
    ] {
        let story =
            after(&FaultAction::FillEtcd).pod_as(NOW, "new", node, NOW, "Running", ready, false);
        assert_eq!(answer(&PODS(), &story), expected);
    }
}

#[test]
fn a_pod_stays_dead_while_its_machine_is_being_started() {
    let starting = after(&FaultAction::Kill).machine(NOW, VICTIM, State::Running);
    assert_eq!(answer(&ready_pods(Some(2)), &starting), 'y');
}

#[test]
fn at_most_doubts_that_a_pod_is_not_ready_if_it_is_paused_or_was_deleted_behind_a_partition() {
    let unready = Judgement::False("not ready".to_owned());
    let deleted = after(&FaultAction::Isolate).deleted_pod("sh-cgi", NOW, POD, VICTIM);
    for (story, expected) in [
        (after(&FaultAction::Pause), '?'),
        (deleted, '?'),
        (after(&FaultAction::FillEtcd), 'y'),
    ] {
        assert_eq!(
            answer_if_victim_has(&unready, &ready_pods(Some(2)), &story, STARTED),
            expected
        );
    }
}

fn kill_pod(story: Story, at: f64) -> Story {
    let pods = Selector {
        labels: "app=db".to_owned(),
        namespace: None,
    };
    let hit = EventKind::PodsHit {
        machine: VICTIM.into(),
        pods: [(POD.into(), String::new())].into(),
    };
    story
        .fault(at, at, FaultAction::KillPod { pods }, VICTIM)
        .add(at, hit)
}

#[test]
fn a_killed_pod_may_be_back_if_its_kubelet_works_unseen() {
    let service = Service::Kubelet;
    for (verb, expected) in [
        (FaultAction::Isolate, 'n'),
        (FaultAction::StopService { service }, 'y'),
        (FaultAction::FillEtcd, 'y'),
    ] {
        let story = kill_pod(after(&verb), NOW);
        assert_eq!(answer(&ready_pods(Some(2)), &story), expected, "{verb:?}");
        let stopped_later = story.fault(NOW + 1.0, NOW + 1.0, FaultAction::Pause, VICTIM);
        if verb == FaultAction::Isolate {
            assert_eq!(answer(&ready_pods(Some(2)), &stopped_later), 'n');
        }
    }
}

#[test]
fn a_killed_pod_behind_a_partition_is_only_known_to_be_dead_if_it_never_restarts() {
    for (policy, expected) in [
        (RestartPolicy::Always, Unconfirmed),
        (RestartPolicy::Never, Dead),
    ] {
        let mut story = Story::healthy().fault(20.0, 21.0, FaultAction::Isolate, VICTIM);
        let mut pod = story.0.pods[POD].clone();
        pod.restart_policy = policy;
        story.0.pods.insert(POD.into(), pod.clone());
        let killed = kill_pod(story, 22.0);
        pod.phase = "absent".into();
        let deleted = killed.clone().add(23.0, EventKind::Pod(pod));
        for Story(history) in [killed, deleted] {
            let liveness = history.pod_liveness(POD, VICTIM, Some(wall(STARTED)), &topology());
            assert_eq!(liveness, expected, "{policy:?}");
        }
    }
}

#[test]
fn a_killed_pod_may_be_back_if_its_kubelet_says_nothing_for_an_unknown_reason() {
    let killed = kill_pod(Story::healthy().lease(19.0, VICTIM, 19.0), 20.0);
    let reported = killed.clone().lease(25.0, VICTIM, 25.0);
    for (story, now, expected) in [
        (&killed, 22.0, Dead),
        (&killed, 26.0, Unconfirmed),
        (&reported, 26.0, Dead),
    ] {
        let history = story.clone().listed(now).0;
        let liveness = history.pod_liveness(POD, VICTIM, Some(wall(STARTED)), &topology());
        assert_eq!(liveness, expected, "{now}");
    }
}

#[test]
fn an_old_report_does_not_prove_that_a_pod_has_not_become_unready() {
    let ready = Judgement::False("is ready".to_owned());
    let check = pods_with("condition=Ready=False");
    for (verb, expected) in [(FaultAction::Isolate, '?'), (FaultAction::FillEtcd, 'n')] {
        assert_eq!(
            answer_if_victim_has(&ready, &check, &after(&verb), STARTED),
            expected
        );
    }
}

fn blind(since: f64, until: Option<f64>) -> EventKind {
    EventKind::KubeletBlind {
        machine: VICTIM.into(),
        since: Moment::from_secs(since),
        until: until.map(Moment::from_secs),
    }
}

#[test]
fn a_command_hides_a_crash_only_while_it_has_stopped_the_kubelet() {
    for (deleted, is_hidden) in [(11.0, false), (13.0, true), (15.0, false)] {
        let story = Story::healthy()
            .pod_as(deleted, POD, Some(VICTIM), STARTED, "absent", false, true)
            .add(16.0, blind(12.0, Some(14.0)));
        assert_eq!(hides_a_crash(&story), is_hidden, "{deleted}");
    }
}

#[test]
fn a_kubelet_is_blind_until_its_runtime_answers_again() {
    let silent = after(&FaultAction::FillEtcd).add(NOW, blind(80.0, None));
    assert_eq!(answer(&ready_pods(None), &silent), '?');
    assert_eq!(
        answer(&ready_pods(None), &silent.add(NOW, blind(NOW, Some(NOW)))),
        'y'
    );
}

#[test]
fn a_crash_that_waits_to_be_reported_is_lost_with_its_machine_or_its_pod() {
    let service = Service::Containerd;
    for (verb, begun, is_hidden) in [
        (FaultAction::StopService { service }, 20.0, true),
        (FaultAction::Isolate, 20.0, true),
        (FaultAction::Isolate, 29.5, false),
        (FaultAction::FillEtcd, 20.0, false),
    ] {
        let story = Story::healthy().fault(begun, begun, verb.clone(), VICTIM);
        let killed = story.clone().fault(30.0, 31.0, FaultAction::Kill, VICTIM);
        assert_eq!(hides_a_crash(&killed), is_hidden, "{verb:?}");
        let paused = story.fault(30.0, 31.0, FaultAction::Pause, VICTIM);
        assert!(!hides_a_crash(&paused));
        let deleted = paused.pod_as(32.0, POD, Some(VICTIM), STARTED, "absent", false, true);
        assert_eq!(hides_a_crash(&deleted), is_hidden, "{verb:?}");
    }
}
