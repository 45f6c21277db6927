//! Whether the cluster does its job on all machines that have no fault. The observers see a part of
//! that, and `trial` tries the rest.

mod applications;
mod canary;
mod smoke_test;

use std::time::Duration;

use async_trait::async_trait;
use quorate_model::event::Ready;
use quorate_model::event::names::{
    DAEMON_SETS, DEPLOYMENTS, LEASES, NODES, PODS, REPLICA_SETS, STATEFUL_SETS,
};
use quorate_model::history::{History, between, kubelet};
use quorate_model::{
    Cluster, Evaluation, Machine, Moment, Obstacle, Role, Subject, SymptomKind, Unknown,
};
use quorate_observers::probe::ANSWER_TIMEOUT;
use quorate_syntax::table::{Field, Keywords};
use serde_json::json;

use self::smoke_test::SmokeTest;
use super::api;
use super::definition::{CheckSpec, Definition, TestContext, TestOutcome, latest_test};
use super::key::Key;
use super::nodes::{NodeState, has_state};
use super::statement::Check;
use crate::constructors;

/// A report of a kubelet that is dated this long after a fault was certainly sent after it.
const LATE_REPORT: Duration = Duration::from_secs(20);

static WORKING: Keywords<ClusterWorking> = Keywords {
    what: "`working`",
    keywords: &[("working", ClusterWorking)],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "cluster: working",
        "[The cluster does its job](#a-working-cluster) on all machines that have no fault",
        || WORKING.schema(),
    )],
    doc: "See [A working cluster](#a-working-cluster).",
    decode: |given, problems| given.word("cluster", &WORKING, problems).map(Check::new),
};

/// The cluster does its job on all machines that have no fault.
#[derive(Debug, Clone)]
pub struct ClusterWorking;

#[async_trait(?Send)]
impl Definition for ClusterWorking {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            uses_api: true,
            test: Some("cluster".to_owned()),
            is_outdated_by_faults: true,
            watches: &[
                NODES,
                LEASES,
                PODS,
                DEPLOYMENTS,
                STATEFUL_SETS,
                REPLICA_SETS,
                DAEMON_SETS,
            ],
            ..CheckSpec::new(SymptomKind::ClusterNotWorking, "the cluster working")
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let spec = self.spec();
        let tried = latest_test(&spec, history, since).unwrap_or_else(Evaluation::Unknown);
        // A trial says nothing about a fault that came after it began.
        let began = spec
            .last_test(history)
            .map_or(since, |it| it.began.max(since));
        let tried = match tried {
            Evaluation::True | Evaluation::False(_) if began < history.last_change() => {
                Evaluation::unknown(
                    Obstacle::TooEarly,
                    "the cluster has not been tried since the last fault",
                )
            }
            tried => tried,
        };
        let failed = between(&history.requests, began, Moment::NEVER).rfind(|it| !it.ok);
        let api = Evaluation::unless(
            failed.map(|it| format!("a request to the API failed: {}", it.why())),
        )
        .with(SymptomKind::ApiUnavailable);
        let requests = first_false([api, tried]);
        let pods = applications::evaluate(cluster, history);
        // A trial may fail for a moment, and that must not hide a pod that has been failing all along.
        let applications = Evaluation::all([requests, pods]);
        Ok(first_false([machines_work(cluster, history), applications]))
    }

    async fn test(&self, context: &TestContext<'_>) -> TestOutcome {
        let TestContext {
            cluster, history, ..
        } = context;
        let survivors = survivors(cluster, history);
        // A trial would only add load to machines that are still starting.
        let machines = machines_work(cluster, history);
        if survivors.is_empty() || matches!(machines, Evaluation::False(_)) {
            return (machines, json!({}));
        }
        let lost = cluster.nodes().filter(|it| is_lost(it, cluster, history));
        SmokeTest::new(context, survivors, lost.collect())
            .run()
            .await
    }
}

/// Joins parts that each need those before them, so only the first that does not work is named.
fn first_false<const N: usize>(parts: [Evaluation; N]) -> Evaluation {
    let first = parts.iter().find(|it| matches!(it, Evaluation::False(_)));
    first.cloned().unwrap_or_else(|| Evaluation::all(parts))
}

/// The nodes that have no fault.
fn survivors<'a>(cluster: &'a Cluster, history: &History) -> Vec<&'a Machine> {
    let is_getting_fault = |it: &Machine| {
        history
            .new_fault()
            .is_some_and(|new| new.machines.contains(&it.name.to_string()))
    };
    let nodes = cluster.nodes();
    nodes
        .filter(|it| !has_fault(it, history.now, cluster, history) && !is_getting_fault(it))
        .collect()
}

/// Whether a node has a verified fault at this time of the run. A partition belongs to the side that it
/// cuts off from etcd or from the balancers. If there is no such side, it belongs to the machines that the
/// step names.
pub(super) fn has_fault(node: &Machine, at: Moment, cluster: &Cluster, history: &History) -> bool {
    let is_cut_off = |it: &Machine| {
        history.cut_off(it.name.as_str(), cluster).overlaps(at, at)
            || history.is_separated(it, cluster.of_role(Role::Balancer), at)
    };
    let name = node.name.as_str();
    let has_own_partition = history
        .faults_of(name)
        .filter(|fault| fault.period().contains(&at))
        .filter_map(|fault| fault.verb.partitioned_from())
        .any(|peers| {
            cluster
                .machines
                .values()
                .any(|peer| peers.include(&peer.name, peer.role) && !is_cut_off(peer))
        });
    history.faulty(name, cluster).overlaps(at, at) || is_cut_off(node) || has_own_partition
}

/// Whether a node is off, or cannot reach the rest of the cluster at all. A partition does not block
/// traffic to an external balancer, so kubelet may still report through it. Such a node is not lost.
fn is_lost(node: &Machine, cluster: &Cluster, history: &History) -> bool {
    let rest = survivors(cluster, history)
        .into_iter()
        .chain(cluster.of_role(Role::Balancer));
    let name = node.name.as_str();
    let settled = history.last_change() + LATE_REPORT;
    let still_reports = kubelet::last_renewal(name, history) >= settled;
    history.lost(name).is_ongoing()
        || history.is_separated(node, rest, history.now) && !still_reports
}

fn machines_work(cluster: &Cluster, history: &History) -> Evaluation {
    first_false([
        nodes_work(cluster, history),
        api_servers_work(cluster, history),
    ])
}

/// The survivors are Ready and have reported since the last step, and the cluster has noticed each
/// node that it has lost.
fn nodes_work(cluster: &Cluster, history: &History) -> Evaluation {
    let survivors = survivors(cluster, history);
    if survivors.is_empty() {
        return match history.new_fault() {
            // It may be over as soon as it is verified.
            Some(_) => Evaluation::unknown(Obstacle::TooEarly, "every node is getting a fault"),
            None => Evaluation::fails("every node has a fault"),
        };
    }
    let ready = survivors.iter().map(|node| {
        has_state(node.name.as_str(), NodeState::Ready, cluster, history)
            .with(SymptomKind::NodeNotReady)
    });
    let noticed = cluster
        .nodes()
        .filter(|it| is_lost(it, cluster, history))
        .map(|Machine { name, .. }| {
            let is_ready = history
                .nodes
                .get(name.as_str())
                .is_some_and(|it| it.ready == Ready::True);
            Evaluation::unless(
                is_ready.then(|| format!("the cluster has not noticed the loss of {name}")),
            )
            .with(SymptomKind::LossUnnoticed)
            .with(Subject::machine(name))
        });
    Evaluation::all(ready.chain(noticed))
}

/// The API servers of the survivors are ready. A balancer hides it if one is not.
fn api_servers_work(cluster: &Cluster, history: &History) -> Evaluation {
    let names = survivors(cluster, history)
        .into_iter()
        .map(|it| it.name.as_str());
    let each = names
        .filter(|it| history.known_servers.contains(*it))
        .filter_map(|name| {
            let reason = api::unready(name, history)?;
            let restored = history
                .faults_of(name)
                .map(|it| it.period().end)
                .reduce(Moment::max);
            // The question may have been asked before the fault was over.
            let asked = history.servers[name].at - ANSWER_TIMEOUT;
            Some(match restored.is_some_and(|it| asked < it) {
                true => Evaluation::unknown(Obstacle::TooEarly, reason),
                false => Evaluation::fails(reason)
                    .with(SymptomKind::ApiUnavailable)
                    .with(Subject::machine(name)),
            })
        });
    Evaluation::all(each)
}

impl constructors::Check {
    /// The cluster does its job on all machines that have no fault: their nodes are Ready, controllers
    /// have their replicas, the API answers every request, and each node reaches a new pod by the name of its Service.
    ///
    /// YAML: `cluster: working`
    pub fn cluster_working() -> Self {
        Self(json!({ "cluster": "working" }))
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::event::{EventKind, Readyz, Test};
    use quorate_model::{FaultAction, Peers};

    use super::*;
    use crate::check::tests::history_builder::{HistoryBuilder, cluster, name};
    use crate::constructors::tests::assert_documented;
    use crate::fault::testing::action;

    /// master1 was killed at 20 s, and the cluster noticed that at 60 s.
    fn survived() -> HistoryBuilder {
        let story = HistoryBuilder::healthy().fault(20.0, 21.0, action("kill"), "master1");
        let story = story.node(60.0, "master1", Ready::Unknown).listed(70.0);
        let story = story
            .lease(70.0, "master2", 70.0)
            .lease(70.0, "master3", 70.0);
        tried(story, 70.0, Evaluation::True)
    }

    fn tried(story: HistoryBuilder, began: f64, evaluation: Evaluation) -> HistoryBuilder {
        let test = Test {
            id: "cluster".to_owned(),
            check: String::new(),
            began: Moment::from_secs(began),
            evaluation,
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
                tried(survived(), 73.0, Evaluation::fails("not scheduled")),
                "not scheduled",
            ),
        ] {
            story.misses(&check, 21.0, &[part]);
        }
    }

    #[test]
    fn a_survivor_must_see_its_containers() {
        let check = Check::new(ClusterWorking);
        survived().runtime(73.0, "master2", false).unknown(
            &check,
            21.0,
            "from master2 since 73.0 s",
        );
    }

    #[test]
    fn an_api_server_counts_if_it_has_no_fault_and_this_host_has_ever_reached_it() {
        for (machine, reports, holds) in [
            ("master2", &[true, false][..], false),
            ("master2", &[false, true], true),
            ("master2", &[false], true),
            ("master1", &[true, false], true),
        ] {
            let mut story = survived();
            for ready in reports {
                let report = Readyz {
                    machine: machine.to_owned(),
                    ready: *ready,
                    status: None,
                    error: None,
                };
                story = story.add(73.0, EventKind::Readyz(report));
            }
            let evaluation = api_servers_work(&cluster(), &story.0);
            assert_eq!(
                evaluation == Evaluation::True,
                holds,
                "{machine} {reports:?}"
            );
        }
    }

    #[test]
    fn an_answer_from_the_time_of_a_fault_does_not_count_against_an_api_server() {
        let report = |ready| {
            EventKind::Readyz(Readyz {
                machine: "master1".to_owned(),
                ready,
                status: None,
                error: None,
            })
        };
        let story = HistoryBuilder::healthy().add(10.0, report(true)).fault(
            20.0,
            21.0,
            action("pause"),
            "master1",
        );
        let story = story.fault(30.0, 31.0, action("restore"), "master1");
        for (at, has_failed) in [(32.0, false), (40.0, true)] {
            let history = story.clone().add(at, report(false)).0;
            let evaluation = api_servers_work(&cluster(), &history);
            assert_eq!(
                matches!(evaluation, Evaluation::False(_)),
                has_failed,
                "{evaluation:?}"
            );
        }
    }

    #[test]
    fn a_machine_has_a_fault_from_the_start_of_its_injection() {
        let machines = vec!["master1".to_owned()];
        let story = HistoryBuilder::healthy().add(
            20.0,
            EventKind::InjectionBegan {
                machines,
                pods_on: Vec::new(),
                halts: true,
            },
        );
        assert_eq!(survivors(&cluster(), &story.0).len(), 2);
        let given_up = story.add(21.0, EventKind::InjectionEnded);
        assert_eq!(survivors(&cluster(), &given_up.0).len(), 3);
    }

    #[test]
    fn a_partition_belongs_to_the_side_that_is_cut_off() {
        let cluster = cluster();
        for (on, from, is_gone) in [
            ("master1", &["balancer", "master2", "master3"][..], true),
            ("master1", &["master2"], false),
            ("balancer", &["master1"], false),
        ] {
            let from = Peers::Machines(from.iter().map(|it| name(it)).collect());
            let history = HistoryBuilder::healthy()
                .fault(
                    20.0,
                    21.0,
                    FaultAction {
                        from: Some(from),
                        ..action("partition: { from: others }")
                    },
                    on,
                )
                .0;
            let names = Vec::from_iter(
                survivors(&cluster, &history)
                    .iter()
                    .map(|it| it.name.as_str()),
            );
            assert_eq!(names, ["master2", "master3"]);
            assert_eq!(
                is_lost(&cluster.machines[&name("master1")], &cluster, &history),
                is_gone
            );
        }
    }

    #[test]
    fn a_node_that_reports_from_behind_a_partition_is_not_lost() {
        let cluster = cluster();
        for (reported, is_gone) in [(22.0, true), (60.0, false)] {
            let partition = action("partition: { from: [balancer, master2, master3] }");
            let story = HistoryBuilder::healthy().fault(20.0, 21.0, partition, "master1");
            let history = story.lease(reported, "master1", reported).0;
            let node = &cluster.machines[&name("master1")];
            assert_eq!(is_lost(node, &cluster, &history), is_gone);
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        assert_documented(
            include_str!("cluster.rs"),
            &[constructors::Check::cluster_working()],
        );
    }
}
