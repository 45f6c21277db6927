//! Compares variants of a cluster by running one scenario on each of them in turn.
//!
//! The metrics are compared with a permutation test at a few fixed run counts. The batch stops as
//! soon as a difference is significant, or all differences are negligible.

use indexmap::IndexMap;
use quorate_model::comparison::{Spread, Unit};
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use quorate_reports::compare::baseline::Baseline;
use quorate_reports::compare::{evaluate, metric, permutation};
use quorate_reports::report::Summary;
use quorate_reports::report::metrics::MetricName;
use quorate_reports::report::regression::value;

/// The numbers of runs per variant at which the batch checks for a conclusive result. The last
/// entry is the maximum.
const INTERIM_ANALYSES: [usize; 4] = [5, 7, 10, 20];
/// The significance level of each analysis. Including the analysis at the time limit, there are at
/// most five, so a batch's false-positive rate is at most 5%.
const ALPHA: f64 = 0.01;
/// The batch stops once this many runs of a variant have ended with an error.
const MAX_ERRORS: usize = 3;
/// The name suffix of metrics that give the percentage of runs in which an event occurred.
const RATE_SUFFIX: &str = "-runs";
/// Metrics that measure Quorate and the host rather than the cluster.
const OVERHEAD: [MetricName; 3] = [
    MetricName::CommandToFirstFault,
    MetricName::BringUp,
    MetricName::LastCheckToExit,
];

/// A scenario to run on several variants of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Variants {
    /// The scenario name.
    pub(crate) scenario: String,
    /// The variant names. All other variants are compared with the first.
    pub(crate) names: Vec<String>,
    /// The number of runs per variant. If `None`, runs continue until the result is conclusive.
    pub(crate) count: Option<usize>,
}

/// The result of comparing variants.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct VariantComparison {
    /// The conclusion, one sentence per entry.
    pub conclusion: Vec<String>,
    /// The settings and versions in which the variants differ.
    pub differences: Vec<String>,
    /// The compared metrics, with significant differences first.
    pub metrics: Vec<MetricComparison>,
}

/// One metric across all variants.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct MetricComparison {
    /// The metric's ID, as used in baselines.
    pub name: String,
    /// The metric's unit.
    pub unit: Unit,
    /// The values for each variant.
    pub samples: Vec<Sample>,
}

/// The values of one metric in one variant.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Sample {
    /// The variant name.
    pub variant: String,
    /// The value in each run that has this metric.
    pub values: Vec<f64>,
    /// The median of the values, or the mean for a percentage of runs.
    pub typical: Option<f64>,
    /// The difference from the first variant, if both have values.
    pub change: Option<Change>,
    /// The typical value and the difference, formatted for display.
    pub text: String,
}

/// A metric's difference from the first variant.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Change {
    /// The estimated difference. Positive if this variant's value is higher.
    pub by: f64,
    /// The 95% confidence interval, not adjusted for multiple metrics. Absent with too few runs.
    pub interval: Option<(f64, f64)>,
    /// Whether the difference is significant.
    pub significance: Significance,
}

/// The significance of a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Significance {
    /// The difference is statistically significant and exceeds the metric's tolerance.
    Different,
    /// More runs are needed.
    Unclear,
    /// The confidence interval lies within the metric's tolerance.
    Negligible,
}

impl Variants {
    /// Returns the index of the variant to run next, or `None` if the batch is complete. `runs`
    /// holds the finished runs of each variant.
    pub(crate) fn next(&self, runs: &[Vec<&Summary>]) -> Option<usize> {
        let counts: Vec<usize> = runs
            .iter()
            .map(|variant| runs_with_verdict(variant).len())
            .collect();
        let rounds = *counts.iter().min()?;
        let mut runs_and_counts = runs.iter().zip(&counts);
        let has_too_many_errors =
            runs_and_counts.any(|(all, evaluated)| all.len() - evaluated >= MAX_ERRORS);
        let is_analysis =
            INTERIM_ANALYSES.contains(&rounds) && counts.iter().all(|count| *count == rounds);
        let mut all = runs.iter().flatten();
        let has_only_failures = is_analysis && all.all(|run| run.verdict != Verdict::Passed);
        let is_done = match self.count {
            Some(count) => rounds >= count,
            None => {
                rounds >= INTERIM_ANALYSES[INTERIM_ANALYSES.len() - 1]
                    || is_analysis && self.is_conclusive(runs)
            }
        };
        if is_done || has_only_failures || has_too_many_errors {
            return None;
        }
        // Alternate the order (A B, B A) so that a gradually slowing host affects all variants
        // equally.
        let mut waiting = (0..counts.len()).filter(|index| counts[*index] == rounds);
        if rounds % 2 == 0 {
            waiting.next()
        } else {
            waiting.next_back()
        }
    }

    fn is_conclusive(&self, runs: &[Vec<&Summary>]) -> bool {
        runs[1..].iter().all(|other| {
            let changes = self.changes(&runs[0], other);
            let clearest = changes.values().map(|change| change.significance).min();
            clearest != Some(Significance::Unclear)
        })
    }

    /// Returns each metric's difference between a variant and the first one.
    fn changes(&self, first: &[&Summary], other: &[&Summary]) -> IndexMap<String, Change> {
        let earlier = runs_with_verdict(first).len();
        let combined =
            tabulate_metrics(&[runs_with_verdict(first), runs_with_verdict(other)].concat());
        let runs = combined.runs.len();
        let p_values = permutation::p_values(&combined.metrics, runs, runs - earlier);
        let alpha = ALPHA / (self.names.len() - 1) as f64;
        let mut changes = IndexMap::new();
        for ((name, entry), p) in combined.metrics.iter().zip(p_values) {
            let (before, after) = entry.samples.0.split_at(earlier);
            let [before, after] =
                [before, after].map(|side| side.iter().flatten().copied().collect::<Vec<_>>());
            let scale = Scale::of(name);
            let Some((by, typical)) = scale
                .change(&before, &after)
                .zip(scale.typical_value(&before))
            else {
                continue;
            };
            let matters = |difference: f64| difference.abs() > entry.allow.of(typical);
            let interval = scale.confidence_interval(&before, &after);
            let significance = match interval {
                _ if p <= alpha && matters(by) => Significance::Different,
                Some((low, high)) if !matters(low) && !matters(high) => Significance::Negligible,
                _ => Significance::Unclear,
            };
            let change = Change {
                by,
                interval,
                significance,
            };
            changes.insert(name.clone(), change);
        }
        changes
    }

    pub(crate) fn comparison(&self, runs: &[Vec<&Summary>]) -> VariantComparison {
        let mut changes = vec![IndexMap::new()];
        changes.extend(runs[1..].iter().map(|other| self.changes(&runs[0], other)));
        let mut metrics = Vec::new();
        for (name, entry) in tabulate_metrics(&runs_with_verdict(&runs.concat())).metrics {
            let mut values = entry.samples.0.into_iter();
            let variants = self.names.iter().zip(runs).zip(&changes);
            let samples: Vec<Sample> = variants
                .map(|((variant, runs), changes)| {
                    let change = changes.get(&name).copied();
                    let variant_values = values
                        .by_ref()
                        .take(runs_with_verdict(runs).len())
                        .flatten()
                        .collect();
                    Sample::of(
                        variant,
                        variant_values,
                        change,
                        Scale::of(&name),
                        entry.unit,
                    )
                })
                .collect();
            let mut all = samples.iter().flat_map(|sample| &sample.values);
            if all.any(|value| *value > 0.0) {
                metrics.push(MetricComparison {
                    name,
                    unit: entry.unit,
                    samples,
                });
            }
        }
        metrics.sort_by_key(MetricComparison::significance);
        VariantComparison {
            conclusion: self.conclusion(runs, &metrics),
            differences: self.differences(runs),
            metrics,
        }
    }

    fn conclusion(&self, runs: &[Vec<&Summary>], metrics: &[MetricComparison]) -> Vec<String> {
        let mut sentences = Vec::new();
        for metric in metrics {
            let first = &metric.samples[0];
            for other in &metric.samples[1..] {
                if let Some(Significance::Different) =
                    other.change.map(|change| change.significance)
                    && let Some((before, after)) = first.typical.zip(other.typical)
                {
                    sentences.push(format!(
                        "{}: {} with {}, compared to {} with {}.",
                        metric.name,
                        value(after, metric.unit),
                        other.variant,
                        value(before, metric.unit),
                        first.variant
                    ));
                }
            }
        }
        if !sentences.is_empty() {
            return sentences;
        }
        let rounds = runs
            .iter()
            .map(|variant| runs_with_verdict(variant).len())
            .min()
            .unwrap_or(0);
        let has_passed =
            |runs: &Vec<&Summary>| runs.iter().any(|run| run.verdict == Verdict::Passed);
        let detail = if rounds > 0 && !runs.iter().all(has_passed) {
            "One variant never passed, and only passing runs provide metrics. Relax the scenario's thresholds.".to_owned()
        } else if rounds < INTERIM_ANALYSES[0] {
            format!(
                "At least {} runs per variant are required, but one variant has only {rounds}.",
                INTERIM_ANALYSES[0]
            )
        } else if metrics
            .iter()
            .all(|metric| metric.significance() == Significance::Negligible)
        {
            "Any difference is within the tolerance.".to_owned()
        } else {
            "More runs might show one in the metrics marked as unclear.".to_owned()
        };
        vec![format!("No significant difference was found. {detail}")]
    }

    /// Lists the differences in the settings that the runs recorded. These may not match the
    /// variant definitions, because a command-line option can override a variant.
    fn differences(&self, runs: &[Vec<&Summary>]) -> Vec<String> {
        let environment = |runs: &[&Summary]| {
            runs_with_verdict(runs)
                .first()
                .map(|run| Baseline::of_run(run))
        };
        let Some(first) = environment(&runs[0]) else {
            return Vec::new();
        };
        let mut lines = Vec::new();
        for (name, runs) in self.names.iter().zip(runs).skip(1) {
            let Some(other) = environment(runs) else {
                continue;
            };
            let mut all = first.differences(&other);
            all.retain(|difference| difference.setting != "topology");
            if all.is_empty() {
                lines.push(format!("{name} has the same settings as {}", self.names[0]));
            }
            lines.extend(all.iter().map(ToString::to_string));
        }
        lines
    }
}

impl MetricComparison {
    /// Returns the strongest significance among the variants.
    pub(crate) fn significance(&self) -> Significance {
        let others = self.samples[1..].iter();
        let significance = others.map(|sample| {
            sample
                .change
                .map_or(Significance::Unclear, |change| change.significance)
        });
        significance.min().unwrap_or(Significance::Unclear)
    }
}

impl Sample {
    fn of(
        variant: &str,
        values: Vec<f64>,
        change: Option<Change>,
        scale: Scale,
        unit: Unit,
    ) -> Self {
        let typical = scale.typical_value(&values);
        let signed = |number: f64| {
            let sign = if number < 0.0 { "−" } else { "+" };
            format!("{sign}{}", value(number.abs(), unit))
        };
        let mut text = typical.map_or("no value".to_owned(), |typical| value(typical, unit));
        if let Some(change) = change {
            let interval = change
                .interval
                .map(|(low, high)| format!(" (95% CI {} to {})", signed(low), signed(high)));
            let significance = match change.significance {
                Significance::Different => "different",
                Significance::Unclear => "unclear",
                Significance::Negligible => "negligible",
            };
            let interval = interval.unwrap_or_default();
            text += &format!(", {}{interval}: {significance}", signed(change.by));
        }
        Self {
            variant: variant.to_owned(),
            values,
            typical,
            change,
            text,
        }
    }
}

/// Returns the runs that passed or failed.
fn runs_with_verdict<'a>(runs: &[&'a Summary]) -> Vec<&'a Summary> {
    let is_evaluated = |run: &&Summary| matches!(run.verdict, Verdict::Passed | Verdict::Failed);
    runs.iter().copied().filter(is_evaluated).collect()
}

/// Tabulates the runs' metrics. A failed run ends early, so it contributes only to `failed-runs`.
fn tabulate_metrics(runs: &[&Summary]) -> Baseline {
    let has_passed = |run: &Summary| run.verdict == Verdict::Passed;
    let is_overhead = |name: &str| OVERHEAD.iter().any(|metric| metric.as_str() == name);
    let mut all = Baseline::of_run(&Summary::default());
    all.runs.clear();
    all.metrics.clear();
    for run in runs {
        let mut run_metrics = Baseline {
            metrics: metric::length_independent(run),
            ..Baseline::of_run(run)
        };
        run_metrics
            .metrics
            .retain(|name, _| has_passed(run) && !is_overhead(name));
        all.add(&run_metrics);
    }
    let mut rates = Vec::new();
    if !runs.iter().all(|run| has_passed(run)) {
        let failed = runs.iter().map(|run| Some(!has_passed(run)));
        rates.push((format!("failed{RATE_SUFFIX}"), metric::rate(failed)));
    }
    // A node may become NotReady in only one variant.
    for (name, entry) in &all.metrics {
        let runs_and_values = runs.iter().zip(&entry.samples.0);
        let happened =
            runs_and_values.map(|(run, value)| has_passed(run).then_some(value.is_some()));
        if let Some(step) = name.strip_suffix(MetricName::FaultToNotReady.as_str())
            && happened.clone().any(|occurred| occurred == Some(false))
        {
            rates.push((
                format!("{step}not-ready{RATE_SUFFIX}"),
                metric::rate(happened),
            ));
        }
    }
    all.metrics.extend(rates);
    all
}

/// How a metric's values are summarized.
#[derive(Clone, Copy)]
enum Scale {
    /// Summarized by rank, so that a single run on a busy host has little effect.
    Measured,
    /// Each value is 0% or 100%, so only the mean is meaningful.
    Rate,
}

impl Scale {
    fn of(name: &str) -> Self {
        if name.ends_with(RATE_SUFFIX) {
            Self::Rate
        } else {
            Self::Measured
        }
    }

    fn typical_value(self, values: &[f64]) -> Option<f64> {
        let spread = Spread::of(values.to_vec())?;
        Some(match self {
            Self::Measured => spread.median,
            Self::Rate => values.iter().sum::<f64>() / spread.count as f64,
        })
    }

    fn change(self, before: &[f64], after: &[f64]) -> Option<f64> {
        match self {
            Self::Measured => evaluate::change(before, after),
            Self::Rate => Some(self.typical_value(after)? - self.typical_value(before)?),
        }
    }

    /// Returns the 95% confidence interval for the change.
    fn confidence_interval(self, before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
        match self {
            Self::Measured => interval_of_ranks(before, after),
            Self::Rate => Some(interval_of_rates(before, after)),
        }
    }
}

/// The Hodges-Lehmann interval (Hollander and Wolfe, Nonparametric Statistical Methods, section
/// 4.3).
fn interval_of_ranks(before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
    let mut differences = evaluate::differences(before, after);
    differences.sort_by(f64::total_cmp);
    let pairs = differences.len() as f64;
    let deviation = (pairs * (before.len() + after.len() + 1) as f64 / 12.0).sqrt();
    let outside = ((pairs / 2.0 - 1.96 * deviation) as usize).checked_sub(1)?;
    let high = differences[differences.len() - 1 - outside];
    Some((differences[outside], high))
}

/// The adjusted Wald interval (Agresti and Caffo, The American Statistician 54, 2000).
fn interval_of_rates(before: &[f64], after: &[f64]) -> (f64, f64) {
    let estimate = |values: &[f64]| {
        let runs = values.len() as f64 + 2.0;
        let rate = (values.iter().sum::<f64>() + 100.0) / runs;
        (rate, rate * (100.0 - rate) / runs)
    };
    let (old, old_variance) = estimate(before);
    let (new, new_variance) = estimate(after);
    let margin = 1.96 * (old_variance + new_variance).sqrt();
    (
        (new - old - margin).max(-100.0),
        (new - old + margin).min(100.0),
    )
}

#[cfg(test)]
mod tests;
