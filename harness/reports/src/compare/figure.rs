//! The numbers of a run that are compared, each with its unit and the direction in which it gets
//! worse.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_saphyr::FlowSeq;

use super::Unit;
use crate::report::Summary;
use crate::report::numbers::Name;

/// One figure of a baseline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Entry")]
pub struct BaselineEntry {
    /// Unit of the samples.
    pub unit: Unit,
    /// The direction in which it gets worse.
    pub worse: Worse,
    /// How much worse it may get.
    pub allow: Allow,
    /// The value in each run; `null` if a run has none.
    #[schemars(with = "Vec<Option<f64>>")]
    pub samples: FlowSeq<Vec<Option<f64>>>,
}

/// The direction in which a figure gets worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Worse {
    /// Higher is worse.
    Higher,
    /// Lower is worse.
    Lower,
    /// Any change is worse.
    Either,
}

/// How much worse a figure may get: the larger of both values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Allow {
    /// Percentage of the median of the baseline.
    pub percent: f64,
    /// Absolute value, in the unit of the figure.
    pub at_least: f64,
}

impl Allow {
    /// How much worse a figure with this median may get.
    pub fn of(self, median: f64) -> f64 {
        (median.abs() * self.percent / 100.0).max(self.at_least)
    }
}

/// All figures of a run, in display order. Their names are for example `bring-up` or
/// `step-3.fault-to-not-ready`.
pub(super) fn of(summary: &Summary) -> IndexMap<String, BaselineEntry> {
    let mut figures: IndexMap<String, BaselineEntry> = IndexMap::new();
    let mut add = |id: String, unit, value: f64, worse, percent, at_least| {
        let allow = Allow { percent, at_least };
        let new = || BaselineEntry {
            unit,
            worse,
            allow,
            samples: FlowSeq(vec![Some(value)]),
        };
        let sample = &mut figures.entry(id).or_insert_with(new).samples.0[0];
        // If a step acts on several machines, the slowest counts: a random target may differ in
        // every run.
        *sample = sample.map(|other| other.max(value));
    };
    for number in &summary.numbers {
        // A node that becomes NotReady sooner is not better: shorter network problems would then
        // make it NotReady, too.
        let (worse, percent, at_least) = match number.name {
            Name::CommandToFirstFault | Name::BringUp | Name::LastCheckToExit => {
                (Worse::Higher, 25.0, 5.0)
            }
            Name::FaultToNotReady => (Worse::Either, 20.0, 3.0),
            Name::HealToReady | Name::AllWellAgain => (Worse::Higher, 25.0, 3.0),
            Name::LeaseRenewal => (Worse::Higher, 25.0, 1.0),
            Name::FaultToNewLeader | Name::FaultToNewHolder => (Worse::Higher, 50.0, 2.0),
        };
        let step = number
            .step
            .map(|step| format!("step-{}.", step + 1))
            .unwrap_or_default();
        add(
            format!("{step}{}", number.name),
            Unit::Seconds,
            number.seconds,
            worse,
            percent,
            at_least,
        );
    }
    let mut add = |id: &str, unit, value, percent, at_least| {
        add(id.to_owned(), unit, value, Worse::Higher, percent, at_least);
    };
    if let Some(api) = &summary.api {
        add(
            "api.longest-outage",
            Unit::Seconds,
            api.longest_outage,
            25.0,
            1.0,
        );
        add(
            "api.failed-requests",
            Unit::Percent,
            api.failed_percent,
            25.0,
            1.0,
        );
        if let Some(latency) = api.latency_ms {
            add(
                "api.median-latency",
                Unit::Milliseconds,
                latency.median,
                25.0,
                10.0,
            );
            add(
                "api.p99-latency",
                Unit::Milliseconds,
                latency.p99,
                50.0,
                100.0,
            );
        }
        add(
            "watches-cut",
            Unit::Times,
            summary.watch_cuts as f64,
            50.0,
            2.0,
        );
    }
    // A write or a watch that hangs is only given up after some seconds.
    if let Some(writes) = &summary.observed.writes {
        add(
            "writes.longest-gap",
            Unit::Seconds,
            writes.longest_gap,
            50.0,
            5.0,
        );
    }
    if let Some(watch) = &summary.observed.watch {
        add(
            "watch.longest-gap",
            Unit::Seconds,
            watch.longest_gap,
            50.0,
            5.0,
        );
    }
    for app in &summary.apps {
        add(
            &format!("{}.longest-outage", app.name),
            Unit::Seconds,
            app.requests.longest_outage,
            25.0,
            1.0,
        );
    }
    figures
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::numbers::Number;
    use crate::report::testing;

    #[test]
    fn figures_of_a_run() {
        let line = |(id, it): (String, BaselineEntry)| {
            format!(
                "{id} {} {} {:?}",
                it.samples.0[0].unwrap(),
                it.unit,
                it.worse
            )
        };
        let lines: Vec<String> = of(&Summary::of(&testing::passed()))
            .into_iter()
            .map(line)
            .collect();
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn the_slowest_machine_of_a_step_counts() {
        let mut summary = Summary::of(&testing::passed());
        let fault = summary
            .numbers
            .iter()
            .find(|number| number.name == Name::FaultToNotReady)
            .unwrap();
        let slower = Number {
            machine: Some("master3".to_owned()),
            seconds: fault.seconds + 20.0,
            ..fault.clone()
        };
        summary.numbers.push(slower.clone());
        assert_eq!(
            of(&summary)["step-3.fault-to-not-ready"].samples.0,
            [Some(slower.seconds)]
        );
    }
}
