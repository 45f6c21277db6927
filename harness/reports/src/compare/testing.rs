//! Synthetic baselines for tests.

use std::collections::BTreeMap;

use quorate_model::comparison::Unit;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_saphyr::FlowSeq;

use super::baseline::{Baseline, BaselineEntry, FORMAT, Tolerance, WorseDirection};

/// Builds a baseline with the given `time-to-healthy` times. `batch` is the prefix of the run IDs.
pub(super) fn baseline(bring_ups: &[f64], batch: usize) -> Baseline {
    let rows: Vec<Vec<f64>> = bring_ups.iter().map(|value| vec![*value]).collect();
    of_rows(&["time-to-healthy"], &rows, batch)
}

/// Builds a baseline with the given metrics and one row of values per run.
pub(super) fn of_rows(ids: &[&str], rows: &[Vec<f64>], batch: usize) -> Baseline {
    let metric = |(column, id): (usize, &&str)| {
        let samples = FlowSeq(rows.iter().map(|row| Some(row[column])).collect());
        let allow = Tolerance {
            percent: 25.0,
            at_least: 1.0,
        };
        (
            (*id).to_owned(),
            BaselineEntry {
                unit: Unit::Seconds,
                worse: WorseDirection::Higher,
                allow,
                noisy: false,
                samples,
            },
        )
    };
    Baseline {
        quorate_baseline: FORMAT,
        scenario: "kill".to_owned(),
        environment: BTreeMap::from([("load-balancer.fall".to_owned(), "3".to_owned())]),
        runs: (0..rows.len())
            .map(|run| format!("{batch}-{run}"))
            .collect(),
        cells: Vec::new(),
        injected: Vec::new(),
        faults: Default::default(),
        metrics: ids.iter().enumerate().map(metric).collect(),
    }
}

/// Generates realistic noise: skewed, and correlated within a run as on a busy host.
pub(super) struct Noise(StdRng);

impl Noise {
    pub(super) fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    /// Generates runs whose metrics are about 10. The first metric is multiplied by `factor`.
    pub(super) fn rows(&mut self, runs: usize, metrics: usize, factor: f64) -> Vec<Vec<f64>> {
        (0..runs).map(|_| self.row(metrics, factor)).collect()
    }

    fn row(&mut self, metrics: usize, factor: f64) -> Vec<f64> {
        let busy = if self.0.random_bool(0.1) { 1.3 } else { 1.0 };
        let mut row: Vec<f64> = (0..metrics)
            .map(|_| {
                // A sum of three uniform values is nearly normal, and its square is skewed like
                // measured durations.
                let bell: f64 = (0..3).map(|_| self.0.random_range(-1.0..1.0)).sum();
                10.0 * busy * (1.0 + 0.03 * bell).powi(2)
            })
            .collect();
        row[0] *= factor;
        row
    }
}
