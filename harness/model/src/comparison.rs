//! The result of comparing runs with a baseline, as stored in the event log.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::gap::{Accepted, Gap};
use crate::named::named;

/// A comparison of new runs of a scenario with baseline runs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Comparison {
    /// The name of the scenario.
    pub scenario: String,
    /// The baseline runs.
    pub before: Side,
    /// The new runs.
    pub after: Side,
    /// The settings that differ between the two sides, sorted by name.
    pub differences: Vec<Difference>,
    /// The significance level: the accepted probability of a false alarm across all metrics.
    pub alpha: f64,
    /// The number of new runs required for statistical significance. Set only if there are too few.
    pub needed: Option<usize>,
    /// Whether the runs are so close to the baseline that no more are needed.
    #[serde(default)]
    pub looks_normal: bool,
    /// The result for each metric.
    pub findings: Vec<MetricResult>,
    /// The IDs of the new runs that were left out, because they did not pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded: Vec<String>,
    /// The user's reason for each accepted gap of the comparison, by its ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: BTreeMap<String, String>,
}

/// One side of a comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Side {
    /// The baseline file that the runs were read from, if any.
    pub file: Option<String>,
    /// The run IDs.
    pub runs: Vec<String>,
}

/// A setting that differs between the two sides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Difference {
    /// The name of the setting.
    pub setting: String,
    /// The value in the baseline runs, if known.
    pub before: Option<String>,
    /// The value in the new runs, if known.
    pub after: Option<String>,
}

/// The result for one metric.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Finding")]
pub struct MetricResult {
    /// The metric ID.
    pub metric: String,
    /// The unit of all values except `p`.
    pub unit: Unit,
    /// The distribution in the baseline runs.
    pub before: Option<Spread>,
    /// The distribution in the new runs.
    pub after: Option<Spread>,
    /// The change in the metric (Hodges-Lehmann estimate).
    pub change: Option<f64>,
    /// The largest deterioration that is tolerated.
    pub allowed: f64,
    /// The p-value: the probability that chance alone makes any metric differ this much.
    pub p: Option<f64>,
    /// The conclusion for this metric.
    pub conclusion: Conclusion,
}

impl MetricResult {
    /// Strips the step from a metric ID such as `step-3.fault-to-not-ready`.
    fn without_step(&self) -> Option<&str> {
        Some(self.metric.strip_prefix("step-")?.split_once('.')?.1)
    }
}

/// Summary statistics for a set of values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Spread {
    /// The number of values.
    pub count: usize,
    /// The lowest value.
    pub min: f64,
    /// The median.
    pub median: f64,
    /// The highest value.
    pub max: f64,
}

named! {
    /// The unit of a metric.
    #[derive(JsonSchema)]
    pub enum Unit {
        /// Seconds.
        Seconds = "s",
        /// Milliseconds.
        Milliseconds = "ms",
        /// Percent. Changes are in percentage points.
        Percent = "%",
        /// A count.
        Times = "times",
    }
}

impl Spread {
    /// Summarizes `values`. Returns `None` if there are no values.
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let count = values.len();
        let upper = values.len() / 2;
        let median = f64::midpoint(*values.get(upper)?, values[(count - 1) / 2]);
        Some(Self {
            count,
            min: values[0],
            median,
            max: values[count - 1],
        })
    }
}

/// The conclusion of a comparison for one metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Evaluation")]
pub enum Conclusion {
    /// Significantly worse, and beyond the tolerance.
    Regressed,
    /// Significantly worse, but within the tolerance.
    Tolerated,
    /// Significantly better.
    Improved,
    /// Worse beyond the tolerance, but not statistically significant.
    Unclear,
    /// No significant difference.
    Same,
    /// One side has no values.
    Absent,
}

impl Comparison {
    /// Returns what the comparison failed to cover.
    pub fn gaps(&self) -> Vec<Gap> {
        const SAVE: &str = "save a new baseline with `--save-baseline`";
        let scenario = &self.scenario;
        let what = format!("the comparison of {scenario}");
        let mut gaps = Vec::new();
        if let Some(reason) = self.mismatch() {
            gaps.push(Gap::new(
                format!("baseline:{scenario}"),
                &what,
                reason,
                SAVE,
            ));
        }
        // Only a baseline file makes the comparison a gate.
        if self.before.file.is_some() {
            if !self.excluded.is_empty() {
                let reason = format!("these runs did not pass: {}", self.excluded.join(", "));
                gaps.push(Gap::new(
                    format!("failed-runs:{scenario}"),
                    &what,
                    reason,
                    "see their reports",
                ));
            }
            if let Some(needed) = self.needed.filter(|_| !self.looks_normal) {
                let reason = format!("it needs at least {needed} new runs that pass");
                gaps.push(Gap::new(
                    format!("too-few-runs:{scenario}"),
                    &what,
                    reason,
                    "compare more runs",
                ));
            }
            for client in self
                .findings
                .iter()
                .filter_map(|result| self.unmeasured_client(result))
            {
                let what = format!("{client} in {scenario}");
                let reason = "the baseline measures it, but the new runs do not";
                gaps.push(Gap::new(
                    format!("client:{client}"),
                    what,
                    reason,
                    format!("restore the client, or {SAVE}"),
                ));
            }
        }
        let accepted = Accepted(self.accepted.clone());
        gaps.into_iter().map(|gap| accepted.apply(gap)).collect()
    }

    /// Records which of the comparison's gaps the user accepts.
    pub fn accept(&mut self, accepted: &Accepted) {
        for gap in self.gaps() {
            if let Some(reason) = accepted.reason(&gap.id) {
                self.accepted.insert(gap.id, reason.clone());
            }
        }
    }

    /// Returns the client of a metric that every baseline run has, but some new run lacks.
    fn unmeasured_client<'a>(&self, result: &'a MetricResult) -> Option<&'a str> {
        let count = |values: Option<Spread>| values.map_or(0, |spread| spread.count);
        let is_lost = count(result.before) == self.before.runs.len()
            && count(result.after) < self.after.runs.len();
        let mut kinds = [".longest-outage", ".lost-writes", ".staleness"].into_iter();
        kinds
            .find_map(|kind| result.metric.strip_suffix(kind))
            .filter(|_| is_lost)
    }

    /// Returns the reason why the baseline is not comparable with the new runs, if any.
    fn mismatch(&self) -> Option<&'static str> {
        if self.findings.iter().all(|result| result.change.is_none()) {
            return Some("the baseline has no metrics in common with these runs");
        }
        let is_in_all = |values: Option<Spread>, side: &Side| {
            values.is_some_and(|spread| spread.count == side.runs.len())
        };
        let mut old = self
            .findings
            .iter()
            .filter(|result| result.after.is_none() && is_in_all(result.before, &self.before));
        let new = self
            .findings
            .iter()
            .filter(|result| result.before.is_none() && is_in_all(result.after, &self.after));
        let new: Vec<_> = new.filter_map(MetricResult::without_step).collect();
        let has_moved = old.any(|result| {
            result
                .without_step()
                .is_some_and(|name| new.contains(&name))
        });
        // With only a few runs, chance can decide which step hits a leader.
        (has_moved && self.needed.is_none())
            .then_some("the scenario's steps changed after the baseline was saved")
    }

    /// Returns true if the runs look worse than their baseline, but are too few to confirm it.
    pub fn needs_more_runs(&self) -> bool {
        self.before.file.is_some() && self.needed.is_some() && !self.looks_normal
    }

    /// Returns true if any metric regressed.
    pub fn regressed(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.conclusion == Conclusion::Regressed)
    }
}

impl std::fmt::Display for Conclusion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Regressed => "REGRESSED",
            Self::Tolerated => "allowed",
            Self::Improved => "improved",
            Self::Unclear => "unclear",
            Self::Same => "same",
            Self::Absent => "absent",
        })
    }
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = |side: &Option<String>| side.clone().unwrap_or_else(|| "unknown".to_owned());
        write!(
            f,
            "{}: {} → {}",
            self.setting,
            value(&self.before),
            value(&self.after)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_averages_middle_values_for_even_count() {
        let spread = Spread::of(vec![3.0, 1.0, 2.0, 10.0]).unwrap();
        assert!((spread.median - 2.5).abs() < 1e-9 && spread.count == 4);
        assert!((spread.min - 1.0).abs() < 1e-9 && (spread.max - 10.0).abs() < 1e-9);
        assert_eq!(Spread::of(Vec::new()), None);
    }
}
