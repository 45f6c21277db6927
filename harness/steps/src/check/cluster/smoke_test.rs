//! Tries once what users of a cluster do.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams};
use quorate_model::problem::Error;
use quorate_model::slowness::slowness;
use quorate_model::{
    Destination, Evaluation, Machine, MachineName, Obstacle, Probe, Subject, SymptomKind, Unknown,
};
use quorate_observers::Relay;
use quorate_observers::probe::{ANSWER_TIMEOUT, NAMESPACE, failures};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::canary::{Canary, ask};
use crate::check::app;
use crate::check::definition::{TestContext, TestOutcome};

/// A script that prints `ADDRESS SERVICE` for each place to which a node sends the traffic of a Service.
const SERVICE_TARGETS: &str = include_str!("service-targets.sh");

/// The time limit for a trial. The result of the previous one counts for 25 s.
const LIMIT: Duration = Duration::from_secs(22);
/// The pause before a part that takes time is tried again.
const PAUSE: Duration = Duration::from_millis(200);
/// Each request goes to a random server, and a dead one must not go unnoticed.
const REQUESTS_PER_MASTER: usize = 3;

/// Fails with the judgement of a part that does not work, or could not be tried.
type PartResult<T = ()> = Result<T, Evaluation>;

pub(super) struct SmokeTest<'a> {
    context: &'a TestContext<'a>,
    survivors: Vec<&'a Machine>,
    lost: Vec<&'a Machine>,
    /// Quorate's own pod on each survivor.
    pods: BTreeMap<&'a MachineName, Relay>,
    /// The judgement if the time is up now.
    pending: RefCell<Evaluation>,
    /// The parts that this cluster gives no way to try.
    untried: RefCell<BTreeSet<&'static str>>,
}

impl<'a> SmokeTest<'a> {
    pub(super) fn new(
        context: &'a TestContext<'a>,
        survivors: Vec<&'a Machine>,
        lost: Vec<&'a Machine>,
    ) -> Self {
        Self {
            pods: survivors
                .iter()
                .map(|it| (&it.name, Relay::in_observer_pod(context.fleet, &it.name)))
                .collect(),
            context,
            survivors,
            lost,
            pending: RefCell::new(Evaluation::unknown(
                Obstacle::Quorate,
                "a machine did not answer in time",
            )),
            untried: RefCell::default(),
        }
    }

    pub(super) async fn run(self) -> TestOutcome {
        let evaluation = match timeout(LIMIT * slowness(), Box::pin(self.all_parts())).await {
            Ok(result) => result.err().unwrap_or(Evaluation::True),
            Err(_) => self.pending.into_inner(),
        };
        (evaluation, json!({ "untried": self.untried }))
    }

    async fn all_parts(&self) -> PartResult {
        self.ask_api_from_outside().await?;
        self.on_each_node(async |node| self.avoids_lost_machines(node).await)
            .await?;
        self.try_pods().await
    }

    /// Sends requests from pods, and starts a new one.
    async fn try_pods(&self) -> PartResult {
        let Some(observers) = self.observers().await? else {
            self.untried.borrow_mut().insert(
                "new pods and requests from pods, because Quorate cannot use pods of its own",
            );
            return Ok(());
        };
        self.on_each_node(async |node| self.send(node, &Destination::Api, "the API").await)
            .await?;

        let client = self.context.observers.balancer();
        self.pending.replace(
            Evaluation::fails("a new pod is not admitted in time").with(SymptomKind::NotAdmitted),
        );
        let canary = Canary::create(client, &observers, &self.survivors).await?;
        self.repeat(async || canary.is_ready().await).await;
        let service = Destination::Tcp(format!("{}:80", self.host_of(&canary).await?));
        self.pending.replace(
            Evaluation::fails("the Service of a new pod is not reached in time")
                .with(SymptomKind::RequestsFailed),
        );
        self.repeat(async || {
            self.on_each_node(async |node| {
                self.send(node, &service, "the Service of a new pod").await
            })
            .await
        })
        .await;
        canary.delete().await;
        Ok(())
    }

    /// Repeats a part until it works. Only the time limit of the trial ends this otherwise.
    async fn repeat(&self, part: impl AsyncFn() -> PartResult) {
        while let Err(evaluation) = part().await {
            self.pending.replace(evaluation);
            sleep(PAUSE).await;
        }
    }

    async fn on_each_node(&self, part: impl AsyncFn(&Machine) -> PartResult) -> PartResult {
        let results = join_all(self.survivors.iter().map(|it| part(it))).await;
        match Evaluation::all(results.into_iter().filter_map(Result::err)) {
            Evaluation::True => Ok(()),
            other => Err(other),
        }
    }

    fn requests(&self) -> usize {
        REQUESTS_PER_MASTER * self.context.cluster.masters().count().max(2)
    }

    /// Reads from etcd through the balancer, each time over a new connection.
    async fn ask_api_from_outside(&self) -> PartResult {
        let each = (0..self.requests()).map(async |_| {
            let client = self.context.access.through_balancer().await;
            let client =
                client.map_err(|error| Unknown::new(Obstacle::Quorate, error.to_string()))?;
            ask(Api::<Service>::namespaced(client, "default").get("kubernetes")).await
        });
        join_all(each)
            .await
            .into_iter()
            .try_for_each(|it| it.map(drop))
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
            self.untried
                .borrow_mut()
                .insert("whether Services avoid a lost machine, because no kube-proxy runs");
        }
        for (address, service) in targets.lines().filter_map(|it| it.split_once(' ')) {
            if let Some(lost) = self.lost.iter().find(|it| self.has_address(it, address)) {
                let name = if service.is_empty() {
                    "a Service"
                } else {
                    service
                };
                let reason = format!(
                    "{} still sends the traffic of {name} to {}",
                    node.name, lost.name
                );
                return Err(Evaluation::fails(reason)
                    .with(SymptomKind::StaleEndpoints)
                    .with(Subject::Service(service.to_owned()))
                    .with(Subject::machine(&node.name))
                    .with(Subject::machine(&lost.name)));
            }
        }
        Ok(())
    }

    /// Whether a machine or one of its pods has an address.
    fn has_address(&self, machine: &Machine, address: &str) -> bool {
        let mut pods = self
            .context
            .history
            .pods
            .values()
            .filter(|it| !it.has_ended());
        machine.ip.to_string() == address
            || pods.any(|it| {
                it.address.as_deref() == Some(address)
                    && it.node.as_deref() == Some(machine.name.as_str())
            })
    }

    /// The DaemonSet of Quorate's own pods. A cluster of somebody else may not let them start.
    async fn observers(&self) -> PartResult<Option<DaemonSet>> {
        let disposable = self.context.cluster.disposable;
        let namespace = if disposable { "kube-system" } else { NAMESPACE };
        let api = Api::namespaced(self.context.observers.balancer().clone(), namespace);
        match ask(api.get_opt("quorate-observer")).await? {
            None if disposable => Err(Evaluation::unknown(
                Obstacle::Quorate,
                "the DaemonSet quorate-observer was deleted",
            )),
            found => Ok(found),
        }
    }

    /// The name of the Service, or its address if the cluster has no DNS.
    async fn host_of(&self, canary: &Canary) -> PartResult<String> {
        let services = Api::<Service>::all(self.context.observers.balancer().clone());
        let dns = ListParams::default().labels("k8s-app=kube-dns");
        if ask(services.list_metadata(&dns)).await?.items.is_empty() {
            self.untried
                .borrow_mut()
                .insert("the names of Services, because no Service has the label k8s-app=kube-dns");
            return Ok(canary.address.clone());
        }
        Ok(format!("{}.{NAMESPACE}.svc", canary.name))
    }

    /// Sends requests from the pod on a node. `what` is their destination in words.
    async fn send(&self, node: &Machine, to: &Destination, what: &str) -> PartResult {
        let node = &node.name;
        let errors = failures(
            &self.pods[node],
            to.clone(),
            self.requests(),
            ANSWER_TIMEOUT,
        )
        .await?;
        // On somebody else's cluster, the new pod has no server. Its refusal shows that it was reached.
        let may_refuse = *to != Destination::Api && !self.context.cluster.disposable;
        match errors.iter().find(|it| !(may_refuse && it.is_refusal())) {
            Some(error) => Err(Evaluation::fails(format!(
                "a pod on {node} does not reach {what}: {error}"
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
        let script = script.label(format!("reading the rules of Services on {}", node.name));
        Ok(script.run_async(self.context.cancel).await?.stdout)
    }
}
