//! The real cluster of a run, and what happens to it before and after the steps.

use std::cell::{Cell, OnceCell, RefCell};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use kube::api::Resource;
use quorate_engine::Monitor;
use quorate_engine::failure::{Failure, Result, end, stopped};
use quorate_engine::scenario::Scenario;
use quorate_inspect::ApiServers;
use quorate_model::event::Phase;
use quorate_model::record::Recorder;
use quorate_model::{MachineName, Object};
use quorate_observers::client::Driver;
use quorate_providers::machine::built::BuiltMachines;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_steps::fault;
use quorate_steps::fault::FaultContext;
use quorate_steps::fault::active::FaultTracker;
use quorate_syntax::command::{quote, variable};
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use super::render::Workloads;
use super::store::{OwnedObjects, RunFolder};

/// How long [`Testbed::list`] waits for an answer.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The shared state of a run that has a cluster. Stages store what the clean-up needs in cells,
/// because a stage that fails or is interrupted returns nothing.
pub(super) struct Testbed {
    pub(super) scenario: Scenario,
    /// The folder of this run.
    pub(super) folder: RunFolder,
    /// Present if the cluster is that of `quorate up`.
    pub(super) standing: Option<StandingCluster>,
    pub(super) access: Access,
    pub(super) fleet: Arc<Fleet>,
    pub(super) built: Option<BuiltMachines>,
    pub(super) recorder: Recorder,
    pub(super) monitor: Monitor,
    pub(super) cancel: CancellationToken,
    pub(super) active: FaultTracker,
    pub(super) seed: u64,
    pub(super) drivers: &'static [Driver],
    pub(super) workloads: Workloads,
    /// The objects that the workload of the scenario has created, or is about to create.
    pub(super) owned: RefCell<OwnedObjects>,
    pub(super) condition: Cell<ClusterCondition>,
    /// Whether the faults could be reverted, once the steps are over.
    pub(super) reverted: OnceCell<Result<()>>,
}

/// What a run knows about its cluster, apart from its faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ClusterCondition {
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
pub(super) struct StandingCluster {
    /// The folder of the run that built it.
    pub(super) folder: RunFolder,
    /// The objects that `quorate up` has installed.
    pub(super) objects: Vec<Object>,
}

impl Testbed {
    pub(super) fn built(&self) -> Result<&BuiltMachines> {
        let missing = || Failure::Broken("bug: Quorate did not build the machines".to_owned());
        self.built.as_ref().ok_or_else(missing)
    }

    /// Whether the cluster has passed the health check before the first step.
    pub(super) fn was_healthy(&self) -> bool {
        self.condition.get() != ClusterCondition::Unchecked
    }

    /// The folder whose ledger lists the run's objects, unless they go with the machines.
    pub(super) fn ledger(&self) -> Option<&RunFolder> {
        match &self.standing {
            Some(standing) => Some(&standing.folder),
            None => (!self.fleet.cluster().disposable).then_some(&self.folder),
        }
    }

    /// Clients for every master, and then for the load balancer, which may be the only endpoint that
    /// this host can reach.
    pub(super) async fn api_servers(&self) -> ApiServers {
        let mut clients = Vec::new();
        for master in self.scenario.cluster.masters() {
            clients.extend(self.access.directly(master.ip).await.ok());
        }
        clients.extend(self.access.through_balancer().await.ok());
        ApiServers::new(clients, self.fleet.timeout(LIST_TIMEOUT))
    }

    /// Lists the objects that match a field selector. See [`ApiServers::list`].
    pub(super) async fn list<K>(&self, fields: &str) -> Option<Vec<K>>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        self.api_servers().await.list(fields).await.ok()
    }

    /// Gives etcd a database of the size that the scenario wants.
    pub(super) async fn fill_database(&self) -> Result<()> {
        let member = self.scenario.cluster.members().next();
        let Some((size, member)) = self.scenario.load.database.zip(member) else {
            return Ok(());
        };
        let span = self.recorder.span(Phase::BringUp, "fill etcd's database");
        let report = |done| span.advance("writing", done, Some(size), "bytes");
        let filled = fault::etcd::grow(
            &self.faults(None, &self.cancel).tools(),
            &member.name,
            size,
            report,
        )
        .await;
        end(&span, filled.map_err(|error| stopped(&error, &self.cancel)))
    }

    pub(super) fn faults<'a>(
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
    pub(super) async fn revert_faults(&self, has_passed: bool) -> Result<()> {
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
                Err(Failure::Broken(problems.join("; ")))
            },
        )
    }

    /// The variables that the user's commands have wherever they run.
    pub(super) fn variables(&self) -> Vec<(String, String)> {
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
        for (name, machines) in &history.named_choices {
            variables.push((variable("CHOSEN", name), machines.join(" ")));
        }
        variables
    }

    /// Bash that sets the variables of the user's commands on a machine.
    pub(super) fn exports(&self, machine: &MachineName) -> String {
        let cluster = &self.scenario.cluster;
        let mut variables = self.variables();
        variables.push(("KUBECONFIG".to_owned(), cluster.layout.kubeconfig.into()));
        let export = |(name, value): &(String, String)| format!("export {name}={}\n", quote(value));
        let address = cluster.machines[machine].ip;
        let interface = format!("ip -o -4 address show to {address} | cut -d ' ' -f 2");
        let exports: String = variables.iter().map(export).collect();
        format!("{exports}export INTERFACE=\"$({interface})\"\n")
    }

    /// A machine by its name.
    pub(super) fn machine(&self, name: &str) -> Option<&MachineName> {
        self.scenario
            .cluster
            .machines
            .keys()
            .find(|machine| machine.as_str() == name)
    }
}
