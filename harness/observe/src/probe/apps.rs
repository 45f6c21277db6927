//! The clients of applications. A Rust test can ask for another one at any time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::Client;
use quorate_connector::{Connector, ReusedConnection};
use quorate_machines::access::AccessError;
use quorate_machines::machine::Fleet;
use quorate_model::{App, Destination, MachineName, Probe, Topology};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::certificates::ServerCertificates;
use super::http_client::HttpClient;
use super::requests::{Endpoint, Sampler};
use super::{ObserverContext, pod};

/// One client for each application. They end when the observers are cancelled.
pub(super) struct AppClients {
    tasks: Mutex<BTreeMap<App, AbortOnDropHandle<()>>>,
    /// Both lead to the API through the balancer.
    connector: Connector,
    balancer: Client,
    context: ObserverContext,
}

impl AppClients {
    pub(super) fn new(connector: Connector, balancer: Client, context: ObserverContext) -> Self {
        Self {
            tasks: Mutex::default(),
            connector,
            balancer,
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
        let fleet = Arc::clone(fleet);
        let client = match app {
            App::Probe(probe) => self.probe(probe, address(app, topology), fleet)?,
            App::ApiFromWorker(_) => {
                let address = format!("kubernetes:127.0.0.1:{}", topology.api_port());
                self.script(app.clone(), address, fleet)
            }
            // They start when the workload is ready.
            App::Client(..) | App::Reader(..) => return Ok(()),
        };
        let task = AbortOnDropHandle::new(tokio::spawn(client));
        self.tasks().insert(app.clone(), task);
        Ok(())
    }

    /// The work of a probe. A pod has its own script open new connections, because carrying each
    /// of them over ssh would take longer than the request.
    fn probe(
        &self,
        probe: &Probe,
        address: String,
        fleet: Arc<Fleet>,
    ) -> Result<BoxFuture<'static, ()>, AccessError> {
        let sampler = Sampler {
            probe: probe.clone(),
            context: self.context.clone(),
        };
        let connector = self.connector.clone();
        let endpoint = match (&probe.to, probe.from.clone(), probe.is_reused) {
            (Destination::Api, Some(node), _) => {
                return Ok(
                    api_from_pod(sampler, node, connector, self.balancer.clone(), fleet).boxed(),
                );
            }
            (Destination::Http(_), from, true) => {
                let mut client = HttpClient::new(&address, probe)?;
                if let Some(node) = from {
                    client.connector = client
                        .connector
                        .through(move |host, port| pod::connect(&node, &fleet, host, port));
                }
                return Ok(sampler.sample_in_turn(client).boxed());
            }
            (_, Some(_), _) | (Destination::Tcp(_), _, true) => {
                return Ok(self.script(App::Probe(sampler.probe), address, fleet));
            }
            (Destination::Api, None, true) => Endpoint::Reused(ReusedConnection::new(connector)),
            (Destination::Api, None, false) => Endpoint::Api {
                connector,
                certificates: ServerCertificates::default(),
            },
            (Destination::Http(_), None, false) => {
                Endpoint::Http(Box::new(HttpClient::new(&address, probe)?))
            }
            (Destination::Tcp(_), None, false) => Endpoint::Tcp(address),
            (Destination::Lookup(_), None, _) => Endpoint::Lookup(address),
        };
        Ok(sampler.sample(endpoint).boxed())
    }

    fn script(&self, app: App, address: String, fleet: Arc<Fleet>) -> BoxFuture<'static, ()> {
        let context = self.context.clone();
        async move { pod::sample(&app, &address, &fleet, &context).await }.boxed()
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

/// Uses the API through the Service `kubernetes`, until cancelled.
async fn api_from_pod(
    sampler: Sampler,
    node: MachineName,
    connector: Connector,
    api: Client,
    fleet: Arc<Fleet>,
) {
    let found = sampler
        .context
        .cancel
        .run_until_cancelled(pod::address_of_api(api))
        .await;
    let Some(service) = found else { return };
    if sampler.probe.is_reused {
        let ip = service.ip().to_string();
        let connector =
            connector.through(move |_, _| pod::connect(&node, &fleet, &ip, service.port()));
        sampler
            .sample(Endpoint::Reused(ReusedConnection::new(connector)))
            .await;
    } else {
        let address = format!("kubernetes:{service}");
        pod::sample(
            &App::Probe(sampler.probe),
            &address,
            &fleet,
            &sampler.context,
        )
        .await;
    }
}

/// The address of an application. The name of a machine in it stands for its IP address.
fn address(app: &App, topology: &Topology) -> String {
    let address = app.address();
    let host = app.host();
    let machine = topology
        .machines
        .values()
        .find(|machine| machine.name.as_str() == host);
    machine.map_or_else(
        || address.to_owned(),
        |machine| address.replacen(&host, &machine.ip.to_string(), 1),
    )
}
