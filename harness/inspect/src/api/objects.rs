//! The part of a snapshot that comes from the API.

use std::collections::BTreeSet;

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Endpoints, Node, PersistentVolume, Pod, Service};
use kube::ResourceExt;
use quorate_model::snapshot::{NodeConstraint, PodSnapshot, ServiceSnapshot, Snapshot};
use quorate_observers::probe::{self, watch};
use serde_json::{Map, Value, json};

use super::ApiServers;

const HOSTNAME: &str = "kubernetes.io/hostname";
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// Also returns the objects for people to read.
pub(crate) async fn read(api: &ApiServers, visible: &BTreeSet<&str>) -> (Snapshot, Value) {
    let (pods, services, volumes, endpoints, nodes, leases, mutating, validating, kube_proxy) = tokio::join!(
        api.list::<Pod>("status.phase!=Succeeded,status.phase!=Failed"),
        api.list::<Service>(""),
        api.list::<PersistentVolume>(""),
        api.list::<Endpoints>(""),
        api.list::<Node>(""),
        api.list::<Lease>(""),
        api.list::<MutatingWebhookConfiguration>(""),
        api.list::<ValidatingWebhookConfiguration>(""),
        api.list::<ConfigMap>("metadata.namespace=kube-system,metadata.name=kube-proxy"),
    );
    let pods = pods.unwrap_or_default();
    let services = services.unwrap_or_default();
    let endpoints = endpoints.unwrap_or_default();
    let lists = json!([nodes.ok(), leases.ok(), pods, services, endpoints]);

    let configurations = json!([mutating.ok(), validating.ok()]);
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
    let local_claims = local_claims(&json!(volumes.ok()));
    let kubeconfig = text(&json!(kube_proxy.ok())[0]["data"]["kubeconfig.conf"]);
    let snapshot = Snapshot {
        kube_proxy_server: kubeconfig
            .lines()
            .find_map(|it| it.trim().strip_prefix("server: "))
            .map(str::to_owned),
        pods: pods
            .iter()
            .map(|it| PodSnapshot {
                tie: tie(it, &local_claims),
                ..pod(
                    it,
                    &services,
                    is_visible(visible, it.metadata.namespace.as_deref()),
                )
            })
            .collect(),
        services: services.iter().map(|it| service(it, &endpoints)).collect(),
        webhooks: webhooks.collect(),
        ..Snapshot::default()
    };
    (snapshot, readable(visible, &lists))
}

fn is_visible(visible: &BTreeSet<&str>, namespace: Option<&str>) -> bool {
    namespace.is_none_or(|it| visible.contains("*") || visible.contains(it))
}

/// Joins lists of objects, without other people's namespaces and without secrets.
fn readable(visible: &BTreeSet<&str>, lists: &Value) -> Value {
    let objects = items(lists)
        .flat_map(items)
        .filter(|it| is_visible(visible, it["metadata"]["namespace"].as_str()));
    let mut objects = Value::from_iter(objects.cloned());
    remove_free_text(&mut objects);
    objects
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

/// The settings and messages of a pod are kept only if its namespace `is_visible`.
fn pod(pod: &Pod, services: &[Service], is_visible: bool) -> PodSnapshot {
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
    let waiting = waiting.map(|it| match it["message"].as_str().filter(|_| is_visible) {
        Some(message) => format!("{} {message}", text(&it["reason"])),
        None => text(&it["reason"]),
    });
    // The scheduler goes on to explain why it evicts no other pod.
    let unscheduled = condition("PodScheduled")[if is_visible { "message" } else { "reason" }]
        .as_str()
        .and_then(|it| it.split(". ").next());
    let placement = ["nodeSelector", "affinity", "topologySpreadConstraints"].into_iter();
    let placement =
        Map::from_iter(placement.filter_map(|it| Some((it.to_owned(), spec.get(it)?.clone()))));
    PodSnapshot {
        name: watch::key(pod),
        uid: pod.uid().unwrap_or_default(),
        owner: watch::application(pod).unwrap_or_default(),
        node: probe::machine(&text(&spec["nodeName"])),
        address: text(&status["podIP"]),
        ready: condition("Ready")["status"] == "True",
        terminating: pod.metadata.deletion_timestamp.is_some(),
        toleration_seconds: items(&spec["tolerations"])
            .find(tolerates_lost_node)
            .map_or(Some(0), |it| it["tolerationSeconds"].as_i64()),
        placement: (is_visible && unscheduled.is_some() && !placement.is_empty())
            .then(|| Value::from(placement).to_string()),
        trouble: unscheduled.map(str::to_owned).or(waiting),
        tie: None,
        services: services
            .iter()
            .filter(|it| selects(it, pod))
            .map(full_name)
            .collect(),
    }
}

/// The claims whose volumes exist on only one node, as `NAMESPACE/NAME`.
fn local_claims(volumes: &Value) -> Vec<String> {
    let specs = items(volumes).map(|it| &it["spec"]);
    specs
        .filter(|it| selects_one_node(&it["nodeAffinity"]["required"]))
        .map(|it| &it["claimRef"])
        .map(|it| format!("{}/{}", text(&it["namespace"]), text(&it["name"])))
        .collect()
}

fn tie(pod: &Pod, local_claims: &[String]) -> Option<NodeConstraint> {
    let spec = json!(pod.spec);
    let namespace = pod.namespace().unwrap_or_default();
    let claim = items(&spec["volumes"])
        .map(|it| text(&it["persistentVolumeClaim"]["claimName"]))
        .find(|it| local_claims.contains(&format!("{namespace}/{it}")));
    let required =
        &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    if let Some(claim) = claim {
        Some(NodeConstraint::Claim(claim))
    } else if spec["nodeSelector"].get(HOSTNAME).is_some() {
        Some(NodeConstraint::Field("nodeSelector".to_owned()))
    } else {
        selects_one_node(required).then(|| NodeConstraint::Field("nodeAffinity".to_owned()))
    }
}

fn selects_one_node(selector: &Value) -> bool {
    let names_one = |it: &Value| {
        it["key"] == HOSTNAME && it["operator"] == "In" && items(&it["values"]).count() == 1
    };
    let terms = Vec::from_iter(items(&selector["nodeSelectorTerms"]));
    matches!(terms[..], [term] if items(&term["matchExpressions"]).any(names_one))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_tied_to_a_node_only_if_no_other_one_will_do() {
        let on = |nodes: &[&str]| {
            let expression = json!({ "key": HOSTNAME, "operator": "In", "values": nodes });
            json!({ "nodeSelectorTerms": [{ "matchExpressions": [expression] }] })
        };
        let volume = |claim, nodes| {
            let claim = json!({ "namespace": "shop", "name": claim });
            json!({ "spec": { "claimRef": claim, "nodeAffinity": { "required": on(nodes) } } })
        };
        let local = local_claims(&json!([
            volume("local", &["a"]),
            volume("shared", &["a", "b"])
        ]));
        let mounts =
            |claim| json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": claim } }] });
        let requires = |nodes| json!({ "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": on(nodes) } } });
        let field = |name: &str| Some(NodeConstraint::Field(name.to_owned()));
        for (spec, expected) in [
            (
                mounts("local"),
                Some(NodeConstraint::Claim("local".to_owned())),
            ),
            (mounts("shared"), None),
            (
                json!({ "nodeSelector": { HOSTNAME: "a" } }),
                field("nodeSelector"),
            ),
            (json!({ "nodeSelector": { "disk": "ssd" } }), None),
            (requires(&["a"]), field("nodeAffinity")),
            (requires(&["a", "b"]), None),
        ] {
            let object = json!({ "metadata": { "namespace": "shop" }, "spec": spec });
            assert_eq!(
                tie(&serde_json::from_value(object).unwrap(), &local),
                expected,
                "{spec}"
            );
        }
    }

    #[test]
    fn settings_and_messages_of_other_peoples_pods_are_left_out() {
        for status in [
            json!({ "conditions": [
                { "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no private volume" },
            ] }),
            json!({ "containerStatuses": [
                { "state": { "waiting": { "reason": "ErrImagePull", "message": "no private image" } } },
            ] }),
        ] {
            let spec = json!({ "containers": [], "nodeSelector": { "team": "private" } });
            let object = serde_json::from_value(json!({ "spec": spec, "status": status })).unwrap();
            for is_visible in [true, false] {
                let snapshot = pod(&object, &[], is_visible);
                assert!(snapshot.trouble.is_some());
                assert_eq!(format!("{snapshot:?}").contains("private"), is_visible);
            }
        }
    }
}
