//! A permutation test that computes the probability of metrics differing this much by chance.
//!
//! The test compares baseline runs with new runs. If nothing changed, the two labels are
//! interchangeable, so the test tries every way of labeling runs as new (a "pick") and counts the
//! picks that differ at least as much as the real one.
//! Each pick is scored by its largest difference across metrics, which corrects for multiple
//! comparisons (step-down maxT; Westfall and Young, Resampling-Based Multiple Testing, 1993).
//!
//! Each difference is divided by its standard error plus the metric's tolerance (after Tusher,
//! Tibshirani and Chu, PNAS 98, 2001). Without the tolerance, a tiny change in a very stable metric
//! would mask a large change in another.

use indexmap::IndexMap;
use quorate_model::comparison::Spread;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use serde_saphyr::FlowSeq;

use super::baseline::BaselineEntry;

/// The maximum number of picks to evaluate. If there are more, the test uses a random sample, with
/// an error of about 0.001 at a p-value of 0.02.
const MAX_PICKS: usize = 20_000;
/// A fixed seed makes results reproducible.
const SEED: u64 = 0x0051_756f_7261_7465;
/// Relative differences below this are rounding errors.
const EPSILON: f64 = 1e-9;

/// Returns the adjusted p-value of each metric. The last `new_runs` samples of each are the new
/// ones.
pub(super) fn p_values(
    metrics: &IndexMap<String, BaselineEntry>,
    total_runs: usize,
    new_runs: usize,
) -> Vec<f64> {
    let columns: Vec<Centered> = metrics.values().map(Centered::of).collect();
    let new: Vec<usize> = (total_runs - new_runs..total_runs).collect();
    let observed: Vec<f64> = columns
        .iter()
        .map(|column| column.difference(&new))
        .collect();
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by(|one, other| observed[*one].total_cmp(&observed[*other]));
    let mut extreme_counts = vec![0_usize; columns.len()];
    let mut picks = 0_usize;
    each_pick(total_runs, new_runs, |picked| {
        picks += 1;
        let mut largest: f64 = 0.0;
        for column in &order {
            largest = largest.max(columns[*column].difference(picked));
            if largest >= observed[*column] * (1.0 - EPSILON) {
                extreme_counts[*column] += 1;
            }
        }
    });
    let mut values = vec![0.0; columns.len()];
    // Make the p-values monotonic: a smaller difference never gets a lower p-value.
    let mut running_max: f64 = 0.0;
    for column in order.into_iter().rev() {
        running_max = running_max.max(extreme_counts[column] as f64 / picks as f64);
        values[column] = running_max;
    }
    values
}

/// Returns the lowest p-value that is attainable with these numbers of runs.
pub(super) fn lowest_p_value(before: usize, after: usize) -> f64 {
    // If both sides have the same size, a pick and its complement differ equally.
    let tied_picks = if before == after { 2.0 } else { 1.0 };
    tied_picks / (binomial(before + after, after) as f64).min(MAX_PICKS as f64)
}

/// A metric's samples minus their mean. Centering makes the sum of the picked values sufficient to
/// compute a difference.
struct Centered {
    values: Vec<Option<f64>>,
    count: f64,
    /// The sum of the squared values.
    squares: f64,
    /// The allowed change. Based on the median of all runs, so that it is equal for all picks.
    allowed: f64,
}

impl Centered {
    fn of(
        BaselineEntry {
            samples: FlowSeq(samples),
            allow,
            ..
        }: &BaselineEntry,
    ) -> Self {
        let present: Vec<f64> = samples.iter().flatten().copied().collect();
        let count = present.len() as f64;
        let mean = present.iter().sum::<f64>() / count;
        let scale = present
            .iter()
            .fold(0.0_f64, |scale, value| scale.max(value.abs()));
        let centered = |value: f64| {
            if (value - mean).abs() <= scale * EPSILON {
                0.0
            } else {
                value - mean
            }
        };
        let values: Vec<Option<f64>> = samples.iter().map(|value| value.map(centered)).collect();
        let squares = values.iter().flatten().map(|value| value * value).sum();
        let allowed = allow.of(Spread::of(present).map_or(0.0, |spread| spread.median));
        Self {
            values,
            count,
            squares,
            allowed,
        }
    }

    /// Returns the difference of the means, divided by its standard error plus the allowed change.
    fn difference(&self, picked: &[usize]) -> f64 {
        let mut count = 0.0;
        let mut sum = 0.0;
        for value in picked.iter().filter_map(|run| self.values[*run]) {
            count += 1.0;
            sum += value;
        }
        let other_count = self.count - count;
        let degrees_of_freedom = self.count - 2.0;
        if count < 1.0 || other_count < 1.0 || degrees_of_freedom < 1.0 || self.squares <= 0.0 {
            return 0.0;
        }
        // The values sum to zero, so the unpicked values sum to `-sum`.
        let weight = 1.0 / count + 1.0 / other_count;
        let within_group_squares = (self.squares - sum * sum * weight).max(0.0);
        let error = (within_group_squares / degrees_of_freedom * weight).sqrt();
        let scale = error + self.allowed;
        let difference = sum.abs() * weight;
        if scale <= difference * EPSILON {
            f64::INFINITY
        } else {
            difference / scale
        }
    }
}

/// Calls `visit` for every subset of `after` runs. If there are too many, visits the real subset
/// and a random sample.
fn each_pick(runs: usize, after: usize, mut visit: impl FnMut(&[usize])) {
    if binomial(runs, after) <= MAX_PICKS {
        return all_picks(&mut Vec::with_capacity(after), 0, runs, after, &mut visit);
    }
    visit(&(runs - after..runs).collect::<Vec<_>>());
    let mut random = Xoshiro256PlusPlus::seed_from_u64(SEED);
    let mut run_indices = Vec::from_iter(0..runs);
    for _ in 1..MAX_PICKS {
        visit(run_indices.partial_shuffle(&mut random, after).0);
    }
}

fn all_picks(
    picked: &mut Vec<usize>,
    from: usize,
    runs: usize,
    left: usize,
    visit: &mut impl FnMut(&[usize]),
) {
    if left == 0 {
        return visit(picked);
    }
    for run in from..=runs - left {
        picked.push(run);
        all_picks(picked, run + 1, runs, left - 1, visit);
        picked.pop();
    }
}

/// Returns the binomial coefficient "`all` choose `some`".
fn binomial(all: usize, some: usize) -> usize {
    (0..some.min(all - some)).fold(1_usize, |ways, index| {
        ways.saturating_mul(all - index) / (index + 1)
    })
}

#[cfg(test)]
mod tests {
    use quorate_model::comparison::Unit;

    use super::*;
    use crate::compare::baseline::{Tolerance, WorseDirection};

    fn column(values: &[f64]) -> Vec<Option<f64>> {
        values.iter().copied().map(Some).collect()
    }

    fn p_values<const N: usize>(
        columns: [Vec<Option<f64>>; N],
        runs: usize,
        after: usize,
    ) -> Vec<f64> {
        let metrics = columns.into_iter().enumerate().map(|(column, samples)| {
            let unit = Unit::Seconds;
            let worse = WorseDirection::Higher;
            let allow = Tolerance {
                percent: 5.0,
                at_least: 0.1,
            };
            (
                column.to_string(),
                BaselineEntry {
                    unit,
                    worse,
                    allow,
                    noisy: false,
                    samples: FlowSeq(samples),
                },
            )
        });
        super::p_values(&metrics.collect(), runs, after)
    }

    #[test]
    fn clear_change_gets_the_lowest_p_value() {
        let steady = column(&[1.0, 1.2, 0.9, 1.1, 1.0, 1.1, 0.9, 1.0, 1.2, 1.0]);
        let moved = column(&[10.0, 10.2, 9.9, 10.1, 10.0, 15.1, 14.9, 15.0, 15.2, 15.0]);
        let found = p_values([steady, moved], 10, 5);
        assert!((found[1] - 2.0 / 252.0).abs() < 1e-9, "{found:?}");
        assert!(found[0] > 0.5, "{found:?}");
        // The last three runs are new, which is 1 of 120 picks.
        let found = p_values(
            [column(&[
                10.0, 10.2, 9.9, 10.1, 10.0, 9.8, 10.3, 15.0, 15.2, 15.1,
            ])],
            10,
            3,
        );
        assert!((found[0] - 1.0 / 120.0).abs() < 1e-9, "{found:?}");
    }

    #[test]
    fn stable_metric_does_not_mask_change_in_another() {
        // The first column is almost constant, but some pick of three runs splits it perfectly.
        let still = column(&[
            10.000_01, 10.0, 10.000_01, 10.0, 10.000_01, 10.0, 10.000_01, 10.0,
        ]);
        let found = p_values(
            [still, column(&[4.4, 4.0, 9.9, 4.3, 6.6, 17.0, 16.6, 18.1])],
            8,
            3,
        );
        assert!((found[1] - 1.0 / 56.0).abs() < 1e-9, "{found:?}");
    }

    #[test]
    fn constant_and_missing_values_have_a_p_value_of_one() {
        let found = p_values([column(&[2.0; 8]), vec![None; 8], column(&[0.1; 8])], 8, 4);
        assert_eq!(found, [1.0, 1.0, 1.0]);
    }

    #[test]
    fn change_in_constant_count_is_detected() {
        let found = p_values([column(&[2.0, 2.0, 2.0, 2.0, 2.0, 3.0, 3.0])], 7, 2);
        assert!((found[0] - 1.0 / 21.0).abs() < 1e-9, "{found:?}");
    }

    #[test]
    fn lowest_p_value_is_a_lower_bound() {
        for (before, after) in [(5, 1), (5, 2), (3, 3), (4, 4), (19, 1), (30, 30)] {
            let values = (0..before)
                .map(f64::from)
                .chain((0..after).map(|new| f64::from(new) + 1e3));
            let runs = (before + after) as usize;
            let found = p_values([values.map(Some).collect()], runs, after as usize)[0];
            let least = lowest_p_value(before as usize, after as usize);
            assert!(
                found >= least / 2.0 - 1e-9,
                "{before} {after}: {found} {least}"
            );
            assert!(
                runs > 50 || (found - least).abs() < 1e-9,
                "{before} {after}: {found} {least}"
            );
        }
    }
}
