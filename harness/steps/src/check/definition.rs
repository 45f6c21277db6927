//! The [`Definition`] trait, which every check implements.
//!
//! A passive check evaluates what the observers have recorded. An active check also has a *probe*,
//! such as a DNS lookup from every node, which the engine runs repeatedly and records in the
//! history.

use std::any::Any;
use std::cell::RefCell;
use std::fmt::Debug;
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_model::event::ProbeResult;
use quorate_model::gap::Gap;
use quorate_model::history::{History, Observation};
use quorate_model::{
    ClientId, Cluster, Evaluation, MachineName, Moment, Obstacle, Role, StepTarget, Symptom,
    Unknown,
};
use quorate_observers::client::Application;
use quorate_observers::probe::Observers;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::process::Command;
use serde_json::Value as Json;
use tokio_util::sync::CancellationToken;

use super::observations;

/// The behavior of one kind of check.
#[async_trait(?Send)]
pub trait Definition: Any + Debug + Send + Sync {
    /// Returns the check's description and requirements.
    fn spec(&self) -> CheckSpec<'_>;

    /// Evaluates the check against `history`, ignoring observations made before `since`. The
    /// default implementation returns the result of the latest probe.
    ///
    /// The caller guarantees that the spec's `watches` are current and that `on` selects at least
    /// one machine.
    ///
    /// Implementations should read the history through [`observations`], which returns [`Unknown`]
    /// for missing or stale data.
    fn evaluate(
        &self,
        _: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        latest_probe(&self.spec(), history, since)
    }

    /// Runs one probe against the cluster. If the spec has a `probe_id`, the engine calls this
    /// repeatedly while a step or an invariant needs the result.
    ///
    /// An error in the probe itself must be reported as unknown, never as [`Evaluation::False`].
    async fn probe(&self, _: &ProbeContext<'_>) -> ProbeOutcome {
        Evaluation::unknown(Obstacle::Quorate, "this check has no probe").into()
    }
}

/// The result of an on-demand probe.
pub struct ProbeOutcome {
    /// Whether the check is true.
    pub evaluation: Evaluation,
    /// Supporting details for the event log, or null.
    pub details: Json,
    /// The features that the cluster lacks. The run reports each as a caveat.
    pub skipped: Vec<&'static str>,
    /// The parts that the probe failed to cover.
    pub gaps: Vec<Gap>,
}

impl ProbeOutcome {
    pub(super) fn with_details(evaluation: Evaluation, details: Json) -> Self {
        Self {
            evaluation,
            details,
            skipped: Vec::new(),
            gaps: Vec::new(),
        }
    }
}

impl From<Evaluation> for ProbeOutcome {
    fn from(evaluation: Evaluation) -> Self {
        Self::with_details(evaluation, Json::Null)
    }
}

/// The static properties of a check, which are available before a cluster exists.
#[derive(Default)]
pub struct CheckSpec<'a> {
    /// The expected state as shown to the user, such as `all nodes Ready`.
    pub description: String,
    /// The symptom to report if the check is false. `workload` and `required_clients` are added
    /// automatically.
    pub(crate) symptom: Symptom,
    /// The description of the negated check, if a `not` prefix would read as a double negative.
    pub(crate) negated: Option<&'static str>,
    /// The machines to check. `None` means all relevant machines.
    pub on: Option<&'a StepTarget>,
    /// The roles that the machines in `on` may have.
    pub roles: &'static [Role],
    /// Whether the check uses the API through the load balancer. If so, `hold` waits for API
    /// requests that are still in flight.
    pub uses_api: bool,
    /// A precondition on the topology or on earlier steps.
    pub requires: Option<Requirement<'a>>,
    /// What the check can observe only over SSH, if anything.
    pub needs_ssh: Option<OverSsh>,
    /// The kind and name of the workload being checked, such as `("DaemonSet", "sh-cgi")`.
    pub workload: Option<(&'static str, &'a str)>,
    /// The watches that the check reads. The result is unknown until each of them has listed all
    /// objects since the step began.
    pub watches: &'static [&'static str],
    /// If set, the check is not allowed in `always`, and this text is the suggested fix.
    pub(crate) instead_of_always: Option<&'static str>,
    /// The probe ID of an active check: its YAML key, followed by a space and all parameters. Checks
    /// with the same ID share probe results.
    pub probe_id: Option<String>,
    /// Whether a fault aborts and restarts a probe that is in progress.
    pub is_outdated_by_faults: bool,
    /// Whether the check depends on application writes, which may hang until they time out.
    pub awaits_writes: bool,
    /// Whether the clients that still fail when the check's step ends count as given up on.
    pub abandons_outages: bool,
    /// The clients that must be running for this check.
    pub required_clients: &'a [ClientId],
}

/// Something that Quorate reaches only over SSH.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverSsh {
    /// The etcd members, whose keys are on their machines.
    Etcd,
    /// All nodes, or the pods on them.
    Nodes,
    /// The machines that can hold the virtual IP.
    AddressCandidates,
    /// The machines in [`CheckSpec::on`].
    Targets,
}

/// A precondition of a check on the topology or on earlier steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement<'a> {
    /// An earlier fault that could have caused the named Lease to move.
    EarlierFault(&'a str),
    /// At least two nodes.
    TwoNodes,
    /// A load balancer that distributes the host's requests across the masters.
    Balancing,
    /// A virtual IP.
    VirtualIp,
    /// Cluster DNS.
    Dns,
}

impl CheckSpec<'_> {
    /// Creates a spec with defaults for all other fields.
    pub(super) fn new(symptom: impl Into<Symptom>, description: impl Into<String>) -> Self {
        Self {
            description: description.into(),
            symptom: symptom.into(),
            ..Self::default()
        }
    }

    /// Returns the most recent probe of this check, regardless of its age.
    pub(super) fn last_probe<'h>(
        &self,
        history: &'h History,
    ) -> Option<&'h Observation<ProbeResult>> {
        history.probe_results.get(self.probe_id.as_ref()?)
    }
}

/// Builds a [`Command`] that runs a user's Bash script on a machine, or on the host if the machine
/// is `None`, in the same way as a `run` step.
pub(crate) type Shell<'a> = dyn Fn(&str, Option<&MachineName>) -> Result<Command, String> + 'a;

/// The resources available to the probe of an active check.
pub struct ProbeContext<'a> {
    /// The cluster under test.
    pub cluster: &'a Cluster,
    /// Provides ssh access to the machines.
    pub fleet: &'a Arc<Fleet>,
    /// The cluster's credentials.
    pub access: &'a Access,
    /// The running observers.
    pub observers: &'a Observers,
    /// The applications that have clients.
    pub applications: &'a [Rc<Application>],
    /// Prepares user commands.
    pub shell: &'a Shell<'a>,
    /// The history, which is updated during the probe. Do not hold a borrow across an `await`.
    pub history: &'a RefCell<History>,
    /// Cancels the probe.
    pub cancel: &'a CancellationToken,
}

impl ProbeContext<'_> {
    /// Returns true if `machine` is not running, or is about to be stopped.
    pub(super) fn is_down(&self, machine: &MachineName) -> bool {
        let history = self.history.borrow();
        history.halted_state(machine).is_some() || history.is_halting(machine)
    }
}

/// Returns the result of a check's latest probe, or [`Unknown`] if that probe is stale or began
/// before `since`.
pub(super) fn latest_probe(
    check: &CheckSpec<'_>,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let probe = check
        .last_probe(history)
        .filter(|probe| probe.began >= since);
    observations::latest(
        &format!("`{}`", check.description),
        probe,
        observations::SLOW_OBSERVATION_AGE,
        history,
        since,
    )
    .map(|probe| match probe.evaluation.clone() {
        Evaluation::Unknown(unknown) if unknown.since.is_none() => {
            unknown.since(probe.last_evidence).into()
        }
        answer => answer,
    })
}

/// The suggested fix for a check that refers to a step and therefore cannot be an invariant.
pub(super) const IN_A_STEP: &str = "move it into a step with `expect` or `hold`";

/// Returns the machines that `target` currently selects, or all nodes if `target` is `None`.
pub(super) fn target_machines(
    target: Option<&StepTarget>,
    cluster: &Cluster,
    history: &History,
) -> Vec<MachineName> {
    match target {
        None => cluster.nodes().map(|node| node.name.clone()).collect(),
        Some(StepTarget::Machines(machines)) => machines.clone(),
        Some(StepTarget::Selector { .. }) => history.chosen(None).to_vec(),
        Some(StepTarget::Chosen(name)) => history.chosen(name.as_deref()).to_vec(),
        Some(StepTarget::Except(except)) => {
            let without = target_machines(Some(&except.without), cluster, history);
            if without.is_empty() {
                // No step has resolved the selector yet.
                return Vec::new();
            }
            except.rest(&without)
        }
    }
}
