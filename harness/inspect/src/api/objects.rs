//! Lists the API objects from which a snapshot is computed.

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    ConfigMap, Endpoints, Namespace, Node, PersistentVolume, Pod, Service,
};
use k8s_openapi::api::networking::v1::Ingress;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::ResourceExt;
use kube::api::ApiResource;
use quorate_model::Owner;
use quorate_model::gap::Gap;
use quorate_model::snapshot::Singleton;
use quorate_model::{ForeignRoute, MachineName};
use quorate_model::{NodeMapping, NodeName, Route};
use serde_json::{Value, json};

use super::full_name;
use super::mentions::ServiceNames;
use super::outline::Outline;
use super::pods::{PodRecord, Reducer, UNFINISHED};
use super::servers::{known, known_as};
use super::settings::{self, ConfigMaps};
use super::webhooks::Webhook;
use super::{ApiServers, is_visible, items, request_path, webhooks};

/// Free-form fields, which may contain secrets under any key.
const FREE_TEXT: [&str; 6] = [
    "annotations",
    "args",
    "command",
    "env",
    "httpHeaders",
    "managedFields",
];

/// The API objects that a snapshot is computed from.
#[derive(Debug, Default)]
pub struct Objects {
    pub(super) nodes: Vec<Node>,
    pub(super) namespaces: Vec<Namespace>,
    pub(super) pods: Vec<PodRecord>,
    pub(super) services: Vec<Service>,
    pub(super) endpoints: Vec<Endpoints>,
    pub(super) ingresses: Vec<Ingress>,
    pub(super) routes: Vec<Route>,
    pub(super) foreign_routes: Vec<ForeignRoute>,
    pub(super) volumes: Vec<PersistentVolume>,
    pub(super) budgets: Vec<PodDisruptionBudget>,
    pub(super) leases: Vec<Lease>,
    /// The admission webhooks with `failurePolicy: Fail`.
    pub(super) webhooks: Vec<Webhook>,
    pub(super) api_services: Vec<APIService>,
    pub(super) kube_proxy: Option<ConfigMap>,
    /// `None` if the ConfigMaps were not read.
    pub(super) config_maps: Option<ConfigMaps>,
    pub(super) singletons: Vec<(Owner, Singleton)>,
    /// Whether short node names are ambiguous, so that machines need fully qualified names.
    pub(super) needs_full_names: bool,
    /// The machines of the cluster file, if there is one.
    pub(crate) machines: NodeMapping,
    /// The list requests that failed. The corresponding fields above are empty.
    pub(super) gaps: Vec<Gap>,
}

impl Objects {
    /// Lists the objects. Pod settings and messages are kept only for the `visible` namespaces.
    pub(crate) async fn list(api: &ApiServers, visible: &BTreeSet<&str>) -> Self {
        // With the names of the Services at hand, no setting of a pod has to be kept.
        let services = api.list::<Service>("").await;
        let names = ServiceNames::new(services.as_deref().unwrap_or_default());
        let mut reducer = Reducer::new(visible, &names);
        let deployment_kind = ApiResource::erase::<Deployment>(&());
        let (nodes, namespaces, pods, deployments, endpoints, routes, volumes, budgets, others) = tokio::join!(
            api.list::<Node>(""),
            api.list::<Namespace>(""),
            api.list_reduced(UNFINISHED, |pod| reducer.reduce(pod)),
            api.list_kind(&deployment_kind, "", |deployment| settings::singleton(
                &deployment
            )),
            api.list::<Endpoints>(""),
            request_path::routes(api),
            api.list::<PersistentVolume>(""),
            api.list::<PodDisruptionBudget>(""),
            futures::future::join5(
                api.list::<Lease>(""),
                api.list::<MutatingWebhookConfiguration>(""),
                api.list::<ValidatingWebhookConfiguration>(""),
                api.list::<APIService>(""),
                api.list::<ConfigMap>("metadata.namespace=kube-system,metadata.name=kube-proxy"),
            ),
        );
        let (leases, mutating, validating, api_services, kube_proxy) = others;
        let mut gaps = api.take_skipped();
        gaps.extend(routes.gaps);
        let nodes = known(nodes, &mut gaps);
        Self {
            needs_full_names: needs_full_names(&nodes),
            machines: NodeMapping::default(),
            nodes,
            namespaces: known(namespaces, &mut gaps),
            pods: known_as::<Pod, _>(pods, &mut gaps),
            services: known(services, &mut gaps),
            endpoints: known(endpoints, &mut gaps),
            ingresses: routes.ingresses,
            routes: routes.routes,
            foreign_routes: routes.foreign,
            volumes: known(volumes, &mut gaps),
            budgets: known(budgets, &mut gaps),
            leases: known(leases, &mut gaps),
            webhooks: webhooks::failing_closed(
                known(mutating, &mut gaps),
                known(validating, &mut gaps),
            ),
            api_services: known(api_services, &mut gaps),
            kube_proxy: known(kube_proxy, &mut gaps).pop(),
            config_maps: None,
            singletons: known_as::<Deployment, _>(deployments, &mut gaps)
                .into_iter()
                .flatten()
                .collect(),
            gaps,
        }
    }

    /// Reads the names of the ConfigMaps, and the Services that they mention.
    pub(crate) async fn read_config_maps(&mut self, api: &ApiServers) {
        let names = ServiceNames::new(&self.services);
        let used: HashSet<(&str, &str)> = self
            .pods
            .iter()
            .flat_map(|pod| {
                pod.config_maps
                    .iter()
                    .map(|map| (pod.namespace.as_str(), map.name.as_str()))
            })
            .collect();
        let reduce = |map: Outline| {
            // Most of the text, such as dashboards, belongs to no pod.
            let is_used = used.contains(&(&map.namespace().unwrap_or_default(), &map.name_any()));
            (
                full_name(&map),
                settings::reduce_config_map(&map, is_used, &names),
            )
        };
        let kind = ApiResource::erase::<ConfigMap>(&());
        let listed = api.list_kind(&kind, "", reduce).await;
        // A dump without any ConfigMap does not show that they were deleted.
        let is_complete =
            (listed.as_ref()).is_ok_and(|all| !all.is_empty() || api.dump().is_none());
        let listed = known_as::<ConfigMap, _>(listed, &mut self.gaps);
        self.config_maps = is_complete.then(|| listed.into_iter().collect());
    }

    /// Returns the static pods, and the pods in visible namespaces.
    pub(super) fn complete_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter_map(|pod| pod.complete.as_deref())
    }

    /// Returns the name of a node's machine.
    pub(super) fn machine(&self, node: &str) -> MachineName {
        if let Some(machine) = self.machines.find(NodeName(node)) {
            machine.clone()
        } else if self.needs_full_names {
            node.into()
        } else {
            NodeName(node).short().into()
        }
    }

    /// Returns a JSON array of the objects that help to debug a run. Includes only the `visible`
    /// namespaces, and omits fields that may contain secrets.
    pub fn readable(&self, visible: &BTreeSet<&str>) -> Value {
        let lists = json!([
            self.nodes,
            self.leases,
            Vec::from_iter(self.complete_pods()),
            self.services,
            self.endpoints
        ]);
        let objects = items(&lists)
            .flat_map(items)
            .filter(|object| is_visible(visible, object["metadata"]["namespace"].as_str()));
        let mut objects = Value::from_iter(objects.cloned());
        remove_free_text(&mut objects);
        objects
    }
}

pub(super) fn needs_full_names(nodes: &[Node]) -> bool {
    let mut short_names = BTreeSet::new();
    nodes.iter().map(ResourceExt::name_any).any(|name| {
        name.parse::<IpAddr>().is_ok() || !short_names.insert(NodeName(&name).short().to_owned())
    })
}

fn remove_free_text(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_free_text),
        Value::Object(fields) => {
            fields.retain(|key, _| !FREE_TEXT.contains(&key.as_str()));
            fields.values_mut().for_each(remove_free_text);
        }
        _ => {}
    }
}
