//! What to do about a schedule that has failed: repeat it until its frequency is known, and shrink
//! it until every fault is needed.

use quorate_model::Moment;
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::Serialize;

use super::schedule::Schedule;
use quorate_reports::report::Summary;

/// A schedule that always fails is run this often. Any other is run twice as often.
const REPEATS: usize = 4;
/// A schedule is given up after this many broken runs.
const MAX_BROKEN: usize = 2;

/// A run of a schedule.
#[derive(Debug, Clone)]
pub(crate) struct Trial {
    pub(super) schedule: Schedule,
    /// The schedule without the faults that came after its failure.
    pub(super) reached: Schedule,
    pub(super) run: String,
    pub(super) outcome: Outcome,
    /// Why it did not pass.
    pub(super) reason: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    /// It has violated this promise.
    Failed(String),
    Error,
}

impl Trial {
    pub(crate) fn of(schedule: &Schedule, summary: &Summary) -> Self {
        let violated = summary.decisive_invariant();
        let invariant = violated.map_or("the cluster recovers", |it| &it.invariant);
        let failed_at = violated
            .and_then(|it| it.violation.as_ref())
            .map_or(Moment::NEVER, |it| it.at);
        let faults = summary
            .faults
            .iter()
            .filter(|it| !it.reverts && it.begun < failed_at)
            .count();
        Self {
            schedule: schedule.clone(),
            reached: match summary.verdict {
                Verdict::Failed if faults > 0 => schedule.up_to(faults),
                _ => schedule.clone(),
            },
            run: summary.run.id.clone(),
            outcome: match summary.verdict {
                Verdict::Passed => Outcome::Passed,
                Verdict::Failed if faults > 0 || schedule.0.is_empty() => {
                    Outcome::Failed(invariant.to_owned())
                }
                // A failure before the first fault says nothing about the schedule.
                Verdict::Failed | Verdict::Error | Verdict::Interrupted => Outcome::Error,
            },
            reason: summary.failure_reason().to_owned(),
        }
    }
}

/// The runs of one schedule.
pub(super) struct Tally<'a> {
    all: Vec<&'a Trial>,
    /// How many have a verdict.
    pub(super) runs: usize,
}

impl<'a> Tally<'a> {
    pub(super) fn of(schedule: &Schedule, trials: &'a [Trial]) -> Self {
        let all: Vec<_> = trials
            .iter()
            .filter(|it| it.schedule == *schedule || it.reached == *schedule)
            .collect();
        let runs = all.iter().filter(|it| it.outcome != Outcome::Error).count();
        Self { all, runs }
    }

    /// Whether it should run again to have this many verdicts.
    pub(super) fn needs(&self, runs: usize) -> bool {
        self.runs < runs && self.all.len() - self.runs < MAX_BROKEN
    }

    fn failures(&self, invariant: &str) -> Vec<&'a Trial> {
        let all = self.all.iter().copied();
        all.filter(|it| matches!(&it.outcome, Outcome::Failed(its) if its == invariant))
            .collect()
    }

    /// Whether it violates a promise again and again. `None` if that takes another run. If it does
    /// not fail in `tries` runs, it counts as sound.
    fn reproduces(&self, invariant: &str, tries: usize) -> Option<bool> {
        let failures = self.failures(invariant).len();
        let wanted = match failures {
            0 => tries,
            _ if failures == self.runs => REPEATS,
            _ => 2 * REPEATS,
        };
        (!self.needs(wanted)).then_some(failures > 1)
    }

    fn has_always_passed(&self) -> bool {
        self.all.iter().all(|it| it.outcome == Outcome::Passed)
    }
}

/// A failure, as far as it has been investigated.
pub(super) struct Investigation {
    invariant: String,
    /// The schedule that has failed first, and each smaller one that reproduces the failure.
    trail: Vec<Schedule>,
    /// Other schedules that have violated the promise, and resemble the smallest one.
    similar: Vec<Schedule>,
    state: State,
}

#[derive(Debug, PartialEq)]
enum State {
    /// This schedule must run to go on.
    Needs(Schedule),
    /// It has failed only once, so smaller schedules would pass by chance.
    Rare,
    /// All smaller schedules have passed.
    Smallest,
    /// No smaller schedule reproduces it, but not all have passed.
    Stuck,
}

/// A schedule that the cluster does not survive.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Finding {
    /// The name of its scenario.
    pub name: String,
    /// The faults in words.
    pub schedule: String,
    /// The number of faults.
    pub faults: usize,
    /// What happened, and how often.
    pub result: String,
    /// The ids of the runs that have failed.
    pub failed: Vec<String>,
    /// The number of runs with a verdict.
    pub runs: usize,
    /// Other schedules that have failed in the same way. They were not investigated.
    pub similar: Vec<String>,
    /// The text of the scenario file.
    pub scenario: String,
}

impl Investigation {
    /// One for each failure that no earlier one covers. `allows` says which schedules may run.
    pub(super) fn all(trials: &[Trial], allows: &dyn Fn(&Schedule) -> bool) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for Trial {
            reached: schedule,
            outcome,
            ..
        } in trials
        {
            let Outcome::Failed(invariant) = outcome else {
                continue;
            };
            match all.iter_mut().find(|it| it.covers(schedule, invariant)) {
                Some(known) if known.trail.contains(schedule) => {}
                Some(known) if known.next() == Some(schedule) => {}
                Some(known) if known.similar.contains(schedule) => {}
                Some(known) => known.similar.push(schedule.clone()),
                None => {
                    let mut new = Self {
                        invariant: invariant.clone(),
                        trail: vec![schedule.clone()],
                        similar: Vec::new(),
                        state: State::Rare,
                    };
                    new.state = new.shrink(trials, allows);
                    all.push(new);
                }
            }
        }
        all
    }

    fn smallest(&self) -> &Schedule {
        &self.trail[self.trail.len() - 1]
    }

    /// The schedule that must run to go on.
    pub(super) fn next(&self) -> Option<&Schedule> {
        match &self.state {
            State::Needs(schedule) => Some(schedule),
            State::Rare | State::Smallest | State::Stuck => None,
        }
    }

    /// Whether the cluster fails without any fault.
    pub(super) fn needs_no_fault(&self) -> bool {
        self.smallest().0.is_empty()
    }

    fn covers(&self, schedule: &Schedule, invariant: &str) -> bool {
        let is_own = self.trail.contains(schedule) || self.next() == Some(schedule);
        let is_similar = self.state != State::Rare && schedule.resembles(self.smallest());
        self.invariant == invariant && (is_own || is_similar)
    }

    /// Shrinks as far as the runs allow.
    fn shrink(&mut self, trials: &[Trial], allows: &dyn Fn(&Schedule) -> bool) -> State {
        match Tally::of(self.smallest(), trials).reproduces(&self.invariant, 1) {
            None => return State::Needs(self.smallest().clone()),
            Some(false) => return State::Rare,
            Some(true) => {}
        }
        let tally = Tally::of(self.smallest(), trials);
        // Enough to see a failure of this frequency twice.
        let tries = (2 * tally.runs).div_ceil(tally.failures(&self.invariant).len());
        let mut state = State::Smallest;
        for smaller in self.smallest().smaller().into_iter().filter(allows) {
            let tally = Tally::of(&smaller, trials);
            match tally.reproduces(&self.invariant, tries) {
                None => return State::Needs(smaller),
                // A rare failure without faults does not explain a frequent one with them.
                Some(true)
                    if smaller.0.is_empty()
                        && 2 * tally.failures(&self.invariant).len() <= tally.runs =>
                {
                    state = State::Stuck;
                }
                Some(true) => {
                    self.trail.push(smaller);
                    return self.shrink(trials, allows);
                }
                Some(false) if tally.has_always_passed() => {}
                Some(false) => state = State::Stuck,
            }
        }
        state
    }

    /// `scenario` writes the file of a schedule with its result.
    pub(super) fn finding(
        &self,
        trials: &[Trial],
        scenario: impl Fn(&Schedule, &str) -> String,
    ) -> Finding {
        let schedule = self.smallest();
        let tally = Tally::of(schedule, trials);
        let failures = tally.failures(&self.invariant);
        let state = match self.state {
            State::Needs(_) => "The search ended while it was still repeating or shrinking it.",
            State::Rare => "That is too rare to shrink it.",
            State::Smallest if self.needs_no_fault() => {
                "No fault is to blame, so the search has ended. Repair the cluster, or loosen the limit."
            }
            State::Smallest => "It did not fail with fewer or shorter faults.",
            State::Stuck => {
                "Some smaller schedules failed rarely or in another way, or could not run."
            }
        };
        let result = format!(
            "It failed in {} of {} runs: {}. {state}",
            failures.len(),
            tally.runs,
            failures[0].reason
        );
        Finding {
            name: schedule.name(),
            schedule: schedule.to_string(),
            faults: schedule.0.len(),
            failed: failures.iter().map(|it| it.run.clone()).collect(),
            runs: tally.runs,
            similar: self.similar.iter().map(ToString::to_string).collect(),
            scenario: scenario(schedule, &result),
            result,
        }
    }
}
