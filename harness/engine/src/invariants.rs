//! Watches the invariants while the steps run. `verdict` judges them afterwards.

use std::cell::{Cell, OnceCell, RefCell};
use std::time::Duration;

use quorate_model::event::{EventKind, Phase, Window};
use quorate_model::history::History;
use quorate_model::slowness::slowness;
use quorate_model::text::format_duration;
use quorate_model::{
    Evaluation, Mismatch, Moment, Obstacle, ScenarioPart, Symptom, SymptomKind, Unknown,
};
use quorate_steps::check::{Always, TOLERANCE, Threshold, Violation};

use crate::Engine;
use crate::failure::{Failure, Result, end};
use crate::monitor::Tracked;
use crate::tracker::{Breach, CheckTracker};

/// An invariant under watch.
pub(super) struct WatchedInvariant<'a> {
    /// Its position in `always`, from 0.
    index: usize,
    pub(super) always: &'a Always,
    /// For a check: its tracker, and after the steps another one, which takes only new evidence.
    pub(super) trackers: RefCell<Vec<Tracked>>,
    /// For a limit: up to when it was not violated.
    checked: Cell<Moment>,
    /// The first time that it did not hold.
    pub(super) breach: OnceCell<Breach>,
}

impl<'a> WatchedInvariant<'a> {
    pub(super) fn new((index, always): (usize, &'a Always)) -> Self {
        Self {
            index,
            always,
            trackers: RefCell::default(),
            checked: Cell::default(),
            breach: OnceCell::new(),
        }
    }

    /// Whether it has been violated as its scenario has announced.
    pub(super) fn shows_known_failure(&self) -> bool {
        self.always.known_failure.is_some() && matches!(self.breach.get(), Some(Breach::False(_)))
    }

    /// The breach of its check, if it is a check and has one.
    fn breach_of_check(&self) -> Option<Breach> {
        let (breach, tolerance) = self
            .trackers
            .borrow()
            .iter()
            .find_map(|it| Some((it.borrow().breach.clone()?, it.borrow().tolerance)))?;
        Some(match breach {
            Breach::False(violation) => Breach::False(Violation {
                message: format!(
                    "expected {} at all times, but {}",
                    self.always.invariant, violation.message
                ),
                ..violation
            }),
            Breach::Unobserved(unknown) => {
                let time = format_duration(tolerance);
                let reason = format!("nobody could tell for {time}: {}", unknown.reason);
                Breach::Unobserved(Unknown { reason, ..unknown })
            }
        })
    }

    /// The failure of a run that has violated the invariant. `details` add to its declared symptom.
    pub(super) fn violated(&self, reason: String, details: impl Into<Symptom>) -> Failure {
        let symptom = self.always.invariant.symptom().with(details);
        Failure::Violated(
            Mismatch::new(reason)
                .with(symptom)
                .with(ScenarioPart::Invariant(self.index)),
        )
    }

    /// The failure of a run in which nobody could judge it.
    pub(super) fn inconclusive(&self, unknown: &Unknown) -> Failure {
        let reason = format!("cannot evaluate `{}`: {}", self.always, unknown.reason);
        match unknown.obstacle {
            Obstacle::Cluster => self.violated(reason, SymptomKind::Unobservable),
            Obstacle::TooEarly | Obstacle::Quorate => Failure::Error(reason),
        }
    }

    /// The failure that its breach gives to the step under way. A violation has no details here,
    /// because its number is still growing.
    pub(super) fn failure(&self) -> Option<Failure> {
        Some(match self.breach.get()? {
            Breach::False(violation) => self.violated(
                format!("`{}` was violated", self.always),
                violation.symptom.clone(),
            ),
            Breach::Unobserved(unknown) => self.inconclusive(unknown),
        })
    }
}

impl Engine<'_> {
    /// Begins to watch the invariants, and waits for the first evidence of each.
    pub(super) async fn watch_invariants(&self) -> Result<()> {
        if self.invariants.is_empty() {
            return Ok(());
        }
        let span = self.recorder.span(Phase::BringUp, "wait for the observers");
        for WatchedInvariant {
            always, trackers, ..
        } in &self.invariants
        {
            // A known failure that is there before the first step has not been reproduced.
            let tracker = if always.starts_up() || always.known_failure.is_some() {
                CheckTracker::once_true
            } else {
                CheckTracker::at_once
            };
            trackers.replace(Vec::from_iter(
                always
                    .invariant
                    .check()
                    .map(|it| self.track_check(it, tracker)),
            ));
        }
        self.backend.refresh();
        let seen = async {
            // An application that may start later counts at once if it works already.
            self.wait(TOLERANCE * slowness(), |history| {
                let mut all = self.invariants.iter();
                all.all(|it| match self.all_clients_succeeded(it, history) {
                    Evaluation::True => true,
                    Evaluation::False(_) => it.always.starts_up(),
                    Evaluation::Unknown(_) => false,
                })
                .then_some(())
            })
            .await?;
            self.await_first_success(Duration::ZERO, |it| !it.starts_up())
                .await
        };
        end(&span, seen.await)
    }

    /// Waits until every start-up is over. A fault that came earlier would go unnoticed.
    pub(super) async fn await_start_up(&self) -> Result<()> {
        self.await_first_success(TOLERANCE * slowness(), Always::starts_up)
            .await
    }

    /// Waits until these invariants have been seen to hold. Otherwise the scenario cannot test
    /// them, and the run is broken.
    async fn await_first_success(
        &self,
        limit: Duration,
        is_meant: fn(&Always) -> bool,
    ) -> Result<()> {
        let mut lack = None;
        self.wait(limit, |history| {
            let mut meant = self.invariants.iter().filter(|it| is_meant(it.always));
            lack = meant.find_map(|watched| {
                let worked = self.all_clients_succeeded(watched, history);
                Some(format!(
                    "cannot watch `{}`: {}",
                    watched.always,
                    worked.reason()?
                ))
            });
            lack.is_none().then_some(())
        })
        .await?;
        lack.map_or(Ok(()), |lack| Err(Failure::Error(lack)))
    }

    fn all_clients_succeeded(
        &self,
        watched: &WatchedInvariant<'_>,
        history: &History,
    ) -> Evaluation {
        let Some(check) = watched.always.invariant.check() else {
            return self
                .threshold(watched, history, self.window_so_far(history))
                .all_clients_succeeded();
        };
        let trackers = watched.trackers.borrow();
        let tracker = trackers[0].borrow();
        if tracker.first_true.is_some() || check.awaits_selection(&self.scenario.cluster, history) {
            return Evaluation::True;
        }
        tracker.latest.clone()
    }

    /// The time from the first step until now.
    pub(super) fn window_so_far(&self, history: &History) -> Window {
        Window {
            from: self.steps_began.get().unwrap_or(history.now),
            steps_ended: history.now,
            to: history.now,
        }
    }

    pub(super) fn threshold<'a>(
        &'a self,
        watched: &WatchedInvariant<'a>,
        history: &'a History,
        window: Window,
    ) -> Threshold<'a> {
        Threshold {
            always: watched.always,
            cluster: &self.scenario.cluster,
            history,
            window,
        }
    }

    /// Fails if the breach of an invariant ends the steps. A known failure does that only on a
    /// cluster of the user's, which must not get worse.
    pub(super) fn no_breach(&self, history: &History) -> Result<()> {
        if self.is_interactive.get() {
            return Ok(());
        }
        self.note_breaches(history);
        let is_existing = !self.scenario.cluster.disposable;
        let mut fatal = self
            .invariants
            .iter()
            .filter(|it| is_existing || !it.shows_known_failure());
        fatal
            .find_map(WatchedInvariant::failure)
            .map_or(Ok(()), Err)
    }

    /// Looks for new breaches, and records the violations among them.
    pub(super) fn note_breaches(&self, history: &History) {
        for watched in self
            .invariants
            .iter()
            .filter(|it| it.breach.get().is_none())
        {
            if let Some(breach) = watched
                .breach_of_check()
                .or_else(|| self.breach_of_threshold(watched, history))
            {
                self.note_breach(watched, breach);
            }
        }
    }

    pub(super) fn note_breach(&self, watched: &WatchedInvariant<'_>, breach: Breach) {
        watched.breach.get_or_init(|| {
            if let Breach::False(violation) = &breach {
                self.recorder.record(EventKind::Violation {
                    index: watched.index,
                    invariant: watched.always.to_string(),
                    message: violation.message.clone(),
                    since: violation.began,
                });
            }
            breach
        });
    }

    fn breach_of_threshold(
        &self,
        watched: &WatchedInvariant<'_>,
        history: &History,
    ) -> Option<Breach> {
        // A fault is recorded when it is verified. Until then, nobody knows what is left out.
        if self.steps_began.get().is_none() || history.injection.is_some() {
            return None;
        }
        let limit = self.threshold(watched, history, self.window_so_far(history));
        // More requests may end at the very same time.
        let checked = watched.checked.replace(history.now.just_before());
        limit.violation_since(checked).map(Breach::False)
    }
}
