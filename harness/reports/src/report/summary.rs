//! The summary of a run: the data that all reports show. `summarize` computes it from the events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use quorate_diagnosis::{Diagnosis, Finding, Stop};
use quorate_model::comparison::Comparison;
use quorate_model::event::{Artifact, InvariantResult, Provider, Verdict, Window};
use quorate_model::history::StepClock;
use quorate_model::{Moment, SymptomKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::applications::Application;
use super::formatting::first_line;
use super::metrics::Metric;
use super::observed::Observations;
use super::requests::{ClientRequests, Requests};
use super::span::{FaultSummary, Span, Step};

/// A run in numbers and messages. All times are seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Summary {
    /// The run.
    pub run: Run,
    /// The verdict. A run whose log has no end was interrupted.
    pub verdict: Verdict,
    /// The reason for the verdict.
    pub reason: String,
    /// Why it did not pass, if it did not.
    pub failure: Option<Failure>,
    /// What became of the scenario's known failure, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_failure: Option<KnownFailure>,
    /// What else a reader should know.
    pub caveats: Vec<String>,
    /// The nodes without a fault that became NotReady, and the applications that lost all their pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops: Vec<Stop>,
    /// The causes of what its faults have cost, whatever the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weaknesses: Vec<Finding>,
    /// The provider of the machines.
    pub provider: Option<Provider>,
    /// The software that the cluster was made of.
    pub artifacts: Vec<Artifact>,
    /// Settings that could influence the numbers, by name.
    pub settings: BTreeMap<String, String>,
    /// The time that invariants and numbers cover. Absent if the run did not get that far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
    /// The invariants of the scenario, in order.
    pub always: Vec<Always>,
    /// The steps of the scenario, in order.
    pub steps: Vec<Step>,
    /// All tasks, in the order in which they started.
    pub spans: Vec<Span>,
    /// The faults that were injected and reverted, in the order in which they began.
    pub faults: Vec<FaultSummary>,
    /// Requests to the API through the balancer during the steps.
    pub api: Option<Requests>,
    /// The applications that the scenario watches, and the API as other clients use it.
    #[serde(default)]
    pub apps: Vec<ClientRequests>,
    /// The applications that the scenario's clients write to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub applications: Vec<Application>,
    /// Writes to the API, their watch, and elections during the steps.
    pub observed: Observations,
    /// How often watches through the balancer were cut, in the whole run.
    pub watch_cuts: usize,
    /// Durations that are worth comparing between runs.
    pub metrics: Vec<Metric>,
    /// Comparisons with baselines.
    pub comparisons: Vec<Comparison>,
}

/// Why a run did not pass. Times are seconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Failure {
    /// When it was noticed.
    pub at: Moment,
    /// The step that was under way, from 0.
    pub step: Option<usize>,
    /// The index in `always` of the invariant that failed the run, if one did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invariant: Option<usize>,
    /// The kinds of problem that the cluster showed. Empty if Quorate or its host had the problem.
    pub symptoms: BTreeSet<SymptomKind>,
    /// What was expected.
    pub expected: String,
    /// What happened instead.
    pub actual: String,
    /// The faults or restarts that it followed.
    pub after: Option<String>,
    /// Why it happened.
    #[serde(default)]
    pub diagnosis: Diagnosis,
    /// Other containers that kept crashing, with their last errors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub crashes: Vec<String>,
    /// The latest problems that Kubernetes reported about the objects that the check names, and
    /// about pods that had not started.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The time from which the logs are worth reading.
    pub logs_from: Moment,
}

/// A step or an invariant that fails because of an open bug, according to the scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct KnownFailure {
    /// The step or the invariant, in words.
    pub of: String,
    /// The address of the bug report.
    pub link: String,
    /// What the run has shown.
    pub outcome: Reproduction,
}

/// What a run has shown about a known failure. Of several outcomes, the first one here counts.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Reproduction {
    /// The step or the invariant has passed. The run counts as failed.
    Gone,
    /// The run has failed there and nowhere else. It counts as passed.
    Reproduced,
    /// Something else went wrong. The verdict counts.
    Inconclusive,
}

/// A run.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Run {
    /// Its id.
    pub id: String,
    /// The name of the scenario.
    pub scenario: String,
    /// What the scenario tests, in the words of its author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Whether a person has taken steps in the console. Such a run never enters a baseline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_interactive: bool,
    /// The path of the scenario file.
    pub path: String,
    /// The seed of its random choices.
    pub seed: u64,
    /// The file of the user's own cluster, if the run used one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The options of the command line that influenced how the cluster was built.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
    /// The name of the test, if `cargo test` has started the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// The directory that the paths in the scenario file start from, if the file is not in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The version of Quorate.
    pub version: String,
    /// When it started, by the clock of the host.
    pub started: Timestamp,
    /// Seconds until its last event.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// Whether the log is complete. If not, the run was killed or is still running.
    pub ended: bool,
}

impl Run {
    /// When its last event was recorded.
    pub fn last_event(&self) -> Moment {
        Moment::START + self.duration
    }
}

/// An invariant of the scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Always {
    /// What must hold.
    pub invariant: String,
    /// Its line in the scenario file, from 1.
    pub line: u32,
    /// Its result.
    #[serde(flatten)]
    pub result: InvariantResult,
    /// Its violation.
    pub violation: Option<Violation>,
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Violation {
    /// When it began.
    pub begun: Moment,
    /// When it was noticed.
    pub at: Moment,
    /// What happened.
    pub message: String,
}

impl Summary {
    /// How reports show its times.
    pub fn clock(&self) -> StepClock {
        StepClock::starting_at(self.steps.iter().find_map(|it| it.start))
    }

    /// Why the run did not pass, in one line. Empty if it passed.
    pub fn failure_reason(&self) -> &str {
        self.failure
            .as_ref()
            .map_or("", |failure| first_line(&failure.actual))
    }
}
