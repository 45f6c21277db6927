//! Compares two sets of runs metric by metric, and decides which changes are regressions.

use std::collections::BTreeMap;

use quorate_model::comparison::{Comparison, Conclusion, MetricResult, Side, Spread};
use quorate_model::problem::Problem;

use super::baseline::{Baseline, BaselineEntry, WorseDirection};
use super::metric::OWN_TIMINGS;
use super::permutation::{lowest_p_value, p_values};

/// The significance level: the accepted probability of reporting a change where there is none.
pub(crate) const ALPHA: f64 = 0.02;
/// The upper bound of the search in [`runs_needed`].
const MAX_RUNS: usize = 1000;
/// The maximum number of runs that Quorate starts for a comparison without an explicit `-n`.
const MAX_DEFAULT_RUNS: usize = 5;

/// Compares the new runs `after` with the baseline `before`, which was read from `file`. Fails if
/// they are of different scenarios.
pub fn compare(
    before: &Baseline,
    file: Option<String>,
    after: &Baseline,
) -> Result<Comparison, String> {
    check_scenarios(&before.scenario, &after.scenario)?;
    let earlier = before.runs.len();
    let new = after.runs.len();
    let mut combined = before.clone();
    combined.add(after);
    combined
        .metrics
        .retain(|id, _| OWN_TIMINGS.iter().all(|name| name.as_str() != id));
    let p_values = p_values(&combined.metrics, earlier + new, new);
    let findings = combined
        .metrics
        .iter()
        .zip(p_values)
        .map(|((id, entry), p)| evaluate_metric(id, entry, earlier, p));
    let findings: Vec<MetricResult> = findings.collect();
    let looks_normal = file.is_some() && findings.iter().all(|result| is_normal(result, earlier));
    Ok(Comparison {
        scenario: before.scenario.clone(),
        before: Side {
            file,
            runs: before.runs.clone(),
        },
        after: Side {
            file: None,
            runs: after.runs.clone(),
        },
        differences: before.differences(after),
        alpha: ALPHA,
        needed: runs_needed(earlier).filter(|needed| new < *needed),
        findings,
        looks_normal,
        excluded: Vec::new(),
        accepted: BTreeMap::new(),
    })
}

/// Fails unless the two scenario names are equal.
pub fn check_scenarios(before: &str, after: &str) -> Result<(), String> {
    if before == after {
        return Ok(());
    }
    let problem = format!("cannot compare scenario {after} with scenario {before}");
    let fix = "choose runs of the same scenario; `quorate runs` lists them";
    Err(Problem::new(problem, fix).into())
}

/// Returns the smallest number of new runs that can show a regression against `baseline`. Fails if
/// the baseline is so small that more than five would be needed.
pub fn default_run_count(baseline: &Baseline) -> Result<usize, Problem> {
    let earlier = baseline.runs.len();
    runs_needed(earlier).filter(|needed| *needed <= MAX_DEFAULT_RUNS).ok_or_else(|| {
        Problem::new(
            format!("the baseline has too few runs to detect a regression (found {earlier})"),
            "record a larger baseline with `quorate run SCENARIO --save-baseline DIRECTORY`, or set the number of new runs with `-n`",
        )
    })
}

/// Whether a baseline of this many runs is large enough for [`default_run_count`].
pub fn is_comparable(baseline_runs: usize) -> bool {
    runs_needed(baseline_runs).is_some_and(|needed| needed <= MAX_DEFAULT_RUNS)
}

/// Returns `count`, or an error if that many runs could never show a regression.
pub fn require_enough(baseline: &Baseline, count: usize) -> Result<usize, Problem> {
    match runs_needed(baseline.runs.len()) {
        Some(needed) if count < needed => Err(Problem::new(
            format!(
                "`-n {count}` is too small to detect a regression in {}",
                baseline.scenario
            ),
            format!("use `-n {needed}`, or create the baseline from more runs"),
        )),
        Some(_) => Ok(count),
        None => default_run_count(baseline),
    }
}

/// Whether a metric is so close to its baseline that more runs are unlikely to show a regression.
fn is_normal(result: &MetricResult, earlier: usize) -> bool {
    let (Some(before), Some(after)) = (result.before, result.after) else {
        return result.before.is_none_or(|before| before.count < earlier);
    };
    let is_worse = matches!(
        result.conclusion,
        Conclusion::Unclear | Conclusion::Regressed
    );
    // The fewest runs that can be significant must all lie outside the baseline's range.
    !is_worse || after.min <= before.max && after.max >= before.min
}

/// Returns the number of new runs needed to reach the significance level.
fn runs_needed(earlier: usize) -> Option<usize> {
    (1..MAX_RUNS).find(|new| lowest_p_value(earlier, *new) <= ALPHA)
}

/// Evaluates one metric. The first `earlier` samples belong to the baseline.
fn evaluate_metric(id: &str, entry: &BaselineEntry, earlier: usize, p: f64) -> MetricResult {
    let (before, after) = entry.samples.0.split_at(earlier);
    let [before, after] =
        [before, after].map(|side| side.iter().flatten().copied().collect::<Vec<f64>>());
    let change = change(&before, &after);
    let before = Spread::of(before);
    let after = Spread::of(after);
    let allowed = entry.allow.of(before.map_or(0.0, |before| before.median));
    MetricResult {
        metric: id.to_owned(),
        unit: entry.unit,
        before,
        after,
        change,
        allowed,
        p: change.map(|_| p),
        conclusion: change.map_or(Conclusion::Absent, |change| {
            evaluate(entry.worse, change, allowed, p <= ALPHA)
        }),
    }
}

/// Estimates how much higher `after` is than `before`, using the median of all pairwise differences
/// (the Hodges-Lehmann estimator). Returns `None` if either side is empty.
fn change(before: &[f64], after: &[f64]) -> Option<f64> {
    Spread::of(differences(before, after)).map(|differences| differences.median)
}

/// Returns `new - old` for every pair of values.
fn differences(before: &[f64], after: &[f64]) -> Vec<f64> {
    let differences_from_before =
        |after: &f64| before.iter().map(|old| after - old).collect::<Vec<_>>();
    after.iter().flat_map(differences_from_before).collect()
}

fn evaluate(worse: WorseDirection, change: f64, allowed: f64, significant: bool) -> Conclusion {
    let worse = match worse {
        WorseDirection::Higher => change,
        WorseDirection::Lower => -change,
        WorseDirection::Either => change.abs(),
    };
    match (significant, worse > allowed) {
        (true, true) => Conclusion::Regressed,
        (true, false) if worse > 0.0 => Conclusion::Tolerated,
        (true, false) if worse < 0.0 => Conclusion::Improved,
        (false, true) => Conclusion::Unclear,
        (_, false) => Conclusion::Same,
    }
}

#[cfg(test)]
mod tests;
