//! Tests the false-positive rate and statistical power of comparisons.

use quorate_model::comparison::Unit;

use super::*;
use crate::compare::testing::{Noise, baseline, of_rows};

const IDS: [&str; 10] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];

fn of(rows: &[Vec<f64>], batch: usize) -> Baseline {
    of_rows(&IDS, rows, batch)
}

fn evaluated(before: &[f64], after: &[f64]) -> MetricResult {
    compare(&baseline(before, 1), None, &baseline(after, 2))
        .unwrap()
        .findings
        .remove(0)
}

/// Returns the fraction of random comparisons for which `condition` holds.
fn rate(
    trials: u64,
    sizes: (usize, usize),
    factor: f64,
    condition: impl Fn(&Comparison) -> bool,
) -> f64 {
    let trial = |seed: &u64| {
        let mut noise = Noise::new(*seed);
        let before = noise.rows(sizes.0, IDS.len(), 1.0);
        let after = noise.rows(sizes.1, IDS.len(), factor);
        condition(&compare(&of(&before, 1), None, &of(&after, 2)).unwrap())
    };
    (0..trials).filter(trial).count() as f64 / trials as f64
}

fn finds_change(comparison: &Comparison) -> bool {
    comparison
        .findings
        .iter()
        .any(|finding| finding.p.is_some_and(|p| p <= ALPHA))
}

#[test]
fn compare_finds_changes_in_at_most_two_percent_of_noise() {
    // With 500 trials, the measured rate is within 1.3 points of 2% at 95% confidence.
    for sizes in [(5, 5), (10, 3), (10, 5), (49, 1)] {
        let rate = rate(500, sizes, 1.0, finds_change);
        assert!(rate <= 0.033, "{sizes:?}: {rate}");
    }
}

#[test]
fn tolerance_lowers_the_false_positive_rate() {
    for sizes in [(5, 5), (10, 3), (10, 5)] {
        let rate = rate(500, sizes, 1.0, Comparison::regressed);
        assert!(rate <= 0.012, "{sizes:?}: {rate}");
    }
}

#[test]
fn compare_reports_fifty_percent_increase_as_regression() {
    for (sizes, power) in [
        ((5, 3), 0.8),
        ((5, 5), 0.9),
        ((10, 2), 0.7),
        ((10, 3), 0.95),
    ] {
        let rate = rate(100, sizes, 1.5, Comparison::regressed);
        assert!(rate >= power, "{sizes:?}: {rate}");
    }
}

#[test]
fn compare_detects_thirty_percent_change() {
    for (sizes, power) in [
        ((5, 5), 0.5),
        ((10, 3), 0.6),
        ((10, 5), 0.8),
        ((10, 10), 0.9),
    ] {
        let rate = rate(20, sizes, 1.3, finds_change);
        assert!(rate >= power, "{sizes:?}: {rate}");
    }
}

#[test]
fn compare_is_unclear_with_too_few_runs() {
    for (before, after, expected) in [
        (5, 1, Some(3)),
        (5, 3, None),
        (2, 2, Some(9)),
        (3, 1, Some(5)),
        (49, 1, None),
        (48, 1, Some(2)),
        (1, 1, Some(49)),
    ] {
        let rows = |runs, value| vec![vec![value; IDS.len()]; runs];
        let found = compare(
            &of(&rows(before, 10.0), 1),
            None,
            &of(&rows(after, 99.0), 2),
        )
        .unwrap();
        assert_eq!(found.needed, expected, "{before} and {after}");
        assert_eq!(
            found.regressed(),
            expected.is_none(),
            "{before} and {after}"
        );
        let conclusion = if expected.is_none() {
            Conclusion::Regressed
        } else {
            Conclusion::Unclear
        };
        assert!(
            found
                .findings
                .iter()
                .all(|finding| finding.conclusion == conclusion),
            "{before} and {after}"
        );
    }
}

#[test]
fn default_run_count_is_the_minimum_that_detects_a_regression() {
    for earlier in [3, 4, 5, 7, 10, 49] {
        let mut noise = Noise::new(1);
        let before = of(&noise.rows(earlier, IDS.len(), 1.0), 1);
        let runs = default_run_count(&before).unwrap();
        let mut regressed = |runs, factor| {
            compare(&before, None, &of(&noise.rows(runs, IDS.len(), factor), 2))
                .unwrap()
                .regressed()
        };
        assert!(regressed(runs, 3.0) && !regressed(runs, 1.0), "{earlier}");
        assert!(runs == 1 || !regressed(runs - 1, 3.0), "{earlier}");
    }
}

#[test]
fn conclusion_depends_on_direction_and_tolerance() {
    let before = [10.0, 10.1, 9.9, 10.2, 9.8];
    let times = |factor: f64| before.map(|value| value * factor);
    for (after, expected) in [
        (times(1.0), Conclusion::Same),
        (times(1.1), Conclusion::Tolerated),
        (times(1.5), Conclusion::Regressed),
        (times(0.5), Conclusion::Improved),
        ([10.0, 10.1, 20.0, 20.2, 20.1], Conclusion::Unclear),
    ] {
        assert_eq!(evaluated(&before, &after).conclusion, expected, "{after:?}");
    }
    for (worse, change, expected) in [
        (WorseDirection::Higher, -5.0, Conclusion::Improved),
        (WorseDirection::Lower, -5.0, Conclusion::Regressed),
        (WorseDirection::Lower, 5.0, Conclusion::Improved),
        (WorseDirection::Either, -5.0, Conclusion::Regressed),
        (WorseDirection::Either, 0.5, Conclusion::Tolerated),
        (WorseDirection::Higher, 0.0, Conclusion::Same),
    ] {
        assert_eq!(
            evaluate(worse, change, 1.0, true),
            expected,
            "{worse:?} {change}"
        );
    }
}

#[test]
fn change_is_robust_to_outliers() {
    let before = [10.0, 11.0, 12.0, 13.0, 14.0];
    let after = before.map(|value| value + 3.0);
    assert!((change(&before, &after).unwrap() - 3.0).abs() < 1e-9);
    let mut wild = after;
    wild[4] = 1e6;
    assert!((change(&before, &wild).unwrap() - 3.0).abs() < 1.0);
    assert_eq!(change(&[], &after), None);
}

#[test]
fn finding_includes_change_and_tolerance() {
    let found = evaluated(
        &[10.0, 10.1, 9.9, 10.2, 9.8],
        &[15.0, 15.1, 14.9, 15.2, 14.8],
    );
    assert_eq!(
        (found.unit, found.conclusion),
        (Unit::Seconds, Conclusion::Regressed)
    );
    assert!((found.change.unwrap() - 5.0).abs() < 1e-9 && (found.allowed - 2.5).abs() < 1e-9);
}

#[test]
fn metric_missing_on_one_side_is_absent() {
    let mut before = baseline(&[1.0, 2.0], 1);
    let gone = before.metrics[0].clone();
    before.metrics.insert("gone".to_owned(), gone);
    let found = compare(&before, None, &baseline(&[1.0, 2.0], 2)).unwrap();
    let evaluations: Vec<_> = found
        .findings
        .iter()
        .map(|finding| finding.conclusion)
        .collect();
    assert_eq!(evaluations, [Conclusion::Same, Conclusion::Absent]);
}

#[test]
fn compare_lists_differing_settings_and_rejects_other_scenarios() {
    let before = baseline(&[1.0, 2.0], 1);
    let mut after = before.clone();
    after
        .environment
        .insert("load-balancer.fall".to_owned(), "10".to_owned());
    let found = compare(&before, Some("b.yaml".to_owned()), &after).unwrap();
    assert_eq!(
        found.differences[0].to_string(),
        "load-balancer.fall: 3 → 10"
    );
    after.scenario = "other".to_owned();
    insta::assert_snapshot!(compare(&before, None, &after).unwrap_err(), @"
    cannot compare scenario other with scenario kill
      fix: choose runs of the same scenario; `quorate runs` lists them
    ");
}

#[test]
fn mismatch_detects_moved_steps_and_disjoint_metrics() {
    let rows = vec![vec![1.0, 2.0]; 5];
    let before = of_rows(&["time-to-healthy", "step-2.fault-to-not-ready"], &rows, 1);
    for (ids, fits) in [
        (["time-to-healthy", "step-2.fault-to-not-ready"], true),
        (["time-to-healthy", "step-3.fault-to-new-leader"], true),
        (["time-to-healthy", "step-3.fault-to-not-ready"], false),
        (["a", "b"], false),
    ] {
        let found = compare(&before, None, &of_rows(&ids, &rows, 2)).unwrap();
        assert_eq!(found.gaps().is_empty(), fits, "{ids:?}");
    }
}

/// Returns the baselines that e33b6284 recorded on a busy host, each of five runs.
fn recorded() -> Vec<Baseline> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src/compare/evaluate/recorded");
    let files = std::fs::read_dir(directory).unwrap();
    files
        .map(|file| Baseline::read(&file.unwrap().path()).unwrap())
        .collect()
}

/// Returns these runs of `baseline`, with the metric `slower` increased by half.
fn replay(baseline: &Baseline, runs: &[usize], slower: Option<&str>) -> Baseline {
    let mut replayed = baseline.clone();
    replayed.runs = runs.iter().map(usize::to_string).collect();
    for (id, entry) in &mut replayed.metrics {
        let factor = if slower == Some(id) { 1.5 } else { 1.0 };
        entry.samples.0 = runs
            .iter()
            .map(|run| Some(entry.samples.0[*run]? * factor))
            .collect();
    }
    replayed
}

fn gate(before: &Baseline, after: &Baseline) -> Comparison {
    compare(before, Some("baseline.yaml".to_owned()), after).unwrap()
}

#[test]
fn stopping_early_catches_nearly_every_slowdown_that_three_runs_catch() {
    let (mut always, mut early) = (0, 0);
    for before in recorded() {
        for id in before.metrics.keys() {
            for first in 0..5 {
                let runs = [first, (first + 1) % 5, (first + 3) % 5];
                let after = |count| gate(&before, &replay(&before, &runs[..count], Some(id)));
                if after(3).regressed() {
                    always += 1;
                    early += usize::from(after(1).needs_more_runs() && after(2).needs_more_runs());
                }
            }
        }
    }
    assert!(
        always > 80 && early * 100 >= always * 97,
        "{early} of {always}"
    );
}

#[test]
fn most_healthy_runs_are_not_repeated() {
    let mut repeated = 0;
    for all in recorded() {
        for run in 0..5 {
            let others = Vec::from_iter((0..5).filter(|other| *other != run));
            repeated += usize::from(
                gate(&replay(&all, &others, None), &replay(&all, &[run], None)).needs_more_runs(),
            );
        }
    }
    assert!(repeated <= 9, "{repeated} of 25");
}
