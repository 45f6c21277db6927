//! `quorate explore`: looks for sequences of faults that a cluster does not survive.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_batch::{Batch, RunSpec};
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::LoadedScenario;
use quorate_engine::{plan, scenario};
use quorate_runner::Ending;
use quorate_syntax::Problems;

use crate::cluster::CLUSTER;
use crate::driver::BATCH;
use crate::{Exit, driver, print_problems};

/// The scenario for users who name none, without its topology.
const DEFAULT: &str = include_str!("explore.yaml");

/// Search for sequences of faults that a cluster does not survive
///
/// Quorate tries all pairs of faults that the cluster should survive. It repeats
/// and shrinks each failure, and writes it as a scenario file.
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
    let LoadedScenario { scenario, warnings } = base(args.scenario.as_deref(), &load)?;
    print_problems(&warnings);
    scenario.check_disruption_allowed()?;
    common.clear_reports()?;
    let options = common.build.options(&load, Ending::Remove)?;
    let base = RunSpec { scenario, options };
    let batch = Batch::explore(base, load, args.seed, common.partition, args.limit).await?;
    let selection = Vec::from_iter(args.scenario.iter().map(|file| file.display().to_string()));
    common.run(batch, &selection).await
}

/// Loads the scenario that has the invariants.
fn base(file: Option<&Path>, load: &LoadOptions) -> Result<LoadedScenario, Problems> {
    if let Some(file) = file {
        return plan::load(file, load);
    }
    let directory = Path::new("<shipped>");
    // `single` fits every cluster. `stacked-3` would reject smaller ones.
    let is_replaced = load.cluster.is_some() || load.topology.is_some();
    let topology = if is_replaced { "single" } else { "stacked-3" };
    let text = format!("topology: {topology}\n{DEFAULT}");
    scenario::load_text(&text, &directory.join("explore.yaml"), directory, load)
}
