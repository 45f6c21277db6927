//! Explains failed requests to a site by following the request path over time.
//!
//! [`RequestPath`] is the part of the dependency graph below one client. At any moment, `state`
//! evaluates it with the observed pods, and `fit` keeps only a break that matches the failed
//! requests. `phases` splits each period of failures by those breaks, and `explain` picks the cause,
//! which `findings` words. If most failures have no break, there is no cause.

mod clients;
mod explain;
mod findings;
mod fit;
mod phases;
mod stale;
mod state;
mod volumes;

use std::rc::Rc;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::{History, Outage, Periods};
use quorate_model::snapshot::Dependency;
use quorate_model::snapshot::Snapshot;
use quorate_model::{ClientId, Moment, Site};

use self::clients::{
    holders, machine_at, resolves_names, service_of, site_at_url, site_of_service,
};
use crate::component::Component;
use crate::graph::{Graph, Id, Need, Thing};
use crate::observed::{self, objects};

pub use self::explain::explain_outage;
pub(crate) use self::explain::{
    causes, clue, needed_services, pods_on_path, warnings, without_client,
};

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
            let site = site
                .or_else(|| service_of(client, history).map(|service| site_of_service(service)))?;
            Some((client, (site, resolves_names(client, snapshot))))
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

    /// Each site comes with whether its client looks up a name in the cluster's DNS.
    fn to_sites(history: &'a History, sites: Vec<(Site, bool)>) -> Vec<Self> {
        if sites.is_empty() {
            return Vec::new();
        }
        let snapshot = whole_run(history);
        let mut graph = Graph::of(&snapshot);
        let listeners = objects(history).node_listeners();
        let ids: Vec<Id> = sites
            .iter()
            .map(|(site, uses_dns)| {
                let id = graph.add_site(&listeners, site);
                if *uses_dns {
                    graph.require(
                        graph.thing(id).clone(),
                        Need::All,
                        [Thing::Component(Component::Dns)],
                    );
                }
                id
            })
            .collect();
        let graph = Rc::new(graph);
        let frozen = control_plane_outages(history);
        let paths = sites.into_iter().zip(ids).map(|((site, _), id)| {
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

    /// Returns when the Service lost its last endpoint, if that was before `at`.
    fn emptied_before(&self, at: Moment) -> Option<Moment> {
        let mut changes = self.changes();
        changes.retain(|change| *change < at);
        let last_served = changes
            .iter()
            .rposition(|change| !self.endpoints(*change).is_empty())?;
        changes.get(last_served + 1).copied()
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
    let mut pods =
        observed::with_settings(history, history.pods.reports().map(|reports| &reports[0].1));
    for pod in &mut pods {
        pod.ready = true;
    }
    let mut dependencies = [&first.dependencies[..], &latest.dependencies].concat();
    dependencies.sort();
    dependencies.dedup_by(|weaker, call| {
        (&weaker.workload, &weaker.service) == (&call.workload, &call.service)
    });
    let objects = objects(history);
    Snapshot {
        pods,
        dependencies,
        services: objects.services.clone(),
        routes: objects.routes.clone(),
        ..Snapshot::default()
    }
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
