//! Finds the site that receives a probe's requests, and the backends behind it.

use quorate_model::problem::Problem;
use quorate_model::snapshot::Snapshot;
use quorate_model::{
    ClientId, Destination, EntryKind, EntryPoint, HeaderMatch, Probe, Scheme, Site, SiteAddress,
    SiteProbe, with_port,
};
use quorate_observers::probe::Backend;
use quorate_syntax::did_you_mean;

use crate::approach::{backend_port, precedence};
use crate::discovery;
use crate::doubt::{Hindrance, address_fix};

/// Returns true if Quorate itself sends the client's requests to sites that it must look up.
pub fn names_sites(client: &ClientId) -> bool {
    client.site().is_some() && client.journey().is_none() || *client == ClientId::ALL_SITES
}

/// Returns the default probe of an entry point.
pub fn probe_of(entry: &EntryPoint, is_http: bool) -> Probe {
    Probe::to(Destination::Site(SiteProbe {
        entry: entry.clone(),
        is_http,
        path: None,
        port: None,
        is_discovered: false,
        is_ping: false,
        rule: None,
    }))
}

/// Returns the site of an entry point that matches a probe's port, `Host` header and path.
pub fn select(snapshot: &Snapshot, probe: &Probe) -> Result<Site, Problem> {
    let Destination::Site(wanted) = &probe.to else {
        unreachable!("{probe} does not name a site");
    };
    let EntryPoint { kind, name } = &wanted.entry;
    let (own, others): (Vec<_>, Vec<_>) =
        (snapshot.sites().into_iter()).partition(|site| site.entry == wanted.entry);
    if own.is_empty() {
        let others = others.iter().filter(|site| site.entry.kind == *kind);
        let names = others.map(|site| site.entry.name.as_str());
        let elsewhere = names
            .clone()
            .find(|other| other.ends_with(&format!("/{name}")));
        let fix = did_you_mean(elsewhere.unwrap_or(name), names)
            .unwrap_or_else(|| "add it to `workload`, or write `NAMESPACE/NAME`".to_owned());
        let kind = match kind {
            EntryKind::Service => "LoadBalancer or NodePort Service",
            _ => kind.title(),
        };
        return Err(Problem::new(
            format!("the cluster has no {kind} `{name}`"),
            fix,
        ));
    }
    let is_suitable = |site: &&Site| {
        let host = probe.host_header().or(site.host.as_deref());
        site.scheme != Scheme::Other
            && wanted
                .port
                .is_none_or(|port| port == site.port || Some(port) == discovery::port_number(site))
            && site.serves(host, wanted.path.as_ref().unwrap_or(&site.path))
    };
    let mut suitable = Vec::from_iter(own.iter().filter(is_suitable));
    if wanted.is_http && wanted.path.is_none() && probe.journey.is_none() {
        let first = suitable.first().copied();
        let is_rewritten = |site: &Site| {
            let host = probe.host_header().or(site.host.as_deref());
            own.iter().chain(&others).any(|route| {
                route.rule.may_rewrite
                    && route.serves(host, "/")
                    && precedence(route) >= precedence(site)
            })
        };
        suitable.retain(|site| site.path == "/" && !is_rewritten(site));
        if let Some(first) = first.filter(|_| suitable.is_empty()) {
            return Err(Problem::new(
                format!(
                    "{} has no route that passes `/` on unchanged, and any other path could be an action",
                    wanted.entry
                ),
                format!(
                    "set `path` to one that is safe to request, or write `path: {:?}` if that is safe",
                    first.path
                ),
            ));
        }
    }
    // Routers choose the longest matching path, and then the rule with the most conditions.
    let site = suitable.into_iter().rev().max_by_key(|site| {
        let length = site.path.len().cast_signed();
        let is_met = meets_conditions(probe, site);
        let conditions = if is_met {
            site.rule.conditions().len()
        } else {
            0
        };
        (
            is_met,
            if wanted.path.is_some() {
                length
            } else {
                -length
            },
            conditions,
        )
    });
    site.cloned().ok_or_else(|| {
        let urls = Vec::from_iter(own.iter().map(Site::url)).join(", ");
        let fix = format!("set `port`, `path` or the `Host` header to match one of {urls}");
        Problem::new(format!("no port or rule matches {probe}"), fix)
    })
}

/// Returns whether a probe's request has the method, headers and parameters that a rule demands.
fn meets_conditions(probe: &Probe, site: &Site) -> bool {
    let exchange = probe.exchange.clone().unwrap_or_default();
    let path = match &probe.to {
        Destination::Site(wanted) => wanted.path.as_deref().unwrap_or_default(),
        _ => "",
    };
    let has_header = |wanted: &HeaderMatch| {
        probe.headers.iter().any(|(name, header)| {
            name.eq_ignore_ascii_case(&wanted.name)
                && wanted.value.iter().all(|it| *it == header.value)
        })
    };
    let has_parameter = |name: &String| path.split(['?', '&', '=']).any(|word| word == name);
    site.rule
        .method
        .iter()
        .all(|method| method == exchange.method())
        && site.rule.headers.iter().all(has_header)
        && site.rule.query.iter().all(has_parameter)
}

/// Fails if the site has no address yet.
pub fn require_address(site: &Site) -> Result<(), Problem> {
    if site.address != SiteAddress::Unassigned {
        return Ok(());
    }
    let EntryPoint { kind, name } = &site.entry;
    let problem = format!("the {} `{name}` has no address", kind.title());
    Err(Problem::new(problem, address_fix(site)))
}

/// Returns the route that receives a probe's requests to `address`, and their path.
pub fn route_of(
    snapshot: &Snapshot,
    probe: &Probe,
    address: &str,
    is_machine: bool,
) -> Option<(Site, String)> {
    let Destination::Http(url) = &probe.to else {
        return None;
    };
    let url: http::Uri = url.parse().ok()?;
    let default_port = if url.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let path = url.path_and_query().map_or("/", |path| path.as_str());
    let receives = |site: &Site| {
        let has_address = match &site.address {
            SiteAddress::External(own) => own == address,
            SiteAddress::Nodes => is_machine,
            SiteAddress::Unassigned => false,
        };
        has_address
            && site.entry.kind != EntryKind::Service
            && site.port == url.port_u16().unwrap_or(default_port)
            && site.serves(probe.host_header().or(url.host()), path)
            && meets_conditions(probe, site)
    };
    let sites = snapshot.sites().into_iter().filter(receives);
    Some((sites.max_by_key(precedence)?, path.to_owned()))
}

/// Returns the addresses of a route's backends inside the cluster.
pub fn backends(snapshot: &Snapshot, site: &Site) -> Result<Vec<Backend>, Hindrance> {
    if let Some(foreign) = site.rule.foreign_backends.first() {
        return Err(Hindrance::Foreign(foreign.clone()));
    }
    let mut backends = Vec::new();
    for (index, name) in site.backends.iter().enumerate() {
        let service = snapshot
            .service(name)
            .ok_or_else(|| Hindrance::Missing(name.clone()))?;
        let address = service
            .address
            .as_ref()
            .ok_or_else(|| Hindrance::NoClusterIp(name.clone()))?;
        let port = backend_port(service, site, index);
        let port = port.ok_or_else(|| Hindrance::NoPort(name.clone()))?;
        backends.push(Backend {
            service: name.clone(),
            address: with_port(address, port.port),
            weight: site.weights.get(index).copied().unwrap_or(1),
        });
    }
    Ok(backends)
}

#[cfg(test)]
mod tests {
    use quorate_inspect::planned_request_path;
    use serde_json::json;

    use super::*;

    /// An Ingress with two hosts, a pending LoadBalancer Service, and a NodePort Service for UDP.
    fn cluster() -> Snapshot {
        let rule = |host, paths: &[(&str, &str)]| {
            let paths = paths.iter().map(
                |(path, name)| json!({ "path": path, "backend": { "service": { "name": name } } }),
            );
            json!({ "host": host, "http": { "paths": Vec::from_iter(paths) } })
        };
        planned_request_path(&[
            json!({
                "kind": "Ingress",
                "metadata": { "namespace": "shop", "name": "web" },
                "spec": { "rules": [
                    rule("a.example.com", &[("/api", "api"), ("/", "front")]),
                    rule("b.example.com", &[("/", "blog")]),
                ] },
            }),
            json!({
                "kind": "Service",
                "metadata": { "namespace": "default", "name": "db" },
                "spec": { "type": "LoadBalancer", "ports": [{ "port": 5432 }, { "port": 3000 }] },
            }),
            json!({
                "kind": "Service",
                "metadata": { "namespace": "default", "name": "dns" },
                "spec": { "ports": [{ "port": 53, "nodePort": 30053, "protocol": "UDP" }] },
            }),
        ])
    }

    #[test]
    fn select_follows_the_host_header_and_the_longest_path() {
        for (host, path, backend) in [
            (None, None, Some("shop/front")),
            (None, Some("/api/health"), Some("shop/api")),
            (Some("b.example.com"), Some("/api"), Some("shop/blog")),
            (Some("c.example.com"), None, None),
        ] {
            let mut probe = probe_of(&EntryPoint::new(EntryKind::Ingress, "shop/web"), true);
            if let Destination::Site(wanted) = &mut probe.to {
                wanted.path = path.map(str::to_owned);
            }
            if let Some(host) = host {
                probe.set_header("Host", host);
            }
            let site = select(&cluster(), &probe).ok();
            assert_eq!(site.map(|site| site.backends.concat()).as_deref(), backend);
        }
    }

    #[test]
    fn select_follows_the_conditions_of_rules() {
        let rule =
            |matches, name| json!({ "matches": [matches], "backendRefs": [{ "name": name }] });
        let snapshot = planned_request_path(&[json!({
            "kind": "HTTPRoute",
            "metadata": { "namespace": "shop", "name": "web" },
            "spec": { "rules": [
                rule(json!({ "method": "POST" }), "writer"),
                rule(json!({ "headers": [{ "name": "x-tenant", "value": "big" }] }), "big"),
                rule(json!({}), "front"),
            ] },
        })]);
        for (tenant, backend) in [("small", "shop/front"), ("big", "shop/big")] {
            let mut probe = probe_of(&EntryPoint::new(EntryKind::HttpRoute, "shop/web"), true);
            probe.set_header("X-Tenant", tenant);
            assert_eq!(select(&snapshot, &probe).unwrap().backends, [backend]);
        }
    }

    #[test]
    fn select_refuses_a_root_that_another_ingress_rewrites() {
        let select = |host| {
            let web = discovery::tests::ingress("web", "a.example.com", &[("/", "Prefix", "a")]);
            let mut other = discovery::tests::ingress("other", host, &[("/", "Exact", "b")]);
            other["metadata"]["annotations"]["nginx.org/rewrites"] = "/purge".into();
            let snapshot = planned_request_path(&[web, other]);
            let web = snapshot
                .routes
                .iter()
                .find(|it| !it.rule.may_rewrite)
                .unwrap();
            select(&snapshot, &probe_of(&web.entry, true))
        };
        assert!(select("b.example.com").is_ok());
        assert!(select("a.example.com").is_err());
    }

    #[test]
    fn select_picks_another_path_than_the_root_only_if_the_probe_names_it() {
        let select = |paths: &[_], path: Option<&str>| {
            let object = discovery::tests::ingress("web", "a.example.com", paths);
            let mut probe = probe_of(&EntryPoint::new(EntryKind::Ingress, "web"), true);
            if let Destination::Site(wanted) = &mut probe.to {
                wanted.path = path.map(str::to_owned);
            }
            select(&planned_request_path(&[object]), &probe).map(|site| site.path)
        };
        let paths = [("/kill", "Prefix", "a"), ("/", "Prefix", "b")];
        assert_eq!(select(&paths, None).unwrap(), "/");
        assert_eq!(select(&paths, Some("/kill")).unwrap(), "/kill");
        assert!(
            select(&paths[..1], None)
                .unwrap_err()
                .fix
                .contains("`path`")
        );
    }

    #[test]
    fn unusable_sites_get_a_fix() {
        let problems = [
            (EntryKind::Ingress, "web"),
            (EntryKind::Ingress, "shop/web"),
            (EntryKind::Service, "db"),
            (EntryKind::Service, "dns"),
            (EntryKind::HttpRoute, "web"),
        ]
        .map(|(kind, name)| {
            let site = select(&cluster(), &probe_of(&EntryPoint::new(kind, name), false));
            let problem = site.and_then(|site| require_address(&site)).unwrap_err();
            problem.to_string()
        });
        insta::assert_snapshot!(problems.join("\n\n"));
    }

    #[test]
    fn url_belongs_to_the_route_with_its_address_host_and_path() {
        let paths = [("/", "Prefix", "web"), ("/api", "Prefix", "api")];
        let mut object = discovery::tests::ingress("shop", "shop.example.com", &paths);
        object["status"] = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } });
        let snapshot = planned_request_path(&[object]);
        for (address, rest, host, expected) in [
            ("192.0.2.1", "/", "shop.example.com", Some("default/web")),
            (
                "192.0.2.1",
                "/api/a?b",
                "shop.example.com",
                Some("default/api"),
            ),
            ("192.0.2.1", "/", "blog.example.com", None),
            ("192.0.2.1", ":81/", "shop.example.com", None),
            ("192.0.2.2", "/", "shop.example.com", None),
        ] {
            let mut probe = Probe::to(Destination::Http(format!("http://{address}{rest}")));
            probe.set_header("Host", host);
            let found = route_of(&snapshot, &probe, address, false);
            let backend = found.map(|(site, _)| site.backends.concat());
            assert_eq!(backend.as_deref(), expected, "{probe}");
        }
    }
}
