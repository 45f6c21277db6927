//! A new pod with a new Service. They need admission, the scheduler, a kubelet, the network plugin and
//! the controllers.

use std::time::Duration;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Endpoints, Node, Pod, Service};
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use kube::{Client, ResourceExt};
use quorate_model::slowness::slowness;
use quorate_model::{Evaluation, Machine, Obstacle, Subject, SymptomKind};
use quorate_observers::probe::{self, ANSWER_TIMEOUT, CANARY, NAMESPACE, within};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::check::reach::PORT;

/// The API waits 10 s for a webhook, and only then names it.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(12);

/// The pod and its Service. They are deleted when this is dropped.
pub(super) struct Canary {
    client: Client,
    /// The name of both.
    pub(super) name: String,
    /// The cluster IP of the Service.
    pub(super) address: String,
    is_deleted: bool,
}

impl Canary {
    /// Creates a pod like those of the `observers`, which the scheduler may put on any of the `machines`.
    pub(super) async fn create(
        client: &Client,
        observers: &DaemonSet,
        machines: &[&Machine],
    ) -> Result<Self, Evaluation> {
        let all = ListParams::default();
        let mut nodes = ask(Api::<Node>::all(client.clone()).list(&all))
            .await?
            .items;
        nodes.retain(|node| {
            machines
                .iter()
                .any(|it| it.name.as_str() == probe::machine(&node.name_any()))
        });
        let name = format!("{CANARY}-{:x}", jiff::Timestamp::now().as_microsecond());
        // From here on, the pod may exist even if its request fails.
        let mut canary = Self {
            client: client.clone(),
            name,
            address: String::new(),
            is_deleted: false,
        };
        let name = &canary.name;

        let pod = typed(pod(name, observers, &nodes))?;
        let post = PostParams::default();
        let pod = ask_within(
            ADMISSION_TIMEOUT,
            SymptomKind::NotAdmitted,
            "a new pod is not admitted",
            canary.pods().create(&post, &pod),
        )
        .await?;
        let service: Service = typed(json!({
            "metadata": {
                "name": name,
                "ownerReferences": [{ "apiVersion": "v1", "kind": "Pod", "name": name, "uid": pod.uid() }],
            },
            "spec": { "selector": { CANARY: name }, "ports": [{ "port": 80, "targetPort": PORT }] },
        }))?;
        let services = Api::namespaced(client.clone(), NAMESPACE);
        let service = ask_within(
            ADMISSION_TIMEOUT,
            SymptomKind::NotAdmitted,
            "a new Service is not admitted",
            services.create(&post, &service),
        )
        .await?;
        canary.address = service
            .spec
            .and_then(|it| it.cluster_ip)
            .unwrap_or_default();
        Ok(canary)
    }

    /// Fails until the pod runs, and its Service has it as an endpoint.
    pub(super) async fn is_ready(&self) -> Result<(), Evaluation> {
        let pod = json!(ask(self.pods().get(&self.name)).await?);
        let why = |reason: &Value| {
            reason
                .as_str()
                .map(|it| format!(": {it}"))
                .unwrap_or_default()
        };
        let status = &pod["status"];
        let Some(node) = pod["spec"]["nodeName"].as_str() else {
            return Err(Evaluation::fails(format!(
                "a new pod is not scheduled{}",
                why(&status["conditions"][0]["message"])
            ))
            .with(SymptomKind::NotScheduled));
        };
        if status["phase"] != "Running" {
            let why = why(&status["containerStatuses"][0]["state"]["waiting"]["reason"]);
            return Err(
                Evaluation::fails(format!("a new pod does not start on {node}{why}"))
                    .with(SymptomKind::PodsNotReady)
                    .with(Subject::machine(node)),
            );
        }
        let endpoints = Api::<Endpoints>::namespaced(self.client.clone(), NAMESPACE);
        let endpoints = json!(ask(endpoints.get_opt(&self.name)).await?);
        if endpoints["subsets"][0]["addresses"][0].is_null() {
            return Err(
                Evaluation::fails("the controllers do not add a new pod to its Service")
                    .with(SymptomKind::ControllersStalled),
            );
        }
        Ok(())
    }

    pub(super) async fn delete(mut self) {
        self.is_deleted = delete(self.pods(), self.name.clone()).await;
    }

    fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }
}

impl Drop for Canary {
    /// A trial is dropped when its step ends. If this fails too, the pod goes with the rest of the run.
    fn drop(&mut self) {
        if !self.is_deleted {
            tokio::spawn(delete(self.pods(), self.name.clone()));
        }
    }
}

/// Deletes the pod at once, so that it is never in the way of the next step. The Service follows it.
async fn delete(pods: Api<Pod>, name: String) -> bool {
    within(
        ANSWER_TIMEOUT,
        "answer",
        pods.delete(&name, &DeleteParams::default().grace_period(0)),
    )
    .await
    .is_ok()
}

fn pod(name: &str, observers: &DaemonSet, nodes: &[Node]) -> Value {
    let observer = &json!(observers.spec)["template"]["spec"]["containers"][0];
    // Taints that reserve a node do not count, but those that Kubernetes sets for its troubles do.
    let taints = nodes
        .iter()
        .filter_map(|it| it.spec.as_ref()?.taints.as_ref())
        .flatten();
    let tolerations = taints
        .filter(|it| !it.key.starts_with("node.kubernetes.io/"))
        .map(|it| json!({ "key": it.key, "operator": "Exists" }));
    let terms = nodes.iter().map(|it| json!({ "matchFields": [{ "key": "metadata.name", "operator": "In", "values": [it.name_any()] }] }));
    json!({
        "metadata": { "name": name, "labels": { CANARY: name } },
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            "tolerations": Vec::from_iter(tolerations),
            "affinity": { "nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": Vec::from_iter(terms) },
            } },
            "containers": [{
                "name": "canary",
                "image": observer["image"],
                "imagePullPolicy": "IfNotPresent",
                // The cluster may enforce the Pod Security Standard `restricted`.
                "securityContext": {
                    "runAsNonRoot": true,
                    "runAsUser": 65535,
                    "allowPrivilegeEscalation": false,
                    "capabilities": { "drop": ["ALL"] },
                    "seccompProfile": { "type": "RuntimeDefault" },
                },
            }],
        },
    })
}

fn typed<K: DeserializeOwned>(manifest: Value) -> Result<K, Evaluation> {
    serde_json::from_value(manifest)
        .map_err(|error| Evaluation::unknown(Obstacle::Quorate, error.to_string()))
}

/// Sends a request that a working cluster answers.
pub(super) async fn ask<T>(
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Evaluation> {
    ask_within(
        ANSWER_TIMEOUT,
        SymptomKind::ApiUnavailable,
        "a request to the API failed",
        request,
    )
    .await
}

async fn ask_within<T>(
    limit: Duration,
    symptom: SymptomKind,
    problem: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Evaluation> {
    let answer = within(limit * slowness(), "answer", async {
        match request.await {
            Err(kube::Error::Api(status)) => Ok(Err(Evaluation::fails(format!(
                "{problem}: {}",
                status.message
            ))
            .with(symptom)
            .with(Subject::Mention(status.message.clone())))),
            other => other.map(Ok),
        }
    });
    answer.await.map_err(|error| match error.obstacle() {
        Obstacle::Cluster => Evaluation::fails(format!("{problem}: {error}")).with(symptom),
        obstacle => Evaluation::unknown(obstacle, error.to_string()),
    })?
}
