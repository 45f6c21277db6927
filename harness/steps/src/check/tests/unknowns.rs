//! Tests for unknown results: when they occur, and whether the cluster or Quorate is the cause.

use std::assert_matches;

use quorate_model::Obstacle::{Cluster, Quorate, TooEarly};
use quorate_model::event::Etcd;
use quorate_model::{Moment, Unknown};

use super::*;

impl HistoryBuilder {
    /// Returns the obstacle if the result of the check is unknown.
    fn obstacle(&self, check: &Check, since: f64) -> Option<Obstacle> {
        match evaluate(check, &cluster(), &self.0, Moment::from_secs(since)) {
            Evaluation::Unknown(unknown) => Some(unknown.obstacle),
            _ => None,
        }
    }
}

#[test]
fn stale_watch_is_attributed_to_cluster_only_after_api_failure() {
    let later = || HistoryBuilder::healthy().until(40.0);
    for (case, builder, has_failed) in [
        ("nothing has failed", later(), false),
        (
            "a request succeeded",
            later().sample(39.0, 39.0, true),
            false,
        ),
        ("a request failed", later().sample(39.0, 39.0, false), true),
        (
            "a request failed before the check began",
            later().sample(5.0, 5.0, false),
            false,
        ),
        (
            "the watch fails",
            later()
                .watch_disconnected(12.0, names::NODES, "refused")
                .watch_disconnected(39.0, names::NODES, "refused"),
            true,
        ),
        (
            "the watch failed long ago",
            later().watch_disconnected(12.0, names::NODES, "refused"),
            false,
        ),
    ] {
        assert_eq!(
            builder.obstacle(&all_ready(), 10.0),
            Some(if has_failed { Cluster } else { Quorate }),
            "{case}"
        );
        assert_eq!(
            builder.obstacle(&all_ready(), 11.0),
            Some(if has_failed { Cluster } else { TooEarly }),
            "{case}"
        );
    }
}

#[test]
fn unconfirmed_node_is_attributed_to_cluster_if_disabled_or_overdue() {
    // The node last renewed its Lease at 9 s, so the next renewal is overdue after 21 s.
    for (step, listed, expected) in [
        (BLOCK, 21.0, TooEarly),
        (BLOCK, 21.5, Cluster),
        (STOP_KUBELET, 12.0, Cluster),
    ] {
        let builder = HistoryBuilder::healthy()
            .fault(10.5, 11.0, action(step), "master2")
            .listed(listed);
        assert_eq!(
            builder.obstacle(&is("master2", NodeState::Ready), 11.0),
            Some(expected),
            "{listed}"
        );
    }
}

#[test]
fn api_unreachable_is_unknown_after_only_a_few_failures() {
    let builder = HistoryBuilder::default()
        .samples(10..11, true)
        .samples(11..14, false);
    assert_eq!(
        builder.obstacle(&Check::new(ApiIs::Unreachable), 10.0),
        None
    );
    assert_eq!(
        builder.obstacle(&Check::new(ApiIs::Unreachable), 11.0),
        Some(TooEarly)
    );
}

#[test]
fn api_balanced_needs_ten_responses_per_master() {
    let check = Check::new(ApiIs::Balanced {
        on: StepTarget::Machines(Vec::from(MASTERS.map(Into::into))),
    });
    let answers = |count| {
        (0..count).fold(HistoryBuilder::default(), |builder, _| {
            builder.sample_from(10.0, 0.0, "master1", true)
        })
    };
    assert_eq!(answers(29).obstacle(&check, 10.0), Some(TooEarly));
    assert_eq!(
        answers(29).samples(11..12, false).obstacle(&check, 10.0),
        Some(Cluster)
    );
    assert_eq!(answers(30).obstacle(&check, 10.0), None);
    assert_eq!(answers(31).obstacle(&check, 10.0), None);
    // All three masters have been identified, so responses from an unidentified server are not
    // theirs, and the check can be decided.
    let known = MASTERS
        .iter()
        .fold(HistoryBuilder::default(), |builder, master| {
            builder.sample_from(1.0, 0.0, master, true)
        });
    assert_eq!(known.samples(10..40, true).obstacle(&check, 10.0), None);
}

#[test]
fn api_server_readiness_is_unknown_right_after_fault() {
    let check = Check::new(ApiIs::Ready {
        on: StepTarget::Machines(vec!["master1".into()]),
        ready: true,
    });
    for (at, expected) in [(15.25, Some(TooEarly)), (15.5, None)] {
        let builder = HistoryBuilder::default()
            .fault(10.0, 10.0, action("kill"), "master3")
            .readyz(at, "master1", None);
        assert_eq!(builder.obstacle(&check, 10.0), expected, "{at}");
    }
}

#[test]
fn etcd_healthy_is_unknown_while_members_are_unobserved() {
    let builder = HistoryBuilder::default().etcd(10.0, "master1", Ok(("1", 3)));
    assert_eq!(
        builder.obstacle(&Check::new(EtcdIs::Healthy { members: 3 }), 10.0),
        Some(TooEarly)
    );
}

#[test]
fn etcd_leaderless_names_the_leader() {
    let id = || Some("1".to_owned());
    let leader = Etcd {
        machine: "master1".into(),
        member: id(),
        leader: id(),
        ..Etcd::default()
    };

    let reason = HistoryBuilder::healthy()
        .add(10.0, EventKind::Etcd(leader))
        .assert_false(&Check::new(EtcdIs::Leaderless), 10.0, &[]);
    insta::assert_snapshot!(reason, @"the etcd member on master1 is the leader; the etcd member on master2 follows the member on master1; the etcd member on master3 follows the member on master1");
}

#[test]
fn stale_response_is_unknown_with_time_of_last_observation() {
    let check = Check::new(ApiIs::Ready {
        on: StepTarget::Machines(vec!["master1".into()]),
        ready: true,
    });
    let builder = HistoryBuilder::default()
        .readyz(10.0, "master1", None)
        .until(20.5);
    let Evaluation::Unknown(Unknown {
        obstacle, since, ..
    }) = evaluate(&check, &cluster(), &builder.0, Moment::START)
    else {
        panic!("the result must be unknown");
    };
    assert_eq!((obstacle, since), (Quorate, Some(Moment::from_secs(10.0))));
}

#[test]
fn api_reachable_requires_every_local_load_balancer() {
    let file = Path::new("../../scenarios/topologies/stacked-3-local-balancers.yaml");
    let local = load_topology(Some(file), &LoadOptions::default()).unwrap();
    let answer = |worker: &str, ok: bool| quorate_model::event::EventKind::AppSample {
        status: None,
        app: quorate_model::ClientId::ApiFromWorker(worker.into()),
        ok,
        latency_ms: 0.0,
        error: (!ok).then(|| "refused".to_owned()),
    };
    let builder = HistoryBuilder::default()
        .samples(10..12, true)
        .add(12.0, answer("worker1", true));
    let evaluated = |builder: HistoryBuilder| {
        evaluate(
            &Check::new(ApiIs::Reachable),
            &local,
            &builder.0,
            Moment::from_secs(10.0),
        )
    };
    assert_matches!(evaluated(builder.clone()), Evaluation::Unknown(_));
    assert_eq!(
        evaluated(builder.clone().add(12.0, answer("worker2", true))),
        Evaluation::True
    );
    assert_matches!(evaluated(builder.add(12.0, answer("worker2", false))), Evaluation::False(mismatch) if mismatch.reason.contains("worker2"));
}
