//! The parts of a summary that record what a run did: spans (timed tasks), scenario steps and
//! faults.

use std::time::Duration;

use quorate_model::event::{Event, EventKind, Phase, SpanId, Stage, Verdict};
use quorate_model::history::History;
use quorate_model::named::named;
use quorate_model::{FaultAction, MachineName, Moment};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::Requests;
use super::restarts::Restart;

named! {
    /// The outcome of a task or step.
    #[derive(Default, JsonSchema)]
    pub enum Outcome {
        /// The task succeeded.
        Passed = "passed",
        /// The cluster did not meet an expectation.
        Failed = "failed",
        /// Quorate or the host could not complete the task.
        Error = "error",
        /// The task was interrupted.
        Interrupted = "interrupted",
        /// The task started, but the log ends before it finished.
        Unfinished = "unfinished",
        /// The task never started.
        #[default]
        NotReached =  "not-reached",
    }
}

impl From<Verdict> for Outcome {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Passed => Self::Passed,
            Verdict::Failed => Self::Failed,
            Verdict::Error => Self::Error,
            Verdict::Interrupted => Self::Interrupted,
        }
    }
}

/// A timed task, such as joining a node. Times are in seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Span {
    /// The task's ID.
    pub id: SpanId,
    /// The phase of the run.
    pub phase: Phase,
    /// A description of the task.
    pub title: String,
    /// The machine that the task acts on, if any.
    pub machine: Option<MachineName>,
    /// The zero-based index of the scenario step that the task belongs to.
    pub step: Option<usize>,
    /// The stage of the run that the task represents, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
    /// The start time.
    pub start: Moment,
    /// The end time. Absent if the task is unfinished.
    pub end: Option<Moment>,
    /// The duration in seconds, measured until the end of the log if the task is unfinished.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// The task's outcome.
    pub outcome: Outcome,
    /// The reason why the task did not pass, or its result.
    pub message: Option<String>,
}

/// A scenario step. Times are in seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Step {
    /// The step's zero-based index.
    pub step: usize,
    /// A description of the step.
    pub title: String,
    /// The step's line in the scenario file, starting at 1.
    pub line: u32,
    /// The expected condition, if the step has a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects: Option<String>,
    /// The step's outcome.
    pub outcome: Outcome,
    /// The start time. Absent if the step was not reached.
    pub start: Option<Moment>,
    /// The duration in seconds, measured until the end of the log if the step is unfinished.
    #[serde(default, rename = "seconds", with = "quorate_model::seconds::optional")]
    #[schemars(with = "Option<f64>")]
    pub duration: Option<Duration>,
    /// The reason why the step did not pass, or its result.
    pub message: Option<String>,
    /// The API requests sent through the load balancer during the step.
    #[serde(default)]
    pub api: Option<Requests>,
    /// The services that a `run` or `upgrade` step restarted on masters and etcd machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarts: Vec<Restart>,
}

/// A fault that was injected or reverted on a machine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct FaultSummary {
    /// The time at which the injection or revert began.
    pub begun: Moment,
    /// The time at which the fault ended. Absent for reverts, and for faults still active at the
    /// end.
    pub over: Option<Moment>,
    /// The zero-based index of the scenario step. Absent for reverts during cleanup.
    pub step: Option<usize>,
    /// The step's name in scenario files, such as `kill`.
    pub action: String,
    /// The affected machine.
    pub machine: MachineName,
    /// A description, such as `stop-service etcd on master2`.
    pub title: String,
    /// Whether this entry is a revert.
    pub reverts: bool,
}

/// Returns the time of each etcd election and the machine of the new leader.
pub(super) fn leaders(history: &History) -> Vec<(Moment, MachineName)> {
    let machine = |id: &String| {
        history
            .etcd
            .machines_by_id()
            .get(id)
            .cloned()
            .unwrap_or_default()
    };
    history
        .etcd
        .elections()
        .iter()
        .map(|election| (election.at, machine(&election.leader)))
        .collect()
}

/// Returns all faults and reverts, ordered by start time.
pub(super) fn faults(events: &[Event], history: &History) -> Vec<FaultSummary> {
    let fault = |event: &Event| {
        let EventKind::Fault {
            step,
            action,
            machine,
            reverted,
            ..
        } = &event.kind
        else {
            return None;
        };
        let begun = event.began();
        let same = history
            .faults
            .iter()
            .find(|fault| fault.machine == *machine && fault.begun == begun);
        Some(FaultSummary {
            begun,
            over: match same {
                Some(same) if !action.reverts() => same.ended_at,
                _ => None,
            },
            step: *step,
            action: action.name.clone(),
            machine: machine.clone(),
            title: title(action, machine, reverted),
            reverts: action.reverts(),
        })
    };
    let mut faults: Vec<FaultSummary> = events.iter().filter_map(fault).collect();
    faults.sort_by(|one, other| one.begun.total_cmp(&other.begun));
    faults
}

/// Describes a fault or revert on a machine. `restore` can revert several kinds of faults, so its
/// title names the reverted one, as in `restore master2 from pause`.
pub(super) fn title(
    action: &FaultAction,
    machine: &MachineName,
    reverted: &[FaultAction],
) -> String {
    let title = action.describe(machine);
    match reverted {
        [fault, ..] if action.is_restore() => format!("{title} from {fault}"),
        _ => title,
    }
}
