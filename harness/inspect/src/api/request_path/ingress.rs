//! Turns an Ingress into routes.

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, Ingress, IngressBackend, IngressServiceBackend,
};
use kube::ResourceExt;
use quorate_model::{BackendPort, EntryKind, EntryPoint, Route, RouteRule, Scheme, ServiceName};

use super::path::{RoutePath, SPECIAL};
use crate::api::annotations::can_rewrite;
use crate::api::full_name;

/// Returns a route for each path of each rule, and one for the default backend.
pub(super) fn of_ingress(ingress: &Ingress) -> Vec<Route> {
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
    let route = |host: Option<&String>, path: RoutePath, backend: &IngressBackend| {
        let services = backend.service.iter();
        let resources = backend.resource.iter();
        let may_rewrite = may_rewrite(ingress, &path);
        Route {
            entry: EntryPoint::new(EntryKind::Ingress, &full_name(ingress)),
            addresses: addresses.clone(),
            scheme: if has_tls(host) {
                Scheme::Https
            } else {
                Scheme::Http
            },
            port: None,
            host: host.cloned(),
            path: path.literal,
            weights: Vec::new(),
            backends: Vec::from_iter(
                services
                    .clone()
                    .map(|it| ServiceName::new(&namespace, &it.name)),
            ),
            rule: RouteRule {
                path: path.kind,
                ports: services.map(port).collect(),
                foreign_backends: Vec::from_iter(
                    resources.map(|it| format!("{} {}", it.kind, it.name)),
                ),
                may_rewrite,
                ..RouteRule::default()
            },
        }
    };

    let mut routes = Vec::new();
    for rule in spec.rules.iter().flatten() {
        let host = rule.host.as_ref();
        for path in rule.http.iter().flat_map(|http| &http.paths) {
            routes.push(route(host, path_of(path), &path.backend));
        }
    }
    if let Some(backend) = &spec.default_backend {
        routes.push(route(None, RoutePath::prefix("/"), backend));
    }
    routes
}

fn may_rewrite(ingress: &Ingress, path: &RoutePath) -> bool {
    ingress.annotations().iter().any(|(key, value)| {
        let stays_at_root = path.literal == "/" && ["/", "/$1"].contains(&value.as_str());
        can_rewrite(key) && !stays_at_root
    })
}

/// Controllers enable patterns by annotations of their own, so only the text can reveal one.
fn path_of(path: &HTTPIngressPath) -> RoutePath {
    let text = path.path.as_deref().unwrap_or("/");
    if path.path_type == "Exact" {
        RoutePath::exact(text)
    } else if text.contains(SPECIAL) {
        RoutePath::pattern(text)
    } else {
        RoutePath::prefix(text)
    }
}

fn port(service: &IngressServiceBackend) -> Option<BackendPort> {
    let port = service.port.as_ref()?;
    match port.number {
        Some(number) => number.try_into().ok().map(BackendPort::Number),
        None => port.name.clone().map(BackendPort::Name),
    }
}
