//! Tracks the result of one check over time. `expect`, `hold` and `always` all use a
//! [`CheckTracker`], and differ only in the state that they wait for.

use std::time::Duration;

use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, Moment, Obstacle, Unknown};
use quorate_steps::check;
use quorate_steps::check::{Check, Violation};

/// The results of a check so far.
#[derive(Debug, Clone)]
pub(super) struct CheckTracker {
    check: Check,
    /// Observations from before this time are ignored.
    pub(super) since: Moment,
    pub(super) latest: Evaluation,
    /// When `latest` last changed.
    pub(super) latest_since: Moment,
    /// When the check first passed.
    pub(super) first_passed_at: Option<Moment>,
    /// Whether the check must hold from the start, rather than only after it has first passed.
    applies_at_once: bool,
    /// The time from which the check has been required to hold.
    applies_since: Moment,
    /// How long the result may remain unknown before that counts as a breach.
    pub(super) max_unknown_duration: Duration,
    /// The last time that the result was known, or that the check did not apply.
    last_evidence: Moment,
    /// The longest period with an unknown result since the check first passed.
    pub(super) longest_unobserved: Duration,
    /// The first breach, if any.
    pub(super) breach: Option<Breach>,
}

/// The way in which an invariant or a `hold` check failed to hold.
#[derive(Debug, Clone)]
pub(super) enum Breach {
    /// The condition was observed to be false.
    False(Violation),
    /// The result was unknown for too long.
    Unobserved(Unknown),
}

impl CheckTracker {
    /// Creates a tracker for a check that must hold from `since` onward.
    pub(super) fn must_hold_from_start(check: Check, since: Moment, tolerance: Duration) -> Self {
        Self {
            applies_at_once: true,
            ..Self::must_hold_after_first_pass(check, since, tolerance)
        }
    }

    /// Creates a tracker for a check that may be false at first, but must hold once it has passed.
    pub(super) fn must_hold_after_first_pass(
        check: Check,
        since: Moment,
        tolerance: Duration,
    ) -> Self {
        Self {
            check,
            since,
            latest: Evaluation::unknown(Obstacle::TooEarly, "no observations yet"),
            latest_since: since,
            first_passed_at: None,
            applies_at_once: false,
            applies_since: since,
            max_unknown_duration: tolerance,
            last_evidence: since,
            longest_unobserved: Duration::ZERO,
            breach: None,
        }
    }

    /// Returns true if the check need not hold yet, so that no single event can be a breach.
    pub(super) fn awaits_first_pass(&self) -> bool {
        !self.applies_at_once && self.first_passed_at.is_none()
    }

    /// Re-evaluates the check. Does nothing after a breach.
    pub(super) fn update(&mut self, cluster: &Cluster, history: &History) {
        if self.breach.is_some() {
            return;
        }
        let now = history.now;
        self.set_latest(
            check::evaluate(&self.check, cluster, history, self.since),
            now,
        );
        let applies = !self.awaits_first_pass() && !self.check.awaits_selection(cluster, history);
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
                // An observation stays valid for a while, so it may predate the last `True` result.
                self.last_evidence = unknown
                    .since
                    .unwrap_or(self.last_evidence)
                    .max(self.applies_since);
                let unobserved = now - self.last_evidence;
                if self.first_passed_at.is_some() {
                    self.longest_unobserved = self.longest_unobserved.max(unobserved);
                }
                if unobserved >= self.max_unknown_duration {
                    self.breach = Some(Breach::Unobserved(
                        unknown.clone().since(self.last_evidence),
                    ));
                }
            }
            _ => self.last_evidence = now,
        }
    }

    fn set_latest(&mut self, evaluation: Evaluation, now: Moment) {
        if evaluation == Evaluation::True {
            self.first_passed_at.get_or_insert(now);
        }
        if evaluation != self.latest {
            self.latest = evaluation;
            self.latest_since = now;
        }
    }
}
