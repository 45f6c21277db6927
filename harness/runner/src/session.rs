//! A run from its first event to its last.

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::rc::Rc;

use futures::FutureExt;
use quorate_engine::failure::{bug, last_event, run_error};
use quorate_engine::scenario::Scenario;
use quorate_engine::{Console, record_plan};
use quorate_model::event::{EventKind, FORMAT};
use quorate_model::paths;
use quorate_model::record::{EVENTS, Recorder};
use quorate_model::slowness::slowness;
use tokio_util::sync::CancellationToken;

use crate::cluster::{self, Context, Outcome, ReusableCluster};
use crate::state::{RunDirectory, StoreError};
use crate::{Link, Options};

/// A run of a scenario.
#[derive(Debug)]
pub struct Session {
    /// The run's log.
    pub recorder: Recorder,
    context: Context,
}

impl Session {
    /// Creates the run's directory and log.
    pub fn open(
        scenario: Scenario,
        options: Options,
        cancel: CancellationToken,
    ) -> Result<Self, StoreError> {
        let (directory, alive) = RunDirectory::create()?;
        if options.test.is_some() {
            directory.mark_as_test()?;
        }
        let log = directory.path().join(EVENTS);
        let recorder = Recorder::create(&log).map_err(StoreError::file(&log))?;
        Ok(Self {
            recorder: recorder.clone(),
            context: Context::new(scenario, options, directory, alive, recorder, cancel),
        })
    }

    /// Lets the code of a Rust test decide the steps.
    #[must_use]
    pub fn linked_to(self, link: Option<Link>) -> Self {
        self.context.input.link.replace(link);
        self
    }

    /// Gives it the console for a scenario whose steps may come from there.
    #[must_use]
    pub fn with_console(mut self, console: Option<Rc<dyn Console>>) -> Self {
        self.context.input.console = console;
        self
    }

    /// The run's directory.
    pub fn path(&self) -> &Path {
        self.context.directory().path()
    }

    /// Runs to the end. When cancelled, the run stops, collects logs and removes the machines.
    ///
    /// `left` is the cluster of an earlier run. It is reused if it is healthy and identical to the
    /// one that this run would build, and removed otherwise. Returns the cluster that is left
    /// for the next run.
    pub async fn run(mut self, left: Option<ReusableCluster>) -> Option<ReusableCluster> {
        self.announce();
        let outcome = AssertUnwindSafe(cluster::run(&mut self.context, left)).catch_unwind();
        let outcome = outcome
            .await
            .unwrap_or_else(|panic| Err(bug(panic.as_ref())));
        let Outcome { result, is_intact } = outcome.unwrap_or_else(Outcome::from);
        let (ending, cleaned_up) = cluster::release(&mut self.context, is_intact).await;
        let ended = match self.recorder.failure() {
            Some(error) => Err(run_error(format!(
                "cannot write the event log: {}",
                paths::explain(&error)
            ))),
            None => result.and(cleaned_up),
        };
        self.recorder.record(last_event(ended));
        self.context.into_next_cluster(ending)
    }

    fn announce(&self) {
        let Context {
            scenario,
            options,
            seed,
            ..
        } = &self.context;
        self.recorder.record(EventKind::RunStarted {
            format: FORMAT,
            run: self.context.directory().run().to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            scenario: scenario.name.clone(),
            description: scenario.description().map(str::to_owned),
            path: scenario.path.display().to_string(),
            text: scenario.text.clone(),
            seed: *seed,
            cluster: scenario
                .cluster
                .attachment()
                .map(|it| it.file.display().to_string()),
            options: options.as_written.clone(),
            test: options.test.clone(),
            directory: scenario
                .external_base_dir()
                .map(|it| it.display().to_string()),
        });
        if let times @ 2.. = slowness() {
            let notice = format!(
                "this host is slow (QUORATE_TIMEOUT_MULTIPLIER), so all deadlines are {times} times longer"
            );
            self.recorder.notice(notice);
        }
        record_plan(scenario, &self.recorder);
    }
}
