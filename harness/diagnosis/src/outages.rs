//! Where the time of an outage went.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::{Event, EventKind, Ready};
use quorate_model::history::{History, Outage, Periods};
use quorate_model::text::whole_seconds;
use quorate_model::{App, Moment, Subject, Symptom};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Stop;
use crate::case::Case;
use crate::waits::{
    UNTIL_BACK, UNTIL_NOTICED, UNTIL_REVERTED, Wait, last_end, reverted, split, sum,
};

/// A shorter outage is not split. The observers ask about once a second.
const LONG: Duration = Duration::from_secs(5);
/// A client feels a change in the cluster within this time.
const DELAY: Duration = Duration::from_secs(10);

/// A long outage of the API or of an application.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LongOutage {
    /// `the API`, or the address of the application.
    pub of: String,
    /// When it began, in seconds since the run started.
    pub start: Moment,
    /// Its length in seconds.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// The parts of that time.
    pub waits: Vec<Wait>,
}

impl LongOutage {
    /// Whether something that was observed explains its end.
    pub fn is_explained(&self) -> bool {
        self.waits.last().is_some_and(|it| it.reason.is_some())
    }
}

impl fmt::Display for LongOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} for {} = {}",
            whole_seconds(self.duration),
            self.of,
            sum(&self.waits)
        )
    }
}

/// The long outages of all clients during this time of a run, the longest first.
pub fn long_outages(
    events: &[Event],
    history: &History,
    stops: &[Stop],
    time: Range<Moment>,
) -> Vec<LongOutage> {
    let mut outages = of_the_api(events, history, &time);
    for (client, requests) in history.apps.iter().filter(|(client, _)| !client.is_api()) {
        let long = Outage::among(requests, time.start, time.end)
            .into_iter()
            .filter(|it| it.duration() >= LONG);
        outages.extend(long.map(|it| LongOutage {
            of: client.to_string(),
            start: it.start,
            duration: it.duration(),
            waits: of_an_application(client, &it, history, stops),
        }));
    }
    outages.sort_by_key(|it| Reverse(it.duration));
    outages
}

/// If the outage matches a [`Stop`] of the application, it gets the waits of that stop. Otherwise, a
/// change in the cluster explains the outage only if the outage ended just after it.
fn of_an_application(
    client: &App,
    outage: &Outage,
    history: &History,
    stops: &[Stop],
) -> Vec<Wait> {
    let gap = &(outage.start..outage.end);
    let is_close = |one: Moment, other: Moment| one.max(other) - one.min(other) <= DELAY;
    let before = &history.first_snapshot;
    let symptom = Symptom::from(Subject::Client(client.clone()));
    let case = Case::new(history, before, Some(&symptom), gap.start + LONG);
    let is_served_by = |owner: &str| {
        let pods = before.pods.iter().filter(|it| it.owner == owner);
        let mut services = before.services.iter().filter(|it| case.is_about(it));
        services.any(|service| pods.clone().any(|it| it.services.contains(&service.name)))
    };
    let stop = stops.iter().find(|it| {
        is_close(it.start, gap.start)
            && is_close(it.start + it.duration, gap.end)
            && is_served_by(&it.name)
    });
    if let Some(stop) = stop.filter(|it| !it.waits.is_empty()) {
        let ends = stop.waits.iter().scan(stop.start, |at, wait| {
            *at = *at + wait.duration;
            Some((Some(at.max(gap.start).min(gap.end)), wait.reason.as_deref()))
        });
        return split(gap, ends, None);
    }
    let faulty = history
        .nodes
        .iter()
        .filter(|(name, _)| case.has_fault(name));
    let noticed = faulty
        .filter_map(|(_, it)| {
            it.turns
                .iter()
                .find(|(at, ready)| gap.contains(at) && *ready != Ready::True)
        })
        .map(|(at, _)| *at)
        .reduce(Moment::max);
    let moments = [
        (reverted(gap, history), UNTIL_REVERTED),
        (noticed, UNTIL_NOTICED),
    ];
    let has_helped = |at: &Moment| !outage.open && is_close(*at, gap.end);
    let last = moments.map(|(at, reason)| (at.filter(has_helped), reason));
    split(gap, last, None)
}

fn of_the_api(events: &[Event], history: &History, time: &Range<Moment>) -> Vec<LongOutage> {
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
    outages.retain(|it| it.duration() >= LONG);
    let each = outages.iter().map(|outage| {
        let gap = outage.start..outage.end;
        let reverted = reverted(&gap, history);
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
        let booted = last_end(&gap, history, |it| it.powers_off() && !it.lasts());
        let election = match reverted.or(booted) {
            Some(_) => "until etcd had a leader",
            None => "until etcd had a new leader (`election-timeout`)",
        };
        let moments = [
            (reverted, UNTIL_REVERTED),
            (booted, UNTIL_BACK),
            (elected, election),
            (ready, "until an API server was ready"),
            (moved, until_moved),
        ];
        let rest = match ready {
            _ if unready.overlaps(gap.end, gap.end) => Some("without a ready API server"),
            Some(_) if !outage.open && runs("haproxy") => {
                Some("until the balancer used it (`inter`, `rise`)")
            }
            _ => None,
        };
        LongOutage {
            of: "the API".to_owned(),
            start: outage.start,
            duration: outage.duration(),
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
