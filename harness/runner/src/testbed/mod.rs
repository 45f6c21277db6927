//! The cluster under test. Every way of getting a cluster yields a [`Testbed`].

pub(crate) mod procedure;
pub(crate) mod secrets;

use std::cell::{Cell, OnceCell, RefCell};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use kube::api::Resource;
use quorate_engine::Monitor;
use quorate_engine::failure::{Failure, Result, end};
use quorate_engine::scenario::Scenario;
use quorate_inspect::ApiServers;
use quorate_model::event::Phase;
use quorate_model::record::Recorder;
use quorate_model::{MachineName, Object};
use quorate_observers::client::Driver;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_steps::fault::FaultContext;
use quorate_steps::fault::active::FaultTracker;
use quorate_syntax::command::{quote, variable};
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use crate::render::Workloads;
use crate::state::{OwnedObjects, RunDirectory};

/// How long [`Testbed::list`] waits for an answer.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The shared state of a run that has a cluster. Stages store what the clean-up needs in cells,
/// because a stage that fails or is interrupted returns nothing.
pub(crate) struct Testbed {
    pub(crate) scenario: Scenario,
    /// The directory of this run.
    pub(crate) directory: RunDirectory,
    /// Present if the cluster is that of `quorate up`.
    pub(crate) persistent: Option<PersistentClusterState>,
    pub(crate) access: Access,
    pub(crate) fleet: Arc<Fleet>,
    /// The name of the provider. `None` for an existing cluster.
    pub(crate) provider: Option<&'static str>,
    pub(crate) recorder: Recorder,
    pub(crate) monitor: Monitor,
    pub(crate) cancel: CancellationToken,
    pub(crate) active: FaultTracker,
    pub(crate) seed: u64,
    pub(crate) drivers: &'static [Driver],
    pub(crate) workloads: Workloads,
    /// The objects that the workload of the scenario has created, or is about to create.
    pub(crate) owned: RefCell<OwnedObjects>,
    pub(crate) condition: Cell<ClusterCondition>,
    /// Whether the faults could be reverted, once the steps are over.
    pub(crate) reverted: OnceCell<Result<()>>,
}

/// What a run knows about its cluster, apart from its faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ClusterCondition {
    /// It has not passed the health check before the first step.
    #[default]
    Unchecked,
    /// It has passed that check.
    Healthy,
    /// A command has begun since. If the run ends early, no later step undoes what it did.
    Changed,
    /// The run has failed only because of the code of a Rust test.
    Blameless,
}

/// What a run must know about the cluster of `quorate up`.
pub(crate) struct PersistentClusterState {
    /// The directory of the run that built it.
    pub(crate) directory: RunDirectory,
    /// The objects that `quorate up` has installed.
    pub(crate) objects: Vec<Object>,
}

impl Testbed {
    /// Whether the cluster has passed the health check before the first step.
    pub(crate) fn was_healthy(&self) -> bool {
        self.condition.get() != ClusterCondition::Unchecked
    }

    /// The directory whose ledger lists the run's objects, unless they go with the machines.
    pub(crate) fn ledger(&self) -> Option<&RunDirectory> {
        match &self.persistent {
            Some(persistent) => Some(&persistent.directory),
            None => (!self.fleet.cluster().disposable).then_some(&self.directory),
        }
    }

    /// Clients for every master, and then for the load balancer, which may be the only endpoint that
    /// this host can reach.
    pub(crate) async fn api_servers(&self) -> ApiServers {
        let mut clients = Vec::new();
        for master in self.scenario.cluster.masters() {
            clients.extend(self.access.directly(master.ip).await.ok());
        }
        clients.extend(self.access.through_balancer().await.ok());
        ApiServers::new(clients, self.fleet.timeout(LIST_TIMEOUT))
    }

    /// Lists the objects that match a field selector. See [`ApiServers::list`].
    pub(crate) async fn list<K>(&self, fields: &str) -> Option<Vec<K>>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        self.api_servers().await.list(fields).await.ok()
    }

    pub(crate) fn faults<'a>(
        &'a self,
        step: Option<usize>,
        cancel: &'a CancellationToken,
    ) -> FaultContext<'a> {
        let machines = self.scenario.cluster.machines.keys();
        FaultContext {
            fleet: &self.fleet,
            access: &self.access,
            recorder: &self.recorder,
            cancel,
            step,
            active: &self.active,
            layout: self.scenario.cluster.layout,
            exports: machines.map(|it| (it.clone(), self.exports(it))).collect(),
        }
    }

    /// Reverts all active faults, even if the run was interrupted. If it `has_passed` so far, each must
    /// have had an effect.
    pub(crate) async fn revert_faults(&self, has_passed: bool) -> Result<()> {
        let span = self.recorder.span(Phase::CleanUp, "revert active faults");
        let cancel = CancellationToken::new();
        let faults = self.faults(None, &cancel);
        let ended = tokio::select! {
            ended = faults.end_all(|_, _| true) => ended,
            never = faults.renew_leases() => match never {},
        };
        // If a fault was gone, the scenario has not tested what it says, unless an interrupted
        // step may have ended it.
        let problems = if self.cancel.is_cancelled() {
            ended.failed
        } else if has_passed {
            [ended.failed, ended.gone, ended.missed].concat()
        } else {
            [ended.failed, ended.gone].concat()
        };
        end(
            &span,
            if problems.is_empty() {
                Ok(())
            } else {
                Err(Failure::Error(problems.join("; ")))
            },
        )
    }

    /// The variables that the user's commands have wherever they run.
    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        let cluster = &self.scenario.cluster;
        let machines: Vec<&str> = self.fleet.machines().map(|it| it.name.as_str()).collect();
        let masters: Vec<&str> = cluster.masters().map(|it| it.name.as_str()).collect();
        let history = self.monitor.history();
        let mut variables = vec![
            ("MACHINES".to_owned(), machines.join(" ")),
            ("MASTERS".to_owned(), masters.join(" ")),
            ("CHOSEN".to_owned(), history.chosen(None).join(" ")),
        ];
        for machine in self.fleet.machines() {
            let name = variable("IP", machine.name.as_str());
            variables.push((name, machine.ip.to_string()));
        }
        for (name, machines) in &history.named_selections {
            variables.push((variable("CHOSEN", name), machines.join(" ")));
        }
        variables
    }

    /// Bash that sets the variables of the user's commands on a machine.
    pub(crate) fn exports(&self, machine: &MachineName) -> String {
        let cluster = &self.scenario.cluster;
        let mut variables = self.variables();
        variables.push(("KUBECONFIG".to_owned(), cluster.layout.kubeconfig.into()));
        let export = |(name, value): &(String, String)| format!("export {name}={}\n", quote(value));
        let address = cluster.machines[machine].ip;
        let interface = format!("ip -o -4 address show to {address} | cut -d ' ' -f 2");
        let exports: String = variables.iter().map(export).collect();
        format!("{exports}export INTERFACE=\"$({interface})\"\n")
    }
}
