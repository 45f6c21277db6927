//! `quorate run`: runs scenarios, or one scenario on several variants of a cluster.

use std::error::Error;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_batch::{Batch, List, RunSpec, Suite};
use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::{Scenario, ShippedScenario, StepSource};
use quorate_model::KubernetesVersion;
use quorate_model::event::Verdict;
use quorate_model::problem::Problem;
use quorate_runner::{Ending, Options};
use quorate_syntax::overrides::Override;

use crate::cluster::CLUSTER;
use crate::driver::BATCH;
use crate::{Exit, driver, print_problems};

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
  quorate run --suite --jobs 2                                 # two clusters at a time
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
    /// Run up to N scenarios at a time, each on a separate cluster
    ///
    /// Default: up to 4, depending on the cores and the free memory of this host, and 1 with --count.
    /// Variants, comparisons with a baseline, and scenarios on an existing cluster, a persistent
    /// cluster or a fixed network always run one at a time.
    #[arg(short = 'j', long, env = "QUORATE_JOBS", value_name = "N", help_heading = BATCH)]
    jobs: Option<NonZeroUsize>,
    /// Compare the runs with this baseline, which `quorate compare --save` creates
    ///
    /// For several scenarios, name a directory with a file SCENARIO.yaml for each.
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
}

/// A cluster that scenarios run on.
struct Variant {
    name: String,
    load: LoadOptions,
}

impl Args {
    /// The runs that the command line asks for. `None` after printing the errors in their files.
    pub(super) async fn batch(&self) -> Result<Option<Batch>, Box<dyn Error>> {
        if self.scenarios.is_empty() && !self.suite {
            let fix = "`quorate run kill-one-master` cuts the power to a master, and `quorate scenarios` lists all others";
            return Err(Problem::new("which scenario?", fix).into());
        }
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

    fn options(&self, load: &LoadOptions) -> Result<Options, Problem> {
        Ok(Options {
            seed: self.seed,
            ..self.common.build.options(load, Ending::Remove)?
        })
    }
}

/// Fails if `--kubernetes-version` would silently override `--set` or `--vary`.
fn check_overrides(load: &LoadOptions) -> Result<(), Problem> {
    let sets_version = load
        .overrides
        .iter()
        .any(|change| change.key == "kubernetes.version");
    if load.kubernetes_version.is_some() && sets_version {
        return Err(Problem::new(
            "--kubernetes-version overrides `kubernetes.version`",
            "remove that option, and unset QUORATE_KUBERNETES_VERSION",
        ));
    }
    Ok(())
}

fn count(text: &str) -> Result<usize, &'static str> {
    text.parse()
        .ok()
        .filter(|count| (1..=10_000).contains(count))
        .ok_or("write a whole number, at least 1")
}

pub(crate) async fn run(args: Args) -> Exit {
    args.common.clear_reports()?;
    let Some(mut batch) = args.batch().await? else {
        return Ok(ExitCode::from(Verdict::Error.exit_code()));
    };
    batch.parallelize(args.jobs);
    args.common.run(batch, &args.selection()).await
}

/// The named scenarios or the suite, on one kind of cluster.
async fn list(args: &Args, load: &LoadOptions) -> Result<Option<Batch>, Box<dyn Error>> {
    let options = Options {
        // A baseline is about new clusters.
        uses_persistent: !args.fresh && args.baseline.is_none(),
        ..args.options(load)?
    };
    let suite = if args.suite {
        Suite::select(load).await?
    } else {
        Suite::default()
    };
    let files = args.scenarios.iter().chain(&suite.files);
    let Some(mut scenarios) = load_all(files.map(|file| (file, load))) else {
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
    let batch = Batch::list(List {
        scenarios,
        options,
        count: args.count,
        baseline: args.baseline.clone(),
        partition: args.common.partition,
        skipped: suite.skipped,
    })?;
    Ok(Some(batch))
}

/// One scenario on each variant in turn, every time on a new cluster.
fn comparison(args: &Args, variants: &[Variant]) -> Result<Option<Batch>, Box<dyn Error>> {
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
    let mut specs = Vec::new();
    for (scenario, variant) in scenarios.into_iter().zip(variants) {
        let options = args.options(&variant.load)?;
        specs.push(RunSpec { scenario, options });
    }
    let names = variants
        .iter()
        .map(|variant| variant.name.clone())
        .collect();
    let partition = args.common.partition;
    Ok(Some(Batch::variants(names, specs, args.count, partition)))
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
    let (loaded, mut problems) = match plan::load(file, options) {
        Ok(loaded) => (Some(loaded.scenario), loaded.warnings),
        Err(problems) => (None, problems),
    };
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
