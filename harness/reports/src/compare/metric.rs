//! The numbers of a run that are compared, each with its unit and the direction in which it gets
//! worse.

use indexmap::IndexMap;
use quorate_model::comparison::Unit;

use quorate_model::{event, seconds};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_saphyr::FlowSeq;

use crate::report::Summary;
use crate::report::metrics::MetricName;
use crate::report::requests::ClientRequests;

/// One metric of a baseline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Entry")]
pub struct BaselineEntry {
    /// Unit of the samples.
    pub unit: Unit,
    /// The direction in which it gets worse.
    pub worse: WorseDirection,
    /// How much worse it may get.
    pub allow: Tolerance,
    /// The value in each run; `null` if a run has none.
    #[schemars(with = "Vec<Option<f64>>")]
    pub samples: FlowSeq<Vec<Option<f64>>>,
}

/// The direction in which a metric gets worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum WorseDirection {
    /// Higher is worse.
    Higher,
    /// Lower is worse.
    Lower,
    /// Any change is worse.
    Either,
}

/// How much worse a metric may get: the larger of both values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Tolerance {
    /// Percentage of the median of the baseline.
    pub percent: f64,
    /// Absolute value, in the unit of the metric.
    pub at_least: f64,
}

impl Tolerance {
    /// How much worse a metric with this median may get.
    pub fn of(self, median: f64) -> f64 {
        (median.abs() * self.percent / 100.0).max(self.at_least)
    }
}

/// How a metric is judged. It may get worse by the larger of a percentage and an absolute amount.
#[derive(Clone, Copy)]
struct Rule {
    unit: Unit,
    worse: WorseDirection,
    allow: Tolerance,
}

impl Rule {
    const fn higher_is_worse(unit: Unit, percent: f64, at_least: f64) -> Self {
        Self {
            unit,
            worse: WorseDirection::Higher,
            allow: Tolerance { percent, at_least },
        }
    }

    fn entry(self, value: f64) -> BaselineEntry {
        BaselineEntry {
            unit: self.unit,
            worse: self.worse,
            allow: self.allow,
            samples: FlowSeq(vec![Some(value)]),
        }
    }

    fn of(name: MetricName) -> Self {
        let seconds = |percent, at_least| Self::higher_is_worse(Unit::Seconds, percent, at_least);
        match name {
            MetricName::CommandToFirstFault | MetricName::BringUp | MetricName::LastCheckToExit => {
                seconds(25.0, 5.0)
            }
            // A node that becomes NotReady sooner is not better: shorter network problems would
            // then make it NotReady, too.
            MetricName::FaultToNotReady => Self {
                worse: WorseDirection::Either,
                ..seconds(20.0, 3.0)
            },
            MetricName::HealToReady | MetricName::TimeToHealthy => seconds(25.0, 3.0),
            MetricName::LeaseRenewal => seconds(25.0, 1.0),
            MetricName::FaultToNewLeader | MetricName::FaultToNewHolder => seconds(50.0, 2.0),
        }
    }
}

const FAILED: &str = "api.failed-requests";
const OUTAGE: Rule = Rule::higher_is_worse(Unit::Seconds, 25.0, 1.0);
const FAILED_REQUESTS: Rule = Rule::higher_is_worse(Unit::Percent, 25.0, 1.0);
const MEDIAN_LATENCY: Rule = Rule::higher_is_worse(Unit::Milliseconds, 25.0, 10.0);
const P99_LATENCY: Rule = Rule::higher_is_worse(Unit::Milliseconds, 50.0, 100.0);
const COUNT: Rule = Rule::higher_is_worse(Unit::Times, 50.0, 2.0);
/// A write or a watch that hangs is only given up after some seconds.
const GAP: Rule = Rule::higher_is_worse(Unit::Seconds, 50.0, 5.0);

/// The metrics of a run, to compare it with runs of another length. Instead of their share, they
/// have the number of failed requests: a run that ends sooner has fewer that succeed. They also
/// have the requests that failed at each application, and the writes that it lost.
pub fn length_independent(summary: &Summary) -> IndexMap<String, BaselineEntry> {
    let mut metrics = of(summary);
    let failed = Rule::higher_is_worse(Unit::Times, 25.0, 4.0);
    let lost = Rule::higher_is_worse(Unit::Times, 25.0, 0.0);
    if let Some(api) = &summary.api {
        metrics.insert(FAILED.to_owned(), failed.entry(api.failed as f64));
    }
    for app in apps(summary) {
        let id = format!("{}.failed-requests", app.id);
        metrics.insert(id, failed.entry(app.requests.failed as f64));
    }
    for application in &summary.applications {
        if let Some(read) = &application.read_back {
            let id = format!("{}.lost-writes", application.name);
            metrics.insert(id, lost.entry(read.lost as f64));
        }
    }
    metrics
}

/// What the clients other than that of the API have seen.
fn apps(summary: &Summary) -> impl Iterator<Item = &ClientRequests> {
    let clients = summary.applications.iter().flat_map(|it| &it.clients);
    summary.apps.iter().chain(clients)
}

/// Whether something has happened in each of some runs, as 0 or 100 %.
pub fn rate(happened: impl Iterator<Item = Option<bool>>) -> BaselineEntry {
    let percent = |happened: bool| 100.0 * f64::from(happened);
    BaselineEntry {
        samples: FlowSeq(happened.map(|it| it.map(percent)).collect()),
        ..Rule::higher_is_worse(Unit::Percent, 0.0, 10.0).entry(0.0)
    }
}

/// All metrics of a run, in display order. Their names are for example `bring-up` or
/// `step-3.fault-to-not-ready`.
pub(super) fn of(summary: &Summary) -> IndexMap<String, BaselineEntry> {
    let mut metrics = IndexMap::new();
    let mut add = |id: &str, value: f64, rule: Rule| {
        let entry = metrics
            .entry(id.to_owned())
            .or_insert_with(|| rule.entry(value));
        // If a step acts on several machines, the slowest counts: a random target may differ in
        // every run.
        let sample = &mut entry.samples.0[0];
        *sample = sample.map(|other| other.max(value));
    };
    for number in &summary.metrics {
        let id = match number.step {
            Some(step) => format!("step-{}.{}", step + 1, number.name),
            None => number.name.to_string(),
        };
        add(&id, seconds::of(number.duration), Rule::of(number.name));
    }
    if let Some(api) = &summary.api {
        add(
            "api.longest-outage",
            seconds::of(api.longest_outage),
            OUTAGE,
        );
        add(FAILED, api.failed_percent, FAILED_REQUESTS);
        if let Some(latency) = api.latency_ms {
            add("api.median-latency", latency.median, MEDIAN_LATENCY);
            add("api.p99-latency", latency.p99, P99_LATENCY);
        }
        add("watches-cut", summary.watch_cuts as f64, COUNT);
    }
    if let Some(writes) = &summary.observed.writes {
        add("writes.longest-gap", seconds::of(writes.longest_gap), GAP);
    }
    if let Some(watch) = &summary.observed.watch {
        add("watch.longest-gap", seconds::of(watch.longest_gap), GAP);
    }
    if summary.api.is_some() {
        let elections = summary.observed.leader_elections;
        add("etcd.elections", elections as f64, COUNT);
    }
    for app in apps(summary) {
        let id = format!("{}.longest-outage", app.id);
        add(&id, seconds::of(app.requests.longest_outage), OUTAGE);
    }
    let measurements = summary
        .always
        .iter()
        .filter_map(|it| it.result.measurement.as_ref());
    for staleness in measurements.filter(|measured| measured.unit == event::Unit::Staleness) {
        add("reads.staleness", staleness.value, OUTAGE);
    }
    metrics
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::report::metrics::Metric;
    use crate::report::testing;

    #[test]
    fn metrics_of_a_run() {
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
    fn variants_are_compared_by_what_applications_fail_and_lose() {
        let mut summary = Summary::of(&testing::recorded("worker-lost"));
        let read = json!({ "acknowledged": 9, "lost": 2, "losses": [], "rejected-present": 0 });
        let db = json!({ "name": "db", "clients": [], "read-back": read, "split-brains": [] });
        summary
            .applications
            .push(serde_json::from_value(db).unwrap());
        let metrics = length_independent(&summary);
        assert_eq!(metrics["db.lost-writes"].samples.0, [Some(2.0)]);
        let failed = &metrics["http://master1:30081/.failed-requests"];
        assert!(failed.samples.0[0] > Some(20.0), "{failed:?}");
    }

    #[test]
    fn the_slowest_machine_of_a_step_counts() {
        let mut summary = Summary::of(&testing::passed());
        let fault = summary
            .metrics
            .iter()
            .find(|number| number.name == MetricName::FaultToNotReady)
            .unwrap();
        let slower = Metric {
            machine: Some("master3".to_owned()),
            duration: fault.duration + Duration::from_secs(20),
            ..fault.clone()
        };
        summary.metrics.push(slower.clone());
        assert_eq!(
            of(&summary)["step-3.fault-to-not-ready"].samples.0,
            [Some(seconds::of(slower.duration))]
        );
    }
}
