//! Whether the cluster does its job on all machines that have no fault. The observers see a part of
//! that, and `trial` tries the rest.

mod canary;
mod trial;

use async_trait::async_trait;
use quorate_model::Topology;
use quorate_model::event::Ready;
use quorate_model::event::names::{LEASES, NODES, PODS};
use quorate_model::history::{History, between};
use quorate_model::{Doubt, Judgement, Obstacle};
use quorate_model::{Machine, Service};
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
        since: f64,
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
        let failed = between(&history.requests, began, f64::INFINITY).rfind(|it| !it.ok);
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
        let lost = topology.nodes().filter(|it| is_lost(it, history));
        Trial::new(context, survivors(topology, history), lost.collect())
            .run()
            .await
    }
}

/// The nodes that have no fault.
fn survivors<'a>(topology: &'a Topology, history: &History) -> Vec<&'a Machine> {
    let nodes = topology.nodes();
    nodes
        .filter(|it| !history.faulty(it.name.as_str(), topology).is_ongoing())
        .collect()
}

fn is_lost(machine: &Machine, history: &History) -> bool {
    history.lost(machine.name.as_str()).is_ongoing()
}

/// When the latest fault was injected, in seconds since the run started.
fn last_change(history: &History) -> f64 {
    history
        .injected()
        .map(|it| it.confirmed)
        .fold(0.0, f64::max)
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
    let noticed =
        topology
            .nodes()
            .filter(|it| is_lost(it, history))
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

/// The pods that were ready when a fault began still are, unless a fault is active on their machine.
fn pods_stay_ready(topology: &Topology, history: &History) -> Judgement {
    let mut untouched = survivors(topology, history);
    untouched.retain(|it| history.active_faults(it.name.as_str()).next().is_none());
    let unready = history
        .pods
        .values()
        .filter(|pod| !pod.ready && pod.is_live())
        .filter_map(|pod| {
            let node = pod
                .node
                .as_deref()
                .filter(|node| untouched.iter().any(|it| it.name.as_str() == *node))?;
            let was_ready = history
                .injected()
                .any(|fault| history.was_ready(&pod.pod, fault.begun));
            was_ready.then(|| {
                Judgement::False(format!("the pod {} on {node} is no longer ready", pod.pod))
            })
        });
    Judgement::all(unready.take(MOST_PODS))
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
    use super::*;
    use crate::written::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        assert_documented(include_str!("mod.rs"), &[written::Check::cluster_working()]);
    }
}
