//! Predicts what happens to workloads and sites when a node, a zone or a rack fails.
//!
//! [`loss`] evaluates the dependency graph for a failure domain, and [`replacement`] decides whether
//! and when the lost pods return. The matrix in [`impact`] and the findings in [`workloads`] and
//! [`cluster`] are views of that result.

mod cluster;
mod data;
#[cfg(test)]
mod graph_tests;
mod impact;
mod index;
mod loss;
mod present;
mod quorums;
mod reach;
mod replacement;
mod standbys;
#[cfg(test)]
mod tests;
mod workloads;

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::gap::Gap;
use quorate_model::snapshot::{FailureDomain, Snapshot};
use quorate_model::{MachineName, Owner};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::impact::Impact;
use self::index::Index;

use self::loss::Loss;
use super::{Component, Forecast, ImpactTarget, Prediction, Rule, Severity, Trigger};
use crate::advice;

/// The predicted effects of losing one failure domain.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct Failure {
    /// The machine, zone or rack that fails.
    pub domain: FailureDomain,
    /// The effects on sites and cluster services. Those that are unaffected are omitted.
    pub impacts: Vec<Impact>,
    /// The workloads with a replacement pod that stays Pending. Without `--simulate`, these are the
    /// workloads that have no eligible node, or that plainly compete for too few resources.
    #[schemars(with = "Vec<String>")]
    pub pending: BTreeSet<Owner>,
    /// The workloads that lose a pod to preemption. Empty without `--simulate`.
    #[schemars(with = "Vec<String>")]
    pub preempted: BTreeSet<Owner>,
}

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    if snapshot.pods.is_empty() {
        if snapshot.gaps.is_empty() {
            let fix = "check that the kubeconfig or the snapshot belongs to the right cluster";
            forecast.gaps.push(Gap::new(
                "pods",
                "workloads, DNS and webhooks",
                "the cluster has no pods",
                fix,
            ));
        }
        return;
    }
    let mut index = Index::new(snapshot);
    quorums::add_edges(&mut index);
    let domains = snapshot.failure_domains();
    let losses = Vec::from_iter(domains.iter().map(|domain| Loss::new(&index, domain)));
    forecast.targets = Vec::from_iter(
        index
            .dependents
            .iter()
            .map(|it| ImpactTarget::clone(&it.target)),
    );
    let others = other_machines(snapshot, &domains);
    let other_losses = Vec::from_iter(others.iter().map(|domain| Loss::new(&index, domain)));
    forecast.failures = Vec::from_iter(losses.iter().chain(&other_losses).map(|loss| Failure {
        domain: loss.domain.clone(),
        impacts: impact::of(loss),
        pending: loss.pending_owners(),
        preempted: loss.preempted_owners(),
    }));
    forecast.findings.extend(present::problems(&index));
    forecast
        .findings
        .extend(other_losses.iter().filter_map(cluster::lost_address));
    if let [node] = &domains[..] {
        let subject = Component::Machine.into();
        let summary = "all workloads are down until the node returns";
        return forecast.add(
            Prediction::new(Severity::Critical, Rule::SingleInstance, subject, summary)
                .when(Trigger::Fails, &node.nodes)
                .evidence(["the cluster has only one node"])
                .fix(advice::placement::ADD_NODES),
        );
    }
    for loss in &losses {
        forecast.findings.extend(workloads::of_loss(loss));
        forecast.findings.extend(standbys::of_loss(loss));
        forecast.findings.extend(quorums::of_loss(loss));
    }
    cluster::predict(&index, &losses, forecast);
}

/// Returns the workloads that lose their data, or may lose it, if all of `machines` fail, each with
/// the evidence.
pub fn lost_data(snapshot: &Snapshot, machines: &[MachineName]) -> BTreeMap<Owner, String> {
    let domain = FailureDomain {
        label: None,
        name: machines.join(", "),
        nodes: machines.iter().cloned().collect(),
    };
    // A pod that is not ready has data too.
    let mut snapshot = snapshot.clone();
    for pod in snapshot.pods.iter_mut().filter(|pod| !pod.terminating) {
        pod.ready |= pod.node.as_ref().is_some_and(|it| machines.contains(it));
    }
    let index = Index::new(&snapshot);
    let mut lost = BTreeMap::new();
    for finding in workloads::of_loss(&Loss::new(&index, &domain)) {
        if let (Rule::DataLoss, [owner]) = (finding.rule, finding.subject.owners()) {
            lost.insert(owner.clone(), finding.evidence[0].clone());
        }
    }
    lost
}

/// Returns a domain for each machine that is not a node, such as a load balancer or an etcd member.
fn other_machines(snapshot: &Snapshot, of_nodes: &[FailureDomain]) -> Vec<FailureDomain> {
    let names = snapshot.machines.keys();
    names
        .filter(|name| of_nodes.iter().all(|domain| !domain.nodes.contains(*name)))
        .map(|name| FailureDomain {
            label: None,
            name: name.to_string(),
            nodes: [name.clone()].into(),
        })
        .collect()
}
