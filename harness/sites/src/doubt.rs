//! The reasons why a site cannot be probed, and the gap that each one leaves.

use std::fmt;

use quorate_model::gap::Gap;
use quorate_model::{EntryKind, Scheme, ServiceName, Site};

use super::discovery::port_number;
use super::fragile::Fragile;

/// Why Quorate cannot tell by itself whether a site works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Doubt {
    /// The site has no address.
    NoAddress,
    /// The site fails before the first step, with this error.
    Down(String),
    /// The ingress controller answers as if it did not have the route.
    Unrouted,
    /// No request through the proxy proves that the application works, and its backend does not
    /// either.
    Hidden(Hindrance),
    /// No path is known to be safe, so the site gets only pings.
    NoSafePath,
    /// The port does not speak HTTP, so the site gets only TCP connections.
    OnlyConnects,
    /// Even a connection would do harm.
    Fragile(Fragile),
}

/// Why a backend does not show whether the application works. Most cases name its Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hindrance {
    /// The kind and name of a backend that is not a Service.
    Foreign(String),
    /// The Service does not exist.
    Missing(ServiceName),
    /// The Service is headless.
    NoClusterIp(ServiceName),
    /// The Service lacks the route's port.
    NoPort(ServiceName),
    /// The Service and the error.
    Fails(ServiceName, String),
    /// The Service, and the status with which a proxy answers for it.
    IsProxy(ServiceName, u16),
    /// The error that prevents listing the pods.
    UnknownPods(String),
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign(backend) => write!(f, "its backend {backend} is not an ordinary Service"),
            Self::Missing(service) => write!(f, "its Service {service} does not exist"),
            Self::NoClusterIp(service) => write!(f, "its Service {service} has no cluster IP"),
            Self::NoPort(service) => write!(f, "its Service {service} lacks the route's port"),
            Self::Fails(service, error) => {
                write!(
                    f,
                    "requests from the nodes to its Service {service} fail ({error})"
                )
            }
            Self::IsProxy(service, status) => {
                write!(
                    f,
                    "its Service {service} leads to a proxy that answers {status}"
                )
            }
            Self::UnknownPods(error) => write!(f, "its pods cannot be listed ({error})"),
        }
    }
}

impl Doubt {
    /// Returns the gap that the doubt leaves for `site`.
    pub fn gap(&self, id: &str, site: &Site) -> Gap {
        let (reason, fix) = match self {
            Self::NoAddress => ("it has no address".to_owned(), address_fix(site).to_owned()),
            Self::Down(error) => (
                format!("it does not work from this host before the first step: {error}"),
                format!(
                    "repair the site, make it reachable from this host, or {}",
                    exclusion(id)
                ),
            ),
            Self::Unrouted => (
                "only the ingress controller answers, with its own 404".to_owned(),
                "check that the controller accepts the route, and that its Service has ready pods"
                    .to_owned(),
            ),
            Self::Hidden(hindrance) => (
                format!("no answer proves that the application works, because {hindrance}"),
                format!(
                    "add a request that reaches the application under `always`, either `{}` or `{}`",
                    http_entry(site, Some("Authorization: Bearer TOKEN")),
                    journey_entry(site)
                ),
            ),
            Self::NoSafePath => (
                "it gets only pings, because no request for it is known to be harmless".to_owned(),
                format!(
                    "give its pods a `readinessProbe` with `httpGet` on the route's port. Or add \
                     `{}` under `always`, with a PATH of this route that is safe to request",
                    http_entry(
                        &Site {
                            path: "PATH".to_owned(),
                            ..site.clone()
                        },
                        None
                    )
                ),
            ),
            Self::OnlyConnects => (
                "it gets only TCP connections, which a frozen server still accepts".to_owned(),
                format!(
                    "add a database client with `address: {}` and `from: nodes` under `clients`, \
                     add a `journey` that uses `{}`, or {}",
                    cluster_address(site),
                    destination(site),
                    exclusion(id)
                ),
            ),
            Self::Fragile(Fragile::MySql) => (
                "MySQL and MariaDB block a host whose connections end before a login".to_owned(),
                format!(
                    "add a database client with `address: {}` and `from: nodes` under `clients`, or {}",
                    cluster_address(site),
                    exclusion(id)
                ),
            ),
            Self::Fragile(Fragile::OpenSsh) => (
                "OpenSSH blocks a host whose connections end before a login".to_owned(),
                format!(
                    "add a `journey` that logs in to `{}`, or {}",
                    destination(site),
                    exclusion(id)
                ),
            ),
        };
        Gap::new(id, format!("{} ({})", site.entry, site.url()), reason, fix)
    }
}

pub(crate) fn address_fix(site: &Site) -> &'static str {
    match site.entry.kind {
        EntryKind::Service => {
            "install a load balancer such as MetalLB with a free address in its pool, or use `type: NodePort`"
        }
        EntryKind::Ingress => {
            "check that a controller serves its `ingressClassName`, and that the controller's Service has an address"
        }
        EntryKind::HttpRoute => "check that its `parentRefs` name a Gateway that has an address",
    }
}

fn exclusion(gap_id: &str) -> String {
    let name = gap_id
        .trim_prefix("site:")
        .split('#')
        .next()
        .unwrap_or_default();
    format!("add `{name:?}` to the list `exclude` under `sites`")
}

fn cluster_address(site: &Site) -> String {
    let service = &site.backends[0];
    format!(
        "{}.{}.svc:{}",
        service.short(),
        service.namespace(),
        port_number(site).unwrap_or_default()
    )
}

/// Returns the keys by which a client names `site`, except for its host name.
fn destination(site: &Site) -> String {
    let mut keys = format!("{}: {}", site.entry.kind, site.entry.name);
    keys.extend(port_number(site).map(|port| format!(", port: {port}")));
    if site.path != "/" || site.rule.may_rewrite {
        keys += &format!(", path: {:?}", site.path);
    }
    keys
}

fn http_entry(site: &Site, header: Option<&str>) -> String {
    let mut headers = Vec::from_iter(site.host_header().map(|host| format!("Host: {host:?}")));
    headers.extend(header.map(str::to_owned));
    let insecure = if site.scheme == Scheme::Https {
        ", insecure: true"
    } else {
        ""
    };
    format!(
        "http: {{ {}, headers: {{ {} }}{insecure}, outage-below: 30s }}",
        destination(site),
        headers.join(", ")
    )
}

fn journey_entry(site: &Site) -> String {
    let host = site
        .host_header()
        .map_or_default(|host| format!(", host: {host:?}"));
    format!(
        "journey: {{ name: login, run: hurl login.hurl, {}{host}, outage-below: 30s }}",
        destination(site)
    )
}
