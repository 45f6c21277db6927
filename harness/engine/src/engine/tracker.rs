//! Follows one check or limit through time. `expect`, `hold` and `always` differ only in what they
//! wait for.

use crate::check::{self, Check, Doubt, Invariant, Judgement, Obstacle, TOLERANCE, Violation};
use crate::history::History;
use crate::model::Topology;
use crate::process::slowness;

/// What has been seen of a check or a limit. Times are in seconds since the run started.
#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) subject: Invariant,
    /// Only what was seen from then on counts.
    pub(super) since: f64,
    /// The latest answer.
    pub(super) latest: Judgement,
    /// Since when that has been the answer.
    pub(super) latest_since: f64,
    /// When it was first seen to be true.
    pub(super) first_true: Option<f64>,
    /// Whether it must hold from the start. Otherwise it must hold once it has been true.
    applies_at_once: bool,
    /// Since when nobody could look, if the doubt itself does not say.
    blind_since: Option<f64>,
    /// The first time that it did not hold.
    pub(super) breach: Option<Breach>,
}

/// Why something that must hold does not.
#[derive(Debug, Clone)]
pub(super) enum Breach {
    /// It was seen to be false.
    False(Violation),
    /// Nobody could look for too long.
    Unseen(Doubt),
}

impl Tracker {
    /// Follows something that must hold from `since` on.
    pub(super) fn at_once(subject: Invariant, since: f64) -> Self {
        Self {
            applies_at_once: true,
            ..Self::once_true(subject, since)
        }
    }

    /// Follows something that must hold once it has been true.
    pub(super) fn once_true(subject: Invariant, since: f64) -> Self {
        Self {
            subject,
            since,
            latest: Judgement::unknown(Obstacle::TooEarly, "nobody has looked yet"),
            latest_since: since,
            first_true: None,
            applies_at_once: false,
            blind_since: None,
            breach: None,
        }
    }

    /// Whether it has to hold by now.
    pub(super) fn applies(&self) -> bool {
        self.applies_at_once || self.first_true.is_some()
    }

    /// Judges it again, unless it has been breached.
    pub(super) fn update(&mut self, topology: &Topology, history: &History) {
        if self.breach.is_some() {
            return;
        }
        self.breach = match self.subject.check() {
            Some(check) => self.update_check(&check.clone(), topology, history),
            None => self.update_limit(history),
        };
    }

    fn update_check(
        &mut self,
        check: &Check,
        topology: &Topology,
        history: &History,
    ) -> Option<Breach> {
        self.note(
            check::judge(check, topology, history, self.since),
            history.now,
        );
        let applies = self.applies() && !check.awaits_choice(topology, history);
        match &self.latest {
            Judgement::False(reason) if applies => Some(Breach::False(reason.clone().into())),
            Judgement::Unknown(doubt) if applies => {
                let blind_since = match doubt.since {
                    Some(evidence) => evidence.max(self.since),
                    None => *self.blind_since.get_or_insert(history.now),
                };
                let is_too_long =
                    history.now - blind_since >= (TOLERANCE * slowness()).as_secs_f64();
                is_too_long.then(|| Breach::Unseen(doubt.clone().since(blind_since)))
            }
            _ => None,
        }
    }

    /// Whether clients have looked all the time is only known at the end, because requests are
    /// recorded when they are over.
    fn update_limit(&mut self, history: &History) -> Option<Breach> {
        if self.first_true.is_none() {
            self.note(
                self.subject
                    .has_begun(history)
                    .map_or_else(Judgement::Unknown, |()| Judgement::True),
                history.now,
            );
        }
        self.subject
            .recent_violation(history, self.since)
            .map(Breach::False)
    }

    fn note(&mut self, judgement: Judgement, now: f64) {
        if judgement == Judgement::True {
            self.first_true.get_or_insert(now);
        }
        if !matches!(judgement, Judgement::Unknown(Doubt { since: None, .. })) {
            self.blind_since = None;
        }
        if judgement != self.latest {
            self.latest = judgement;
            self.latest_since = now;
        }
    }
}
