//! The result of comparing runs with a baseline, as the event log stores it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::named::named;

/// New runs of a scenario compared with earlier ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Comparison {
    /// Name of the scenario.
    pub scenario: String,
    /// The earlier runs.
    pub before: Side,
    /// The new runs.
    pub after: Side,
    /// The settings that differ between them, sorted by name.
    pub differences: Vec<Difference>,
    /// Highest accepted probability of a false alarm, for all metrics together.
    pub alpha: f64,
    /// How many new runs are needed to tell a change from chance. Only set if there are fewer.
    pub needed: Option<usize>,
    /// The result for each metric.
    pub findings: Vec<MetricResult>,
}

/// One side of a comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Side {
    /// The baseline file that the runs come from, if any.
    pub file: Option<String>,
    /// The ids of the runs.
    pub runs: Vec<String>,
}

/// A setting that differs between the two sides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Difference {
    /// Name of the setting.
    pub setting: String,
    /// Its earlier value, if known.
    pub before: Option<String>,
    /// Its new value, if known.
    pub after: Option<String>,
}

/// The result for one metric.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Finding")]
pub struct MetricResult {
    /// Id of the metric.
    pub metric: String,
    /// Unit of all values except `p`.
    pub unit: Unit,
    /// The earlier values.
    pub before: Option<Spread>,
    /// The new values.
    pub after: Option<Spread>,
    /// How much the metric changed: the Hodges-Lehmann estimate.
    pub change: Option<f64>,
    /// How much worse it may get.
    pub allowed: f64,
    /// Probability that chance alone makes any metric differ this much.
    pub p: Option<f64>,
    /// The conclusion.
    pub conclusion: Conclusion,
}

impl MetricResult {
    /// The name of a metric such as `step-3.fault-to-not-ready`, without its step.
    fn without_step(&self) -> Option<&str> {
        Some(self.metric.strip_prefix("step-")?.split_once('.')?.1)
    }
}

/// The distribution of some values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Spread {
    /// Number of values.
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
    /// The distribution of some values. None if there are none.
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

/// What a comparison concludes about a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Evaluation")]
pub enum Conclusion {
    /// Worse by more than is allowed, and not by chance.
    Regressed,
    /// Worse, not by chance, but within the limit.
    Tolerated,
    /// Better, and not by chance.
    Improved,
    /// Worse by more than is allowed, but perhaps by chance.
    Unclear,
    /// Any difference may be chance.
    Same,
    /// One side has no values.
    Absent,
}

impl Comparison {
    /// Why the baseline says nothing about these runs, with a fix.
    pub fn mismatch(&self) -> Option<&'static str> {
        if self.findings.iter().all(|it| it.change.is_none()) {
            return Some("the baseline has none of the metrics of these runs: save it again");
        }
        let is_in_all = |values: Option<Spread>, side: &Side| {
            values.is_some_and(|it| it.count == side.runs.len())
        };
        let mut old = self
            .findings
            .iter()
            .filter(|it| it.after.is_none() && is_in_all(it.before, &self.before));
        let new = self
            .findings
            .iter()
            .filter(|it| it.before.is_none() && is_in_all(it.after, &self.after));
        let new = Vec::from_iter(new.filter_map(MetricResult::without_step));
        let has_moved = old.any(|it| it.without_step().is_some_and(|name| new.contains(&name)));
        // In a few runs, chance decides which step hits a leader.
        (has_moved && self.needed.is_none())
            .then_some("the steps of the scenario have changed since the baseline: save it again")
    }

    /// Whether any metric regressed.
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
    fn the_median_of_an_even_number_of_values() {
        let spread = Spread::of(vec![3.0, 1.0, 2.0, 10.0]).unwrap();
        assert!((spread.median - 2.5).abs() < 1e-9 && spread.count == 4);
        assert!((spread.min - 1.0).abs() < 1e-9 && (spread.max - 10.0).abs() < 1e-9);
        assert_eq!(Spread::of(Vec::new()), None);
    }
}
