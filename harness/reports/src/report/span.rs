//! What a run did: pieces of work, the steps of the scenario, and faults, each with its title. The
//! HTML page shows these titles beside each step.

use std::time::Duration;

use quorate_model::event::{Event, EventKind, Phase, SpanId, Stage, Verdict};
use quorate_model::history::History;
use quorate_model::named::named;
use quorate_model::{FaultAction, Moment};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::Requests;
use super::restarts::Restart;

named! {
    /// The outcome of a piece of work or a step.
    #[derive(Default, JsonSchema)]
    pub enum Outcome {
        /// It succeeded.
        Passed = "passed",
        /// The cluster misbehaved.
        Failed = "failed",
        /// Quorate or the host could not do its job.
        Error = "error",
        /// It was stopped.
        Interrupted = "interrupted",
        /// It started, but the log ends before it finished.
        Unfinished = "unfinished",
        /// It never started.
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

/// A piece of work. Times are seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Span {
    /// Its id.
    pub id: SpanId,
    /// The phase of the run.
    pub phase: Phase,
    /// What it does.
    pub title: String,
    /// The machine, if it is about one.
    pub machine: Option<String>,
    /// The step of the scenario that it belongs to, from 0.
    pub step: Option<usize>,
    /// The stage, if it is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
    /// When it started.
    pub start: Moment,
    /// When it ended.
    pub end: Option<Moment>,
    /// Seconds that it took, or took until the log ended.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// Its outcome.
    pub outcome: Outcome,
    /// Why it did not pass, or its result.
    pub message: Option<String>,
}

/// A step of the scenario. Times are seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Step {
    /// Its number, from 0.
    pub step: usize,
    /// A description.
    pub title: String,
    /// Its line in the scenario file, from 1.
    pub line: u32,
    /// What it expects, if it has a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects: Option<String>,
    /// Its outcome.
    pub outcome: Outcome,
    /// When it started.
    pub start: Option<Moment>,
    /// Seconds that it took, or took until the log ended.
    #[serde(default, rename = "seconds", with = "quorate_model::seconds::optional")]
    #[schemars(with = "Option<f64>")]
    pub duration: Option<Duration>,
    /// Why it did not pass, or its result.
    pub message: Option<String>,
    /// Requests to the API through the balancer meanwhile.
    #[serde(default)]
    pub api: Option<Requests>,
    /// The services that it restarted on masters and etcd machines, if it is a `run` or `upgrade`
    /// step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarts: Vec<Restart>,
}

/// A fault that was injected or reverted on a machine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct FaultSummary {
    /// When it began.
    pub begun: Moment,
    /// When the fault was over. Absent if it was still active at the end, and for reverts.
    pub over: Option<Moment>,
    /// The step of the scenario, from 0. Absent if the cleanup did it.
    pub step: Option<usize>,
    /// The name of the step in scenario files.
    pub verb: String,
    /// The machine.
    pub machine: String,
    /// A description.
    pub title: String,
    /// Whether it reverted a fault.
    pub reverts: bool,
}

/// Since when which machine had the leader of etcd.
pub(super) fn leaders(history: &History) -> Vec<(Moment, String)> {
    let machine = |id: &String| history.members.get(id).cloned().unwrap_or_default();
    history
        .elections
        .iter()
        .map(|election| (election.at, machine(&election.leader)))
        .collect()
}

/// All faults and reverts, in the order in which they began.
pub(super) fn faults(events: &[Event], history: &History) -> Vec<FaultSummary> {
    let fault = |event: &Event| {
        let EventKind::Fault {
            step,
            verb,
            machine,
            reverted,
            ..
        } = &event.what
        else {
            return None;
        };
        let begun = event.began();
        let same = history
            .faults
            .iter()
            .find(|it| it.machine == *machine && it.begun == begun);
        Some(FaultSummary {
            begun,
            over: same.filter(|_| !verb.reverts()).and_then(|same| same.over),
            step: *step,
            verb: verb.name.clone(),
            machine: machine.clone(),
            title: title(verb, machine, reverted),
            reverts: verb.reverts(),
        })
    };
    let mut faults: Vec<FaultSummary> = events.iter().filter_map(fault).collect();
    faults.sort_by(|one, other| one.begun.total_cmp(&other.begun));
    faults
}

/// A description of a step that acts on a machine. `restore` can revert several kinds of faults, so
/// it names the fault.
pub(super) fn title(verb: &FaultAction, machine: &str, reverted: &[FaultAction]) -> String {
    let title = verb.describe(&machine);
    match reverted {
        [fault, ..] if verb.is_restore() => format!("{title} from {fault}"),
        _ => title,
    }
}
