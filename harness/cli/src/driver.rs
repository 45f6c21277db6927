//! What `quorate run` and `quorate explore` share: their options, and taking the runs of a series
//! one after the other.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use ipnet::Ipv4Net;
use quorate_cluster::topology::LoadOptions;
use quorate_engine::scenario::Scenario;
use quorate_machines::process::Signals;
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_reports::report::terminal::Mode;
use quorate_reports::series::{Partition, Plan, Task};
use quorate_runner::run::{Cluster, Ending, Options, Session};
use quorate_runner::series;
use quorate_runner::series::Series;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::software::SoftwareArgs;
use crate::{Exit, retention};

pub(super) const CLUSTER: &str = "Cluster";
pub(super) const SERIES: &str = "Several runs";
const OUTPUT: &str = "Output";

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Args {
    /// Go on with the series that the same command has begun, after Ctrl-C or a crash
    #[arg(long, help_heading = SERIES)]
    resume: bool,
    /// Do only one part of the work, such as 1/3. `quorate report --series` merges the parts
    #[arg(long, value_name = "N/M", help_heading = SERIES)]
    pub(super) partition: Option<Partition>,

    /// Run on your own cluster, described in this file (see `quorate attach`)
    ///
    /// Options for creating machines are then ignored.
    #[arg(long, value_name = "FILE", conflicts_with = "topology", help_heading = CLUSTER)]
    pub(super) cluster: Option<PathBuf>,
    /// Create the machines with this provider: docker, libvirt or virtualbox
    ///
    /// Default: the first one that works on this host.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", value_parser = crate::provider, help_heading = CLUSTER)]
    pub(super) provider: Option<String>,
    /// Use this network for the machines, such as 172.27.12.0/24
    ///
    /// It replaces the network in the topology and must have the same size.
    #[arg(long, env = "QUORATE_NETWORK", value_name = "CIDR", value_parser = crate::network, help_heading = CLUSTER)]
    network: Option<Ipv4Net>,
    /// Start virtual machines from this Vagrant box, instead of building one
    #[arg(long = "box", env = "QUORATE_BOX", value_name = "BOX", help_heading = CLUSTER, hide_short_help = true)]
    vm_box: Option<String>,

    #[command(flatten, next_help_heading = "Software")]
    pub(super) software: SoftwareArgs,

    /// Print only the verdict
    #[arg(long, short, conflicts_with_all = ["verbose", "json"], help_heading = OUTPUT)]
    quiet: bool,
    /// Print every task, and every change in the cluster
    #[arg(long, short, conflicts_with = "json", help_heading = OUTPUT)]
    verbose: bool,
    /// Print the events as JSON lines
    #[arg(long, help_heading = OUTPUT)]
    pub(super) json: bool,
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

    /// The options for loading scenarios, on this topology if there is one.
    pub(super) fn load_options(&self, topology: Option<&Path>) -> LoadOptions {
        LoadOptions {
            cluster: self.cluster.clone(),
            topology: topology.map(Path::to_owned),
            ..self.software.load_options(self.network)
        }
    }

    /// The options that influence how a cluster is built, to repeat a run.
    pub(super) fn written(&self, load: &LoadOptions) -> Result<Vec<String>, Problem> {
        let options = [
            (
                "--topology",
                load.topology.as_ref().map(|it| it.display().to_string()),
            ),
            ("--provider", self.provider.clone()),
            ("--network", self.network.map(|network| network.to_string())),
            (
                "--from",
                load.upgraded_from.as_ref().map(ToString::to_string),
            ),
            ("--box", self.vm_box.clone()),
        ];
        let overrides = load
            .overrides
            .iter()
            .map(|it| ("--set", Some(it.to_string())));
        let options = options
            .into_iter()
            .chain(overrides)
            .chain(self.software.written()?);
        Ok(options
            .filter_map(|(name, value)| Some([name.to_owned(), value?]))
            .flatten()
            .collect())
    }

    /// The options of a run. `ending` is what happens to a cluster that Quorate builds.
    pub(super) fn options(&self, load: &LoadOptions, ending: Ending) -> Result<Options, Problem> {
        Ok(Options {
            provider: self.provider.clone(),
            vm_box: self.vm_box.clone(),
            sources: self.software.sources()?,
            ending: if self.cluster.is_some() {
                Ending::Restore
            } else {
                ending
            },
            as_written: self.written(load)?,
            ..Options::default()
        })
    }

    /// Cleans up before a series is resumed. Until then, machines of the user's may be off.
    pub(super) async fn clean_up(&self) -> Result<(), Box<dyn Error>> {
        if self.resume {
            series::clean_up().await?;
        }
        Ok(())
    }

    /// Starts a series, or finds the one to resume.
    pub(super) fn open(&self, plan: Plan, seed: Option<u64>) -> Result<Series, Box<dyn Error>> {
        let files = self.summary.iter().chain(&self.junit);
        for folder in files.filter_map(|file| file.parent()) {
            std::fs::create_dir_all(folder)
                .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        }
        if self.resume {
            Series::resume(&plan)
        } else {
            Series::start(plan, seed)
        }
    }

    /// Takes the runs of a series, and reports on them. `prepare` turns a task into a run.
    pub(super) async fn drive(
        &self,
        mut series: Series,
        prepare: impl Fn(&Task) -> Result<(Scenario, Options), Box<dyn Error>>,
    ) -> Exit {
        let interrupt = Interrupt::default();
        let listener = tokio::spawn(interrupt.clone().listen(Signals::listen()?));
        let mut cluster = None;
        let mut stays = false;
        let open = |task: &Task| {
            let (scenario, options) = prepare(task)?;
            stays = options.reuse;
            let ending = options.ending;
            let session = Session::open(scenario, options, interrupt.cancel.child_token())?;
            let current = Some((session.recorder.clone(), ending));
            interrupt.current.send_replace(current);
            Ok(session)
        };
        let result = series
            .run(open, &mut cluster, self.mode(), &interrupt.cancel)
            .await;
        interrupt.current.send_replace(None);
        let released = release(cluster, stays).await;
        listener.abort();
        let reported = series.report(self.mode(), self.summary.as_deref(), self.junit.as_deref());
        if let Err(error) = self.retention.apply() {
            let _ = writeln!(output::stderr(), "warning: cannot delete old runs: {error}");
        }
        result.and(released)?;
        let conclusion = reported.map_err(|error| format!("cannot write the report: {error}"))?;
        if interrupt.cancel.is_cancelled() && series.folder().is_some() {
            let _ = writeln!(
                output::stderr(),
                "interrupted: to go on, repeat the command with --resume"
            );
            return Ok(ExitCode::from(Verdict::Interrupted.exit_code()));
        }
        Ok(ExitCode::from(conclusion.exit_code()))
    }
}

/// Removes the cluster that the last run has left, unless it `stays` for the next command.
async fn release(cluster: Option<Cluster>, stays: bool) -> Result<(), Box<dyn Error>> {
    let Some(cluster) = cluster else {
        return Ok(());
    };
    if !stays {
        return Ok(cluster.remove().await?);
    }
    let run = cluster.run().to_owned();
    cluster.leave()?;
    let _ = writeln!(
        output::stderr(),
        "the cluster keeps running for the next `quorate run --reuse`; `quorate clean {run}` removes it"
    );
    Ok(())
}

/// Stops the runs when the user asks for it.
#[derive(Clone, Default)]
struct Interrupt {
    cancel: CancellationToken,
    /// The recorder of the current run, whose terminal shows the messages, and its ending.
    current: Arc<watch::Sender<Option<(Recorder, Ending)>>>,
}

impl Interrupt {
    /// Cancels the runs at the first signal, and ends the process at the third.
    async fn listen(self, mut signals: Signals) {
        signals.next().await;
        let ending = self.current.borrow().as_ref().map(|(_, ending)| *ending);
        let (doing, rest) = match ending.unwrap_or_default() {
            Ending::Restore => ("restoring the cluster", "leave that to `quorate clean`"),
            Ending::Keep => ("reverting the faults", "stop at once"),
            Ending::Remove | Ending::Leave => {
                ("removing the machines", "leave them to `quorate clean`")
            }
        };
        self.notice(&format!("interrupted: collecting the evidence and {doing}"));
        self.cancel.cancel();
        signals.next().await;
        self.notice(&format!("still {doing}; press Ctrl-C again to {rest}"));
        signals.next().await;
        std::process::exit(i32::from(Verdict::Interrupted.exit_code()));
    }

    fn notice(&self, message: &str) {
        match &*self.current.borrow() {
            Some((recorder, _)) => recorder.notice(message),
            None => drop(writeln!(output::stderr(), "{message}")),
        }
    }
}
