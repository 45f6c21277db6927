//! Checks of histories written by hand.

use std::path::Path;
use std::time::Duration;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_topology;
use quorate_model::event::{EventKind, Pod, Ready, names};
use quorate_model::{
    Evaluation, MachineName, Moment, Obstacle, Replicated, SelectorRule, State, Target,
};

use super::invariant::Traffic;
use super::nodes::NodeState;
use super::replicas::Replicas;
use super::writes::WritesAre;
use super::{ApiIs, EtcdIs, LeaseMoved, NodesAre, evaluate};
use crate::check::{Check, Invariant, VirtualIpHeld};
use crate::fault::testing::action;

pub(super) mod history_builder;
mod liveness;
mod observed;
mod thresholds;
mod unknowns;

use history_builder::{
    HistoryBuilder, MASTERS, PODS, began, cluster, final_violation, name, violation,
};

fn all_ready() -> Check {
    Check::new(NodesAre::ALL_READY)
}

const STOP_KUBELET: &str = "stop-service: { service: kubelet }";
const BLOCK: &str = "block: { ports: [6443] }";

fn is(node: &str, is: NodeState) -> Check {
    Check::new(NodesAre {
        node: Some(Target::Machines(vec![name(node)])),
        is,
    })
}

#[test]
fn a_healthy_cluster_passes_every_health_check() {
    let story = HistoryBuilder::healthy().sample(11.0, 11.1, true);
    for check in [
        all_ready(),
        PODS(),
        Check::new(EtcdIs::Healthy { members: 3 }),
        Check::new(ApiIs::Reachable),
    ] {
        story.holds(&check, 10.0);
    }
}

#[test]
fn checks_of_an_empty_history_do_not_hold() {
    let story = HistoryBuilder::default();
    for check in [
        all_ready(),
        PODS(),
        Check::new(EtcdIs::Healthy { members: 3 }),
        Check::new(ApiIs::Reachable),
    ] {
        story.misses(&check, 0.0, &["since the step began"]);
    }
    story.misses(
        &Check::new(ApiIs::Unreachable),
        0.0,
        &["no request to the API has finished since the step began"],
    );
}

#[test]
fn what_was_listed_before_the_step_does_not_count() {
    let story = HistoryBuilder::healthy();
    story.misses(
        &all_ready(),
        10.5,
        &["has not listed nodes", "no answer yet"],
    );
    story.misses(&PODS(), 10.5, &["has not listed daemonsets"]);
    story.misses(
        &Check::new(EtcdIs::Healthy { members: 3 }),
        10.5,
        &["the etcd member on master1 has not been checked"],
    );
    story
        .clone()
        .cut(11.0, names::NODES, "connection reset")
        .misses(
            &all_ready(),
            10.5,
            &["has not listed nodes", "connection reset"],
        );
    story.listed(11.0).holds(&all_ready(), 10.5);
}

#[test]
fn a_node_does_not_count_as_ready_after_a_kill_until_its_lease_is_renewed() {
    let killed = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .listed(21.0);
    let unheard =
        "nobody has heard from master2 since 9.0 s, but the API still reports it as Ready";
    killed.unknown(&all_ready(), 20.5, unheard);
    killed.unknown(&is("master2", NodeState::Ready), 20.5, unheard);
    killed.unknown(&is("master2", NodeState::NotReady), 20.5, unheard);
    let renewed = killed.clone().lease(21.0, "master1", 21.0);
    renewed.holds(&is("master1", NodeState::Ready), 20.5);

    let started = killed
        .lease(34.5, "master1", 34.0)
        .lease(34.5, "master3", 34.0);
    let started = started
        .fault(30.0, 34.0, action("start"), "master2")
        .listed(35.0);
    started.unknown(&all_ready(), 34.0, unheard);
    // A lease renewed before the start can only come from a request that was in flight when the
    // machine was killed.
    started.clone().lease(35.5, "master2", 29.9).unknown(
        &all_ready(),
        34.0,
        "from master2 since 29.9 s",
    );
    // kubelet may renew its lease before the start is confirmed.
    started
        .lease(35.5, "master2", 33.0)
        .holds(&all_ready(), 34.0);
}

#[test]
fn a_fault_that_leaves_kubelet_running_violates_no_invariant_before_the_next_lease_renewal() {
    let invariant = Invariant::Stays(all_ready());
    let violation = |story: &HistoryBuilder| violation(&invariant, &cluster(), &story.0, 10.0);
    let blocked = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action(BLOCK), "master1")
        .listed(21.0);
    assert_eq!(
        violation(&blocked),
        None,
        "it is not known yet whether master1 is Ready"
    );
    assert_eq!(
        evaluate(
            &!all_ready(),
            &cluster(),
            &blocked.0,
            Moment::from_secs(20.5)
        ),
        {
            evaluate(
                &all_ready(),
                &cluster(),
                &blocked.0,
                Moment::from_secs(20.5),
            )
        }
    );
    assert_eq!(
        violation(&blocked.clone().lease(25.0, "master1", 24.0)),
        None
    );
    let lost = violation(&blocked.node(60.0, "master1", Ready::Unknown).listed(60.0));
    assert!(lost.is_some_and(|reason| reason.contains("master1 has been NotReady")));
}

#[test]
fn a_stopped_kubelet_is_detected_by_its_lease() {
    let stopped = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action(STOP_KUBELET), "master3")
        .listed(21.0);
    stopped.clone().lease(21.0, "master3", 20.4).unknown(
        &all_ready(),
        20.5,
        "from master3 since 20.4 s",
    );
    stopped.leases(21.0).holds(&all_ready(), 20.5);
}

#[test]
fn a_node_is_not_ready_when_its_condition_says_so() {
    let check = is("master2", NodeState::NotReady);
    HistoryBuilder::healthy().misses(&check, 10.0, &["master2 is still Ready"]);
    for condition in [Ready::Unknown, Ready::False] {
        let story = HistoryBuilder::healthy()
            .node(60.0, "master2", condition)
            .listed(60.0);
        story.holds(&check, 60.0);
        story.misses(
            &all_ready(),
            60.0,
            &["master2 has been NotReady since 60.0 s (NodeStatusUnknown)"],
        );
    }
    let gone = HistoryBuilder::healthy()
        .node(60.0, "master2", Ready::Absent)
        .listed(60.0);
    gone.misses(&check, 60.0, &["master2 is not a node of the cluster"]);
    gone.misses(
        &all_ready(),
        60.0,
        &["master2 is not a node of the cluster"],
    );
}

#[test]
fn the_reason_names_all_nodes_that_are_not_ready() {
    let story = HistoryBuilder::healthy()
        .node(11.0, "master1", Ready::False)
        .node(11.0, "master3", Ready::Unknown);
    story.misses(&all_ready(), 10.0, &["master1", "; master3"]);
}

#[test]
fn a_pod_that_started_before_its_machine_booted_does_not_count_as_running() {
    let restarted = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .fault(30.5, 34.0, action("start"), "master2")
        .leases(34.5)
        .leases(44.5)
        .listed(45.0);
    restarted.misses(
        &PODS(),
        34.0,
        &[
            "sh-cgi-master2",
            "that status dates from before master2 booted",
        ],
    );
    let anew = restarted
        .clone()
        .pod(46.0, "sh-cgi-master2", Some("master2"), 35.0);
    anew.holds(&PODS(), 34.0);
    // Kubernetes reports start times in whole seconds, so a start in the same second counts.
    restarted
        .pod(46.0, "sh-cgi-master2", Some("master2"), 30.0)
        .holds(&PODS(), 34.0);
}

#[test]
fn pods_are_where_they_should_be_and_nowhere_else() {
    let story = HistoryBuilder::healthy;
    let cases = [
        (
            story().pod(11.0, "sh-cgi-x", Some("master1"), 8.0),
            "master1 has 2 such pods",
        ),
        (
            story().pod(11.0, "sh-cgi-x", Some("worker1"), 8.0),
            "sh-cgi-x is on worker1, where it should not be",
        ),
        (
            story().pod(11.0, "sh-cgi-x", None, 8.0),
            "sh-cgi-x is not scheduled to a node",
        ),
        (
            story().pod_as(
                11.0,
                "sh-cgi-master3",
                Some("master3"),
                8.0,
                "absent",
                false,
                true,
            ),
            "master3 has no such pod",
        ),
        (
            story().pod_as(
                11.0,
                "sh-cgi-master3",
                Some("master3"),
                8.0,
                "Running",
                true,
                true,
            ),
            "sh-cgi-master3 on master3 is being deleted",
        ),
        (
            story().pod_as(
                11.0,
                "sh-cgi-master3",
                Some("master3"),
                8.0,
                "Pending",
                false,
                false,
            ),
            "sh-cgi-master3 on master3 is Pending and not ready",
        ),
        (
            story().pod_as(
                11.0,
                "sh-cgi-master3",
                Some("master3"),
                8.0,
                "Running",
                false,
                false,
            ),
            "sh-cgi-master3 on master3 is Running and not ready",
        ),
        (
            story().daemon_set(11.0, false),
            "there is no DaemonSet `sh-cgi`",
        ),
    ];
    for (story, reason) in cases {
        story.misses(&PODS(), 10.0, &[reason]);
    }
}

#[test]
fn pods_of_other_daemonsets_do_not_count() {
    let other = EventKind::Pod(Pod {
        owner: "other".into(),
        pod: "other-1".into(),
        node: Some("master1".into()),
        phase: "Running".into(),
        ready: true,
        terminating: false,
        address: None,
        started: None,
        first_started: None,
        restart_policy: Default::default(),
        reports_readiness: false,
        uid: String::new(),
    });
    HistoryBuilder::healthy()
        .add(11.0, other)
        .holds(&PODS(), 10.0);
}

#[test]
fn etcd_is_healthy_when_all_members_agree() {
    let check = Check::new(EtcdIs::Healthy { members: 3 });
    let cases = [
        (
            HistoryBuilder::healthy().etcd(11.0, "master3", Ok(("2", 3))),
            "the etcd members follow 2 leaders: the unknown member 1, the unknown member 2",
        ),
        (
            HistoryBuilder::healthy().etcd(11.0, "master3", Ok(("1", 2))),
            "the etcd member on master3 knows 2 members, not 3",
        ),
        (
            HistoryBuilder::healthy().etcd(11.0, "master3", Err("timed out")),
            "the etcd member on master3 is unhealthy: timed out",
        ),
    ];
    for (story, reason) in cases {
        story.misses(&check, 10.0, &[reason]);
    }
    HistoryBuilder::healthy().misses(
        &Check::new(EtcdIs::Healthy { members: 2 }),
        10.0,
        &["knows 3 members, not 2"],
    );
}

#[test]
fn the_latest_request_since_the_step_began_decides_whether_the_api_is_reachable() {
    let story = HistoryBuilder::default().sample(9.0, 12.0, true);
    story.misses(
        &Check::new(ApiIs::Reachable),
        10.0,
        &["no request to the API has finished"],
    );
    story
        .clone()
        .sample(11.0, 12.5, true)
        .holds(&Check::new(ApiIs::Reachable), 10.0);
    let failing = story.sample(11.0, 12.5, true).sample(12.0, 13.0, false);
    failing.misses(
        &Check::new(ApiIs::Reachable),
        10.0,
        &["does not answer through the balancer: connection refused"],
    );
}

#[test]
fn the_api_is_unreachable_after_two_seconds_of_failed_requests() {
    let mut story = HistoryBuilder::default();
    for sent in 0..7 {
        story = story.sample(
            10.0 + f64::from(sent) * 0.25,
            10.1 + f64::from(sent) * 0.25,
            false,
        );
    }
    story.misses(
        &Check::new(ApiIs::Unreachable),
        10.0,
        &["only the last 7 requests"],
    );
    let story = story.sample(11.75, 11.8, false);
    story.holds(&Check::new(ApiIs::Unreachable), 10.0);
    story.misses(
        &Check::new(ApiIs::Unreachable),
        10.1,
        &["only the last 7 requests"],
    );
    story.sample(12.0, 12.1, true).misses(
        &Check::new(ApiIs::Unreachable),
        10.0,
        &["the last request succeeded"],
    );
}

#[test]
fn an_outage_is_a_violation_as_soon_as_it_reaches_the_limit() {
    let violated = |seconds, story: &HistoryBuilder| {
        violation(
            &Invariant::OutageBelow(Traffic::Api, Duration::from_secs_f64(seconds)),
            &cluster(),
            &story.0,
            0.0,
        )
    };
    let down = HistoryBuilder::default()
        .sample(10.0, 10.1, true)
        .sample(10.25, 14.25, false)
        .sample(15.0, 15.1, false);
    assert_eq!(violated(5.0, &down), None);
    let message = violated(4.5, &down).unwrap();
    assert!(
        message.contains("for at least 4.8 s (limit 4s500ms)")
            && message.contains("connection refused"),
        "{message}"
    );
    let over = down.sample(16.0, 16.1, true);
    assert!(
        violated(5.5, &over).is_some(),
        "an outage still counts after it has ended"
    );
    assert_eq!(violated(6.0, &over), None);
}

#[test]
fn the_negation_of_an_unknown_check_is_unknown() {
    let contrary = |check: Check| !check;
    let story = HistoryBuilder::healthy();
    let evaluated = |check, since| {
        evaluate(
            &contrary(check),
            &cluster(),
            &story.0,
            Moment::from_secs(since),
        )
    };
    assert!(
        matches!(evaluated(all_ready(), 10.0), Evaluation::False(mismatch) if mismatch.reason.contains("all nodes Ready"))
    );
    assert!(matches!(
        evaluated(all_ready(), 10.5),
        Evaluation::Unknown(_)
    ));
    assert!(matches!(
        evaluated(Check::new(EtcdIs::Healthy { members: 3 }), 10.5),
        Evaluation::Unknown(_)
    ));
    assert!(matches!(
        evaluated(Check::new(ApiIs::Reachable), 0.0),
        Evaluation::Unknown(_)
    ));
    assert_eq!(
        evaluated(Check::new(EtcdIs::Healthy { members: 2 }), 10.0),
        Evaluation::True
    );
}

#[test]
fn chosen_nodes_are_those_that_were_chosen_last() {
    let check = Check::new(NodesAre {
        node: Some(Target::Chosen(None)),
        is: NodeState::Ready,
    });
    let choose = |story: HistoryBuilder, name: Option<&str>, machines: &[&str]| {
        let machines = machines.iter().map(ToString::to_string).collect();
        story.add(
            11.0,
            EventKind::Selection {
                step: 1,
                rule: SelectorRule::Minority,
                name: name.map(str::to_owned),
                machines,
                why: String::new(),
            },
        )
    };
    let story = HistoryBuilder::healthy().node(10.5, "master2", Ready::False);
    story.misses(&check, 10.0, &["no machine has been chosen"]);
    let wrong = choose(story.clone(), None, &["master1", "master2"]);
    wrong.misses(&check, 10.0, &["master2 has been NotReady"]);
    choose(wrong, None, &["master1"]).holds(&check, 10.0);

    let victim = Check::new(NodesAre {
        node: Some(Target::Chosen(Some("victim".into()))),
        is: NodeState::Ready,
    });
    choose(story.clone(), None, &["master1"]).misses(
        &victim,
        10.0,
        &["no machine has been chosen"],
    );
    let named = choose(
        choose(story, Some("victim"), &["master2"]),
        None,
        &["master1"],
    );
    named.misses(&victim, 10.0, &["master2 has been NotReady"]);
    named.holds(&check, 10.0);
}

/// A cluster with the Deployment `web`: two pods on master1 and two on master2.
fn web() -> (HistoryBuilder, Check) {
    let mut story = HistoryBuilder::healthy();
    for (pod, node) in [
        ("web-a", "master1"),
        ("web-b", "master1"),
        ("web-c", "master2"),
        ("web-d", "master2"),
    ] {
        story = story.owned_pod("deployment/web", 10.0, pod, Some(node), 8.0);
    }
    let on = Some(Target::Machines(vec![name("master1"), name("master2")]));
    (
        story,
        Check::new(Replicas {
            kind: Replicated::Deployment,
            name: "web".into(),
            pods: 4,
            is_minimum: false,
            on,
        }),
    )
}

#[test]
fn a_deployment_must_run_on_the_given_machines_and_nowhere_else() {
    let (story, check) = web();
    story.holds(&check, 10.0);
    let Some(web) = check.downcast::<Replicas>().cloned() else {
        panic!("{check:?}")
    };
    let on_master2 = Replicas {
        on: Some(Target::Machines(vec![name("master2")])),
        ..web.clone()
    };
    story.misses(
        &Check::new(on_master2),
        10.0,
        &["web-a is on master1, where it should not be"],
    );
    let five = Check::new(Replicas { pods: 5, ..web });
    story.misses(&five, 10.0, &["the Deployment `web` has 4 pods, not 5"]);
    story.misses(&check, 10.5, &["has not listed pods"]);
    // Pods of a DaemonSet with the same name do not count.
    story
        .owned_pod("web", 11.0, "web-of-daemonset", Some("master3"), 8.0)
        .holds(&check, 10.0);
}

#[test]
fn exactly_one_running_machine_must_have_the_virtual_ip() {
    let cluster = load_topology(
        Some(Path::new("../../scenarios/topologies/stacked-3-vip.yaml")),
        &LoadOptions::default(),
    )
    .unwrap();
    let evaluated = |story: HistoryBuilder| {
        evaluate(
            &Check::new(VirtualIpHeld),
            &cluster,
            &story.0,
            Moment::from_secs(12.0),
        )
    };
    let said = |story: HistoryBuilder, machine: &str, held| {
        story.add(
            12.0,
            EventKind::VirtualIp {
                machine: machine.into(),
                held,
            },
        )
    };
    let one = |held| said(HistoryBuilder::default(), "balancer1", held);
    assert_eq!(
        evaluated(said(one(true), "balancer2", false)),
        Evaluation::True
    );
    assert_eq!(
        evaluated(one(true).machine(12.0, "balancer2", State::Stopped)),
        Evaluation::True
    );
    let silent = "the virtual address on balancer2 has not been checked since the step began";
    assert_eq!(
        evaluated(one(true)),
        Evaluation::unknown(Obstacle::TooEarly, silent)
    );
    let both = "balancer1 and balancer2 have the virtual address at the same time";
    assert_eq!(
        evaluated(said(one(true), "balancer2", true)),
        Evaluation::fails(both)
    );
    assert_eq!(
        evaluated(said(one(false), "balancer2", false)),
        Evaluation::fails("no machine has the virtual address")
    );
}

#[test]
fn terminating_pods_on_a_lost_machine_do_not_count() {
    let (story, _) = web();
    let on_master2 = Check::new(Replicas {
        kind: Replicated::Deployment,
        name: "web".into(),
        pods: 4,
        is_minimum: false,
        on: Some(Target::Machines(vec![name("master2")])),
    });
    let mut moved = story
        .fault(20.0, 20.5, action("kill"), "master1")
        .listed(21.0);
    for pod in ["web-a", "web-b"] {
        moved = moved.deleted_pod("deployment/web", 80.0, pod, "master1");
    }
    let moved = moved.leases(71.0).leases(81.0).listed(81.0);
    moved.misses(
        &on_master2,
        20.5,
        &["the Deployment `web` has 2 pods, not 4"],
    );
    moved
        .owned_pod("deployment/web", 82.0, "web-e", Some("master2"), 81.0)
        .owned_pod("deployment/web", 82.0, "web-f", Some("master2"), 81.0)
        .holds(&on_master2, 20.5);
}

#[test]
fn a_pod_that_started_in_the_same_second_as_the_reboot_does_not_count_as_restarted() {
    let story = HistoryBuilder::healthy().pod(20.0, "sh-cgi-master2", Some("master2"), 20.0);
    // The pod started at 20.0 s, just before the reboot but in the same second.
    let rebooted = story
        .fault(20.9, 27.0, action("reboot"), "master2")
        .listed(27.5);
    rebooted.misses(&PODS(), 27.0, &["sh-cgi-master2", "before master2 booted"]);
    rebooted
        .pod(28.0, "sh-cgi-master2", Some("master2"), 28.0)
        .leases(28.5)
        .leases(38.5)
        .holds(&PODS(), 27.0);
}

/// Nobody has heard from the pods of [`web`] on master2.
const UNHEARD: &str = "nobody has heard from web-c, web-d on master2 since 9.0 s, but the API still reports them as running";

#[test]
fn pods_do_not_count_while_nobody_can_have_confirmed_them() {
    let (story, web) = web();
    for step in [
        "kill",
        "stop",
        "pause",
        "isolate",
        "partition: { from: others }",
        BLOCK,
        STOP_KUBELET,
        "kill-process: { name: kubelet }",
    ] {
        let story = story
            .clone()
            .fault(10.5, 11.0, action(step), "master2")
            .listed(12.0);
        story.unknown(&web, 11.0, UNHEARD);
        story.unknown(
            &PODS(),
            11.0,
            "nobody has heard from sh-cgi-master2 on master2 since 9.0 s",
        );
        for check in [web.clone(), PODS()] {
            story.unknown(&!check.clone(), 11.0, "nobody has heard from");
            assert_eq!(
                violation(&Invariant::Stays(check), &cluster(), &story.0, 10.0),
                None
            );
        }
        // Kubernetes notices after 40 s.
        let noticed = story.leases(50.0).listed(50.0).pod_as(
            51.0,
            "sh-cgi-master2",
            Some("master2"),
            8.0,
            "Running",
            false,
            false,
        );
        noticed.holds(&!PODS(), 11.0);
    }
}

#[test]
fn pods_count_again_when_their_kubelet_has_reported_how_they_changed() {
    let (story, web) = web();
    let restored = story.fault(10.5, 11.0, action("isolate"), "master2").fault(
        15.0,
        15.2,
        action("restore"),
        "master2",
    );
    restored.unknown(&web, 10.0, UNHEARD);
    let back = restored.leases(17.0);
    back.holds(&all_ready(), 10.0);
    back.unknown(&web, 10.0, UNHEARD);
    back.clone().leases(27.0).holds(&web, 10.0);
    // Only the kubelet can have reported that pods have started since then.
    let mut anew = back;
    for (pod, node) in [
        ("web-a", "master1"),
        ("web-b", "master1"),
        ("web-c", "master2"),
        ("web-d", "master2"),
    ] {
        anew = anew.owned_pod("deployment/web", 18.0, pod, Some(node), 16.0);
    }
    anew.holds(&web, 10.0);
}

#[test]
fn pods_do_not_count_while_their_kubelet_cannot_see_them() {
    let stop = action("stop-service: { service: containerd }");
    let start = action("restore");
    let stopped = HistoryBuilder::healthy()
        .fault(10.5, 11.0, stop, "master2")
        .leases(12.0)
        .leases(22.0);
    stopped.unknown(
        &PODS(),
        10.0,
        "nobody has heard from sh-cgi-master2 on master2 since 10.5 s",
    );
    let story = stopped
        .fault(23.0, 23.5, start, "master2")
        .leases(24.0)
        .leases(34.0);
    story.holds(&PODS(), 10.0);
    // Nobody knows why.
    let not_ready = story.node(35.0, "master2", Ready::False);
    not_ready.unknown(
        &PODS(),
        10.0,
        "nobody has heard from sh-cgi-master2 on master2 since 35.0 s",
    );
}

#[test]
fn a_fault_on_the_balancer_cuts_off_all_kubelets() {
    let partition = action("partition: { from: master3 }");
    let story = HistoryBuilder::healthy()
        .fault(10.5, 11.0, partition, "balancer")
        .listed(12.0);
    story.unknown(
        &all_ready(),
        11.0,
        "nobody has heard from master1 since 9.0 s",
    );
    let story = story
        .lease(13.0, "master1", 13.0)
        .lease(13.0, "master2", 13.0);
    story.unknown(
        &all_ready(),
        11.0,
        "nobody has heard from master3 since 9.0 s",
    );
    story.leases(14.0).holds(&all_ready(), 11.0);
}

#[test]
fn a_procedure_may_have_silenced_kubelets() {
    let story = HistoryBuilder::healthy()
        .add(
            11.0,
            EventKind::Procedure {
                machines: vec!["master3".into()],
                parallel: false,
                since: None,
            },
        )
        .listed(12.0);
    story.unknown(
        &all_ready(),
        11.0,
        "nobody has heard from master3 since 9.0 s",
    );
    story.leases(13.0).holds(&all_ready(), 11.0);
}

#[test]
fn a_kubelet_that_no_step_has_silenced_counts_for_twenty_seconds() {
    let story = HistoryBuilder::healthy()
        .lease(28.0, "master1", 28.0)
        .lease(28.0, "master2", 28.0);
    for (check, whom) in [
        (all_ready(), "master3"),
        (PODS(), "sh-cgi-master3 on master3"),
    ] {
        story.clone().listed(29.0).holds(&check, 10.0);
        story.clone().listed(29.1).unknown(
            &check,
            10.0,
            &format!("nobody has heard from {whom} since 9.0 s"),
        );
    }
}

#[test]
fn a_wrong_clock_neither_silences_a_kubelet_nor_speaks_for_it() {
    for by in [3600, -3600] {
        let skew = action(&format!("skew-clock: {{ by: {by}s }}"));
        let skewed = HistoryBuilder::healthy()
            .fault(10.5, 11.0, skew, "master2")
            .listed(12.0);
        skewed.unknown(
            &all_ready(),
            11.0,
            "nobody has heard from master2 since 9.0 s",
        );
        let renewed = skewed.lease(14.0, "master2", 13.9 + by as f64);
        renewed.holds(&is("master2", NodeState::Ready), 11.0);
        let stopped = renewed
            .fault(15.0, 15.5, action(STOP_KUBELET), "master2")
            .listed(16.0);
        stopped.unknown(
            &all_ready(),
            15.5,
            "nobody has heard from master2 since 13.9 s",
        );
    }
}

#[test]
fn in_a_recorded_run_pods_count_only_while_all_kubelets_report() {
    let mut story = HistoryBuilder::default();
    let cluster = cluster();
    let mut turns = Vec::new();
    let path = Path::new("../reports/src/report/recorded/power.jsonl.gz");
    let text = flate2::read::GzDecoder::new(std::fs::File::open(path).unwrap());
    let log = quorate_model::history::log::parse(std::io::BufReader::new(text), path).unwrap();
    for event in log.events {
        // When this was recorded, watches did not say that they were up to date.
        story = if story.0.listed.is_empty() {
            story
        } else {
            story.listed(event.at.since_start())
        };
        story.0.apply(&event);
        let holds = evaluate(&PODS(), &cluster, &story.0, Moment::START) == Evaluation::True;
        // At first, they do not count.
        if holds == (turns.len() % 2 == 0) {
            turns.push(event.at.since_start().round());
        }
    }
    // master3 is off until 102 s. master1 is paused until 142 s, and all kubelets have reported by
    // 155 s. Then master2 reboots, is NotReady for a moment at 172 s, and reports its pod at
    // 175 s.
    assert_eq!(
        turns,
        [22.0, 45.0, 104.0, 105.0, 155.0, 172.0, 172.0, 175.0]
    );
}
