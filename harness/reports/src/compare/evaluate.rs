//! Compares two sets of runs metric by metric, and decides which changes are regressions.

use quorate_model::comparison::{Comparison, Conclusion, MetricResult, Side, Spread};
use quorate_model::problem::Problem;

use super::baseline::{Baseline, BaselineEntry, WorseDirection};
use super::permutation::{lowest_p_value, p_values};

/// Highest accepted probability that a comparison reports a change where there is none.
pub(crate) const ALPHA: f64 = 0.02;
/// The number of new runs at which [`needed`] gives up.
const MAX_RUNS: usize = 1000;
/// The most runs that Quorate starts for a comparison without being asked to.
const MAX_DEFAULT_RUNS: usize = 5;

/// Compares the new runs `after` with the earlier runs `before`, which come from `file`.
pub fn compare(
    before: &Baseline,
    file: Option<String>,
    after: &Baseline,
) -> Result<Comparison, String> {
    check_scenarios(&before.scenario, &after.scenario)?;
    let earlier = before.runs.len();
    let new = after.runs.len();
    let mut all = before.clone();
    all.add(after);
    let p_values = p_values(&all.metrics, earlier + new, new);
    let findings = all
        .metrics
        .iter()
        .zip(p_values)
        .map(|((id, entry), p)| finding(id, entry, earlier, p));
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
        needed: needed(earlier).filter(|needed| new < *needed),
        findings: findings.collect(),
    })
}

/// Only runs of one scenario can be compared.
pub fn check_scenarios(before: &str, after: &str) -> Result<(), String> {
    if before == after {
        return Ok(());
    }
    let problem = format!("cannot compare scenario {after} with scenario {before}");
    let fix = "choose runs of one scenario; `quorate runs` lists them";
    Err(Problem::new(problem, fix).into())
}

/// How often to run a scenario, so that a comparison with this baseline can find a regression.
pub fn default_run_count(baseline: &Baseline) -> Result<usize, Problem> {
    let earlier = baseline.runs.len();
    needed(earlier).filter(|needed| *needed <= MAX_DEFAULT_RUNS).ok_or_else(|| {
        Problem::new(
            format!("the baseline has too few runs to detect a regression: {earlier}"),
            "create it from at least five runs (`quorate run -n 5 SCENARIO`), or choose the number of new runs with `-n`",
        )
    })
}

/// Returns `count`, unless so few runs could never show a regression.
pub fn require_enough(baseline: &Baseline, count: usize) -> Result<usize, Problem> {
    match needed(baseline.runs.len()) {
        Some(needed) if count < needed => Err(Problem::new(
            format!(
                "`-n {count}` is too small to detect a regression of {}",
                baseline.scenario
            ),
            format!("write `-n {needed}`, or create the baseline from more runs"),
        )),
        Some(_) => Ok(count),
        None => default_run_count(baseline),
    }
}

/// How many new runs are needed to distinguish a change from chance.
fn needed(earlier: usize) -> Option<usize> {
    (1..MAX_RUNS).find(|new| lowest_p_value(earlier, *new) <= ALPHA)
}

/// Judges a metric. Its first samples are of the `earlier` runs.
fn finding(id: &str, entry: &BaselineEntry, earlier: usize, p: f64) -> MetricResult {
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

/// How much higher `after` is than `before`: the Hodges-Lehmann estimate, which is the median of
/// all differences between a new and an old value. None if either is empty.
pub fn change(before: &[f64], after: &[f64]) -> Option<f64> {
    Spread::of(differences(before, after)).map(|differences| differences.median)
}

/// All differences between a new and an old value.
pub fn differences(before: &[f64], after: &[f64]) -> Vec<f64> {
    let each = |after: &f64| before.iter().map(|it| after - it).collect::<Vec<_>>();
    after.iter().flat_map(each).collect()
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
