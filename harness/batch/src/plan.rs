//! What a batch is for, and which run comes next. The choice depends only on the runs so far.

use std::fmt;
use std::str::FromStr;

use quorate_engine::scenario::Scenario;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::explore::{Exploration, Schedule, Tried};
use super::variants::Variants;
use quorate_reports::report::Summary;
use quorate_runner::results::Finished;

/// What a batch does. Two commands with equal plans do the same.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// Who chooses the next run.
    pub goal: Goal,
    /// The share of the work that this host does.
    pub partition: Partition,
    /// The options of the command line that influence how clusters are built.
    pub options: Vec<String>,
    /// Identifies the content of the scenarios and topologies: see [`Plan::fingerprint`].
    pub fingerprint: String,
    /// What was left out, and why.
    pub skipped: Vec<String>,
}

/// The kinds of batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// Runs the scenarios with these names, in order. A name may occur several times.
    List(Vec<String>),
    /// Finds out which variant is better.
    Variants(Variants),
    /// Looks for failures.
    Explore(Exploration),
}

/// One run of a plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// The scenario with this index in the list.
    Listed(usize),
    /// The variant with this index.
    Variant(usize),
    /// A schedule of the exploration.
    Schedule(Schedule),
}

/// A task, and the run that has carried it out.
#[derive(Debug)]
pub(crate) struct CompletedTask {
    /// What the plan asked for.
    pub(crate) task: Task,
    /// How it went.
    pub(crate) run: Finished,
}

impl Plan {
    /// A plan for one host, with the default options.
    pub fn new(goal: Goal) -> Self {
        Self {
            goal,
            partition: Partition::default(),
            options: Vec::new(),
            fingerprint: String::new(),
            skipped: Vec::new(),
        }
    }

    /// A hash that changes when one of these scenarios, its topology or its manifests do.
    pub fn fingerprint<'a>(scenarios: impl IntoIterator<Item = &'a Scenario>) -> String {
        let mut hash = Sha256::new();
        for it in scenarios {
            hash.update(format!("{} {:?} {:?}", it.text, it.cluster, it.workload));
        }
        format!("{:.16x}", hash.finalize())
    }

    /// The number of its runs, if that does not depend on their results.
    pub fn runs(&self) -> Option<usize> {
        match &self.goal {
            Goal::List(names) => Some(names.len()),
            Goal::Variants(variants) => Some(variants.count? * variants.names.len()),
            Goal::Explore(_) => None,
        }
    }

    /// Whether a command can have made this plan. One from a file may be damaged.
    pub(crate) fn is_possible(&self) -> bool {
        self.partition.is_possible()
            && match &self.goal {
                Goal::Variants(Variants { names, count, .. }) => {
                    names.len() >= 2 && count.unwrap_or(1).checked_mul(names.len()).is_some()
                }
                Goal::List(_) | Goal::Explore(_) => true,
            }
    }

    /// Whether a task is one of its own.
    pub(crate) fn has(&self, task: &Task) -> bool {
        match (&self.goal, task) {
            (Goal::List(names), Task::Listed(index))
            | (Goal::Variants(Variants { names, .. }), Task::Variant(index)) => {
                *index < names.len()
            }
            (Goal::Explore(_), Task::Schedule(_)) => true,
            _ => false,
        }
    }

    /// Whether it has more than one run, on this host or on others.
    pub fn has_several_runs(&self) -> bool {
        self.partition.of > 1 || self.runs() != Some(1)
    }

    /// A task in words.
    pub fn describe(&self, task: &Task) -> String {
        let names = match &self.goal {
            Goal::List(names) | Goal::Variants(Variants { names, .. }) => &names[..],
            Goal::Explore(_) => &[],
        };
        match task {
            Task::Listed(index) | Task::Variant(index) => {
                names.get(*index).cloned().unwrap_or_default()
            }
            Task::Schedule(schedule) => schedule.to_string(),
        }
    }

    /// The next task, unless the batch has reached its goal.
    pub(crate) fn next(&self, seed: u64, done: &[CompletedTask]) -> Option<Task> {
        match &self.goal {
            Goal::List(names) => (0..names.len())
                .map(Task::Listed)
                .find(|task| done.iter().all(|it| it.task != *task)),
            Goal::Variants(variants) => variants
                .next(&by_variant(variants, done))
                .map(Task::Variant),
            Goal::Explore(exploration) => {
                let is_mine = |index| self.partition.includes(index);
                let next = exploration.next(seed, is_mine, &tried(done));
                next.map(Task::Schedule)
            }
        }
    }
}

/// The runs of each variant.
pub(crate) fn by_variant<'a>(
    variants: &Variants,
    done: &'a [CompletedTask],
) -> Vec<Vec<&'a Summary>> {
    let runs = |index| {
        let own = done.iter().filter(|it| it.task == Task::Variant(index));
        own.map(|it| &it.run.summary).collect()
    };
    (0..variants.names.len()).map(runs).collect()
}

/// The runs of an exploration.
pub(crate) fn tried(done: &[CompletedTask]) -> Vec<Tried> {
    let tried = |done: &CompletedTask| match &done.task {
        Task::Schedule(schedule) => Some(Tried::of(schedule, &done.run.summary)),
        Task::Listed(_) | Task::Variant(_) => None,
    };
    done.iter().filter_map(tried).collect()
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
    pub fn includes(self, index: usize) -> bool {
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
