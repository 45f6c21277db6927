//! `quorate run`: runs scenarios, or one scenario on several variants of a cluster.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use quorate_batch::{Goal, Plan, Task, Variants};
use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::{Scenario, ShippedScenario, StepSource};
use quorate_model::event::Verdict;
use quorate_model::problem::Problem;
use quorate_model::{KubernetesVersion, output};
use quorate_providers::artifact;
use quorate_runner::cluster::can_share_cluster;
use quorate_runner::results::Baselines;
use quorate_runner::support::unsupported;
use quorate_runner::{Ending, Options};
use quorate_syntax::Problems;
use quorate_syntax::overrides::Override;
use tokio_util::sync::CancellationToken;

use crate::cluster::CLUSTER;
use crate::driver::BATCH;
use crate::{Exit, driver, print_problems};

/// The time limit of a comparison of variants without `--count`.
const COMPARISON: Duration = Duration::from_secs(2 * 60 * 60);

/// Run scenarios on a real cluster
///
/// Quorate builds a cluster, runs the steps of the scenario, and removes the cluster again. It
/// uses the cluster of `quorate up` instead if that fits, or your own with `--cluster`. Several scenarios
/// share a cluster if they need the same one. Several runs end with one page for all of them.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate run kill-master2                                     # cut the power to a master
  quorate run --console my-test.yaml                           # stop at a failure, to look around
  quorate run -n 10 kill-master2                               # how often does it fail?
  quorate run --suite --topology topology.yaml                 # what should I fix first?
  quorate run stop-etcd --vary load-balancer.check=tcp,readyz  # which is better?

Exit codes:
  0    all runs passed
  1    a run failed: the cluster misbehaved
  2    a run was broken: Quorate or the host could not do its job, a download failed, or the input is invalid
  3    all runs passed, but they are worse than the baseline allows
  130  interrupted")]
pub(crate) struct Args {
    /// Names from `quorate scenarios`, or files
    #[arg(value_name = "SCENARIO", conflicts_with = "suite")]
    scenarios: Vec<PathBuf>,
    /// Run the suite: one scenario for each common failure
    #[arg(long)]
    suite: bool,
    /// If the run fails, open the console while its faults are still active
    ///
    /// There you can correct the file and take the step again. The run stays failed.
    #[arg(long, conflicts_with_all = ["suite", "count", "baseline", "quiet"])]
    console: bool,
    /// Repeat the random choices of an earlier run: its report shows the seed
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,

    /// Run each scenario or variant N times
    ///
    /// Default: once. With --baseline, as often as it takes to detect a regression. With variants,
    /// until the answer is clear, but for at most two hours.
    #[arg(short = 'n', long, value_name = "N", value_parser = count, help_heading = BATCH)]
    count: Option<usize>,
    /// Compare the runs with this baseline, which `quorate compare --save` creates
    ///
    /// For several scenarios, name a folder with a file SCENARIO.yaml for each.
    #[arg(long, value_name = "PATH", conflicts_with = "partition", help_heading = BATCH)]
    baseline: Option<PathBuf>,
    /// Compare variants that differ in one value of the topology or workload, such as load-balancer.fall=3,1
    #[arg(long, value_name = "KEY=A,B", conflicts_with = "cluster", help_heading = BATCH)]
    vary: Option<Override>,

    /// Use this topology instead of the scenario's: a name or a file
    ///
    /// Give it several times to compare topologies as variants.
    #[arg(long, value_name = "TOPOLOGY", help_heading = CLUSTER)]
    topology: Vec<PathBuf>,
    /// Change a value of the topology or workload, such as load-balancer.check=readyz
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "cluster", help_heading = CLUSTER)]
    set: Vec<Override>,
    /// Build a new cluster for every run, even if one is up
    #[arg(long, conflicts_with = "cluster", help_heading = CLUSTER)]
    fresh: bool,

    /// Start an upgrade from this Kubernetes version, instead of the previous minor release
    ///
    /// --kubernetes-version selects the version to upgrade to.
    #[arg(
        long,
        value_name = "VERSION",
        conflicts_with = "cluster",
        help_heading = "Software"
    )]
    from: Option<KubernetesVersion>,

    #[command(flatten)]
    pub(super) common: driver::Args,

    /// Whether it may download software to find out what can run. `quorate plan` must not.
    #[arg(skip)]
    may_download: bool,
}

/// What `quorate run` does, and what `quorate plan` shows.
pub(super) struct Work {
    pub(super) plan: Plan,
    /// The run for each entry of the plan's list, or for each of its variants.
    pub(super) runs: Vec<(Rc<Scenario>, Options)>,
    /// No run begins after this time.
    limit: Option<Duration>,
    baselines: Baselines,
    /// Suite scenarios that are skipped because a download failed.
    failed_downloads: Vec<&'static str>,
}

/// The scenarios to run, and those of the suite that are skipped.
#[derive(Default)]
struct Selection {
    files: Vec<PathBuf>,
    /// `NAME: REASON` for each skipped scenario.
    skipped: Vec<String>,
    failed_downloads: Vec<&'static str>,
}

/// Why a suite scenario is skipped.
enum Skip {
    /// It does not apply to the user's cluster or options, for this reason.
    DoesNotFit(String),
    /// It applies, but this software could not be downloaded.
    DownloadFailed(&'static str),
}

/// A cluster that scenarios run on.
struct Variant {
    name: String,
    load: LoadOptions,
}

impl Args {
    /// Expands `--suite`, and fails if no scenario is selected.
    fn complete(&mut self) -> Result<(), Problem> {
        if self.suite {
            self.scenarios = ShippedScenario::all()
                .filter(|scenario| scenario.in_suite)
                .map(ShippedScenario::path)
                .collect();
        }
        if self.scenarios.is_empty() {
            let fix = "`quorate run kill-one-master` cuts the power to a master, and `quorate scenarios` lists all others";
            return Err(Problem::new("which scenario?", fix));
        }
        Ok(())
    }

    /// The runs that the command line asks for. `None` after printing the errors in their files.
    pub(super) async fn work(&mut self) -> Result<Option<Work>, Box<dyn Error>> {
        self.complete()?;
        match &self.variants()?[..] {
            [only] => list(self, &only.load).await,
            variants => comparison(self, variants),
        }
    }

    /// The arguments that select the scenarios.
    fn selection(&self) -> Vec<String> {
        if self.suite {
            return vec!["--suite".to_owned()];
        }
        let files = self.scenarios.iter();
        files.map(|file| file.display().to_string()).collect()
    }

    /// The clusters that the command line names. Usually there is one.
    fn variants(&self) -> Result<Vec<Variant>, Problem> {
        let load = |topology: Option<&PathBuf>| LoadOptions {
            upgraded_from: self.from.clone(),
            overrides: self.set.clone(),
            ..self.common.load_options(topology.map(PathBuf::as_path))
        };
        let mut variants = Vec::new();
        match (&self.vary, &self.topology[..]) {
            (None, []) => variants.push((String::new(), load(None))),
            (None, topologies) => {
                let each = topologies.iter();
                variants.extend(each.map(|it| (it.display().to_string(), load(Some(it)))));
            }
            (Some(Override { key, value }), [] | [_]) if value.contains(',') => {
                for value in value.split(',') {
                    let mut load = load(self.topology.first());
                    load.overrides.push(Override {
                        key: key.clone(),
                        value: value.to_owned(),
                    });
                    let last = key.rsplit('.').next().unwrap_or(key);
                    variants.push((format!("{last}={value}"), load));
                }
            }
            (Some(_), _) => {
                return Err(Problem::new(
                    "`--vary` needs two or more values, and at most one topology",
                    "write it as `--vary load-balancer.check=tcp,readyz`",
                ));
            }
        }
        let mut named: Vec<Variant> = Vec::new();
        for (mut name, load) in variants {
            check_overrides(&load)?;
            if named.iter().any(|it| it.name == name) {
                name = format!("{name} ({})", named.len() + 1);
            }
            named.push(Variant { name, load });
        }
        Ok(named)
    }

    fn options(&self, load: &LoadOptions, ending: Ending) -> Result<Options, Problem> {
        Ok(Options {
            seed: self.seed,
            ..self.common.build.options(load, ending)?
        })
    }
}

/// Fails if `--kubernetes-version` would silently override `--set` or `--vary`.
fn check_overrides(load: &LoadOptions) -> Result<(), Problem> {
    if load.kubernetes_version.is_some() && is_overridden(load, "kubernetes.version") {
        return Err(Problem::new(
            "--kubernetes-version overrides `kubernetes.version`",
            "remove that option, and unset QUORATE_KUBERNETES_VERSION",
        ));
    }
    Ok(())
}

/// Whether `--set` or `--vary` changes this key of the topology.
fn is_overridden(load: &LoadOptions, key: &str) -> bool {
    load.overrides.iter().any(|change| change.key == key)
}

fn count(text: &str) -> Result<usize, &'static str> {
    text.parse()
        .ok()
        .filter(|count| (1..=10_000).contains(count))
        .ok_or("write a whole number, at least 1")
}

pub(crate) async fn run(mut args: Args) -> Exit {
    args.may_download = true;
    args.common.clean_up().await?;
    let Some(work) = args.work().await? else {
        return Ok(ExitCode::from(Verdict::Broken.exit_code()));
    };
    work.runs[0].0.may_break_cluster()?;
    let runs = work.runs.iter();
    let runs: Vec<_> = runs
        .map(|(scenario, options)| (scenario.as_ref(), options))
        .collect();
    args.common.build_boxes(&runs, &args.selection()).await?;
    let mut batch = args.common.open(work.plan, None)?;
    batch.baselines = work.baselines;
    batch.limit = work.limit;
    let prepare = |task: &Task| {
        let (Task::Listed(index) | Task::Variant(index)) = task else {
            return Err("bug: the task is not in the plan".into());
        };
        let (scenario, options) = &work.runs[*index];
        Ok((Scenario::clone(scenario), options.clone()))
    };
    let code = args.common.drive(batch, prepare).await?;
    for scenario in &work.failed_downloads {
        let _ = writeln!(
            output::stderr(),
            "error: {scenario} did not run because a download failed"
        );
    }
    Ok(exit_code(code, &work.failed_downloads))
}

/// A failed download makes the suite incomplete, which outranks the results of its other scenarios.
fn exit_code(of_runs: ExitCode, failed_downloads: &[&str]) -> ExitCode {
    if failed_downloads.is_empty() || of_runs == ExitCode::from(Verdict::Interrupted.exit_code()) {
        return of_runs;
    }
    ExitCode::from(Verdict::Broken.exit_code())
}

/// The scenarios in order. Each passes its cluster on to the next where possible.
async fn list(args: &Args, options: &LoadOptions) -> Result<Option<Work>, Box<dyn Error>> {
    let Selection {
        files,
        skipped,
        failed_downloads,
    } = fitting(args, options).await?;
    let Some(mut scenarios) = load_all(files.iter().map(|file| (file, options))) else {
        return Ok(None);
    };
    if scenarios.len() > 1 && args.console {
        return Err(Problem::new(
            "`--console` works with one scenario only",
            "name one scenario",
        )
        .into());
    }
    if args.console {
        scenarios[0].steps_from = StepSource::FileThenConsole;
    }
    let baselines = Baselines::read(&scenarios, args.baseline.as_deref())?;
    let partition = args.common.partition.unwrap_or_default();
    let scenarios: Vec<_> = group_by_cluster(scenarios)
        .into_iter()
        .map(Rc::new)
        .collect();
    let mut all = Vec::new();
    for scenario in &scenarios {
        all.extend(vec![scenario; baselines.count(scenario, args.count)?]);
    }
    let own = all
        .into_iter()
        .enumerate()
        .filter(|(index, _)| partition.includes(*index));
    let own: Vec<_> = own.map(|(_, scenario)| scenario).collect();
    if own.is_empty() {
        let problem = format!("part {partition} has no runs");
        return Err(Problem::new(problem, "use fewer parts than runs").into());
    }
    let plan = Plan {
        goal: Goal::List(own.iter().map(|it| it.name.clone()).collect()),
        partition,
        options: args.common.build.written(options)?,
        fingerprint: Plan::fingerprint(scenarios.iter().map(Rc::as_ref)),
        skipped,
    };
    // A baseline is about new clusters.
    let uses_standing = !args.fresh && args.baseline.is_none();
    let share = scenarios.len() > 1 && uses_standing;
    let mut runs = Vec::new();
    for (index, scenario) in own.iter().enumerate() {
        let next = own.get(index + 1);
        let ending = if share && next.is_some_and(|next| can_share_cluster(scenario, next)) {
            Ending::Leave
        } else {
            Ending::Remove
        };
        runs.push((
            Rc::clone(scenario),
            Options {
                uses_standing,
                ..args.options(options, ending)?
            },
        ));
    }
    Ok(Some(Work {
        plan,
        runs,
        limit: None,
        baselines,
        failed_downloads,
    }))
}

/// One scenario on each variant in turn, every time on a new cluster.
fn comparison(args: &Args, variants: &[Variant]) -> Result<Option<Work>, Box<dyn Error>> {
    let is_plain = !args.console && args.baseline.is_none();
    let ([file], true) = (&args.scenarios[..], is_plain) else {
        return Err(Problem::new(
            "variants are compared with one scenario, on new clusters",
            "name one scenario, and leave out `--console` and `--baseline`",
        )
        .into());
    };
    let Some(scenarios) = load_all(variants.iter().map(|it| (file, &it.load))) else {
        return Ok(None);
    };
    let written = variants
        .iter()
        .map(|it| args.common.build.written(&it.load));
    let plan = Plan {
        goal: Goal::Variants(Variants {
            scenario: scenarios[0].name.clone(),
            names: variants.iter().map(|it| it.name.clone()).collect(),
            count: args.count,
        }),
        partition: args.common.partition.unwrap_or_default(),
        options: written.collect::<Result<Vec<_>, _>>()?.concat(),
        fingerprint: Plan::fingerprint(&scenarios),
        skipped: Vec::new(),
    };
    let mut runs = Vec::new();
    for (scenario, variant) in scenarios.into_iter().zip(variants) {
        runs.push((
            Rc::new(scenario),
            args.options(&variant.load, Ending::Remove)?,
        ));
    }
    Ok(Some(Work {
        plan,
        runs,
        limit: args.count.is_none().then_some(COMPARISON),
        baselines: Baselines::default(),
        failed_downloads: Vec::new(),
    }))
}

/// Loads all files before giving up, to report all problems at once.
fn load_all<'a>(
    files: impl Iterator<Item = (&'a PathBuf, &'a LoadOptions)>,
) -> Option<Vec<Scenario>> {
    let scenarios: Vec<_> = files.map(|(file, options)| load(file, options)).collect();
    scenarios.into_iter().collect()
}

/// Loads a scenario, and prints all problems.
pub(super) fn load(file: &Path, options: &LoadOptions) -> Option<Scenario> {
    let (loaded, mut problems) = prepare(file, options);
    if let (None, Some(cluster)) = (&loaded, &options.cluster)
        && ShippedScenario::all()
            .any(|scenario| [scenario.path().as_path(), Path::new(scenario.name)].contains(&file))
    {
        problems
            .option_error("this scenario does not fit your cluster")
            .fix(format!(
                "run those that fit: `quorate run --suite --cluster {}`",
                cluster.display()
            ));
    }
    print_problems(&problems);
    loaded
}

/// The scenario if it is valid, and all problems with it.
fn prepare(file: &Path, options: &LoadOptions) -> (Option<Scenario>, Problems) {
    match plan::load(file, options) {
        Ok(loaded) => (Some(loaded.scenario), loaded.warnings),
        Err(problems) => (None, problems),
    }
}

/// The scenarios to run, and why those of the suite that cannot run here are skipped.
async fn fitting(args: &Args, options: &LoadOptions) -> Result<Selection, Box<dyn Error>> {
    let mut selection = Selection::default();
    if args.suite {
        for first in ShippedScenario::all().filter(|it| it.in_suite) {
            for scenario in [first].into_iter().chain(first.stand_in()) {
                let reason = match obstacle(args, &scenario.path(), options).await? {
                    None => {
                        selection.files.push(scenario.path());
                        break;
                    }
                    Some(Skip::DoesNotFit(reason)) => reason,
                    Some(Skip::DownloadFailed(software)) => {
                        selection.failed_downloads.push(scenario.name);
                        format!("{software} cannot be downloaded")
                    }
                };
                let _ = writeln!(output::stderr(), "skipped {}: {reason}", scenario.name);
                selection
                    .skipped
                    .push(format!("{}: {reason}", scenario.name));
            }
        }
    }
    // If none fits, all of them report why.
    if selection.files.is_empty() {
        selection.files.clone_from(&args.scenarios);
    }
    Ok(selection)
}

/// Why a scenario of the suite cannot run on this host, or on the user's cluster or topology.
async fn obstacle(
    args: &Args,
    file: &Path,
    options: &LoadOptions,
) -> Result<Option<Skip>, Box<dyn Error>> {
    let is_users = options.cluster.is_some() || options.topology.is_some();
    let shipped = prepare(file, &LoadOptions::default()).0;
    let calico = shipped.and_then(|scenario| scenario.cluster.network_plugin?.into_calico());
    match calico {
        Some(_) if is_users || is_overridden(options, "kubernetes.network-plugin") => {
            let reason = "it is about a cluster of its own, with Calico";
            return Ok(Some(Skip::DoesNotFit(reason.to_owned())));
        }
        Some(calico) if args.may_download => {
            let _ = writeln!(output::stderr(), "getting Calico {}", calico.version);
            let is_there =
                artifact::try_to_get_calico(&calico, &args.common.build.software.sources()?)
                    .await?;
            return Ok((!is_there).then_some(Skip::DownloadFailed("Calico")));
        }
        _ if !is_users => return Ok(None),
        _ => {}
    }
    let (loaded, mut problems) = prepare(file, options);
    if let Some(scenario) = &loaded {
        let unsupported = unsupported(scenario, None, &CancellationToken::new()).await;
        problems = unsupported.map_err(|error| error.to_string())?;
    }
    Ok(problems.first_error().map(Skip::DoesNotFit))
}

/// Moves scenarios that can share a cluster next to each other.
fn group_by_cluster(scenarios: Vec<Scenario>) -> Vec<Scenario> {
    let mut grouped: Vec<Scenario> = Vec::new();
    for scenario in scenarios {
        let last = grouped
            .iter()
            .rposition(|other| can_share_cluster(other, &scenario));
        grouped.insert(last.map_or(grouped.len(), |last| last + 1), scenario);
    }
    grouped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_is_2_after_a_failed_download_unless_interrupted() {
        for (of_runs, expected) in [(0, 2), (1, 2), (3, 2), (130, 130)] {
            let of_runs = ExitCode::from(of_runs);
            assert_eq!(exit_code(of_runs, &[]), of_runs);
            assert_eq!(
                exit_code(of_runs, &["original-recipe"]),
                ExitCode::from(expected)
            );
        }
    }
}
