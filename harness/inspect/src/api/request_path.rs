//! Reads the Services, Ingresses and HTTPRoutes that make up the request path.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{self as core, Endpoints, Service};
use k8s_openapi::api::networking::v1::{Ingress, IngressBackend};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ApiResource;
use kube::{Resource, ResourceExt};
use quorate_model::ForeignRoute;
use quorate_model::gap::Gap;
use quorate_model::snapshot::{ServicePort, ServiceSnapshot, Snapshot};
use quorate_model::{EntryKind, EntryPoint, Route, Scheme};
use quorate_remote::access::decode_object;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::foreign_routes;
use super::gateway_api::{Gateway, HttpRoute, Listener};
use super::servers::known;
use super::{ApiError, ApiServers, full_name};

/// The default ports of databases and brokers. Some of them log an HTTP request as an attack.
const DATABASE_PORTS: [i32; 16] = [
    1433, 1521, 1883, 3306, 4222, 5432, 5672, 6379, 6432, 7687, 9042, 9092, 11211, 26257, 26379,
    27017,
];
/// The beginnings of the names that such ports usually have.
const DATABASE_NAMES: [&str; 14] = [
    "amqp", "cql", "db", "kafka", "mariadb", "memcache", "mongo", "mqtt", "mysql", "nats", "pg",
    "postgres", "redis", "valkey",
];

/// Reads only the Services and routes of a cluster, which is enough for [`Snapshot::sites`].
///
/// # Errors
/// Fails if the Services cannot be listed. Any other list that fails is a gap.
pub async fn read_request_path(api: &ApiServers) -> Result<Snapshot, ApiError> {
    let (services, routes) = tokio::join!(api.list::<Service>(""), routes(api));
    Ok(Snapshot {
        services: self::services(&services?, &[]),
        routes: routes.routes,
        foreign_routes: routes.foreign,
        gaps: [routes.gaps, api.take_skipped()].concat(),
        ..Snapshot::default()
    })
}

/// Like [`read_request_path`], for objects that are not installed yet and have no addresses.
/// Ignores other kinds, and objects that cannot be decoded.
pub fn planned_request_path(objects: &[Value]) -> Snapshot {
    fn of_kind<K: Resource<DynamicType = ()> + DeserializeOwned>(objects: &[Value]) -> Vec<K> {
        let objects = objects.iter().filter(|it| it["kind"] == *K::kind(&()));
        objects.filter_map(|it| decode_object(it).ok()).collect()
    }
    let gateways = of_kind(objects);
    let mut routes = Vec::from_iter(of_kind(objects).iter().flat_map(of_ingress));
    for route in of_kind(objects) {
        routes.extend(of_http_route(&route, &gateways));
    }
    Snapshot {
        services: services(&of_kind(objects), &[]),
        routes,
        foreign_routes: foreign_routes::among(objects),
        ..Snapshot::default()
    }
}

/// The routes of a cluster.
pub(super) struct Routes {
    /// The rules of all Ingresses and HTTPRoutes.
    pub(super) routes: Vec<Route>,
    pub(super) foreign: Vec<ForeignRoute>,
    /// The lists that failed.
    pub(super) gaps: Vec<Gap>,
}

/// Lists the routes of every kind. A list that fails does not affect the others.
pub(super) async fn routes(api: &ApiServers) -> Routes {
    let mut gaps = Vec::new();
    let kind = ApiResource::erase::<HttpRoute>(&());
    let (ingresses, http_routes, foreign) = tokio::join!(
        api.list::<Ingress>(""),
        api.list_custom::<HttpRoute>(&kind),
        foreign_routes::list(api, &mut gaps),
    );
    let mut routes = Vec::from_iter(known(ingresses, &mut gaps).iter().flat_map(of_ingress));
    // Without permission for either kind, report both at once.
    if !http_routes.as_ref().is_ok_and(Vec::is_empty) {
        let gateways = known(api.list::<Gateway>("").await, &mut gaps);
        for route in known(http_routes, &mut gaps) {
            routes.extend(of_http_route(&route, &gateways));
        }
    }
    Routes {
        routes,
        foreign,
        gaps,
    }
}

pub(super) fn services(services: &[Service], endpoints: &[Endpoints]) -> Vec<ServiceSnapshot> {
    let by_name = BTreeMap::from_iter(endpoints.iter().map(|list| (full_name(list), list)));
    let with_endpoints = |object| service(object, by_name.get(&full_name(object)).copied());
    services.iter().map(with_endpoints).collect()
}

fn service(service: &Service, endpoints: Option<&Endpoints>) -> ServiceSnapshot {
    let spec = service.spec.clone().unwrap_or_default();
    let status = service.status.clone().unwrap_or_default();
    let assigned = status.load_balancer.and_then(|balancer| balancer.ingress);
    let assigned = assigned.into_iter().flatten();
    let subsets = endpoints.and_then(|list| list.subsets.as_ref());
    let ports = Vec::from_iter(spec.ports.iter().flatten().filter_map(port));
    let names_metrics = |name: &str| name.contains("metrics");
    let mut port_names = spec.ports.iter().flatten().map(|port| port.name.as_deref());
    ServiceSnapshot {
        is_for_metrics: names_metrics(&service.name_any())
            || !ports.is_empty() && port_names.all(|name| name.is_some_and(names_metrics)),
        name: full_name(service),
        address: spec
            .cluster_ip
            .filter(|address| !["", "None"].contains(&address.as_str())),
        node_ports: ports.iter().filter_map(|port| port.node_port).collect(),
        ports,
        endpoints: subsets
            .into_iter()
            .flatten()
            .flat_map(|subset| subset.addresses.iter().flatten())
            .map(|address| address.ip.clone())
            .collect(),
        publishes_not_ready: spec.publish_not_ready_addresses == Some(true),
        is_load_balancer: spec.type_.as_deref() == Some("LoadBalancer"),
        external_addresses: assigned
            .filter_map(|address| address.ip.or(address.hostname))
            .chain(spec.external_ips.unwrap_or_default())
            .collect(),
        is_local: spec.external_traffic_policy.as_deref() == Some("Local"),
    }
}

fn port(port: &core::ServicePort) -> Option<ServicePort> {
    let is_tcp = port.protocol.as_deref().is_none_or(|name| name == "TCP");
    let declared = port.app_protocol.as_deref().or(port.name.as_deref());
    let scheme = match (declared, port.port) {
        _ if !is_tcp => Scheme::Other,
        (Some("http"), _) => Scheme::Http,
        (Some("https"), _) | (_, 443) => Scheme::Https,
        (_, 80) => Scheme::Http,
        _ => Scheme::Tcp,
    };
    Some(ServicePort {
        port: port.port.try_into().ok()?,
        node_port: port.node_port.and_then(|port| port.try_into().ok()),
        scheme,
        is_database: scheme != Scheme::Http && is_database(port),
    })
}

fn is_database(port: &core::ServicePort) -> bool {
    let (target, target_name) = match &port.target_port {
        Some(IntOrString::Int(number)) => (*number, None),
        Some(IntOrString::String(name)) => (port.port, Some(name)),
        None => (port.port, None),
    };
    let names = port
        .name
        .iter()
        .chain(&port.app_protocol)
        .chain(target_name);
    let mut words = names.flat_map(|name| name.split(['-', '/']));
    [port.port, target]
        .iter()
        .any(|number| DATABASE_PORTS.contains(number))
        || words.any(|word| DATABASE_NAMES.iter().any(|name| word.starts_with(name)))
}

fn of_ingress(ingress: &Ingress) -> Vec<Route> {
    let namespace = ingress.namespace().unwrap_or_default();
    let spec = ingress.spec.clone().unwrap_or_default();
    let status = ingress.status.clone().unwrap_or_default();
    let assigned = status.load_balancer.and_then(|balancer| balancer.ingress);
    let assigned = assigned.into_iter().flatten();
    let addresses = Vec::from_iter(assigned.filter_map(|address| address.ip.or(address.hostname)));
    let has_tls = |host: Option<&String>| {
        spec.tls
            .iter()
            .flatten()
            .any(|tls| match (&tls.hosts, host) {
                (Some(patterns), Some(host)) => patterns
                    .iter()
                    .any(|pattern| EntryKind::Ingress.matches_host(pattern, host)),
                _ => true,
            })
    };
    let route = |host: Option<&String>, path: Option<&str>, backend: &IngressBackend| Route {
        entry: EntryPoint::new(EntryKind::Ingress, &full_name(ingress)),
        addresses: addresses.clone(),
        scheme: if has_tls(host) {
            Scheme::Https
        } else {
            Scheme::Http
        },
        port: None,
        host: host.cloned(),
        path: literal_prefix(path),
        weights: Vec::new(),
        backends: (backend.service.iter())
            .map(|service| format!("{namespace}/{}", service.name))
            .collect(),
    };

    let mut routes = Vec::new();
    for rule in spec.rules.iter().flatten() {
        let host = rule.host.as_ref();
        for path in rule.http.iter().flat_map(|http| &http.paths) {
            routes.push(route(host, path.path.as_deref(), &path.backend));
        }
    }
    if let Some(backend) = &spec.default_backend {
        routes.push(route(None, None, backend));
    }
    routes
}

fn of_http_route(route: &HttpRoute, gateways: &[Gateway]) -> Vec<Route> {
    let namespace = route.namespace().unwrap_or_default();
    // A route whose parents are Services configures a mesh, which has no entry from outside.
    let parents = &route.spec.parent_refs;
    if !parents.is_empty() && parents.iter().all(|parent| !parent.is("Gateway")) {
        return Vec::new();
    }
    let parent = listeners(route, gateways).max_by_key(|(_, listener)| listener.is_https());
    let (gateway, listener) = parent.unzip();
    let addresses = gateway.iter().flat_map(|gateway| &gateway.status.addresses);
    let addresses = Vec::from_iter(addresses.map(|address| address.value.clone()));
    let pattern = listener.and_then(|listener| listener.hostname.as_ref());
    let mut hosts = Vec::new();
    for host in &route.spec.hostnames {
        let narrower = pattern.and_then(|pattern| common_host(pattern, host));
        hosts.push(Some(narrower.unwrap_or(host).clone()));
    }
    if hosts.is_empty() {
        hosts.push(pattern.cloned());
    }

    let mut routes = Vec::new();
    for rule in &route.spec.rules {
        let path = rule.matches.iter().find_map(|it| it.path.as_ref());
        let backends = rule.backend_refs.iter();
        let services =
            backends.filter(|backend| backend.is("Service") && backend.weight != Some(0));
        let (services, mut weights): (Vec<_>, Vec<_>) = services
            .map(|service| (service.full_name(&namespace), service.weight.unwrap_or(1)))
            .unzip();
        if weights.iter().all(|weight| *weight == weights[0]) {
            weights.clear();
        }
        routes.extend(hosts.iter().map(|host| Route {
            entry: EntryPoint::new(EntryKind::HttpRoute, &full_name(route)),
            addresses: addresses.clone(),
            scheme: if listener.is_some_and(Listener::is_https) {
                Scheme::Https
            } else {
                Scheme::Http
            },
            port: listener.map(|listener| listener.port),
            host: host.clone(),
            path: literal_prefix(path.map(|path| path.value.as_str())),
            backends: services.clone(),
            weights: weights.clone(),
        }));
    }
    routes
}

/// Returns the narrower of two host names if they overlap. Either may be a wildcard.
fn common_host<'a>(one: &'a String, other: &'a String) -> Option<&'a String> {
    let mut pairs = [(one, other), (other, one)].into_iter();
    let (_, host) =
        pairs.find(|(pattern, host)| EntryKind::HttpRoute.matches_host(pattern, host))?;
    Some(host)
}

/// Returns the listeners that a route is attached to.
fn listeners<'a>(
    route: &'a HttpRoute,
    gateways: &'a [Gateway],
) -> impl Iterator<Item = (&'a Gateway, &'a Listener)> {
    let all = gateways.iter().flat_map(|gateway| {
        let listeners = gateway.spec.listeners.iter();
        listeners.map(move |listener| (gateway, listener))
    });
    all.filter(|(gateway, listener)| {
        let namespace = route.namespace().unwrap_or_default();
        let hosts = &route.spec.hostnames;
        let serves_host = listener.hostname.as_ref().is_none_or(|pattern| {
            hosts.is_empty()
                || hosts
                    .iter()
                    .any(|host| common_host(pattern, host).is_some())
        });
        let is_parent = route.spec.parent_refs.iter().any(|parent| {
            parent.is("Gateway")
                && parent.full_name(&namespace) == full_name(*gateway)
                && (parent.section_name.as_ref()).is_none_or(|name| *name == listener.name)
                && parent.port.is_none_or(|port| port == listener.port)
        });
        is_parent && serves_host && listener.protocol.starts_with("HTTP")
    })
}

/// Returns the part of a route's path that precedes any regular expression.
fn literal_prefix(path: Option<&str>) -> String {
    let path = path.unwrap_or_default().trim_start_matches(['^', '/']);
    let prefix = path.split(['(', '[', '{', '*', '?', '$', '\\']).next();
    format!("/{}", prefix.unwrap_or_default().trim_end_matches('.'))
}

#[cfg(test)]
mod tests;
