//! How a batch chooses its next run.

use std::error::Error;
use std::num::NonZeroUsize;
use std::path::Path;

use quorate_engine::scenario::Scenario;
use quorate_runner::Options;
use sha2::{Digest, Sha256};

use crate::plan::{CompletedTask, Task};

/// A scenario and the options to run it with.
#[derive(Debug, Clone)]
pub struct RunSpec {
    /// The scenario, including its cluster.
    pub scenario: Scenario,
    /// How the run gets its cluster, and what happens to the cluster afterwards.
    pub options: Options,
}

/// A hash that changes when one of the scenarios, topologies, manifests or options changes.
pub(super) fn fingerprint<'a>(specs: impl IntoIterator<Item = &'a RunSpec>) -> String {
    let mut hash = Sha256::new();
    for RunSpec { scenario, options } in specs {
        hash.update(format!(
            "{} {:?} {:?} {:?}",
            scenario.text, scenario.cluster, scenario.workload, options.as_written
        ));
    }
    format!("{:.16x}", hash.finalize())
}

/// What a strategy can use to choose the next run.
#[derive(Default)]
pub(super) struct Context<'a> {
    /// The runs that have finished.
    pub(super) done: &'a [CompletedTask],
    /// The scenario whose cluster is available for reuse.
    pub(super) reusable: Option<&'a Scenario>,
    /// The batch's directory. A single run has none.
    pub(super) directory: Option<&'a Path>,
}

/// Chooses the runs of one kind of batch.
pub(super) trait Strategy: Send {
    /// The distinct scenarios that the batch runs, or from which it derives its runs.
    fn specs(&self) -> Vec<&RunSpec>;

    /// The next run to start, or `None` if the batch needs no more.
    fn next(&mut self, context: &Context<'_>) -> Result<Option<(Task, RunSpec)>, Box<dyn Error>>;

    /// Prepares for parallel runs. Returns how many may be in flight, or why they cannot overlap.
    fn parallelize(&mut self, _requested: Option<NonZeroUsize>) -> Result<usize, &'static str> {
        Err("the choice of each run depends on the earlier results")
    }
}
