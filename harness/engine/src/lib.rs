//! Runs the steps of a scenario on a cluster that is up, and decides the verdict. It knows the
//! cluster only as a [`ClusterBackend`] and by its events, so verdicts can be tested without machines.
//!
//! [`scenario`] reads the steps, and [`plan`] refuses those that cannot work.
//!
//! `monitor` follows the events, and a `tracker` says what they mean for one check. `health` proves
//! the cluster healthy, `invariants` watches `always`, `selector` turns targets into machines, and
//! `on_demand` runs the tests that some checks need. `server` takes the steps that a Rust test asks
//! for with a `request`, and `interactive` those that the user types in a [`Console`].
//! `verdict` ends the run.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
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

/// How long a step whose time is up waits for requests that are under way.
const PENDING_REQUESTS_TIMEOUT: Duration = Duration::from_secs(10);

/// A scenario and the cluster that it runs on.
pub struct Engine<'a> {
    scenario: &'a Scenario,
    backend: &'a dyn ClusterBackend,
    monitor: &'a Monitor,
    recorder: &'a Recorder,
    cancel: &'a CancellationToken,
    /// Stops the check or the command that is under way. `cancel` cancels it too.
    stop: RefCell<CancellationToken>,
    console: Option<&'a dyn Console>,
    /// Whether a person takes the steps. A violated invariant does not stop them.
    is_interactive: Cell<bool>,
    /// Whether the invariants are no longer watched.
    is_closed: Cell<bool>,
    /// How many steps have been recorded.
    planned: Cell<usize>,
    /// The seed of random choices.
    seed: u64,
    invariants: Vec<WatchedInvariant<'a>>,
    /// When the first step began.
    steps_began: Cell<Option<Moment>>,
    /// Once a step has failed: whether its scenario has announced that.
    step_failed_as_known: OnceCell<bool>,
    /// For each step that has injected a fault into chosen machines, the step that has chosen them.
    selecting_steps: RefCell<BTreeMap<usize, usize>>,
    /// What tests could not try on this cluster.
    untried: RefCell<BTreeSet<String>>,
    /// The targets that a search has found, such as `node-of role=primary`.
    found_targets: RefCell<BTreeSet<String>>,
    /// The index of the master at which `next-master` goes on.
    turn: Cell<usize>,
    /// Shared by each `hold` whose check has not been true yet.
    settling: RwLock<()>,
}

/// How reports name a step.
#[derive(Debug, Clone)]
struct StepLabel {
    /// Its index, from 0.
    index: usize,
    /// Its line, from 1, or [`NO_LINE`].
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

/// Records the steps and the invariants of a scenario, so that reports also list those that were
/// not reached.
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
        let of = ScenarioPart::Invariant(index);
        record_known_failure(of, always.known_failure.as_deref(), recorder);
    }
}

fn record_known_failure(of: ScenarioPart, link: Option<&str>, recorder: &Recorder) {
    if let Some(link) = link.map(str::to_owned) {
        recorder.record(EventKind::KnownFailure { of, link });
    }
}

/// The event that announces the work on these machines.
fn injection_began(verb: &FaultAction, on: &[MachineName]) -> EventKind {
    let names_if = |is_hit: bool| {
        on.iter()
            .filter(|_| is_hit)
            .map(ToString::to_string)
            .collect()
    };
    EventKind::InjectionBegan {
        machines: names_if(!verb.hits_only_pods() && !verb.reverts()),
        pods_on: names_if(verb.hits_only_pods() && verb.lasts()),
        halts: verb.halts() || verb.powers_off(),
    }
}

impl<'a> Engine<'a> {
    /// An engine that has not taken a step yet.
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
            planned: Cell::new(scenario.planned_steps().len()),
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
            turn: Cell::default(),
            settling: RwLock::default(),
        }
    }

    /// Gives it the console for a scenario whose steps may come from there.
    #[must_use]
    pub fn with_console(self, console: Option<&'a dyn Console>) -> Self {
        Self { console, ..self }
    }

    /// Waits until the cluster is healthy, before the first step.
    pub async fn check_health(&self) -> Result<()> {
        self.monitor
            .follow(health::check(self, Phase::BringUp))
            .await
    }

    /// Runs the steps, repeats the health check, and judges the invariants.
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
            let checked = checks.iter().flat_map(|check| check.spec().apps);
            self.await_requests(self.scenario.apps_with_thresholds().chain(checked), true)
                .await?;
            self.await_start_up().await
        };
        let watched = async {
            // A command of the user's goes on after a violation, but the log must say when it happened.
            let noting = self.monitor.find(|history| {
                self.note_breaches(history);
                None
            });
            let ended = tokio::select! {
                biased;
                ended = work => ended,
                never = noting => never,
            };
            self.close(ended).await
        };
        let evaluated = async {
            let closing = Box::pin(self.test_during(&checks, watched)).await;
            if self.has_unexpected_failure(&closing.ended) {
                self.open_console_on_failure(&closing.ended).await;
            }
            let verdict = self.evaluate(closing).await;
            // Some failures, such as lost writes, show only now.
            if !self.scenario.has_known_failure() {
                self.open_console_on_failure(&verdict).await;
            }
            verdict
        };
        self.monitor.follow(evaluated).await
    }

    /// Opens the console if the run has failed and the user has asked for that, but only once.
    async fn open_console_on_failure(&self, ended: &Result<()>) {
        if let (Some(console), Err(failure)) = (self.console, ended)
            && !self.is_interactive.get()
            && !self.cancel.is_cancelled()
        {
            console.after_failure(Controls::open(self), failure).await;
        }
    }

    /// Starts the clients of invariants, and those whose connection must be open before a fault.
    /// Others wait for their step: if one looks up a Service before it exists, the cluster's DNS
    /// caches the negative answer for 30 s.
    fn start_clients(&self, invariants: &[&Check]) -> Result<()> {
        let always = invariants.iter().flat_map(|check| check.spec().apps);
        let reused = self.scenario.apps().into_iter().filter(|it| it.is_reused());
        always
            .chain(reused)
            .try_for_each(|app| self.backend.use_app(app))
    }

    /// Takes the steps of a scenario file, or those that are typed instead.
    pub async fn take_all(&self) -> Result<()> {
        if let (Some(console), StepSource::Console) = (self.console, self.scenario.steps_from) {
            return console.instead_of_steps(Controls::open(self)).await;
        }
        for (index, step) in self.scenario.planned_steps().iter().enumerate() {
            let heading = StepLabel {
                index,
                line: step.line(),
                title: step.to_string(),
                is_known_to_fail: step.known_failure.is_some(),
            };
            self.as_step(&heading, async |span| self.step(index, step, span).await)
                .await?;
        }
        Ok(())
    }

    /// Records a step that has arrived during the run.
    fn plan_step(
        &self,
        title: String,
        line: u32,
        expects: Option<String>,
        known_failure: Option<&str>,
    ) -> StepLabel {
        let index = self.planned.replace(self.planned.get() + 1);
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

    /// Does some work as a step of the run: it has a span, and its failure names it.
    async fn as_step<T>(
        &self,
        heading: &StepLabel,
        work: impl AsyncFnOnce(&Span) -> Result<T>,
    ) -> Result<T> {
        let title = heading.title.clone();
        let span = self
            .recorder
            .span_about(Phase::Scenario, title, SpanOf::Step(heading.index));
        let ended = end(&span, work(&span).await);
        if let Err(Failure::Failed(_)) = ended {
            self.step_failed_as_known
                .get_or_init(|| heading.is_known_to_fail);
        }
        ended.map_err(|failure| {
            failure
                .with(ScenarioPart::Step(heading.index))
                .map(|reason| format!("{heading}: {reason}"))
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
            "the cluster was not checked after the last step, because these faults are still active: {active}"
        ));
        Ok(())
    }

    /// Returns the machines of the step's fault, if it is one.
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
        self.no_breach(&self.monitor.history())?;
        self.end_turn();
        Ok(machines)
    }

    /// Waits until a check is true.
    async fn expect(&self, check: &Check, within: Duration, span: &Span) -> Result<()> {
        let tracked = self.track_check(check, CheckTracker::once_true);
        self.test_during(&[check], self.await_true(check, &tracked, within, span))
            .await
    }

    /// Fails unless a check is true from its first answer on, for some time.
    async fn hold(&self, step: usize, check: &Check, time: Duration, span: &Span) -> Result<()> {
        let tracked = self.track_check(check, CheckTracker::at_once);
        let held = async {
            let settling = self.settling.read().await;
            span.progress("waiting for the first evidence");
            self.await_answer(check, &[&tracked]).await?;
            span.progress("true so far");
            drop(settling);
            self.wait(time, |_| self.check_breach(check, &tracked))
                .await?
                .map_or(Ok(()), Err)?;
            // Nobody may have looked for a while, so new evidence must confirm it.
            let confirmation = self.track_check(check, CheckTracker::at_once);
            let CheckSpec { apps, uses_api, .. } = check.spec();
            self.await_requests(apps, uses_api).await?;
            self.await_answer(check, &[&tracked, &confirmation]).await
        };
        let held = self.test_during(&[check], held).await;
        let duration = tracked.borrow().unobserved;
        if !duration.is_zero() {
            self.recorder
                .record(EventKind::Unobserved { step, duration });
        }
        held
    }

    /// Waits for the requests that these clients have sent so far. `with_api` adds the usual clients of the
    /// API. A request that hangs is recorded only when its time is up.
    async fn await_requests<'b>(
        &self,
        apps: impl IntoIterator<Item = &'b App>,
        with_api: bool,
    ) -> Result<()> {
        let mut clients = Vec::from_iter(apps.into_iter().cloned());
        if with_api {
            let balancers = self.scenario.cluster.balancers();
            clients.extend(balancers.map(|it| App::ApiFromWorker(it.name.clone())));
            clients.push(App::API);
        }
        tokio::select! {
            biased;
            failure = self.aborted() => Err(failure),
            () = self.backend.await_requests(&clients) => Ok(()),
        }
    }

    /// Waits until all trackers of a check have seen it true. Fails if one is breached.
    async fn await_answer(&self, check: &Check, all: &[&Tracked]) -> Result<()> {
        let answered = self.wait(2 * self.tolerance(check), |_| {
            match all.iter().find_map(|it| self.check_breach(check, it)) {
                Some(failure) => Some(Err(failure)),
                None => all
                    .iter()
                    .all(|it| it.borrow().first_true.is_some())
                    .then_some(Ok(())),
            }
        });
        answered
            .await?
            .unwrap_or_else(|| Err(self.unmet(check, &all[all.len() - 1].borrow())))
    }

    /// Waits until the check of every `hold` that is under way has been true. It would not notice a
    /// short fault before that.
    async fn await_holds(&self) {
        drop(self.settling.write().await);
    }

    /// Tracks a check, by what the observers see from now on.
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

    /// For how long a check that must hold may be without evidence.
    fn tolerance(&self, check: &Check) -> Duration {
        let for_writes = match check.spec().awaits_writes {
            true => PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout(),
            false => Duration::ZERO,
        };
        TOLERANCE.max(for_writes) * slowness()
    }

    /// Waits until a check has been true. The span reports what is still missing.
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
        let seen = self.wait(within, is_true).await?;
        if seen.is_some_and(|at| at <= deadline) {
            return Ok(());
        }
        self.require_no_stall(deadline, within)?;
        if seen.is_some() {
            return Ok(());
        }
        // Requests that hang are still under way. If they fail, the cluster was too slow, not the
        // time too short.
        let unmet = self.unmet(check, &tracked.borrow());
        let is_early = || {
            matches!(
                tracked.borrow().latest,
                Evaluation::Unknown(Unknown {
                    obstacle: Obstacle::TooEarly,
                    ..
                })
            )
        };
        let patience = PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout();
        self.wait(patience * slowness(), |_| (!is_early()).then_some(()))
            .await?;
        let tracker = tracked.borrow();
        Err(if tracker.first_true.is_some() {
            unmet
        } else {
            self.unmet(check, &tracker)
        })
    }

    /// Fails if Quorate did not run when a time limit ended, or for a quarter of it.
    fn require_no_stall(&self, deadline: Moment, within: Duration) -> Result<()> {
        let history = self.monitor.history();
        let stalled = history.stalled(deadline - within, deadline);
        if history.has_stalled(deadline, deadline) || stalled > within / 4 {
            return Err(run_error(
                "the host did not let Quorate run for a part of this time",
            ));
        }
        Ok(())
    }

    /// The failure of a check that was not seen to be true in time.
    fn unmet(&self, check: &Check, tracker: &CheckTracker) -> Failure {
        let since = self.monitor.evaluated().clock.show(tracker.latest_since);
        match &tracker.latest {
            Evaluation::Unknown(unknown) if unknown.obstacle == Obstacle::TooEarly => {
                let needed = PENDING_REQUESTS_TIMEOUT + self.scenario.next_write_timeout();
                let fix = format!(
                    "give this check at least {}",
                    format_duration(needed.max(TOLERANCE))
                );
                Failure::Error(format!(
                    "the time was too short to tell: {}; {fix}",
                    unknown.reason
                ))
            }
            Evaluation::Unknown(unknown) => unobserved("nobody could tell", unknown.clone()),
            Evaluation::False(mismatch) => failed(
                mismatch.symptom.clone(),
                format!("{} (since {since})", mismatch.reason),
            ),
            Evaluation::True => failed(
                check.symptom(),
                format!("it became true too late, at {since}"),
            ),
        }
        .with(check.symptom())
    }

    /// The failure of a check that must stay true, if it has not.
    fn check_breach(&self, check: &Check, tracked: &Tracked) -> Option<Failure> {
        let tracker = tracked.borrow();
        let failure = match tracker.breach.clone()? {
            Breach::False(violation) => failed(violation.symptom, violation.message),
            Breach::Unobserved(unknown) => unobserved(
                &format!(
                    "nobody could tell for {}",
                    format_duration(tracker.tolerance)
                ),
                unknown,
            ),
        };
        Some(failure.with(check.symptom()))
    }

    /// Waits until `find` finds something, or the time is up. Fails if an invariant is breached or
    /// the run is interrupted.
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

    /// Waits until the run is interrupted, or an invariant is breached.
    async fn aborted(&self) -> Failure {
        let stop = self.stop.borrow().clone();
        tokio::select! {
            biased;
            () = stop.cancelled() => Failure::Interrupted,
            failure = self.breach() => failure,
        }
    }

    /// Waits until an invariant is breached.
    async fn breach(&self) -> Failure {
        self.monitor
            .find(|history| self.no_breach(history).err())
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
                    Some(choice) => self.faults_of_other_selections(choice, &on),
                    None => Vec::new(),
                };
                self.expect_repaired(&on, &spared).await
            }
            None => Ok(()),
        }
    }

    /// Runs the procedure of a step. A violated invariant stops an upgrade, but not a command of
    /// the user's: that could leave their cluster half changed.
    async fn run_procedure(
        &self,
        step: usize,
        procedure: &Procedure,
        on: Option<&[MachineName]>,
    ) -> Result<()> {
        let stop = self.stop.borrow().child_token();
        let mut work = pin!(self.backend.run(step, procedure, on, &stop));
        let ended = tokio::select! {
            ended = &mut work => ended,
            _ = self.breach(), if procedure.upgrade.is_some() => {
                stop.cancel();
                work.await
            }
        };
        self.no_breach(&self.monitor.history()).and(ended)
    }

    /// Fails if machines still had a fault that is not `spared`. They have no such fault afterwards.
    async fn expect_repaired(&self, on: &[MachineName], spared: &[FaultAction]) -> Result<()> {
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
                format!("not repaired: {}", reverted.join(", ")),
            ));
        }
        if !missed.is_empty() {
            return Err(Failure::Error(missed.join("; ")));
        }
        Ok(())
    }

    /// Injects or reverts a fault, and returns the machines.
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
                Some(from) => self.sides(step, target, from, span).await?,
                None => self.machines(step, target, span).await?,
            };
            if let Some(choice) = self.selecting_step(step, fault) {
                self.selecting_steps.borrow_mut().insert(step, choice);
            }
            // Choosing takes time, and no fault may follow a failure.
            if !verb.reverts() {
                self.no_breach(&self.monitor.history())?;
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

// The console's tests include the fake cluster too, so it refers to this crate by name.
#[cfg(test)]
extern crate self as quorate_engine;
#[cfg(test)]
mod tests;
