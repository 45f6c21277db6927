//! The file in which a batch lists its plan and its runs.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_model::event::Verdict;
use serde::{Deserialize, Serialize};

use super::plan::{CompletedTask, Plan, Task};
use quorate_runner::results::Finished;

/// The file with the [`Ledger`], in the folder of a batch.
pub(crate) const LEDGER: &str = "batch.json";

/// What a batch plans, and which runs it has begun.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Ledger {
    /// What it does.
    pub(crate) plan: Plan,
    /// The seed of its random choices.
    pub(crate) seed: u64,
    /// The id of each run, with its task.
    pub(crate) runs: Vec<(String, Task)>,
}

impl Ledger {
    /// Reads the ledger in the folder of a batch. Fails if it is damaged.
    pub(crate) fn read(folder: &Path) -> Result<Self, String> {
        let path = folder.join(LEDGER);
        let read = || -> Result<Self, Box<dyn Error>> {
            let ledger: Self = serde_json::from_slice(&std::fs::read(&path)?)?;
            if !ledger.plan.is_possible()
                || !ledger.runs.iter().all(|(_, task)| ledger.plan.has(task))
            {
                return Err("it is damaged".into());
            }
            Ok(ledger)
        };
        read().map_err(|error| format!("cannot read {}: {error}", path.display()))
    }

    /// The folders of its runs, if its own is `folder`.
    pub(crate) fn folders(&self, folder: &Path) -> Vec<PathBuf> {
        let state = folder.ancestors().nth(2).unwrap_or(folder);
        let path = |(id, _): &(String, Task)| state.join("runs").join(id);
        self.runs.iter().map(path).collect()
    }

    /// The runs that have a result. The others were interrupted, killed or deleted.
    pub(crate) fn done(&self, folder: &Path) -> Vec<CompletedTask> {
        let runs = self.folders(folder).into_iter().zip(&self.runs);
        let done = runs.filter_map(|(folder, (_, task))| {
            let run = Finished::read(&folder).ok()?;
            let task = task.clone();
            (run.summary.verdict != Verdict::Interrupted).then_some(CompletedTask { task, run })
        });
        done.collect()
    }
}
