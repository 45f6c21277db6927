//! The canary: a short-lived pod and Service that the smoke test creates to exercise admission, the
//! scheduler, a kubelet, the network plugin and the controllers.

use std::time::Duration;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Endpoints, Node, Pod, Service};
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use kube::{Client, ResourceExt};
use quorate_model::{Evaluation, Machine, NodeMapping, NodeName, Obstacle, Subject, SymptomKind};
use quorate_observers::probe::{ANSWER_TIMEOUT, CANARY, NAMESPACE, answer_within};
use quorate_remote::access::decode_object;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::check::reach::PORT;

/// Longer than the default webhook timeout of 10 s, so that the API's error names the webhook.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(12);

/// The canary pod and its Service. Both are deleted on drop.
pub(super) struct Canary {
    client: Client,
    /// The name of both the pod and the Service.
    pub(super) name: String,
    /// The cluster IP of the Service.
    pub(super) address: String,
    is_deleted: bool,
}

impl Canary {
    /// Creates the canary with the image of the `observers` DaemonSet. The pod can be scheduled on
    /// any of `machines`.
    pub(super) async fn create(
        client: &Client,
        observers: &DaemonSet,
        machines: &[&Machine],
        mapping: &NodeMapping,
    ) -> Result<Self, Evaluation> {
        let all = ListParams::default();
        let mut nodes = call_api(Api::<Node>::all(client.clone()).list(&all))
            .await?
            .items;
        nodes.retain(|node| {
            let name = mapping.machine_of(NodeName(&node.name_any()));
            machines.iter().any(|machine| machine.name == name)
        });
        let name = format!("{CANARY}-{:x}", jiff::Timestamp::now().as_microsecond());
        // Construct the guard first, because the pod may be created even if the request fails.
        let mut canary = Self {
            client: client.clone(),
            name,
            address: String::new(),
            is_deleted: false,
        };
        let name = &canary.name;

        let pod = deserialize_manifest(&pod(name, observers, &nodes))?;
        let post = PostParams::default();
        let pod = call_api_within(
            ADMISSION_TIMEOUT,
            SymptomKind::NotAdmitted,
            "a new pod was not admitted",
            canary.pods().create(&post, &pod),
        )
        .await?;
        let service: Service = deserialize_manifest(&json!({
            "metadata": {
                "name": name,
                "ownerReferences": [{ "apiVersion": "v1", "kind": "Pod", "name": name, "uid": pod.uid() }],
            },
            "spec": { "selector": { CANARY: name }, "ports": [{ "port": 80, "targetPort": PORT }] },
        }))?;
        let services = Api::namespaced(client.clone(), NAMESPACE);
        let service = call_api_within(
            ADMISSION_TIMEOUT,
            SymptomKind::NotAdmitted,
            "a new Service was not admitted",
            services.create(&post, &service),
        )
        .await?;
        canary.address = service
            .spec
            .and_then(|spec| spec.cluster_ip)
            .unwrap_or_default();
        Ok(canary)
    }

    /// Succeeds once the pod is running and is an endpoint of its Service.
    pub(super) async fn is_ready(&self, mapping: &NodeMapping) -> Result<(), Evaluation> {
        let pod = json!(call_api(self.pods().get(&self.name)).await?);
        let why = |reason: &Value| {
            reason
                .as_str()
                .map_or_default(|reason| format!(": {reason}"))
        };
        let status = &pod["status"];
        let Some(node) = pod["spec"]["nodeName"].as_str() else {
            return Err(Evaluation::fails(format!(
                "a new pod has not been scheduled{}",
                why(&status["conditions"][0]["message"])
            ))
            .with(SymptomKind::NotScheduled));
        };
        if status["phase"] != "Running" {
            let why = why(&status["containerStatuses"][0]["state"]["waiting"]["reason"]);
            let machine = mapping.machine_of(NodeName(node));
            return Err(
                Evaluation::fails(format!("a new pod has not started on {machine}{why}"))
                    .with(SymptomKind::PodsNotReady)
                    .with(Subject::Machine(machine)),
            );
        }
        let endpoints = Api::<Endpoints>::namespaced(self.client.clone(), NAMESPACE);
        let endpoints = json!(call_api(endpoints.get_opt(&self.name)).await?);
        if endpoints["subsets"][0]["addresses"][0].is_null() {
            return Err(Evaluation::fails(
                "a new pod has not been added to the endpoints of its Service",
            )
            .with(SymptomKind::ControllersStalled));
        }
        Ok(())
    }

    pub(super) async fn pod_address(&self) -> Result<String, Evaluation> {
        let status = call_api(self.pods().get(&self.name)).await?.status;
        Ok(status.and_then(|status| status.pod_ip).unwrap_or_default())
    }

    pub(super) async fn delete(mut self) {
        self.is_deleted = delete(self.pods(), self.name.clone()).await;
    }

    fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }
}

impl Drop for Canary {
    /// Cleans up if the smoke test ends early. If this deletion fails too, the pod is removed at
    /// the end of the run.
    fn drop(&mut self) {
        if !self.is_deleted {
            tokio::spawn(delete(self.pods(), self.name.clone()));
        }
    }
}

/// Deletes the pod without a grace period, so that it cannot interfere with the next step. The
/// Service is garbage-collected through its owner reference.
async fn delete(pods: Api<Pod>, name: String) -> bool {
    answer_within(
        ANSWER_TIMEOUT,
        pods.delete(&name, &DeleteParams::default().grace_period(0)),
    )
    .await
    .is_ok()
}

fn pod(name: &str, observers: &DaemonSet, nodes: &[Node]) -> Value {
    let observer = &json!(observers.spec)["template"]["spec"]["containers"][0];
    // Tolerate taints that reserve a node, but not those that mark it as unhealthy.
    let taints = nodes
        .iter()
        .filter_map(|node| node.spec.as_ref()?.taints.as_ref())
        .flatten();
    let tolerations = taints
        .filter(|taint| !taint.key.starts_with("node.kubernetes.io/"))
        .map(|taint| json!({ "key": taint.key, "operator": "Exists" }));
    let terms = nodes.iter().map(|node| json!({ "matchFields": [{ "key": "metadata.name", "operator": "In", "values": [node.name_any()] }] }));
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

fn deserialize_manifest<K: DeserializeOwned>(manifest: &Value) -> Result<K, Evaluation> {
    decode_object(manifest)
        .map_err(|error| Evaluation::unknown(Obstacle::Quorate, error.to_string()))
}

/// Awaits an API request. A rejection or timeout is a failure, unless Quorate caused it.
pub(super) async fn call_api<T>(
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Evaluation> {
    call_api_within(
        ANSWER_TIMEOUT,
        SymptomKind::ApiUnavailable,
        "a request to the API failed",
        request,
    )
    .await
}

async fn call_api_within<T>(
    timeout: Duration,
    symptom: SymptomKind,
    problem: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Evaluation> {
    let answer = answer_within(timeout, async {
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
