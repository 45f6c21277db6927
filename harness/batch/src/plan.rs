//! The serializable description of a batch and its runs, as stored in `batch.json`.

use std::fmt;
use std::str::FromStr;

use quorate_model::gap::Gap;
use quorate_runner::results::Finished;
use serde::{Deserialize, Serialize};

use crate::explore::{Exploration, Schedule, Trial};
/// The description of a batch.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) kind: BatchKind,
    /// The part of the batch that this host runs.
    pub(crate) partition: Partition,
    /// A hash that is equal for parts with the same scenarios, topologies and options.
    pub(crate) fingerprint: String,
    /// The Git commit of the directory in which the batch started.
    pub(crate) commit: Option<String>,
    /// The scenarios or faults that do not apply, each with the reason.
    pub(crate) skipped: Vec<String>,
    /// The scenarios or faults that apply to the cluster, but cannot run.
    pub(crate) gaps: Vec<Gap>,
}

/// The kinds of batches.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum BatchKind {
    /// Runs the named scenarios. A name appears once per run.
    List(Vec<String>),
    /// Searches for failing fault schedules.
    Explore(Exploration),
}

/// The role of a run in its batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Task {
    /// A scenario from the list.
    Listed,
    /// A schedule of the exploration.
    Schedule(Schedule),
}

/// A task and its finished run.
#[derive(Debug)]
pub(crate) struct CompletedTask {
    pub(crate) task: Task,
    pub(crate) run: Finished,
}

impl Plan {
    /// Creates an unpartitioned plan with nothing skipped.
    pub(crate) fn new(kind: BatchKind) -> Self {
        Self {
            kind,
            partition: Partition::default(),
            fingerprint: String::new(),
            commit: None,
            skipped: Vec::new(),
            gaps: Vec::new(),
        }
    }

    /// Returns the number of runs, or `None` if it depends on their results.
    pub(crate) fn runs(&self) -> Option<usize> {
        match &self.kind {
            BatchKind::List(names) => Some(names.len()),
            BatchKind::Explore(_) => None,
        }
    }

    /// Like [`Self::runs`], but includes the repetitions among the `started` scenarios.
    pub(crate) fn runs_with<'a>(&self, started: impl Iterator<Item = &'a str>) -> Option<usize> {
        let BatchKind::List(names) = &self.kind else {
            return None;
        };
        let mut waiting = names.clone();
        let started = started.inspect(|name| {
            if let Some(index) = waiting.iter().position(|it| it == name) {
                waiting.swap_remove(index);
            }
        });
        Some(started.count() + waiting.len())
    }

    /// Whether the batch has more than one run, counting all parts.
    pub(crate) fn has_several_runs(&self) -> bool {
        self.partition.of > 1 || self.runs() != Some(1)
    }
}

/// Returns the finished runs of an exploration.
pub(crate) fn trials(done: &[CompletedTask]) -> Vec<Trial> {
    let trials = |done: &CompletedTask| match &done.task {
        Task::Schedule(schedule) => Some(Trial::of(schedule, &done.run.summary)),
        Task::Listed => None,
    };
    done.iter().filter_map(trials).collect()
}

/// One part of a batch that is split across hosts, written as `M/N` (for example, `1/3`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The part number, starting at 1.
    pub(crate) part: usize,
    /// The number of parts.
    pub(crate) of: usize,
}

impl Partition {
    /// Whether the part exists. A partition that was read from a file may be corrupt.
    pub(crate) fn is_valid(self) -> bool {
        (1..=self.of).contains(&self.part) && self.of <= 1000
    }

    /// Whether the item at the zero-based `index` belongs to this part.
    pub(crate) fn includes(self, index: usize) -> bool {
        index % self.of + 1 == self.part
    }
}

impl Default for Partition {
    fn default() -> Self {
        Self { part: 1, of: 1 }
    }
}

impl FromStr for Partition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.split_once('/').and_then(|(part, of)| {
            Some(Self {
                part: part.parse().ok()?,
                of: of.parse().ok()?,
            })
        });
        parsed
            .filter(|partition| partition.is_valid())
            .ok_or("expected M/N with 1 <= M <= N <= 1000, such as `1/3`")
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.part, self.of)
    }
}
