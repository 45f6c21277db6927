//! The strategy for `quorate explore`: turns the schedules of an [`Exploration`] into runs.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::{Action, Scenario};
use quorate_engine::{plan, scenario};
use quorate_model::problem::Problem;
use quorate_runner::Ending;
use quorate_runner::support::unsupported;
use quorate_syntax::Problems;
use tokio_util::sync::CancellationToken;

use super::Batch;
use super::strategy::{Context, RunSpec, Strategy, fingerprint};
use crate::explore::{Exploration, Schedule};
use crate::plan::{BatchKind, Partition, Plan, Task, trials};
use crate::say;

impl Batch {
    /// Plans an exploration with the cluster, clients and invariants of `base`, which was loaded
    /// with `load`. No run starts after `time_limit`. If `seed` is `None`, a random seed is chosen
    /// and printed.
    ///
    /// # Errors
    /// Fails if the scenario has no usable invariants, or if the cluster is not expected to survive
    /// any fault.
    pub async fn explore(
        mut base: RunSpec,
        load: LoadOptions,
        seed: Option<u64>,
        partition: Partition,
        time_limit: Duration,
    ) -> Result<Self, Box<dyn Error>> {
        check_invariants(&base.scenario)?;
        if base.options.ending == Ending::Remove && can_reuse_cluster(&base.scenario) {
            base.options.ending = Ending::Leave;
        }
        let mut options = base.options.as_written.clone();
        if let Some(cluster) = &load.cluster {
            options.extend(["--cluster".to_owned(), cluster.display().to_string()]);
        }
        let mut search = Search {
            exploration: Exploration::new(&base.scenario, load.topology.as_deref(), options)?,
            base,
            load,
            seed: seed.unwrap_or_else(|| rand::random_range(0..1_000_000)),
            partition,
        };
        let skipped = search.exclude_impossible_faults().await?;
        say(&format!("exploring with --seed {}", search.seed));
        let plan = Plan {
            kind: BatchKind::Explore(search.exploration.clone()),
            partition,
            fingerprint: fingerprint(search.specs()),
            skipped,
        };
        Ok(Self::new(plan, search, Some(time_limit)))
    }
}

fn check_invariants(scenario: &Scenario) -> Result<(), Problem> {
    if scenario.always.is_empty() {
        let fix = "add at least one under `always`, such as `api: { outage-below: 1m }`";
        return Err(Problem::new("the scenario has no invariants", fix));
    }
    if scenario
        .always
        .iter()
        .any(|always| always.known_failure.is_some())
    {
        let problem = "cannot explore with an invariant that has `known-failure`, because it would hide new failures";
        return Err(Problem::new(
            problem,
            "use a copy of the scenario without that invariant",
        ));
    }
    Ok(())
}

/// Whether runs can share a cluster. Setup commands before the first fault may conflict with
/// objects left by the previous run, unless `finally` removes them.
fn can_reuse_cluster(scenario: &Scenario) -> bool {
    let mut preparation = scenario
        .steps
        .iter()
        .take_while(|step| step.fault().is_none());
    let has_commands = preparation.any(|step| matches!(step.action, Action::Run(_)));
    !has_commands || !scenario.finally.is_empty()
}

struct Search {
    exploration: Exploration,
    base: RunSpec,
    load: LoadOptions,
    seed: u64,
    partition: Partition,
}

impl Strategy for Search {
    fn specs(&self) -> Vec<&RunSpec> {
        vec![&self.base]
    }

    fn next(&mut self, context: &Context<'_>) -> Result<Option<(Task, RunSpec)>, Box<dyn Error>> {
        let is_mine = |index| self.partition.includes(index);
        let Some(schedule) = self
            .exploration
            .next(self.seed, is_mine, &trials(context.done))
        else {
            return Ok(None);
        };
        let directory = context
            .directory
            .ok_or("bug: the exploration has no directory")?;
        let directory = directory.join("schedules");
        let file = directory.join(schedule.name() + ".yaml");
        let scenario = self.load(&schedule, &file)?;
        std::fs::create_dir_all(directory)?;
        std::fs::write(file, quorate_model::secret::mask(&scenario.text))?;
        let options = self.base.options.clone();
        Ok(Some((
            Task::Schedule(schedule),
            RunSpec { scenario, options },
        )))
    }
}

impl Search {
    /// Builds the scenario for a schedule. `file` is its path in reports.
    fn load(&self, schedule: &Schedule, file: &Path) -> Result<Scenario, Problems> {
        let text = self.exploration.scenario(schedule);
        let directory = self.exploration.directory();
        let loaded = scenario::load_text(&text, file, directory, &self.load)?;
        Ok(plan::checked(loaded)?.scenario)
    }

    /// Excludes the faults that cannot run on this cluster and returns the reasons.
    async fn exclude_impossible_faults(&mut self) -> Result<Vec<String>, Box<dyn Error>> {
        let mut skipped = Vec::new();
        for sample in self.exploration.samples() {
            if let Some(reason) = self.skip_reason(&sample).await? {
                skipped.push(format!("`{}`: {reason}", sample.kind()));
                self.exploration.exclude(&sample);
            }
        }
        if self.exploration.samples().is_empty() {
            let reasons: String = skipped
                .iter()
                .map(|reason| format!("\nskipped {reason}"))
                .collect();
            return Err(Problem::new(
                format!("this cluster is not expected to survive any fault{reasons}"),
                "use a cluster with three masters or at least two workers",
            )
            .into());
        }
        Ok(skipped)
    }

    /// Returns the reason why a schedule cannot run, if any.
    async fn skip_reason(&self, schedule: &Schedule) -> Result<Option<String>, Box<dyn Error>> {
        let problems = match self.load(schedule, Path::new("schedule.yaml")) {
            Err(problems) => problems,
            Ok(scenario) if scenario.cluster.attachment().is_none() => return Ok(None),
            Ok(scenario) if !scenario.faults_end_themselves() => {
                let reason =
                    "on an existing cluster, the fault would not revert itself if this host failed";
                return Ok(Some(reason.to_owned()));
            }
            Ok(scenario) => unsupported(&scenario, None, &CancellationToken::new())
                .await
                .map_err(|error| error.to_string())?,
        };
        Ok(problems.first_error())
    }
}
