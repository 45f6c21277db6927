//! Starts and tracks the clients that probe applications and the API. A Rust test can add a client
//! at any time.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use quorate_connector::{Connector, ReusedConnection};
use quorate_model::event::EventKind;
use quorate_model::problem::Problem;
use quorate_model::{ClientId, Cluster, Destination, MachineName, Probe, Site, SiteAddress};
use quorate_remote::access::{Access, AccessError};
use quorate_remote::fleet::Fleet;
use tokio::net::TcpStream;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::answer::{NoAnswer, answer_within};
use super::backend::{BackendCheck, Inside, ReachedBackend};
use super::certificates::ServerCertificates;
use super::entrance::Entrance;
use super::holder::HolderFinder;
use super::http_client::{Response, UsualResponse};
use super::journey::JourneyClient;
use super::node_ports::HealthyNodes;
use super::request::Request;
use super::reused::PinnedConnection;
use super::sampler::Sampler;
use super::{ANSWER_TIMEOUT, ObserverContext, pod, site};
use crate::{Relay, lock};

/// One background task per client. The tasks end when the observers are canceled.
pub struct AppClients {
    tasks: Mutex<BTreeMap<ClientId, AbortOnDropHandle<()>>>,
    /// Connects to the API through the load balancer.
    connector: Connector,
    certificates: ServerCertificates,
    /// The relay of each client that runs on a machine, shared with its reused connections.
    relays: Mutex<BTreeMap<ClientId, Relay>>,
    /// One task per probed address, which records the machine that announces it.
    holders: Mutex<BTreeMap<Ipv4Addr, AbortOnDropHandle<()>>>,
    fleet: Arc<Fleet>,
    nodes: HealthyNodes,
    inside: Inside,
    context: ObserverContext,
}

impl AppClients {
    pub(super) fn new(
        connector: Connector,
        certificates: ServerCertificates,
        fleet: &Arc<Fleet>,
        access: &Access,
        nodes: HealthyNodes,
        context: ObserverContext,
    ) -> Self {
        Self {
            tasks: Mutex::default(),
            connector,
            certificates,
            relays: Mutex::default(),
            holders: Mutex::default(),
            fleet: Arc::clone(fleet),
            inside: Inside::new(fleet, access, nodes.clone()),
            nodes,
            context,
        }
    }

    /// Starts a client, unless it is already running. Does nothing for clients that must wait for
    /// the workload: application writers and readers, journeys, and those of [sites](Self::start_site).
    pub fn start(&self, app: &ClientId) -> Result<(), AccessError> {
        self.start_with(app, Vec::new())
    }

    /// Restarts the client of a URL, so that a request succeeds only if `backends` answer too.
    pub fn restart(
        &self,
        app: &ClientId,
        backends: Vec<ReachedBackend>,
    ) -> Result<(), AccessError> {
        lock(&self.tasks).remove(app);
        self.start_with(app, backends)
    }

    fn start_with(&self, app: &ClientId, backends: Vec<ReachedBackend>) -> Result<(), AccessError> {
        let Some(probe) = app.probe() else {
            return Ok(());
        };
        let needs_lookup = matches!(probe.to, Destination::Site(_) | Destination::AllSites);
        if needs_lookup || probe.journey.is_some() || lock(&self.tasks).contains_key(app) {
            return Ok(());
        }
        let cluster = self.fleet.cluster();
        let probe = self.admit_probe(app, &probe)?;
        let sampler = Sampler {
            relay: self.relay(app),
            backends: BackendCheck::new(&self.inside, backends),
            ..Sampler::new(app, probe, &self.context)
        };
        let task = match app {
            ClientId::ReusedApi(_, master) => {
                let connector = self.api_connector(&sampler);
                let pinned = PinnedConnection {
                    connection: Arc::new(ReusedConnection::new(connector.clone())),
                    master: master.clone(),
                    masters: cluster.masters().count(),
                    connector,
                    certificates: self.certificates.clone(),
                };
                let request = Request::Reused(Arc::clone(&pinned.connection));
                tokio::spawn(async move {
                    tokio::select! {
                        () = sampler.sample(request) => {}
                        () = pinned.maintain() => {}
                    }
                })
            }
            _ => {
                let request = self.request(&sampler)?;
                tokio::spawn(sampler.sample(request))
            }
        };
        lock(&self.tasks).insert(app.clone(), AbortOnDropHandle::new(task));
        Ok(())
    }

    /// Sends one request to a site without recording it, and returns the response.
    pub async fn try_site(&self, probe: &Probe, site: &Site) -> Result<Response, NoAnswer> {
        let request = self.site_request(probe, site);
        match request.map_err(|error| NoAnswer::own(&error))? {
            Request::Http(client) => answer_within(ANSWER_TIMEOUT, client.fetch()).await,
            request => Ok(Response {
                status: answer_within(ANSWER_TIMEOUT, request.send(&mut None)).await?,
                body: Vec::new(),
            }),
        }
    }

    /// Sends one request from the host to a probe's URL without recording it, and returns the status.
    pub async fn try_url(&self, probe: &Probe) -> Result<u16, NoAnswer> {
        let build = || -> Result<Request, AccessError> {
            let probe = self.admit_probe(&ClientId::Probe(probe.clone()), probe)?;
            self.request(&Sampler::new(
                &ClientId::Probe(probe.clone()),
                probe,
                &self.context,
            ))
        };
        let request = build().map_err(|error| NoAnswer::own(&error))?;
        answer_within(ANSWER_TIMEOUT, request.send(&mut None)).await
    }

    /// Connects to a site, and returns what its server sends by itself within `time`.
    pub async fn greeting(&self, site: &Site, time: Duration) -> Result<Vec<u8>, NoAnswer> {
        self.admit_site(site)
            .map_err(|error| NoAnswer::own(&error))?;
        site::greeting(site, &self.nodes, time).await
    }

    /// The place from which the backends of sites are asked.
    pub fn inside(&self) -> &Inside {
        &self.inside
    }

    /// Starts the client of a site, unless it is already running. With a `usual` response, any worse
    /// one is a failure. With `backends`, a request succeeds only if they answer too.
    pub fn start_site(
        &self,
        probe: &Probe,
        site: &Site,
        usual: Option<UsualResponse>,
        backends: Vec<ReachedBackend>,
    ) -> Result<(), AccessError> {
        let client = ClientId::Probe(probe.clone());
        if lock(&self.tasks).contains_key(&client) {
            return Ok(());
        }
        let sampler = Sampler {
            usual_status: usual.as_ref().map(|usual| usual.status),
            backends: BackendCheck::new(&self.inside, backends),
            ..Sampler::new(&client, probe.clone(), &self.context)
        };
        let mut request = self.site_request(probe, site)?;
        if let Request::Http(client) = &mut request {
            client.unrouted = usual.and_then(|usual| usual.unrouted);
        }
        self.context.recorder.record(EventKind::Site {
            client: client.clone(),
            site: site.clone(),
        });
        let task = AbortOnDropHandle::new(tokio::spawn(sampler.sample(request)));
        lock(&self.tasks).insert(client, task);
        Ok(())
    }

    /// Returns the entrance of `site`, which `probe` names.
    pub fn entrance_to_site(&self, probe: &Probe, site: &Site) -> Result<Entrance, AccessError> {
        self.admit_site(site)?;
        Ok(Entrance::to_site(probe, site, self.nodes.clone()))
    }

    /// Returns the entrance of a probe's URL.
    pub fn entrance_to_url(&self, probe: &Probe) -> Result<Entrance, AccessError> {
        let client = ClientId::Probe(probe.clone());
        let resolved = ClientId::Probe(self.admit_probe(&client, probe)?);
        Ok(Entrance::to_url(
            resolved.address(),
            probe.host_header(),
            self.nodes.clone(),
            self.relay(&client),
        ))
    }

    /// Sends the new connections of `entrance` to the address that `site` has now.
    pub fn move_entrance(&self, entrance: &Entrance, site: &Site) -> Result<(), AccessError> {
        self.admit_site(site)?;
        entrance.move_to(site);
        Ok(())
    }

    /// Returns true if the client has been started.
    pub fn is_running(&self, client: &ClientId) -> bool {
        lock(&self.tasks).contains_key(client)
    }

    /// Starts the client of a journey.
    pub fn start_journey(&self, probe: &Probe, journey: JourneyClient) {
        let client = ClientId::Probe(probe.clone());
        let sampler = Sampler {
            relay: journey.entrance.relay.clone(),
            ..Sampler::new(&client, probe.clone(), &self.context)
        };
        let task = AbortOnDropHandle::new(tokio::spawn(journey.sample(sampler)));
        lock(&self.tasks).insert(client, task);
    }

    /// Returns the machine that announces `address`, if any. `port` is a TCP port at that address.
    pub async fn holder_of(&self, address: Ipv4Addr, port: u16) -> Option<MachineName> {
        self.admit(address.into()).ok()?;
        // Refresh the host's ARP cache.
        _ = tokio::time::timeout(ANSWER_TIMEOUT, TcpStream::connect((address, port))).await;
        let mut finder = HolderFinder::new(address, &self.fleet, &self.nodes, &self.context);
        finder.find().await
    }

    fn site_request(&self, probe: &Probe, site: &Site) -> Result<Request, AccessError> {
        self.admit_site(site)?;
        site::request(probe, site, &self.nodes)
    }

    /// Returns the probe of `client` with an address in place of a machine's name or `virtual-ip`.
    /// Fails if the host must not send requests there.
    fn admit_probe(&self, client: &ClientId, probe: &Probe) -> Result<Probe, Problem> {
        let cluster = self.fleet.cluster();
        let host = client.host();
        let address = cluster.address_of(&host).map(IpAddr::V4);
        match address.or(host.parse().ok()) {
            _ if probe.from.is_some() || host.is_empty() => {}
            Some(address) => self.admit(address)?,
            None if cluster.disposable => return Err(foreign(&host)),
            None => {}
        }
        Ok(with_addresses(probe, &host, cluster))
    }

    fn admit_site(&self, site: &Site) -> Result<(), Problem> {
        if let SiteAddress::External(address) = &site.address {
            match address.parse() {
                Ok(address) => self.admit(address)?,
                Err(_) if self.fleet.cluster().disposable => return Err(foreign(address)),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Fails if the host must not send requests to `address`. Otherwise, starts to follow the
    /// address if it can move between machines.
    fn admit(&self, address: IpAddr) -> Result<(), Problem> {
        let cluster = self.fleet.cluster();
        if !cluster.may_probe(address) {
            return Err(foreign(&address.to_string()));
        }
        if let IpAddr::V4(address) = address
            && cluster.network.contains(&address)
            && self.fleet.machines().all(|machine| machine.ip != address)
        {
            let mut holders = lock(&self.holders);
            holders.entry(address).or_insert_with(|| {
                let finder = HolderFinder::new(address, &self.fleet, &self.nodes, &self.context);
                let cancel = self.context.cancel.clone();
                let watch = cancel.run_until_cancelled_owned(finder.watch());
                AbortOnDropHandle::new(tokio::spawn(watch.map(drop)))
            });
        }
        Ok(())
    }

    /// The relay that carries a client's requests, or `None` if the client runs on the host.
    fn relay(&self, client: &ClientId) -> Option<Relay> {
        if let ClientId::ReusedApi(route, _) = client {
            return self.relay(route);
        }
        let machine = client.machine()?;
        let mut relays = lock(&self.relays);
        let relay = relays.entry(client.clone()).or_insert_with(|| {
            if client.is_in_pod() {
                Relay::in_observer_pod(&self.fleet, machine)
            } else {
                Relay::on_machine(&self.fleet, machine, "")
            }
        });
        Some(relay.clone())
    }

    /// Returns an API connector for the client's location: the host, a pod, or a worker with a
    /// local load balancer.
    fn api_connector(&self, sampler: &Sampler) -> Connector {
        match &sampler.relay {
            None => self.connector.clone(),
            Some(relay) if sampler.probe.from.is_some() => {
                pod::in_cluster(&self.connector, relay.clone())
            }
            Some(relay) => {
                let local_balancer = (Ipv4Addr::LOCALHOST, self.fleet.cluster().api_port);
                relay.wrap_connector(&self.connector.at(local_balancer.into()))
            }
        }
    }

    /// Builds the request that a client repeats.
    fn request(&self, sampler: &Sampler) -> Result<Request, AccessError> {
        let probe = &sampler.probe;
        Ok(match probe.to {
            Destination::Api if probe.is_reused => {
                Request::Reused(Arc::new(ReusedConnection::new(self.api_connector(sampler))))
            }
            Destination::Api if probe.from.is_none() => {
                Request::to_api(self.api_connector(sampler))
            }
            _ => Request::new(probe, sampler.relay.as_ref())?,
        })
    }

    /// Waits until all clients have ended. Fails if one has panicked.
    pub(super) async fn join(&self) -> Result<(), JoinError> {
        let tasks = std::mem::take(&mut *lock(&self.tasks));
        for task in tasks.into_values() {
            task.await?;
        }
        Ok(())
    }
}

fn foreign(address: &str) -> Problem {
    Problem::new(
        format!("{address} is outside the cluster's network, so Quorate does not probe it"),
        "reserve `service-addresses` in the topology, and write `${SERVICE_ADDRESSES}` in the address pool",
    )
}

/// Returns the probe with `host` replaced by an IP address, if `host` names a machine or the
/// virtual IP.
fn with_addresses(probe: &Probe, host: &str, cluster: &Cluster) -> Probe {
    let mut probe = probe.clone();
    if let Some(ip) = cluster.address_of(host)
        && let Destination::Http(address) | Destination::Tcp(address) = &mut probe.to
    {
        *address = address.replacen(host, &ip.to_string(), 1);
    }
    probe
}
