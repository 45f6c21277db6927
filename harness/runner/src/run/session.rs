//! A run from its first event to its last: opens its folder, runs its stages, and carries out the
//! [`Ending`] of its cluster.

use std::cell::RefCell;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::rc::Rc;

use futures::FutureExt;
use quorate_engine::failure::{Failure, Result, broken, bug, end, last_event};
use quorate_engine::{Console, record_plan};
use quorate_engine::scenario::{Scenario, StepSource};
use quorate_model::event::{
    EventKind, FORMAT, FileRole, Phase, REMOVAL_LOG, REMOVE_MACHINES, Verdict,
};
use quorate_model::paths;
use quorate_model::record::{EVENTS, Recorder};
use quorate_model::slowness::slowness;
use quorate_providers::artifact::images::Images;
use tokio_util::sync::CancellationToken;

use super::cluster::HeldCluster;
use super::render::Workloads;
use super::standing::BorrowedCluster;
use super::store::{Entry, RunFolder, StoreError};
use super::{Ending, Link, Options, images};

/// A run of a scenario.
#[derive(Debug)]
pub struct Session {
    pub(super) scenario: Scenario,
    pub(super) options: Options,
    pub(super) seed: u64,
    pub(super) cancel: CancellationToken,
    /// The run's log.
    pub recorder: Recorder,
    /// The container images that its machines get.
    pub(super) images: Images,
    /// The cluster that this run builds, unless it reuses one. It also holds the run's lock.
    pub(super) own: HeldCluster,
    /// The cluster that an earlier run left, until it is removed.
    pub(super) left: Option<HeldCluster>,
    /// The cluster of `quorate up`, if the run has taken it.
    pub(super) standing: Option<BorrowedCluster>,
    pub(super) console: Option<Rc<dyn Console>>,
    /// The link to the code of a Rust test, until the test begins.
    pub(super) link: RefCell<Option<Link>>,
    /// What the run installs, once that is rendered.
    pub(super) workloads: Workloads,
}

/// The result of a run, and how it leaves its cluster.
pub(super) struct Outcome {
    pub(super) result: Result<()>,
    /// Whether the cluster is as it was built, as far as this run knows. The health check of the next one
    /// decides whether it is healthy.
    pub(super) is_intact: bool,
}

impl From<Failure> for Outcome {
    /// The run has stopped before it could release a cluster.
    fn from(failure: Failure) -> Self {
        Self {
            result: Err(failure),
            is_intact: false,
        }
    }
}

impl Session {
    /// Creates the run's folder and log.
    pub fn open(
        scenario: Scenario,
        options: Options,
        cancel: CancellationToken,
    ) -> Result<Self, StoreError> {
        let (folder, alive) = RunFolder::create()?;
        if options.test.is_some() {
            folder.mark_as_test()?;
        }
        if scenario.steps_from.has_console() || scenario.steps_from == StepSource::Nowhere {
            folder.mark_as_by_hand()?;
        }
        let log = folder.path().join(EVENTS);
        let recorder = Recorder::create(&log).map_err(StoreError::file(&log))?;
        let network = scenario.cluster.network;
        let own = HeldCluster {
            folder,
            fingerprint: String::new(),
            network,
            _alive: alive,
        };
        let seed = options
            .seed
            .unwrap_or_else(|| rand::random_range(0..1_000_000));
        Ok(Self {
            scenario,
            options,
            seed,
            cancel,
            images: Images::new(&recorder),
            recorder,
            own,
            left: None,
            standing: None,
            console: None,
            link: RefCell::default(),
            workloads: Workloads::default(),
        })
    }

    /// Lets the code of a Rust test decide the steps.
    #[must_use]
    pub fn linked_to(self, link: Option<Link>) -> Self {
        self.link.replace(link);
        self
    }

    /// Gives it the console for a scenario whose steps may come from there.
    #[must_use]
    pub fn with_console(self, console: Option<Rc<dyn Console>>) -> Self {
        Self { console, ..self }
    }

    /// The run's folder.
    pub fn path(&self) -> &Path {
        self.own.folder.path()
    }

    /// Runs to the end. When cancelled, the run stops, collects logs and removes the machines.
    ///
    /// `left` is the cluster of an earlier run. It is reused if it is healthy and identical to the
    /// one that this run would build, and removed otherwise. Returns the cluster that is left
    /// for the next run.
    pub async fn run(mut self, left: Option<HeldCluster>) -> Option<HeldCluster> {
        self.left = left;
        self.announce();
        let stages = AssertUnwindSafe(self.stages()).catch_unwind().await;
        let stages = stages.unwrap_or_else(|panic| Err(bug(panic.as_ref())));
        let Outcome { result, is_intact } = stages.unwrap_or_else(Outcome::from);
        let is_as_built = is_intact && !self.scenario.upgrades();
        let ending = match self.options.ending {
            Ending::Stand if self.cancel.is_cancelled() || self.own.folder.logins().is_empty() => {
                Ending::Remove
            }
            Ending::Leave
                if !is_as_built
                    || self.recorder.failure().is_some()
                    || self.cancel.is_cancelled() =>
            {
                Ending::Remove
            }
            wanted => wanted,
        };
        let has_used_standing = self.standing.is_some();
        let cleaned_up = match self.standing.take() {
            Some(taken) => self.give_back(taken, is_intact).await,
            None => self.clean_up(ending).await,
        };
        let ended = match self.recorder.failure() {
            Some(error) => Err(broken(format!(
                "cannot write the event log: {}",
                paths::explain(&error)
            ))),
            None => result.and(cleaned_up),
        };
        self.recorder.record(last_event(ended));
        if has_used_standing {
            return self.left;
        }
        (ending == Ending::Leave).then(|| self.left.unwrap_or(self.own))
    }

    /// Gives the cluster of `quorate up` back, without anything of this run in it.
    async fn give_back(&self, taken: BorrowedCluster, is_intact: bool) -> Result<()> {
        images::add(&self.images, taken.folder()).map_err(broken)?;
        let span = self.recorder.span(Phase::CleanUp, "give the cluster back");
        let given = taken.give_back(is_intact).boxed_local().await;
        // The verdict is about the steps. The next command tries again.
        span.end(Verdict::Passed, given.err().map(|it| it.to_string()));
        self.own.folder.remove().await.map(drop).map_err(broken)
    }

    /// Carries out the ending.
    async fn clean_up(&self, ending: Ending) -> Result<()> {
        let folder = &self.left.as_ref().unwrap_or(&self.own).folder;
        match ending {
            Ending::Leave => images::save(&self.images, folder).map_err(broken),
            Ending::Remove => self.remove(folder, Phase::CleanUp, REMOVE_MACHINES).await,
            // The cluster may be in use by another run.
            Ending::Restore if !folder.has_changed_cluster() => {
                folder.remove().await.map(drop).map_err(broken)
            }
            Ending::Restore => {
                self.remove(folder, Phase::CleanUp, "restore the cluster")
                    .await
            }
            Ending::Stand => {
                images::save(&self.images, folder).map_err(broken)?;
                folder.enter(&Entry::Up).map_err(broken)
            }
        }
    }

    /// Removes the machines of the run in `folder`, or restores the cluster that it attached to.
    pub(super) async fn remove(&self, folder: &RunFolder, phase: Phase, title: &str) -> Result<()> {
        let span = self.recorder.span(phase, title);
        let removed = folder.remove().await;
        for note in removed.iter().flatten() {
            self.recorder.notice(note);
        }
        if self.path().join(REMOVAL_LOG).exists() {
            self.recorder.log_file(REMOVAL_LOG, FileRole::Log, None);
        }
        end(
            &span,
            removed
                .map(drop)
                .map_err(|error| broken(format!("{error}\nto try again, run `quorate clean`"))),
        )
    }

    fn announce(&self) {
        self.recorder.record(EventKind::RunStarted {
            format: FORMAT,
            run: self.own.run().to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            scenario: self.scenario.name.clone(),
            description: self.scenario.description().map(str::to_owned),
            path: self.scenario.path.display().to_string(),
            text: self.scenario.text.clone(),
            seed: self.seed,
            cluster: self
                .scenario
                .cluster
                .attachment()
                .map(|it| it.file.display().to_string()),
            options: self.options.as_written.clone(),
            test: self.options.test.clone(),
            folder: self
                .scenario
                .distant_folder()
                .map(|it| it.display().to_string()),
        });
        if let times @ 2.. = slowness() {
            let notice = format!(
                "this host is slow (QUORATE_SLOWNESS), so all deadlines are {times} times longer"
            );
            self.recorder.notice(notice);
        }
        record_plan(&self.scenario, &self.recorder);
    }
}
