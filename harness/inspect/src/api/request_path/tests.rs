use quorate_model::{PathMatch, Site, SiteAddress};
use serde_json::json;

use super::*;

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn controller(kind: &str, addresses: &[&str]) -> Value {
    let addresses = Vec::from_iter(addresses.iter().map(|ip| json!({ "ip": ip })));
    json!({
        "metadata": { "namespace": "edge", "name": "proxy" },
        "spec": {
            "type": kind,
            "clusterIP": "10.96.0.7",
            "ports": [{ "port": 80, "nodePort": 30080 }, { "port": 443, "nodePort": 30443 }],
        },
        "status": { "loadBalancer": { "ingress": addresses } },
    })
}

fn ingress(address: Option<&str>) -> Vec<Route> {
    let to = |path, name| json!({ "path": path, "backend": { "service": { "name": name } } });
    let addresses = Vec::from_iter(address.map(|ip| json!({ "ip": ip })));
    of_ingress(&parse(json!({
        "metadata": { "namespace": "default", "name": "shop" },
        "spec": {
            "tls": [{ "hosts": ["*.example.com"] }],
            "rules": [{
                "host": "shop.example.com",
                "http": { "paths": [to("/api(/|$)(.*)", "api"), to("/", "web")] },
            }],
        },
        "status": { "loadBalancer": { "ingress": addresses } },
    })))
}

fn user_sites(service: Value, routes: Vec<Route>) -> Vec<Site> {
    let snapshot = Snapshot {
        services: services(&[parse(service)], &[]),
        routes,
        ..Snapshot::default()
    };
    snapshot.user_sites()
}

fn external(address: &str) -> SiteAddress {
    SiteAddress::External(address.to_owned())
}

#[test]
fn ingress_is_linked_to_the_service_with_its_address() {
    let service = controller("LoadBalancer", &["192.0.2.240"]);
    let [web, api] = &user_sites(service, ingress(Some("192.0.2.240")))[..] else {
        panic!("the controller's Service must not be a site of its own");
    };
    assert_eq!((web.scheme, web.port), (Scheme::Https, 443));
    assert_eq!(web.address, external("192.0.2.240"));
    assert_eq!(Vec::from_iter(web.hops()), ["edge/proxy", "default/web"]);
    assert_eq!(api.to_string(), "shop.example.com/api");
}

#[test]
fn ingress_address_depends_on_its_status() {
    for (status, address, port, is_linked) in [
        (Some("10.96.0.7"), SiteAddress::Nodes, 30443, true),
        (Some("192.0.2.11"), external("192.0.2.11"), 443, false),
        (None, SiteAddress::Unassigned, 443, false),
    ] {
        let site = user_sites(controller("NodePort", &[]), ingress(status)).remove(0);
        assert_eq!((site.address, site.port), (address, port));
        assert_eq!(site.controller.is_some(), is_linked);
    }
}

#[test]
fn pending_load_balancer_does_not_fall_back_to_its_node_port() {
    let sites = user_sites(controller("LoadBalancer", &[]), Vec::new());
    assert_eq!(sites.len(), 1);
    assert_eq!(sites[0].address, SiteAddress::Unassigned);
}

#[test]
fn http_route_uses_the_listener_that_it_is_attached_to() {
    let parents = Parents::among(&[json!({
        "kind": "Gateway",
        "metadata": { "namespace": "edge", "name": "public" },
        "spec": { "listeners": [
            { "name": "web", "port": 8000, "protocol": "HTTP" },
            { "name": "secure", "port": 8443, "protocol": "HTTPS", "hostname": "*.example.com" },
        ] },
        "status": { "addresses": [{ "value": "192.0.2.240" }] },
    })]);
    for (section, host, scheme, port) in [
        (None, "shop.example.com", Scheme::Https, 443),
        (None, "shop.example.org", Scheme::Http, 80),
        (Some("web"), "shop.example.com", Scheme::Http, 80),
    ] {
        let route: HttpRoute = parse(json!({
            "metadata": { "namespace": "default", "name": "shop" },
            "spec": {
                "parentRefs": [{ "namespace": "edge", "name": "public", "sectionName": section }],
                "hostnames": [host],
                "rules": [{ "backendRefs": [{ "name": "web" }, { "name": "old", "weight": 0 }] }],
            },
        }));
        let routes = of_http_route(&route, &parents);
        let site = user_sites(controller("LoadBalancer", &["192.0.2.240"]), routes).remove(0);
        assert_eq!((site.scheme, site.port), (scheme, port));
        assert_eq!(Vec::from_iter(site.hops()), ["edge/proxy", "default/web"]);
    }
}

#[test]
fn wildcard_route_attaches_to_an_exact_listener_and_mesh_route_is_no_site() {
    let parents = Parents::among(&[json!({
        "kind": "Gateway",
        "metadata": { "namespace": "default", "name": "public" },
        "spec": { "listeners": [{ "name": "web", "port": 80, "protocol": "HTTP", "hostname": "a.b.example.com" }] },
        "status": { "addresses": [{ "value": "192.0.2.240" }] },
    })]);
    let routes = |kind: &str| {
        let route = parse(json!({
            "metadata": { "namespace": "default", "name": "shop" },
            "spec": {
                "parentRefs": [{ "kind": kind, "name": "public" }],
                "hostnames": ["*.example.com"],
                "rules": [{ "backendRefs": [{ "name": "web", "weight": 9 }, { "name": "new" }] }],
            },
        }));
        of_http_route(&route, &parents)
    };
    let route = routes("Gateway").remove(0);
    assert_eq!(
        (route.host.as_deref(), route.addresses.len(), route.weights),
        (Some("a.b.example.com"), 1, vec![9, 1])
    );
    assert_eq!(routes("Service"), []);
}

#[test]
fn ingress_matches_whole_segments_and_one_label() {
    let mut api = user_sites(controller("LoadBalancer", &[]), ingress(None)).remove(1);
    api.host = Some("*.example.com".to_owned());
    assert!(api.serves(Some("a.example.com"), "/api/x"));
    assert!(!api.serves(Some("a.example.com"), "/apiary"));
    assert!(!api.serves(Some("a.b.example.com"), "/api"));
}

fn gateway(name: &str, address: &str) -> Value {
    json!({
        "kind": "Gateway",
        "metadata": { "namespace": "edge", "name": name },
        "spec": { "listeners": [{ "name": "web", "port": 80, "protocol": "HTTP" }] },
        "status": { "addresses": [{ "value": address }] },
    })
}

fn http_route(parents: &Value, rules: &Value) -> Value {
    json!({
        "kind": "HTTPRoute",
        "metadata": { "namespace": "edge", "name": "shop" },
        "spec": { "parentRefs": parents, "hostnames": ["shop.example.com"], "rules": rules },
    })
}

#[test]
fn route_has_the_address_of_each_parent_and_survives_an_unknown_one() {
    let rules = json!([{ "backendRefs": [{ "name": "web" }] }]);
    for kind in ["ListenerSet", "XListenerSet"] {
        let set = json!({
            "kind": kind,
            "metadata": { "namespace": "edge", "name": "team" },
            "spec": {
                "parentRef": { "name": "public" },
                "listeners": [{ "name": "secure", "port": 443, "protocol": "HTTPS" }],
            },
        });
        let urls = |parents: Value| {
            let snapshot = planned_request_path(&[
                gateway("public", "192.0.2.1"),
                gateway("internal", "192.0.2.2"),
                set.clone(),
                http_route(&parents, &rules),
            ]);
            Vec::from_iter(snapshot.sites().iter().map(Site::url))
        };
        assert_eq!(
            urls(json!([{ "kind": kind, "name": "team" }, { "name": "internal" }])),
            [
                "https://shop.example.com/ at 192.0.2.1",
                "http://shop.example.com/ at 192.0.2.2"
            ]
        );
        assert_eq!(
            urls(json!([{ "kind": kind, "name": "missing" }])),
            ["http://shop.example.com/ at ADDRESS"]
        );
    }
}

#[test]
fn every_match_is_a_site_and_header_values_are_not_stored() {
    let matches = json!([
        { "path": { "value": "/orders" }, "method": "POST" },
        { "path": { "type": "PathPrefix" }, "headers": [{ "name": "x-key", "value": "swordfish" }] },
        { "path": { "type": "RegularExpression", "value": "/v[0-9]+/users" } },
        { "path": { "type": "Exact", "value": "/a+b" }, "queryParams": [{ "name": "q", "value": "swordfish" }] },
    ]);
    let backends = json!([{ "name": "web" }, { "kind": "ServiceImport", "name": "remote" }]);
    let rules = json!([{ "matches": matches, "backendRefs": backends }]);
    let snapshot = planned_request_path(&[http_route(&json!([{ "name": "public" }]), &rules)]);
    let sites = snapshot.sites();
    assert_eq!(
        Vec::from_iter(sites.iter().map(Site::to_string)),
        [
            "shop.example.com (header x-key)",
            "shop.example.com/v[0-9]+/users",
            "shop.example.com/a+b (parameter q)",
            "shop.example.com/orders (POST)",
        ]
    );
    assert_eq!(sites[2].rule.path, PathMatch::Exact);
    assert_eq!(sites[0].rule.foreign_backends, ["ServiceImport remote"]);
    assert!(sites[1].serves(Some("shop.example.com"), "/v2/users?all"));
    assert!(!sites[1].serves(Some("shop.example.com"), "/v"));
    assert!(!json!(snapshot).to_string().contains("swordfish"));
}

#[test]
fn foreign_route_names_its_hosts() {
    for (api_version, kind, spec) in [
        (
            "traefik.io/v1alpha1",
            "IngressRoute",
            json!({ "routes": [{ "match": "Host(`a.example.com`) && PathPrefix(`/b`)" }] }),
        ),
        (
            "networking.istio.io/v1",
            "VirtualService",
            json!({ "hosts": ["a.example.com"], "gateways": ["edge"], "http": [{ "route": [{ "destination": { "host": "web" } }] }] }),
        ),
        (
            "gateway.networking.k8s.io/v1",
            "TLSRoute",
            json!({ "hostnames": ["a.example.com"] }),
        ),
    ] {
        let object = json!({ "apiVersion": api_version, "kind": kind, "spec": spec });
        let routes = planned_request_path(&[object]).foreign_routes;
        assert_eq!(routes[0].hosts, ["a.example.com"], "{kind}");
    }
}
