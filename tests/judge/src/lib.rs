//! A second judge of runs, written from `docs/reference/evaluation.md` without a look at the engine.
//!
//! It reads an event log, works out which results the reference allows, and compares the engine's
//! results with them. If more than one is allowed, it says that it has not decided.

mod check;
mod faults;
mod language;
mod log;
mod threshold;
mod time;

use check::Question;
use faults::Faults;
pub use language::{CHECKS, CLIENT_KEYS, THRESHOLDS};
use language::{Invariant, excepts_start_up, invariants, list, number, text};
use log::{Log, Span, at};
use serde_json::Value as Json;
use threshold::{Evidence, Threshold};
use time::{FOREVER, Period};

/// Nobody can judge after so many seconds without evidence.
const MAX_SILENCE: f64 = 30.0;
/// By how much the engine's numbers may be rounded.
const ROUNDING: f64 = 0.051;

/// How far the times in a log can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clock {
    /// The engine takes no time to react, and the log has everything that went wrong.
    Simulated,
    /// The host may be slow or have problems of its own, so the engine may always lack evidence.
    Real,
}

impl Clock {
    /// Events that are so few seconds apart may count in either order.
    fn slack(self) -> f64 {
        match self {
            Self::Simulated => 0.002,
            Self::Real => 1.0,
        }
    }
}

/// What the second judge says about a run.
#[derive(Debug, Default)]
pub struct Review {
    /// Where the engine does not follow the reference.
    pub disagreements: Vec<String>,
    /// How many steps and invariants have only one right result.
    pub decided: usize,
    /// The others, each with the reason.
    pub undecided: Vec<String>,
    /// The exit code of the run, without regard to a baseline, if this judge can tell.
    pub exit_code: Option<u8>,
}

impl Review {
    fn require(&mut self, holds: bool, disagreement: &str) {
        self.disagreements
            .extend((!holds).then(|| disagreement.to_owned()));
    }

    /// Compares the engine's result with the results that are allowed.
    fn compare(&mut self, title: &str, result: &str, results: &[(&str, bool)]) {
        let allowed: Vec<_> = results.iter().filter(|it| it.1).map(|it| it.0).collect();
        if !allowed.contains(&result) {
            self.disagreements.push(format!(
                "{title}: is {result}, but must be one of {allowed:?}"
            ));
        } else if allowed.len() > 1 {
            self.undecided
                .push(format!("{title}: may be any of {allowed:?}"));
        } else {
            self.decided += 1;
        }
    }

    fn skip(&mut self, title: &str) {
        self.undecided
            .push(format!("{title}: cannot be told from the events"));
    }
}

/// Judges the text of an `events.jsonl`.
pub fn review(events: &str, clock: Clock) -> Review {
    let log = &Log::read(events, clock);
    let (steps, tasks) = log.spans().into_iter().partition(|it| it.step.is_some());
    let run = Run {
        log,
        faults: &Faults::of(log),
        steps,
        tasks,
    };
    let mut review = Review::default();
    let verdict = text(&log.last("run-ended")["verdict"]);
    if matches!(verdict, "" | "interrupted")
        || log.all("measured").is_empty()
        || run.steps.is_empty()
    {
        review.require(
            verdict != "passed" || run.steps.is_empty(),
            "the run has passed, but has measured nothing",
        );
        review.skip("a run that ended early");
        return review;
    }
    run.review_course(&mut review);
    if log.scenario["steps"].is_array() {
        run.review_invariants(&mut review);
        run.steps
            .iter()
            .for_each(|step| run.review_step(step, &mut review));
    } else {
        review.skip("the checks and limits of a test in Rust");
    }
    run.review_verdict(verdict, &mut review);
    review
}

struct Run<'a> {
    log: &'a Log,
    faults: &'a Faults<'a>,
    steps: Vec<Span>,
    /// The other spans of the scenario, such as those of the health check.
    tasks: Vec<Span>,
}

impl Run<'_> {
    fn is_real(&self) -> bool {
        self.log.clock == Clock::Real
    }

    /// Whether the invariant of an event is a known failure.
    fn is_known(&self, event: &Json) -> bool {
        self.log
            .all("known-failure")
            .iter()
            .any(|it| it["of"]["invariant"] == event["index"])
    }

    fn is_known_step(&self, step: &Span) -> bool {
        let mut known = self.log.all("known-failure").iter();
        known.any(|it| it["of"]["step"] == step.step.unwrap_or_default())
    }

    fn has_outcome(&self, outcome: &str) -> bool {
        self.log
            .all("evaluated")
            .iter()
            .any(|it| it["outcome"] == outcome)
    }

    /// When the engine first saw a violation that must end the steps.
    fn first_violation(&self) -> f64 {
        let is_own_cluster = self.log.last("run-started")["cluster"].is_string();
        self.log
            .all("violation")
            .iter()
            .find(|it| is_own_cluster || !self.is_known(it))
            .map_or(FOREVER, at)
    }

    fn failed_step(&self) -> Option<&Span> {
        self.steps.iter().find(|it| it.verdict != "passed")
    }

    fn has_error(&self) -> bool {
        self.steps
            .iter()
            .chain(self.gate())
            .any(|it| it.verdict == "error")
    }

    fn gate(&self) -> impl Iterator<Item = &Span> {
        let last = self.steps.last().map_or(FOREVER, |it| it.time.end);
        self.tasks
            .iter()
            .filter(move |it| it.time.start >= last && it.time.end <= self.log.steps_ended())
    }

    fn may_be_ended_by_invariant(&self, time: f64) -> bool {
        self.first_violation() <= time + self.log.clock.slack() || self.has_outcome("inconclusive")
    }

    /// Rules 3, 7 and 8: what was measured, and when the steps ended.
    fn review_course(&self, review: &mut Review) {
        let log = self.log;
        let slack = log.clock.slack();
        let covered = Period::new(
            log.measured().start,
            log.steps_ended().min(log.measured().end),
        )
        .widened(slack);
        let is_covered = self.steps.iter().all(|it| {
            covered.contains(it.time.start)
                && (it.verdict != "passed" || covered.contains(it.time.end))
        });
        review.require(is_covered, "the measured time does not cover the steps");
        review.require(
            log.all("evaluated").len() == log.all("invariant-planned").len(),
            "not every invariant has one result",
        );
        let failure = self
            .failed_step()
            .map_or(FOREVER, |it| it.time.end)
            .min(self.first_violation())
            + slack;
        // A real injection may begin well after its step.
        let mut late = self.steps.iter().filter(|it| it.time.start > failure);
        review.require(
            late.all(|it| self.is_real() && it.verdict != "passed"),
            "a step began after a failure",
        );
        if self.is_real() {
            return;
        }
        review.require(
            self.faults.all.iter().all(|it| it.time.start <= failure),
            "a fault was injected after a failure",
        );
        if self.failed_step().is_none() && !self.may_be_ended_by_invariant(log.measured().end) {
            review.require(
                self.steps.len() == list(&log.scenario["steps"]).len(),
                "the steps ended without a failure",
            );
            let has_fault = self.faults.times(|_| true).contain(log.steps_ended());
            review.require(
                has_fault || self.gate().next().is_some(),
                "the cluster did not have to become healthy",
            );
        }
    }

    fn review_invariants(&self, review: &mut Review) {
        let invariants = invariants(&self.log.scenario);
        let results = self.log.all("evaluated");
        if invariants.len() != results.len() {
            return review.require(false, "the scenario has other invariants than the run");
        }
        for (Invariant { entry, limit }, result) in invariants.into_iter().zip(results) {
            let is_broken = self.has_error()
                || self.has_lost_evidence() && self.log.last("run-ended")["verdict"] == "error";
            if is_broken && result["outcome"] == "inconclusive" {
                review.skip("an invariant after the run broke");
                continue;
            }
            let reviewed = match limit {
                Some((subject, key)) => {
                    let limit = Threshold {
                        log: self.log,
                        faults: self.faults,
                        entry,
                        subject,
                        key,
                        is_lenient: true,
                    };
                    self.review_threshold(limit, result, review)
                }
                None => self.review_always(entry, result, review),
            };
            if reviewed.is_none() {
                review.skip(text(&result["invariant"]));
            }
        }
    }

    /// Whether machines may have gone off or come back without an event of a fault.
    fn has_unrecorded_faults(&self) -> bool {
        let steps = list(&self.log.scenario["steps"]);
        let failed = self.failed_step().and_then(|it| steps.get(it.step?));
        self.is_real()
            && (!self.log.all("unexplained").is_empty()
                || failed.is_some_and(|it| it["expect"].is_null() && it["hold"].is_null())
                || steps
                    .iter()
                    .any(|it| !it["run"]["repairs"].is_null() || !it["skew-clock"].is_null()))
    }

    fn review_threshold(
        &self,
        limit: Threshold<'_>,
        result: &Json,
        review: &mut Review,
    ) -> Option<()> {
        if self.has_unrecorded_faults() {
            return None;
        }
        let low = limit.measure()?;
        let high = Threshold {
            is_lenient: false,
            ..limit
        }
        .measure()?;
        // Writes that cannot be read back may count as lost.
        if self.is_real()
            && limit.key == "none-lost"
            && low.evidence == Evidence::Missing
            && result["outcome"] == "violated"
        {
            return None;
        }
        let title = format!(
            "{} ({:.3} to {:.3})",
            text(&result["invariant"]),
            low.value,
            high.value
        );
        let outcome = text(&result["outcome"]);
        if let Some(value) = result["measurement"]["value"]
            .as_f64()
            .filter(|_| outcome != "inconclusive")
        {
            let margin = ROUNDING
                + if limit.is_about_outages() {
                    self.log.clock.slack()
                } else {
                    0.0
                };
            review.require(
                (low.value - margin..=high.value + margin).contains(&value),
                &format!("{title}: has the number {value}"),
            );
            review.require(
                (value < limit.threshold() || value == 0.0) == (outcome == "held"),
                &format!("{title}: is {outcome} with the number {value}"),
            );
        }
        let may_be_below = low.value < limit.threshold() + 1e-6
            && (low.value == 0.0 || limit.key.ends_with("-below"));
        let may_lack_evidence = match high.evidence {
            Evidence::Complete => false,
            Evidence::Pending => self.may_have_stopped_waiting(),
            Evidence::Missing => true,
        };
        let results = [
            ("held", may_be_below && low.evidence == Evidence::Complete),
            (
                "violated",
                high.value > 0.0 && high.value >= limit.threshold() - 1e-3,
            ),
            (
                "inconclusive",
                may_be_below && may_lack_evidence || self.is_real() && outcome == "inconclusive",
            ),
        ];
        review.compare(&title, outcome, &results);
        Some(())
    }

    /// Whether another invariant than the one in question may have ended the wait.
    fn has_lost_evidence(&self) -> bool {
        let results = self.log.all("evaluated").iter();
        results.filter(|it| it["outcome"] == "inconclusive").count() > 1
    }

    fn may_have_stopped_waiting(&self) -> bool {
        let waited = at(self.log.last("measured")) - self.log.steps_ended();
        let has_failed = self.has_lost_evidence()
            || self.failed_step().is_some()
            || self.first_violation() < FOREVER
            || self.gate().any(|it| it.verdict != "passed");
        has_failed || waited + ROUNDING >= 60.0
    }

    fn review_always(&self, entry: &Json, result: &Json, review: &mut Review) -> Option<()> {
        let title = text(&result["invariant"]);
        let outcome = text(&result["outcome"]);
        let question = Question {
            log: self.log,
            faults: self.faults,
            time: self.log.measured(),
        };
        let mut answers = question.answers(entry)?;
        if excepts_start_up(entry) {
            answers.skip_start_up();
        }
        let wait = Period::new(self.log.steps_ended(), self.log.measured().end);
        let is_truncated = self.first_violation() > wait.start && wait.contains(self.first_violation())
// An answer at the very end of the short wait after a failure may come too late.
|| self.may_have_stopped_waiting() && (wait.seconds() - 5.0).abs() < ROUNDING;
        let may_lack_evidence =
            answers.may_lack_evidence() || answers.first_certain(true).is_none() || is_truncated;
        let results = [
            ("held", answers.may_have_held(self.log.steps_ended())),
            (
                "violated",
                answers.first_possible(false).is_some() || self.is_real() && outcome == "violated",
            ),
            (
                "inconclusive",
                may_lack_evidence || self.is_real() && outcome == "inconclusive",
            ),
        ];
        review.compare(title, outcome, &results);
        Some(())
    }

    /// Rule 1.
    fn review_step(&self, span: &Span, review: &mut Review) {
        let step = &self.log.scenario["steps"][span.step.unwrap_or_default()];
        let Some(check) = step.get("expect").or(step.get("hold")) else {
            return;
        };
        let has_passed = span.verdict == "passed";
        if !has_passed && self.may_be_ended_by_invariant(span.time.end) {
            return;
        }
        let Period { start, end } = span.time;
        let slack = self.log.clock.slack();
        let question = Question {
            log: self.log,
            faults: self.faults,
            time: span.time,
        };
        let (may_pass, may_fail) = if let Some(duration) = number(check) {
            (end + slack >= start + duration, false)
        } else if let Some(answers) = question.answers(check) {
            let first = answers.first_possible(true);
            if let Some(within) = number(&check["within"]) {
                // On a slow host, the engine waits longer.
                let may_be_late = self.is_real() || self.log.stalls().touch(span.time);
                (
                    first.is_some_and(|it| may_be_late || it <= start + within + slack),
                    end + slack >= start + within && answers.first_certain(true).is_none(),
                )
            } else {
                let due = first.unwrap_or(FOREVER) + number(&check["for"]).unwrap_or_default();
                (
                    end + slack >= due && answers.may_have_held(due),
                    answers.first_possible(false).is_some() || answers.may_lack_evidence(),
                )
            }
        } else {
            return review.skip(&span.title);
        };
        let results = [
            ("passed", may_pass),
            ("not passed", may_fail || self.is_real() && !has_passed),
        ];
        review.compare(
            &span.title,
            if has_passed { "passed" } else { "not passed" },
            &results,
        );
    }

    /// Rules 6 and 8, from the results that were compared above.
    fn review_verdict(&self, verdict: &str, review: &mut Review) {
        let log = self.log;
        let spans: Vec<_> = self
            .steps
            .iter()
            .chain(self.gate())
            .map(|it| it.verdict.as_str())
            .collect();
        let is_unjudged = self.has_outcome("inconclusive");
        let has_failed = self.has_outcome("violated") || spans.contains(&"failed");
        let is_right = match verdict {
            "passed" => !has_failed && !is_unjudged && self.failed_step().is_none(),
            // For example, `finally` may have failed, or a test in Rust may have panicked.
            _ if self.is_real() => true,
            "failed" => has_failed || is_unjudged,
            _ => self.has_error() || is_unjudged,
        };
        review.require(
            is_right,
            &format!("the results do not give the verdict {verdict}"),
        );

        let known = log.all("known-failure");
        let is_known_step = self
            .failed_step()
            .is_none_or(|step| self.first_violation() <= step.time.end || self.is_known_step(step));
        let mut passed = self.steps.iter().filter(|it| it.verdict == "passed");
        let is_known_failure = has_failed
            && !passed.any(|it| self.is_known_step(it))
            && is_known_step
            && self.gate().all(|it| it.verdict == "passed")
            && log.all("evaluated").iter().all(|it| {
                it["outcome"] == "held" || it["outcome"] == "violated" && self.is_known(it)
            });
        review.exit_code = Some(match verdict {
            "passed" => u8::from(!known.is_empty()),
            "failed" => u8::from(!is_known_failure),
            _ => 2,
        });
    }
}
