//! Each case is a list of what happens to one application, at one event per second.

use quorate_model::event::{EventKind, RestartPolicy};
use quorate_model::history::StepClock;
use quorate_model::{Direction, FaultAction, Peers, Selector};

use super::*;
use crate::check::tests::story::{Story, name, topology, wall};

/// The digit in the name of a pod is that of its master. `a1'` is a new pod with the name `a1`.
fn pod(uid: &str, state: &str) -> Pod {
    let name = uid.trim_end_matches('\'');
    let phase = match state {
        "pending" | "unscheduled" => "Pending",
        "gone" => "absent",
        "failed" => "Failed",
        "finished" => "Succeeded",
        "ready" | "unready" | "terminating" | "released" | "released-unready" => "Running",
        _ => panic!("unknown state: {state}"),
    };
    Pod {
        owner: match state.starts_with("released") {
            true => format!("pod/{name}"),
            false => "app".to_owned(),
        },
        pod: name.to_owned(),
        uid: uid.to_owned(),
        node: (state != "unscheduled").then(|| format!("master{}", &name[name.len() - 1..])),
        phase: phase.to_owned(),
        ready: matches!(state, "ready" | "terminating" | "released"),
        terminating: state == "terminating",
        address: None,
        started: None,
        first_started: None,
        restart_policy: RestartPolicy::Always,
        reports_readiness: false,
    }
}

fn pause(story: Story, at: f64, pod: Pod) -> Story {
    let pause = FaultAction::InPods {
        pods: Selector {
            labels: "app=db".to_owned(),
            namespace: None,
        },
        fault: FaultAction::Pause.into(),
        injected_by: None,
    };
    let machine = pod.node.unwrap();
    let pods = [(pod.pod, pod.uid)].into();
    story
        .fault(at, at, pause, &machine)
        .add(at, EventKind::PodsHit { machine, pods })
}

fn on_other_masters(story: Story, at: f64, verb: &FaultAction) -> Story {
    let story = story.fault(at, at, verb.clone(), "master2");
    story.fault(at, at, verb.clone(), "master3")
}

fn from_master1() -> FaultAction {
    FaultAction::Partition {
        from: Peers::Machines(vec![name("master1")]),
        direction: Direction::Both,
    }
}

fn history(events: &str) -> History {
    let mut story = Story::default();
    let mut at = 0.0;
    for event in events.split(", ") {
        at += 1.0;
        let now = Moment::from_secs(at);
        match event.split_once(' ').unwrap_or((event, "")) {
            ("begin", _) => story.0.clock = StepClock::starting_at(Some(now)),
            ("injecting", machine) => {
                let began = EventKind::InjectionBegan {
                    machines: Vec::new(),
                    pods_on: vec![machine.to_owned()],
                    halts: false,
                };
                story = story.add(at, began);
            }
            ("injected", _) => story = story.add(at, EventKind::InjectionEnded),
            ("kill", machine) => story = story.fault(at, at, FaultAction::Kill, machine),
            ("start", machine) => story = story.fault(at, at, FaultAction::Start, machine),
            ("reboot", machine) => {
                // It is over after the next event.
                story = story.fault(at, at + 1.5, FaultAction::Reboot, machine);
            }
            ("cut-off", _) => story = on_other_masters(story, at, &from_master1()),
            ("restore", _) => story = on_other_masters(story, at, &FaultAction::Restore),
            ("pause", name) => story = pause(story, at, pod(name, "ready")),
            ("scale", replicas) => {
                let owner = "app".to_owned();
                let replicas = replicas.parse().unwrap();
                story = story.add(at, EventKind::Scale { owner, replicas });
            }
            (name, "restarted") => {
                let pod = Pod {
                    first_started: Some(wall(at)),
                    ..pod(name, "ready")
                };
                story = story.add(at, EventKind::Pod(pod));
            }
            (name, state) => story = story.add(at, EventKind::Pod(pod(name, state))),
        }
    }
    story.0
}

/// Each line of `cases` has the expected result, a colon, and the events after those of `start`.
/// With `has N`, the application works only if the API says that it wants at most so many pods.
fn assert_results(start: &str, cases: &str) {
    let topology = topology();
    let wrong = cases.trim().lines().filter_map(|case| {
        let (expected, events) = case.trim().split_once(": ").unwrap();
        let history = history(&format!("{start}, {events}"));
        let result = match judge(&topology, &history) {
            Judgement::False(_) => "fails".to_owned(),
            Judgement::Unknown(_) => "waits".to_owned(),
            Judgement::True => may_lack_pods(&topology, &history)
                .get("app")
                .map_or("works".to_owned(), |pods| format!("has {pods}")),
        };
        (result != expected).then(|| format!("{case}, but it {result}\n"))
    });
    let wrong = String::from_iter(wrong);
    assert!(wrong.is_empty(), "{wrong}");
}

const TWO_REPLICAS: &str = "scale 2, a1 ready, b2 ready, begin";

#[test]
fn a_ready_pod_must_stay_ready_or_be_replaced() {
    let cases = "
        fails: a1 unready
        works: a1 unready, a1 ready
        has 1: a1 terminating
        has 1: a1 released
        fails: a1 gone, c3 pending
        works: a1 gone, c3 pending, c3 ready
        fails: a1 gone, c3 ready, c3 unready";
    assert_results(TWO_REPLICAS, cases);
    assert_results("begin", "fails: a1 pending, a1 ready, a1 unready");
}

#[test]
fn a_fault_excuses_only_the_pods_that_it_has_hit_and_only_while_it_lasts() {
    let cases = "
        works: kill master1, a1 unready
        fails: kill master1, a1 unready, start master1
        fails: kill master1, b2 unready
        works: a1 unready, kill master1
        fails: b2 unready, kill master1
        works: kill master1, a1 gone, c3 pending
        fails: kill master1, a1 gone, c3 ready, c3 unready
        fails: kill master1, b2 unready, a1 terminating, c3 ready
        has 1: kill master1, a1 terminating, c3 ready, b2 gone
        has 1: b2 gone, kill master1, a1 unready
        fails: a1 gone, c3 pending, kill master1
        works: a1 gone, c3 pending, kill master3
        has 1: kill master3, a1 gone, c3 pending
        works: kill master3, a1 gone, c3 ready, c3 unready
        works: b2 gone, c3 ready, a1 gone, d1 ready, kill master1, d1 unready
        works: kill master1, kill master2, a1 unready, b2 unready
        has 1: kill master1, b2 gone, a1 gone, c1 ready
        works: kill master1, a1 gone, c3 ready, kill master3, c3 gone, d2 pending
        has 1: kill master1, b2 gone, a1 terminating, c1 ready
        fails: kill master1, c1 ready, a1 gone, b2 gone, d2 pending
        works: kill master3, b2 gone, c3 ready, scale 3, d1 pending
        works: injecting master1, a1 unready
        fails: injecting master1, b2 unready
        fails: injecting master1, a1 unready, injected
        has 0: kill master1, a1 gone, a1' pending, b2 gone
        works: a1 gone, a1' unready, kill master1, a1' terminating
        fails: pause x1, a1 gone, c3 pending, kill master1
        works: pause a1, a1 unready
        fails: pause a1, a1 restarted, a1 unready
        works: pause a1, a1 gone, a1' unready
        fails: pause a1, a1 gone, a1' ready, a1' unready
        fails: pause a1, a1 gone, a1' ready, b2 unready";
    assert_results(TWO_REPLICAS, cases);
}

#[test]
fn scaling_and_rollouts_are_no_loss_and_hide_none() {
    let cases = "
        works: scale 3, c3 pending
        fails: scale 3, c3 ready, c3 unready
        fails: scale 3, c3 unready, c3 ready, a1 unready
        fails: scale 3, c3 ready, a1 gone, d1 pending
        fails: a1 unready, scale 3, c3 ready
        works: scale 1, a1 gone
        works: a1 gone, scale 1
        fails: a1 unready, scale 1
        waits: scale 0, a1 gone, b2 gone, scale 3, c3 pending, scale 2
        works: scale 3, c3 unready, scale 2, c3 gone
        fails: scale 3, c3 unready, scale 2, b2 gone
        works: scale 3, c3 ready, kill master1, a1 unready, scale 2, c3 gone
        fails: b2 unready, scale 1, a1 gone
        waits: scale 1, a1 gone, scale 2, c3 pending
        has 1: scale 1, a1 gone, scale 2
        works: scale 1, a1 gone, scale 2, c3 ready
        works: kill master3, scale 0, a1 gone, b2 gone
        works: c3 ready, a1 terminating, d1 pending
        works: c3 ready, a1 gone, d1 ready, b2 gone, scale 3, e3 pending
        fails: a1 unready, c3 ready
        works: a1 unready, c3 ready, a1 terminating
        fails: kill master1, scale 3, c3 ready, a1 unready, start master1";
    assert_results(TWO_REPLICAS, cases);
}

#[test]
fn an_application_that_grows_keeps_its_new_pods_even_if_nobody_follows_its_scaling() {
    let cases = "
        works: b2 unready, b2 ready
        fails: b2 unready, b2 ready, a1 unready
        fails: b2 unready, b2 ready, b2 unready
        has 1: b2 ready, a1 gone";
    assert_results("a1 ready, begin", cases);
}

#[test]
fn a_standby_from_before_the_steps_may_take_over_from_its_leader() {
    let cases = "
        fails: a1 unready
        works: a1 unready, b2 ready
        works: a1 unready, b2 gone, c3 ready
        works: b2 ready, a1 unready
        works: b2 ready, a1 gone, c3 unready
        fails: b2 ready, a1 unready, b2 unready
        works: b2 ready, a1 unready, a1 ready, b2 unready
        works: a1 gone, b2 ready, a1' unready, a1' ready, b2 unready
        works: kill master1, a1 unready, b2 ready, start master1, a1 ready, a1 unready
        works: scale 3, c3 unready, b2 ready, scale 2, a1 unready, c3 gone
        fails: scale 1, a1 gone
        fails: pause a1, b2 ready, b2 unready
        fails: kill master2, a1 unready
        fails: a1 unready, kill master2, b2 gone, c3 pending
        has 1: a1 gone, kill master2";
    assert_results("scale 2, a1 ready, b2 unready, begin", cases);
}

#[test]
fn a_later_application_has_standbys_until_all_its_pods_are_ready_without_a_fault() {
    let cases = "
        fails: a1 unready
        works: a1 unready, b2 ready
        works: kill master1, b2 ready, start master1, a1 unready
        works: reboot master1, b2 ready, a1 unready
        works: cut-off master1, b2 ready, restore master1, a1 unready
        fails: cut-off master1, b2 ready, restore master1, kill master3, start master3, a1 unready
        fails: cut-off master1, b2 ready, restore master1, b2 unready
        fails: cut-off master1, b2 ready, restore master1, b2 gone, c3 pending
        fails: b2 ready, a1 unready";
    assert_results("begin, scale 2, a1 ready, b2 unready", cases);
    let cases = "
        works: a1 ready, b2 unready, a1 unready, b2 ready
        fails: cut-off master1, scale 1, a1 ready, restore master1, a1 unready
        works: cut-off master1, scale 2, a1 ready, b2 unready, restore master1, kill master1, b2 ready, start master1, a1 unready";
    assert_results("begin", cases);
}

#[test]
fn a_pod_of_an_operator_that_fails_was_not_scaled_down() {
    let cases = "
        fails: a1 failed
        fails: a1 failed, a1 gone
        works: a1 failed, c3 ready
        has 1: kill master3, a1 finished";
    assert_results("a1 ready, b2 ready, begin", cases);
}

#[test]
fn a_daemon_set_needs_one_pod_on_each_node() {
    let cases = "
        works: app-c1 ready, app-a1 gone, app-d2 pending
        fails: app-a1 gone, app-c1 pending
        has 1: app-b2 gone, app-c1 pending
        has 1: app-b2 gone, app-c1 unscheduled
        fails: app-c1 ready, app-b2 gone, app-d2 pending";
    assert_results("app-a1 ready, app-b2 ready, begin", cases);
}

#[test]
fn what_was_broken_before_the_steps_counts_only_once_it_has_recovered() {
    let cases = "
        works: kill master2
        fails: kill master2, a1 ready, a1 unready
        fails: a1 ready, kill master2, a1 unready";
    assert_results("a1 ready, a1 unready, begin", cases);
}

#[test]
fn an_application_of_unknown_size_must_replace_the_pods_that_it_loses_during_a_fault() {
    let cases = "
        has 0: a1 gone, b2 gone
        works: a1 gone, kill master3
        waits: a1 gone, c3 pending
        waits: c1 ready, a1 gone, d2 pending
        fails: kill master3, a1 gone, start master3, c3 pending, c3 gone
        fails: a1 gone, kill master3, b2 gone
        fails: kill master3, a1 gone
        works: kill master3, a1 gone, c1 ready
        works: kill master1, a1 gone
        fails: kill master1, a1 gone, c3 ready, c3 gone
        works: b2 gone, kill master1, a1 gone, c3 pending
        has 2: kill master1, c2 ready, b2 gone
        fails: kill master1, c3 ready, pause x1, c3 gone
        fails: kill master3, a1 gone, start master3
        fails: kill master3, a1 gone, start master3, kill master3
        fails: kill master1, a1 terminating, start master1, a1 gone
        works: kill master1, a1 gone, start master1, c3 ready
        has 1: kill master3, start master3, a1 gone
        fails: kill master1, a1 unready, b2 gone";
    assert_results("a1 ready, b2 ready, begin", cases);
    assert_results("begin", "has 0: kill master3, a1 ready, a1 gone");
}

#[test]
fn a_pod_without_an_owner_must_stay_ready_until_it_is_deleted_or_adopted() {
    let cases = "
        fails: a1 released-unready
        works: kill master3, a1 ready
        has 0: a1 ready, a1' released-unready";
    assert_results("a1 released, begin", cases);
}

#[test]
fn a_pod_from_before_a_reboot_is_not_ready_whatever_the_api_says() {
    let rebooted = Story::healthy().fault(20.0, 21.0, FaultAction::Reboot, "master1");
    let restarted = rebooted
        .clone()
        .pod(26.0, "sh-cgi-master1", Some("master1"), 25.0);
    for (Story(history), works) in [(rebooted, false), (restarted, true)] {
        let judgement = judge(&topology(), &history);
        assert_eq!(judgement == Judgement::True, works);
    }
}
