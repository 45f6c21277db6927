//! Watches the invariants from the first step on, and judges them at the end.

use std::time::Duration;

use futures::future::join_all;

use super::Engine;
use super::failure::{Failure, Result, end, unseen};
use super::monitor::Tracked;
use super::tracker::{Breach, Tracker};
use crate::check::{Doubt, Invariant, Judgement, TOLERANCE, Violation};
use crate::event::{CHECK_INVARIANTS, Phase, What};
use crate::history::History;
use crate::model::App;
use crate::process::slowness;
use crate::record::Span;
use crate::scenario::{Action, Step, format_duration};

/// How long the first step waits for an application that a later step may bring up.
const GLANCE: Duration = Duration::from_secs(5);
/// How long the end of a run waits for more requests. The slowest client sends enough of them in 40
/// s.
const SAMPLING: Duration = Duration::from_secs(60);
/// How long the end of a run tries to read back all writes to the API.
const AUDIT: Duration = Duration::from_secs(45);
/// The same for an application. It must become whole first, and an old primary may take minutes to
/// step down.
const AUDIT_APPLICATION: Duration = Duration::from_secs(300);
/// The pause between two attempts at that.
const PAUSE: Duration = Duration::from_millis(500);

impl Engine<'_> {
    /// Begins to watch the invariants, and waits for the first evidence of each.
    pub(super) async fn watch_invariants(&self) -> Result<()> {
        if self.scenario.always.is_empty() {
            return Ok(());
        }
        let span = self.recorder.span(Phase::BringUp, "wait for the observers");
        let since = self.recorder.now();
        let track = |invariant: Invariant| {
            // A known failure that is there before the first step has not been reproduced.
            let may_be_missing = invariant.check().is_none()
                || self.may_come_later(&invariant)
                || self.is_known_to_fail(&invariant);
            let tracker = if may_be_missing {
                Tracker::once_true
            } else {
                Tracker::at_once
            };
            self.monitor.track(tracker(invariant, since))
        };
        self.invariants
            .replace(self.scenario.invariants().into_iter().map(track).collect());
        self.world.refresh();
        let seen = async {
            self.await_first_evidence(TOLERANCE, |invariant| !self.may_come_later(invariant))
                .await?;
            match self.await_first_evidence(GLANCE, |_| true).await {
                Err(Failure::Broken(_)) => self.no_breach(),
                other => other,
            }
        };
        end(&span, seen.await)?;
        // Reports count requests from the first step on, and must agree with the verdict.
        for tracked in self
            .invariants
            .borrow()
            .iter()
            .filter(|it| it.borrow().subject.check().is_none())
        {
            tracked.borrow_mut().since = self.recorder.now();
        }
        Ok(())
    }

    /// Whether an invariant is about an application that a `run` step or a Rust test may bring up. It is watched
    /// from its first answer.
    fn may_come_later(&self, invariant: &Invariant) -> bool {
        let is_application = match (invariant.check(), invariant.app()) {
            (Some(check), _) => {
                let spec = check.spec();
                let is_missing = |(kind, name)| !self.scenario.has_object(kind, name);
                spec.may_come_later || spec.workload.is_some_and(is_missing)
            }
            (None, app) => app.is_some_and(|app| {
                !matches!(
                    app,
                    App::ReusedConnection
                        | App::ApiFromPod(_)
                        | App::ApiFromWorker(_)
                        | App::Client(..)
                )
            }),
        };
        let is_command =
            |step: &Step| matches!(step.action, Action::Run(_)) && step.upgrade().is_none();
        is_application
            && (self.scenario.test.is_some() || self.scenario.steps.iter().any(is_command))
    }

    /// Waits until every application has answered. A fault that came earlier would go unnoticed.
    pub(super) async fn await_applications(&self) -> Result<()> {
        self.await_first_evidence(TOLERANCE, |_| true).await
    }

    /// Waits until these invariants have been seen to hold. Otherwise the scenario cannot test
    /// them, and the run is broken.
    async fn await_first_evidence(
        &self,
        limit: Duration,
        is_meant: impl Fn(&Invariant) -> bool,
    ) -> Result<()> {
        let topology = &self.scenario.topology;
        let lacking = |history: &History| {
            let is_lacking = |tracked: &&Tracked| {
                let Tracker {
                    subject,
                    first_true,
                    ..
                } = &*tracked.borrow();
                first_true.is_none()
                    && is_meant(subject)
                    && !subject
                        .check()
                        .is_some_and(|it| it.awaits_choice(topology, history))
            };
            self.invariants.borrow().iter().find(is_lacking).cloned()
        };
        self.wait(limit * slowness(), |history| {
            lacking(history).is_none().then_some(())
        })
        .await?;
        let Some(tracked) = lacking(&self.monitor.history()) else {
            return Ok(());
        };
        let tracker = tracked.borrow();
        let (Judgement::False(reason) | Judgement::Unknown(Doubt { reason, .. })) = &tracker.latest
        else {
            return Ok(());
        };
        Err(Failure::Broken(format!(
            "cannot watch `{}`: {reason}",
            tracker.subject
        )))
    }

    /// Fails if an invariant has been breached.
    pub(super) fn no_breach(&self) -> Result<()> {
        let invariants = self.invariants.borrow();
        let breached = invariants
            .iter()
            .find_map(|tracked| Some((tracked.borrow().breach.clone()?, tracked.borrow())));
        let Some((breach, tracker)) = breached else {
            return Ok(());
        };
        let invariant = &tracker.subject;
        Err(match breach {
            Breach::False(Violation { message, began }) if invariant.check().is_some() => self
                .violate(
                    invariant,
                    Violation {
                        message: format!("expected {invariant} at all times, but {message}"),
                        began,
                    },
                ),
            Breach::False(violation) => self.violate(invariant, violation),
            Breach::Unseen(doubt) => {
                let limit = format_duration(TOLERANCE * slowness());
                self.unproven(
                    invariant,
                    &format!(
                        "expected {invariant} at all times, but nobody could tell for {limit}"
                    ),
                    doubt,
                )
            }
        })
    }

    /// Records the violation of an invariant, unless the run has one already, and returns it as a
    /// failure.
    fn violate(&self, invariant: &Invariant, Violation { message, began }: Violation) -> Failure {
        let message = self.violation.get_or_init(|| {
            self.recorder.record(What::Violation {
                invariant: invariant.to_string(),
                message: message.clone(),
                since: began,
            });
            message
        });
        Failure::Violated(message.clone())
    }

    /// The failure for an invariant without evidence. It counts as violated if the cluster is why,
    /// unless that would pass for its known failure.
    fn unproven(&self, invariant: &Invariant, problem: &str, doubt: Doubt) -> Failure {
        let began = doubt.since;
        match unseen(problem, doubt) {
            Failure::Failed(message) if !self.is_known_to_fail(invariant) => {
                self.violate(invariant, Violation { message, began })
            }
            other => other,
        }
    }

    fn is_known_to_fail(&self, invariant: &Invariant) -> bool {
        let mut always = self.scenario.always.iter();
        always.any(|it| it.invariant == *invariant && it.known_failure.is_some())
    }

    /// Waits for the evidence that the invariants still need, and judges them over the whole run.
    pub(super) async fn check_invariants(&self) -> Result<()> {
        let span = self.recorder.span(Phase::Scenario, CHECK_INVARIANTS);
        let judge = async {
            self.await_applications().await?;
            self.confirm_checks().await?;
            self.await_requests(&span).await?;
            let stopped = self.recorder.now();
            self.world.stop_writing().await?;
            let applications = self
                .scenario
                .clients
                .iter()
                .map(|it| Some(it.name.as_str()));
            let each = [None].into_iter().chain(applications);
            let audits = join_all(each.map(async |of| (of, self.audit(of, &span).await))).await;
            self.judge_limits(stopped, &audits)
        };
        end(
            &span,
            self.cancel
                .run_until_cancelled(judge)
                .await
                .unwrap_or(Err(Failure::Interrupted)),
        )
    }

    /// Waits until new evidence shows that all checks are still true.
    async fn confirm_checks(&self) -> Result<()> {
        let since = self.recorder.now();
        let checks = self
            .scenario
            .invariants()
            .into_iter()
            .filter(|invariant| invariant.check().is_some());
        let confirmations: Vec<Tracked> = checks
            .map(|check| self.monitor.track(Tracker::at_once(check, since)))
            .collect();
        self.invariants
            .borrow_mut()
            .extend(confirmations.iter().cloned());
        self.world.refresh();
        let unconfirmed = || {
            confirmations
                .iter()
                .find(|tracked| tracked.borrow().first_true.is_none())
        };
        self.wait(2 * TOLERANCE * slowness(), |_| {
            unconfirmed().is_none().then_some(())
        })
        .await?;
        match unconfirmed().map(|tracked| tracked.borrow()).as_deref() {
            Some(Tracker {
                subject,
                latest: Judgement::Unknown(doubt),
                ..
            }) => Err(self.unjudged(subject, doubt.clone())),
            _ => Ok(()),
        }
    }

    /// The limits, each with the time from which it applies.
    fn limits(&self) -> Vec<(Invariant, f64)> {
        let invariants = self.invariants.borrow();
        let limits = invariants
            .iter()
            .map(|tracked| tracked.borrow())
            .filter(|it| it.subject.check().is_none());
        limits
            .map(|tracker| (tracker.subject.clone(), tracker.since))
            .collect()
    }

    /// Waits until the limits have enough requests, and until an outage that is under way has ended
    /// or is too long.
    async fn await_requests(&self, span: &Span) -> Result<()> {
        let ended = self.recorder.now();
        for (limit, since) in self.limits() {
            let longest = if let Invariant::OutageBelow(_, bound) = limit {
                bound
            } else {
                Duration::ZERO
            };
            let mut reported = false;
            let enough = |history: &History| {
                let lacking = limit.has_enough_requests(history, since, ended).err();
                if let Some(doubt) = lacking
                    .as_ref()
                    .filter(|_| !reported && history.now > ended + 1.0)
                {
                    span.progress(format!("waiting for `{limit}`: {}", doubt.reason));
                    reported = true;
                }
                lacking.is_none().then_some(())
            };
            if self
                .wait(longest + SAMPLING * slowness(), enough)
                .await?
                .is_none()
            {
                let lacking = limit.has_enough_requests(&self.monitor.history(), since, ended);
                lacking.map_err(|doubt| self.unjudged(&limit, doubt))?;
            }
        }
        Ok(())
    }

    /// Reads back all writes to an application, or to the API. Tries again for a while if an
    /// invariant needs that.
    async fn audit(&self, of: Option<&str>, span: &Span) -> Result<(), Doubt> {
        let mut all = self.scenario.always.iter();
        let is_needed = all.any(|always| always.invariant.needs_audit(of));
        let limit = if of.is_some() {
            AUDIT_APPLICATION
        } else {
            AUDIT
        };
        let end = self.recorder.now() + (limit * slowness()).as_secs_f64();
        loop {
            match self.world.audit(of).await {
                Err(doubt) if is_needed && self.recorder.now() < end => span.progress(doubt.reason),
                audited => return audited,
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Judges the limits over the whole run. What was seen to be wrong comes before what nobody
    /// could see.
    fn judge_limits(
        &self,
        stopped: f64,
        audits: &[(Option<&str>, Result<(), Doubt>)],
    ) -> Result<()> {
        let history = self.monitor.history();
        self.no_breach()?;
        // A known failure must not hide what is wrong with the others.
        let (known, others): (Vec<_>, Vec<_>) = self
            .limits()
            .into_iter()
            .partition(|(limit, _)| self.is_known_to_fail(limit));
        for limits in [others, known] {
            for (limit, since) in &limits {
                if let Some(violation) = limit.violation(&history, *since) {
                    return Err(self.violate(limit, violation));
                }
            }
            for (limit, since) in &limits {
                let audit = audits.iter().find(|(of, _)| limit.needs_audit(*of));
                let audited = audit.map_or(Ok(()), |(_, audited)| audited.clone());
                let observed = audited.and_then(|()| limit.was_observed(&history, *since, stopped));
                observed.map_err(|doubt| self.unjudged(limit, doubt))?;
            }
        }
        Ok(())
    }

    fn unjudged(&self, invariant: &Invariant, doubt: Doubt) -> Failure {
        self.unproven(invariant, &format!("cannot judge `{invariant}`"), doubt)
    }
}
