//! Decides which request reaches the backend of a site without doing harm.
//!
//! Even a GET can make an application act, and no name tells whether it will. Quorate therefore
//! requests only a `/` that no rule rewrites, a readiness path, or a path that the user has named.

use quorate_model::snapshot::{ServicePort, ServiceSnapshot, Snapshot};
use quorate_model::{BackendPort, HeaderMatch, PathMatch, Scheme, Site};

use super::fragile::Fragile;

/// How Quorate probes a site that it has discovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Approach {
    /// A GET through the proxy.
    Get,
    /// A GET that a route to other backends may answer, so the backends are asked too.
    SharedGet,
    /// `OPTIONS *` to the proxy, because no harmless GET selects the route. The backends get a GET
    /// for their readiness path, or else the same ping.
    Ping,
    /// The port gets one GET, to find out whether it speaks HTTP.
    Detect,
    /// TCP connects, because the port must never get an HTTP request.
    Connect,
    /// Nothing, because even a connection would do harm.
    Avoid(Fragile),
}

impl Approach {
    pub(crate) fn to_port(port: &ServicePort) -> Self {
        if port.is_mysql {
            Self::Avoid(Fragile::MySql)
        } else if port.is_database || is_ssh(port) {
            Self::Connect
        } else if port.scheme == Scheme::Http {
            Self::Get
        } else {
            Self::Detect
        }
    }

    /// Returns the approach and the path that the backends get, if any is safe. `neighbors` are all
    /// routes at the same address and port, each with whether it may be probed.
    pub(crate) fn to_route(
        snapshot: &Snapshot,
        site: &Site,
        is_named: bool,
        neighbors: &[(&Site, bool)],
    ) -> (Self, Option<String>) {
        if is_named || site.path == "/" {
            let approach = Self::to_path(site, &site.path, is_named, neighbors);
            if approach != Self::Ping {
                return (approach, Some(site.path.clone()));
            }
        }
        match readiness_path(snapshot, site) {
            // The path is safe only for these backends, so no other route may share it.
            Some(path) if Self::to_path(site, path, false, neighbors) == Self::Get => {
                (Self::Get, Some(path.clone()))
            }
            path => (Self::Ping, path.cloned()),
        }
    }

    fn to_path(site: &Site, path: &str, is_named: bool, neighbors: &[(&Site, bool)]) -> Self {
        let is_rewritten = |route: &Site| route.rule.may_rewrite && !is_named;
        let is_served = site.rule.path.matches(&site.path, path) == Some(true);
        if !accepts_get(site) || !is_served || is_rewritten(site) {
            return Self::Ping;
        }
        let mut approach = Self::Get;
        for (other, is_selected) in neighbors {
            if !receives_get_of(other, site, path) || precedence(other) < precedence(site) {
                continue;
            }
            if !is_selected || is_rewritten(other) {
                return Self::Ping;
            }
            if backends(other) != backends(site) {
                if precedence(other) > precedence(site) {
                    return Self::Ping;
                }
                approach = Self::SharedGet;
            }
        }
        approach
    }
}

/// Returns the readiness path that all backends of a route share.
fn readiness_path<'a>(snapshot: &'a Snapshot, site: &Site) -> Option<&'a String> {
    let mut paths = site.backends.iter().enumerate().map(|(index, name)| {
        let port = backend_port(snapshot.service(name)?, site, index)?;
        port.readiness_path.as_ref()
    });
    let first = paths.next()??;
    let is_shared = site.rule.foreign_backends.is_empty() && paths.all(|it| it == Some(first));
    is_shared.then_some(first)
}

/// Returns the port at which `service`, the backend with this `index`, gets a route's requests.
pub(crate) fn backend_port<'a>(
    service: &'a ServiceSnapshot,
    site: &Site,
    index: usize,
) -> Option<&'a ServicePort> {
    let mut ports = service.ports.iter().filter(|it| it.scheme != Scheme::Other);
    ports.find(|port| match site.rule.ports.get(index) {
        Some(Some(BackendPort::Number(number))) => port.port == *number,
        Some(Some(BackendPort::Name(name))) => port.name.as_ref() == Some(name),
        _ => true,
    })
}

/// Only its greeting tells whether the server of such a port is OpenSSH.
pub(crate) fn is_ssh(port: &ServicePort) -> bool {
    let mut words = port.name.iter().flat_map(|name| name.split('-'));
    port.scheme == Scheme::Tcp && (port.port == 22 || words.any(|word| word == "ssh"))
}

/// Returns what distinguishes the backends of one route from those of another.
pub(crate) fn backends(site: &Site) -> impl Ord + use<'_> {
    (
        &site.backends,
        &site.rule.ports,
        &site.rule.foreign_backends,
    )
}

/// Returns whether a GET with known headers meets the rule's conditions. Query parameters are left
/// out, because their values could be secrets and would appear in URLs.
fn accepts_get(site: &Site) -> bool {
    let rule = &site.rule;
    rule.method.as_deref().is_none_or(|method| method == "GET")
        && rule.query.is_empty()
        && rule.headers.iter().all(|header| header.value.is_some())
}

/// Returns whether `other` may match the GET for `path` that probes `site`.
fn receives_get_of(other: &Site, site: &Site, path: &str) -> bool {
    let host = site.host_header();
    let has_header = |wanted: &HeaderMatch| {
        let mut sent = site.rule.headers.iter();
        sent.any(|it| {
            it.name == wanted.name && (wanted.value.is_none() || it.value == wanted.value)
        })
    };
    other
        .rule
        .method
        .as_deref()
        .is_none_or(|method| method == "GET")
        && other.rule.query.is_empty()
        && other.rule.headers.iter().all(has_header)
        && other.serves(host.as_deref(), path)
}

/// Orders the routes that match one request as the Gateway API does. The greatest one wins.
pub(crate) fn precedence(site: &Site) -> impl Ord + use<> {
    let host = site
        .host
        .as_ref()
        .map(|host| (!host.starts_with('*'), host.len()));
    let rule = &site.rule;
    let length = site.path.trim_end_matches('/').len();
    (
        host,
        rule.path == PathMatch::Exact,
        length,
        rule.method.is_some(),
        rule.headers.len(),
    )
}
