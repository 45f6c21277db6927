//! `quorate run`: runs scenarios and shows their progress.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use ipnet::Ipv4Net;
use quorate_reports::series::Series;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::software::SoftwareArgs;
use super::{Exit, print_problems, retention};
use crate::event::Verdict;
use crate::model::KubernetesVersion;
use crate::output;
use crate::plan;
use crate::problem::Problem;
use crate::process::Signals;
use crate::record::Recorder;
use crate::report::terminal::Mode;

use crate::run::store::StoreError;
use crate::run::{Cluster, Ending, Options, Session, can_share_cluster};
use crate::scenario::{LoadOptions, Problems, Scenario, Shipped};

const CLUSTER: &str = "Cluster";
const OUTPUT: &str = "Output";

/// Run scenarios on a real cluster
///
/// Quorate builds a cluster, runs the steps of the scenario, and removes the cluster again. With
/// `--cluster`, it uses your own cluster instead, and never removes its machines. Several scenarios
/// share a cluster if they need the same one.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate run kill-master2         # cut the power to a master
  quorate run --keep kill-master2  # keep the machines, to look around
  quorate run -n 10 kill-master2   # how often does it fail?

Exit codes:
  0    all runs passed
  1    a run failed: the cluster misbehaved
  2    a run was broken: Quorate or the host could not do its job, or the input is invalid
  3    all runs passed, but they are worse than the baseline allows
  130  interrupted")]
pub(crate) struct Args {
    /// Names from `quorate scenarios`, or files
    #[arg(value_name = "SCENARIO", conflicts_with = "suite")]
    scenarios: Vec<PathBuf>,
    /// Run the suite: one scenario for each common failure, in about half an hour
    #[arg(long)]
    suite: bool,
    /// Run each scenario N times and summarize the runs
    ///
    /// Default: once, or with --baseline as often as it takes to detect a regression.
    #[arg(short = 'n', long, value_name = "N", alias = "repeat", value_parser = count)]
    count: Option<u32>,
    /// Compare the runs with this baseline, which `quorate baseline` creates
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Repeat the random choices of an earlier run: its report shows the seed
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,

    /// Run on your own cluster, described in this file (see `quorate attach`)
    ///
    /// Options for creating machines are then ignored.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["keep", "reuse", "fresh"], help_heading = CLUSTER)]
    cluster: Option<PathBuf>,
    /// Create the machines with this provider: docker, libvirt or virtualbox
    ///
    /// Default: the first one that works on this host.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", value_parser = super::provider, help_heading = CLUSTER)]
    provider: Option<String>,
    /// Use this network for the machines, such as 172.27.12.0/24
    ///
    /// It replaces the network in the topology and must have the same size.
    #[arg(long, env = "QUORATE_NETWORK", value_name = "CIDR", value_parser = super::network, help_heading = CLUSTER)]
    network: Option<Ipv4Net>,
    /// Start virtual machines from this Vagrant box, instead of building one
    #[arg(long = "box", env = "QUORATE_BOX", value_name = "BOX", help_heading = CLUSTER, hide_short_help = true)]
    vm_box: Option<String>,
    /// Keep the machines after the run, until `quorate clean RUN` removes them
    #[arg(long, conflicts_with_all = ["count", "fresh"], help_heading = CLUSTER)]
    keep: bool,
    /// Use the cluster that the last run with --reuse left running, and leave it running again
    ///
    /// Quorate builds a new cluster if there is none, or if it is unhealthy or differs from what
    /// the scenario needs. `quorate clean RUN` removes it.
    #[arg(long, conflicts_with_all = ["keep", "fresh"], help_heading = CLUSTER)]
    reuse: bool,
    /// Build a new cluster for every run (the default when there is only one scenario)
    #[arg(long, help_heading = CLUSTER)]
    fresh: bool,

    #[command(flatten, next_help_heading = "Software")]
    software: SoftwareArgs,
    /// Start an upgrade from this Kubernetes version, instead of the minor release before --to
    #[arg(long, value_name = "VERSION", conflicts_with = "cluster")]
    from: Option<KubernetesVersion>,
    /// Upgrade to this Kubernetes version (the same as --kubernetes-version)
    #[arg(long, value_name = "VERSION", conflicts_with = "cluster")]
    to: Option<KubernetesVersion>,

    /// Print only the verdict
    #[arg(long, short, conflicts_with_all = ["verbose", "json"], help_heading = OUTPUT)]
    quiet: bool,
    /// Print every task, and every change in the cluster
    #[arg(long, short, conflicts_with = "json", help_heading = OUTPUT)]
    verbose: bool,
    /// Print the events as JSON lines
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    /// Write a Markdown summary to this file
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    summary: Option<PathBuf>,
    /// Write a JUnit report to this file, with one test case per step
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    junit: Option<PathBuf>,

    #[command(flatten, next_help_heading = "Old runs")]
    retention: retention::Args,
}

impl Args {
    fn mode(&self) -> Mode {
        match (self.quiet, self.verbose, self.json) {
            (true, _, _) => Mode::Quiet,
            (_, true, _) => Mode::Verbose,
            (_, _, true) => Mode::Json,
            _ => Mode::Normal,
        }
    }

    /// What happens to a cluster that no later run needs.
    fn ending(&self) -> Ending {
        if self.cluster.is_some() {
            Ending::Restore
        } else if self.keep {
            Ending::Keep
        } else {
            Ending::Remove
        }
    }

    /// The options that influence how a cluster is built, to repeat a run.
    fn for_cluster(&self) -> Vec<String> {
        let options = [
            ("--provider", self.provider.clone()),
            ("--network", self.network.map(|network| network.to_string())),
            ("--from", self.from.as_ref().map(ToString::to_string)),
            ("--box", self.vm_box.clone()),
        ];
        let options = options.into_iter().chain(self.software.written());
        options
            .filter_map(|(name, value)| Some([name.to_owned(), value?]))
            .flatten()
            .collect()
    }
}

fn count(text: &str) -> Result<u32, &'static str> {
    text.parse()
        .ok()
        .filter(|count| *count > 0)
        .ok_or("write a whole number, at least 1")
}

pub(crate) async fn run(mut args: Args) -> Exit {
    if args.suite {
        args.scenarios = Shipped::all()
            .filter(|scenario| scenario.in_suite)
            .map(Shipped::path)
            .collect();
    }
    if args.scenarios.is_empty() {
        let fix = "`quorate run kill-one-master` cuts the power to a master, and `quorate scenarios` lists all others";
        return Err(Problem::new("which scenario?", fix).into());
    }
    for folder in args
        .summary
        .iter()
        .chain(&args.junit)
        .filter_map(|file| file.parent())
    {
        std::fs::create_dir_all(folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
    }
    args.software.kubernetes_version = args.to.take().or(args.software.kubernetes_version);
    let options = LoadOptions {
        cluster: args.cluster.clone(),
        upgraded_from: args.from.clone(),
        ..args.software.load_options(args.network)
    };
    if args.suite && args.cluster.is_some() {
        let mut fitting = Vec::new();
        for scenario in &args.scenarios {
            if fits(scenario, &options).await? {
                fitting.push(scenario.clone());
            }
        }
        // If none fits, all of them report why.
        args.scenarios = if fitting.is_empty() {
            args.scenarios
        } else {
            fitting
        };
    }
    // Load all files before giving up, to report all problems at once.
    let scenarios: Vec<_> = args
        .scenarios
        .iter()
        .map(|scenario| load(scenario, &options))
        .collect();
    let Some(scenarios) = scenarios.into_iter().collect::<Option<Vec<_>>>() else {
        return Ok(ExitCode::from(Verdict::Broken.exit_code()));
    };
    scenarios[0].may_break_cluster()?;
    if scenarios.len() > 1 && (args.keep || args.baseline.is_some()) {
        return Err(Problem::new(
            "`--keep` and `--baseline` work with one scenario only",
            "name one scenario",
        )
        .into());
    }
    let mut series = Series::new(&scenarios[0], args.baseline.as_deref())?;
    let count = match args.count {
        Some(count) => count as usize,
        None if args.keep => 1,
        None => series.default_count()?,
    };
    let signals = Signals::listen()?;
    let interrupt = Interrupt::default();
    let listener = tokio::spawn(interrupt.clone().listen(signals, args.ending()));
    let runs: Vec<_> = group_by_cluster(scenarios)
        .into_iter()
        .flat_map(|it| vec![it; count])
        .collect();
    let result = run_all(&args, &runs, &mut series, &interrupt).await;
    listener.abort();
    let reported = series.report(args.mode(), args.summary.as_deref(), args.junit.as_deref());
    if let Err(error) = args.retention.limits().apply() {
        let _ = writeln!(output::stderr(), "warning: cannot delete old runs: {error}");
    }
    result?;
    let missing = runs.len() - series.folders.len();
    if missing > 0 {
        let _ = writeln!(
            output::stderr(),
            "interrupted: {missing} of {} runs were not started",
            runs.len()
        );
        return Ok(ExitCode::from(Verdict::Interrupted.exit_code()));
    }
    let conclusion = reported.map_err(|error| format!("cannot write the report: {error}"))?;
    Ok(ExitCode::from(conclusion.exit_code()))
}

/// Loads a scenario, and prints all problems.
pub(super) fn load(file: &Path, options: &LoadOptions) -> Option<Scenario> {
    let (loaded, mut problems) = prepare(file, options);
    if let (None, Some(cluster)) = (&loaded, &options.cluster)
        && Shipped::all()
            .any(|scenario| [scenario.path().as_path(), Path::new(scenario.name)].contains(&file))
    {
        problems.option_error("this scenario does not fit your cluster").fix(format!(
            "run `kill-one-master`, which fits every cluster, or all that fit: `quorate run --suite --cluster {}`",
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

/// Whether a scenario of the suite can run on the user's cluster. If not, says why.
async fn fits(file: &Path, options: &LoadOptions) -> Result<bool, Box<dyn Error>> {
    let (loaded, mut problems) = prepare(file, options);
    if let Some(scenario) = &loaded {
        let unsupported = plan::unsupported(scenario, None, &CancellationToken::new()).await;
        problems = unsupported.map_err(|error| error.to_string())?;
    }
    if let Some(problem) = problems.iter().next() {
        let name = file.file_stem().unwrap_or_default().display();
        let _ = writeln!(output::stderr(), "skipped {name}: {}", problem.message());
    }
    Ok(problems.is_empty())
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

/// Runs the scenarios in order, and passes the cluster on to the next run where possible.
async fn run_all(
    args: &Args,
    runs: &[Scenario],
    series: &mut Series,
    interrupt: &Interrupt,
) -> Result<(), StoreError> {
    let share = args.reuse || args.scenarios.len() > 1 && !args.fresh;
    let mut cluster: Option<Cluster> = None;
    let mut result = Ok(());
    for (index, scenario) in runs.iter().enumerate() {
        let next = runs.get(index + 1);
        let is_needed = share && next.map_or(args.reuse, |next| can_share_cluster(scenario, next));
        let ending = match args.ending() {
            Ending::Remove if is_needed => Ending::Leave,
            ending => ending,
        };
        let options = Options {
            provider: args.provider.clone(),
            vm_box: args.vm_box.clone(),
            sources: args.software.sources(),
            reuse: args.reuse,
            ending,
            seed: args.seed,
            test: None,
            as_written: args.for_cluster(),
        };
        let opened = Session::open(scenario.clone(), options, interrupt.cancel.child_token());
        let Ok(session) = opened.map_err(|error| result = Err(error)) else {
            break;
        };
        interrupt
            .recorder
            .send_replace(Some(session.recorder.clone()));
        cluster = series.run(session, cluster, args.mode()).await;
        interrupt.recorder.send_replace(None);
        if interrupt.cancel.is_cancelled() {
            break;
        }
    }
    if let Some(cluster) = cluster {
        let run = cluster.run().to_owned();
        if args.reuse {
            cluster.leave()?;
            let _ = writeln!(
                output::stderr(),
                "the cluster keeps running for the next `quorate run --reuse`; `quorate clean {run}` removes it"
            );
        } else {
            cluster.remove().await?;
        }
    }
    result
}

/// Stops the runs when the user asks for it.
#[derive(Clone, Default)]
struct Interrupt {
    cancel: CancellationToken,
    /// The recorder of the current run. Its terminal shows the messages.
    recorder: Arc<watch::Sender<Option<Recorder>>>,
}

impl Interrupt {
    /// Cancels the runs at the first signal, and ends the process at the third.
    async fn listen(self, mut signals: Signals, ending: Ending) {
        let (doing, rest) = match ending {
            Ending::Restore => ("restoring the cluster", "leave that to `quorate clean`"),
            Ending::Keep => ("reverting the faults", "stop at once"),
            Ending::Remove | Ending::Leave => {
                ("removing the machines", "leave them to `quorate clean`")
            }
        };
        signals.next().await;
        self.notice(&format!("interrupted: collecting the evidence and {doing}"));
        self.cancel.cancel();
        signals.next().await;
        self.notice(&format!("still {doing}; press Ctrl-C again to {rest}"));
        signals.next().await;
        std::process::exit(i32::from(Verdict::Interrupted.exit_code()));
    }

    fn notice(&self, message: &str) {
        match &*self.recorder.borrow() {
            Some(recorder) => recorder.notice(message),
            None => drop(writeln!(output::stderr(), "{message}")),
        }
    }
}
