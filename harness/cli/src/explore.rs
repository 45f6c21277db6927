//! `quorate explore`: looks for sequences of faults that a cluster does not survive.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_batch::explore::{Exploration, Schedule};
use quorate_batch::{Goal, Plan, Task};
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::{Action, LoadedScenario, Scenario, Template};
use quorate_engine::{plan, scenario};
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_runner::Ending;
use quorate_runner::support::unsupported;
use quorate_syntax::Problems;
use tokio_util::sync::CancellationToken;

use crate::cluster::CLUSTER;
use crate::driver::BATCH;
use crate::{Exit, driver, print_problems};

/// The scenario for users who name none, without its topology.
const DEFAULT: &str = include_str!("explore.yaml");

/// Search for sequences of faults that a cluster does not survive
///
/// Quorate tries all pairs of faults that the cluster should survive, and then longer sequences at
/// random. It repeats and shrinks each failure, and writes it as a scenario file.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate explore --for 1h                        # the default cluster
  quorate explore --topology topology.yaml        # your settings, for a night
  quorate explore shop.yaml --partition 1/2       # your application, on the first of two hosts

Exit codes:
  0    no schedule has failed
  1    a schedule has failed
  2    a run was broken: Quorate or the host could not do its job, or the input is invalid
  130  interrupted")]
pub(crate) struct Args {
    /// Take the cluster, the clients and the invariants from this scenario
    ///
    /// Its steps before the first fault run too. Default: stacked-3, where the API must not be down
    /// for 30 s, no write may be lost, and no container may crash unless its machine was hit.
    #[arg(value_name = "SCENARIO")]
    scenario: Option<PathBuf>,
    /// Start no more runs after this time
    #[arg(long = "for", value_name = "TIME", default_value = "8h", value_parser = time_limit, help_heading = BATCH)]
    limit: Duration,
    /// Try the schedules in the order of an earlier search
    #[arg(long, value_name = "NUMBER", help_heading = BATCH)]
    seed: Option<u64>,
    /// Use this topology instead of the scenario's: a name or a file
    #[arg(long, value_name = "TOPOLOGY", help_heading = CLUSTER)]
    topology: Option<PathBuf>,
    #[command(flatten)]
    common: driver::Args,
}

/// Parses `--for`.
fn time_limit(text: &str) -> Result<Duration, &'static str> {
    let limit = quorate_runner::state::retention::age(text).ok();
    limit
        .filter(|limit| !limit.is_zero() && *limit != Duration::MAX)
        .ok_or("write it as `30m` or `8h`")
}

pub(crate) async fn run(args: Args) -> Exit {
    let common = &args.common;
    let load = common.load_options(args.topology.as_deref());
    let base = base(args.scenario.as_deref(), &load)?;
    common.clean_up().await?;
    let mut options = common.build.written(&load)?;
    if let Some(cluster) = &common.cluster {
        options.extend(["--cluster".to_owned(), cluster.display().to_string()]);
    }
    let mut search = Search {
        exploration: Exploration::new(&base, Template::of(&base)?, options.clone()),
        load,
    };
    let template = &search.exploration.template;
    search.exploration.topology = args.topology.map(|it| as_named_in(template, &it));
    let skipped = search.leave_out_faults().await?;
    let plan = Plan {
        goal: Goal::Explore(search.exploration.clone()),
        partition: common.partition.unwrap_or_default(),
        options,
        fingerprint: Plan::fingerprint([&base]),
        skipped,
    };
    let run_options = common.build.options(&search.load, Ending::Remove)?;
    let selection = Vec::from_iter(args.scenario.iter().map(|file| file.display().to_string()));
    common
        .build_boxes(&[(&base, &run_options)], &selection)
        .await?;
    let mut batch = common.open(plan, args.seed)?;
    batch.limit = Some(args.limit);
    let _ = writeln!(output::stderr(), "exploring with --seed {}", batch.seed());
    let folder = batch.folder().ok_or("bug: the search has no folder")?;
    let folder = folder.join("schedules");
    std::fs::create_dir_all(&folder)?;
    // What commands have prepared may be in their way the next time.
    let mut preparation = base.steps.iter().take_while(|step| step.fault().is_none());
    let has_commands = preparation.any(|step| matches!(step.action, Action::Run(_)));
    let ending = if has_commands && base.finally.is_empty() {
        Ending::Remove
    } else {
        Ending::Leave
    };
    let prepare = |task: &Task| {
        let Task::Schedule(schedule) = task else {
            return Err("bug: the task is not a schedule".into());
        };
        let file = folder.join(schedule.name() + ".yaml");
        let scenario = search.load(schedule, &file)?;
        std::fs::write(file, quorate_model::secret::mask(&scenario.text))?;
        Ok((scenario, common.build.options(&search.load, ending)?))
    };
    common.drive(batch, prepare).await
}

/// The scenario that has the invariants.
fn base(file: Option<&Path>, load: &LoadOptions) -> Result<Scenario, Box<dyn Error>> {
    let LoadedScenario { scenario, warnings } = match file {
        Some(file) => plan::load(file, load)?,
        None => {
            let folder = Path::new("<shipped>");
            // `single` fits every cluster. `stacked-3` would reject smaller ones.
            let is_replaced = load.cluster.is_some() || load.topology.is_some();
            let topology = if is_replaced { "single" } else { "stacked-3" };
            let text = format!("topology: {topology}\n{DEFAULT}");
            scenario::load_text(&text, &folder.join("explore.yaml"), folder, load)?
        }
    };
    print_problems(&warnings);
    scenario.may_break_cluster()?;
    if scenario.always.is_empty() {
        let fix = "list what must hold under `always`, such as `api: { outage-below: 1m }`";
        return Err(Problem::new("the scenario has no invariants", fix).into());
    }
    if scenario.always.iter().any(|it| it.known_failure.is_some()) {
        let problem = "an invariant with a known failure cannot tell a new failure from that one";
        return Err(Problem::new(problem, "explore with a copy that lacks this invariant").into());
    }
    Ok(scenario)
}

/// A topology of the command line, as a file beside the template would name it.
fn as_named_in(template: &Template, topology: &Path) -> String {
    let folder = template.folder();
    let path = match topology.strip_prefix(folder) {
        _ if template.is_shipped() => topology.to_owned(),
        Ok(beside) => beside.to_owned(),
        Err(_) => topology.canonicalize().unwrap_or(topology.to_owned()),
    };
    path.display().to_string()
}

struct Search {
    exploration: Exploration,
    load: LoadOptions,
}

impl Search {
    /// The scenario of a schedule. `file` names it in reports.
    fn load(&self, schedule: &Schedule, file: &Path) -> Result<Scenario, Problems> {
        let text = self.exploration.scenario(schedule);
        let folder = self.exploration.template.folder();
        let loaded = scenario::load_text(&text, file, folder, &self.load)?;
        Ok(plan::checked(loaded)?.scenario)
    }

    /// Leaves out the faults that cannot run on this cluster. Returns why.
    async fn leave_out_faults(&mut self) -> Result<Vec<String>, Box<dyn Error>> {
        let mut skipped = Vec::new();
        for sample in self.exploration.samples() {
            if let Some(reason) = self.obstacle(&sample).await? {
                skipped.push(format!("`{}`: {reason}", sample.kind()));
                self.exploration.exclude(&sample);
            }
        }
        if self.exploration.samples().is_empty() {
            let reasons: String = skipped.iter().map(|it| format!("\nskipped {it}")).collect();
            return Err(Problem::new(
                format!("there is no fault that this cluster should survive{reasons}"),
                "use a cluster with three masters, or with two workers",
            )
            .into());
        }
        Ok(skipped)
    }

    /// Why a schedule cannot run, if it cannot.
    async fn obstacle(&self, schedule: &Schedule) -> Result<Option<String>, Box<dyn Error>> {
        let problems = match self.load(schedule, Path::new("schedule.yaml")) {
            Err(problems) => problems,
            Ok(scenario) if scenario.cluster.attachment().is_none() => return Ok(None),
            Ok(scenario) if !scenario.faults_end_themselves() => {
                let reason = "on your own cluster, it would not end by itself if this host died";
                return Ok(Some(reason.to_owned()));
            }
            Ok(scenario) => unsupported(&scenario, None, &CancellationToken::new())
                .await
                .map_err(|error| error.to_string())?,
        };
        Ok(problems.first_error())
    }
}
