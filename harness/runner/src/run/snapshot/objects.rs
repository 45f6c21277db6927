//! The part of a snapshot that comes from the API.

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Endpoints, Node, Pod, Service};
use kube::ResourceExt;
use quorate_model::event::FileRole;
use quorate_model::secret;
use quorate_model::snapshot::{PodSnapshot, ServiceSnapshot, Snapshot};
use quorate_observe::probe::{self, watch};
use serde_json::{Map, Value, json};

use crate::run::evidence::visible_namespaces;
use crate::run::testbed::Testbed;

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// Also saves the objects for people to read, in this file of the run's folder.
pub(super) async fn read(testbed: &Testbed, file: &str) -> Snapshot {
    let (pods, services, endpoints, nodes, leases, mutating, validating, kube_proxy) = tokio::join!(
        testbed.list::<Pod>("status.phase!=Succeeded,status.phase!=Failed"),
        testbed.list::<Service>(""),
        testbed.list::<Endpoints>(""),
        testbed.list::<Node>(""),
        testbed.list::<Lease>(""),
        testbed.list::<MutatingWebhookConfiguration>(""),
        testbed.list::<ValidatingWebhookConfiguration>(""),
        testbed.list::<ConfigMap>("metadata.namespace=kube-system,metadata.name=kube-proxy"),
    );
    let pods = pods.unwrap_or_default();
    let services = services.unwrap_or_default();
    let endpoints = endpoints.unwrap_or_default();
    save(
        testbed,
        file,
        &json!([nodes, leases, pods, services, endpoints]),
    );

    let configurations = json!([mutating, validating]);
    let webhooks = items(&configurations)
        .flat_map(items)
        .flat_map(|it| items(&it["webhooks"]));
    let webhooks = webhooks
        .filter(|it| it["failurePolicy"] == "Fail")
        .map(|it| {
            let service = &it["clientConfig"]["service"];
            (
                text(&it["name"]),
                format!("{}/{}", text(&service["namespace"]), text(&service["name"])),
            )
        });
    let kubeconfig = text(&json!(kube_proxy)[0]["data"]["kubeconfig.conf"]);
    Snapshot {
        kube_proxy_server: kubeconfig
            .lines()
            .find_map(|it| it.trim().strip_prefix("server: "))
            .map(str::to_owned),
        pods: pods.iter().map(|it| pod(it, &services)).collect(),
        services: services.iter().map(|it| service(it, &endpoints)).collect(),
        webhooks: webhooks.collect(),
        ..Snapshot::default()
    }
}

/// Writes lists of objects to a file, without other people's namespaces and without secrets.
fn save(testbed: &Testbed, file: &str, lists: &Value) {
    let visible = visible_namespaces(testbed);
    let is_visible = |it: &&Value| {
        it["metadata"]["namespace"]
            .as_str()
            .is_none_or(|it| visible.contains("*") || visible.contains(it))
    };
    let mut objects = Value::from_iter(items(lists).flat_map(items).filter(is_visible).cloned());
    remove_free_text(&mut objects);
    match std::fs::write(
        testbed.folder.path().join(file),
        secret::mask_output(&format!("{objects:#}\n")),
    ) {
        Ok(()) => testbed.recorder.log_file(file, FileRole::Log, None),
        Err(error) => tracing::debug!(%error, "the objects were not saved"),
    }
}

/// These fields may have secrets under any name.
fn remove_free_text(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_free_text),
        Value::Object(fields) => {
            fields.retain(|key, _| {
                ![
                    "annotations",
                    "args",
                    "command",
                    "env",
                    "httpHeaders",
                    "managedFields",
                ]
                .contains(&key.as_str())
            });
            fields.values_mut().for_each(remove_free_text);
        }
        _ => {}
    }
}

fn pod(pod: &Pod, services: &[Service]) -> PodSnapshot {
    let spec = json!(pod.spec);
    let status = json!(pod.status);
    let condition = |name: &str| {
        items(&status["conditions"])
            .find(|it| it["type"] == name)
            .unwrap_or(&Value::Null)
    };
    let containers =
        items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
    let waiting = containers
        .filter_map(|it| it["state"].get("waiting"))
        .find(|it| it["reason"] != "PodInitializing");
    let waiting = waiting.map(|it| {
        format!("{} {}", text(&it["reason"]), text(&it["message"]))
            .trim()
            .to_owned()
    });
    // The scheduler goes on to explain why it evicts no other pod.
    let unscheduled = condition("PodScheduled")["message"]
        .as_str()
        .and_then(|it| it.split(". ").next());
    let placement = ["nodeSelector", "affinity", "topologySpreadConstraints"].into_iter();
    let placement =
        Map::from_iter(placement.filter_map(|it| Some((it.to_owned(), spec.get(it)?.clone()))));
    PodSnapshot {
        name: watch::key(pod),
        uid: pod.uid().unwrap_or_default(),
        owner: watch::owner(pod).unwrap_or_default(),
        node: probe::machine(&text(&spec["nodeName"])),
        address: text(&status["podIP"]),
        ready: condition("Ready")["status"] == "True",
        terminating: pod.metadata.deletion_timestamp.is_some(),
        toleration_seconds: items(&spec["tolerations"])
            .find(tolerates_lost_node)
            .map_or(Some(0), |it| it["tolerationSeconds"].as_i64()),
        placement: (unscheduled.is_some() && !placement.is_empty())
            .then(|| Value::from(placement).to_string()),
        trouble: unscheduled.map(str::to_owned).or(waiting),
        services: services
            .iter()
            .filter(|it| selects(it, pod))
            .map(full_name)
            .collect(),
    }
}

fn tolerates_lost_node(toleration: &&Value) -> bool {
    ["", UNREACHABLE].contains(&&*text(&toleration["key"]))
        && ["", "NoExecute"].contains(&&*text(&toleration["effect"]))
}

fn selects(service: &Service, pod: &Pod) -> bool {
    let selector = service.spec.as_ref().and_then(|it| it.selector.as_ref());
    service.metadata.namespace == pod.metadata.namespace
        && selector.is_some_and(|it| {
            it.iter()
                .all(|(label, value)| pod.labels().get(label) == Some(value))
        })
}

fn service(service: &Service, endpoints: &[Endpoints]) -> ServiceSnapshot {
    let name = full_name(service);
    let spec = service.spec.clone().unwrap_or_default();
    let subsets = endpoints
        .iter()
        .filter(|it| full_name(*it) == name)
        .flat_map(|it| it.subsets.iter().flatten());
    ServiceSnapshot {
        endpoints: subsets
            .flat_map(|it| it.addresses.iter().flatten())
            .map(|it| it.ip.clone())
            .collect(),
        address: spec
            .cluster_ip
            .filter(|it| it != "None")
            .unwrap_or_default(),
        node_ports: spec
            .ports
            .iter()
            .flatten()
            .filter_map(|it| it.node_port?.try_into().ok())
            .collect(),
        has_selector: spec.selector.is_some(),
        publishes_not_ready: spec.publish_not_ready_addresses == Some(true),
        name,
    }
}

fn full_name(object: &impl ResourceExt) -> String {
    format!(
        "{}/{}",
        object.namespace().unwrap_or_default(),
        object.name_any()
    )
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
