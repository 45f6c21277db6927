//! Starts and tracks the clients that probe applications and the API. A Rust test can add a client
//! at any time.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_connector::{Connector, ReusedConnection};
use quorate_model::{ClientId, Cluster, Destination, Probe};
use quorate_remote::access::AccessError;
use quorate_remote::fleet::Fleet;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::certificates::ServerCertificates;
use super::http_client::HttpClient;
use super::request::Request;
use super::reused::PinnedConnection;
use super::sampler::Sampler;
use super::{ObserverContext, pod};
use crate::Relay;

/// One background task per client. The tasks end when the observers are canceled.
pub(super) struct AppClients {
    tasks: Mutex<BTreeMap<ClientId, AbortOnDropHandle<()>>>,
    /// Connects to the API through the load balancer.
    connector: Connector,
    certificates: ServerCertificates,
    /// The relay of each client that runs on a machine, shared with its reused connections.
    relays: Mutex<BTreeMap<ClientId, Relay>>,
    context: ObserverContext,
}

impl AppClients {
    pub(super) fn new(
        connector: Connector,
        certificates: ServerCertificates,
        context: ObserverContext,
    ) -> Self {
        Self {
            tasks: Mutex::default(),
            connector,
            certificates,
            relays: Mutex::default(),
            context,
        }
    }

    /// Starts a client, unless it is already running.
    pub(super) fn start(
        &self,
        app: &ClientId,
        cluster: &Cluster,
        fleet: &Arc<Fleet>,
    ) -> Result<(), AccessError> {
        if self.tasks().contains_key(app) {
            return Ok(());
        }
        // Application writers and readers are started elsewhere, once the workload is ready.
        let Some(probe) = app.probe() else {
            return Ok(());
        };
        let sampler = Sampler {
            client: app.clone(),
            probe: with_addresses(&probe, &app.host(), cluster),
            relay: self.relay(app, fleet),
            context: self.context.clone(),
        };
        let client = match app {
            ClientId::ApiFromWorker(_) => {
                let request = Request::to_api(self.api_connector(&sampler, cluster));
                sampler.sample(request).boxed()
            }
            ClientId::ReusedApi(_, master) => {
                let connector = self.api_connector(&sampler, cluster);
                let pinned = PinnedConnection {
                    connection: Arc::new(ReusedConnection::new(connector.clone())),
                    master: master.clone(),
                    masters: cluster.masters().count(),
                    connector,
                    certificates: self.certificates.clone(),
                };
                let request = Request::Reused(Arc::clone(&pinned.connection));
                Box::pin(async move {
                    tokio::select! {
                        () = sampler.sample(request) => {}
                        () = pinned.maintain() => {}
                    }
                })
            }
            _ => self.probe(sampler, cluster)?,
        };
        let task = AbortOnDropHandle::new(tokio::spawn(client));
        self.tasks().insert(app.clone(), task);
        Ok(())
    }

    /// The relay that carries a client's requests, or `None` if the client runs on the host.
    fn relay(&self, client: &ClientId, fleet: &Arc<Fleet>) -> Option<Relay> {
        if let ClientId::ReusedApi(route, _) = client {
            return self.relay(route, fleet);
        }
        let machine = client.machine()?;
        let mut relays = self.relays.lock().unwrap_or_else(PoisonError::into_inner);
        let relay = relays.entry(client.clone()).or_insert_with(|| {
            if client.is_in_pod() {
                Relay::in_observer_pod(fleet, machine)
            } else {
                Relay::on_machine(fleet, machine, "")
            }
        });
        Some(relay.clone())
    }

    /// Returns an API connector for the client's location: the host, a pod, or a worker with a
    /// local load balancer.
    fn api_connector(&self, sampler: &Sampler, cluster: &Cluster) -> Connector {
        match &sampler.relay {
            None => self.connector.clone(),
            Some(relay) if sampler.probe.from.is_some() => {
                pod::in_cluster(&self.connector, relay.clone())
            }
            Some(relay) => {
                let local_balancer = (Ipv4Addr::LOCALHOST, cluster.api_port);
                relay.wrap_connector(&self.connector.at(local_balancer.into()))
            }
        }
    }

    /// Builds the future that sends a probe's requests.
    fn probe(
        &self,
        sampler: Sampler,
        cluster: &Cluster,
    ) -> Result<BoxFuture<'static, ()>, AccessError> {
        let Sampler { probe, relay, .. } = &sampler;
        let request = match (probe.to.clone(), relay.clone(), probe.is_reused) {
            (Destination::Api, None, false) => Request::to_api(self.connector.clone()),
            (Destination::Api, _, true) => {
                let connector = self.api_connector(&sampler, cluster);
                Request::Reused(Arc::new(ReusedConnection::new(connector)))
            }
            (Destination::Http(url), relay, true) => {
                let client = HttpClient::new(&url, probe, relay.as_ref())?;
                return Ok(sampler.sample_in_turn(client).boxed());
            }
            _ => Request::new(probe, relay.as_ref())?,
        };
        Ok(sampler.sample(request).boxed())
    }

    fn tasks(&self) -> MutexGuard<'_, BTreeMap<ClientId, AbortOnDropHandle<()>>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until all clients have ended. Fails if one has panicked.
    pub(super) async fn join(&self) -> Result<(), JoinError> {
        let tasks = std::mem::take(&mut *self.tasks());
        for task in tasks.into_values() {
            task.await?;
        }
        Ok(())
    }
}

/// Returns the probe with `host` replaced by an IP address, if `host` names a machine.
fn with_addresses(probe: &Probe, host: &str, cluster: &Cluster) -> Probe {
    let mut probe = probe.clone();
    if let Some(machine) = cluster.machine_at(host)
        && let Destination::Http(address) | Destination::Tcp(address) = &mut probe.to
    {
        *address = address.replacen(host, &machine.ip.to_string(), 1);
    }
    probe
}
