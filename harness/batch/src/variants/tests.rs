use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use quorate_reports::report::metrics::Metric;

fn variants(count: Option<usize>) -> Variants {
    Variants {
        scenario: "node-dies".to_owned(),
        names: vec!["50s".to_owned(), "20s".to_owned()],
        count,
    }
}

/// Simulates a run with the given grace period. In a third of the runs, the failed master was the
/// controller manager leader.
fn run(grace: f64, random: &mut StdRng) -> Summary {
    let takeover = if random.random_ratio(1, 3) { 17.0 } else { 0.0 };
    let metric = |name, seconds| Metric {
        name,
        machine: None,
        step: None,
        duration: Duration::from_secs_f64(seconds),
    };
    let not_ready = grace + takeover - random.random_range(0.0..8.0);
    Summary {
        verdict: Verdict::Passed,
        metrics: vec![
            metric(MetricName::FaultToNotReady, not_ready),
            metric(MetricName::HealToReady, random.random_range(5.0..25.0)),
            metric(MetricName::BringUp, grace),
        ],
        ..Summary::default()
    }
}

fn borrowed(runs: &[Vec<Summary>]) -> Vec<Vec<&Summary>> {
    runs.iter()
        .map(|variant| variant.iter().collect())
        .collect()
}

/// Simulates a batch of at most `max_runs` runs. Returns the order of the variants and the result.
fn simulate(
    variants: &Variants,
    max_runs: usize,
    mut run: impl FnMut(usize) -> Summary,
) -> (Vec<usize>, VariantComparison) {
    let mut runs = vec![Vec::new(); variants.names.len()];
    let mut turns = Vec::new();
    while turns.len() < max_runs
        && let Some(turn) = variants.next(&borrowed(&runs))
    {
        turns.push(turn);
        runs[turn].push(run(turn));
    }
    (turns, variants.comparison(&borrowed(&runs)))
}

fn different(comparison: &VariantComparison) -> Vec<&str> {
    let metrics = comparison.metrics.iter();
    let different = metrics.filter(|metric| metric.significance() == Significance::Different);
    different.map(|metric| metric.name.as_str()).collect()
}

#[test]
fn shorter_grace_period_is_detected_early() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..20 {
        let grace = |turn: usize| run([50.0, 20.0][turn], &mut random);
        let (turns, comparison) = simulate(&variants(None), 40, grace);
        assert_eq!(different(&comparison), ["fault-to-not-ready"]);
        assert!(turns.len() <= 14, "{turns:?}");
    }
}

#[test]
fn equal_variants_differ_in_less_than_one_of_twenty_batches() {
    let mut random = StdRng::seed_from_u64(2);
    let is_false_alarm = |_: &usize| {
        let (_, comparison) = simulate(&variants(None), 40, |_| run(50.0, &mut random));
        !different(&comparison).is_empty()
    };
    let false_alarms = (0..100).filter(is_false_alarm).count();
    assert!(false_alarms < 5, "{false_alarms}");
}

#[test]
fn variants_alternate_in_both_orders() {
    let mut random = StdRng::seed_from_u64(3);
    let (turns, comparison) = simulate(&variants(Some(3)), 40, |_| run(50.0, &mut random));
    assert_eq!(turns, [0, 1, 1, 0, 0, 1]);
    assert!(
        comparison.conclusion[0].contains("only 3"),
        "{comparison:?}"
    );
    assert_eq!(comparison.differences, ["20s has the same settings as 50s"]);
}

#[test]
fn failures_are_a_difference_but_errors_are_not() {
    let mut random = StdRng::seed_from_u64(4);
    let mut with = |verdict| {
        simulate(&variants(None), 40, |turn| Summary {
            verdict: [Verdict::Passed, verdict][turn],
            ..run(50.0, &mut random)
        })
    };
    assert_eq!(different(&with(Verdict::Failed).1), ["failed-runs"]);
    let (turns, comparison) = with(Verdict::Error);
    assert_eq!(turns, [0, 1, 1, 1]);
    assert!(different(&comparison).is_empty());
}

#[test]
fn occasional_failures_are_unclear_and_constant_failures_stop_the_batch() {
    let mut random = StdRng::seed_from_u64(5);
    let mut with = |fails: &dyn Fn(usize, usize) -> bool| {
        let mut number = 0;
        let (turns, comparison) = simulate(&variants(None), 20, |turn| {
            number += 1;
            let mut run = run(50.0, &mut random);
            if fails(turn, number) {
                run.verdict = Verdict::Failed;
            }
            run
        });
        (turns.len(), comparison.conclusion.concat())
    };
    let (_, rarely) = with(&|turn, number| turn == 1 && number < 4);
    assert!(rarely.contains("More runs might show one"), "{rarely}");
    let (runs, always) = with(&|_, _| true);
    assert!(runs == 10 && always.contains("never passed"), "{always}");
}

#[test]
fn not_ready_in_only_one_variant_is_a_difference() {
    let mut random = StdRng::seed_from_u64(6);
    let (_, comparison) = simulate(&variants(None), 40, |turn| {
        let mut run = run(20.0, &mut random);
        run.metrics
            .retain(|metric| turn == 1 || metric.name != MetricName::FaultToNotReady);
        run
    });
    assert_eq!(different(&comparison), ["not-ready-runs"]);
}

#[test]
fn interval_of_ranks_matches_published_tables() {
    let before = [0.0, 1.0, 2.0, 3.0, 4.0];
    let after = [10.0, 20.0, 30.0, 40.0, 50.0];
    // The third of 25 differences from each end.
    assert_eq!(interval_of_ranks(&before, &after), Some((8.0, 48.0)));
    assert_eq!(interval_of_ranks(&before[..3], &after[..3]), None);
    assert_eq!(interval_of_ranks(&[], &[]), None);
}
