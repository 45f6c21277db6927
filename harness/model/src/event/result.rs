//! The result of an invariant. The engine measures it once, and all reports print that.

use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Moment;
use crate::named::named;
use crate::text::{format_duration, time};

/// The time that invariants and numbers cover, in seconds since the run started.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Window {
    /// When the first step began.
    pub from: Moment,
    /// When the steps and the health check after them had ended.
    pub steps_ended: Moment,
    /// When Quorate stopped waiting for evidence.
    pub to: Moment,
}

named! {
    /// What a run has shown about an invariant.
    #[derive(Default, JsonSchema)]
    pub enum InvariantOutcome {
        /// There is evidence that it was never violated.
        Held = "held",
        /// There is evidence that it was violated.
        Violated = "violated",
        /// The evidence is not enough for either.
        #[default]
        Inconclusive = "inconclusive",
    }
}

/// The result of an invariant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct InvariantResult {
    /// Whether it has held.
    pub outcome: InvariantOutcome,
    /// The number of a limit, if it could be measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub measurement: Option<Measurement>,
    /// How it was violated, or why it was not judged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When that began, in seconds since the run started, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Moment>,
    /// The times that did not count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub excluded: Vec<Exclusion>,
    /// The longest time without evidence, in seconds.
    #[serde(with = "crate::seconds")]
    #[schemars(with = "f64")]
    pub unobserved: Duration,
}

/// Time that an invariant has left out.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Exclusion {
    /// The machine of the client or the containers, unless the client runs on the host.
    pub machine: Option<String>,
    /// Why it was left out.
    pub why: String,
    /// How many seconds were left out.
    #[serde(rename = "seconds", with = "crate::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
}

/// The one number of a limit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Measurement {
    /// What was measured, such as `longest outage`.
    pub name: String,
    /// The unit of `value` and `limit`.
    pub unit: Unit,
    /// The number.
    pub value: f64,
    /// The number must be below this. A count must be 0, so its limit is 1.
    pub threshold: f64,
    /// Whether the number was still growing when the run ended.
    pub is_truncated: bool,
}

/// The unit of a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "MeasurementUnit")]
pub enum Unit {
    /// Seconds.
    Seconds,
    /// Seconds, which reports show as milliseconds.
    Latency,
    /// Seconds by which a read was behind the writes.
    Staleness,
    /// Percent.
    Percent,
    /// How often something went wrong.
    Count,
}

impl Measurement {
    /// Whether the number has reached its limit.
    pub fn is_violation(&self) -> bool {
        // A limit of zero allows only zero.
        self.value >= self.threshold && self.value > 0.0
    }

    /// The number with its unit, such as `at least 6.9 s`.
    pub fn amount(&self) -> String {
        let at_least = if self.is_truncated { "at least " } else { "" };
        let short = self.unit.short(self.value);
        // A number below its limit must not look the same as the limit.
        if !self.is_violation() && short == self.unit.short(self.threshold) {
            let unit = if self.unit == Unit::Percent { "%" } else { "s" };
            return format!("{at_least}{:.4} {unit}", self.value);
        }
        format!("{at_least}{short}")
    }
}

impl Unit {
    fn short(self, value: f64) -> String {
        match self {
            Self::Seconds | Self::Staleness => {
                time(Duration::try_from_secs_f64(value).unwrap_or_default())
            }
            Self::Latency => format!("{:.0} ms", value * 1e3),
            Self::Percent => format!("{value:.2} %"),
            Self::Count => value.to_string(),
        }
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let threshold = match self.unit {
            Unit::Count => return write!(f, "{} {}", self.amount(), self.name),
            Unit::Percent => format!("{} %", self.threshold),
            Unit::Seconds | Unit::Latency | Unit::Staleness => {
                format_duration(Duration::try_from_secs_f64(self.threshold).unwrap_or_default())
            }
        };
        write!(f, "{} {} (limit {threshold})", self.name, self.amount())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_number_never_contradicts_the_result() {
        for (value, is_truncated, expected) in [
            (6.94, false, "longest pause 6.9 s (limit 8s)"),
            (7.9712, false, "longest pause 7.9712 s (limit 8s)"),
            (8.01, true, "longest pause at least 8.0 s (limit 8s)"),
        ] {
            let measurement = Measurement {
                name: "longest pause".to_owned(),
                unit: Unit::Seconds,
                value,
                threshold: 8.0,
                is_truncated,
            };
            assert_eq!(measurement.to_string(), expected);
        }
    }
}
