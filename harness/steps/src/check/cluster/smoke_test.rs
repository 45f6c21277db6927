//! The active part of `cluster: working`. It sends API requests from the host and from every
//! survivor, inspects Service routing, and reaches a new [`Canary`] pod through its Service.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams};
use quorate_model::gap::Gap;
use quorate_model::problem::Error;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{
    DNS_LABEL, Destination, Evaluation, Machine, MachineName, Obstacle, Probe, Subject,
    SymptomKind, Unknown,
};
use quorate_observers::Relay;
use quorate_observers::probe::{ANSWER_TIMEOUT, NAMESPACE, failures};
use tokio::time::{sleep, timeout};

use super::canary::{Canary, call_api};
use crate::check::app;
use crate::check::definition::{ProbeContext, ProbeOutcome};

/// A script that prints `ADDRESS SERVICE` for each Service backend configured on a node.
const SERVICE_TARGETS: &str = include_str!("service-targets.sh");

/// The timeout of one smoke test. It must be shorter than the 25 s for which the previous result
/// remains valid.
const TIMEOUT: Duration = Duration::from_secs(22);
/// The delay between retries of a part that needs time to converge.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The load balancer picks a server for each request, so it takes several to hit a dead one.
const REQUESTS_PER_MASTER: usize = 3;

/// The result of one part of the test. The error is a false or unknown evaluation.
type PartResult<T = ()> = Result<T, Evaluation>;

pub(super) struct SmokeTest<'a> {
    context: &'a ProbeContext<'a>,
    survivors: Vec<&'a Machine>,
    lost: Vec<&'a Machine>,
    /// The observer pod on each survivor that Quorate can log in to.
    pods: BTreeMap<&'a MachineName, Relay>,
    /// The result to report if the test times out now.
    pending: RefCell<Evaluation>,
    /// The parts that do not apply to this cluster, each with the reason.
    skipped: RefCell<BTreeSet<&'static str>>,
    gaps: RefCell<Vec<Gap>>,
}

impl<'a> SmokeTest<'a> {
    pub(super) fn new(
        context: &'a ProbeContext<'a>,
        survivors: Vec<&'a Machine>,
        lost: Vec<&'a Machine>,
    ) -> Self {
        Self {
            pods: survivors
                .iter()
                .filter(|node| context.cluster.has_ssh(&node.name))
                .map(|node| {
                    (
                        &node.name,
                        Relay::in_observer_pod(context.fleet, &node.name),
                    )
                })
                .collect(),
            context,
            survivors,
            lost,
            pending: RefCell::new(Evaluation::unknown(
                Obstacle::Quorate,
                "timed out waiting for a machine to respond",
            )),
            skipped: RefCell::default(),
            gaps: RefCell::default(),
        }
    }

    pub(super) async fn run(self) -> ProbeOutcome {
        let evaluation =
            match timeout(TIMEOUT * timeout_multiplier(), Box::pin(self.all_parts())).await {
                Ok(result) => result.err().unwrap_or(Evaluation::True),
                Err(_) => self.pending.into_inner(),
            };
        ProbeOutcome {
            skipped: self.skipped.take().into_iter().collect(),
            gaps: self.gaps.take(),
            ..evaluation.into()
        }
    }

    async fn all_parts(&self) -> PartResult {
        self.test_api_from_host().await?;
        self.on_each_node(async |node| self.avoids_lost_machines(node).await)
            .await?;
        self.test_pods().await
    }

    /// Sends API requests from pods, then creates the canary and connects to it from every
    /// survivor.
    async fn test_pods(&self) -> PartResult {
        let Some(observers) = self.observers().await? else {
            let gap = super::new_pods_gap("the DaemonSet quorate-observer is missing");
            self.gaps.borrow_mut().push(gap);
            return Ok(());
        };
        self.on_each_node(async |node| self.send(node, &Destination::Api, "the API").await)
            .await?;

        let client = self.context.observers.balancer();
        self.pending.replace(
            Evaluation::fails("a new pod was not admitted in time").with(SymptomKind::NotAdmitted),
        );
        let mapping = self.context.cluster.node_mapping();
        let canary = Canary::create(client, &observers, &self.survivors, &mapping).await?;
        self.retry(async || canary.is_ready(&mapping).await).await;
        if !self.context.cluster.disposable {
            self.retry(async || {
                let address = canary.pod_address().await?;
                self.on_each_node(async |node| self.routes_to(node, &address).await)
                    .await
            })
            .await;
        }
        self.connect_to(&canary.address, SymptomKind::RequestsFailed)
            .await;
        if !self.pods.is_empty() && self.has_dns().await? {
            let name = format!("{}.{NAMESPACE}.svc", canary.name);
            self.connect_to(&name, SymptomKind::StaleDns).await;
        }
        canary.delete().await;
        Ok(())
    }

    /// Connects to the canary's Service at `host` until that works from every survivor. Until then,
    /// the result has `symptom`.
    async fn connect_to(&self, host: &str, symptom: SymptomKind) {
        let service = Destination::Tcp(format!("{host}:80"));
        let timed_out = Evaluation::fails("timed out connecting to the Service of a new pod");
        self.pending
            .replace(timed_out.with(SymptomKind::RequestsFailed).with(symptom));
        self.retry(async || {
            self.on_each_node(async |node| {
                self.send(node, &service, "the Service of a new pod").await
            })
            .await
            .map_err(|evaluation| evaluation.with(symptom))
        })
        .await;
    }

    /// Retries `part` until it succeeds. The overall timeout bounds the loop.
    async fn retry(&self, part: impl AsyncFn() -> PartResult) {
        while let Err(evaluation) = part().await {
            self.pending.replace(evaluation);
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Runs a part that needs SSH on the survivors that have it. The run's verdict names the others.
    async fn on_each_node(&self, part: impl AsyncFn(&Machine) -> PartResult) -> PartResult {
        let nodes = self.survivors.iter();
        let nodes = nodes.filter(|node| self.pods.contains_key(&node.name));
        let results = join_all(nodes.map(|node| part(node))).await;
        match Evaluation::all(results.into_iter().filter_map(Result::err)) {
            Evaluation::True => Ok(()),
            other => Err(other),
        }
    }

    fn requests(&self) -> usize {
        REQUESTS_PER_MASTER * self.context.cluster.masters().count().max(2)
    }

    /// Sends reads that reach etcd through the load balancer, each over a new connection.
    async fn test_api_from_host(&self) -> PartResult {
        let each = (0..self.requests()).map(async |_| {
            let client = self.context.access.through_balancer().await;
            let client =
                client.map_err(|error| Unknown::new(Obstacle::Quorate, error.to_string()))?;
            call_api(Api::<Service>::namespaced(client, "default").get("kubernetes")).await
        });
        join_all(each)
            .await
            .into_iter()
            .try_for_each(|result| result.map(drop))
    }

    /// Succeeds once kube-proxy on `node`, if there is one, knows the pod at `address`. Until then,
    /// connections to the pod's Service would leave the cluster by the node's default route.
    async fn routes_to(&self, node: &Machine, address: &str) -> PartResult {
        let targets = self.service_targets(node).await;
        let targets =
            targets.map_err(|error| Unknown::new(Obstacle::Quorate, error.to_string()))?;
        if targets.trim().is_empty() || targets.split_whitespace().any(|word| word == address) {
            return Ok(());
        }
        let reason = format!("{} has no rule for the Service of a new pod", node.name);
        Err(Evaluation::fails(reason)
            .with(SymptomKind::RequestsFailed)
            .with(Subject::machine(&node.name)))
    }

    async fn avoids_lost_machines(&self, node: &Machine) -> PartResult {
        if self.lost.is_empty() {
            return Ok(());
        }
        let targets = self
            .service_targets(node)
            .await
            .map_err(|error| Unknown::new(Obstacle::Quorate, error.to_string()))?;
        if targets.trim().is_empty() {
            self.skipped
                .borrow_mut()
                .insert("whether Services avoid a lost machine, because no kube-proxy runs");
        }
        for (address, service) in targets.lines().filter_map(|line| line.split_once(' ')) {
            if let Some(lost) = self
                .lost
                .iter()
                .find(|machine| self.has_address(machine, address))
            {
                let name = if service.is_empty() {
                    "a Service"
                } else {
                    service
                };
                let reason = format!(
                    "{} still routes traffic for {name} to {}",
                    node.name, lost.name
                );
                return Err(Evaluation::fails(reason)
                    .with(SymptomKind::StaleEndpoints)
                    .with(Subject::Service(service.into()))
                    .with(Subject::machine(&node.name))
                    .with(Subject::machine(&lost.name)));
            }
        }
        Ok(())
    }

    /// Returns true if `address` belongs to `machine` or to one of its pods.
    fn has_address(&self, machine: &Machine, address: &str) -> bool {
        let history = self.context.history.borrow();
        let pods = history.pods.current().values();
        let mut pods = pods.filter(|pod| !pod.has_ended());
        machine.ip.to_string() == address
            || pods.any(|pod| pod.address.as_deref() == Some(address) && pod.is_on(&machine.name))
    }

    /// Returns the DaemonSet of the observer pods, which may be missing on an existing cluster.
    async fn observers(&self) -> PartResult<Option<DaemonSet>> {
        let disposable = self.context.cluster.disposable;
        let namespace = if disposable { "kube-system" } else { NAMESPACE };
        let api = Api::namespaced(self.context.observers.balancer().clone(), namespace);
        match call_api(api.get_opt("quorate-observer")).await? {
            None if disposable => Err(Evaluation::unknown(
                Obstacle::Quorate,
                "the DaemonSet quorate-observer was deleted",
            )),
            found => Ok(found),
        }
    }

    /// Whether a Service offers DNS, whichever server is behind it. Records a gap otherwise.
    async fn has_dns(&self) -> PartResult<bool> {
        let services = Api::<Service>::all(self.context.observers.balancer().clone());
        // The label spares most clusters the list of all Services.
        for selection in [
            ListParams::default().labels(DNS_LABEL),
            ListParams::default(),
        ] {
            if call_api(services.list(&selection))
                .await?
                .iter()
                .any(serves_dns)
            {
                return Ok(true);
            }
        }
        self.gaps.borrow_mut().push(Gap::new(
            "dns",
            "whether pods can resolve the names of Services",
            "no Service offers DNS",
            "install a DNS server. For a cluster that Quorate builds, run `quorate setup fetch \
             --source coredns=upstream,conda-forge`",
        ));
        Ok(false)
    }

    /// Sends requests from the observer pod on `node`. `what` describes the destination in errors.
    async fn send(&self, node: &Machine, to: &Destination, what: &str) -> PartResult {
        let node = &node.name;
        let errors = failures(
            &self.pods[node],
            to.clone(),
            self.requests(),
            ANSWER_TIMEOUT,
        )
        .await?;
        // On an existing cluster, the canary runs no server, so a refused connection proves that it
        // is reachable.
        let may_refuse = *to != Destination::Api && !self.context.cluster.disposable;
        match errors
            .iter()
            .find(|error| !(may_refuse && error.is_refusal()))
        {
            Some(error) => Err(Evaluation::fails(format!(
                "a pod on {node} cannot reach {what}: {error}"
            ))
            .with(SymptomKind::RequestsFailed)
            .with(app::symptom_of(&Probe::to(to.clone()).on(node.clone())))),
            None => Ok(()),
        }
    }

    async fn service_targets(&self, node: &Machine) -> Result<String, Error> {
        let script = self
            .context
            .fleet
            .ssh(&node.name)?
            .script(SERVICE_TARGETS, &[]);
        let script = script.label(format!(
            "reading the Service routing rules on {}",
            node.name
        ));
        Ok(script.run_async(self.context.cancel).await?.stdout)
    }
}

fn serves_dns(service: &Service) -> bool {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_ref());
    ports.into_iter().flatten().any(|port| port.port == 53)
}
