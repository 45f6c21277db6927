//! What each fault of a run did to each site and database.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_diagnosis::predict::abbreviated;
use quorate_diagnosis::{Finding, RequestPath, explain_outage};
use quorate_model::history::{FaultRecord, History, Outage};
use quorate_model::text::time;
use quorate_model::{ClientId, Moment, Owner};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::Requests;
use crate::matrix::{Cell, Harm, Matrix};

/// A shorter outage only counts as failed requests.
const MIN_OUTAGE: Duration = Duration::from_secs(3);

/// A fault, and its effects until the next fault that began while no other was active.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Round {
    /// The fault, such as `kill worker1`.
    pub fault: String,
    /// The workloads on the clients' paths whose pods were on other nodes than at the first fault.
    pub moved: Vec<String>,
    /// The effect on each site and database client.
    pub effects: Vec<RoundEffect>,
}

/// What one client measured during a [`Round`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct RoundEffect {
    /// The name of the client.
    pub client: String,
    /// The longest outage, in seconds.
    #[serde(with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub outage: Duration,
    /// Whether the outage lasted until the fault was reverted, or until the run ended.
    pub needed_revert: bool,
    /// The number of requests that failed.
    pub failed: usize,
    /// The number of requests. Zero if the client measured nothing.
    pub requests: usize,
    /// The number of acknowledged writes that were lost.
    pub lost_writes: usize,
    /// The cause of most failed requests, if it is known.
    pub cause: Option<Finding>,
}

/// Returns the rounds of a run, or none unless it has a site or database and several rounds.
pub(super) fn rounds(history: &History, end: Moment) -> Vec<Round> {
    let mut groups: Vec<Vec<&FaultRecord>> = Vec::new();
    for fault in history.injected_faults() {
        let joins = |other: &&FaultRecord| {
            other.step == fault.step || other.period().contains(&fault.begun)
        };
        match groups.last_mut().filter(|group| group.iter().any(joins)) {
            Some(group) => group.push(fault),
            None => groups.push(vec![fault]),
        }
    }
    let logs = history.clients.logs();
    let clients: Vec<&ClientId> = logs.keys().filter(|client| !client.is_api()).collect();
    if groups.len() < 2 || clients.is_empty() {
        return Vec::new();
    }
    let paths = RequestPath::of_clients(history);
    let pods = paths
        .iter()
        .flat_map(|(_, path)| &path.hops)
        .flat_map(|hop| hop.endpoints(groups[0][0].begun));
    let owners: BTreeSet<&Owner> = pods.map(|pod| &pod.owner).collect();
    let ends = groups
        .iter()
        .skip(1)
        .map(|group| group[0].begun)
        .chain([end]);
    let rounds = groups.iter().zip(ends).map(|(group, end)| {
        let fault = group[0];
        let machines: Vec<&String> = group
            .iter()
            .filter(|other| other.step == fault.step)
            .map(|other| &other.machine)
            .collect();
        let effects = clients.iter().map(|client| {
            let path = paths
                .iter()
                .find(|(other, _)| other == client)
                .map(|(_, path)| path);
            effect(history, client, path, fault, &(fault.begun..end))
        });
        let has_moved = |owner: &&&Owner| {
            nodes(history, owner, fault.begun) != nodes(history, owner, groups[0][0].begun)
        };
        Round {
            fault: fault.action.describe(&abbreviated(&machines)),
            moved: owners
                .iter()
                .filter(has_moved)
                .map(|owner| owner.qualified_name())
                .collect(),
            effects: effects.collect(),
        }
    });
    rounds.collect()
}

fn nodes<'a>(history: &'a History, owner: &Owner, at: Moment) -> Vec<&'a String> {
    let pods = history.pods.live_at(at).filter(|pod| pod.owner == *owner);
    let mut nodes: Vec<&String> = pods.flat_map(|pod| &pod.node).collect();
    nodes.sort();
    nodes
}

fn effect(
    history: &History,
    client: &ClientId,
    path: Option<&RequestPath<'_>>,
    fault: &FaultRecord,
    window: &Range<Moment>,
) -> RoundEffect {
    let all = history.clients.requests_of(client);
    let off = history.client_off_periods(client);
    let requests = Requests::across(&off, all, window.start, window.end);
    let outages = requests.iter().flat_map(|requests| &requests.outages);
    let longest = outages.copied().max_by_key(Outage::duration);
    // A database can be back before Quorate has finished verifying its node's start.
    let reverted = fault.ended_at.unwrap_or(Moment::NEVER);
    let was_off = off.overlaps(fault.begun, fault.begun);
    let audit = match client {
        ClientId::Writer(application, _) => history.clients.audit(Some(application)),
        _ => None,
    };
    // A fault loses the writes just before it, so a loss belongs to the round that it touches last.
    let losses = audit
        .into_iter()
        .flat_map(|audit| &audit.losses)
        .filter(|loss| {
            loss.client == client.to_string()
                && window.contains(&(loss.end + MIN_OUTAGE).min(history.now))
        });
    RoundEffect {
        client: history
            .sites
            .of(client)
            .filter(|_| client.site().is_some() && client.journey().is_none())
            .map_or_else(|| client.to_string(), ToString::to_string),
        outage: longest.map(|outage| outage.duration()).unwrap_or_default(),
        needed_revert: !was_off
            && longest.is_some_and(|outage| {
                outage.open
                    || fault.action.lasts()
                        && (outage.start + MIN_OUTAGE..outage.end).contains(&reverted)
            }),
        failed: requests.as_ref().map_or(0, |requests| requests.failed),
        requests: requests.as_ref().map_or(0, |requests| requests.samples),
        lost_writes: losses.map(|loss| loss.writes).sum(),
        cause: path.and_then(|path| explain_outage(path, all, window)),
    }
}

/// Returns the table of a run with several rounds.
pub(super) fn matrix(rounds: &[Round]) -> Option<Matrix> {
    let columns = rounds
        .first()?
        .effects
        .iter()
        .enumerate()
        .map(|(index, effect)| {
            (
                effect.client.clone(),
                rounds
                    .iter()
                    .map(|round| cell(&round.effects[index]))
                    .collect(),
            )
        });
    let rows = rounds.iter().map(|round| match &round.moved[..] {
        [] => round.fault.clone(),
        moved => format!("{} (after {} had moved)", round.fault, abbreviated(moved)),
    });
    Some(Matrix::new(rows.collect(), columns))
}

fn cell(effect: &RoundEffect) -> Cell {
    let is_down = effect.outage >= MIN_OUTAGE;
    let mut parts = Vec::new();
    if is_down {
        let end = if effect.needed_revert {
            ", as long as the fault lasted"
        } else {
            ""
        };
        parts.push(format!("down for {}{end}", time(effect.outage)));
    }
    match (effect.failed, effect.requests) {
        (_, 0) => parts.push("not measured".to_owned()),
        (0, _) => {}
        (failed, all) => parts.push(format!("{failed} of {all} requests failed")),
    }
    if effect.lost_writes > 0 {
        parts.push(format!("{} writes lost", effect.lost_writes));
    }
    if parts.is_empty() {
        return Cell::unaffected();
    }
    let harm = if is_down || effect.lost_writes > 0 {
        Harm::Stops
    } else {
        Harm::Suffers
    };
    Cell {
        detail: effect.cause.as_ref().map(|finding| finding.cause.clone()),
        ..Cell::new(harm, parts.join("; "))
    }
}

/// Returns the fix for the worst outages: those without an end, then the most failed requests.
/// Lost writes have a cause of their own, which the verdict gives.
pub(super) fn best_fix(rounds: &[Round]) -> Option<String> {
    let effects = rounds.iter().flat_map(|round| &round.effects);
    let fixes = effects.filter_map(|effect| Some((effect.cause.as_ref()?, effect)));
    let gain = |finding: &Finding| {
        let same = fixes.clone().filter(|(other, _)| other.fix == finding.fix);
        same.fold((false, 0), |(endless, failed), (_, effect)| {
            (endless || effect.needed_revert, failed + effect.failed)
        })
    };
    let (best, _) = fixes
        .clone()
        .filter(|(finding, _)| finding.fix.is_some())
        .max_by_key(|(finding, effect)| (gain(finding), effect.failed))?;
    Some(format!("{}: {}", best.cause, best.fix.as_ref()?))
}
