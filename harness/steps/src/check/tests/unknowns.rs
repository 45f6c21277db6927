//! When a check turns from unknown to true or false, and what is to blame while it is unknown.

use quorate_model::Obstacle::{Cluster, Quorate, TooEarly};
use quorate_model::event::Etcd;
use quorate_model::{Moment, Unknown};

use super::*;

impl HistoryBuilder {
    /// Why nobody could look, unless the check has an answer.
    fn obstacle(&self, check: &Check, since: f64) -> Option<Obstacle> {
        match evaluate(check, &cluster(), &self.0, Moment::from_secs(since)) {
            Evaluation::Unknown(unknown) => Some(unknown.obstacle),
            _ => None,
        }
    }
}

#[test]
fn a_missing_list_is_blamed_on_the_cluster_only_if_its_api_has_failed_since() {
    let later = || HistoryBuilder::healthy().until(40.0);
    for (case, story, has_failed) in [
        ("nothing has failed", later(), false),
        (
            "a request succeeded",
            later().sample(39.0, 39.0, true),
            false,
        ),
        ("a request failed", later().sample(39.0, 39.0, false), true),
        (
            "a request failed before",
            later().sample(5.0, 5.0, false),
            false,
        ),
        (
            "the watch fails",
            later()
                .cut(12.0, names::NODES, "refused")
                .cut(39.0, names::NODES, "refused"),
            true,
        ),
        (
            "the watch failed long ago",
            later().cut(12.0, names::NODES, "refused"),
            false,
        ),
    ] {
        assert_eq!(
            story.obstacle(&all_ready(), 10.0),
            Some(if has_failed { Cluster } else { Quorate }),
            "{case}"
        );
        assert_eq!(
            story.obstacle(&all_ready(), 11.0),
            Some(if has_failed { Cluster } else { TooEarly }),
            "{case}"
        );
    }
}

#[test]
fn a_kubelet_is_to_blame_if_a_fault_disables_it_or_its_renewal_is_overdue() {
    // The last renewal was at 9 s.
    for (step, listed, expected) in [
        (BLOCK, 21.0, TooEarly),
        (BLOCK, 21.5, Cluster),
        (STOP_KUBELET, 12.0, Cluster),
    ] {
        let story = HistoryBuilder::healthy()
            .fault(10.5, 11.0, action(step), "master2")
            .listed(listed);
        assert_eq!(
            story.obstacle(&is("master2", NodeState::Ready), 11.0),
            Some(expected),
            "{listed}"
        );
    }
}

#[test]
fn a_few_failed_requests_say_that_the_api_is_reachable_only_after_an_answer() {
    let story = HistoryBuilder::default()
        .samples(10..11, true)
        .samples(11..14, false);
    assert_eq!(story.obstacle(&Check::new(ApiIs::Unreachable), 10.0), None);
    assert_eq!(
        story.obstacle(&Check::new(ApiIs::Unreachable), 11.0),
        Some(TooEarly)
    );
}

#[test]
fn a_master_counts_as_left_out_after_ten_answers_for_each_master() {
    let check = Check::new(ApiIs::Balanced {
        on: Target::Machines(MASTERS.map(name).into()),
    });
    let answers = |count| {
        (0..count).fold(HistoryBuilder::default(), |story, _| {
            story.served(10.0, 0.0, "master1", true)
        })
    };
    assert_eq!(answers(29).obstacle(&check, 10.0), Some(TooEarly));
    assert_eq!(
        answers(29).samples(11..12, false).obstacle(&check, 10.0),
        Some(Cluster)
    );
    assert_eq!(answers(30).obstacle(&check, 10.0), None);
    assert_eq!(answers(31).obstacle(&check, 10.0), None);
    // An answer from an unknown server cannot be from a master that Quorate has recognized before.
    let known = MASTERS
        .iter()
        .fold(HistoryBuilder::default(), |story, master| {
            story.served(1.0, 0.0, master, true)
        });
    assert_eq!(known.samples(10..40, true).obstacle(&check, 10.0), None);
}

#[test]
fn an_api_server_that_is_ready_counts_a_few_seconds_after_a_fault() {
    let check = Check::new(ApiIs::Ready {
        on: Target::Machines(vec![name("master1")]),
        ready: true,
    });
    for (at, expected) in [(15.25, Some(TooEarly)), (15.5, None)] {
        let story = HistoryBuilder::default()
            .fault(10.0, 10.0, action("kill"), "master3")
            .readyz(at, "master1", None);
        assert_eq!(story.obstacle(&check, 10.0), expected, "{at}");
    }
}

#[test]
fn members_that_quorate_cannot_reach_may_be_all_the_missing_ones() {
    let story = HistoryBuilder::default().etcd(10.0, "master1", Ok(("1", 3)));
    assert_eq!(
        story.obstacle(&Check::new(EtcdIs::Healthy { members: 3 }), 10.0),
        Some(TooEarly)
    );
}

#[test]
fn a_member_that_leads_is_named() {
    let id = || Some("1".to_owned());
    let leader = Etcd {
        machine: "master1".into(),
        member: id(),
        leader: id(),
        ..Etcd::default()
    };
    let words = [
        "the etcd member on master1 leads",
        "the etcd member on master2 follows the one on master1",
    ];
    HistoryBuilder::healthy()
        .add(10.0, EventKind::Etcd(leader))
        .misses(&Check::new(EtcdIs::Leaderless), 10.0, &words);
}

#[test]
fn an_old_answer_is_no_evidence_and_says_since_when_nobody_has_looked() {
    let check = Check::new(ApiIs::Ready {
        on: Target::Machines(vec![name("master1")]),
        ready: true,
    });
    let story = HistoryBuilder::default()
        .readyz(10.0, "master1", None)
        .until(20.5);
    let reason = "the API server on master1 has not been checked since 10.0 s".to_owned();
    assert_eq!(
        evaluate(&check, &cluster(), &story.0, Moment::START),
        Unknown {
            obstacle: Quorate,
            reason,
            since: Some(Moment::from_secs(10.0))
        }
        .into()
    );
}

#[test]
fn with_local_balancers_the_api_is_reachable_only_if_every_worker_reaches_it() {
    let file = Path::new("../../scenarios/topologies/stacked-3-local-balancers.yaml");
    let local = load_topology(Some(file), &LoadOptions::default()).unwrap();
    let answer = |worker: &str, ok: bool| quorate_model::event::EventKind::AppSample {
        app: quorate_model::App::ApiFromWorker(quorate_model::MachineName(worker.to_owned())),
        ok,
        latency_ms: 0.0,
        error: (!ok).then(|| "refused".to_owned()),
    };
    let story = HistoryBuilder::default()
        .samples(10..12, true)
        .add(12.0, answer("worker1", true));
    let evaluated = |story: HistoryBuilder| {
        evaluate(
            &Check::new(ApiIs::Reachable),
            &local,
            &story.0,
            Moment::from_secs(10.0),
        )
    };
    assert!(matches!(evaluated(story.clone()), Evaluation::Unknown(_)));
    assert_eq!(
        evaluated(story.clone().add(12.0, answer("worker2", true))),
        Evaluation::True
    );
    let reason = "the API does not answer through the balancer on worker2: refused";
    assert_eq!(
        evaluated(story.add(12.0, answer("worker2", false))),
        Evaluation::fails(reason)
    );
}
