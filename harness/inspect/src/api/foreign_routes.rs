//! Finds routes whose kind Quorate cannot read, so that their sites are not silently left out.

use std::collections::BTreeSet;

use futures::future::join_all;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use quorate_model::ForeignRoute;
use quorate_model::gap::Gap;
use serde_json::Value;

use super::{ApiServers, items, text, walk};

/// The group, usual version, kind and resource of each route. `examples/check/role.yaml` lists them
/// too.
const KINDS: [[&str; 4]; 12] = [
    ["apisix.apache.org", "v2", "ApisixRoute", "apisixroutes"],
    ["gateway.networking.k8s.io", "v1", "GRPCRoute", "grpcroutes"],
    [
        "gateway.networking.k8s.io",
        "v1alpha2",
        "TCPRoute",
        "tcproutes",
    ],
    [
        "gateway.networking.k8s.io",
        "v1alpha2",
        "TLSRoute",
        "tlsroutes",
    ],
    ["getambassador.io", "v3alpha1", "Mapping", "mappings"],
    ["k8s.nginx.org", "v1", "VirtualServer", "virtualservers"],
    [
        "networking.istio.io",
        "v1beta1",
        "VirtualService",
        "virtualservices",
    ],
    ["projectcontour.io", "v1", "HTTPProxy", "httpproxies"],
    ["route.openshift.io", "v1", "Route", "routes"],
    [
        "traefik.containo.us",
        "v1alpha1",
        "IngressRoute",
        "ingressroutes",
    ],
    ["traefik.io", "v1alpha1", "IngressRoute", "ingressroutes"],
    [
        "traefik.io",
        "v1alpha1",
        "IngressRouteTCP",
        "ingressroutetcps",
    ],
];

/// Lists the routes of every installed kind. Adds a gap for each list that fails.
pub(super) async fn list(api: &ApiServers, gaps: &mut Vec<Gap>) -> Vec<ForeignRoute> {
    let kinds = KINDS.map(|[group, version, kind, plural]| {
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural)
    });
    let lists = join_all(
        kinds
            .iter()
            .map(|kind| api.list_custom::<DynamicObject>(kind)),
    )
    .await;

    let mut routes = Vec::new();
    for (kind, list) in kinds.iter().zip(lists) {
        let objects = list.unwrap_or_else(|error| {
            gaps.push(error.gap(kind));
            Vec::new()
        });
        for object in objects {
            if is_entry_point(&kind.kind, &object.data["spec"]) {
                routes.push(ForeignRoute {
                    kind: kind.kind.clone(),
                    namespace: object.namespace().unwrap_or_default(),
                    name: object.name_any(),
                    hosts: hosts(&object.data["spec"]),
                });
            }
        }
    }
    routes
}

/// Returns the routes among objects that are not installed yet.
pub(super) fn among(objects: &[Value]) -> Vec<ForeignRoute> {
    let mut routes = Vec::new();
    for object in objects {
        let kind = text(&object["kind"]);
        let api_version = text(&object["apiVersion"]);
        let is_route =
            |[group, _, name, _]: &[&str; 4]| *name == kind && api_version.starts_with(group);
        if KINDS.iter().any(is_route) && is_entry_point(&kind, &object["spec"]) {
            routes.push(ForeignRoute {
                kind,
                namespace: text(&object["metadata"]["namespace"]),
                name: text(&object["metadata"]["name"]),
                hosts: hosts(&object["spec"]),
            });
        }
    }
    routes
}

/// Returns the host names by which a route selects requests.
fn hosts(spec: &Value) -> Vec<String> {
    let mut hosts = BTreeSet::new();
    let fields = ["host", "hostname", "hostnames", "hosts"].map(|key| &spec[key]);
    for field in fields.into_iter().chain([&spec["virtualhost"]["fqdn"]]) {
        hosts.extend(items(field).chain([field]).filter_map(Value::as_str));
    }
    walk(spec, &mut |key, value| {
        if key != "match" {
            return;
        }
        // APISIX has a list, and Traefik an expression such as Host(`a`) && Path(`/b`).
        hosts.extend(items(&value["hosts"]).filter_map(Value::as_str));
        let expression = value.as_str().unwrap_or_default();
        for call in expression.split(')') {
            if call.contains("Host(") || call.contains("HostSNI(") {
                hosts.extend(call.split('`').skip(1).step_by(2));
            }
        }
    });
    hosts.into_iter().map(str::to_owned).collect()
}

/// Returns false for a route that only serves a mesh, or that is part of another route.
fn is_entry_point(kind: &str, spec: &Value) -> bool {
    match kind {
        "VirtualService" => items(&spec["gateways"]).any(|gateway| gateway != "mesh"),
        "HTTPProxy" => !spec["virtualhost"].is_null(),
        _ => {
            let parents = &spec["parentRefs"];
            parents.is_null() || items(parents).any(|parent| parent["kind"] != "Service")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    const GROUP: &str = "/apis/gateway.networking.k8s.io";

    /// Starts an API that serves TLSRoutes only as `v1`. It answers `denial` for other lists, as a
    /// real one answers 403 to a user whose role does not name them.
    fn api(denial: u16) -> ApiServers {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let path = head[0].split([' ', '?']).nth(1).unwrap();
                let route = json!({ "metadata": { "namespace": "shop", "name": "db" } });
                let failure = |code| (code, json!({ "status": "Failure", "code": code }));
                let (code, body) = match path.strip_prefix(GROUP) {
                    Some("") => (200, json!({ "versions": [{ "version": "v1" }] })),
                    Some("/v1/tlsroutes") => (200, json!({ "metadata": {}, "items": [route] })),
                    _ if head[0].contains("limit=") => failure(denial),
                    _ => failure(404),
                };
                _ = write!(
                    stream,
                    "HTTP/1.1 {code} X\r\nconnection: close\r\n\r\n{body}"
                );
            }
        });
        let client = kube::Config::new(url.parse().unwrap());
        let client = quorate_remote::access::client_for(client).unwrap();
        ApiServers::new(vec![client], Duration::from_secs(60))
    }

    #[tokio::test]
    async fn route_is_found_in_any_served_version() {
        for denial in [404, 403] {
            let mut gaps = Vec::new();
            let routes = list(&api(denial), &mut gaps).await;
            let ids = Vec::from_iter(routes.iter().map(|route| route.gap().id));
            assert_eq!(ids, ["site:tlsroute/shop/db"], "{denial}");
            assert_eq!(gaps, []);
        }
    }
}
