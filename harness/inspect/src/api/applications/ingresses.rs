//! Completes the path of an Ingress from its class and annotations: the controller that serves it,
//! the Service that authenticates its requests, and whether they are retried.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use k8s_openapi::api::networking::v1::{Ingress, IngressClass};
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use quorate_model::snapshot::{PodSnapshot, Snapshot, Unchecked, host_and_port};
use quorate_model::text::abbreviated;
use quorate_model::{EntryKind, EntryPoint, ServiceName};
use serde_json::Value;

use crate::api::mentions::ServiceNames;
use crate::api::pods::PodRecord;
use crate::api::{ApiServers, Objects, full_name, signs};

const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";
const DEFAULT_CLASS_ANNOTATION: &str = "ingressclass.kubernetes.io/is-default-class";
/// A chart gives these labels both to its IngressClass and to its controller's pods.
const RELEASE_LABELS: [&str; 2] = ["app.kubernetes.io/name", "app.kubernetes.io/instance"];
/// The API groups of the Middleware objects that an annotation can attach to an Ingress.
const MIDDLEWARE_GROUPS: [&str; 2] = ["traefik.io", "traefik.containo.us"];

/// Returns the authentication Services that do not exist.
pub(super) async fn describe(
    api: &ApiServers,
    objects: &Objects,
    snapshot: &mut Snapshot,
) -> BTreeSet<ServiceName> {
    add_controllers(api, objects, snapshot).await;
    let global_urls = global_auth_urls(objects, snapshot);
    let mut missing = BTreeSet::new();
    let middlewares = list_middlewares(api, objects).await;
    let names = ServiceNames::new(&objects.services);
    let mut unknown = BTreeSet::new();
    let mut settings = BTreeMap::new();
    for ingress in &objects.ingresses {
        let entry = entry(ingress);
        let mut urls = Vec::new();
        let mut retries = false;
        let mut global_url = global_urls.get(&entry).copied();
        for (key, value) in ingress.annotations() {
            urls.extend(key.ends_with("/auth-url").then_some(value.as_str()));
            retries |= signs::mentions_retries(key) && value != "off";
            if key.ends_with("/auth-url")
                || key.ends_with("/enable-global-auth") && value == "false"
            {
                global_url = None;
            }
        }
        urls.extend(global_url);
        for name in middleware_names(ingress) {
            let Some(spec) = middlewares.get(name) else {
                unknown.insert(name);
                continue;
            };
            urls.extend(spec["forwardAuth"]["address"].as_str());
            retries |= !spec["retry"].is_null();
        }
        let mut services = Vec::new();
        for url in urls {
            let url = with_host_name(url, entry.namespace());
            services.extend(services_at(&url, &entry, &names, snapshot));
            missing.extend(names.missing(&url));
        }
        settings.insert(entry, (services, retries));
    }
    for route in &mut snapshot.routes {
        if let Some((services, retries)) = settings.get(&route.entry) {
            route.rule.authenticators.clone_from(services);
            route.rule.has_retries = *retries;
        }
    }
    if !unknown.is_empty() {
        let names = abbreviated(&Vec::from_iter(unknown));
        let what = format!("whether the Middlewares {names} call a Service");
        snapshot
            .unknown
            .push(Unchecked::new(what, "Quorate could not read them"));
    }
    missing
}

/// Returns the URL that the controller of each Ingress has in its own ConfigMap, if any.
fn global_auth_urls<'a>(
    objects: &'a Objects,
    snapshot: &Snapshot,
) -> BTreeMap<EntryPoint, &'a str> {
    let mut urls = BTreeMap::new();
    let maps = objects.config_maps.as_ref();
    let Some(maps) = maps.filter(|all| all.values().any(|map| map.auth_url.is_some())) else {
        return urls;
    };
    let pods = objects.pods.iter().zip(&snapshot.pods);
    let controllers = Vec::from_iter(pods.filter_map(|(record, pod)| {
        // Charts name the ConfigMap after the workload.
        let stated = record.settings.controller_config.as_ref();
        let name = stated.or(pod.owner.as_ref().map(|owner| &owner.name))?;
        let map = maps.get(&format!("{}/{name}", record.namespace))?;
        Some((pod, map.auth_url.as_deref()?))
    }));
    let listeners = snapshot.node_listeners();
    for site in snapshot.sites() {
        let serves = |pod: &PodSnapshot| {
            site.controller.iter().any(|it| pod.services.contains(it))
                || listeners.of(&site).iter().any(|it| it.name == pod.name)
        };
        if let Some((_, url)) = controllers.iter().find(|(pod, _)| serves(pod)) {
            urls.insert(site.entry.clone(), *url);
        }
    }
    urls
}

/// Turns `svc://[NAMESPACE/]NAME:PORT` into a URL with the Service's host name.
fn with_host_name(url: &str, namespace: &str) -> String {
    let Some(("svc" | "service", rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let service = rest.split(':').next().unwrap_or_default();
    let (namespace, name) = service.split_once('/').unwrap_or((namespace, service));
    format!("http://{name}.{namespace}.svc")
}

fn entry(ingress: &Ingress) -> EntryPoint {
    EntryPoint::new(EntryKind::Ingress, &full_name(ingress))
}

/// Returns the Middlewares of an Ingress, as `NAMESPACE-NAME`.
fn middleware_names(ingress: &Ingress) -> impl Iterator<Item = &str> {
    let annotations = ingress.annotations().iter();
    let lists = annotations.filter(|(key, _)| key.ends_with(".middlewares"));
    let names = lists.flat_map(|(_, list)| list.split(','));
    names.filter_map(|name| name.trim().strip_suffix("@kubernetescrd"))
}

/// Returns the spec of each Middleware that can be read, by `NAMESPACE-NAME`.
async fn list_middlewares(api: &ApiServers, objects: &Objects) -> HashMap<String, Value> {
    let mut specs = HashMap::new();
    if objects
        .ingresses
        .iter()
        .flat_map(middleware_names)
        .next()
        .is_none()
    {
        return specs;
    }
    for group in MIDDLEWARE_GROUPS {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1alpha1", "Middleware"));
        for object in api
            .list_custom::<DynamicObject>(&kind)
            .await
            .unwrap_or_default()
        {
            specs.insert(
                full_name(&object).replace('/', "-"),
                object.data["spec"].clone(),
            );
        }
    }
    specs
}

/// Returns the Services behind a URL, which names a Service or one of the cluster's own sites.
fn services_at(
    url: &str,
    entry: &EntryPoint,
    names: &ServiceNames,
    snapshot: &Snapshot,
) -> Vec<ServiceName> {
    let rest = url.split_once("//").map_or(url, |(_, rest)| rest);
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (host, _) = host_and_port(authority);
    if let Some(service) = names.resolve(entry.namespace(), host) {
        return vec![service.clone()];
    }
    let mut routes = snapshot.routes.iter();
    // A variable such as `$host` stands for the host of the request.
    let host = match host.starts_with('$') {
        true => routes
            .find(|route| route.entry == *entry)
            .and_then(|route| route.host.as_deref()),
        false => Some(host),
    };
    let serving = snapshot.routes.iter().filter(|route| {
        route.host.as_deref() == host && format!("{path}/").starts_with(&route.path)
    });
    let route = serving.max_by_key(|route| route.path.len());
    route.map_or_default(|route| route.backends.clone())
}

/// Gives the addresses of its class's controller to each Ingress whose status does not lead there.
async fn add_controllers(api: &ApiServers, objects: &Objects, snapshot: &mut Snapshot) {
    let mut lost = BTreeSet::new();
    let listeners = snapshot.node_listeners();
    for site in snapshot.sites() {
        if site.entry.kind == EntryKind::Ingress
            && site.front().is_none()
            && listeners.of(&site).is_empty()
        {
            lost.insert(site.entry);
        }
    }
    if lost.is_empty() {
        return;
    }
    // Without the classes, the controller may stay unknown, which is reported for each site.
    let classes = api.list::<IngressClass>("").await.unwrap_or_default();
    let mut by_class: BTreeMap<_, BTreeSet<EntryPoint>> = BTreeMap::new();
    for ingress in &objects.ingresses {
        by_class
            .entry(class_of(ingress, &classes))
            .or_default()
            .insert(entry(ingress));
    }
    for (name, entries) in by_class {
        if entries.is_disjoint(&lost) {
            continue;
        }
        let class = classes.iter().find(|class| class.metadata.name == name);
        let of_controller = controller_addresses(name.as_deref(), class, objects, snapshot);
        let mut routes = snapshot.routes.iter();
        let sibling = routes.find(|it| entries.contains(&it.entry) && !it.addresses.is_empty());
        let of_sibling = sibling.map_or_default(|route| route.addresses.clone());
        for route in &mut snapshot.routes {
            if entries.contains(&route.entry) && lost.contains(&route.entry) {
                if route.addresses.is_empty() && name.is_some() {
                    route.addresses.clone_from(&of_sibling);
                }
                route.addresses.extend(of_controller.iter().cloned());
            }
        }
    }
}

fn class_of(ingress: &Ingress, classes: &[IngressClass]) -> Option<String> {
    let is_default = |class: &&IngressClass| {
        class
            .annotations()
            .get(DEFAULT_CLASS_ANNOTATION)
            .is_some_and(|it| it == "true")
    };
    let stated = ingress
        .spec
        .as_ref()
        .and_then(|spec| spec.ingress_class_name.clone());
    stated
        .or_else(|| ingress.annotations().get(CLASS_ANNOTATION).cloned())
        .or_else(|| classes.iter().find(is_default).map(ResourceExt::name_any))
}

/// Returns the addresses of the one workload that serves a class, or none if that is unclear.
fn controller_addresses(
    name: Option<&str>,
    class: Option<&IngressClass>,
    objects: &Objects,
    snapshot: &Snapshot,
) -> Vec<String> {
    let controller = class.and_then(|class| class.spec.as_ref()?.controller.as_deref());
    let is_told = |pod: &PodRecord, wanted| {
        pod.settings
            .ingress_classes
            .iter()
            .any(|it| Some(it.as_str()) == wanted)
    };
    let has_release = |pod: &PodRecord| {
        RELEASE_LABELS.iter().all(|label| {
            let wanted = class.and_then(|class| class.labels().get(*label));
            wanted.is_some() && wanted == pod.labels.get(*label)
        })
    };
    // The most specific sign comes first, because several installations can share the later ones.
    let signs: [&dyn Fn(&PodRecord) -> bool; 4] = [
        &|pod| is_told(pod, name),
        &has_release,
        &|pod| is_told(pod, controller),
        &|pod| match name {
            Some(name) => pod
                .labels
                .get(RELEASE_LABELS[0])
                .is_some_and(|it| it == name),
            None => !pod.settings.ingress_classes.is_empty(),
        },
    ];
    for shows in signs {
        let mut by_owner: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
        for (_, pod) in objects
            .pods
            .iter()
            .zip(&snapshot.pods)
            .filter(|(it, _)| shows(it))
        {
            for address in entrances(pod, snapshot) {
                by_owner.entry(&pod.owner).or_default().insert(address);
            }
        }
        match by_owner.len() {
            0 => {}
            1 => return by_owner.into_values().flatten().cloned().collect(),
            _ => break,
        }
    }
    Vec::new()
}

/// Returns the addresses by which a route's status would identify a controller's pod. A controller
/// that only configures a load balancer outside the cluster has none.
fn entrances<'a>(pod: &PodSnapshot, snapshot: &'a Snapshot) -> Vec<&'a String> {
    let services = pod
        .services
        .iter()
        .filter_map(|name| snapshot.service(name));
    let exposed = services.filter(|service| service.is_exposed());
    let addresses = Vec::from_iter(exposed.flat_map(|service| &service.address));
    if !addresses.is_empty() || !pod.host_ports.iter().any(|port| [80, 443].contains(port)) {
        return addresses;
    }
    let nodes = snapshot.nodes.iter().filter(|node| pod.is_on(&node.name));
    nodes.flat_map(|node| node.addresses.first()).collect()
}
