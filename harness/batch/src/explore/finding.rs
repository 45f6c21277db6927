//! Investigates a failing schedule: repeats it to estimate its failure rate, then shrinks it to the
//! smallest schedule that still fails.

use quorate_model::Moment;
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::Serialize;

use super::schedule::Schedule;
use quorate_reports::report::Summary;

/// The number of runs for a schedule that always fails. A flaky schedule gets twice as many.
const REPEATS: usize = 4;
/// A schedule is abandoned after this many runs with an error.
const MAX_ERRORS: usize = 2;

/// One run of a schedule.
#[derive(Debug, Clone)]
pub(crate) struct Trial {
    pub(super) schedule: Schedule,
    /// The schedule without the faults injected after the failure.
    pub(super) reached: Schedule,
    pub(super) run: String,
    pub(super) outcome: ScheduleResult,
    /// The failure message, or an empty string if the run passed.
    pub(super) reason: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ScheduleResult {
    Passed,
    /// The run failed. Holds the index in `always` of the violated invariant, if there is one.
    Failed(Option<usize>),
    Error,
}

impl Trial {
    pub(crate) fn of(schedule: &Schedule, summary: &Summary) -> Self {
        let violated = summary.decisive_invariant();
        let invariant = summary
            .failure
            .as_ref()
            .and_then(|failure| failure.invariant);
        let failed_at = violated
            .and_then(|always| always.violation.as_ref())
            .map_or(Moment::NEVER, |violation| violation.at);
        let faults = summary
            .faults
            .iter()
            .filter(|fault| !fault.reverts && fault.begun < failed_at)
            .count();
        Self {
            schedule: schedule.clone(),
            reached: match summary.verdict {
                Verdict::Failed if faults > 0 => schedule.up_to(faults),
                _ => schedule.clone(),
            },
            run: summary.run.id.clone(),
            outcome: match summary.verdict {
                Verdict::Passed => ScheduleResult::Passed,
                Verdict::Failed if faults > 0 || schedule.0.is_empty() => {
                    ScheduleResult::Failed(invariant)
                }
                // A failure before the first fault is unrelated to the schedule.
                Verdict::Failed | Verdict::Error | Verdict::Interrupted => ScheduleResult::Error,
            },
            reason: summary.failure_reason().to_owned(),
        }
    }
}

/// The runs of one schedule.
pub(super) struct Tally<'a> {
    all: Vec<&'a Trial>,
    /// The number of runs that passed or failed.
    pub(super) runs: usize,
}

impl<'a> Tally<'a> {
    pub(super) fn of(schedule: &Schedule, trials: &'a [Trial]) -> Self {
        let all: Vec<_> = trials
            .iter()
            .filter(|trial| trial.schedule == *schedule || trial.reached == *schedule)
            .collect();
        let runs = all
            .iter()
            .filter(|trial| trial.outcome != ScheduleResult::Error)
            .count();
        Self { all, runs }
    }

    /// Whether the schedule must run again to reach `runs` results.
    pub(super) fn needs(&self, runs: usize) -> bool {
        self.runs < runs && self.all.len() - self.runs < MAX_ERRORS
    }

    fn failures(&self, invariant: Option<usize>) -> Vec<&'a Trial> {
        let all = self.all.iter().copied();
        all.filter(|trial| trial.outcome == ScheduleResult::Failed(invariant))
            .collect()
    }

    /// Whether the schedule repeatedly violates `invariant`, or `None` if more runs are needed. A
    /// schedule that does not fail within `tries` runs counts as passing.
    fn reproduces(&self, invariant: Option<usize>, tries: usize) -> Option<bool> {
        let failures = self.failures(invariant).len();
        let required_runs = match failures {
            0 => tries,
            _ if failures == self.runs => REPEATS,
            _ => 2 * REPEATS,
        };
        (!self.needs(required_runs)).then_some(failures > 1)
    }

    fn has_always_passed(&self) -> bool {
        self.all
            .iter()
            .all(|trial| trial.outcome == ScheduleResult::Passed)
    }
}

/// The state of the investigation into one failure.
pub(super) struct Investigation {
    /// The index of the violated invariant, as in [`ScheduleResult::Failed`].
    invariant: Option<usize>,
    /// The original failing schedule, followed by each smaller one that reproduces the failure.
    trail: Vec<Schedule>,
    /// Other schedules that violated the same invariant and resemble the smallest one.
    similar: Vec<Schedule>,
    state: State,
}

#[derive(Debug, PartialEq)]
enum State {
    /// The given schedule must run next.
    Needs(Schedule),
    /// The schedule failed only once, so smaller schedules would pass by chance.
    Rare,
    /// All smaller schedules passed.
    Smallest,
    /// No smaller schedule reproduces the failure, but not all of them passed.
    Stuck,
}

/// A schedule that the cluster does not survive.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct FailingSchedule {
    /// The name of the generated scenario.
    pub name: String,
    /// A description of the faults.
    pub schedule: String,
    /// The number of faults.
    pub faults: usize,
    /// The failure message and how often it occurred.
    pub result: String,
    /// The IDs of the failed runs.
    pub failed: Vec<String>,
    /// The number of runs that passed or failed.
    pub runs: usize,
    /// Other schedules that failed in the same way. These were not investigated.
    pub similar: Vec<String>,
    /// The contents of the generated scenario file.
    pub scenario: String,
}

impl Investigation {
    /// Returns an investigation for each failure that an earlier one does not cover. `allows`
    /// filters the schedules that may run.
    pub(super) fn all(trials: &[Trial], allows: &dyn Fn(&Schedule) -> bool) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for Trial {
            reached: schedule,
            outcome,
            ..
        } in trials
        {
            let ScheduleResult::Failed(invariant) = *outcome else {
                continue;
            };
            match all
                .iter_mut()
                .find(|known| known.covers(schedule, invariant))
            {
                Some(known) if known.trail.contains(schedule) => {}
                Some(known) if known.next() == Some(schedule) => {}
                Some(known) if known.similar.contains(schedule) => {}
                Some(known) => known.similar.push(schedule.clone()),
                None => {
                    let mut new = Self {
                        invariant,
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

    /// Returns the schedule that must run next, if the investigation is incomplete.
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

    fn covers(&self, schedule: &Schedule, invariant: Option<usize>) -> bool {
        let is_own = self.trail.contains(schedule) || self.next() == Some(schedule);
        let is_similar = self.state != State::Rare && schedule.resembles(self.smallest());
        self.invariant == invariant && (is_own || is_similar)
    }

    /// Shrinks the schedule as far as the completed runs allow.
    fn shrink(&mut self, trials: &[Trial], allows: &dyn Fn(&Schedule) -> bool) -> State {
        match Tally::of(self.smallest(), trials).reproduces(self.invariant, 1) {
            None => return State::Needs(self.smallest().clone()),
            Some(false) => return State::Rare,
            Some(true) => {}
        }
        let tally = Tally::of(self.smallest(), trials);
        // Run often enough to expect two failures at the observed rate.
        let tries = (2 * tally.runs).div_ceil(tally.failures(self.invariant).len());
        let mut state = State::Smallest;
        for smaller in self.smallest().smaller().into_iter().filter(allows) {
            let tally = Tally::of(&smaller, trials);
            match tally.reproduces(self.invariant, tries) {
                None => return State::Needs(smaller),
                // A rare failure without faults does not explain a frequent failure with them.
                Some(true)
                    if smaller.0.is_empty()
                        && 2 * tally.failures(self.invariant).len() <= tally.runs =>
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

    /// Builds the finding. `scenario` renders the scenario file for a schedule and its result.
    pub(super) fn finding(
        &self,
        trials: &[Trial],
        scenario: impl Fn(&Schedule, &str) -> String,
    ) -> FailingSchedule {
        let schedule = self.smallest();
        let tally = Tally::of(schedule, trials);
        let failures = tally.failures(self.invariant);
        let state = match self.state {
            State::Needs(_) => {
                "The search ended before this schedule was fully repeated and shrunk."
            }
            State::Rare => "The failure is too rare to shrink.",
            State::Smallest if self.needs_no_fault() => {
                "The failure occurs without any fault, so the search stopped. Fix the cluster or relax the threshold."
            }
            State::Smallest => "Schedules with fewer or shorter faults passed.",
            State::Stuck => {
                "Some smaller schedules failed rarely, failed differently, or could not run."
            }
        };
        let result = format!(
            "Failed in {} of {} runs: {}. {state}",
            failures.len(),
            tally.runs,
            failures[0].reason
        );
        FailingSchedule {
            name: schedule.name(),
            schedule: schedule.to_string(),
            faults: schedule.0.len(),
            failed: failures.iter().map(|trial| trial.run.clone()).collect(),
            runs: tally.runs,
            similar: self.similar.iter().map(ToString::to_string).collect(),
            scenario: scenario(schedule, &result),
            result,
        }
    }
}
