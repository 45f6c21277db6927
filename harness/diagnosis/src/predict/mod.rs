//! Predicts what breaks if a machine fails or reboots.
//!
//! Each rule is a pure function over a [`Snapshot`]. Both `quorate check` and the diagnosis of a
//! failed run use these rules. A part of the snapshot that could not be read is empty.

mod balancer;
mod clients;
mod control_plane;
mod drift;
mod etcd_peers;
mod failure;
mod inventory;
mod keepalived;
#[cfg(test)]
mod machine_tests;
mod prediction;
mod quorum;
mod restart;
mod rule;
#[cfg(test)]
mod tests;
mod timers;

use std::collections::BTreeMap;

use quorate_model::MachineName;
use quorate_model::gap::Gap;
use quorate_model::snapshot::{Snapshot, Unchecked};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::failure::{Failure, Impact, lost_data};
pub(crate) use self::inventory::component;
pub use self::prediction::{ImpactTarget, Prediction, Severity, Subject, Trigger};
pub use self::rule::Rule;
pub(crate) use self::timers::grace_seconds;
pub use crate::graph::Component;
use crate::graph::Graph;
pub use crate::graph::Impairment;
pub use crate::text::{abbreviated, about};

/// The groups of rules about the platform. Those about applications are in `failure`.
const RULES: [fn(&Snapshot, &mut Forecast); 9] = [
    quorum::predict,
    control_plane::predict,
    timers::predict,
    clients::predict,
    balancer::predict,
    keepalived::predict,
    etcd_peers::predict,
    restart::predict,
    drift::predict,
];

/// The functions that add the control plane to the graph.
const PLATFORM: [fn(&Snapshot, &mut Graph); 5] = [
    quorum::edges,
    etcd_peers::edges,
    control_plane::edges,
    clients::edges,
    balancer::edges,
];

/// The result of applying all rules to a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Forecast {
    /// The predicted problems, most severe first.
    pub findings: Vec<Prediction>,
    /// The sites and cluster services whose availability was predicted.
    pub targets: Vec<ImpactTarget>,
    /// The effects of losing each node, zone and rack.
    pub failures: Vec<Failure>,
    /// Everything that could not be read or evaluated.
    pub gaps: Vec<Gap>,
    /// The parts that do not apply, or that were not requested.
    pub not_checked: Vec<Unchecked>,
}

impl Forecast {
    /// Returns the nodes, starting with those whose loss harms the most sites for the longest.
    pub fn worst_nodes(&self) -> Vec<MachineName> {
        let harm = |failure: &Failure| {
            let down = failure
                .impacts
                .iter()
                .filter(|impact| impact.effect == Impairment::Down);
            let endless = down.clone().filter(|impact| impact.seconds.is_none());
            (endless.count(), down.count(), failure.impacts.len())
        };
        let mut nodes: Vec<&Failure> = self
            .failures
            .iter()
            .filter(|failure| failure.domain.label.is_none())
            .collect();
        nodes.sort_by_key(|failure| std::cmp::Reverse(harm(failure)));
        nodes
            .into_iter()
            .flat_map(|failure| failure.domain.nodes.clone())
            .collect()
    }

    fn add(&mut self, prediction: Prediction) {
        self.findings.push(prediction);
    }

    fn unknown(&mut self, what: impl Into<String>, reason: impl Into<String>) {
        let unknown = Unchecked::new(what, reason);
        if !self.not_checked.contains(&unknown) {
            self.not_checked.push(unknown);
        }
    }
}

/// Applies all rules to a snapshot.
pub fn predict(snapshot: &Snapshot) -> Forecast {
    let mut forecast = Forecast {
        gaps: snapshot.gaps.clone(),
        ..Forecast::default()
    };
    for unknown in &snapshot.unknown {
        forecast.unknown(&unknown.what, &unknown.reason);
    }
    if snapshot.machines.is_empty() {
        forecast.unknown("load balancers and the effects of reboots", "no ssh access");
    }
    for rules in RULES {
        rules(snapshot, &mut forecast);
    }
    failure::predict(snapshot, &mut forecast);
    forecast.findings = merge(forecast.findings);
    forecast
}

/// Applies only the rules about the platform.
pub(crate) fn predict_platform(snapshot: &Snapshot) -> Vec<Prediction> {
    let mut forecast = Forecast::default();
    for rules in RULES {
        rules(snapshot, &mut forecast);
    }
    merge(forecast.findings)
}

/// Returns the graph of a cluster's applications and control plane, without sites.
pub(crate) fn graph_with_platform(snapshot: &Snapshot) -> Graph {
    let mut graph = Graph::of(snapshot);
    for add_edges in PLATFORM {
        add_edges(snapshot, &mut graph);
    }
    graph
}

/// Sorts predictions, and merges those that differ only in their machines.
fn merge(predictions: Vec<Prediction>) -> Vec<Prediction> {
    let mut merged: BTreeMap<Prediction, Vec<MachineName>> = BTreeMap::new();
    for mut prediction in predictions {
        let machines = std::mem::take(&mut prediction.machines);
        merged.entry(prediction).or_default().extend(machines);
    }
    let with_machines = merged.into_iter().map(|(prediction, mut machines)| {
        machines.sort();
        machines.dedup();
        Prediction {
            machines,
            ..prediction
        }
    });
    with_machines.collect()
}
