//! Where the time of an outage went.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use quorate_model::Moment;
use quorate_model::event::{Event, EventKind, rounded};
use quorate_model::history::{History, Outage, Periods};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An outage of the API of fewer seconds is not split. The observers ask about once a second.
const LONG: f64 = 5.0;

/// A part of an outage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Wait {
    /// Its length.
    pub seconds: f64,
    /// What was waited for, with the setting that decides it.
    pub reason: String,
}

/// A long outage of the API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ApiOutage {
    /// When it began, in seconds since the run started.
    pub start: Moment,
    /// Its length.
    pub seconds: f64,
    /// The parts of that time.
    pub waits: Vec<Wait>,
}

impl fmt::Display for ApiOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.0} s for the API = {}",
            self.seconds,
            sum(&self.waits)
        )
    }
}

/// The long outages of the API during this time of a run, the longest first.
pub fn api_outages(events: &[Event], history: &History, time: Range<Moment>) -> Vec<ApiOutage> {
    let unready = without_api_server(events);
    let runs = |unit: &str| {
        let mut machines = history.first_snapshot.machines.values();
        machines.any(|it| it.runs(unit))
    };
    let until_moved = match runs("keepalived") {
        true => "until the virtual address had moved (`advert_int`)",
        false => "until the virtual address had moved",
    };
    let mut outages = Outage::among(&history.requests, time.start, time.end);
    outages.retain(|it| it.seconds() >= LONG);
    outages.sort_by(|one, other| other.seconds().total_cmp(&one.seconds()));
    let each = outages.iter().map(|outage| {
        let gap = outage.start..outage.end;
        let reverted = history
            .injected()
            .filter(|it| it.verb.lasts())
            .filter_map(|it| it.over)
            .filter(|at| gap.contains(at))
            .reduce(Moment::max);
        let elected = history
            .elections
            .iter()
            .map(|it| it.at)
            .rfind(|at| gap.contains(at));
        let ready = unready
            .iter()
            .map(|it| it.end)
            .filter(|at| gap.contains(at))
            .reduce(Moment::max);
        let moved = history
            .moves
            .iter()
            .map(|(at, _)| *at)
            .rfind(|at| gap.contains(at));
        let election = match reverted {
            Some(_) => "until etcd had a leader",
            None => "until etcd had a new leader (`election-timeout`)",
        };
        let moments = [
            (reverted, "until somebody reverted the fault"),
            (elected, election),
            (ready, "until an API server was ready"),
            (moved, until_moved),
        ];
        let rest = match ready {
            _ if unready.overlaps(gap.end, gap.end) => "without a ready API server",
            Some(_) if !outage.open && runs("haproxy") => {
                "until the balancer used it (`inter`, `rise`)"
            }
            _ => "not explained",
        };
        ApiOutage {
            start: outage.start,
            seconds: outage.seconds(),
            waits: split(&gap, moments, rest),
        }
    });
    each.collect()
}

/// The times in which no API server was ready.
fn without_api_server(events: &[Event]) -> Periods {
    let mut ready = BTreeSet::new();
    let mut periods = Vec::new();
    let mut since = Moment::START;
    for event in events {
        let EventKind::Readyz(server) = &event.what else {
            continue;
        };
        periods.extend(ready.is_empty().then_some(since..event.at));
        since = event.at;
        if server.ready {
            ready.insert(&server.machine);
        } else {
            ready.remove(&server.machine);
        }
    }
    // Without any report, nothing is known.
    periods.extend((ready.is_empty() && since > Moment::START).then_some(since..Moment::NEVER));
    periods.into_iter().collect()
}

/// Splits a time at those of the moments that were observed. `rest` names what follows the last one.
pub(crate) fn split<'a>(
    time: &Range<Moment>,
    moments: impl IntoIterator<Item = (Option<Moment>, &'a str)>,
    rest: &'a str,
) -> Vec<Wait> {
    let mut moments = Vec::from_iter(
        moments
            .into_iter()
            .filter_map(|(at, reason)| Some((at?, reason))),
    );
    moments.sort_by(|one, other| one.0.total_cmp(&other.0));
    moments.push((time.end, rest));
    let mut since = time.start;
    let waits = moments.into_iter().map(|(at, reason)| Wait {
        seconds: rounded(at - std::mem::replace(&mut since, at)),
        reason: reason.to_owned(),
    });
    waits.filter(|it| it.seconds >= 0.5).collect()
}

pub(crate) fn sum(waits: &[Wait]) -> String {
    Vec::from_iter(
        waits
            .iter()
            .map(|it| format!("{:.0} s {}", it.seconds, it.reason)),
    )
    .join(" + ")
}
