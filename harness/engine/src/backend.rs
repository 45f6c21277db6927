//! The interfaces through which the engine uses a cluster. `quorate-runner` implements them for
//! real clusters, and the engine's tests implement them with a fake cluster.

use std::cell::RefCell;

use async_trait::async_trait;
use quorate_model::history::History;
use quorate_model::{
    ClientId, EntryPoint, FaultAction, MachineName, Moment, Owner, PodSelector, SymptomKind,
    Unknown,
};
use quorate_observers::probe::locate::{Holder, NodeOrPod, RunningPod};
use quorate_steps::check::{Check, ProbeOutcome};
use quorate_steps::fault::RevertedFaults;
use quorate_steps::procedure::Procedure;
use tokio_util::sync::CancellationToken;

use crate::failure::Result;
use crate::scenario::Step;

/// Changes a cluster. Faults and commands are recorded as events.
#[async_trait(?Send)]
pub trait ClusterBackend {
    /// Admits a step submitted during the run. Fails if the cluster does not support the step.
    async fn admit(&self, step: &Step) -> Result<()>;

    /// Returns the workloads whose data would be deleted with the pods of `on`, each with the
    /// evidence. Asked only on an existing cluster.
    async fn volatile_data(&self, step: usize, on: &[MachineName]) -> Result<Vec<(Owner, String)>>;

    /// Injects a fault or starts machines, and verifies the effect.
    async fn inject(&self, step: usize, action: &FaultAction, on: &[MachineName]) -> Result<()>;

    /// Runs a `restore` step: reverts the faults on `on`, except the `spared` ones, and verifies
    /// the result. `only` restricts the step to the fault with that name.
    async fn restore(
        &self,
        step: usize,
        on: &[MachineName],
        only: Option<&str>,
        spared: &[FaultAction],
    ) -> Result<()>;

    /// Reverts the faults on `on`, except the `spared` ones, and reports the outcome for each.
    async fn revert(&self, on: &[MachineName], spared: &[FaultAction]) -> RevertedFaults;

    /// Collects the evidence for a failure, then reverts all faults.
    async fn wind_down(&self, ended: &Result<()>);

    /// Moves the pods back to the nodes that they had when the steps began at `began`, as far as
    /// possible. Also restarts the pods that may keep the `failing` clients from recovering.
    async fn return_pods(&self, _began: Moment, _failing: &[ClientId]) {}

    /// Runs the `finally` steps now, instead of at the end.
    async fn run_finally(&self) {}

    /// Returns true unless a power cut is known to lose the data that a machine has not synced.
    async fn keeps_unsynced_data(&self) -> bool;

    /// Runs a command or an upgrade on the machines `on`, or on the host if `on` is `None`.
    async fn run(
        &self,
        step: usize,
        procedure: &Procedure,
        on: Option<&[MachineName]>,
        cancel: &CancellationToken,
    ) -> Result<()>;
}

/// Records what happens in a cluster, and reads back what was written to it.
#[async_trait(?Send)]
pub trait Sensors {
    /// Makes every observer report the current state again, even if nothing has changed.
    fn refresh(&self);

    /// Starts the client `app`, unless it is already running.
    fn start_client(&self, client: &ClientId) -> Result<()>;

    /// Waits until all in-flight requests of `clients` have been recorded.
    async fn await_requests(&self, clients: &[ClientId]);

    /// Runs the on-demand probe for `check` once. `history` is updated while the probe awaits.
    async fn probe(
        &self,
        check: &Check,
        history: &RefCell<History>,
        cancel: &CancellationToken,
    ) -> ProbeOutcome;

    /// Returns the nodes, starting with those whose loss is predicted to do the most harm.
    async fn worst_nodes(&self) -> Vec<MachineName> {
        Vec::new()
    }

    /// Records the cluster's state for the diagnosis of a round whose faults are about to be reverted.
    async fn take_snapshot(&self) {}

    /// Records what the diagnosis of a failure needs, unless that is done.
    async fn collect_evidence(&self, _ended: &Result<()>) {}

    /// Stops writing to the API, then waits until the watch has delivered every acknowledged write
    /// or given up.
    async fn stop_writing(&self) -> Result<()>;

    /// Reads back the writes to the named application, or to the API if `None`, and records losses.
    async fn audit(&self, application: Option<&str>) -> Result<(), Unknown>;
}

/// Finds out where things run, for the selectors.
#[async_trait(?Send)]
pub trait Locator {
    /// Lists the running pods that match `selector`.
    async fn pods(&self, selector: &PodSelector) -> Result<Vec<RunningPod>, Unknown>;

    /// Runs `command` on the host, and looks up the pods or nodes named in its output.
    async fn named_by(&self, command: &str) -> Result<Vec<NodeOrPod>, Unknown>;

    /// Returns the current holder of a Lease.
    async fn holder(&self, lease: &str) -> Result<Holder, Unknown>;

    /// Returns the machine that announces the address of a site.
    async fn address_holder(&self, entry: &EntryPoint) -> Result<MachineName, Unknown>;
}

/// The parts of the health check that query the cluster directly.
#[async_trait(?Send)]
pub trait Inspector {
    /// Returns the health inspections that apply to this cluster.
    async fn inspections(&self) -> Vec<Inspection>;

    /// Runs one health inspection, without retrying.
    async fn inspect(&self, inspection: Inspection) -> Result<()>;

    /// Starts a pod on every node, from which observers send in-cluster requests.
    async fn start_observer_pods(&self) -> Result<()>;
}

/// A part of the health check that queries the cluster directly instead of using the observers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inspection {
    /// The machines' clocks match the host's clock.
    Clocks,
    /// The container runtime is running on every node.
    Runtimes,
    /// The control plane components are running and have not just restarted.
    ControlPlanes,
    /// No connection between etcd members is stuck.
    Peers,
    /// The cluster DNS has all of its pods.
    Dns,
    /// The topology's and the scenario's workloads have all of their pods.
    Workload,
}

impl Inspection {
    /// The symptom to report if this inspection fails.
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
            Self::Peers => "check the etcd peer connections",
            Self::Dns => "check the cluster DNS",
            Self::Workload => "check the workload",
        }
    }
}
