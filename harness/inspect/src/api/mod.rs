//! Builds the API half of a snapshot: nodes, pods, Services, webhooks and control plane settings.

mod annotations;
pub(crate) mod applications;
mod control_plane;
mod disks;
mod dry_run;
mod dump;
mod foreign_routes;
mod gateway_api;
mod mentions;
mod objects;
mod outline;
mod placement;
mod pods;
mod proxies;
mod readiness;
mod request_path;
mod selectors;
mod servers;
mod settings;
mod signs;
mod simulation;
#[cfg(test)]
mod tests;
mod webhooks;
mod wholeness;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use quorate_model::ServiceName;
use quorate_model::snapshot::{Budget, NodeSnapshot, PodSnapshot, Snapshot, ZONE_LABEL};
use serde_json::Value;

pub(crate) use self::dry_run::recreate_pods;
pub use self::dump::Dump;
pub use self::objects::Objects;
use self::placement::Placement;
pub use self::proxies::read_proxies;
pub use self::readiness::read_readiness_paths;
pub use self::request_path::{planned_request_path, read_request_path};
use self::selectors::Selectors;
pub use self::servers::{ApiError, ApiServers, Listed};
pub use self::simulation::simulate;
use self::webhooks::Admission;

/// Summarizes `objects`. The snapshot has one entry for each of their pods, in the same order.
pub(crate) fn snapshot(objects: &Objects) -> Snapshot {
    let nodes = objects.nodes.iter().map(|object| node(object, objects));
    let api_services = objects.api_services.iter().filter_map(|api| {
        let spec = api.spec.clone()?;
        let service = spec.service?;
        let name = ServiceName::new(&service.namespace?, &service.name?);
        Some((spec.group?, name))
    });
    let webhooks = objects.webhooks.iter();
    let mut snapshot = Snapshot {
        nodes: nodes.collect(),
        control_plane: control_plane::instances(objects),
        leases: control_plane::leases(objects),
        kube_proxy_server: control_plane::kube_proxy_server(objects),
        differences: control_plane::differences(objects),
        services: request_path::services(&objects.services, &objects.endpoints),
        routes: objects.routes.clone(),
        webhooks: BTreeMap::from_iter(webhooks.map(|it| (it.name.clone(), it.service.clone()))),
        api_services: api_services.collect(),
        budgets: objects.budgets.iter().filter_map(budget).collect(),
        foreign_routes: objects.foreign_routes.clone(),
        gaps: objects.gaps.clone(),
        ..Snapshot::default()
    };
    add_pods(objects, &mut snapshot);
    snapshot
}

/// Completes each pod's summary with the objects that refer to the pod.
fn add_pods(objects: &Objects, snapshot: &mut Snapshot) {
    let services = Selectors::of_services(&objects.services);
    let budgets = Selectors::of_budgets(&objects.budgets);
    let admission = Admission::new(&objects.webhooks, &objects.namespaces);
    let mut placement = Placement::new(objects);
    // A holder identity usually has the form `POD` or `POD_UUID`.
    let leaders = BTreeSet::from_iter(objects.leases.iter().filter_map(|lease| {
        let holder = lease.spec.as_ref()?.holder_identity.as_ref()?;
        holder.split('_').next()
    }));
    for pod in &objects.pods {
        let mut summary = PodSnapshot {
            node: pod.node.as_ref().map(|node| objects.machine(node)),
            services: services.selecting(pod),
            budgets: budgets.selecting(pod),
            is_leader: leaders.contains(pod.summary.name.short()),
            ..pod.summary.clone()
        };
        let mut obstacles = placement.describe(pod, &mut summary, &mut snapshot.node_sets);
        obstacles.extend(admission.describe(pod, &mut summary, &mut snapshot.pod_webhooks));
        if let Some(owner) = &summary.owner
            && summary.ready
            && !obstacles.is_empty()
        {
            let known = snapshot.obstacles.entry(owner.clone()).or_default();
            known.extend(obstacles);
        }
        snapshot.pods.push(summary);
    }
}

fn node(node: &Node, objects: &Objects) -> NodeSnapshot {
    let status = node.status.clone().unwrap_or_default();
    let labels = node.labels().keys();
    let mut topology = node.labels().clone();
    // Racks have no standard label.
    topology.retain(|label, _| label == ZONE_LABEL || label.rsplit('/').next() == Some("rack"));
    let addresses = status.addresses.into_iter().flatten();
    NodeSnapshot {
        name: objects.machine(&node.name_any()),
        addresses: addresses.map(|address| address.address).collect(),
        roles: labels
            .filter_map(|label| label.strip_prefix("node-role.kubernetes.io/"))
            .map(str::to_owned)
            .collect(),
        ready: placement::is_ready(node),
        version: status.node_info.unwrap_or_default().kubelet_version,
        topology,
        allocatable: status.allocatable.as_ref().map(pods::resources),
    }
}

fn budget(budget: &PodDisruptionBudget) -> Option<(String, Budget)> {
    let status = budget.status.as_ref()?;
    let summary = Budget {
        expected: status.expected_pods?.try_into().ok()?,
        required: status.desired_healthy?.try_into().ok()?,
        is_managed: !budget.owner_references().is_empty(),
    };
    Some((full_name(budget), summary))
}

/// Returns whether a namespace's settings and messages may be stored. `namespace` is `None` for
/// cluster-scoped objects, which are always visible.
fn is_visible(visible: &BTreeSet<&str>, namespace: Option<&str>) -> bool {
    namespace.is_none_or(|name| visible.contains("*") || visible.contains(name))
}

/// Returns `NAMESPACE/NAME`.
fn full_name(object: &impl ResourceExt) -> String {
    let namespace = object.namespace().unwrap_or_default();
    format!("{namespace}/{}", object.name_any())
}

/// Calls `visit` with each key and value in a JSON document, at any depth.
fn walk<'a>(value: &'a Value, visit: &mut impl FnMut(&'a str, &'a Value)) {
    for item in items(value) {
        walk(item, visit);
    }
    for (key, field) in value.as_object().into_iter().flatten() {
        visit(key, field);
        walk(field, visit);
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
