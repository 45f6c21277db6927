//! A test from its turn to its report. This is the same for a Rust test and a scenario file.
//!
//! It runs on a thread of its own. So the cluster is observed while the test's code blocks, and
//! faults are reverted after its runtime is gone.

use std::io::Write;
use std::path::PathBuf;
use std::thread::JoinHandle;

use quorate_engine::scenario::{LoadedScenario, Scenario};
use quorate_model::event::Verdict;
use quorate_model::{output, paths};
use quorate_reports::report::html::HTML_FILE;
use quorate_reports::report::regression;
use quorate_reports::report::terminal::{Mode, Terminal};
use quorate_runner::cluster::clean_up_runs;
use quorate_runner::results::{Baselines, Conclusion, Finished};
use quorate_runner::state::{Owner, RunDirectory};
use quorate_runner::{Ending, Link, Options, Session, jobs};
use quorate_syntax::{Problems, Rendering};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::queue::Turn;
use crate::{drivers, interrupt};

tokio::task_local! {
    /// Set while the code of a test runs.
    static IN_TEST: ();
}

/// Awaits the code of a test. If that starts another test, it fails instead of waiting forever.
pub(crate) async fn as_test_code(code: impl Future<Output = Result>) -> Result {
    IN_TEST.scope((), code).await
}

/// A test that is ready to run.
#[derive(Debug)]
pub(crate) struct Job {
    name: String,
    scenario: Scenario,
    environment: Environment,
    /// The link to its code, if it is written in Rust.
    pub(crate) link: Option<Link>,
    /// Whether it needs a cluster of its own.
    pub(crate) is_fresh: bool,
    /// The baseline to compare it with.
    pub(crate) baseline: Option<PathBuf>,
}

impl Job {
    /// Fails if the test is invalid, before anything is touched.
    pub(crate) fn new(
        name: &str,
        loaded: Result<LoadedScenario, Problems>,
        environment: Environment,
    ) -> Result<Self> {
        let invalid = |problems: Problems| {
            Error::run_error(format!(
                "the test is invalid\n{}",
                problems.render(Rendering::Plain)
            ))
        };
        let loaded = loaded.and_then(|loaded| drivers::check(loaded, environment.options.drivers));
        let LoadedScenario { scenario, warnings } = loaded.map_err(invalid)?;
        if !warnings.is_empty() {
            print_message(&warnings.render(Rendering::Plain));
        }
        scenario
            .check_disruption_allowed()
            .map_err(Error::run_error)?;
        Ok(Self {
            name: name.to_owned(),
            scenario,
            environment,
            link: None,
            is_fresh: false,
            baseline: None,
        })
    }

    /// Starts its thread.
    pub(crate) fn start(self) -> Result<TestThread> {
        if IN_TEST.try_with(|()| ()).is_ok() {
            return Err(Error::run_error(
                "a test cannot run within another one, because tests take turns",
            ));
        }
        let (cancel, delays_exit) = interrupt::register().map_err(Error::run_error)?;
        let (end, ended) = oneshot::channel();
        let cancelled = cancel.clone();
        let thread = jobs::spawn(async move || {
            let _ = end.send(self.run(&cancelled).await);
            drop(delays_exit);
        });
        Ok(TestThread {
            cancel,
            ended,
            thread: Some(thread.map_err(Error::run_error)?),
        })
    }

    async fn run(mut self, cancel: &CancellationToken) -> Result {
        let on_wait = || print_message("waiting until another test has finished with its cluster");
        let jobs = match self.baseline {
            // Other clusters would distort the comparison.
            Some(_) => 1,
            None => {
                jobs::limit(self.environment.jobs, &self.scenario, &self.options()).unwrap_or(1)
            }
        };
        let turn = Turn::take(&paths::state(), jobs, cancel, on_wait).await;
        let turn = turn.map_err(|error| {
            Error::run_error(format!("cannot lock {}: {error}", paths::state().display()))
        })?;
        let turn =
            turn.ok_or_else(|| Error::new(Verdict::Interrupted, "before it was the test's turn"))?;

        // Its faults may still be active. If this fails, `quorate clean` can try again.
        if let Err(error) =
            clean_up(Owner::Orphaned, "cleaning up after a test that was killed").await
        {
            print_message(&format!("warning: {}", error.reason()));
        }
        if self.ending() == Ending::Remove {
            clean_up(
                Owner::Left,
                "this test needs a new cluster, so removing the old one",
            )
            .await?;
        }
        let mut runs = Vec::new();
        let ended = self.repeat(&mut runs, jobs > 1, cancel).await;
        let is_needed = turn.is_awaited().map_err(Error::run_error)?;
        let removed = if is_needed {
            Ok(())
        } else {
            clean_up(
                Owner::Left,
                "no other test is waiting, so removing the cluster",
            )
            .await
        };
        let own = Vec::from_iter(runs.into_iter().map(|run| run.directory));
        if let Err(error) = self.environment.retention.apply(&own) {
            print_message(&format!("warning: cannot delete old runs: {error}"));
        }
        ended.and(removed)
    }

    /// Runs the scenario once, or as often as its baseline needs, and adds each run to `runs`.
    async fn repeat(
        &mut self,
        runs: &mut Vec<Finished>,
        is_parallel: bool,
        cancel: &CancellationToken,
    ) -> Result {
        let baselines = Baselines::read(
            std::slice::from_ref(&self.scenario),
            self.baseline.as_deref(),
        )
        .map_err(Error::run_error)?;
        let count = baselines
            .count(&self.scenario, None)
            .map_err(Error::run_error)?;
        for number in 1..=count {
            if cancel.is_cancelled() {
                return Err(Error::new(Verdict::Interrupted, "before the run began"));
            }
            if count > 1 {
                print_message(&format!("\nrun {number} of {count}"));
            }
            let mut cluster = None;
            let terminal = if is_parallel {
                Terminal::labelled(Mode::Normal, format!("{} ", self.name))
            } else {
                Terminal::new(Mode::Normal)
            };
            let run = Finished::run(self.open(cancel)?, &mut cluster, terminal).await;
            if let Some(cluster) = cluster {
                cluster.leave().map_err(Error::run_error)?;
            }
            runs.push(run.map_err(Error::run_error)?);
        }
        self.conclude(runs, &baselines)
    }

    /// What happens to the cluster of a run.
    fn ending(&self) -> Ending {
        match self.scenario.cluster.attachment() {
            Some(_) => Ending::Restore,
            // A baseline never mixes new and reused clusters.
            None if self.is_fresh || self.baseline.is_some() => Ending::Remove,
            None => Ending::Leave,
        }
    }

    fn options(&self) -> Options {
        let mut options = self.environment.options.clone();
        options.test = Some(self.name.clone());
        options.ending = self.ending();
        options.uses_persistent = options.ending == Ending::Leave;
        options
    }

    fn open(&mut self, cancel: &CancellationToken) -> Result<Session> {
        let session = Session::open(self.scenario.clone(), self.options(), cancel.child_token());
        Ok(session
            .map_err(Error::run_error)?
            .linked_to(self.link.take()))
    }

    /// Compares the runs with the baseline, and turns the worst run into
    /// the result of the test.
    fn conclude(&self, runs: &mut [Finished], baselines: &Baselines) -> Result {
        let comparisons = baselines
            .compare(runs.iter_mut())
            .map_err(Error::run_error)?;
        for comparison in &comparisons {
            print_message(&format!("\n{}", regression::lines(comparison).join("\n")));
        }
        match Conclusion::of(runs.iter(), &comparisons) {
            Conclusion::Passed => Ok(()),
            Conclusion::Regressed => Err(Error::new(
                Verdict::Failed,
                "worse than the baseline allows",
            )),
            Conclusion::NotPassed {
                verdict,
                reason,
                directory,
            } => Err(Error::new(verdict, reason).with_report(directory.join(HTML_FILE))),
        }
    }
}

/// Removes what earlier tests with this owner have left: machines, faults and objects.
async fn clean_up(owner: Owner, message: &str) -> Result {
    clean_up_runs(RunDirectory::is_test, owner, message)
        .await
        .map_err(Error::run_error)
}

fn print_message(line: &str) {
    let _ = writeln!(output::stderr(), "{line}");
}

/// The thread of a test. Dropping this interrupts the test, and blocks until it has cleaned up.
#[derive(Debug)]
pub(crate) struct TestThread {
    cancel: CancellationToken,
    ended: oneshot::Receiver<Result>,
    thread: Option<JoinHandle<()>>,
}

impl TestThread {
    /// Waits for the result of the test.
    pub(crate) async fn end(mut self) -> Result {
        let ended = (&mut self.ended).await;
        ended.unwrap_or_else(|_| Err(Error::run_error("bug in Quorate: its thread has panicked")))
    }
}

impl Drop for TestThread {
    fn drop(&mut self) {
        self.cancel.cancel();
        if let Some(thread) = self.thread.take() {
            // `end` reports a panic.
            let _ = thread.join();
        }
    }
}
