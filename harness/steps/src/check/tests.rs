//! Evaluates checks against hand-built histories.

use std::assert_matches;
use std::path::Path;
use std::time::Duration;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_topology;
use quorate_model::event::{EventKind, Ready, names};
use quorate_model::{Evaluation, Moment, Obstacle, Replicated, SelectorRule, State, StepTarget};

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
    HistoryBuilder, MASTERS, began, cluster, final_violation, measured, one_pod_per_master,
    running_pod, violation,
};

fn all_ready() -> Check {
    Check::new(NodesAre::ALL_READY)
}

const STOP_KUBELET: &str = "stop-service: { service: kubelet }";
const BLOCK: &str = "block: { ports: [6443] }";

fn is(node: &str, is: NodeState) -> Check {
    Check::new(NodesAre {
        node: Some(StepTarget::Machines(vec![node.into()])),
        is,
    })
}

#[test]
fn health_checks_pass_on_healthy_cluster() {
    let builder = HistoryBuilder::healthy().sample(11.0, 11.1, true);
    for check in [
        all_ready(),
        one_pod_per_master(),
        Check::new(EtcdIs::Healthy { members: 3 }),
        Check::new(ApiIs::Reachable),
    ] {
        builder.assert_true(&check, 10.0);
    }
}

#[test]
fn checks_do_not_hold_on_empty_history() {
    let builder = HistoryBuilder::default();
    for check in [
        all_ready(),
        one_pod_per_master(),
        Check::new(EtcdIs::Healthy { members: 3 }),
        Check::new(ApiIs::Reachable),
    ] {
        builder.assert_unknown(&check, 0.0, Obstacle::TooEarly, &[]);
    }
    builder.assert_unknown(
        &Check::new(ApiIs::Unreachable),
        0.0,
        Obstacle::TooEarly,
        &[],
    );
}

#[test]
fn checks_ignore_observations_from_before_the_step() {
    let builder = HistoryBuilder::healthy();
    let reason = builder.assert_unknown(&all_ready(), 10.5, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"the API has not listed nodes since the step began: no response yet");
    builder.assert_unknown(
        &one_pod_per_master(),
        10.5,
        Obstacle::TooEarly,
        &["daemonsets"],
    );
    builder.assert_unknown(
        &Check::new(EtcdIs::Healthy { members: 3 }),
        10.5,
        Obstacle::TooEarly,
        &["master1"],
    );
    builder
        .clone()
        .watch_disconnected(11.0, names::NODES, "connection reset")
        .assert_unknown(&all_ready(), 10.5, Obstacle::Cluster, &["connection reset"]);
    builder.listed(11.0).assert_true(&all_ready(), 10.5);
}

#[test]
fn node_ready_needs_lease_renewal_after_kill() {
    let killed = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .listed(21.0);
    let unconfirmed = &["master2", "9.0"];
    killed.assert_unknown(&all_ready(), 20.5, Obstacle::Cluster, unconfirmed);
    let reason = killed.assert_unknown(
        &is("master2", NodeState::Ready),
        20.5,
        Obstacle::Cluster,
        unconfirmed,
    );
    insta::assert_snapshot!(reason, @"no confirmed status from master2 since 9.0 s, but the API still reports it as Ready");
    killed.assert_unknown(
        &is("master2", NodeState::NotReady),
        20.5,
        Obstacle::Cluster,
        unconfirmed,
    );
    let renewed = killed.clone().lease(21.0, "master1", 21.0);
    renewed.assert_true(&is("master1", NodeState::Ready), 20.5);

    let started = killed
        .lease(34.5, "master1", 34.0)
        .lease(34.5, "master3", 34.0);
    let started = started
        .fault(30.0, 34.0, action("start"), "master2")
        .listed(35.0);
    started.assert_unknown(&all_ready(), 34.0, Obstacle::Cluster, unconfirmed);
    // A renewal dated before the start was already in flight when the machine was killed.
    started.clone().lease(35.5, "master2", 29.9).assert_unknown(
        &all_ready(),
        34.0,
        Obstacle::TooEarly,
        &["master2", "29.9"],
    );
    // kubelet may renew its lease before the start is confirmed.
    started
        .lease(35.5, "master2", 33.0)
        .assert_true(&all_ready(), 34.0);
}

#[test]
fn node_invariant_tolerates_pending_lease_renewal() {
    let invariant = Invariant::Check(all_ready());
    let violation = |builder: &HistoryBuilder| violation(&invariant, &cluster(), &builder.0, 10.0);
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
    assert!(lost.is_some_and(|reason| reason.contains("master1")));
}

#[test]
fn node_ready_detects_stopped_kubelet_by_lease() {
    let stopped = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action(STOP_KUBELET), "master3")
        .listed(21.0);
    stopped.clone().lease(21.0, "master3", 20.4).assert_unknown(
        &all_ready(),
        20.5,
        Obstacle::Cluster,
        &["master3", "20.4"],
    );
    stopped.leases(21.0).assert_true(&all_ready(), 20.5);
}

#[test]
fn node_not_ready_follows_ready_condition() {
    let check = is("master2", NodeState::NotReady);
    let reason = HistoryBuilder::healthy().assert_false(&check, 10.0, &["master2"]);
    insta::assert_snapshot!(reason, @"master2 is still Ready");
    for condition in [Ready::Unknown, Ready::False] {
        let builder = HistoryBuilder::healthy()
            .node(60.0, "master2", condition)
            .listed(60.0);
        builder.assert_true(&check, 60.0);
        builder.assert_false(
            &all_ready(),
            60.0,
            &["NodeStatusUnknown", "master2", "60.0"],
        );
    }
    let gone = HistoryBuilder::healthy()
        .node(60.0, "master2", Ready::Absent)
        .listed(60.0);
    let reason = gone.assert_false(&check, 60.0, &["master2"]);
    insta::assert_snapshot!(reason, @"master2 is not a node of the cluster");
    gone.assert_false(&all_ready(), 60.0, &["master2"]);
}

#[test]
fn nodes_ready_lists_all_unready_nodes() {
    let builder = HistoryBuilder::healthy()
        .node(11.0, "master1", Ready::False)
        .node(11.0, "master3", Ready::Unknown);
    builder.assert_false(&all_ready(), 10.0, &["master1", "master3"]);
}

#[test]
fn daemonset_rejects_pods_started_before_boot() {
    let restarted = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .fault(30.5, 34.0, action("start"), "master2")
        .leases(34.5)
        .leases(44.5)
        .listed(45.0);
    let reason =
        restarted.assert_false(&one_pod_per_master(), 34.0, &["sh-cgi-master2", "master2"]);
    insta::assert_snapshot!(reason, @"the API reports sh-cgi-master2 on master2 as Running, but that status dates from before master2 booted");
    let replaced = restarted
        .clone()
        .pod(46.0, "sh-cgi-master2", Some("master2"), 35.0);
    replaced.assert_true(&one_pod_per_master(), 34.0);
    // Kubernetes reports start times in whole seconds, so a start in the same second counts.
    restarted
        .pod(46.0, "sh-cgi-master2", Some("master2"), 30.0)
        .assert_true(&one_pod_per_master(), 34.0);
}

#[test]
fn daemonset_rejects_missing_unready_and_misplaced_pods() {
    let builder = HistoryBuilder::healthy;
    let cases = [
        builder().pod(11.0, "sh-cgi-x", Some("master1"), 8.0),
        builder().pod(11.0, "sh-cgi-x", Some("worker1"), 8.0),
        builder().pod(11.0, "sh-cgi-x", None, 8.0),
        builder().pod_with_status(
            11.0,
            "sh-cgi-master3",
            Some("master3"),
            8.0,
            "absent",
            false,
            true,
        ),
        builder().pod_with_status(
            11.0,
            "sh-cgi-master3",
            Some("master3"),
            8.0,
            "Running",
            true,
            true,
        ),
        builder().pod_with_status(
            11.0,
            "sh-cgi-master3",
            Some("master3"),
            8.0,
            "Pending",
            false,
            false,
        ),
        builder().pod_with_status(
            11.0,
            "sh-cgi-master3",
            Some("master3"),
            8.0,
            "Running",
            false,
            false,
        ),
        builder().daemon_set(11.0, false),
    ];
    let reasons = cases.map(|builder| builder.assert_false(&one_pod_per_master(), 10.0, &[]));
    insta::assert_snapshot!(reasons.join("\n"), @"
    master1 has 2 pods of sh-cgi
    sh-cgi-x is on worker1, which is not one of the expected nodes
    sh-cgi-x is not scheduled to a node
    master3 has no pod of sh-cgi
    sh-cgi-master3 on master3 is being deleted
    sh-cgi-master3 on master3 is Pending and not ready
    sh-cgi-master3 on master3 is Running and not ready
    there is no DaemonSet `sh-cgi`
    ");
}

#[test]
fn daemonset_ignores_pods_of_other_owners() {
    let other = EventKind::Pod(running_pod("other", "other-1", Some("master1")));
    HistoryBuilder::healthy()
        .add(11.0, other)
        .assert_true(&one_pod_per_master(), 10.0);
}

#[test]
fn etcd_healthy_requires_members_to_agree() {
    let check = Check::new(EtcdIs::Healthy { members: 3 });
    let cases = [
        HistoryBuilder::healthy().etcd(11.0, "master3", Ok(("2", 3))),
        HistoryBuilder::healthy().etcd(11.0, "master3", Ok(("1", 2))),
        HistoryBuilder::healthy().etcd(11.0, "master3", Err("timed out")),
    ];
    let reasons = cases.map(|builder| builder.assert_false(&check, 10.0, &[]));
    insta::assert_snapshot!(reasons.join("\n"), @"
    the etcd members follow 2 leaders: the unknown member 1, the unknown member 2
    the etcd member on master3 reports 2 members, not 3
    the etcd member on master3 is unhealthy: timed out
    ");
    HistoryBuilder::healthy().assert_false(
        &Check::new(EtcdIs::Healthy { members: 2 }),
        10.0,
        &[" 3", " 2"],
    );
}

#[test]
fn api_reachable_uses_latest_request_of_step() {
    let builder = HistoryBuilder::default().sample(9.0, 12.0, true);
    let reason =
        builder.assert_unknown(&Check::new(ApiIs::Reachable), 10.0, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"no request to the API has finished since the step began");
    builder
        .clone()
        .sample(11.0, 12.5, true)
        .assert_true(&Check::new(ApiIs::Reachable), 10.0);
    let failing = builder.sample(11.0, 12.5, true).sample(12.0, 13.0, false);
    failing.assert_false(&Check::new(ApiIs::Reachable), 10.0, &["connection refused"]);
}

#[test]
fn api_unreachable_requires_eight_consecutive_failures() {
    let mut builder = HistoryBuilder::default();
    for sent in 0..7 {
        builder = builder.sample(
            10.0 + f64::from(sent) * 0.25,
            10.1 + f64::from(sent) * 0.25,
            false,
        );
    }
    let reason = builder.assert_unknown(
        &Check::new(ApiIs::Unreachable),
        10.0,
        Obstacle::TooEarly,
        &[" 7"],
    );
    insta::assert_snapshot!(reason, @"only the last 7 requests to the API failed, but `unreachable` requires 8 in a row");
    let builder = builder.sample(11.75, 11.8, false);
    builder.assert_true(&Check::new(ApiIs::Unreachable), 10.0);
    builder.assert_unknown(
        &Check::new(ApiIs::Unreachable),
        10.1,
        Obstacle::TooEarly,
        &[" 7"],
    );
    let reason =
        builder
            .sample(12.0, 12.1, true)
            .assert_false(&Check::new(ApiIs::Unreachable), 10.0, &[]);
    insta::assert_snapshot!(reason, @"the API is reachable through the load balancer: the last request succeeded");
}

#[test]
fn outage_violates_as_soon_as_it_reaches_threshold() {
    let violated = |seconds, builder: &HistoryBuilder| {
        violation(
            &Invariant::OutageBelow(Traffic::API, Duration::from_secs_f64(seconds)),
            &cluster(),
            &builder.0,
            0.0,
        )
    };
    let down = HistoryBuilder::default()
        .sample(10.0, 10.1, true)
        .sample(10.25, 14.25, false)
        .sample(15.0, 15.1, false);
    assert_eq!(violated(5.0, &down), None);
    let message = violated(4.5, &down).unwrap();
    insta::assert_snapshot!(message, @"the API was unreachable through the load balancer for at least 4.8 s (threshold 4s500ms); last error: connection refused; failed requests: 2 reached no server");
    let over = down.sample(16.0, 16.1, true);
    assert!(
        violated(5.5, &over).is_some(),
        "an outage still counts after it has ended"
    );
    assert_eq!(violated(6.0, &over), None);
}

#[test]
fn negation_preserves_unknown() {
    let negate = |check: Check| !check;
    let builder = HistoryBuilder::healthy();
    let evaluated = |check, since| {
        evaluate(
            &negate(check),
            &cluster(),
            &builder.0,
            Moment::from_secs(since),
        )
    };
    assert_matches!(evaluated(all_ready(), 10.0), Evaluation::False(_));
    assert_matches!(evaluated(all_ready(), 10.5), Evaluation::Unknown(_));
    assert_matches!(
        evaluated(Check::new(EtcdIs::Healthy { members: 3 }), 10.5),
        Evaluation::Unknown(_)
    );
    assert_matches!(
        evaluated(Check::new(ApiIs::Reachable), 0.0),
        Evaluation::Unknown(_)
    );
    assert_eq!(
        evaluated(Check::new(EtcdIs::Healthy { members: 2 }), 10.0),
        Evaluation::True
    );
}

#[test]
fn chosen_refers_to_latest_selection() {
    let check = Check::new(NodesAre {
        node: Some(StepTarget::Chosen(None)),
        is: NodeState::Ready,
    });
    let choose = |builder: HistoryBuilder, name: Option<&str>, machines: &[&str]| {
        let machines = machines.iter().map(|&name| name.into()).collect();
        builder.add(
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
    let builder = HistoryBuilder::healthy().node(10.5, "master2", Ready::False);
    let reason = builder.assert_unknown(&check, 10.0, Obstacle::Quorate, &[]);
    insta::assert_snapshot!(reason, @"no machine has been selected");
    let wrong = choose(builder.clone(), None, &["master1", "master2"]);
    wrong.assert_false(&check, 10.0, &["master2"]);
    choose(wrong, None, &["master1"]).assert_true(&check, 10.0);

    let victim = Check::new(NodesAre {
        node: Some(StepTarget::Chosen(Some("victim".into()))),
        is: NodeState::Ready,
    });
    choose(builder.clone(), None, &["master1"]).assert_unknown(
        &victim,
        10.0,
        Obstacle::Quorate,
        &[],
    );
    let named = choose(
        choose(builder, Some("victim"), &["master2"]),
        None,
        &["master1"],
    );
    named.assert_false(&victim, 10.0, &["master2"]);
    named.assert_true(&check, 10.0);
}

/// A cluster with the Deployment `web`: two pods on master1 and two on master2.
fn web() -> (HistoryBuilder, Check) {
    let mut builder = HistoryBuilder::healthy();
    for (pod, node) in [
        ("web-a", "master1"),
        ("web-b", "master1"),
        ("web-c", "master2"),
        ("web-d", "master2"),
    ] {
        builder = builder.owned_pod("deployment/web", 10.0, pod, Some(node), 8.0);
    }
    let on = Some(StepTarget::Machines(vec![
        "master1".into(),
        "master2".into(),
    ]));
    (
        builder,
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
fn deployment_requires_count_and_placement() {
    let (builder, check) = web();
    builder.assert_true(&check, 10.0);
    let Some(web) = check.downcast::<Replicas>().cloned() else {
        panic!("{check:?}")
    };
    let on_master2 = Replicas {
        on: Some(StepTarget::Machines(vec!["master2".into()])),
        ..web.clone()
    };
    builder.assert_false(&Check::new(on_master2), 10.0, &["web-a", "master1"]);
    let five = Check::new(Replicas { pods: 5, ..web });
    builder.assert_false(&five, 10.0, &[" 4", " 5"]);
    let reason = builder.assert_unknown(&check, 10.5, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"the API has not listed pods since the step began: no response yet");
    // Pods of a DaemonSet with the same name do not count.
    builder
        .owned_pod("web", 11.0, "web-of-daemonset", Some("master3"), 8.0)
        .assert_true(&check, 10.0);
}

#[test]
fn virtual_ip_requires_exactly_one_running_holder() {
    let cluster = load_topology(
        Some(Path::new("../../scenarios/topologies/stacked-3-vip.yaml")),
        &LoadOptions::default(),
    )
    .unwrap();
    let evaluated = |builder: HistoryBuilder| {
        evaluate(
            &Check::new(VirtualIpHeld),
            &cluster,
            &builder.0,
            Moment::from_secs(12.0),
        )
    };
    let report = |builder: HistoryBuilder, machine: &str, held| {
        builder.add(
            12.0,
            EventKind::VirtualIp {
                machine: machine.into(),
                held,
            },
        )
    };
    let one = |held| report(HistoryBuilder::default(), "balancer1", held);
    assert_eq!(
        evaluated(report(one(true), "balancer2", false)),
        Evaluation::True
    );
    assert_eq!(
        evaluated(one(true).machine(12.0, "balancer2", State::Stopped)),
        Evaluation::True
    );
    assert_matches!(evaluated(one(true)), Evaluation::Unknown(unknown) if unknown.obstacle == Obstacle::TooEarly);
    let reasons = [true, false].map(
        |held| match evaluated(report(one(held), "balancer2", held)) {
            Evaluation::False(mismatch) => mismatch.reason,
            other => panic!("{other:?}"),
        },
    );
    insta::assert_snapshot!(reasons.join("\n"), @"
    balancer1 and balancer2 hold the virtual IP at the same time
    no machine holds the virtual IP
    ");
}

#[test]
fn deployment_ignores_terminating_pods_on_lost_machine() {
    let (builder, _) = web();
    let on_master2 = Check::new(Replicas {
        kind: Replicated::Deployment,
        name: "web".into(),
        pods: 4,
        is_minimum: false,
        on: Some(StepTarget::Machines(vec!["master2".into()])),
    });
    let mut moved = builder
        .fault(20.0, 20.5, action("kill"), "master1")
        .listed(21.0);
    for pod in ["web-a", "web-b"] {
        moved = moved.terminating_pod("deployment/web", 80.0, pod, "master1");
    }
    let moved = moved.leases(71.0).leases(81.0).listed(81.0);
    moved.assert_false(&on_master2, 20.5, &[" 2", " 4"]);
    moved
        .owned_pod("deployment/web", 82.0, "web-e", Some("master2"), 81.0)
        .owned_pod("deployment/web", 82.0, "web-f", Some("master2"), 81.0)
        .assert_true(&on_master2, 20.5);
}

#[test]
fn daemonset_rejects_pod_started_just_before_reboot() {
    let builder = HistoryBuilder::healthy().pod(20.0, "sh-cgi-master2", Some("master2"), 20.0);
    // The pod started at 20.0 s, just before the reboot but in the same second.
    let rebooted = builder
        .fault(20.9, 27.0, action("reboot"), "master2")
        .listed(27.5);
    rebooted.assert_false(&one_pod_per_master(), 27.0, &["sh-cgi-master2", "master2"]);
    rebooted
        .pod(28.0, "sh-cgi-master2", Some("master2"), 28.0)
        .leases(28.5)
        .leases(38.5)
        .assert_true(&one_pod_per_master(), 27.0);
}

/// The reason when the pods of [`web`] on master2 are unconfirmed.
/// The pods of `web` on master2, and the time of its last Lease renewal.
const UNCONFIRMED: &[&str] = &["web-c, web-d", "master2", "9.0"];

#[test]
fn pod_status_is_unknown_until_kubelet_confirms_it() {
    let (builder, web) = web();
    for (step, obstacle) in [
        ("kill", Obstacle::Cluster),
        ("stop", Obstacle::Cluster),
        ("pause", Obstacle::Cluster),
        ("isolate", Obstacle::Cluster),
        ("partition: { from: others }", Obstacle::TooEarly),
        (BLOCK, Obstacle::TooEarly),
        (STOP_KUBELET, Obstacle::Cluster),
        ("kill-process: { name: kubelet }", Obstacle::TooEarly),
    ] {
        let builder = builder
            .clone()
            .fault(10.5, 11.0, action(step), "master2")
            .listed(12.0);
        builder.assert_unknown(&web, 11.0, obstacle, UNCONFIRMED);
        builder.assert_unknown(
            &one_pod_per_master(),
            11.0,
            obstacle,
            &["sh-cgi-master2", "9.0"],
        );
        for check in [web.clone(), one_pod_per_master()] {
            builder.assert_unknown(&!check.clone(), 11.0, obstacle, &[]);
            assert_eq!(
                violation(&Invariant::Check(check), &cluster(), &builder.0, 10.0),
                None
            );
        }
        // Kubernetes notices after 40 s.
        let noticed = builder.leases(50.0).listed(50.0).pod_with_status(
            51.0,
            "sh-cgi-master2",
            Some("master2"),
            8.0,
            "Running",
            false,
            false,
        );
        noticed.assert_true(&!one_pod_per_master(), 11.0);
    }
}

#[test]
fn pod_status_is_confirmed_by_two_renewals_or_a_restart() {
    let (builder, web) = web();
    let restored = builder
        .fault(10.5, 11.0, action("isolate"), "master2")
        .fault(15.0, 15.2, action("restore"), "master2");
    restored.assert_unknown(&web, 10.0, Obstacle::TooEarly, UNCONFIRMED);
    let back = restored.leases(17.0);
    back.assert_true(&all_ready(), 10.0);
    back.assert_unknown(&web, 10.0, Obstacle::TooEarly, UNCONFIRMED);
    back.clone().leases(27.0).assert_true(&web, 10.0);
    // Only the kubelet can have reported that pods have started since then.
    let mut replaced = back;
    for (pod, node) in [
        ("web-a", "master1"),
        ("web-b", "master1"),
        ("web-c", "master2"),
        ("web-d", "master2"),
    ] {
        replaced = replaced.owned_pod("deployment/web", 18.0, pod, Some(node), 16.0);
    }
    replaced.assert_true(&web, 10.0);
}

#[test]
fn pod_status_is_unknown_while_kubelet_is_impaired() {
    let stop = action("stop-service: { service: containerd }");
    let start = action("restore");
    let stopped = HistoryBuilder::healthy()
        .fault(10.5, 11.0, stop, "master2")
        .leases(12.0)
        .leases(22.0);
    stopped.assert_unknown(
        &one_pod_per_master(),
        10.0,
        Obstacle::Cluster,
        &["sh-cgi-master2", "10.5"],
    );
    let builder = stopped
        .fault(23.0, 23.5, start, "master2")
        .leases(24.0)
        .leases(34.0);
    builder.assert_true(&one_pod_per_master(), 10.0);
    // The node becomes NotReady without any fault.
    let not_ready = builder.node(35.0, "master2", Ready::False);
    not_ready.assert_unknown(
        &one_pod_per_master(),
        10.0,
        Obstacle::Cluster,
        &["sh-cgi-master2", "35.0"],
    );
}

#[test]
fn node_ready_needs_renewals_after_load_balancer_fault() {
    let partition = action("partition: { from: master3 }");
    let builder = HistoryBuilder::healthy()
        .fault(10.5, 11.0, partition, "balancer")
        .listed(12.0);
    builder.assert_unknown(&all_ready(), 11.0, Obstacle::TooEarly, &["master1", "9.0"]);
    let builder = builder
        .lease(13.0, "master1", 13.0)
        .lease(13.0, "master2", 13.0);
    builder.assert_unknown(&all_ready(), 11.0, Obstacle::TooEarly, &["master3", "9.0"]);
    builder.leases(14.0).assert_true(&all_ready(), 11.0);
}

#[test]
fn node_ready_needs_renewals_after_procedure() {
    let builder = HistoryBuilder::healthy()
        .add(
            11.0,
            EventKind::Procedure {
                machines: vec!["master3".into()],
                parallel: false,
                since: None,
            },
        )
        .listed(12.0);
    builder.assert_unknown(&all_ready(), 11.0, Obstacle::TooEarly, &["master3", "9.0"]);
    builder.leases(13.0).assert_true(&all_ready(), 11.0);
}

#[test]
fn node_lease_expires_after_twenty_seconds() {
    let builder = HistoryBuilder::healthy()
        .lease(28.0, "master1", 28.0)
        .lease(28.0, "master2", 28.0);
    for (check, whom) in [
        (all_ready(), "master3"),
        (one_pod_per_master(), "sh-cgi-master3"),
    ] {
        builder.clone().listed(29.0).assert_true(&check, 10.0);
        builder.clone().listed(29.1).assert_unknown(
            &check,
            10.0,
            Obstacle::Cluster,
            &[whom, "9.0"],
        );
    }
}

#[test]
fn node_lease_is_corrected_for_clock_skew() {
    for by in [3600, -3600] {
        let skew = action(&format!("skew-clock: {{ by: {by}s }}"));
        let skewed = HistoryBuilder::healthy()
            .fault(10.5, 11.0, skew, "master2")
            .listed(12.0);
        skewed.assert_unknown(&all_ready(), 11.0, Obstacle::TooEarly, &["master2", "9.0"]);
        let renewed = skewed.lease(14.0, "master2", 13.9 + by as f64);
        renewed.assert_true(&is("master2", NodeState::Ready), 11.0);
        let stopped = renewed
            .fault(15.0, 15.5, action(STOP_KUBELET), "master2")
            .listed(16.0);
        stopped.assert_unknown(&all_ready(), 15.5, Obstacle::Cluster, &["master2", "13.9"]);
    }
}

#[test]
fn daemonset_follows_kubelet_reports_in_recorded_run() {
    let mut builder = HistoryBuilder::default();
    let cluster = cluster();
    let mut transitions = Vec::new();
    let path = Path::new("../reports/src/report/recorded/power.jsonl.gz");
    let text = flate2::read::GzDecoder::new(std::fs::File::open(path).unwrap());
    let log = quorate_model::history::log::parse(std::io::BufReader::new(text), path).unwrap();
    for event in log.events {
        // This recording predates the events that mark a watch as up to date.
        builder = if builder.0.watches.is_empty() {
            builder
        } else {
            builder.listed(event.at.since_start())
        };
        builder.0.apply(&event);
        let holds = evaluate(&one_pod_per_master(), &cluster, &builder.0, Moment::START)
            == Evaluation::True;
        // Record each change of the result, which is initially not true.
        if holds == (transitions.len() % 2 == 0) {
            transitions.push(event.at.since_start().round());
        }
    }
    // master3 is off until 102 s. master1 is paused until 142 s, and all kubelets have reported by
    // 155 s. Then master2 reboots, is NotReady for a moment at 172 s, and reports its pod at
    // 175 s.
    assert_eq!(
        transitions,
        [22.0, 45.0, 104.0, 105.0, 155.0, 172.0, 172.0, 175.0]
    );
}
