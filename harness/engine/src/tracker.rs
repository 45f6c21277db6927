//! Follows one check through time. `expect`, `hold` and `always` differ only in what they wait for.

use std::time::Duration;

use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, Moment, Obstacle, Unknown};
use quorate_steps::check;
use quorate_steps::check::{Check, Violation};

/// What has been seen of a check.
#[derive(Debug, Clone)]
pub(super) struct CheckTracker {
    check: Check,
    /// Only what was seen from then on counts.
    pub(super) since: Moment,
    /// The latest answer.
    pub(super) latest: Evaluation,
    /// Since when that has been the answer.
    pub(super) latest_since: Moment,
    /// When it was first seen to be true.
    pub(super) first_true: Option<Moment>,
    /// Whether it must hold from the start. Otherwise it must hold once it has been true.
    applies_at_once: bool,
    /// Until then, it did not have to hold.
    applies_since: Moment,
    /// For how long it may be without evidence.
    pub(super) tolerance: Duration,
    /// When there was last evidence, or no need for any.
    last_evidence: Moment,
    /// The longest time without evidence since it was first true.
    pub(super) unobserved: Duration,
    /// The first time that it did not hold.
    pub(super) breach: Option<Breach>,
}

/// Why something that must hold does not.
#[derive(Debug, Clone)]
pub(super) enum Breach {
    /// It was seen to be false.
    False(Violation),
    /// Nobody could look for too long.
    Unobserved(Unknown),
}

impl CheckTracker {
    /// Follows a check that must hold from `since` on.
    pub(super) fn at_once(check: Check, since: Moment, tolerance: Duration) -> Self {
        Self {
            applies_at_once: true,
            ..Self::once_true(check, since, tolerance)
        }
    }

    /// Follows a check that must hold once it has been true.
    pub(super) fn once_true(check: Check, since: Moment, tolerance: Duration) -> Self {
        Self {
            check,
            since,
            latest: Evaluation::unknown(Obstacle::TooEarly, "nobody has looked yet"),
            latest_since: since,
            first_true: None,
            applies_at_once: false,
            applies_since: since,
            tolerance,
            last_evidence: since,
            unobserved: Duration::ZERO,
            breach: None,
        }
    }

    /// Judges it again, unless it has been breached.
    pub(super) fn update(&mut self, cluster: &Cluster, history: &History) {
        if self.breach.is_some() {
            return;
        }
        let now = history.now;
        self.note(
            check::evaluate(&self.check, cluster, history, self.since),
            now,
        );
        let applies = (self.applies_at_once || self.first_true.is_some())
            && !self.check.awaits_selection(cluster, history);
        if !applies {
            self.applies_since = now;
        }
        match &self.latest {
            Evaluation::False(mismatch) if applies => {
                let began = Some(now);
                self.breach = Some(Breach::False(Violation {
                    message: mismatch.reason.clone(),
                    symptom: mismatch.symptom.clone(),
                    began,
                }));
            }
            Evaluation::Unknown(unknown) if applies => {
                // An answer counts for a while, so its evidence may be older than the last `True`.
                self.last_evidence = unknown
                    .since
                    .unwrap_or(self.last_evidence)
                    .max(self.applies_since);
                let unobserved = now - self.last_evidence;
                if self.first_true.is_some() {
                    self.unobserved = self.unobserved.max(unobserved);
                }
                if unobserved >= self.tolerance {
                    self.breach = Some(Breach::Unobserved(
                        unknown.clone().since(self.last_evidence),
                    ));
                }
            }
            _ => self.last_evidence = now,
        }
    }

    fn note(&mut self, evaluation: Evaluation, now: Moment) {
        if evaluation == Evaluation::True {
            self.first_true.get_or_insert(now);
        }
        if evaluation != self.latest {
            self.latest = evaluation;
            self.latest_since = now;
        }
    }
}
