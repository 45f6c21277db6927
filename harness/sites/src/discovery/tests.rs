use std::time::Duration;

use quorate_inspect::planned_request_path;
use quorate_model::{ClientId, ServiceName};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::super::fragile::Fragile;
use super::*;

/// Each path is its text, its `pathType` and its Service.
pub(crate) fn ingress(name: &str, host: &str, paths: &[(&str, &str, &str)]) -> Value {
    let paths = paths.iter().map(|(path, kind, service)| {
        let backend = json!({ "service": { "name": service, "port": { "number": 80 } } });
        json!({ "path": path, "pathType": kind, "backend": backend })
    });
    json!({
        "kind": "Ingress",
        "metadata": { "namespace": "default", "name": name },
        "spec": { "rules": [{ "host": host, "http": { "paths": Vec::from_iter(paths) } }] },
    })
}

pub(crate) fn node_ports(name: &str, ports: &Value) -> Value {
    json!({
        "kind": "Service",
        "metadata": { "namespace": "default", "name": name },
        "spec": { "type": "NodePort", "ports": ports },
    })
}

fn http_route(name: &str, host: &str, rules: &[(Value, &str)]) -> Value {
    let rules = rules.iter().map(|(matches, service)| {
        json!({ "matches": matches, "backendRefs": [{ "name": service, "port": 80 }] })
    });
    json!({
        "kind": "HTTPRoute",
        "metadata": { "namespace": "default", "name": name },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": [host], "rules": Vec::from_iter(rules) },
    })
}

/// Returns the backends of each probe, with its approach.
fn approaches(objects: &[Value], selection: &SiteSelection) -> Vec<(String, Approach)> {
    let found = discover(&planned_request_path(objects), selection).sites;
    let each = found.iter().map(|it| {
        (
            it.site.backends.concat().replace("default/", ""),
            it.approach,
        )
    });
    each.collect()
}

#[track_caller]
fn assert_approaches(objects: &[Value], selection: &SiteSelection, expected: &[(&str, Approach)]) {
    let expected = expected
        .iter()
        .map(|(name, approach)| ((*name).to_owned(), *approach));
    assert_eq!(approaches(objects, selection), Vec::from_iter(expected));
}

fn excluding(name: &str) -> SiteSelection {
    SiteSelection {
        exclude: vec![name.to_owned()],
        ..SiteSelection::default()
    }
}

#[test]
fn rules_that_differ_by_method_header_or_pattern_keep_their_backends() {
    let route = http_route(
        "shop",
        "shop.example.com",
        &[
            (
                json!([{ "path": { "value": "/orders" }, "method": "GET" }]),
                "read",
            ),
            (
                json!([{ "path": { "value": "/orders" }, "method": "POST" }]),
                "write",
            ),
            (json!([]), "web"),
            (
                json!([{ "headers": [{ "name": "X-Tenant", "value": "big" }] }]),
                "big",
            ),
        ],
    );
    let api = ingress(
        "api",
        "api.example.com",
        &[
            ("/v[0-9]+/users", "ImplementationSpecific", "users"),
            ("/v[0-9]+/payments", "ImplementationSpecific", "payments"),
            ("/files(/|$)(.*)", "ImplementationSpecific", "files"),
        ],
    );
    let found = discover(
        &planned_request_path(&[route, api]),
        &SiteSelection::default(),
    )
    .sites;
    let ids = found
        .iter()
        .map(|it| ClientId::Probe(it.probe(true)).metric_id());
    assert_eq!(
        Vec::from_iter(ids),
        [
            "ingress/api /v[0-9]+/users (ping)",
            "ingress/api /v[0-9]+/payments (rule 2, ping)",
            "ingress/api /files(/|$)(.*) (ping)",
            "httproute/shop",
            "httproute/shop / (rule 2)+x-tenant=#2a21",
            "httproute/shop /orders (GET, ping)",
            "httproute/shop /orders (POST, rule 2, ping)",
        ]
    );
    assert_eq!(found[4].probe(true).headers["x-tenant"].value, "big");
}

#[test]
fn each_host_and_backend_gets_one_probe_on_its_most_general_route() {
    let objects = [
        ingress(
            "a",
            "a.example.com",
            &[
                ("/api/v1", "Prefix", "api"),
                ("/hooks/redeploy", "Exact", "web"),
            ],
        ),
        ingress(
            "b",
            "a.example.com",
            &[
                ("/api", "Prefix", "api"),
                ("/shop/catalog/all-items", "Prefix", "web"),
            ],
        ),
        ingress("c", "c.example.com", &[("/", "Prefix", "web")]),
    ];
    let found = discover(&planned_request_path(&objects), &SiteSelection::default()).sites;
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| it.site.to_string())),
        [
            "a.example.com/api",
            "a.example.com/shop/catalog/all-items",
            "c.example.com"
        ]
    );
}

/// Returns the path that the probe of the Service `web` requests through the proxy, if any, and the
/// path that its backends get.
fn requested(objects: &[Value], include: &[&str]) -> (Option<String>, Option<String>) {
    let selection = SiteSelection {
        include: include.iter().map(|it| (*it).to_owned()).collect(),
        ..SiteSelection::default()
    };
    let found = discover(&planned_request_path(objects), &selection).sites;
    let found = found
        .iter()
        .find(|it| it.site.backends == ["default/web"])
        .unwrap();
    let SiteProbe { path, is_ping, .. } = found.wanted.clone();
    let through_proxy = (!is_ping).then(|| path.unwrap_or_else(|| found.site.path.clone()));
    (through_proxy, found.path.clone())
}

fn route(path: &str) -> Value {
    ingress("web", "a.example.com", &[(path, "Prefix", "web")])
}

fn annotated(mut object: Value, key: &str, value: &str) -> Value {
    object["metadata"]["annotations"] = json!({ key: value });
    object
}

fn both(path: &str) -> (Option<String>, Option<String>) {
    (Some(path.to_owned()), Some(path.to_owned()))
}

#[test]
fn only_the_root_or_a_named_path_is_requested() {
    assert_eq!(requested(&[route("/")], &[]), both("/"));
    for path in ["/truncate", "/payments/charge", "/loeschen", "/healthz"] {
        let objects = [route(path)];
        for include in [
            &[][..],
            &["a.example.com"],
            &["a.example.com/*"],
            &["ingress/web"],
        ] {
            assert_eq!(requested(&objects, include), (None, None), "{include:?}");
        }
        let name = format!("a.example.com{path}");
        assert_eq!(requested(&objects, &[&name]), both(path));
    }
}

#[test]
fn root_that_may_be_rewritten_is_not_requested() {
    let target = "nginx.ingress.kubernetes.io/rewrite-target";
    let filtered = |pointer: &str, filter: Value| {
        let mut object = http_route("web", "a.example.com", &[(json!([]), "web")]);
        object.pointer_mut(pointer).unwrap()["filters"] = json!([filter]);
        vec![object]
    };
    let rewrite = json!({ "urlRewrite": { "path": { "replaceFullPath": "/purge" } } });
    let exact = ingress("other", "a.example.com", &[("/", "Exact", "web")]);
    for objects in [
        vec![annotated(route("/"), target, "/purge")],
        vec![annotated(
            route("/"),
            "traefik.ingress.kubernetes.io/router.middlewares",
            "a@file",
        )],
        vec![route("/"), annotated(exact, target, "/purge")],
        filtered("/spec/rules/0", rewrite.clone()),
        filtered("/spec/rules/0/backendRefs/0", rewrite),
        filtered("/spec/rules/0", json!({ "extensionRef": { "name": "a" } })),
    ] {
        assert_eq!(requested(&objects, &[]), (None, None), "{objects:?}");
    }
    for objects in [
        vec![annotated(route("/"), target, "/")],
        vec![annotated(route("/"), "cert-manager.io/issuer", "a")],
        filtered(
            "/spec/rules/0",
            json!({ "urlRewrite": { "hostname": "b" } }),
        ),
    ] {
        assert_eq!(requested(&objects, &[]), both("/"), "{objects:?}");
    }
}

#[test]
fn readiness_path_is_requested_only_where_it_reaches_its_own_pods() {
    let service = json!({
        "kind": "Service",
        "metadata": { "namespace": "default", "name": "web" },
        "spec": { "selector": { "app": "web" }, "ports": [{ "port": 80, "targetPort": "http" }] },
    });
    let pods = |image: &str, path: &str, port: u16| {
        json!({
            "kind": "Deployment",
            "metadata": { "namespace": "default", "name": "web" },
            "spec": { "template": {
                "metadata": { "labels": { "app": "web" } },
                "spec": { "containers": [{
                    "name": "web",
                    "image": image,
                    "ports": [{ "name": "http", "containerPort": 8080 }],
                    "readinessProbe": { "httpGet": { "path": path, "port": port } },
                }] },
            } },
        })
    };
    let ready = pods("shop", "/api/ready", 8080);
    let only_direct = (None, Some("/api/ready".to_owned()));
    let other = ingress(
        "other",
        "a.example.com",
        &[("/api/ready", "Exact", "other")],
    );
    let rewritten = annotated(route("/api"), "haproxy.org/path-rewrite", "/purge");
    for (mut objects, expected) in [
        (vec![route("/api"), ready.clone()], both("/api/ready")),
        (vec![route("/charge"), ready.clone()], only_direct.clone()),
        (vec![rewritten, ready.clone()], only_direct.clone()),
        (vec![route("/api"), other, ready.clone()], only_direct),
        (
            vec![route("/api"), ready, pods("shop", "/b", 8080)],
            (None, None),
        ),
        (
            vec![route("/api"), pods("shop", "/api/ready", 9090)],
            (None, None),
        ),
        (
            vec![route("/api"), pods("nginx", "/api/ready", 8080)],
            (None, None),
        ),
    ] {
        objects.push(service.clone());
        assert_eq!(requested(&objects, &[]), expected, "{objects:?}");
    }
}

#[test]
fn get_that_another_route_could_answer_does_not_count_alone() {
    let all = SiteSelection::default();
    let shadowed = [
        ingress("tenants", "*.example.com", &[("/", "Prefix", "tenants")]),
        ingress("www", "www.example.com", &[("/", "Prefix", "www")]),
    ];
    assert_approaches(
        &shadowed,
        &all,
        &[("tenants", Approach::Ping), ("www", Approach::Get)],
    );
    let twins = [
        ingress("canary", "a.example.com", &[("/", "Prefix", "new")]),
        ingress("stable", "a.example.com", &[("/", "Prefix", "old")]),
    ];
    assert_approaches(
        &twins,
        &all,
        &[("new", Approach::SharedGet), ("old", Approach::SharedGet)],
    );
    assert_approaches(
        &twins,
        &excluding("ingress/canary"),
        &[("old", Approach::Ping)],
    );
}

#[test]
fn ports_are_listed_before_they_have_a_node_port() {
    let ports = json!([
        { "name": "web", "port": 80 },
        { "name": "smtp", "port": 25 },
        { "port": 5432 },
        { "port": 13306, "targetPort": 3306 },
        { "name": "mariadb", "port": 7000 },
        { "port": 53, "protocol": "UDP" },
    ]);
    let snapshot = planned_request_path(&[node_ports("misc", &ports)]);
    let discovery = discover(&snapshot, &SiteSelection::default());
    let found = discovery
        .sites
        .iter()
        .map(|it| (it.gap_id.as_str(), it.approach));
    assert_eq!(
        Vec::from_iter(found),
        [
            ("site:service/misc:80", Approach::Get),
            ("site:service/misc:25", Approach::Detect),
            ("site:service/misc:5432", Approach::Connect),
            ("site:service/misc:13306", Approach::Avoid(Fragile::MySql)),
            ("site:service/misc:7000", Approach::Avoid(Fragile::MySql)),
        ]
    );
    assert_eq!(discovery.datagram_ports.len(), 1);
}

#[test]
fn sites_are_selected_by_object_host_path_or_port() {
    let objects = [
        ingress(
            "shop",
            "shop.example.com",
            &[("/", "Prefix", "web"), ("/admin", "Prefix", "admin")],
        ),
        node_ports("mail", &json!([{ "port": 25 }, { "port": 143 }])),
    ];
    let snapshot = planned_request_path(&objects);
    for (name, left) in [
        ("shop.example.com", 2),
        ("shop.example.com/admin", 3),
        ("ingress/shop:shop.example.com/admin", 3),
        ("*/default/*", 0),
        ("service/mail", 2),
        ("service/mail:25", 3),
    ] {
        let discovery = discover(&snapshot, &excluding(name));
        assert_eq!(discovery.sites.len(), left, "{name}");
        assert!(discovery.unknown_name.is_none(), "{name}");
        let only = SiteSelection {
            include: vec![name.to_owned()],
            ..SiteSelection::default()
        };
        assert_eq!(discover(&snapshot, &only).sites.len(), 4 - left, "{name}");
    }
    let typo = discover(&snapshot, &excluding("service/mial")).unknown_name;
    assert!(typo.unwrap().fix.contains("`service/mail`"));
}

#[test]
fn pattern_for_objects_matches_no_path() {
    let mut staging = ingress("web", "test.example.com", &[("/", "Prefix", "web")]);
    staging["metadata"]["namespace"] = "staging".into();
    let docs = ingress(
        "docs",
        "a.example.com",
        &[("/staging/web", "Prefix", "docs")],
    );
    let objects = [staging, docs];
    for (pattern, left) in [
        ("*/staging/*", "docs"),
        ("ingress/*/web", "docs"),
        ("*/web", "docs"),
        ("*.example.com/staging/*", "staging/web"),
    ] {
        let found = approaches(&objects, &excluding(pattern));
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| &it.0)),
            [left],
            "{pattern}"
        );
    }
}

#[test]
fn excluded_path_covers_the_routes_below_it() {
    let paths = [
        ("/export", "Prefix", "export"),
        ("/export/all", "Prefix", "all"),
        ("/exporter", "Prefix", "other"),
    ];
    let objects = [ingress("web", "a.example.com", &paths)];
    for name in ["a.example.com/export", "a.example.com/export/"] {
        assert_approaches(&objects, &excluding(name), &[("other", Approach::Ping)]);
    }
}

#[test]
fn many_sites_share_a_rate_that_still_measures_the_threshold() {
    for (count, limit, set, expected) in [
        (50, 30, None, 4),
        (100, 30, None, 2),
        (1000, 30, None, 1),
        (1000, 1, None, 2),
        (1000, 30, Some(10), 10),
    ] {
        let selection = SiteSelection {
            rate: set,
            outage_below: Some(Duration::from_secs(limit)),
            ..SiteSelection::default()
        };
        assert_eq!(rate(&selection, count), expected, "{count} sites");
    }
}

/// A generated rule, which the test routes by itself.
#[derive(Debug)]
struct Rule {
    host: &'static str,
    kind: &'static str,
    path: &'static str,
    method: Option<&'static str>,
    tenant: Option<&'static str>,
    service: String,
}

impl Rule {
    fn generate(random: &mut StdRng) -> Self {
        let paths = [
            ("PathPrefix", "/"),
            ("PathPrefix", "/api"),
            ("PathPrefix", "/api/v1"),
            ("Exact", "/"),
            ("Exact", "/api"),
            ("Exact", "/hooks/redeploy"),
            ("RegularExpression", "/v[0-9]+/users"),
        ];
        let (kind, path) = *paths.choose(random).unwrap();
        Self {
            host: ["a.example.com", "www.example.com", "*.example.com"]
                .choose(random)
                .unwrap(),
            kind,
            path,
            method: *[None, None, Some("GET"), Some("POST")]
                .choose(random)
                .unwrap(),
            tenant: *[None, None, Some("big"), Some("small")]
                .choose(random)
                .unwrap(),
            service: format!("s{}", random.random_range(0..6)),
        }
    }

    fn object(&self, name: &str, random: &mut StdRng) -> Value {
        if self.method.is_none() && self.tenant.is_none() && random.random() {
            let kind = match self.kind {
                "PathPrefix" => "Prefix",
                "Exact" => "Exact",
                _ => "ImplementationSpecific",
            };
            return ingress(name, self.host, &[(self.path, kind, &self.service)]);
        }
        let headers = self
            .tenant
            .map(|value| json!({ "name": "x-tenant", "value": value }));
        let matches = json!([{
            "path": { "type": self.kind, "value": self.path },
            "method": self.method,
            "headers": Vec::from_iter(headers),
        }]);
        http_route(name, self.host, &[(matches, &self.service)])
    }

    /// Returns the rule's rank among those that match a GET, or `None` if it does not match.
    fn rank(&self, host: &str, path: &str, tenant: Option<&str>) -> Option<[usize; 5]> {
        let has_path = match self.kind {
            "Exact" => path == self.path,
            "PathPrefix" => path.starts_with(self.path),
            _ => false,
        };
        let matches = has_path
            && host.ends_with(self.host.trim_start_matches('*'))
            && self.method != Some("POST")
            && (self.tenant.is_none() || self.tenant == tenant);
        matches.then_some([
            (self.host == host).into(),
            (self.kind == "Exact").into(),
            self.path.len(),
            self.method.is_some().into(),
            self.tenant.is_some().into(),
        ])
    }
}

#[test]
fn every_backend_of_generated_routes_is_reached_without_an_action() {
    for seed in 0..300 {
        let mut random = StdRng::seed_from_u64(seed);
        let rules =
            Vec::from_iter((0..random.random_range(1..12)).map(|_| Rule::generate(&mut random)));
        let objects = rules
            .iter()
            .enumerate()
            .map(|(index, rule)| rule.object(&format!("r{}", index % 3), &mut random));
        let snapshot = planned_request_path(&Vec::from_iter(objects));
        let found = discover(&snapshot, &SiteSelection::default()).sites;

        for rule in &rules {
            let backend = [ServiceName::new("default", &rule.service)];
            let probes = found.iter().filter(|it| {
                it.site.host.as_deref() == Some(rule.host) && it.site.backends == backend
            });
            assert_eq!(probes.count(), 1, "seed {seed}: {rule:?}");
        }
        let clients = BTreeSet::from_iter(
            found
                .iter()
                .map(|it| ClientId::Probe(it.probe(true)).metric_id()),
        );
        let gap_ids = BTreeSet::from_iter(found.iter().map(|it| &it.gap_id));
        assert_eq!(
            [clients.len(), gap_ids.len()],
            [found.len(); 2],
            "seed {seed}"
        );

        // The other approaches ask the backend itself, or leave a gap.
        for probed in found.iter().filter(|it| it.approach != Approach::Ping) {
            let site = &probed.site;
            assert_eq!(probed.path.as_deref(), Some("/"), "seed {seed}");
            let probe = probed.probe(true);
            let tenant = probe.headers.get("x-tenant").map(|it| it.value.as_str());
            let rank = |rule: &Rule| rule.rank(&site.host_header().unwrap(), &site.path, tenant);
            let best = rules.iter().filter_map(rank).max().unwrap();
            let winners = rules.iter().filter(|rule| rank(rule) == Some(best));
            let mut are_its_own =
                winners.map(|rule| site.backends == [ServiceName::new("default", &rule.service)]);
            let is_reached = match probed.approach {
                Approach::Get => are_its_own.all(|is_own| is_own),
                _ => are_its_own.any(|is_own| is_own),
            };
            assert!(is_reached, "seed {seed}: {site} among {rules:#?}");
        }
    }
}
