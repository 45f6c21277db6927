//! The second judge: an independent evaluator that cross-checks the engine's results.
//!
//! This crate implements `docs/reference/verdicts.md` and its own `README.md`, and shares no code
//! with the engine. Given an event log, [`review`] computes the set of results that those rules
//! allow for each step and invariant, and reports a disagreement if the engine's result is not in
//! that set. When several results are allowed, the item counts as undecided.

mod check;
mod downtime;
mod faults;
mod language;
mod log;
mod threshold;
mod time;
mod unwatched;

use std::ops::RangeInclusive;

use check::Query;
use faults::Faults;
pub use faults::{POWER_CUTS, WITHOUT_REVERT};
pub use language::{CHECKS, CLIENT_KEYS, THRESHOLDS};
use language::{Invariant, excepts_start_up, invariants, list, number, text};
use log::{Log, Span, at};
use serde_json::Value as Json;
use threshold::{Evidence, Threshold};
use time::{FOREVER, Period};

/// A result is inconclusive after this many seconds without observations.
const MAX_SILENCE: f64 = 30.0;
/// The maximum rounding error in the engine's measurements.
const ROUNDING: f64 = 0.051;

/// The kind of clock that produced a log, which determines how strictly it is reviewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clock {
    /// A fake cluster: the engine reacts instantly, and the log records every anomaly.
    Simulated,
    /// A real cluster: the host may be slow or faulty, so an inconclusive result is always valid.
    Real,
}

impl Clock {
    /// The tolerance in seconds within which two events may be ordered either way.
    fn slack(self) -> f64 {
        match self {
            Self::Simulated => 0.002,
            Self::Real => 1.0,
        }
    }
}

/// The result of reviewing one run.
#[derive(Debug, Default)]
pub struct Review {
    /// Results that contradict the reference.
    pub disagreements: Vec<String>,
    /// The number of steps and invariants with exactly one valid result.
    pub decided: usize,
    /// The remaining steps and invariants, each with the reason why it is undecided.
    pub undecided: Vec<String>,
    /// The expected exit code, ignoring baselines, or `None` if the run ended early.
    pub exit_code: Option<u8>,
}

impl Review {
    fn require(&mut self, holds: bool, disagreement: &str) {
        self.disagreements
            .extend((!holds).then(|| disagreement.to_owned()));
    }

    /// Checks the engine's `result` against `results`, a list of `(name, is_allowed)` pairs.
    fn compare(&mut self, title: &str, result: &str, results: &[(&str, bool)]) {
        let allowed: Vec<_> = results
            .iter()
            .filter(|candidate| candidate.1)
            .map(|candidate| candidate.0)
            .collect();
        if !allowed.contains(&result) {
            self.disagreements.push(format!(
                "{title}: the engine reported {result}, expected one of {allowed:?}"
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
            .push(format!("{title}: cannot be derived from the events"));
    }
}

/// Reviews a run, given the contents of its `events.jsonl`.
pub fn review(events: &str, clock: Clock) -> Review {
    let log = &Log::read(events, clock);
    let (steps, tasks) = log
        .spans()
        .into_iter()
        .partition(|span| span.step.is_some());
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
            "the run passed without any measurement",
        );
        review.skip("a run that ended early");
        return review;
    }
    run.review_sequence(&mut review);
    if log.scenario["steps"].is_array() {
        run.review_invariants(&mut review);
        run.steps
            .iter()
            .for_each(|step| run.review_step(step, &mut review));
    } else {
        review.skip("the checks and thresholds of a Rust test");
    }
    run.review_verdict(verdict, &mut review);
    review
}

/// Returns the least and the most downtime that each client of a real run can have in its worst
/// period, without any `except` or `accept`. A client is identified as in events.
pub fn downtimes(events: &str) -> Vec<(Json, RangeInclusive<f64>)> {
    let log = &Log::read(events, Clock::Real);
    let entry = &serde_json::json!({ "http": { "outage-below": "1000h" } });
    let faults = &Faults::of(log);
    let each = log.all_clients().filter_map(|client| {
        let [low, high] = [true, false].map(|is_lenient| {
            let (subject, key) = ("http", "outage-below");
            Threshold {
                log,
                faults,
                entry,
                subject,
                key,
                is_lenient,
            }
            .downtime_of(&client)
        });
        Some((client.name, low?..=high?))
    });
    each.collect()
}

struct Run<'a> {
    log: &'a Log,
    faults: &'a Faults<'a>,
    steps: Vec<Span>,
    /// Spans of the scenario phase that are not steps, such as the final health check.
    tasks: Vec<Span>,
}

impl Run<'_> {
    fn is_real(&self) -> bool {
        self.log.clock == Clock::Real
    }

    /// Whether the event refers to an invariant that is marked as a known failure.
    fn is_known(&self, event: &Json) -> bool {
        self.log
            .all("known-failure")
            .iter()
            .any(|known| known["of"]["invariant"] == event["index"])
    }

    fn is_known_step(&self, step: &Span) -> bool {
        let mut known = self.log.all("known-failure").iter();
        known.any(|event| event["of"]["step"] == step.step.unwrap_or_default())
    }

    fn has_outcome(&self, outcome: &str) -> bool {
        self.log
            .all("evaluated")
            .iter()
            .any(|event| event["outcome"] == outcome)
    }

    /// Returns the time of the first violation that must abort the steps.
    fn first_violation(&self) -> f64 {
        let is_existing_cluster = self.log.last("run-started")["cluster"].is_string();
        self.log
            .all("violation")
            .iter()
            .find(|violation| is_existing_cluster || !self.is_known(violation))
            .map_or(FOREVER, at)
    }

    fn failed_step(&self) -> Option<&Span> {
        self.steps.iter().find(|step| step.verdict != "passed")
    }

    fn has_error(&self) -> bool {
        self.steps
            .iter()
            .chain(self.final_health_check())
            .any(|span| span.verdict == "error")
    }

    fn final_health_check(&self) -> impl Iterator<Item = &Span> {
        let last = self.steps.last().map_or(FOREVER, |step| step.time.end);
        self.tasks.iter().filter(move |task| {
            // With a fault still active, the check follows the measurement.
            let is_late = task.time.start >= at(self.log.last("measured"))
                && task.title != "check the invariants";
            task.time.start >= last && (task.time.end <= self.log.steps_ended() || is_late)
        })
    }

    fn may_be_ended_by_invariant(&self, time: f64) -> bool {
        self.first_violation() <= time + self.log.clock.slack() || self.has_outcome("inconclusive")
    }

    /// Checks that the measurement window covers the steps, and that the first failure aborts them.
    fn review_sequence(&self, review: &mut Review) {
        let log = self.log;
        let slack = log.clock.slack();
        let covered = Period::new(
            log.measured().start,
            log.steps_ended().min(log.measured().end),
        )
        .widened(slack);
        let is_covered = self.steps.iter().all(|step| {
            covered.contains(step.time.start)
                && (step.verdict != "passed" || covered.contains(step.time.end))
        });
        review.require(
            is_covered,
            "the measurement window does not cover the steps",
        );
        review.require(
            log.all("evaluated").len() == log.all("invariant-planned").len(),
            "the numbers of planned and evaluated invariants differ",
        );
        if log.scenario["keep-going"] == true && log.last("run-ended")["verdict"] != "passed" {
            return review.skip("the steps that follow a failure");
        }
        let failure = self
            .failed_step()
            .map_or(FOREVER, |step| step.time.end)
            .min(self.first_violation())
            + slack;
        // On a real cluster, an injection may begin well after its step does.
        let mut late = self.steps.iter().filter(|step| step.time.start > failure);
        review.require(
            late.all(|step| self.is_real() && step.verdict != "passed"),
            "a step began after a failure",
        );
        if self.is_real() {
            return;
        }
        review.require(
            self.faults
                .all
                .iter()
                .all(|fault| fault.time.start <= failure),
            "a fault was injected after a failure",
        );
        if self.failed_step().is_none() && !self.may_be_ended_by_invariant(log.measured().end) {
            review.require(
                self.steps.len() == list(&log.scenario["steps"]).len(),
                "steps were skipped although nothing failed",
            );
            let is_permanent = log.all("gap").iter().any(|gap| gap["id"] == "recovery");
            review.require(
                is_permanent || self.final_health_check().next().is_some(),
                "the final health check did not run",
            );
        }
    }

    fn review_invariants(&self, review: &mut Review) {
        let invariants = invariants(&self.log.scenario);
        let results = self.log.all("evaluated");
        if invariants.len() != results.len() {
            return review.require(false, "the evaluated invariants do not match the scenario");
        }
        for (Invariant { entry, threshold }, result) in invariants.into_iter().zip(results) {
            let has_errored = self.has_error()
                || self.has_lost_evidence() && self.log.last("run-ended")["verdict"] == "error";
            if has_errored && result["outcome"] == "inconclusive" {
                review.skip("an invariant of a run that ended in an error");
                continue;
            }
            let reviewed = match threshold {
                Some((subject, key)) => {
                    let threshold = Threshold {
                        log: self.log,
                        faults: self.faults,
                        entry,
                        subject,
                        key,
                        is_lenient: true,
                    };
                    self.review_threshold(threshold, result, review)
                }
                None => self.review_always(entry, result, review),
            };
            if reviewed.is_none() {
                review.skip(text(&result["invariant"]));
            }
        }
    }

    /// Whether machines may have gone down or recovered without a corresponding fault event.
    fn has_unrecorded_faults(&self) -> bool {
        let steps = list(&self.log.scenario["steps"]);
        let failed = self.failed_step().and_then(|step| steps.get(step.step?));
        self.is_real()
            && (!self.log.all("unexplained").is_empty()
                || failed.is_some_and(|step| step["expect"].is_null() && step["hold"].is_null())
                || steps
                    .iter()
                    .any(|step| !step["run"]["repairs"].is_null() || !step["skew-clock"].is_null()))
    }

    fn review_threshold(
        &self,
        threshold: Threshold<'_>,
        result: &Json,
        review: &mut Review,
    ) -> Option<()> {
        if self.has_unrecorded_faults() {
            return None;
        }
        let low = threshold.measure()?;
        let high = Threshold {
            is_lenient: false,
            ..threshold
        }
        .measure()?;
        // Writes that cannot be read back may count as lost.
        if self.is_real()
            && threshold.key == "none-lost"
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
                + if threshold.is_outage() {
                    self.log.clock.slack()
                } else {
                    0.0
                };
            // The failures that Quorate gave up on count as the worst, however short they were.
            let least = if high.is_abandoned { 0.0 } else { low.value };
            let is_below = value < threshold.bound() || value == 0.0;
            review.require(
                (least - margin..=high.value + margin).contains(&value),
                &format!("{title}: the measured value {value} is out of range"),
            );
            review.require(
                is_below == (outcome == "held") || is_below && high.is_abandoned,
                &format!("{title}: reported as {outcome}, but the measured value is {value}"),
            );
        }
        let may_be_below = low.value < threshold.bound() + 1e-6
            && !low.is_abandoned
            && (low.value == 0.0 || threshold.key.ends_with("-below"));
        let may_lack_evidence = match high.evidence {
            Evidence::Complete => false,
            Evidence::Pending => self.may_have_stopped_waiting(),
            Evidence::Missing => true,
        };
        let results = [
            ("held", may_be_below && low.evidence == Evidence::Complete),
            (
                "violated",
                high.is_abandoned || high.value > 0.0 && high.value >= threshold.bound() - 1e-3,
            ),
            (
                "inconclusive",
                may_be_below && may_lack_evidence || self.is_real() && outcome == "inconclusive",
            ),
        ];
        review.compare(&title, outcome, &results);
        Some(())
    }

    /// Whether several invariants are inconclusive, in which case any one of them may have ended
    /// the wait for the others.
    fn has_lost_evidence(&self) -> bool {
        let results = self.log.all("evaluated").iter();
        results
            .filter(|result| result["outcome"] == "inconclusive")
            .count()
            > 1
    }

    fn may_have_stopped_waiting(&self) -> bool {
        let waited = at(self.log.last("measured")) - self.log.steps_ended();
        let has_failed = self.has_lost_evidence()
            || self.failed_step().is_some()
            || self.first_violation() < FOREVER
            || self
                .final_health_check()
                .any(|task| task.verdict != "passed");
        has_failed || waited + ROUNDING >= 60.0
    }

    fn review_always(&self, entry: &Json, result: &Json, review: &mut Review) -> Option<()> {
        let title = text(&result["invariant"]);
        let outcome = text(&result["outcome"]);
        let query = Query {
            log: self.log,
            faults: self.faults,
            time: self.log.measured(),
        };
        let mut samples = query.samples(entry)?;
        if excepts_start_up(entry) {
            samples.skip_start_up();
        }
        let wait = Period::new(self.log.steps_ended(), self.log.measured().end);
        // After a failure, the engine waits only 5 s and may miss a late sample.
        let is_truncated = self.first_violation() > wait.start
            && wait.contains(self.first_violation())
            || self.may_have_stopped_waiting() && (wait.seconds() - 5.0).abs() < ROUNDING;
        let may_lack_evidence =
            samples.may_lack_evidence() || samples.first_certain(true).is_none() || is_truncated;
        let results = [
            ("held", samples.may_have_held(self.log.steps_ended())),
            (
                "violated",
                samples.first_possible(false).is_some() || self.is_real() && outcome == "violated",
            ),
            (
                "inconclusive",
                may_lack_evidence || self.is_real() && outcome == "inconclusive",
            ),
        ];
        review.compare(title, outcome, &results);
        Some(())
    }

    /// Checks the result of an `expect` or `hold` step.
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
        let query = Query {
            log: self.log,
            faults: self.faults,
            time: span.time,
        };
        let (may_pass, may_fail) = if let Some(duration) = number(check) {
            (end + slack >= start + duration, false)
        } else if let Some(samples) = query.samples(check) {
            let first = samples.first_possible(true);
            if let Some(within) = number(&check["within"]) {
                // On a slow host, the engine waits longer.
                let may_be_late = self.is_real() || self.log.stalls().touch(span.time);
                (
                    first.is_some_and(|time| may_be_late || time <= start + within + slack),
                    end + slack >= start + within && samples.first_certain(true).is_none(),
                )
            } else {
                let due = first.unwrap_or(FOREVER) + number(&check["for"]).unwrap_or_default();
                (
                    end + slack >= due && samples.may_have_held(due),
                    samples.first_possible(false).is_some() || samples.may_lack_evidence(),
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

    /// Checks that the verdict follows from the step and invariant results, and derives the exit
    /// code.
    fn review_verdict(&self, verdict: &str, review: &mut Review) {
        let log = self.log;
        let spans: Vec<_> = self
            .steps
            .iter()
            .chain(self.final_health_check())
            .map(|span| span.verdict.as_str())
            .collect();
        let is_inconclusive = self.has_outcome("inconclusive");
        let has_failed = self.has_outcome("violated") || spans.contains(&"failed");
        let has_gap = log.all("gap").iter().any(|gap| gap["accepted"].is_null());
        let is_consistent = match verdict {
            "passed" => !has_failed && !has_gap && !is_inconclusive && self.failed_step().is_none(),
            // For example, `finally` may have failed, or a Rust test may have panicked.
            _ if self.is_real() => true,
            "failed" => has_failed || is_inconclusive,
            _ => self.has_error() || is_inconclusive || has_gap,
        };
        review.require(
            is_consistent,
            &format!("the results are inconsistent with the verdict {verdict}"),
        );

        let known = log.all("known-failure");
        let is_known_step = self
            .failed_step()
            .is_none_or(|step| self.first_violation() <= step.time.end || self.is_known_step(step));
        let mut passed = self.steps.iter().filter(|step| step.verdict == "passed");
        let is_known_failure = has_failed
            && !passed.any(|step| self.is_known_step(step))
            && is_known_step
            && self
                .final_health_check()
                .all(|task| task.verdict == "passed")
            && log.all("evaluated").iter().all(|result| {
                result["outcome"] == "held"
                    || result["outcome"] == "violated" && self.is_known(result)
            });
        review.exit_code = Some(match verdict {
            "passed" => u8::from(!known.is_empty()),
            "failed" if is_known_failure && has_gap => 2,
            "failed" => u8::from(!is_known_failure),
            _ => 2,
        });
    }
}
