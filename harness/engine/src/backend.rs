//! What the engine needs from a cluster. The real one is in `run`, and the tests of verdicts have a
//! scripted one.

use async_trait::async_trait;
use quorate_model::history::History;
use quorate_model::{App, FaultAction, MachineName, PodSelector, SymptomKind, Unknown};
use quorate_observers::probe::locate::{Holder, NodeOrPod, RunningPod};
use quorate_steps::check::{Check, TestOutcome};
use quorate_steps::fault::RevertedFaults;
use quorate_steps::procedure::Procedure;
use tokio_util::sync::CancellationToken;

use crate::failure::Result;
use crate::scenario::Step;

/// A cluster with its observers, which record what they see as events. So do faults and procedures.
#[async_trait(?Send)]
pub trait ClusterBackend {
    /// Makes every observer report the current state again, even if nothing has changed.
    fn refresh(&self);

    /// Starts the client of an application, unless it runs already.
    fn use_app(&self, app: &App) -> Result<()>;

    /// Waits until the requests that these clients have sent so far are recorded.
    async fn await_requests(&self, clients: &[App]);

    /// Accepts a step that arrives during the run. Fails if the cluster does not support it.
    async fn admit(&self, step: &Step) -> Result<()>;

    /// Injects a fault or starts machines, and proves that.
    async fn inject(&self, step: usize, verb: &FaultAction, on: &[MachineName]) -> Result<()>;

    /// Ends the faults on these machines, or `only` the one with this name, and proves that.
    /// Those that are `spared` stay.
    async fn restore(
        &self,
        step: usize,
        on: &[MachineName],
        only: Option<&str>,
        spared: &[FaultAction],
    ) -> Result<()>;

    /// Reverts the faults on these machines that are not `spared`, and says which of them had already ended.
    async fn revert(&self, on: &[MachineName], spared: &[FaultAction]) -> RevertedFaults;

    /// Records the state of the cluster for a diagnosis.
    async fn record_snapshot(&self);

    /// Looks for the cause of a failure, and then reverts all faults.
    async fn wind_down(&self, ended: &Result<()>);

    /// Runs the procedure of a step, on these machines or on this host.
    async fn run(
        &self,
        step: usize,
        procedure: &Procedure,
        on: Option<&[MachineName]>,
        cancel: &CancellationToken,
    ) -> Result<()>;

    /// Tests the cluster once for a check that needs a test. `history` is what is known so far.
    async fn test(
        &self,
        check: &Check,
        history: History,
        cancel: &CancellationToken,
    ) -> TestOutcome;

    /// The running pods that a selector matches.
    async fn pods(&self, selector: &PodSelector) -> Result<Vec<RunningPod>, Unknown>;

    /// The pods or nodes that a command on this host prints.
    async fn named_by(&self, command: &str) -> Result<Vec<NodeOrPod>, Unknown>;

    /// Who holds a Lease.
    async fn holder(&self, lease: &str) -> Result<Holder, Unknown>;

    /// The parts of the health check that apply to this cluster, besides its checks.
    async fn inspections(&self) -> Vec<Inspection>;

    /// Gives every node the pod from which observers send requests.
    async fn start_observer_pods(&self) -> Result<()>;

    /// Looks once at a part of the cluster.
    async fn inspect(&self, inspection: Inspection) -> Result<()>;

    /// Stops the writer, and waits until its watch has delivered all acknowledged writes or given
    /// up.
    async fn stop_writing(&self) -> Result<()>;

    /// Reads back all writes to an application, or to the API, and records what is missing.
    async fn audit(&self, of: Option<&str>) -> Result<(), Unknown>;
}

/// A part of the health check that the observers do not see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inspection {
    /// The clocks of the machines agree with the host's.
    Clocks,
    /// The container runtime of each node runs.
    Runtimes,
    /// The programs of the control plane have been running for a moment.
    ControlPlanes,
    /// No connection between etcd members is stuck.
    Peers,
    /// The cluster's DNS has all its pods.
    Dns,
    /// The workloads of the topology and the scenario have all their pods.
    Workload,
}

impl Inspection {
    /// The problem that exists if this part is unhealthy.
    pub(super) fn symptom(self) -> SymptomKind {
        match self {
            Self::Clocks | Self::Runtimes => SymptomKind::NodeNotReady,
            Self::ControlPlanes => SymptomKind::ClusterNotWorking,
            Self::Peers => SymptomKind::EtcdUnhealthy,
            Self::Dns | Self::Workload => SymptomKind::PodsMissing,
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Clocks => "check the clocks",
            Self::Runtimes => "check the container runtimes",
            Self::ControlPlanes => "check the control planes",
            Self::Peers => "check the connections of etcd",
            Self::Dns => "check the DNS",
            Self::Workload => "check the workload",
        }
    }
}
