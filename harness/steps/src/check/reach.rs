//! The `pods: connected` check, which tests the pod network by sending HTTP requests between the
//! pods of a DaemonSet.

use async_trait::async_trait;
use futures::future::join_all;
use quorate_model::event::names::PODS;
use quorate_model::history::{History, Liveness};
use quorate_model::{
    Cluster, Destination, Evaluation, MachineName, Moment, NetworkPlugin, Obstacle, Owner,
    OwnerKind, Placement, PodName, Subject, SymptomKind, Unknown,
};
use quorate_observers::Relay;
use quorate_observers::probe::{ANSWER_TIMEOUT, NoAnswer, failures};
use quorate_syntax::name;
use quorate_syntax::table::{Field, Keywords, number_schema, port_number};
use serde_json::json;

use super::attempts::{self, Attempt};
use super::daemonset::DaemonSet;
use super::definition::{CheckSpec, Definition, OverSsh, ProbeContext, ProbeOutcome, Requirement};
use super::key::Key;
use super::statement::Check;
use crate::constructors;

/// The port that the DaemonSet `sh-cgi` listens on.
pub const PORT: u16 = 8080;
/// The DaemonSet of the observer pods, which is also used to test a user-supplied network plugin.
pub const POD_NETWORK: &str = "kube-system/quorate-observer";

static CONNECTED: Keywords<()> = Keywords {
    display_name: "`connected`",
    keywords: &[("connected", ())],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "pods: connected",
            "The running pods of a DaemonSet can reach each other across machines over HTTP",
            || CONNECTED.schema(),
        ),
        Field::required("of: sh-cgi", "Name of the DaemonSet", name::object_schema),
        Field::optional(
            "port: 8080",
            "Port that the pods listen on. Default: 8080",
            || number_schema(1, 65_535),
        ),
    ],
    doc: "\
        Each running pod sends an HTTP request to every pod on another machine, and must \
        receive a response with any status within 4 s. Paused pods, and pods on machines that \
        are off or paused, are excluded. The check keeps working while the API is down.",
    decode: |yaml, problems| {
        let of = yaml.read_object_name("of", "DaemonSet", problems);
        let port = yaml.read("port", problems, port_number).unwrap_or(PORT);
        yaml.read_keyword("pods", &CONNECTED, problems)?;
        Some(Check::new(PodsConnected { of: of?, port }))
    },
};

/// Asserts that the pods of a DaemonSet can reach each other across machines.
#[derive(Debug, Clone, PartialEq)]
pub struct PodsConnected {
    /// The name of the DaemonSet, as `NAMESPACE/NAME` outside the `default` namespace.
    pub of: String,
    /// The port on which the pods serve HTTP.
    pub port: u16,
}

/// The location of a pod.
#[derive(Debug, Clone)]
pub struct PodAddress {
    /// The pod's qualified name, as used in the history.
    pub name: PodName,
    /// The machine that runs the pod.
    pub machine: MachineName,
    /// The pod's IP address.
    pub address: String,
}

/// Returns the health checks that verify the cluster's network plugin.
pub fn network_checks(cluster: &Cluster) -> Vec<Check> {
    let on_every_node = |name: &str| {
        Check::new(DaemonSet {
            name: name.to_owned(),
            pods: Placement::OnePerNode,
        })
    };
    let connected = Check::new(PodsConnected {
        of: POD_NETWORK.to_owned(),
        port: PORT,
    });
    match &cluster.network_plugin {
        None | Some(NetworkPlugin::Bridge) => Vec::new(),
        Some(NetworkPlugin::Calico(_)) => vec![on_every_node("kube-system/calico-node")],
        Some(NetworkPlugin::Workload) if cluster.nodes().count() == 1 => {
            vec![on_every_node(POD_NETWORK)]
        }
        Some(NetworkPlugin::Workload) => vec![on_every_node(POD_NETWORK), connected],
    }
}

#[async_trait(?Send)]
impl Definition for PodsConnected {
    fn spec(&self) -> CheckSpec<'_> {
        let port = if self.port == PORT {
            String::new()
        } else {
            format!(" on port {}", self.port)
        };
        let description = format!("the pods of {} connected{port}", self.of);
        CheckSpec {
            workload: Some(("DaemonSet", self.of.as_str())),
            probe_id: Some(format!("pods {} {}", self.of, self.port)),
            requires: Some(Requirement::TwoNodes),
            needs_ssh: Some(OverSsh::Nodes),
            ..CheckSpec::new(SymptomKind::RequestsFailed, description)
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
        let pods = match self.pods(context.cluster, &context.history.borrow()) {
            Ok(pods) => pods,
            Err(evaluation) => {
                return ProbeOutcome::with_details(evaluation, json!({ "machines": [] }));
            }
        };
        let each = join_all(
            pods.iter()
                .map(|pod| reach_from(pod, &pods, self.port, context)),
        )
        .await;
        let machines: Vec<_> = pods.iter().map(|pod| &pod.machine).collect();
        attempts::record(&machines, each.into_iter().flatten().collect())
    }
}

impl PodsConnected {
    /// Returns the pods to test, as last reported by the API. If there is nothing to test, the
    /// error is the result of the check.
    pub(super) fn pods(
        &self,
        cluster: &Cluster,
        history: &History,
    ) -> Result<Vec<PodAddress>, Evaluation> {
        if history
            .watches
            .get(PODS)
            .is_none_or(|listing| listing.synced_at.is_none())
        {
            return Err(Evaluation::unknown(
                Obstacle::TooEarly,
                "the API has not listed the pods yet",
            ));
        }
        let running = history.pods.current().values().filter(|pod| {
            pod.owner == Owner::named(OwnerKind::DaemonSet, &self.of) && pod.phase == "Running"
        });
        let mut pods = Vec::new();
        for pod in running.filter(|pod| !pod.terminating) {
            let machine = pod.node.clone().unwrap_or_default();
            // Pods from before a reboot are kept, so that the check fails until they are back.
            if !cluster.machines.contains_key(&machine)
                || history.is_halting(&machine)
                || matches!(
                    history.pod_liveness(&pod.pod, &machine, None),
                    Liveness::Dead | Liveness::Frozen
                )
            {
                continue;
            }
            let Some(address) = pod.address.clone() else {
                return Err(Evaluation::fails(format!(
                    "the pod on {machine} has no address yet"
                )));
            };
            pods.push(PodAddress {
                name: pod.pod.clone(),
                machine,
                address,
            });
        }
        if pods.iter().all(|pod| pod.machine == pods[0].machine) {
            let reason = format!("{} does not have running pods on two machines", self.of);
            return Err(Evaluation::unknown(Obstacle::Cluster, reason));
        }
        Ok(pods)
    }
}

/// Sends a request from a pod to each pod on another machine.
async fn reach_from(
    from: &PodAddress,
    pods: &[PodAddress],
    port: u16,
    context: &ProbeContext<'_>,
) -> Vec<Attempt> {
    let relay = Relay::in_pod(context.fleet, &from.machine, &from.address);
    let others = pods.iter().filter(|pod| pod.machine != from.machine);
    let each = others.map(async |to| Attempt {
        machines: vec![from.machine.clone(), to.machine.clone()],
        pods: vec![from.name.clone(), to.name.clone()],
        evaluation: match request(&relay, &to.address, port).await {
            Ok(None) => Evaluation::True,
            Ok(Some(error)) => Evaluation::fails(format!(
                "the pod on {} cannot reach the pod on {} ({}): {error}",
                from.machine, to.machine, to.address
            ))
            .with(Subject::machine(&from.machine))
            .with(Subject::machine(&to.machine)),
            Err(unknown) => unknown.into(),
        },
    });
    join_all(each).await
}

/// Sends an HTTP request from one pod to another, and returns its error if it fails.
pub async fn request(from: &Relay, address: &str, port: u16) -> Result<Option<NoAnswer>, Unknown> {
    let to = Destination::Http(format!("http://{address}:{port}/"));
    Ok(failures(from, to, 1, ANSWER_TIMEOUT).await?.pop())
}

impl constructors::Check {
    /// The running pods of a DaemonSet can reach each other across machines, over HTTP on port
    /// 8080. Outside the `default` namespace, write the name as `NAMESPACE/NAME`.
    ///
    /// YAML: `{ pods: connected, of: sh-cgi }`
    pub fn pods_connected(daemonset: impl Into<String>) -> Self {
        Self(json!({ "pods": "connected", "of": daemonset.into() }))
    }

    /// Like [`pods_connected`](Self::pods_connected), for pods that listen on another port.
    ///
    /// YAML: `{ pods: connected, of: sh-cgi, port: 80 }`
    pub fn pods_connected_on_port(daemonset: impl Into<String>, port: u16) -> Self {
        Self(json!({ "pods": "connected", "of": daemonset.into(), "port": port }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::pods_connected("sh-cgi"),
    Check::pods_connected_on_port("sh-cgi", 80),
];

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use quorate_model::State;

    use super::*;
    use crate::check::tests::history_builder::{HistoryBuilder, cluster};

    #[test]
    fn pods_selects_running_pods_with_addresses_on_two_machines() {
        let pods = |builder: HistoryBuilder| {
            PodsConnected {
                of: "sh-cgi".into(),
                port: PORT,
            }
            .pods(&cluster(), &builder.0)
        };
        let reason = |builder| match pods(builder) {
            Err(Evaluation::False(mismatch)) => mismatch.reason,
            other => panic!("{other:?}"),
        };
        let addressed = |builder: HistoryBuilder| {
            builder.with_each_pod(|pod| pod.address = Some("10.244.0.5".into()))
        };
        assert_matches!(pods(HistoryBuilder::default()), Err(Evaluation::Unknown(_)));
        assert!(reason(HistoryBuilder::healthy()).contains("master1"));
        assert_eq!(pods(addressed(HistoryBuilder::healthy())).unwrap().len(), 3);
        let others = HistoryBuilder::healthy()
            .owned_pod("other", 11.0, "other-a", Some("master1"), 8.0)
            .terminating_pod("sh-cgi", 11.0, "sh-cgi-old", "master1")
            .pod_with_status(
                11.0,
                "sh-cgi-new",
                Some("master1"),
                8.0,
                "Pending",
                false,
                false,
            )
            .pod(
                11.0,
                "sh-cgi-elsewhere",
                Some("not-in-the-cluster-file"),
                8.0,
            );
        assert_eq!(pods(addressed(others)).unwrap().len(), 3);
        let off = addressed(HistoryBuilder::healthy()).machine(11.0, "master2", State::Stopped);
        let running = pods(off).unwrap().into_iter().map(|pod| pod.machine);
        assert_eq!(running.collect::<Vec<_>>(), ["master1", "master3"]);
        let two_off = addressed(HistoryBuilder::healthy())
            .machine(11.0, "master2", State::Stopped)
            .machine(11.0, "master3", State::Stopped);
        assert_matches!(pods(two_off), Err(Evaluation::Unknown(_)));
        let alone = addressed(HistoryBuilder::default().listed(10.0).pod(
            10.0,
            "sh-cgi-a",
            Some("master1"),
            8.0,
        ));
        assert_matches!(pods(alone), Err(Evaluation::Unknown(unknown)) if unknown.obstacle == Obstacle::Cluster);
    }
}
