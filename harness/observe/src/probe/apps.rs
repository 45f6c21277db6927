//! The clients of applications. A Rust test can ask for another one at any time.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_connector::{Connector, ReusedConnection};
use quorate_machines::access::AccessError;
use quorate_machines::machine::Fleet;
use quorate_model::{App, Destination, Probe, Topology};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::http_client::HttpClient;
use super::request::Request;
use super::sampler::Sampler;
use super::{ObserverContext, pod};
use crate::Relay;

/// One client for each application. They end when the observers are cancelled.
pub(super) struct AppClients {
    tasks: Mutex<BTreeMap<App, AbortOnDropHandle<()>>>,
    /// Leads to the API through the balancer.
    connector: Connector,

    context: ObserverContext,
}

impl AppClients {
    pub(super) fn new(connector: Connector, context: ObserverContext) -> Self {
        Self {
            tasks: Mutex::default(),
            connector,
            context,
        }
    }

    /// Starts the client of an application, unless it runs already.
    pub(super) fn start(
        &self,
        app: &App,
        topology: &Topology,
        fleet: &Arc<Fleet>,
    ) -> Result<(), AccessError> {
        if self.tasks().contains_key(app) {
            return Ok(());
        }
        let sampler = |probe, relay| Sampler {
            name: app.to_string(),
            probe,
            relay,
            context: self.context.clone(),
        };
        let client = match app {
            App::Probe(probe) => {
                let relay = probe
                    .from
                    .as_ref()
                    .map(|node| Relay::in_observer_pod(fleet, node));
                self.probe(sampler(with_addresses(probe, &app.host(), topology), relay))?
            }
            App::ApiFromWorker(worker) => {
                let relay = Relay::on_machine(fleet, worker, "");
                let own_balancer = self
                    .connector
                    .at((Ipv4Addr::LOCALHOST, topology.api_port()).into());
                let request = Request::to_api(relay.carry(&own_balancer));
                sampler(Probe::to(Destination::Api), Some(relay))
                    .sample(request)
                    .boxed()
            }
            // They start when the workload is ready.
            App::Client(..) | App::Reader(..) => return Ok(()),
        };
        let task = AbortOnDropHandle::new(tokio::spawn(client));
        self.tasks().insert(app.clone(), task);
        Ok(())
    }

    /// The work of a probe.
    fn probe(&self, mut sampler: Sampler) -> Result<BoxFuture<'static, ()>, AccessError> {
        let Sampler { probe, relay, .. } = &sampler;
        let api = self.connector.clone();
        let request = match (probe.to.clone(), relay.clone(), probe.is_reused) {
            (Destination::Api, None, false) => Request::to_api(api),
            (Destination::Api, None, true) => Request::Reused(ReusedConnection::new(api)),
            (Destination::Api, Some(relay), true) => {
                Request::Reused(ReusedConnection::new(pod::in_cluster(&api, relay)))
            }
            (Destination::Http(url), relay, true) => {
                let client = HttpClient::new(&url, probe, relay.as_ref())?;
                return Ok(sampler.sample_in_turn(client).boxed());
            }
            (Destination::Tcp(address), _, true) => {
                let relay = sampler.relay.get_or_insert_with(Relay::on_host).clone();
                return Ok(sampler.sample_probes(relay, address).boxed());
            }
            _ => Request::new(probe, relay.as_ref())?,
        };
        Ok(sampler.sample(request).boxed())
    }

    fn tasks(&self) -> MutexGuard<'_, BTreeMap<App, AbortOnDropHandle<()>>> {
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

/// The same probe with an IP address instead of its host, if that names a machine.
fn with_addresses(probe: &Probe, host: &str, topology: &Topology) -> Probe {
    let mut probe = probe.clone();
    if let Some(machine) = topology.machine_at(host)
        && let Destination::Http(address) | Destination::Tcp(address) = &mut probe.to
    {
        *address = address.replacen(host, &machine.ip.to_string(), 1);
    }
    probe
}
