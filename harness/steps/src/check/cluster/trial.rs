//! Tries once what users of a cluster do.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::{Namespace, Service};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Resource};
use quorate_model::problem::Error;
use quorate_model::slowness::slowness;
use quorate_model::{Destination, Doubt, Judgement, Machine, MachineName, Obstacle};
use quorate_observe::Relay;
use quorate_observe::probe::{ANSWER_TIMEOUT, NAMESPACE, failures, watch};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::canary::{Canary, ask};
use crate::check::definition::{TestContext, Tested};

/// A script that prints `ADDRESS SERVICE` for each place to which a node sends the traffic of a Service.
pub const SERVICE_TARGETS: &str = include_str!("service-targets.sh");

/// The time limit for a trial. The result of the previous one counts for 25 s.
const LIMIT: Duration = Duration::from_secs(22);
/// The pause before a part that takes time is tried again.
const PAUSE: Duration = Duration::from_millis(200);
/// Each request goes to a random server, and a dead one must not go unnoticed.
const REQUESTS_PER_MASTER: usize = 3;

/// Fails with the judgement of a part that does not work, or could not be tried.
type PartResult<T = ()> = Result<T, Judgement>;

pub(super) struct Trial<'a> {
    context: &'a TestContext<'a>,
    survivors: Vec<&'a Machine>,
    lost: Vec<&'a Machine>,
    /// The applications that may lack a pod, each with the number of pods that it has.
    in_doubt: BTreeMap<&'a str, usize>,
    /// Quorate's own pod on each survivor.
    pods: BTreeMap<&'a MachineName, Relay>,
    /// The judgement if the time is up now.
    pending: RefCell<Judgement>,
    /// The parts that this cluster gives no way to try.
    untried: RefCell<BTreeSet<&'static str>>,
}

impl<'a> Trial<'a> {
    pub(super) fn new(
        context: &'a TestContext<'a>,
        survivors: Vec<&'a Machine>,
        lost: Vec<&'a Machine>,
        in_doubt: BTreeMap<&'a str, usize>,
    ) -> Self {
        Self {
            pods: survivors
                .iter()
                .map(|it| (&it.name, Relay::in_observer_pod(context.fleet, &it.name)))
                .collect(),
            context,
            survivors,
            lost,
            in_doubt,
            pending: RefCell::new(Judgement::unknown(
                Obstacle::Quorate,
                "a machine did not answer in time",
            )),
            untried: RefCell::default(),
        }
    }

    pub(super) async fn run(self) -> Tested {
        let judgement = match timeout(LIMIT * slowness(), Box::pin(self.all_parts())).await {
            Ok(result) => result.err().unwrap_or(Judgement::True),
            Err(_) => self.pending.into_inner(),
        };
        (judgement, json!({ "untried": self.untried }))
    }

    async fn all_parts(&self) -> PartResult {
        // This must be as old as the history. It is reported last, because it needs all other parts.
        let has_all_pods = self.has_all_pods().await;
        self.ask_api_from_outside().await?;
        self.on_each_node(async |node| self.avoids_lost_machines(node).await)
            .await?;
        self.try_pods().await?;
        has_all_pods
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
        self.pending.replace(Judgement::False(
            "a new pod is not admitted in time".to_owned(),
        ));
        let canary = Canary::create(client, &observers, &self.survivors).await?;
        self.repeat(async || canary.is_ready().await).await;
        let service = Destination::Tcp(format!("{}:80", self.host_of(&canary).await?));
        self.pending.replace(Judgement::False(
            "the Service of a new pod is not reached in time".to_owned(),
        ));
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

    /// Fails if an application has lost a pod without being scaled down.
    async fn has_all_pods(&self) -> PartResult {
        if self.in_doubt.is_empty() {
            return Ok(());
        }
        // A namespace deletes its pods before their controllers.
        let namespaces = Api::<Namespace>::all(self.context.observers.balancer().clone());
        let terminating = ListParams::default().fields("status.phase=Terminating");
        let closing = ask("a request to the API failed", namespaces.list(&terminating)).await?;
        let closing = Vec::from_iter(closing.iter().map(ResourceExt::name_any));
        let (deployments, replica_sets, stateful_sets, daemon_sets) = tokio::try_join!(
            self.wanted_pods::<Deployment>(&closing),
            self.wanted_pods::<ReplicaSet>(&closing),
            self.wanted_pods::<StatefulSet>(&closing),
            self.wanted_pods::<DaemonSet>(&closing),
        )?;
        for (owner, wanted) in [deployments, replica_sets, stateful_sets, daemon_sets].concat() {
            if self.in_doubt.get(&*owner).is_some_and(|has| *has < wanted) {
                return Err(Judgement::False(format!(
                    "{owner} has lost a pod that has not been replaced"
                )));
            }
        }
        Ok(())
    }

    /// How many pods each application of a kind wants, unless it or its namespace is being deleted.
    /// The history may learn of a deleted pod before it learns of the scaling, so this asks the API.
    async fn wanted_pods<K>(&self, closing: &[String]) -> PartResult<Vec<(String, usize)>>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned,
    {
        let api = Api::<K>::all(self.context.observers.balancer().clone());
        let all = ListParams::default();
        let found = ask("a request to the API failed", api.list(&all)).await?;
        let staying = found.iter().filter(|it| {
            it.meta().deletion_timestamp.is_none()
                && !closing.contains(&it.namespace().unwrap_or_default())
        });
        let each = staying.filter_map(|it| {
            let name = watch::key(it);
            let object = json!(it);
            let count = |part: &str, field: &str| Some(object[part][field].as_u64()? as usize);
            match K::kind(&()).to_lowercase().as_str() {
                "daemonset" => {
                    let desired = count("status", "desiredNumberScheduled")?;
                    // That leaves out the nodes that are NotReady, although their pods are excused.
                    let misplaced = count("status", "numberMisscheduled")?;
                    let is_short = count("status", "currentNumberScheduled")? < desired;
                    Some((name, desired + if is_short { misplaced } else { 0 }))
                }
                kind => Some((format!("{kind}/{name}"), count("spec", "replicas")?)),
            }
        });
        Ok(each.collect())
    }

    /// Repeats a part until it works. Only the time limit of the trial ends this otherwise.
    async fn repeat(&self, part: impl AsyncFn() -> PartResult) {
        while let Err(judgement) = part().await {
            self.pending.replace(judgement);
            sleep(PAUSE).await;
        }
    }

    async fn on_each_node(&self, part: impl AsyncFn(&Machine) -> PartResult) -> PartResult {
        let results = join_all(self.survivors.iter().map(|it| part(it))).await;
        match Judgement::all(results.into_iter().filter_map(Result::err)) {
            Judgement::True => Ok(()),
            other => Err(other),
        }
    }

    fn requests(&self) -> usize {
        REQUESTS_PER_MASTER * self.context.topology.masters().count().max(2)
    }

    /// Reads from etcd through the balancer, each time over a new connection.
    async fn ask_api_from_outside(&self) -> PartResult {
        let each = (0..self.requests()).map(async |_| {
            let client = self.context.access.through_balancer().await;
            let client =
                client.map_err(|error| Doubt::new(Obstacle::Quorate, error.to_string()))?;
            ask(
                "a request to the API failed",
                Api::<Service>::namespaced(client, "default").get("kubernetes"),
            )
            .await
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
            .map_err(|error| Doubt::new(Obstacle::Quorate, error.to_string()))?;
        if targets.trim().is_empty() {
            self.untried
                .borrow_mut()
                .insert("whether Services avoid a lost machine, because no kube-proxy runs");
        }
        for (address, service) in targets.lines().filter_map(|it| it.split_once(' ')) {
            if let Some(lost) = self.lost.iter().find(|it| self.has_address(it, address)) {
                let service = if service.is_empty() {
                    "a Service"
                } else {
                    service
                };
                return Err(Judgement::False(format!(
                    "{} still sends the traffic of {service} to {}",
                    node.name, lost.name
                )));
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
        let is_built = self.context.fleet.is_built();
        let namespace = if is_built { "kube-system" } else { NAMESPACE };
        let api = Api::namespaced(self.context.observers.balancer().clone(), namespace);
        match ask(
            "a request to the API failed",
            api.get_opt("quorate-observer"),
        )
        .await?
        {
            None if is_built => Err(Judgement::unknown(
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
        if ask("a request to the API failed", services.list_metadata(&dns))
            .await?
            .items
            .is_empty()
        {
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
        let may_refuse = *to != Destination::Api && !self.context.fleet.is_built();
        match errors.iter().find(|it| !(may_refuse && it.is_refusal())) {
            Some(error) => Err(Judgement::False(format!(
                "a pod on {node} does not reach {what}: {error}"
            ))),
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
