//! Explains failed requests to a site by following the request path over time.
//!
//! [`RequestPath`] is the part of the dependency graph below one client. At any moment, `state`
//! evaluates it with the observed pods, and `fit` keeps only a break that matches the failed
//! requests. `phases` splits each period of failures by those breaks, and `explain` picks the cause,
//! which `findings` words. If most failures have no break, there is no cause.

mod explain;
mod findings;
mod fit;
mod phases;
mod stale;
mod state;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::{History, Outage, Periods};
use quorate_model::snapshot::{Dependency, PodSnapshot};
use quorate_model::snapshot::{Snapshot, host_and_port};
use quorate_model::{ClientId, Destination, EntryKind, Moment, Site, SiteAddress};
use quorate_model::{EntryPoint, Scheme};

use crate::graph::{Graph, Id, Thing};

pub use self::explain::explain_outage;
pub(crate) use self::explain::{causes, clue, pods_on_path, warnings, without_client};

/// A controller manager survives shorter API outages without losing its Lease.
const MIN_CONTROL_PLANE_OUTAGE: Duration = Duration::from_secs(10);
/// How long after an API outage an election still counts as its consequence.
const MAX_ELECTION_DELAY: Duration = Duration::from_secs(45);

/// The way from a client to an application, with the recorded state of each part.
pub struct RequestPath<'a> {
    history: &'a History,
    graph: Rc<Graph>,
    /// Whether the client keeps its connection, so that one dead pod can fail all its requests.
    is_sticky: bool,
    /// The site that the client requests.
    pub site: Site,
    /// Each change of the machine that receives the client's packets. Empty if that is unknown.
    pub holders: Vec<(Moment, Option<String>)>,
    /// The Services that requests pass through or that their pods call, nearest first. Omits those
    /// without known pods.
    pub hops: Vec<Hop<'a>>,
}

/// A Service on a request path.
pub struct Hop<'a> {
    /// The Service, as `NAMESPACE/NAME`.
    pub service: String,
    id: Id,
    /// The calls that lead from the site's own Services to this one.
    calls: Vec<Dependency>,
    publishes_not_ready: bool,
    /// The periods in which nothing could update the endpoints.
    frozen: Periods,
    /// The reported statuses of each pod that the Service selects.
    reports: Vec<&'a [(Moment, Pod)]>,
}

impl<'a> RequestPath<'a> {
    /// Returns the path of each client that probes a known site or writes to a Service.
    pub fn of_clients(history: &'a History) -> Vec<(&'a ClientId, Self)> {
        let snapshot = objects(history);
        let sites = snapshot.sites();
        let clients = history.clients.logs().keys().filter_map(|client| {
            let site = history.sites.of(client).cloned();
            let site = site.or_else(|| site_at_url(client, &sites, snapshot));
            Some((
                client,
                site.or_else(|| site_of_application(client, history))?,
            ))
        });
        let (clients, sites): (Vec<_>, Vec<_>) = clients.unzip();
        let mut paths: Vec<_> = clients
            .into_iter()
            .zip(Self::to_sites(history, sites))
            .collect();
        for (client, path) in &mut paths {
            path.is_sticky = client.probe().is_none_or(|probe| probe.is_reused);
            if let Some(machine) = machine_at(snapshot, &client.host()) {
                path.holders = vec![(Moment::START, Some(machine.to_owned()))];
            }
        }
        paths
    }

    fn to_sites(history: &'a History, sites: Vec<Site>) -> Vec<Self> {
        if sites.is_empty() {
            return Vec::new();
        }
        let snapshot = whole_run(history);
        let mut graph = Graph::of(&snapshot);
        let ids: Vec<Id> = sites
            .iter()
            .map(|site| graph.add_site(objects(history), site))
            .collect();
        let graph = Rc::new(graph);
        let frozen = control_plane_outages(history);
        let paths = sites.into_iter().zip(ids).map(|(site, id)| {
            let hops = graph.below(id).into_iter().filter_map(|(id, calls)| {
                let Thing::Service(service) = graph.thing(id) else {
                    return None;
                };
                let reports: Vec<_> = graph
                    .pods(id)
                    .map(|(_, name)| history.pods.reports_of(name))
                    .collect();
                (!reports.is_empty()).then(|| Hop {
                    service: service.clone(),
                    id,
                    calls: calls.into_iter().cloned().collect(),
                    publishes_not_ready: snapshot
                        .service(service)
                        .is_some_and(|service| service.publishes_not_ready),
                    frozen: frozen.clone(),
                    reports,
                })
            });
            Self {
                history,
                graph: Rc::clone(&graph),
                is_sticky: false,
                holders: holders(history, &site),
                hops: hops.collect(),
                site,
            }
        });
        paths.collect()
    }

    /// Returns whether the holder of the address is known at `at`, and if so, the machine, if any.
    fn holder_at(&self, at: Moment) -> Option<Option<&str>> {
        let (_, holder) = self.holders.iter().rfind(|(since, _)| *since <= at)?;
        Some(holder.as_deref())
    }
}

impl<'a> Hop<'a> {
    /// Returns the times at which the endpoints may have changed, in order.
    pub fn changes(&self) -> Vec<Moment> {
        let reports = self.reports.iter().copied().flatten();
        let mut times = Vec::from_iter(reports.map(|(at, _)| *at));
        times.extend(self.frozen.iter().map(|outage| outage.end));
        times.sort_by(Moment::total_cmp);
        times
    }

    /// Returns the pods that Kubernetes sent requests to at `at`, whether or not they worked.
    pub fn endpoints(&self, at: Moment) -> Vec<&'a Pod> {
        let is_endpoint = |pod: &&Pod| {
            pod.is_live() && (pod.ready || self.publishes_not_ready && pod.address.is_some())
        };
        let outage = self.frozen.iter().find(|outage| outage.contains(&at));
        let updated = outage.map_or(at, |outage| outage.start);
        self.pods(updated).filter(is_endpoint).collect()
    }

    fn is_frozen(&self, at: Moment) -> bool {
        self.frozen.overlaps(at, at)
    }

    /// Returns the pods that existed at `at`.
    fn pods(&self, at: Moment) -> impl Iterator<Item = &'a Pod> {
        let latest = self.reports.iter().filter_map(move |reports| {
            let (_, pod) = reports.iter().rfind(|(reported, _)| *reported <= at)?;
            Some(pod)
        });
        latest.filter(|pod| !pod.is_gone() && !pod.has_ended())
    }
}

/// Returns a snapshot with every pod and call of the run. Each pod counts as ready, because an
/// evaluation is told which ones were not.
fn whole_run(history: &History) -> Snapshot {
    let first = &history.first_snapshot;
    let latest = &history.latest_snapshot;
    let mut by_name = BTreeMap::new();
    let mut by_owner: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for pod in first.pods.iter().chain(&latest.pods) {
        by_name.entry(&pod.name).or_insert(&pod.services);
        by_owner
            .entry(pod.owner.as_ref())
            .or_default()
            .extend(&pod.services);
    }
    let pods = history.pods.reports().map(|reports| {
        let (_, pod) = &reports[0];
        // Events do not record labels, so a pod that no snapshot lists is selected if its siblings are.
        let of_siblings = || {
            by_owner
                .get(&Some(&pod.owner))
                .into_iter()
                .flatten()
                .map(|name| (*name).clone())
                .collect()
        };
        PodSnapshot {
            name: pod.pod.clone(),
            owner: Some(pod.owner.clone()),
            ready: true,
            services: by_name
                .get(&pod.pod)
                .map_or_else(of_siblings, |services| (*services).clone()),
            ..PodSnapshot::default()
        }
    });
    let mut dependencies = [&first.dependencies[..], &latest.dependencies].concat();
    dependencies.sort();
    dependencies.dedup_by(|weaker, call| {
        (&weaker.workload, &weaker.service) == (&call.workload, &call.service)
    });
    let objects = objects(history);
    Snapshot {
        pods: pods.collect(),
        dependencies,
        services: objects.services.clone(),
        routes: objects.routes.clone(),
        ..Snapshot::default()
    }
}

/// Returns the Service that an application's client uses, as a site without an outside address.
fn site_of_application(client: &ClientId, history: &History) -> Option<Site> {
    let (ClientId::Writer(name, _) | ClientId::Reader(name, _)) = client else {
        return None;
    };
    let service = history.sites.service_of(name)?;
    Some(Site {
        entry: EntryPoint::new(EntryKind::Service, service),
        scheme: Scheme::Tcp,
        address: SiteAddress::Unassigned,
        port: 0,
        host: None,
        path: "/".to_owned(),
        controller: None,
        backends: vec![service.clone()],
        weights: Vec::new(),
        is_local: false,
    })
}

/// Returns the periods from a long failure of API writes until a controller manager led again.
fn control_plane_outages(history: &History) -> Periods {
    let outages = Outage::among(history.clients.api_writes(), Moment::START, Moment::NEVER);
    let long = outages
        .iter()
        .filter(|it| it.duration() >= MIN_CONTROL_PLANE_OUTAGE);
    let periods = long.map(|outage| {
        if outage.open {
            return outage.start..Moment::NEVER;
        }
        let mut elections = history.leases.elections("kube-controller-manager").iter();
        let elected =
            elections.rfind(|at| (outage.end..outage.end + MAX_ELECTION_DELAY).contains(at));
        outage.start..elected.copied().unwrap_or(outage.end)
    });
    periods.collect()
}

/// Returns the snapshot to read Services and routes from. The first one is preferred, because an
/// address can disappear from an object's status during an outage.
fn objects(history: &History) -> &Snapshot {
    if history.first_snapshot.services.is_empty() {
        &history.latest_snapshot
    } else {
        &history.first_snapshot
    }
}

fn machine_at<'a>(snapshot: &'a Snapshot, host: &str) -> Option<&'a str> {
    let mut machines = snapshot.addresses.iter();
    let (name, _) = machines.find(|(name, address)| *name == host || *address == host)?;
    Some(name)
}

/// Finds the site that serves the URL or address of a client on the host.
fn site_at_url(client: &ClientId, sites: &[Site], snapshot: &Snapshot) -> Option<Site> {
    let probe = client.probe().filter(|probe| probe.from.is_none())?;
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

fn holders(history: &History, site: &Site) -> Vec<(Moment, Option<String>)> {
    let SiteAddress::External(address) = &site.address else {
        return Vec::new();
    };
    let snapshot = objects(history);
    let observed = history.sites.holders(address);
    if let Some(machine) = machine_at(snapshot, address) {
        vec![(Moment::START, Some(machine.to_owned()))]
    } else if observed.is_empty() && host_and_port(&snapshot.api).0 == address {
        let moves = history.virtual_ip_moves.iter().cloned();
        moves.map(|(at, machine)| (at, Some(machine))).collect()
    } else {
        observed.to_vec()
    }
}
