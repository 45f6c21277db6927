//! What clients felt during a run, as bars over time.

use quorate_model::Moment;
use quorate_model::history::History;
use quorate_model::seconds;
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::Summary;
use crate::report::requests::{NOTABLE, Requests};

/// What clients felt during a run. Times are seconds since its first fault.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct OutageChart {
    /// Until when clients were watched.
    pub seconds: f64,
    /// The times in which a fault was active, as start and end.
    pub faults: Vec<(f64, f64)>,
    /// The clients. Empty if the run has ended before its first step.
    pub lanes: Vec<Lane>,
}

/// What one client felt.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Lane {
    /// The client.
    pub name: String,
    /// The worst of `bars`, with the figures that the report of the run has.
    pub felt: String,
    /// The times in which its requests failed.
    pub bars: Vec<Bar>,
}

/// A time in which requests failed.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Bar {
    /// When it began.
    pub start: f64,
    /// When it ended.
    pub end: f64,
    /// The share of requests that failed. In an outage, it is 1.
    pub share: f64,
}

impl Bar {
    /// As many seconds of an outage would have failed as many requests.
    fn cost(&self) -> f64 {
        (self.end - self.start) * self.share
    }

    pub(super) fn is_outage(&self) -> bool {
        self.share >= 1.0
    }
}

impl OutageChart {
    pub(super) fn of(summary: &Summary, history: &History) -> Self {
        let (from, to) = summary.measured_time();
        let origin = summary.faults.first().map_or(from, |fault| fault.begun);
        let writes = Requests::among(&history.writes, from, to);
        let own = [("API", &summary.api), ("API writes", &writes)];
        let own = own
            .into_iter()
            .filter_map(|(name, requests)| Some((name, requests.as_ref()?)));
        let clients = summary.applications.iter().flat_map(|it| &it.clients);
        let apps = summary.apps.iter().chain(clients);
        let all = own.chain(apps.map(|app| (app.name.as_str(), &app.requests)));
        let faults = summary.faults.iter().filter(|fault| !fault.reverts);
        let faults = faults.map(|it| (it.begun, it.over.unwrap_or(to).min(to)));
        Self {
            seconds: seconds::of(to - origin),
            faults: faults
                .map(|(start, end)| (start.offset_from(origin), end.offset_from(origin)))
                .collect(),
            lanes: all.map(|(name, it)| Lane::of(name, it, origin)).collect(),
        }
    }

    /// The seconds of service that the worst-off client has lost.
    pub(super) fn cost(&self) -> f64 {
        let cost = |lane: &Lane| lane.bars.iter().map(Bar::cost).sum();
        self.lanes.iter().map(cost).fold(0.0, f64::max)
    }
}

impl Lane {
    fn of(name: &str, requests: &Requests, origin: Moment) -> Self {
        let bar = |start: Moment, end: Moment, share| Bar {
            start: seconds::of(start - origin),
            end: seconds::of(end - origin),
            share,
        };
        let outages = requests
            .outages
            .iter()
            .filter(|it| it.duration() >= NOTABLE);
        let outages: Vec<Bar> = outages.map(|it| bar(it.start, it.end, 1.0)).collect();
        let spells = requests.spells.iter().filter(|it| it.failed < it.samples);
        let spells: Vec<Bar> = spells
            .map(|it| bar(it.start, it.end, it.failed as f64 / it.samples as f64))
            .collect();
        Self {
            name: name.to_owned(),
            felt: felt(requests),
            bars: [spells, outages].concat(),
        }
    }
}

fn felt(requests: &Requests) -> String {
    let outage = requests
        .worst_outage()
        .map(|time| format!("down for {time}"));
    let spell = requests
        .worst_spell()
        .map(|(share, time)| format!("{share} failed for {time}"));
    let parts: Vec<String> = outage.into_iter().chain(spell).collect();
    let failed = requests.failed;
    match failed {
        _ if !parts.is_empty() => parts.join(", and "),
        0 => "no errors".to_owned(),
        1 => "1 error".to_owned(),
        _ => format!("{failed} errors"),
    }
}
