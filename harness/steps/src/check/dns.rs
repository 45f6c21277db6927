//! The `dns` check, which resolves a Service name from a pod on every running node.

use async_trait::async_trait;
use futures::future::join_all;
use quorate_model::history::History;
use quorate_model::{
    ClientId, Cluster, Destination, Evaluation, MachineName, Moment, Obstacle, Probe, Subject,
    Symptom, SymptomKind, Unknown,
};
use quorate_observers::Relay;
use quorate_observers::probe::{ANSWER_TIMEOUT, failures};
use serde_json::json;

use super::attempts::{self, Attempt};
use super::definition::{CheckSpec, Definition, OverSsh, ProbeContext, ProbeOutcome, Requirement};
use super::key::{Key, keyword_check};
use crate::constructors;

const DESCRIPTION: &str = "DNS working on all running nodes";
/// A Service that every cluster has.
const SERVICE: &str = "kubernetes.default.svc";
/// The number of lookups per node and test. Each goes to a random DNS server, so it takes several
/// to hit a dead one.
const LOOKUPS: usize = 8;

pub(super) static KEY: Key = keyword_check! {
    "dns": "resolves" => DnsResolves,
    summary: "Pods on every running node can resolve the name of a Service",
    doc: "\
        A Quorate pod on each running node looks up `kubernetes.default.svc` eight times, with \
        a timeout of 4 s. Every lookup must succeed, so a single dead DNS server that still \
        receives traffic makes the check false.",
};

/// Pods on every running node can resolve the name of a Service.
#[derive(Debug, Clone)]
pub struct DnsResolves;

#[async_trait(?Send)]
impl Definition for DnsResolves {
    fn spec(&self) -> CheckSpec<'_> {
        let client = ClientId::Probe(Probe::to(Destination::Lookup(SERVICE.to_owned())));
        let symptom = Symptom::from(SymptomKind::RequestsFailed).with(Subject::Client(client));
        CheckSpec {
            probe_id: Some("dns".to_owned()),
            requires: Some(Requirement::Dns),
            needs_ssh: Some(OverSsh::Nodes),
            ..CheckSpec::new(symptom, DESCRIPTION)
        }
    }

    fn evaluate(
        &self,
        _: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        attempts::evaluate(&self.spec(), history, since)
    }

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        let nodes = context.cluster.nodes().map(|machine| &machine.name);
        let running: Vec<_> = nodes.filter(|machine| !context.is_down(machine)).collect();
        if running.is_empty() {
            return ProbeOutcome::with_details(
                Evaluation::unknown(Obstacle::Cluster, "no node is running"),
                json!({ "machines": [] }),
            );
        }
        let lookups = join_all(running.iter().map(|machine| look_up(machine, context))).await;
        attempts::record(&running, lookups)
    }
}

/// Resolves the Service name from the observer pod on `machine`.
async fn look_up(machine: &MachineName, context: &ProbeContext<'_>) -> Attempt {
    let pod = Relay::in_observer_pod(context.fleet, machine);
    let evaluation = match failures(
        &pod,
        Destination::Lookup(SERVICE.to_owned()),
        LOOKUPS,
        ANSWER_TIMEOUT,
    )
    .await
    {
        Ok(errors) => Evaluation::from_problem(
            errors
                .first()
                .map(|error| format!("a pod on {machine} cannot look up {SERVICE}: {error}")),
        )
        .with(Subject::machine(machine)),
        Err(unknown) => unknown.into(),
    };
    Attempt {
        machines: vec![machine.clone()],
        pods: Vec::new(),
        evaluation,
    }
}

impl constructors::Check {
    /// Pods on every running node can resolve the name of a Service.
    ///
    /// YAML: `dns: resolves`
    pub fn dns_resolves() -> Self {
        Self(json!({ "dns": "resolves" }))
    }
}

#[cfg(test)]
constructors::tests::documented![Check::dns_resolves()];
