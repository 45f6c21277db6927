//! Reads the Services, Ingresses and HTTPRoutes that make up the request path.

mod http_route;
mod ingress;
mod path;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{self as core, Endpoints, Service};
use k8s_openapi::api::networking::v1::Ingress;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ApiResource;
use kube::{Resource, ResourceExt};
use quorate_model::gap::Gap;
use quorate_model::snapshot::{STORE_PROTOCOLS, ServicePort, ServiceSnapshot, Snapshot};
use quorate_model::{ForeignRoute, Route, Scheme};
use quorate_remote::access::decode_object;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::http_route::{Parents, of_http_route};
use self::ingress::of_ingress;
use super::gateway_api::HttpRoute;
use super::servers::known;
use super::{ApiError, ApiServers, foreign_routes, full_name, readiness};

const MYSQL_PORTS: [u16; 1] = [3306];
const MYSQL_NAMES: [&str; 2] = ["mariadb", "mysql"];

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
    let parents = Parents::among(objects);
    let mut routes = Vec::from_iter(of_kind(objects).iter().flat_map(of_ingress));
    for route in of_kind(objects) {
        routes.extend(of_http_route(&route, &parents));
    }
    let planned = of_kind(objects);
    let mut snapshot = Snapshot {
        services: services(&planned, &[]),
        routes,
        foreign_routes: foreign_routes::among(objects),
        ..Snapshot::default()
    };
    readiness::add_planned(&mut snapshot, &planned, objects);
    snapshot
}

/// The routes of a cluster.
pub(super) struct Routes {
    /// The rules of all Ingresses and HTTPRoutes.
    pub(super) routes: Vec<Route>,
    pub(super) ingresses: Vec<Ingress>,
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
    let ingresses = known(ingresses, &mut gaps);
    let mut routes = Vec::from_iter(ingresses.iter().flat_map(of_ingress));
    // Without permission for either kind, report both at once.
    if !http_routes.as_ref().is_ok_and(Vec::is_empty) {
        let parents =
            Parents::list(api, http_routes.as_deref().unwrap_or_default(), &mut gaps).await;
        for route in known(http_routes, &mut gaps) {
            routes.extend(of_http_route(&route, &parents));
        }
    }
    Routes {
        routes,
        ingresses,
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
        name: full_name(service).into(),
        address: spec
            .cluster_ip
            .filter(|address| !["", "None"].contains(&address.as_str())),
        awaits_node_ports: spec.type_.as_deref() == Some("NodePort")
            && ports.iter().any(|port| port.node_port.is_none()),
        node_ports: ports.iter().filter_map(|port| port.node_port).collect(),
        ports,
        endpoints: subsets
            .into_iter()
            .flatten()
            .flat_map(|subset| subset.addresses.iter().flatten())
            .map(|address| address.ip.clone())
            .collect(),
        publishes_not_ready: spec.publish_not_ready_addresses == Some(true),
        has_affinity: spec.session_affinity.as_deref() == Some("ClientIP"),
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
    // Some databases log an HTTP request as an attack.
    let is_database = is_known_as(port, &[], &["db"])
        || STORE_PROTOCOLS
            .iter()
            .any(|it| is_known_as(port, it.ports, it.names));
    Some(ServicePort {
        name: port.name.clone(),
        port: port.port.try_into().ok()?,
        node_port: port.node_port.and_then(|port| port.try_into().ok()),
        scheme,
        is_database: scheme != Scheme::Http && is_database,
        is_mysql: scheme != Scheme::Http && is_known_as(port, &MYSQL_PORTS, &MYSQL_NAMES),
        readiness_path: None,
    })
}

/// Returns whether a port or its target has one of `numbers`, or a name that starts with one of
/// `beginnings`.
fn is_known_as(port: &core::ServicePort, numbers: &[u16], beginnings: &[&str]) -> bool {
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
        .any(|number| u16::try_from(*number).is_ok_and(|number| numbers.contains(&number)))
        || words.any(|word| beginnings.iter().any(|name| word.starts_with(name)))
}

#[cfg(test)]
mod tests;
