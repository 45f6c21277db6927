//! Whether the cluster does its job on all machines that have no fault. The observers see a part of
//! that, and `trial` tries the rest.

mod canary;
mod trial;

use std::collections::BTreeMap;

use async_trait::async_trait;
use quorate_model::event::names::{LEASES, NODES, PODS};
use quorate_model::event::{Pod, Ready};
use quorate_model::history::{History, between};
use quorate_model::{
    Doubt, FaultAction, Judgement, Machine, Moment, Obstacle, Role, Service, Topology,
};
use quorate_syntax::table::{Field, Words};
use serde_json::json;

pub use self::trial::SERVICE_TARGETS;
use self::trial::Trial;
use super::definition::{CheckSpec, Definition, TestContext, Tested, latest_test};
use super::key::Key;
use super::kubelet;
use super::nodes::{NodeState, has_state};
use super::statement::Check;
use crate::written;

const WORDS: &str = "the cluster working";
/// How many pods a message names.
const MOST_PODS: usize = 3;

static WORKING: Words<ClusterWorking> = Words {
    what: "`working`",
    words: &[("working", ClusterWorking)],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "cluster: working",
        "[The cluster does its job](#a-working-cluster) on all machines that have no fault",
        || WORKING.schema(),
    )],
    decode: |given, problems| given.word("cluster", &WORKING, problems).map(Check::new),
};

/// The cluster does its job on all machines that have no fault.
#[derive(Debug, Clone)]
pub struct ClusterWorking;

#[async_trait(?Send)]
impl Definition for ClusterWorking {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            needs: Some(Service::Haproxy),
            is_tested: true,
            watches: &[NODES, LEASES, PODS],
            ..CheckSpec::new(WORDS)
        }
    }

    fn judge(
        &self,
        topology: &Topology,
        history: &History,
        since: Moment,
    ) -> Result<Judgement, Doubt> {
        let tried = latest_test(WORDS, history, since).unwrap_or_else(Judgement::Unknown);
        // A trial says nothing about a fault that came after it began.
        let began = history
            .tests
            .get(WORDS)
            .map_or(since, |it| it.began.max(since));
        let tried = match tried {
            Judgement::True if began < last_change(history) => Judgement::unknown(
                Obstacle::TooEarly,
                "the cluster has not been tried since the last fault",
            ),
            tried => tried,
        };
        let failed = between(&history.requests, began, Moment::NEVER).rfind(|it| !it.ok);
        let api = Judgement::unless(
            failed.map(|it| format!("a request to the API failed: {}", it.why())),
        );
        // Each part needs those before it, so only the first that does not work is named.
        let parts = [
            nodes_work(topology, history),
            api,
            tried,
            pods_stay_ready(topology, history),
        ];
        let first_false = parts.iter().find(|it| matches!(it, Judgement::False(_)));
        Ok(first_false
            .cloned()
            .unwrap_or_else(|| Judgement::all(parts)))
    }

    async fn test(&self, context: &TestContext<'_>) -> Tested {
        let TestContext {
            topology, history, ..
        } = context;
        if let not_yet @ Judgement::False(_) = nodes_work(topology, history) {
            return (not_yet, json!({}));
        }
        let lost = topology.nodes().filter(|it| is_lost(it, topology, history));
        Trial::new(context, survivors(topology, history), lost.collect())
            .run()
            .await
    }
}

/// The nodes that have no fault. A partition belongs to the side that it cuts off from etcd or from the
/// balancers. If there is no such side, it belongs to the machines that the step names.
fn survivors<'a>(topology: &'a Topology, history: &History) -> Vec<&'a Machine> {
    let is_cut_off = |it: &Machine| {
        history.cut_off(it.name.as_str(), topology).is_ongoing()
            || kubelet::lacks_balancers(it, history.now, topology, history)
    };
    let has_own_partition = |node: &Machine| {
        history
            .active_faults(node.name.as_str())
            .any(|fault| match &fault.verb {
                FaultAction::Partition { from, .. } => topology
                    .machines
                    .values()
                    .any(|it| from.include(&it.name, it.role) && !is_cut_off(it)),
                _ => false,
            })
    };
    let has_fault = |it: &Machine| {
        history.faulty(it.name.as_str(), topology).is_ongoing()
            || is_cut_off(it)
            || has_own_partition(it)
    };
    topology.nodes().filter(|it| !has_fault(it)).collect()
}

/// Whether a node is off, or cannot reach the rest of the cluster at all.
fn is_lost(node: &Machine, topology: &Topology, history: &History) -> bool {
    let rest = survivors(topology, history)
        .into_iter()
        .chain(topology.of_role(Role::Balancer));
    history.lost(node.name.as_str()).is_ongoing() || history.is_separated(node, rest, history.now)
}

/// When the latest fault was injected.
fn last_change(history: &History) -> Moment {
    history
        .injected()
        .map(|it| it.confirmed)
        .fold(Moment::START, Moment::max)
}

/// The survivors are Ready and have reported since the last fault, and the cluster has noticed each
/// node that it has lost.
fn nodes_work(topology: &Topology, history: &History) -> Judgement {
    let survivors = survivors(topology, history);
    if survivors.is_empty() {
        return Judgement::False("every node has a fault".to_owned());
    }
    let ready = survivors.iter().map(|it| it.name.as_str()).map(|name| {
        let reported = kubelet::has_reported_since(name, last_change(history), topology, history);
        match (
            has_state(name, NodeState::Ready, topology, history),
            reported,
        ) {
            (Judgement::True, Err(silent)) => {
                silent.judgement(format!("{name} has not reported since the last fault"))
            }
            (state, _) => state,
        }
    });
    let noticed = topology
        .nodes()
        .filter(|it| is_lost(it, topology, history))
        .map(|Machine { name, .. }| {
            let is_ready = history
                .nodes
                .get(name.as_str())
                .is_some_and(|it| it.ready == Ready::True);
            Judgement::unless(
                is_ready.then(|| format!("the cluster has not noticed the loss of {name}")),
            )
        });
    Judgement::all(ready.chain(noticed))
}

/// On the survivors, each application has as many ready pods as before the faults, or no pod that is not
/// ready. They need not be the same pods: in some applications, only the leader is ready.
fn pods_stay_ready(topology: &Topology, history: &History) -> Judgement {
    let active = history.injected().filter(|it| it.over.is_none());
    let Some(first) = active.clone().chain(history.injected()).next() else {
        return Judgement::True;
    };
    let survivors = survivors(topology, history);
    let counts = |pod: &&Pod| {
        let is_hit = active.clone().any(|it| it.pods.contains(&pod.pod));
        !is_hit
            && pod
                .node
                .as_ref()
                .is_none_or(|node| survivors.iter().any(|it| it.name.as_str() == node))
    };
    let (ready, unready): (Vec<_>, Vec<_>) = history
        .pods
        .values()
        .filter(|it| it.is_live())
        .filter(counts)
        .partition(|it| it.ready);
    let mut missing: BTreeMap<&str, isize> = BTreeMap::new();
    for pod in history.ready_pods_at(first.begun).filter(counts) {
        *missing.entry(&pod.owner).or_default() += 1;
    }
    for pod in ready {
        *missing.entry(&pod.owner).or_default() -= 1;
    }
    // Without a fault, the scenario may have removed it on purpose.
    let has_vanished = |owner: &str| {
        first.over.is_none()
            && !history
                .pods
                .values()
                .any(|it| it.owner == owner && it.is_live())
    };
    if let Some(owner) = missing.keys().find(|it| has_vanished(it)) {
        return Judgement::False(format!("{owner} has no pod left"));
    }
    let missed = unready
        .iter()
        .filter(|it| missing.get(it.owner.as_str()) > Some(&0));
    Judgement::all(missed.take(MOST_PODS).map(
        |Pod {
             pod, owner, node, ..
         }| {
            let node = node.as_deref().unwrap_or("no node");
            Judgement::False(format!(
                "{owner} has lost a ready pod: {pod} on {node} is not ready"
            ))
        },
    ))
}

impl written::Check {
    /// The cluster does its job on all machines that have no fault: their nodes and pods stay ready,
    /// the API answers every request, and they all reach a new pod by the name of its Service.
    ///
    /// YAML: `cluster: working`
    pub fn cluster_working() -> Self {
        Self(json!({ "cluster": "working" }))
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::event::{EventKind, Test};
    use quorate_model::{Direction, Peers};

    use super::*;
    use crate::check::tests::story::{Story, name, topology};
    use crate::written::tests::assert_documented;

    /// master1 was killed at 20 s, and the cluster noticed that at 60 s.
    fn survived() -> Story {
        let story = Story::healthy().fault(20.0, 21.0, FaultAction::Kill, "master1");
        let story = story.node(60.0, "master1", Ready::Unknown).listed(70.0);
        let story = story
            .lease(70.0, "master2", 70.0)
            .lease(70.0, "master3", 70.0);
        tried(story, 70.0, Judgement::True)
    }

    fn tried(story: Story, began: f64, judgement: Judgement) -> Story {
        let test = Test {
            check: WORDS.to_owned(),
            began: Moment::from_secs(began),
            judgement,
            found: json!({}),
        };
        story.add(began + 2.0, EventKind::Test(test))
    }

    #[test]
    fn a_failure_names_the_part_that_does_not_work() {
        let check = Check::new(ClusterWorking);
        survived().holds(&check, 21.0);
        for (story, part) in [
            (
                survived().node(73.0, "master2", Ready::Unknown),
                "master2 has been NotReady",
            ),
            (
                survived().node(73.0, "master1", Ready::True),
                "has not noticed the loss of master1",
            ),
            (
                survived().sample(72.0, 73.0, false),
                "a request to the API failed",
            ),
            (
                tried(
                    survived(),
                    73.0,
                    Judgement::False("not scheduled".to_owned()),
                ),
                "not scheduled",
            ),
        ] {
            story.misses(&check, 21.0, &[part]);
        }
    }

    #[test]
    fn an_application_must_keep_as_many_ready_pods_on_the_survivors() {
        let pod = |story: Story, at, name, node, ready| {
            story.pod_as(at, name, Some(node), 1.0, "Running", ready, false)
        };
        let story = pod(
            pod(Story::default(), 5.0, "a", "master2", true),
            5.0,
            "b",
            "master1",
            true,
        );
        let story = pod(
            story.fault(20.0, 21.0, FaultAction::Kill, "master1"),
            60.0,
            "b",
            "master1",
            false,
        );
        let lost = pod(story.clone(), 61.0, "a", "master2", false);
        let deleted = story
            .clone()
            .deleted_pod("sh-cgi", 61.0, "a", "master2")
            .deleted_pod("sh-cgi", 61.0, "b", "master1");
        let taken_over = pod(lost.clone(), 62.0, "c", "master3", true);
        for (story, holds) in [
            (story, true),
            (lost, false),
            (deleted, false),
            (taken_over, true),
        ] {
            assert_eq!(
                pods_stay_ready(&topology(), &story.0) == Judgement::True,
                holds
            );
        }
    }

    #[test]
    fn a_partition_belongs_to_the_side_that_is_cut_off() {
        let topology = topology();
        for (on, from, is_gone) in [
            ("master1", &["balancer", "master2", "master3"][..], true),
            ("master1", &["master2"], false),
            ("balancer", &["master1"], false),
        ] {
            let from = Peers::Machines(from.iter().map(|it| name(it)).collect());
            let history = Story::healthy()
                .fault(
                    20.0,
                    21.0,
                    FaultAction::Partition {
                        from,
                        direction: Direction::Both,
                    },
                    on,
                )
                .0;
            let names = Vec::from_iter(
                survivors(&topology, &history)
                    .iter()
                    .map(|it| it.name.as_str()),
            );
            assert_eq!(names, ["master2", "master3"]);
            assert_eq!(
                is_lost(&topology.machines[&name("master1")], &topology, &history),
                is_gone
            );
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        assert_documented(
            include_str!("cluster.rs"),
            &[written::Check::cluster_working()],
        );
    }
}
