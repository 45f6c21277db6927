//! Background observers that watch a cluster and record its state as events.
//!
//! [`Observers`] starts one task for each source: Kubernetes watches, API server and etcd polls,
//! request samplers, and a writer whose writes are audited later.

mod answer;
mod apps;
mod audit;
mod backend;
mod certificates;
mod entrance;
mod etcd;
mod exits;
mod grpc;
mod hash;
mod holder;
mod http_client;
mod in_flight;
mod informer;
pub mod journey;
mod load;
pub mod locate;
mod node_ports;
pub mod object;
mod pod;
mod poll;
mod pressure;
mod readyz;
mod request;
mod restarts;
mod reused;
mod route;
mod sampler;
mod server_errors;
mod site;
mod stream;
pub mod time;
mod virtual_ip;
pub mod watch;
mod writer;

pub use writer::WRITE_INTERVAL;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use answer::{NoAnswer, answer_within, chain, within};
pub use apps::AppClients;
pub use backend::{Backend, Inside, ReachedBackend};
use certificates::ServerCertificates;
pub use entrance::Entrance;
use etcd::{Member, Poller};
use futures::FutureExt;
pub use http_client::{Response, UsualResponse};
use kube::Client;
use quorate_model::event::{EventKind, WritesAudit};
use quorate_model::record::Recorder;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{ClientId, Destination, MachineName, NodeMapping, Probe, Role, Unknown};
use quorate_remote::access::{Access, AccessError};
use quorate_remote::fleet::Fleet;
use readyz::ApiServer;
use request::Request;
pub use request::failures;
pub use route::Route;
use sampler::Sampler;
pub use sampler::UNTRUSTED_FIX;
use stream::LongWatch;
use tokio::sync::Mutex;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
pub use writer::NAMESPACE;
use writer::{Writer, Writes};

/// The label of the pods that `cluster: working` starts.
pub const CANARY: &str = "quorate-canary";

/// The timeout for one API server to list all writes.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before the audit also tries the next API server.
const AUDIT_HEAD_START: Duration = Duration::from_secs(1);

/// The request timeout of clients. Shorter than the load balancer's default `timeout server`.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// How often observers repeat an unchanged state, to distinguish it from a stalled observer.
const REPEAT: Duration = Duration::from_secs(5);

/// The delay before an observer script is restarted, for example after its machine went down.
const RESTART: Duration = Duration::from_secs(1);

/// State shared by all observers.
#[derive(Clone)]
struct ObserverContext {
    recorder: Recorder,
    nodes: NodeMapping,
    /// Changes when all observers must report the current state again, even if nothing has
    /// changed.
    refresh: tokio::sync::watch::Receiver<Refreshes>,
    in_flight: in_flight::InFlightRequests,
    cancel: CancellationToken,
}

/// Counts the events that make earlier observations outdated.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Refreshes {
    requested: u64,
    /// Restores of an etcd snapshot.
    restores: u64,
}

impl ObserverContext {
    /// Creates a ticker. The interval is scaled by the timeout multiplier, so that observers put
    /// less load on a slow host.
    fn ticks(&self, interval: Duration) -> Interval {
        let mut ticks = tokio::time::interval(interval * timeout_multiplier());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticks
    }

    /// The index of the current [`REPEAT`] period. Observers repeat their state when it changes.
    fn period(&self) -> u64 {
        (self.recorder.now().since_start() / REPEAT.as_secs_f64()) as u64
    }

    /// Runs a script on a machine until canceled, restarting it whenever it exits and the machine
    /// is reachable. Calls `on_line` for each line of output.
    async fn keep_running(
        &self,
        script: &str,
        args: &[&str],
        machine: &MachineName,
        fleet: &Fleet,
        on_line: impl Fn(&str) + Clone + Send + Sync + 'static,
    ) {
        while fleet.cluster().has_ssh(machine) && !self.cancel.is_cancelled() {
            if let Ok(session) = fleet.ssh(machine) {
                let script = session
                    .script(script, args)
                    .label(format!("an observer on {machine}"))
                    .timeout(Duration::MAX)
                    .on_line(on_line.clone());
                if let Err(error) = script.run_async(&self.cancel).await
                    && !error.is_cancelled()
                {
                    tracing::debug!(%error, "an observer script exited");
                }
            }
            self.cancel
                .run_until_cancelled(tokio::time::sleep(RESTART))
                .await;
        }
    }
}

/// The running observers of a cluster. Dropping this value stops them.
pub struct Observers {
    tasks: JoinSet<()>,
    apps: AppClients,
    /// The writer and the watch of its writes, until they are stopped.
    writing: Mutex<Option<Writing>>,
    writes: Writes,
    /// The background load task, which returns the number of successful writes.
    load: Option<AbortOnDropHandle<u64>>,
    /// A client that goes through the load balancer.
    balancer: Client,
    /// All API endpoints by name: each master's API server, followed by the load balancer.
    servers: Vec<(String, Client)>,
    refresh: tokio::sync::watch::Sender<Refreshes>,
    context: ObserverContext,
}

struct Writing {
    task: AbortOnDropHandle<()>,
    stop: CancellationToken,
}

/// Selects what the observers watch.
pub struct ObserverTargets<'a> {
    /// The applications to send requests to.
    pub required_clients: BTreeSet<&'a ClientId>,
    /// Whether to watch the Leases of applications.
    pub leases: bool,
    /// Whether to watch for restarts of the control plane.
    pub restarts: bool,
    /// Whether to watch for container exits.
    pub exits: bool,
    /// The background load in writes per second, if any.
    pub writes: Option<u32>,
}

impl Observers {
    /// Starts all observers.
    pub async fn start(
        access: &Access,
        targets: ObserverTargets<'_>,
        recorder: &Recorder,
        fleet: &Arc<Fleet>,
    ) -> Result<Self, AccessError> {
        let cluster = fleet.cluster();
        let (refresh, refreshed) = tokio::sync::watch::channel(Refreshes::default());
        let cancel = CancellationToken::new();
        let context = ObserverContext {
            recorder: recorder.clone(),
            nodes: cluster.node_mapping(),
            refresh: refreshed,
            in_flight: Default::default(),
            cancel,
        };
        let mut tasks = JoinSet::new();
        let balancer = access.through_balancer().await?;
        let masters = Vec::from_iter(cluster.masters().map(|master| master.ip));
        let exits = exits::detector();
        watch::start(&mut tasks, access, &masters, &targets, exits, &context).await?;
        tasks.spawn(pressure::record(context.clone()));
        let certificates = ServerCertificates::default();
        let connector = access.balancer_connector().await?;
        let api = Request::Api {
            connector: connector.clone(),
            certificates: certificates.clone(),
        };
        let sampler = Sampler::new(&ClientId::API, Probe::to(Destination::Api), &context);
        tasks.spawn(sampler.sample(api));
        let workers = cluster
            .balancers()
            .filter(|_| cluster.has_local_balancers());
        let built_in: Vec<ClientId> = workers
            .map(|worker| ClientId::ApiFromWorker(worker.name.clone()))
            .chain(ClientId::reused_api_clients(cluster))
            .collect();
        let (healthy, nodes) = tokio::sync::watch::channel(cluster.nodes().cloned().collect());
        let tracking = node_ports::track_faults(cluster.clone(), recorder.follow(), healthy);
        tasks.spawn(
            context
                .cancel
                .clone()
                .run_until_cancelled_owned(tracking)
                .map(drop),
        );
        let clients = AppClients::new(
            connector,
            certificates.clone(),
            fleet,
            access,
            nodes,
            context.clone(),
        );
        for app in targets.required_clients.into_iter().chain(&built_in) {
            clients.start(app)?;
        }
        if let Some(address) = cluster.virtual_ip {
            for machine in cluster.address_candidates() {
                let watch = virtual_ip::watch(
                    address,
                    machine.name.clone(),
                    Arc::clone(fleet),
                    context.clone(),
                );
                tasks.spawn(watch);
            }
        }
        if targets.restarts {
            for machine in cluster.masters().chain(cluster.of_role(Role::Etcd)) {
                tasks.spawn(restarts::watch(
                    machine.name.clone(),
                    Arc::clone(fleet),
                    context.clone(),
                ));
            }
        }
        let mut servers = Vec::new();
        for master in cluster.masters() {
            let machine = master.name.clone();
            let connector = access.api_server_connector(master.ip).await?;
            servers.push((machine.to_string(), access.directly(master.ip).await?));
            let server = ApiServer {
                machine,
                connector,
                certificates: certificates.clone(),
                connection: None,
            };
            tasks.spawn(poll::poll(server, readyz::INTERVAL, context.clone()));
        }
        servers.push(("the load balancer".to_owned(), balancer.clone()));
        let mut members = Vec::new();
        for machine in cluster.members().filter(|_| cluster.observes_etcd()) {
            let route = Route::new(
                access.etcd_connector(machine.ip).await?,
                &machine.name,
                fleet,
            );
            let member = Member::new(machine.name.clone(), route);
            tasks.spawn(poll::poll(
                Poller::new(member.clone()),
                etcd::INTERVAL,
                context.clone(),
            ));
            members.push(member);
        }
        if !members.is_empty() {
            tasks.spawn(hash::compare(members, context.clone()));
        }
        let load = targets.writes.map(|per_second| {
            AbortOnDropHandle::new(tokio::spawn(load::write(
                balancer.clone(),
                per_second,
                context.clone(),
            )))
        });
        let writes = Writes::default();
        let writing = Writing::start(access, &writes, &context).await?;
        Ok(Self {
            tasks,
            apps: clients,
            writing: Mutex::new(Some(writing)),
            writes,
            load,
            balancer,
            servers,
            refresh,
            context,
        })
    }

    /// Waits until the requests that these clients have sent so far are recorded.
    pub async fn await_requests(&self, clients: &[ClientId]) {
        self.context.in_flight.ended(clients).await;
    }

    /// Makes every observer report the current state again, even if nothing has changed.
    pub fn refresh(&self) {
        self.refresh.send_modify(|count| count.requested += 1);
    }

    /// The clients that probe applications.
    pub fn clients(&self) -> &AppClients {
        &self.apps
    }

    /// Stops the writer, and waits until its watch has delivered all acknowledged writes or timed
    /// out.
    pub async fn settle(&self) -> Result<(), JoinError> {
        let Some(writing) = self.writing.lock().await.take() else {
            return Ok(());
        };
        writing.stop.cancel();
        writing.task.await
    }

    /// How many writes have been acknowledged.
    pub fn acknowledged(&self) -> usize {
        self.writes.lock().len()
    }

    /// Tells the observers that an etcd snapshot was restored, so writes made between the save and the
    /// restore must be gone.
    ///
    /// `saved` and `restored` each hold the number of acknowledged writes before and after the
    /// respective command. Returns whether an audit can verify the restore, which requires that an
    /// object was created in between.
    pub fn restored(&self, saved: (usize, usize), restored: (usize, usize)) -> bool {
        self.refresh.send_modify(|count| count.restores += 1);
        self.writes.restored(saved, restored)
    }

    /// Audits the API writes against the first API server that responds, and records the result.
    pub async fn audit(&self) -> Result<WritesAudit, Unknown> {
        let each = (0..).zip(&self.servers).map(|(index, (name, client))| {
            async move {
                tokio::time::sleep(AUDIT_HEAD_START * index).await;
                let writes = self.writes.lock().clone();
                answer_within(AUDIT_TIMEOUT, audit::read(client.clone(), name, writes)).await
            }
            .boxed()
        });
        let (audit, _) = futures::future::select_ok(each).await.map_err(|error| {
            Unknown::new(
                error.obstacle(),
                format!("cannot list the writes from any API server: {error}"),
            )
        })?;
        self.context
            .recorder
            .record(EventKind::WritesAudit(audit.clone()));
        Ok(audit)
    }

    /// A client that goes through the load balancer.
    pub fn balancer(&self) -> &Client {
        &self.balancer
    }

    /// Stops all observers and waits until they have ended. Fails if one has panicked. Returns how
    /// many writes of the background load succeeded, if there was one.
    pub async fn stop(mut self) -> Result<Option<u64>, JoinError> {
        self.context.cancel.cancel();
        while let Some(ended) = self.tasks.join_next().await {
            ended?;
        }
        self.apps.join().await?;
        self.settle().await?;
        match self.load {
            Some(load) => load.await.map(Some),
            None => Ok(None),
        }
    }
}

impl Writing {
    async fn start(
        access: &Access,
        writes: &Writes,
        context: &ObserverContext,
    ) -> Result<Self, AccessError> {
        let writer = Writer::new(
            access.through_balancer().await?,
            writes.clone(),
            context.clone(),
        );
        let stream = LongWatch::new(
            access.through_balancer().await?,
            writes.clone(),
            context.clone(),
        );
        let stop = context.cancel.child_token();
        let stopped = stop.clone();
        let complete = CancellationToken::new();
        let task = tokio::spawn(async move {
            let write = async {
                writer.run(&stopped).await;
                complete.cancel();
            };
            tokio::join!(write, stream.run(&complete));
        });
        Ok(Self {
            task: AbortOnDropHandle::new(task),
            stop,
        })
    }
}
