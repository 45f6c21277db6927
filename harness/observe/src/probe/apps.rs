//! The clients of applications. A Rust test can ask for another one at any time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::Client;
use quorate_connector::{Connector, ReusedConnection};
use quorate_machines::access::AccessError;
use quorate_machines::machine::Fleet;
use quorate_model::{App, Topology};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::requests::Endpoint;
use super::{ObserverContext, pod, requests};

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
        let address = address(app, topology);
        let fleet = Arc::clone(fleet);
        let context = self.context.clone();
        let here = |endpoint| {
            let name = Some(app.to_string());
            tokio::spawn(requests::sample(name, endpoint, self.context.clone()))
        };
        let task = match app.clone() {
            App::FromPod(_, on) => {
                tokio::spawn(pod::sample(app.clone(), address, on, fleet, context))
            }
            App::ApiFromPod(on) => {
                let api = self.balancer.clone();
                tokio::spawn(pod::sample_api(app.clone(), api, on, fleet, context))
            }
            App::ApiFromWorker(on) => {
                let address = format!("kubernetes:127.0.0.1:{}", topology.api_port());
                tokio::spawn(pod::sample(app.clone(), address, on, fleet, context))
            }
            // They start when the workload is ready.
            App::Client(..) => return Ok(()),
            App::Reused(_) => tokio::spawn(pod::sample_here(app.clone(), address, context)),
            App::ReusedConnection => here(Endpoint::Reused(ReusedConnection::new(
                self.connector.clone(),
            ))),
            App::Http(_) => here(Endpoint::http(&address)?),
            App::Tcp(_) => here(Endpoint::Tcp(address)),
            App::Lookup(_) => here(Endpoint::Lookup(address)),
        };
        let task = AbortOnDropHandle::new(task);
        self.tasks().insert(app.clone(), task);
        Ok(())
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
