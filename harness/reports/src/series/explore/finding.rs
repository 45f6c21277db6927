//! What to do about a schedule that has failed: repeat it until its frequency is known, and shrink
//! it until every fault is needed.

use schemars::JsonSchema;
use serde::Serialize;

use super::schedule::Schedule;
use crate::event::Verdict;
use crate::report::Summary;

/// A schedule that always fails is run this often. Any other is run twice as often.
const REPEATS: usize = 4;
/// A schedule is given up after this many broken runs.
const MOST_BROKEN: usize = 2;

/// A run of a schedule.
#[derive(Debug, Clone)]
pub(in crate::series) struct Tried {
    pub(super) schedule: Schedule,
    pub(super) run: String,
    pub(super) outcome: Outcome,
    /// Why it did not pass.
    pub(super) why: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    /// It has violated this promise.
    Failed(String),
    Broken,
}

impl Tried {
    pub(in crate::series) fn of(schedule: &Schedule, summary: &Summary) -> Self {
        let violated = summary.always.iter().find(|it| it.violation.is_some());
        let promise = violated.map_or("the cluster recovers", |it| &it.invariant);
        Self {
            schedule: schedule.clone(),
            run: summary.run.id.clone(),
            outcome: match summary.verdict {
                Verdict::Passed => Outcome::Passed,
                Verdict::Failed => Outcome::Failed(promise.to_owned()),
                Verdict::Broken | Verdict::Interrupted => Outcome::Broken,
            },
            why: summary.why().to_owned(),
        }
    }
}

/// The runs of one schedule.
pub(super) struct Tally<'a> {
    all: Vec<&'a Tried>,
    /// How many have a verdict.
    pub(super) runs: usize,
}

impl<'a> Tally<'a> {
    pub(super) fn of(schedule: &Schedule, tried: &'a [Tried]) -> Self {
        let all: Vec<_> = tried.iter().filter(|it| it.schedule == *schedule).collect();
        let runs = all.iter().filter(|it| it.outcome != Outcome::Broken).count();
        Self { all, runs }
    }

    /// Whether it should run again to have this many verdicts.
    pub(super) fn needs(&self, runs: usize) -> bool {
        self.runs < runs && self.all.len() - self.runs < MOST_BROKEN
    }

    fn failures(&self, promise: &str) -> Vec<&'a Tried> {
        let all = self.all.iter().copied();
        all.filter(|it| matches!(&it.outcome, Outcome::Failed(its) if its == promise))
            .collect()
    }

    fn is_frequency_known(&self, promise: &str) -> bool {
        let always_fails = self.failures(promise).len() == self.runs;
        !self.needs(if always_fails { REPEATS } else { 2 * REPEATS })
    }
}

/// A failure, as far as it has been investigated.
pub(super) struct Investigation {
    promise: String,
    /// The schedule that has failed first, and each smaller one that has failed too.
    trail: Vec<Schedule>,
    /// Other schedules that have violated the promise, and hit the same machines.
    similar: Vec<Schedule>,
    /// The schedule that must run to go on.
    pub(super) next: Option<Schedule>,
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
    pub(super) fn all(tried: &[Tried], allows: &dyn Fn(&Schedule) -> bool) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for Tried {
            schedule, outcome, ..
        } in tried
        {
            let Outcome::Failed(promise) = outcome else {
                continue;
            };
            match all.iter_mut().find(|it| it.covers(schedule, promise)) {
                Some(known) if known.trail.contains(schedule) => {}
                Some(known) if known.similar.contains(schedule) => {}
                Some(known) => known.similar.push(schedule.clone()),
                None => {
                    let mut new = Self {
                        promise: promise.clone(),
                        trail: vec![schedule.clone()],
                        similar: Vec::new(),
                        next: None,
                    };
                    new.next = new.follow(tried, allows);
                    all.push(new);
                }
            }
        }
        all
    }

    fn smallest(&self) -> &Schedule {
        &self.trail[self.trail.len() - 1]
    }

    fn covers(&self, schedule: &Schedule, promise: &str) -> bool {
        self.promise == promise
            && (self.trail.contains(schedule) || schedule.resembles(self.smallest()))
    }

    /// Shrinks as far as the runs allow. Returns the schedule that must run next.
    fn follow(&mut self, tried: &[Tried], allows: &dyn Fn(&Schedule) -> bool) -> Option<Schedule> {
        loop {
            let tally = Tally::of(self.smallest(), tried);
            if !tally.is_frequency_known(&self.promise) {
                return Some(self.smallest().clone());
            }
            let failures = tally.failures(&self.promise).len();
            // Smaller schedules would pass by chance.
            if failures < 2 {
                return None;
            }
            // Enough to see a failure of this frequency twice.
            let tries = (2 * tally.runs).div_ceil(failures).min(2 * REPEATS);
            let fails = |it: &Schedule| !Tally::of(it, tried).failures(&self.promise).is_empty();
            let is_open = |it: &Schedule| fails(it) || Tally::of(it, tried).needs(tries);
            let mut smaller = self.smallest().smaller().into_iter();
            let candidate = smaller.find(|it| allows(it) && is_open(it))?;
            if !fails(&candidate) {
                return Some(candidate);
            }
            self.trail.push(candidate);
        }
    }

    /// `scenario` writes the file of a schedule with its result.
    pub(super) fn finding(
        &self,
        tried: &[Tried],
        scenario: impl Fn(&Schedule, &str) -> String,
    ) -> Finding {
        // The smallest one may have failed only by accident.
        let is_repeated = |it: &&Schedule| Tally::of(it, tried).failures(&self.promise).len() > 1;
        let schedule = self.trail.iter().rfind(is_repeated);
        let schedule = schedule.unwrap_or(&self.trail[0]);
        let tally = Tally::of(schedule, tried);
        let failures = tally.failures(&self.promise);
        let state = match (&self.next, failures.len()) {
            (Some(_), _) => "The search ended while it was still repeating or shrinking it.",
            (None, 1) => "That is too rare to shrink it.",
            (None, _) if schedule == self.smallest() => {
                "It did not fail with fewer or shorter faults."
            }
            (None, _) => "A smaller schedule has failed only once.",
        };
        let result = format!(
            "It failed in {} of {} runs: {}. {state}",
            failures.len(),
            tally.runs,
            failures[0].why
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
