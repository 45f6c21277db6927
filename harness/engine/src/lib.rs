//! Runs a scenario's steps against a running cluster and decides the verdict.
//!
//! [`scenario`] parses the steps, and [`plan`] validates them before any machine starts. The runner
//! then calls [`Engine::check_health`], followed by [`Engine::run`], which:
//!
//! 1. Starts monitoring the scenario's `always` entries (`invariants`).
//! 2. Runs the steps, which come from a scenario file, a Rust test ([`StepServer`]) or the user
//!    ([`Console`]). `selector` resolves targets such as `etcd-leader` to machines.
//! 3. Repeats the health check (`health`), unless a fault is still active.
//! 4. Evaluates the invariants and returns the result (`verdict`).
//!
//! The engine acts through a [`ClusterBackend`] and observes the cluster through recorded events,
//! so verdicts can be tested without machines. The [`Monitor`] builds a history from those events.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "these docs are built with `--document-private-items`"
)]

mod backend;
pub mod failure;
mod health;
mod interactive;
mod invariants;
mod monitor;
mod on_demand;
pub mod plan;
mod request;
pub mod scenario;
mod selector;
mod server;
mod tracker;
mod verdict;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::pin;
use std::time::Duration;

pub use backend::{ClusterBackend, Inspection};
use failure::{Failure, Result, end, failed, run_error, unobserved};
pub use interactive::{Console, Controls};
use invariants::WatchedInvariant;
pub use monitor::Monitor;
use monitor::Tracked;
use quorate_model::event::{EventKind, NO_LINE, Phase};
use quorate_model::history::History;
use quorate_model::record::{Recorder, Span, SpanOf};
use quorate_model::slowness::slowness;
use quorate_model::text::format_duration;
use quorate_model::{
    App, Evaluation, FaultAction, MachineName, Moment, Obstacle, ScenarioPart, SymptomKind, Unknown,
};
use quorate_steps::check::{Check, CheckSpec, TOLERANCE};
use quorate_steps::fault;
use quorate_steps::fault::{Fault, RevertedFaults};
use quorate_steps::procedure::Procedure;
pub use request::{CustomStep, Line, PassedStep, TestRequest};
pub use selector::known as known_machines;
pub use server::StepServer;
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;
use tracker::{Breach, CheckTracker};

use crate::scenario::{Action, Scenario, Step, StepSource};

/// How long a step that has timed out keeps waiting for in-flight requests.
const PENDING_REQUESTS_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs one scenario against one cluster.
pub struct Engine<'a> {
    scenario: &'a Scenario,
    backend: &'a dyn ClusterBackend,
    monitor: &'a Monitor,
    recorder: &'a Recorder,
    cancel: &'a CancellationToken,
    /// Cancels the current check or command. Cancelling `cancel` also cancels this token.
    stop: RefCell<CancellationToken>,
    console: Option<&'a dyn Console>,
    /// Whether the console has been opened. Invariant violations do not abort typed steps.
    is_interactive: Cell<bool>,
    /// Whether the measurement window for invariants has ended.
    is_closed: Cell<bool>,
    /// The number of steps recorded so far, which is also the index of the next one.
    step_count: Cell<usize>,
    /// The seed for random selectors such as `one-master`.
    seed: u64,
    invariants: Vec<WatchedInvariant<'a>>,
    steps_began: Cell<Option<Moment>>,
    /// Set by the first step that fails: whether that step is marked `known-failure`.
    step_failed_as_known: OnceCell<bool>,
    /// Maps the index of a fault step to the index of the step whose selector picked its machines.
    selecting_steps: RefCell<BTreeMap<usize, usize>>,
    /// Features that on-demand tests had to skip. Each is reported once.
    untried: RefCell<BTreeSet<String>>,
    /// Selectors that have matched at least once, such as `node-of role=primary`.
    found_targets: RefCell<BTreeSet<String>>,
    /// The index of the master that `next-master` tries first.
    next_master_index: Cell<usize>,
    /// Read-locked by each `hold` step until its check first passes. See [`Self::await_holds`].
    settling: RwLock<()>,
}

/// Identifies a step in reports, for example `step 2 (line 14, kill master2)`.
#[derive(Debug, Clone)]
struct StepLabel {
    /// The zero-based step index.
    index: usize,
    /// The one-based source line, or [`NO_LINE`].
    line: u32,
    title: String,
    is_known_to_fail: bool,
}

impl fmt::Display for StepLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line == NO_LINE {
            return write!(f, "step {} ({})", self.index + 1, self.title);
        }
        write!(
            f,
            "step {} (line {}, {})",
            self.index + 1,
            self.line,
            self.title
        )
    }
}

/// Records a scenario's steps and invariants in advance, so that reports can also list the ones
/// that the run never reached.
pub fn record_plan(scenario: &Scenario, recorder: &Recorder) {
    for (index, step) in scenario.planned_steps().iter().enumerate() {
        recorder.record(EventKind::StepPlanned {
            step: index,
            title: step.to_string(),
            line: step.line(),
            expects: step.expects(),
        });
        record_known_failure(
            ScenarioPart::Step(index),
            step.known_failure.as_deref(),
            recorder,
        );
    }
    for (index, always) in scenario.always.iter().enumerate() {
        recorder.record(EventKind::InvariantPlanned {
            invariant: always.to_string(),
            line: always.line,
        });
        let part = ScenarioPart::Invariant(index);
        record_known_failure(part, always.known_failure.as_deref(), recorder);
    }
}

fn record_known_failure(of: ScenarioPart, link: Option<&str>, recorder: &Recorder) {
    if let Some(link) = link.map(str::to_owned) {
        recorder.record(EventKind::KnownFailure { of, link });
    }
}

/// Builds the event that marks the start of an injection or revert on the machines `on`.
fn injection_began(action: &FaultAction, on: &[MachineName]) -> EventKind {
    let machine_names_if = |is_hit: bool| {
        on.iter()
            .filter(|_| is_hit)
            .map(ToString::to_string)
            .collect()
    };
    EventKind::InjectionBegan {
        machines: machine_names_if(!action.hits_only_pods() && !action.reverts()),
        pods_on: machine_names_if(action.hits_only_pods() && action.lasts()),
        halts: action.halts() || action.powers_off(),
    }
}

impl<'a> Engine<'a> {
    /// Creates an engine. `seed` determines which machines random selectors pick.
    pub fn new(
        scenario: &'a Scenario,
        backend: &'a dyn ClusterBackend,
        monitor: &'a Monitor,
        recorder: &'a Recorder,
        cancel: &'a CancellationToken,
        seed: u64,
    ) -> Self {
        Self {
            scenario,
            backend,
            monitor,
            recorder,
            cancel,
            stop: RefCell::new(cancel.clone()),
            console: None,
            is_interactive: Cell::default(),
            is_closed: Cell::default(),
            step_count: Cell::new(scenario.planned_steps().len()),
            seed,
            invariants: scenario
                .always
                .iter()
                .enumerate()
                .map(WatchedInvariant::new)
                .collect(),
            steps_began: Cell::default(),
            step_failed_as_known: OnceCell::new(),
            selecting_steps: RefCell::default(),
            untried: RefCell::default(),
            found_targets: RefCell::default(),
            next_master_index: Cell::default(),
            settling: RwLock::default(),
        }
    }

    /// Sets the console, which replaces the scenario's steps or opens after a failure.
    #[must_use]
    pub fn with_console(self, console: Option<&'a dyn Console>) -> Self {
        Self { console, ..self }
    }

    /// Waits for the cluster to become healthy. Call this before [`Self::run`].
    pub async fn check_health(&self) -> Result<()> {
        self.monitor
            .follow(health::check(self, Phase::BringUp))
            .await
    }

    /// Runs `steps` while monitoring the invariants, repeats the health check, and returns the
    /// result of the run. `steps` is usually [`Self::take_all`] or [`StepServer::serve`].
    pub async fn run(&self, steps: impl Future<Output = Result<()>>) -> Result<()> {
        let checks: Vec<&Check> = self
            .scenario
            .always
            .iter()
            .filter_map(|always| always.invariant.check())
            .collect();
        let work = async {
            self.start_clients(&checks)?;
            self.watch_invariants().await?;
            self.steps_began.set(Some(self.recorder.now()));
            steps.await?;
            self.check_health_again().await?;
            let checked_apps = checks.iter().flat_map(|check| check.spec().apps);
            self.await_requests(
                self.scenario.apps_with_thresholds().chain(checked_apps),
                true,
            )
            .await?;
            self.await_start_up().await
        };
        let monitored_steps = async {
            // A `run` command keeps running after a violation, so record violations concurrently to
            // give them accurate timestamps.
            let breach_recorder = self.monitor.find(|history| {
                self.record_breaches(history);
                None
            });
            let outcome = tokio::select! {
                biased;
                outcome = work => outcome,
                never = breach_recorder => never,
            };
            self.close(outcome).await
        };
        let run_to_verdict = async {
            let final_state = Box::pin(self.with_on_demand_tests(&checks, monitored_steps)).await;
            if self.has_unexpected_failure(&final_state.ended) {
                self.open_console_on_failure(&final_state.ended).await;
            }
            let verdict = self.evaluate(final_state).await;
            // Some failures, such as lost writes, are detected only during evaluation.
            if !self.scenario.has_known_failure() {
                self.open_console_on_failure(&verdict).await;
            }
            verdict
        };
        self.monitor.follow(run_to_verdict).await
    }

    /// Opens the console after a failure, unless it was opened before or the run was interrupted.
    async fn open_console_on_failure(&self, outcome: &Result<()>) {
        if let (Some(console), Err(failure)) = (self.console, outcome)
            && !self.is_interactive.get()
            && !self.cancel.is_cancelled()
        {
            console.after_failure(Controls::open(self), failure).await;
        }
    }

    /// Starts the clients that invariants use, and those that must connect before the first fault.
    ///
    /// Other clients start with their step. If a client looked up a Service before the Service
    /// existed, the cluster DNS would cache the negative response for 30 s.
    fn start_clients(&self, invariants: &[&Check]) -> Result<()> {
        let invariant_apps = invariants.iter().flat_map(|check| check.spec().apps);
        let reused_apps = self
            .scenario
            .apps()
            .into_iter()
            .filter(|app| app.is_reused());
        invariant_apps
            .chain(reused_apps)
            .try_for_each(|app| self.backend.use_app(app))
    }

    /// Runs the scenario's steps in order, or hands over to the console if they come from there.
    pub async fn take_all(&self) -> Result<()> {
        if let (Some(console), StepSource::Console) = (self.console, self.scenario.steps_from) {
            return console.instead_of_steps(Controls::open(self)).await;
        }
        for (index, step) in self.scenario.planned_steps().iter().enumerate() {
            let label = StepLabel {
                index,
                line: step.line(),
                title: step.to_string(),
                is_known_to_fail: step.known_failure.is_some(),
            };
            self.as_step(&label, async |span| self.step(index, step, span).await)
                .await?;
        }
        Ok(())
    }

    /// Records a step that a Rust test or the console submitted during the run.
    fn plan_step(
        &self,
        title: String,
        line: u32,
        expects: Option<String>,
        known_failure: Option<&str>,
    ) -> StepLabel {
        let index = self.step_count.replace(self.step_count.get() + 1);
        self.recorder.record(EventKind::StepPlanned {
            step: index,
            title: title.clone(),
            line,
            expects,
        });
        record_known_failure(ScenarioPart::Step(index), known_failure, self.recorder);
        StepLabel {
            index,
            line,
            title,
            is_known_to_fail: known_failure.is_some(),
        }
    }

    /// Runs `work` in the span of a step, and prefixes any failure with the step's label.
    async fn as_step<T>(
        &self,
        label: &StepLabel,
        work: impl AsyncFnOnce(&Span) -> Result<T>,
    ) -> Result<T> {
        let title = label.title.clone();
        let span = self
            .recorder
            .span_about(Phase::Scenario, title, SpanOf::Step(label.index));
        let outcome = end(&span, work(&span).await);
        if let Err(Failure::Failed(_)) = outcome {
            self.step_failed_as_known
                .get_or_init(|| label.is_known_to_fail);
        }
        outcome.map_err(|failure| {
            failure
                .with(ScenarioPart::Step(label.index))
                .map(|reason| format!("{label}: {reason}"))
        })
    }

    /// Repeats the health check after the last step, unless a fault is active.
    async fn check_health_again(&self) -> Result<()> {
        let active: Vec<String> = {
            let history = self.monitor.history();
            let active = history.faults.iter().filter(|fault| fault.over.is_none());
            active
                .map(|fault| format!("`{}`", fault.verb.describe(&fault.machine)))
                .collect()
        };
        if active.is_empty() {
            return health::check(self, Phase::Scenario).await;
        }
        let active = active.join(", ");
        self.recorder.notice(format!(
            "skipped the final health check because faults are still active: {active}"
        ));
        Ok(())
    }

    /// Runs one step. For a fault, returns the affected machines; otherwise, an empty list.
    async fn step(&self, index: usize, step: &Step, span: &Span) -> Result<Vec<MachineName>> {
        if (step.fault().is_some() || step.upgrade().is_some()) && !self.is_closed.get() {
            self.await_start_up().await?;
        }
        for app in step.check().into_iter().flat_map(|check| check.spec().apps) {
            self.backend.use_app(app)?;
        }
        let mut machines = Vec::new();
        match &step.action {
            Action::Expect { check, within } => self.expect(check, *within, span).await?,
            Action::Hold {
                check: Some(check),
                time,
            } => self.hold(index, check, *time, span).await?,
            Action::Hold { check: None, time } => _ = self.wait(*time, |_| None::<()>).await?,
            Action::Run(procedure) => self.run_step(index, procedure, span).await?,
            Action::Fault(fault) => machines = self.inject(index, fault, span).await?,
        }
        self.require_no_breach(&self.monitor.history())?;
        self.advance_next_master();
        Ok(machines)
    }

    /// Runs an `expect` step: waits up to `within` for `check` to pass.
    async fn expect(&self, check: &Check, within: Duration, span: &Span) -> Result<()> {
        let tracked = self.track_check(check, CheckTracker::once_true);
        self.with_on_demand_tests(&[check], self.await_true(check, &tracked, within, span))
            .await
    }

    /// Runs a `hold` step: `check` must pass on its first conclusive result and stay true for
    /// `time`.
    async fn hold(&self, step: usize, check: &Check, time: Duration, span: &Span) -> Result<()> {
        let tracked = self.track_check(check, CheckTracker::at_once);
        let held = async {
            let settling = self.settling.read().await;
            span.progress("waiting for the first observation");
            self.await_trackers(check, &[&tracked]).await?;
            span.progress("passing so far");
            drop(settling);
            self.wait(time, |_| self.check_breach(check, &tracked))
                .await?
                .map_or(Ok(()), Err)?;
            // The latest observation may be stale, so confirm the check with a fresh one.
            let confirmation = self.track_check(check, CheckTracker::at_once);
            let CheckSpec { apps, uses_api, .. } = check.spec();
            self.await_requests(apps, uses_api).await?;
            self.await_trackers(check, &[&tracked, &confirmation]).await
        };
        let held = self.with_on_demand_tests(&[check], held).await;
        let duration = tracked.borrow().unobserved;
        if !duration.is_zero() {
            self.recorder
                .record(EventKind::Unobserved { step, duration });
        }
        held
    }

    /// Waits until the in-flight requests of `apps` are recorded, and those of the default API
    /// clients if `with_api` is set. A hung request is not recorded until it times out.
    async fn await_requests<'b>(
        &self,
        apps: impl IntoIterator<Item = &'b App>,
        with_api: bool,
    ) -> Result<()> {
        let mut clients = Vec::from_iter(apps.into_iter().cloned());
        if with_api {
            let balancers = self.scenario.cluster.balancers();
            clients.extend(balancers.map(|balancer| App::ApiFromWorker(balancer.name.clone())));
            clients.push(App::API);
        }
        tokio::select! {
            biased;
            failure = self.aborted() => Err(failure),
            () = self.backend.await_requests(&clients) => Ok(()),
        }
    }

    /// Waits until every tracker has seen `check` pass. Fails on a breach or a timeout.
    async fn await_trackers(&self, check: &Check, trackers: &[&Tracked]) -> Result<()> {
        let outcome = self.wait(2 * self.tolerance(check), |_| {
            match trackers
                .iter()
                .find_map(|tracked| self.check_breach(check, tracked))
            {
                Some(failure) => Some(Err(failure)),
                None => trackers
                    .iter()
                    .all(|tracked| tracked.borrow().first_true.is_some())
                    .then_some(Ok(())),
            }
        });
        outcome.await?.unwrap_or_else(|| {
            Err(self.timeout_failure(check, &trackers[trackers.len() - 1].borrow()))
        })
    }

    /// Waits until the check of every running `hold` step has passed once. A `hold` could miss a
    /// short fault that is injected earlier.
    async fn await_holds(&self) {
        drop(self.settling.write().await);
    }

    /// Starts tracking `check`. Only observations made from now on count.
    fn track_check(
        &self,
        check: &Check,
        tracker: fn(Check, Moment, Duration) -> CheckTracker,
    ) -> Tracked {
        let tracked = self.monitor.track(tracker(
            check.clone(),
            self.recorder.now(),
            self.tolerance(check),
        ));
        self.backend.refresh();
        tracked
    }

    /// Returns how long the result of a `hold` or `always` check may remain unknown.
    fn tolerance(&self, check: &Check) -> Duration {
        let write_timeout = match check.spec().awaits_writes {
            true => PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout(),
            false => Duration::ZERO,
        };
        TOLERANCE.max(write_timeout) * slowness()
    }

    /// Waits up to `within` for `check` to pass, and reports why it has not as progress on `span`.
    async fn await_true(
        &self,
        check: &Check,
        tracked: &Tracked,
        within: Duration,
        span: &Span,
    ) -> Result<()> {
        let within = within * slowness();
        let deadline = self.recorder.now() + within;
        let is_true = |_: &History| {
            let tracker = tracked.borrow();
            if let Some(reason) = tracker.latest.reason() {
                span.progress(reason);
            }
            tracker.first_true
        };
        let passed_at = self.wait(within, is_true).await?;
        if passed_at.is_some_and(|at| at <= deadline) {
            return Ok(());
        }
        self.require_no_stall(deadline, within)?;
        if passed_at.is_some() {
            return Ok(());
        }
        // Hung requests may still be in flight. Wait for their outcome: if they fail, the cluster
        // is at fault, and the result must not be a "timeout too short" error.
        let failure_at_deadline = self.timeout_failure(check, &tracked.borrow());
        let is_early = || {
            matches!(
                tracked.borrow().latest,
                Evaluation::Unknown(Unknown {
                    obstacle: Obstacle::TooEarly,
                    ..
                })
            )
        };
        let grace = PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout();
        self.wait(grace * slowness(), |_| (!is_early()).then_some(()))
            .await?;
        let tracker = tracked.borrow();
        Err(if tracker.first_true.is_some() {
            failure_at_deadline
        } else {
            self.timeout_failure(check, &tracker)
        })
    }

    /// Returns an error if the host stalled Quorate at `deadline`, or for more than a quarter of
    /// the timeout `within`. The timeout then says nothing about the cluster.
    fn require_no_stall(&self, deadline: Moment, within: Duration) -> Result<()> {
        let history = self.monitor.history();
        let stall_time = history.stall_duration(deadline - within, deadline);
        if history.overlaps_stall(deadline, deadline) || stall_time > within / 4 {
            return Err(run_error(
                "Quorate was stalled on the host for part of this step",
            ));
        }
        Ok(())
    }

    /// Builds the failure for a check that did not pass before its timeout.
    fn timeout_failure(&self, check: &Check, tracker: &CheckTracker) -> Failure {
        let since = self.monitor.evaluated().clock.show(tracker.latest_since);
        match &tracker.latest {
            Evaluation::Unknown(unknown) if unknown.obstacle == Obstacle::TooEarly => {
                let needed = PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout();
                let fix = format!(
                    "allow at least {} for this check",
                    format_duration(needed.max(TOLERANCE))
                );
                Failure::Error(format!(
                    "timed out before the check could be evaluated: {}; {fix}",
                    unknown.reason
                ))
            }
            Evaluation::Unknown(unknown) => unobserved("the result was unknown", unknown.clone()),
            Evaluation::False(mismatch) => failed(
                mismatch.symptom.clone(),
                format!("{} (since {since})", mismatch.reason),
            ),
            Evaluation::True => failed(
                check.symptom(),
                format!("the check passed only after the timeout, at {since}"),
            ),
        }
        .with(check.symptom())
    }

    /// Returns a failure if a `hold` check has been false, or unknown for too long.
    fn check_breach(&self, check: &Check, tracked: &Tracked) -> Option<Failure> {
        let tracker = tracked.borrow();
        let failure = match tracker.breach.clone()? {
            Breach::False(violation) => failed(violation.symptom, violation.message),
            Breach::Unobserved(unknown) => unobserved(
                &format!(
                    "the result was unknown for {}",
                    format_duration(tracker.tolerance)
                ),
                unknown,
            ),
        };
        Some(failure.with(check.symptom()))
    }

    /// Waits until `find` returns a value, or returns `None` after `limit`. Fails if an invariant
    /// is breached or the run is interrupted.
    async fn wait<T>(
        &self,
        limit: Duration,
        find: impl FnMut(&History) -> Option<T>,
    ) -> Result<Option<T>> {
        tokio::select! {
            biased;
            failure = self.aborted() => Err(failure),
            found = tokio::time::timeout(limit, self.monitor.find(find)) => Ok(found.ok()),
        }
    }

    /// Resolves when the current step is cancelled or an invariant is breached.
    async fn aborted(&self) -> Failure {
        let stop = self.stop.borrow().clone();
        tokio::select! {
            biased;
            () = stop.cancelled() => Failure::Interrupted,
            failure = self.breach() => failure,
        }
    }

    /// Resolves when the breach of an invariant must abort the steps.
    async fn breach(&self) -> Failure {
        self.monitor
            .find(|history| self.require_no_breach(history).err())
            .await
    }

    async fn run_step(&self, index: usize, procedure: &Procedure, span: &Span) -> Result<()> {
        let on = match &procedure.on {
            Some(target) => Some(self.machines(index, target, span).await?),
            None => None,
        };
        self.run_procedure(index, procedure, on.as_deref()).await?;
        match &procedure.repairs {
            Some(target) => {
                let on = self.machines(index, target, span).await?;
                let spared = match &procedure.repairs_selection {
                    Some(selection) => self.faults_of_other_selections(selection, &on),
                    None => Vec::new(),
                };
                self.verify_repaired(&on, &spared).await
            }
            None => Ok(()),
        }
    }

    /// Runs a command or an upgrade. An invariant violation cancels an upgrade but not a user's
    /// command, because interrupting the command could leave the cluster half modified.
    async fn run_procedure(
        &self,
        step: usize,
        procedure: &Procedure,
        on: Option<&[MachineName]>,
    ) -> Result<()> {
        let stop = self.stop.borrow().child_token();
        let mut work = pin!(self.backend.run(step, procedure, on, &stop));
        let outcome = tokio::select! {
            outcome = &mut work => outcome,
            _ = self.breach(), if procedure.upgrade.is_some() => {
                stop.cancel();
                work.await
            }
        };
        self.require_no_breach(&self.monitor.history()).and(outcome)
    }

    /// Verifies that a `run` step with `repairs` ended all faults on `on` except the `spared` ones.
    /// Any that remain are reverted, and the step fails.
    async fn verify_repaired(&self, on: &[MachineName], spared: &[FaultAction]) -> Result<()> {
        let RevertedFaults {
            reverted,
            missed,
            failed,
            ..
        } = self.backend.revert(on, spared).await;
        if !failed.is_empty() {
            return Err(Failure::Error(failed.join("; ")));
        }
        if !reverted.is_empty() {
            return Err(crate::failure::failed(
                SymptomKind::CommandFailed,
                format!("faults not repaired: {}", reverted.join(", ")),
            ));
        }
        if !missed.is_empty() {
            return Err(Failure::Error(missed.join("; ")));
        }
        Ok(())
    }

    /// Injects or reverts a fault, and returns the affected machines.
    async fn inject(&self, step: usize, fault: &Fault, span: &Span) -> Result<Vec<MachineName>> {
        let Fault {
            verb,
            on: target,
            only,
            ..
        } = fault;
        let deadline = fault::LIMIT * slowness();
        let injected = tokio::time::timeout(deadline, async {
            let mut verb = verb.in_step(step);
            let on = match &mut verb.from {
                Some(from) => self.partition_sides(step, target, from, span).await?,
                None => self.machines(step, target, span).await?,
            };
            if let Some(selection) = self.selecting_step(step, fault) {
                self.selecting_steps.borrow_mut().insert(step, selection);
            }
            // An invariant may have been violated while the selector was being resolved. Never
            // inject a fault after a failure.
            if !verb.reverts() {
                self.require_no_breach(&self.monitor.history())?;
            }
            self.recorder.record(injection_began(&verb, &on));
            if verb.is_restore() {
                let spared = self.spared_by(fault, &on);
                self.backend
                    .restore(step, &on, only.as_deref(), &spared)
                    .await?;
            } else {
                self.backend.inject(step, &verb, &on).await?;
            }
            Ok(on)
        });
        let injected = injected.await;
        self.recorder.record(EventKind::InjectionEnded);
        match injected {
            Ok(Ok(on)) => Ok(on),
            _ if self.cancel.is_cancelled() => Err(Failure::Interrupted),
            Ok(failed) => failed,
            Err(_) => Err(Failure::Error(span.overdue(deadline))),
        }
    }
}

// The fake cluster is shared with the console's tests, so it imports this crate by name.
#[cfg(test)]
extern crate self as quorate_engine;
#[cfg(test)]
mod tests;
