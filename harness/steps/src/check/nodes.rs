//! The `nodes` and `node` checks. A Ready status is trusted only after the node's kubelet has
//! confirmed it, because the API keeps reporting a dead node as Ready for 40 s or more.

use quorate_model::event::Ready;
use quorate_model::event::names::{LEASES, NODES};
use quorate_model::history::{History, kubelet};
use quorate_model::named::named;
use quorate_model::{
    Cluster, Evaluation, MachineName, Moment, StepTarget, Subject, SymptomKind, Unknown,
};
use quorate_syntax::table::{Field, Keywords};
use quorate_syntax::target;
use serde_json::json;

use super::definition::{CheckSpec, Definition, target_machines};
use super::key;
use super::key::{Key, keyword_check};
use super::statement::Check;
use crate::constructors;

static STATES: Keywords<NodeState> = Keywords {
    display_name: "a node state",
    keywords: NodeState::KEYWORDS,
};

pub(super) static ALL: Key = keyword_check! {
    "nodes": "ready" => NodesAre::ALL_READY,
    summary: "All masters and workers are Ready",
    doc: "",
};

pub(super) static SOME: Key = Key {
    fields: &[
        Field::required(
            "node: master2",
            "These masters or workers are in the given state, `ready` or `not-ready`. The check passes at once if `next-machine` has chosen a machine that is not a node. So does `not-ready` for a master without which the API is down",
            target::schema,
        ),
        Field::required(
            "is: ready",
            "`ready`: all of these nodes are Ready. `not-ready`: their Ready conditions are all \
             False or Unknown",
            || STATES.schema(),
        ),
    ],
    doc: "",
    decode: |yaml, problems| {
        let node = yaml.read_machine_target("node", key::NODES, problems);
        let is = yaml.read_keyword("is", &STATES, problems);
        Some(Check::new(NodesAre {
            node: Some(node?),
            is: is?,
        }))
    },
};

/// Asserts that nodes are Ready or NotReady.
#[derive(Debug, Clone, PartialEq)]
pub struct NodesAre {
    /// The nodes to check. `None` means all nodes.
    pub node: Option<StepTarget>,
    /// The expected state.
    pub is: NodeState,
}

named! {
    /// The readiness of a node.
    pub enum NodeState {
        /// The Ready condition is True.
        Ready = "ready",
        /// The Ready condition is False or Unknown.
        NotReady = "not-ready",
    }
}

impl NodesAre {
    /// All nodes are Ready.
    pub const ALL_READY: Self = Self {
        node: None,
        is: NodeState::Ready,
    };
}

impl Definition for NodesAre {
    fn spec(&self) -> CheckSpec<'_> {
        let (state, symptom) = match self.is {
            NodeState::Ready => ("Ready", SymptomKind::NodeNotReady),
            NodeState::NotReady => ("NotReady", SymptomKind::LossUnnoticed),
        };
        let description = match &self.node {
            Some(node) => format!("{node} {state}"),
            None => format!("all nodes {state}"),
        };
        CheckSpec {
            on: self.node.as_ref(),
            roles: key::NODES,
            watches: &[NODES, LEASES],
            ..CheckSpec::new(symptom, description)
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        _: Moment,
    ) -> Result<Evaluation, Unknown> {
        let names = target_machines(self.node.as_ref(), cluster, history);
        Ok(Evaluation::all(
            names
                .iter()
                .map(|name| has_state(name, self.is, cluster, history)),
        ))
    }
}

pub(super) fn has_state(
    name: &MachineName,
    state: NodeState,
    cluster: &Cluster,
    history: &History,
) -> Evaluation {
    let fails_if = |problem| Evaluation::from_problem(problem).with(Subject::machine(name));
    let Some(node) = history
        .nodes
        .get(name)
        .filter(|node| node.ready != Ready::Absent)
    else {
        return fails_if(Some(format!("{name} is not a node of the cluster")));
    };
    if node.ready != Ready::True {
        let since = node
            .transitions
            .last()
            .map_or(Moment::START, |(since, _)| *since);
        let reason = || {
            format!(
                "{name} has been NotReady since {} ({})",
                history.clock.show(since),
                node.reason
            )
        };
        return fails_if((state == NodeState::Ready).then(reason));
    }
    match kubelet::confirms_node(name, cluster, history) {
        Ok(()) => {
            fails_if((state == NodeState::NotReady).then(|| format!("{name} is still Ready")))
        }
        Err(unconfirmed) => unconfirmed.evaluation(format!(
            "no confirmed status from {name} since {}, but the API still reports it as Ready",
            history.clock.show(unconfirmed.since)
        )),
    }
}

impl constructors::Check {
    /// All masters and workers are Ready.
    ///
    /// YAML: `nodes: ready`
    pub fn nodes_ready() -> Self {
        Self(json!({ "nodes": "ready" }))
    }

    /// These masters or workers are Ready.
    ///
    /// YAML: `{ node: master2, is: ready }`
    pub fn node_ready(node: impl Into<constructors::Target>) -> Self {
        Self(json!({ "node": node.into(), "is": NodeState::Ready }))
    }

    /// These masters or workers are NotReady: their Ready conditions are False or Unknown.
    ///
    /// YAML: `{ node: master2, is: not-ready }`
    pub fn node_not_ready(node: impl Into<constructors::Target>) -> Self {
        Self(json!({ "node": node.into(), "is": NodeState::NotReady }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::nodes_ready(),
    Check::node_ready("master2"),
    Check::node_not_ready("master2"),
];
