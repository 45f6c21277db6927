//! Finds obstacles that would prevent a pod from being replaced on another node.
//!
//! This is not a scheduler simulation: resource requests, affinities and topology spread
//! constraints are ignored.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};
use quorate_model::Owner;
use quorate_model::snapshot::{Obstacle, PodSnapshot};
use serde::Deserialize;
use serde_json::{Value, json};

use super::pods::{claims, mounted_claim, toleration};
use super::{Objects, condition, items, text};

/// The default limit on the number of images in a node's status.
const MAX_LISTED_IMAGES: usize = 50;

/// Groups obstacles by pod owner. `snapshots` must have one entry per pod, in the same order.
pub(super) fn by_owner(
    objects: &Objects,
    snapshots: &[PodSnapshot],
) -> BTreeMap<Owner, BTreeSet<Obstacle>> {
    let nodes: Vec<_> = objects.nodes.iter().map(|node| json!(node)).collect();
    let attached_claims = attached_claims(objects, &nodes);
    let mut by_owner: BTreeMap<Owner, BTreeSet<Obstacle>> = BTreeMap::new();
    for (pod, snapshot) in objects.pods.iter().zip(snapshots) {
        let (Some(owner), true) = (&snapshot.owner, snapshot.ready) else {
            continue;
        };
        let spec = json!(pod.spec);
        let others = || {
            let all = nodes.iter();
            all.filter(|node| node["metadata"]["name"] != spec["nodeName"])
        };
        let is_alone = !nodes.is_empty() && !others().any(|node| admits(node, &spec));
        let local_image = never_pulled(&spec)
            .find(|image| !nodes.is_empty() && !others().any(|node| may_have(node, image)));
        let obstacles = [
            is_alone.then_some(Obstacle::NoOtherNode),
            local_image.map(Obstacle::LocalImage),
            mounted_claim(pod, &spec, &attached_claims).map(Obstacle::AttachedVolume),
            own_webhook(objects, pod, &snapshot.services).map(Obstacle::OwnWebhook),
        ];
        for obstacle in obstacles.into_iter().flatten() {
            by_owner.entry(owner.clone()).or_default().insert(obstacle);
        }
    }
    by_owner
}

/// Returns whether a node is ready, schedulable, and fits a pod's `nodeSelector` and tolerations.
fn admits(node: &Value, pod: &Value) -> bool {
    let mut selector = pod["nodeSelector"].as_object().into_iter().flatten();
    let is_tolerated = |taint: &Value| {
        let [key, value, effect] = ["key", "value", "effect"].map(|field| text(&taint[field]));
        effect == "PreferNoSchedule" || toleration(pod, &key, &value, &effect).is_some()
    };
    condition(&node["status"], "Ready")["status"] == "True"
        && node["spec"]["unschedulable"] != true
        && selector.all(|(label, value)| node["metadata"]["labels"][label] == *value)
        && items(&node["spec"]["taints"]).all(is_tolerated)
}

fn never_pulled(pod: &Value) -> impl Iterator<Item = String> {
    items(&pod["initContainers"])
        .chain(items(&pod["containers"]))
        .filter(|container| container["imagePullPolicy"] == "Never")
        .map(|container| text(&container["image"]))
}

/// Returns whether a node lists an image, or has an image list that is missing or may be truncated.
fn may_have(node: &Value, image: &str) -> bool {
    let listed = Vec::from_iter(items(&node["status"]["images"]));
    // The node reports normalized names, which include the default registry and tag.
    let suffixes = [format!("/{image}"), format!("/{image}:latest")];
    let mut names = listed.iter().flat_map(|entry| items(&entry["names"]));
    !(1..MAX_LISTED_IMAGES).contains(&listed.len())
        || names.any(|name| {
            let name = format!("/{}", text(name));
            suffixes.iter().any(|suffix| name.ends_with(suffix))
        })
}

/// Returns the claims of attached CSI volumes that only one node can attach at a time.
fn attached_claims(objects: &Objects, nodes: &[Value]) -> BTreeSet<String> {
    let volumes = nodes
        .iter()
        .flat_map(|node| items(&node["status"]["volumesAttached"]));
    let attached = BTreeSet::from_iter(volumes.map(|volume| text(&volume["name"])));
    claims(objects, |volume| {
        let driver = text(&volume["csi"]["driver"]);
        let handle = text(&volume["csi"]["volumeHandle"]);
        attached.contains(&format!("kubernetes.io/csi/{driver}^{handle}"))
            && items(&volume["accessModes"]).all(|mode| text(mode).starts_with("ReadWriteOnce"))
    })
}

/// Returns the name of a webhook that `pod` serves and that must admit the pod's own replacement.
fn own_webhook(objects: &Objects, pod: &Pod, services: &[String]) -> Option<String> {
    let own = objects.webhooks.iter().find(|webhook| {
        let service = &webhook["clientConfig"]["service"];
        let service = format!("{}/{}", text(&service["namespace"]), text(&service["name"]));
        services.contains(&service) && intercepts(webhook, pod, objects)
    });
    own.map(|webhook| text(&webhook["name"]))
}

/// Returns whether creating `pod` is certain to call `webhook`.
fn intercepts(webhook: &Value, pod: &Pod, objects: &Objects) -> bool {
    let includes = |list: &Value, wanted: &str| {
        items(list).any(|item| item == wanted || item == "*" || item == "*/*")
    };
    let covers_pods = |rule: &Value| {
        includes(&rule["apiGroups"], "")
            && includes(&rule["resources"], "pods")
            && includes(&rule["operations"], "CREATE")
    };
    let mut namespaces = objects.namespaces.iter();
    let namespace = namespaces.find(|namespace| namespace.metadata.name == pod.metadata.namespace);
    items(&webhook["rules"]).any(covers_pods)
        && items(&webhook["matchConditions"]).next().is_none()
        && selects(&webhook["objectSelector"], pod.labels())
        && namespace
            .is_some_and(|namespace| selects(&webhook["namespaceSelector"], namespace.labels()))
}

fn selects(selector: &Value, labels: &BTreeMap<String, String>) -> bool {
    let selector = LabelSelector::deserialize(selector).unwrap_or_default();
    Selector::try_from(selector).is_ok_and(|selector| selector.matches(labels))
}
