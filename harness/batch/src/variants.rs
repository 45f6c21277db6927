//! Which variant is better? They run in turns until the answer is clear.
//! `docs/explanation/statistics.md` explains the method.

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

/// After this many runs of each variant, the batch looks whether the answer is clear. It ends at
/// the last number.
const INTERIM_ANALYSES: [usize; 4] = [5, 7, 10, 20];
/// The accepted probability that one look finds a difference where there is none. With the look
/// when the time is up, there are at most five, so that is 5 % for a batch.
const ALPHA: f64 = 0.01;
/// The batch gives up when this many runs of a variant were broken.
const MAX_BROKEN: usize = 3;
/// Ends the names of numbers that say in what share of the runs something has happened.
const SHARE: &str = "-runs";
/// These measure Quorate and the host, not the cluster.
const OVERHEAD: [MetricName; 3] = [
    MetricName::CommandToFirstFault,
    MetricName::BringUp,
    MetricName::LastCheckToExit,
];

/// A scenario on several variants of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Variants {
    /// The name of the scenario.
    pub(crate) scenario: String,
    /// The names of the variants. All others are compared with the first.
    pub(crate) names: Vec<String>,
    /// How often each one runs. By default, until the answer is clear.
    pub(crate) count: Option<usize>,
}

/// What the runs say about the variants.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct VariantComparison {
    /// The conclusion in sentences.
    pub conclusion: Vec<String>,
    /// The settings and versions in which the variants differ.
    pub differences: Vec<String>,
    /// The numbers, those that differ first.
    pub metrics: Vec<MetricComparison>,
}

/// One number in all runs.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct MetricComparison {
    /// Its name, as in a baseline.
    pub name: String,
    /// Its unit.
    pub unit: Unit,
    /// Its values in each variant.
    pub samples: Vec<Sample>,
}

/// The values of a number in one variant.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Sample {
    /// The name of the variant.
    pub variant: String,
    /// The value in each run that has one.
    pub values: Vec<f64>,
    /// Their median. For a share of the runs, their mean.
    pub typical: Option<f64>,
    /// The difference from the first variant, if both have values.
    pub change: Option<Change>,
    /// That and the difference in words.
    pub text: String,
}

/// How much higher a number is than in the first variant.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Change {
    /// The best estimate.
    pub by: f64,
    /// Its confidence interval of 95 %, for this number alone. Absent with too few runs.
    pub interval: Option<(f64, f64)>,
    /// What the runs show.
    pub significance: Significance,
}

/// What runs show about a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Significance {
    /// It is no accident, and large enough to matter.
    Different,
    /// More runs are needed.
    Unclear,
    /// It is too small to matter, if it exists.
    Negligible,
}

impl Variants {
    /// The variant whose turn it is, given the runs of each.
    pub(crate) fn next(&self, runs: &[Vec<&Summary>]) -> Option<usize> {
        let counts: Vec<usize> = runs.iter().map(|it| evaluated(it).len()).collect();
        let rounds = *counts.iter().min()?;
        let mut each = runs.iter().zip(&counts);
        let keeps_breaking = each.any(|(all, evaluated)| all.len() - evaluated >= MAX_BROKEN);
        let is_look = INTERIM_ANALYSES.contains(&rounds) && counts.iter().all(|it| *it == rounds);
        let mut all = runs.iter().flatten();
        let is_hopeless = is_look && all.all(|it| it.verdict != Verdict::Passed);
        let is_done = match self.count {
            Some(count) => rounds >= count,
            None => {
                rounds >= INTERIM_ANALYSES[INTERIM_ANALYSES.len() - 1]
                    || is_look && self.is_clear(runs)
            }
        };
        if is_done || is_hopeless || keeps_breaking {
            return None;
        }
        // A B, B A: a host that gets slower affects all equally.
        let mut waiting = (0..counts.len()).filter(|index| counts[*index] == rounds);
        if rounds % 2 == 0 {
            waiting.next()
        } else {
            waiting.next_back()
        }
    }

    fn is_clear(&self, runs: &[Vec<&Summary>]) -> bool {
        runs[1..].iter().all(|other| {
            let changes = self.changes(&runs[0], other);
            let clearest = changes.values().map(|change| change.significance).min();
            clearest != Some(Significance::Unclear)
        })
    }

    /// How each number of a variant differs from the first one.
    fn changes(&self, first: &[&Summary], other: &[&Summary]) -> IndexMap<String, Change> {
        let earlier = evaluated(first).len();
        let all = table(&[evaluated(first), evaluated(other)].concat());
        let runs = all.runs.len();
        let p_values = permutation::p_values(&all.metrics, runs, runs - earlier);
        let alpha = ALPHA / (self.names.len() - 1) as f64;
        let mut changes = IndexMap::new();
        for ((name, entry), p) in all.metrics.iter().zip(p_values) {
            let (before, after) = entry.samples.0.split_at(earlier);
            let [before, after] =
                [before, after].map(|side| side.iter().flatten().copied().collect::<Vec<_>>());
            let scale = Scale::of(name);
            let Some((by, typical)) = scale.change(&before, &after).zip(scale.typical(&before))
            else {
                continue;
            };
            let matters = |difference: f64| difference.abs() > entry.allow.of(typical);
            let interval = scale.interval(&before, &after);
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
        changes.extend(runs[1..].iter().map(|it| self.changes(&runs[0], it)));
        let mut metrics = Vec::new();
        for (name, entry) in table(&evaluated(&runs.concat())).metrics {
            let mut values = entry.samples.0.into_iter();
            let each = self.names.iter().zip(runs).zip(&changes);
            let samples: Vec<Sample> = each
                .map(|((variant, runs), changes)| {
                    let change = changes.get(&name).copied();
                    let own = values
                        .by_ref()
                        .take(evaluated(runs).len())
                        .flatten()
                        .collect();
                    Sample::of(variant, own, change, Scale::of(&name), entry.unit)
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
                if let Some(Significance::Different) = other.change.map(|it| it.significance)
                    && let Some((before, after)) = first.typical.zip(other.typical)
                {
                    sentences.push(format!(
                        "{} is {} with {}, and {} with {}.",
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
        let rounds = runs.iter().map(|it| evaluated(it).len()).min().unwrap_or(0);
        let has_passed = |runs: &Vec<&Summary>| runs.iter().any(|it| it.verdict == Verdict::Passed);
        let detail = if rounds > 0 && !runs.iter().all(has_passed) {
            "A variant has never passed, and only runs that pass have numbers. Loosen the limits of the scenario.".to_owned()
        } else if rounds < INTERIM_ANALYSES[0] {
            format!(
                "That takes at least {} runs of each variant, and one has only {rounds}.",
                INTERIM_ANALYSES[0]
            )
        } else if metrics
            .iter()
            .all(|it| it.significance() == Significance::Negligible)
        {
            "If there is one, it is too small to matter.".to_owned()
        } else {
            "More runs might show one in the numbers that are marked as unclear.".to_owned()
        };
        vec![format!("No difference that these runs can show. {detail}")]
    }

    /// What the runs themselves say about their clusters: an option may have overridden a variant.
    fn differences(&self, runs: &[Vec<&Summary>]) -> Vec<String> {
        let made = |runs: &[&Summary]| evaluated(runs).first().map(|it| Baseline::of_run(it));
        let Some(first) = made(&runs[0]) else {
            return Vec::new();
        };
        let mut lines = Vec::new();
        for (name, runs) in self.names.iter().zip(runs).skip(1) {
            let Some(other) = made(runs) else { continue };
            let mut all = first.differences(&other);
            all.retain(|it| it.setting != "topology");
            if all.is_empty() {
                lines.push(format!("{name} has the same settings as {}", self.names[0]));
            }
            lines.extend(all.iter().map(ToString::to_string));
        }
        lines
    }
}

impl MetricComparison {
    /// The clearest difference of any variant.
    pub(crate) fn significance(&self) -> Significance {
        let others = self.samples[1..].iter();
        let significance = others.map(|it| {
            it.change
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
        let typical = scale.typical(&values);
        let signed = |number: f64| {
            let sign = if number < 0.0 { "−" } else { "+" };
            format!("{sign}{}", value(number.abs(), unit))
        };
        let mut text = typical.map_or("no value".to_owned(), |it| value(it, unit));
        if let Some(change) = change {
            let interval = change
                .interval
                .map(|(low, high)| format!(" (between {} and {})", signed(low), signed(high)));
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

/// The runs that say something about the cluster.
fn evaluated<'a>(runs: &[&'a Summary]) -> Vec<&'a Summary> {
    let is_evaluated = |run: &&Summary| matches!(run.verdict, Verdict::Passed | Verdict::Failed);
    runs.iter().copied().filter(is_evaluated).collect()
}

/// The numbers of runs. One that has failed has ended early, so it counts only in `failed-runs`.
fn table(runs: &[&Summary]) -> Baseline {
    let has_passed = |run: &Summary| run.verdict == Verdict::Passed;
    let is_overhead = |name: &str| OVERHEAD.iter().any(|it| it.as_str() == name);
    let mut all = Baseline::of_run(&Summary::default());
    all.runs.clear();
    all.metrics.clear();
    for run in runs {
        let mut own = Baseline {
            metrics: metric::length_independent(run),
            ..Baseline::of_run(run)
        };
        own.metrics
            .retain(|name, _| has_passed(run) && !is_overhead(name));
        all.add(&own);
    }
    let mut shares = Vec::new();
    if !runs.iter().all(|run| has_passed(run)) {
        let failed = runs.iter().map(|run| Some(!has_passed(run)));
        shares.push((format!("failed{SHARE}"), metric::rate(failed)));
    }
    // A node may become NotReady in one variant only.
    for (name, entry) in &all.metrics {
        let each = runs.iter().zip(&entry.samples.0);
        let happened = each.map(|(run, value)| has_passed(run).then_some(value.is_some()));
        if let Some(step) = name.strip_suffix(MetricName::FaultToNotReady.as_str())
            && happened.clone().any(|it| it == Some(false))
        {
            shares.push((format!("{step}not-ready{SHARE}"), metric::rate(happened)));
        }
    }
    all.metrics.extend(shares);
    all
}

/// How the values of a number are summarized.
#[derive(Clone, Copy)]
enum Scale {
    /// By their ranks, so that one run on a busy host does not matter.
    Measured,
    /// They are 0 or 100 %, so only their mean says something.
    Share,
}

impl Scale {
    fn of(name: &str) -> Self {
        if name.ends_with(SHARE) {
            Self::Share
        } else {
            Self::Measured
        }
    }

    fn typical(self, values: &[f64]) -> Option<f64> {
        let spread = Spread::of(values.to_vec())?;
        Some(match self {
            Self::Measured => spread.median,
            Self::Share => values.iter().sum::<f64>() / spread.count as f64,
        })
    }

    fn change(self, before: &[f64], after: &[f64]) -> Option<f64> {
        match self {
            Self::Measured => evaluate::change(before, after),
            Self::Share => Some(self.typical(after)? - self.typical(before)?),
        }
    }

    /// The confidence interval of 95 % for the change.
    fn interval(self, before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
        match self {
            Self::Measured => interval_of_ranks(before, after),
            Self::Share => Some(interval_of_shares(before, after)),
        }
    }
}

/// Source: Hollander and Wolfe, Nonparametric Statistical Methods, section 4.3.
fn interval_of_ranks(before: &[f64], after: &[f64]) -> Option<(f64, f64)> {
    let mut differences = evaluate::differences(before, after);
    differences.sort_by(f64::total_cmp);
    let pairs = differences.len() as f64;
    let deviation = (pairs * (before.len() + after.len() + 1) as f64 / 12.0).sqrt();
    let outside = ((pairs / 2.0 - 1.96 * deviation) as usize).checked_sub(1)?;
    let high = differences[differences.len() - 1 - outside];
    Some((differences[outside], high))
}

/// Source: Agresti and Caffo, The American Statistician 54, 2000.
fn interval_of_shares(before: &[f64], after: &[f64]) -> (f64, f64) {
    let estimate = |values: &[f64]| {
        let runs = values.len() as f64 + 2.0;
        let share = (values.iter().sum::<f64>() + 100.0) / runs;
        (share, share * (100.0 - share) / runs)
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
