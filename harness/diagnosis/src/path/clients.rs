//! Finds where each client's requests enter the dependency graph.

use std::net::IpAddr;

use quorate_model::history::History;
use quorate_model::snapshot::Snapshot;
use quorate_model::{
    ClientId, DEFAULT_NAMESPACE, Destination, EntryKind, EntryPoint, Moment, RouteRule, Scheme,
    Site, SiteAddress,
};

use crate::observed::objects;
use crate::role::is_dns;

/// Returns the Service that a client inside the cluster connects to.
pub(super) fn service_of<'a>(client: &ClientId, history: &'a History) -> Option<&'a String> {
    if let ClientId::Writer(name, _) | ClientId::Reader(name, _) = client {
        return history.sites.service_of(name);
    }
    let host = client.host();
    let mut labels = host.split('.');
    let name = labels.next()?;
    let named = format!("{}/{name}", labels.next().unwrap_or(DEFAULT_NAMESPACE));
    let destination = client.probe().filter(|_| client.is_in_pod())?.to;
    let service = objects(history)
        .services
        .iter()
        .find(|service| match destination {
            Destination::Lookup(_) => is_dns(&service.name) && service.address.is_some(),
            Destination::Http(_) | Destination::Tcp(_) => {
                service.name == named || service.address.as_ref() == Some(&host)
            }
            _ => false,
        });
    Some(&service?.name)
}

/// Whether the client looks up its server in the cluster's DNS before each connection.
pub(super) fn resolves_names(client: &ClientId, snapshot: &Snapshot) -> bool {
    let host = client.host();
    let has_url = client
        .probe()
        .is_some_and(|probe| matches!(probe.to, Destination::Http(_) | Destination::Tcp(_)));
    has_url
        && client.is_in_pod()
        && !client.is_reused()
        && host.parse::<IpAddr>().is_err()
        && machine_at(snapshot, &host).is_none()
}

/// Describes a Service as a site without an outside address.
pub(super) fn site_of_service(service: &str) -> Site {
    Site {
        entry: EntryPoint::new(EntryKind::Service, service),
        scheme: Scheme::Tcp,
        address: SiteAddress::Unassigned,
        port: 0,
        host: None,
        path: "/".to_owned(),
        controller: None,
        backends: vec![service.to_owned()],
        weights: Vec::new(),
        is_local: false,
        rule: RouteRule::default(),
    }
}

pub(super) fn machine_at<'a>(snapshot: &'a Snapshot, host: &str) -> Option<&'a str> {
    let mut machines = snapshot.addresses.iter();
    let (name, _) = machines.find(|(name, address)| *name == host || *address == host)?;
    Some(name)
}

/// Finds the site that serves the URL or address of a client.
pub(super) fn site_at_url(client: &ClientId, sites: &[Site], snapshot: &Snapshot) -> Option<Site> {
    let probe = client.probe()?;
    let (port, path) = match &probe.to {
        Destination::Tcp(_) => (client.port()?, None),
        Destination::Http(url) => {
            let (scheme, rest) = url.split_once("://")?;
            let default_port = if scheme == "https" { 443 } else { 80 };
            let path = rest.find('/').map_or("/", |start| &rest[start..]);
            (client.port().unwrap_or(default_port), Some(path))
        }
        _ => return None,
    };
    let host = client.host();
    let is_node = host == "one-master" || machine_at(snapshot, &host).is_some();
    let mut services = sites
        .iter()
        .filter(|it| it.entry.kind == EntryKind::Service);
    let front = services.find(|site| {
        let has_node_port = (snapshot.service(&site.backends[0]))
            .is_some_and(|service| service.node_ports.contains(&port));
        is_node && has_node_port
            || site.port == port && site.address == SiteAddress::External(host.clone())
    })?;
    let routes = sites.iter().filter(|site| {
        site.controller.as_deref() == front.front()
            && path.is_some_and(|path| site.serves(probe.host_header(), path))
    });
    let route = routes.max_by_key(|site| (site.host.is_some(), site.path.len()));
    let mut site = route.unwrap_or(front).clone();
    if is_node {
        site.address = SiteAddress::Nodes;
    }
    Some(site)
}

/// Returns each change of the machine that receives the packets for a site.
pub(super) fn holders(history: &History, site: &Site) -> Vec<(Moment, Option<String>)> {
    let SiteAddress::External(address) = &site.address else {
        return Vec::new();
    };
    let snapshot = objects(history);
    let observed = history.sites.holders(address);
    if let Some(machine) = machine_at(snapshot, address) {
        vec![(Moment::START, Some(machine.to_owned()))]
    } else if observed.is_empty() && snapshot.api_host() == Some(address) {
        let moves = history.virtual_ip_moves.iter().cloned();
        moves.map(|(at, machine)| (at, Some(machine))).collect()
    } else {
        observed.to_vec()
    }
}
