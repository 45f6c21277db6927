//! Turns an HTTPRoute into routes, one for each host name, Gateway and match.

use std::collections::BTreeMap;

use kube::ResourceExt;
use kube::api::ApiResource;
use kube::core::GroupVersionKind;
use quorate_model::gap::Gap;
use quorate_model::{BackendPort, EntryKind, EntryPoint, HeaderMatch, Route, RouteRule, Scheme};
use quorate_remote::access::decode_object;
use serde_json::Value;

use super::path::RoutePath;
use crate::api::gateway_api::{
    Filter, Gateway, HttpRoute, Listener, ListenerSet, Match, Reference, Rule,
};
use crate::api::servers::known;
use crate::api::{ApiServers, full_name};

/// The group, usual version, kind and resource of a ListenerSet, and of its experimental form.
const LISTENER_SETS: [[&str; 4]; 2] = [
    [
        "gateway.networking.k8s.io",
        "v1",
        "ListenerSet",
        "listenersets",
    ],
    [
        "gateway.networking.x-k8s.io",
        "v1alpha1",
        "XListenerSet",
        "xlistenersets",
    ],
];
/// A route with only such parents configures a mesh, which has no entry from outside.
const MESH_PARENTS: [&str; 2] = ["Service", "ServiceEntry"];

/// The objects that routes can attach to.
#[derive(Default)]
pub(super) struct Parents {
    gateways: Vec<Gateway>,
    /// Each set with its kind.
    listener_sets: Vec<(&'static str, ListenerSet)>,
}

/// Where the requests for one host name of a route arrive.
#[derive(Default)]
struct Entrance<'a> {
    host: Option<&'a String>,
    addresses: Vec<String>,
    listener: Option<&'a Listener>,
}

impl Parents {
    /// Lists the Gateways, and the kinds of ListenerSet that `routes` refer to.
    pub(super) async fn list(api: &ApiServers, routes: &[HttpRoute], gaps: &mut Vec<Gap>) -> Self {
        let gateways = api.list_custom(&ApiResource::erase::<Gateway>(&())).await;
        let mut parents = Self {
            gateways: known(gateways, gaps),
            listener_sets: Vec::new(),
        };
        for [group, version, kind, plural] in LISTENER_SETS {
            let mut references = routes.iter().flat_map(|route| &route.spec.parent_refs);
            if references.all(|parent| parent.parent_kind() != kind) {
                continue;
            }
            let name = GroupVersionKind::gvk(group, version, kind);
            let resource = ApiResource::from_gvk_with_plural(&name, plural);
            match api.list_custom::<ListenerSet>(&resource).await {
                Ok(sets) => parents
                    .listener_sets
                    .extend(sets.into_iter().map(|set| (kind, set))),
                Err(error) => gaps.push(error.gap(&resource)),
            }
        }
        parents
    }

    /// Returns the parents among objects that are not installed yet.
    pub(super) fn among(objects: &[Value]) -> Self {
        let of_kind = |kind: &'static str| objects.iter().filter(move |it| it["kind"] == kind);
        let mut parents = Self::default();
        parents
            .gateways
            .extend(of_kind("Gateway").filter_map(|it| decode_object(it).ok()));
        for [_, _, kind, _] in LISTENER_SETS {
            let sets = of_kind(kind).filter_map(|it| Some((kind, decode_object(it).ok()?)));
            parents.listener_sets.extend(sets);
        }
        parents
    }

    /// Returns the listeners of a route's parent, with the name of the Gateway that serves them.
    fn listeners(&self, parent: &Reference, namespace: &str) -> Option<(String, &[Listener])> {
        let name = parent.full_name(namespace);
        if parent.parent_kind() == "Gateway" {
            return Some((name.clone(), &self.gateway(&name)?.spec.listeners));
        }
        let mut sets = self.listener_sets.iter();
        let (_, set) =
            sets.find(|(kind, set)| *kind == parent.parent_kind() && full_name(set) == name)?;
        let gateway = set
            .spec
            .parent_ref
            .full_name(&set.namespace().unwrap_or_default());
        Some((gateway, &set.spec.listeners))
    }

    fn gateway(&self, name: &str) -> Option<&Gateway> {
        self.gateways.iter().find(|it| full_name(*it) == name)
    }

    /// Returns one entrance for each Gateway that serves `host`, with HTTPS if possible. Returns one
    /// without an address if no Gateway does.
    fn entrances<'a>(&'a self, route: &HttpRoute, host: Option<&'a String>) -> Vec<Entrance<'a>> {
        let namespace = route.namespace().unwrap_or_default();
        let mut best: BTreeMap<(String, Option<&String>), &Listener> = BTreeMap::new();
        for parent in &route.spec.parent_refs {
            let Some((gateway, listeners)) = self.listeners(parent, &namespace) else {
                continue;
            };
            for listener in listeners.iter().filter(|it| attaches(parent, it)) {
                let served = match (host, &listener.hostname) {
                    (Some(host), Some(pattern)) => match common_host(pattern, host) {
                        None => continue,
                        narrower => narrower,
                    },
                    (host, pattern) => host.or(pattern.as_ref()),
                };
                let known = best.entry((gateway.clone(), served)).or_insert(listener);
                if !known.is_https() && listener.is_https() {
                    *known = listener;
                }
            }
        }
        if best.is_empty() {
            return vec![Entrance {
                host,
                ..Entrance::default()
            }];
        }
        let entrances = best.into_iter().map(|((gateway, host), listener)| {
            let addresses = self
                .gateway(&gateway)
                .into_iter()
                .flat_map(|it| &it.status.addresses);
            Entrance {
                host,
                addresses: addresses.map(|address| address.value.clone()).collect(),
                listener: Some(listener),
            }
        });
        entrances.collect()
    }
}

fn attaches(parent: &Reference, listener: &Listener) -> bool {
    listener.protocol.starts_with("HTTP")
        && (parent.section_name.as_ref()).is_none_or(|name| *name == listener.name)
        && parent.port.is_none_or(|port| port == listener.port)
}

/// Returns the narrower of two host names if they overlap. Either may be a wildcard.
fn common_host<'a>(one: &'a String, other: &'a String) -> Option<&'a String> {
    let mut pairs = [(one, other), (other, one)].into_iter();
    let (_, host) =
        pairs.find(|(pattern, host)| EntryKind::HttpRoute.matches_host(pattern, host))?;
    Some(host)
}

pub(super) fn of_http_route(route: &HttpRoute, parents: &Parents) -> Vec<Route> {
    let is_mesh = |parent: &Reference| MESH_PARENTS.contains(&parent.parent_kind());
    if !route.spec.parent_refs.is_empty() && route.spec.parent_refs.iter().all(is_mesh) {
        return Vec::new();
    }
    let mut hosts = Vec::from_iter(route.spec.hostnames.iter().map(Some));
    if hosts.is_empty() {
        hosts.push(None);
    }
    let entrances = Vec::from_iter(
        hosts
            .into_iter()
            .flat_map(|host| parents.entrances(route, host)),
    );

    let everything = [Match::default()];
    let mut routes = Vec::new();
    for rule in &route.spec.rules {
        let matches = if rule.matches.is_empty() {
            &everything[..]
        } else {
            &rule.matches
        };
        for matched in matches {
            routes.extend(
                entrances
                    .iter()
                    .map(|entrance| of_match(route, rule, matched, entrance)),
            );
        }
    }
    routes
}

fn of_match(route: &HttpRoute, rule: &Rule, matched: &Match, entrance: &Entrance<'_>) -> Route {
    let namespace = route.namespace().unwrap_or_default();
    let backends = rule.backend_refs.iter().filter(|it| it.weight != Some(0));
    let services = backends.clone().filter(|it| it.foreign_backend().is_none());
    let mut weights = Vec::from_iter(services.clone().map(|it| it.weight.unwrap_or(1)));
    if weights.iter().all(|weight| *weight == weights[0]) {
        weights.clear();
    }
    let of_backends = backends.clone().flat_map(|it| &it.filters);
    let mut filters = rule.filters.iter().chain(of_backends);
    let text = matched.path.value.as_deref().unwrap_or("/");
    let path = match matched.path.kind.as_deref() {
        Some("Exact") => RoutePath::exact(text),
        Some("RegularExpression") => RoutePath::pattern(text),
        _ => RoutePath::prefix(text),
    };
    let headers = matched.headers.iter().map(|header| HeaderMatch {
        name: header.name.to_lowercase(),
        value: (header.value.clone())
            .filter(|_| header.kind.as_deref() != Some("RegularExpression")),
    });
    Route {
        entry: EntryPoint::new(EntryKind::HttpRoute, &full_name(route)),
        addresses: entrance.addresses.clone(),
        scheme: if entrance.listener.is_some_and(Listener::is_https) {
            Scheme::Https
        } else {
            Scheme::Http
        },
        port: entrance.listener.map(|listener| listener.port),
        host: entrance.host.cloned(),
        path: path.literal,
        backends: services
            .clone()
            .map(|it| it.full_name(&namespace).into())
            .collect(),
        weights,
        rule: RouteRule {
            path: path.kind,
            method: matched.method.clone(),
            headers: headers.collect(),
            query: matched
                .query_params
                .iter()
                .map(|it| it.name.clone())
                .collect(),
            ports: services
                .map(|it| it.port.map(BackendPort::Number))
                .collect(),
            foreign_backends: backends.filter_map(Reference::foreign_backend).collect(),
            authenticators: (rule.filters.iter())
                .filter_map(|it| {
                    Some(
                        it.external_auth
                            .as_ref()?
                            .backend_ref
                            .full_name(&namespace)
                            .into(),
                    )
                })
                .collect(),
            has_retries: rule.retry.is_some(),
            may_rewrite: filters.any(Filter::may_rewrite_path),
        },
    }
}
