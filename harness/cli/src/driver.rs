//! Takes the runs of a command one after the other. Also has the options that `quorate run` and
//! `quorate explore` share.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use quorate_batch::{Batch, Goal, Partition, Plan, Task, store};
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::Scenario;
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_model::record::Recorder;
use quorate_remote::process::Signals;
use quorate_reports::report::terminal::Mode;
use quorate_runner::cluster::clean_up_killed_consoles;
use quorate_runner::state::retention::Retention;
use quorate_runner::{Options, Session};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::{BuildArgs, CLUSTER};
use crate::{Exit, caretaker};

pub(super) const BATCH: &str = "Several runs";
const OUTPUT: &str = "Output";

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Args {
    /// Do only one part of the work, such as 1/3. `quorate report --batch` merges the parts
    #[arg(long, value_name = "N/M", help_heading = BATCH)]
    pub(super) partition: Option<Partition>,

    /// Run on your own cluster, described in this file (see `quorate attach`)
    ///
    /// Options for creating machines are then ignored.
    #[arg(long, value_name = "FILE", conflicts_with = "topology", help_heading = CLUSTER)]
    pub(super) cluster: Option<PathBuf>,
    #[command(flatten)]
    pub(super) build: BuildArgs,

    /// Print only the verdict
    #[arg(long, short, conflicts_with = "verbose", help_heading = OUTPUT)]
    quiet: bool,
    /// Print every task, and every change in the cluster
    #[arg(long, short, help_heading = OUTPUT)]
    verbose: bool,
    /// Write a Markdown summary to this file
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    summary: Option<PathBuf>,
    /// Write a JUnit report to this file, with one test case per step
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    junit: Option<PathBuf>,
}

impl Args {
    fn mode(&self) -> Mode {
        if self.quiet {
            Mode::Quiet
        } else if self.verbose {
            Mode::Verbose
        } else {
            Mode::Normal
        }
    }

    /// The options for loading scenarios, on this topology if there is one.
    pub(super) fn load_options(&self, topology: Option<&Path>) -> LoadOptions {
        LoadOptions {
            cluster: self.cluster.clone(),
            topology: topology.map(Path::to_owned),
            ..self.build.load_options()
        }
    }

    /// Empties the report files of an earlier command, so that they cannot be mistaken for new
    /// results, and reverts the faults of killed consoles.
    pub(super) async fn clean_up(&self) -> Result<(), Box<dyn Error>> {
        for file in self
            .summary
            .iter()
            .chain(&self.junit)
            .filter(|it| it.is_file())
        {
            std::fs::write(file, "")
                .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        }
        clean_up_killed_consoles().await;
        Ok(())
    }

    /// Creates the directories of the report files, and starts a batch.
    pub(super) fn open(&self, plan: Plan, seed: Option<u64>) -> Result<Batch, Box<dyn Error>> {
        let files = self.summary.iter().chain(&self.junit);
        for folder in files.filter_map(|file| file.parent()) {
            std::fs::create_dir_all(folder)
                .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        }
        Batch::start(plan, seed)
    }

    /// Builds the Vagrant boxes that the runs need: see [`crate::boxes::build_all`].
    pub(super) async fn build_boxes(
        &self,
        runs: &[(&Scenario, &Options)],
        selection: &[String],
    ) -> Result<(), Box<dyn Error>> {
        crate::boxes::build_all(runs, selection, self.mode()).await
    }

    /// Takes the runs of a batch, and reports on them. `prepare` turns a task into a run.
    pub(super) async fn drive(
        &self,
        mut batch: Batch,
        prepare: impl Fn(&Task) -> Result<(Scenario, Options), Box<dyn Error>>,
    ) -> Exit {
        let retention = Retention::from_environment()?;
        let result = take_runs(&mut batch, prepare, self.mode()).await;
        let reported = batch.report(self.mode(), self.summary.as_deref(), self.junit.as_deref());
        if let Err(error) = delete_old_runs(retention, &batch) {
            let _ = writeln!(output::stderr(), "warning: cannot delete old runs: {error}");
        }
        let is_interrupted = result?;
        let conclusion = reported.map_err(|error| format!("cannot write the report: {error}"))?;
        if is_interrupted && batch.folder().is_some() {
            return Ok(ExitCode::from(Verdict::Interrupted.exit_code()));
        }
        Ok(ExitCode::from(conclusion.exit_code()))
    }
}

/// Deletes old runs, except those of `batch`, and the batches that have no runs left.
fn delete_old_runs(retention: Retention, batch: &Batch) -> Result<(), Box<dyn Error>> {
    retention.apply(&batch.run_folders())?;
    Ok(store::tidy()?)
}

/// Takes a single run, and returns its exit code.
pub(super) async fn run_once(scenario: &Scenario, options: &Options) -> Exit {
    crate::boxes::build_all(&[(scenario, options)], &[], Mode::Normal).await?;
    let mut batch = Batch::start(Plan::new(Goal::List(vec![scenario.name.clone()])), None)?;
    take_runs(
        &mut batch,
        |_| Ok((scenario.clone(), options.clone())),
        Mode::Normal,
    )
    .await?;
    Ok(batch.report(Mode::Normal, None, None)?.exit_code().into())
}

/// Takes the runs of a batch. Returns whether the user has interrupted them.
async fn take_runs(
    batch: &mut Batch,
    prepare: impl Fn(&Task) -> Result<(Scenario, Options), Box<dyn Error>>,
    mode: Mode,
) -> Result<bool, Box<dyn Error>> {
    let interrupt = Interrupt::default();
    let listener = tokio::spawn(interrupt.clone().listen(Signals::listen()?));
    let mut cluster = None;
    let open = |task: &Task| {
        let (scenario, options) = prepare(task)?;
        let console = scenario
            .steps_from
            .has_console()
            .then(quorate_console::here);
        let session = Session::open(scenario, options, interrupt.cancel.child_token())?;
        interrupt
            .current
            .send_replace(Some(session.recorder.clone()));
        Ok(session.with_console(console))
    };
    let result = batch.run(open, &mut cluster, mode, &interrupt.cancel).await;
    interrupt.current.send_replace(None);
    let removed = match cluster {
        Some(cluster) => cluster.remove().await,
        None => Ok(()),
    };
    listener.abort();
    caretaker::start();
    result?;
    removed?;
    Ok(interrupt.cancel.is_cancelled())
}

/// Stops the runs when the user asks for it.
#[derive(Clone, Default)]
struct Interrupt {
    cancel: CancellationToken,
    /// The recorder of the current run, whose terminal shows the messages.
    current: Arc<watch::Sender<Option<Recorder>>>,
}

impl Interrupt {
    /// Cancels the runs at the first signal, and ends the process at the third.
    async fn listen(self, mut signals: Signals) {
        signals.next().await;
        self.notice("interrupted: collecting the evidence and cleaning up");
        self.cancel.cancel();
        signals.next().await;
        self.notice("still cleaning up; press Ctrl-C again to leave that to `quorate clean`");
        signals.next().await;
        std::process::exit(i32::from(Verdict::Interrupted.exit_code()));
    }

    fn notice(&self, message: &str) {
        match &*self.current.borrow() {
            Some(recorder) => recorder.notice(message),
            None => drop(writeln!(output::stderr(), "{message}")),
        }
    }
}
