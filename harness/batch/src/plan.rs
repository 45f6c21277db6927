//! The description of a batch and its runs, as stored in the batch's directory.

use std::fmt;
use std::str::FromStr;

use quorate_reports::report::Summary;
use quorate_runner::results::Finished;
use serde::{Deserialize, Serialize};

use crate::explore::{Exploration, Schedule, Trial};
use crate::variants::Variants;

/// What a batch does.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) kind: BatchKind,
    /// The part of the work that this host does.
    pub(crate) partition: Partition,
    /// Equal for parts that had the same scenarios, topologies and options.
    pub(crate) fingerprint: String,
    /// The excluded scenarios or faults, each with the reason.
    pub(crate) skipped: Vec<String>,
}

/// The kinds of batches.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum BatchKind {
    /// Runs the scenarios with these names. A name occurs once for each of its runs.
    List(Vec<String>),
    /// Finds out which variant is better.
    Variants(Variants),
    /// Looks for failures.
    Explore(Exploration),
}

/// The role of a run in its batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Task {
    /// A scenario of the list.
    Listed,
    /// The variant with this index.
    Variant(usize),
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
    /// A plan for one host, in which nothing is skipped.
    pub(crate) fn new(kind: BatchKind) -> Self {
        Self {
            kind,
            partition: Partition::default(),
            fingerprint: String::new(),
            skipped: Vec::new(),
        }
    }

    /// The number of runs, unless it depends on their results.
    pub(crate) fn runs(&self) -> Option<usize> {
        match &self.kind {
            BatchKind::List(names) => Some(names.len()),
            BatchKind::Variants(variants) => {
                Some(variants.count?.saturating_mul(variants.names.len()))
            }
            BatchKind::Explore(_) => None,
        }
    }

    /// The name of the variant with this index, if the batch compares variants.
    pub(crate) fn variant(&self, index: usize) -> Option<&str> {
        match &self.kind {
            BatchKind::Variants(variants) => variants.names.get(index).map(String::as_str),
            BatchKind::List(_) | BatchKind::Explore(_) => None,
        }
    }

    /// Whether a command can have made this plan. A plan from a file may be damaged.
    pub(crate) fn is_possible(&self) -> bool {
        let lacks_variants =
            matches!(&self.kind, BatchKind::Variants(variants) if variants.names.len() < 2);
        self.partition.is_possible() && !lacks_variants
    }

    /// Whether the batch has more than one run, on this host or on others.
    pub(crate) fn has_several_runs(&self) -> bool {
        self.partition.of > 1 || self.runs() != Some(1)
    }
}

/// The runs of each variant.
pub(crate) fn by_variant<'a>(
    variants: &Variants,
    done: &'a [CompletedTask],
) -> Vec<Vec<&'a Summary>> {
    let runs = |index| {
        let own = done.iter().filter(|done| done.task == Task::Variant(index));
        own.map(|done| &done.run.summary).collect()
    };
    (0..variants.names.len()).map(runs).collect()
}

/// The runs of an exploration.
pub(crate) fn trials(done: &[CompletedTask]) -> Vec<Trial> {
    let trials = |done: &CompletedTask| match &done.task {
        Task::Schedule(schedule) => Some(Trial::of(schedule, &done.run.summary)),
        Task::Listed | Task::Variant(_) => None,
    };
    done.iter().filter_map(trials).collect()
}

/// One of several parts of a batch, written as `1/3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// Its number, from 1.
    pub(crate) part: usize,
    /// The number of parts.
    pub(crate) of: usize,
}

impl Partition {
    fn is_possible(self) -> bool {
        (1..=self.of).contains(&self.part) && self.of <= 1000
    }

    /// Whether this part has the item with this index.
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
            .filter(|it| it.is_possible())
            .ok_or("write the part and the number of parts, such as `1/3`")
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.part, self.of)
    }
}
