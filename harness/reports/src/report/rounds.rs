//! Computes one answer per fault and application: what the fault did to each site, journey and
//! database. `page` puts the answers into words.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_diagnosis::predict::abbreviated;
use quorate_diagnosis::{ChainLink, Diagnosis, Finding, RequestPath, explain_outage};
use quorate_model::event::{Event, EventKind, PlannedFault};
use quorate_model::history::{FaultRecord, History};
use quorate_model::impact::Impact;
use quorate_model::{ClientId, MachineName, Moment, Owner};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::impact::{Observer, Steps};

/// A fault, and its effects until the next fault that began while no other was active.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Round {
    /// The fault, such as `kill worker1`.
    pub fault: String,
    /// The fault without its machines, such as `kill`.
    pub action: String,
    /// The machines that the fault hit.
    pub machines: Vec<MachineName>,
    /// The roles of those machines. Empty for a fault in pods.
    pub roles: Vec<String>,
    /// When the fault began. Null if the run stopped before it.
    pub start: Option<Moment>,
    /// Whether the user accepts the round's outages, so that no threshold applies to them.
    pub is_accepted: bool,
    /// The workloads on the clients' paths that had a pod on the machines.
    pub workloads: Vec<String>,
    /// The StatefulSets and operators' workloads that had a pod on the machines.
    pub stateful: Vec<String>,
    /// The workloads on the clients' paths whose pods were on other nodes than at the first fault.
    pub moved: Vec<String>,
    /// The effect on each site, journey and database.
    pub effects: Vec<RoundEffect>,
}

/// What one application suffered during a [`Round`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct RoundEffect {
    /// The name of the site, journey or database.
    #[serde(rename = "client")]
    pub application: String,
    /// What the fault did to it, according to its worst client.
    pub impact: Impact,
    /// The longest outage, in seconds. Null if it did not end by itself, or was not measured.
    #[serde(with = "quorate_model::seconds::optional")]
    #[schemars(with = "Option<f64>")]
    pub outage: Option<Duration>,
    /// Whether the failures lasted until the fault was reverted, or until Quorate stopped waiting.
    pub needed_revert: bool,
    /// The number of the worst client's requests that failed.
    pub failed: usize,
    /// The number of the worst client's requests.
    pub requests: usize,
    /// The number of acknowledged writes that were lost.
    pub lost_writes: usize,
    /// The cause of most failed requests, if it is known.
    pub cause: Option<Finding>,
    /// The changes that led from the fault to that cause's first failed request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<ChainLink>,
}

impl Round {
    /// Describes the fault in a way that does not depend on names, such as `kill worker`.
    pub(crate) fn kind(&self) -> String {
        let kind = format!("{} {}", self.action, self.roles.join(", "));
        kind.trim_end().to_owned()
    }

    /// Returns the index of the worst effect. Among equals, that is the last one with a fix:
    /// databases come last, and their causes lie deepest.
    pub(crate) fn worst_effect(&self) -> Option<usize> {
        let harmed = (0..self.effects.len()).filter(|index| self.effects[*index].impact.is_harm());
        harmed.max_by_key(|index| {
            let RoundEffect { impact, cause, .. } = &self.effects[*index];
            (
                impact.severity(),
                cause.as_ref().is_some_and(|it| it.fix.is_some()),
            )
        })
    }

    /// Returns a key that sorts the worst round last: by its worst effect, and then by the number of
    /// applications that suffer as much.
    pub(crate) fn severity(&self) -> ((u8, Duration), usize) {
        let all = self.effects.iter().map(|effect| effect.impact.severity());
        let worst = all.clone().max().unwrap_or_default();
        (worst, all.filter(|other| *other == worst).count())
    }
}

/// Returns the index of the round with the worst outage that the user does not accept. Among equals,
/// that is the first.
pub(super) fn worst_round(rounds: &[Round]) -> Option<usize> {
    let is_open = |round: &Round| !round.is_accepted && round.worst_effect().is_some();
    let open = (0..rounds.len())
        .rev()
        .filter(|index| is_open(&rounds[*index]));
    open.max_by_key(|index| rounds[*index].severity())
}

/// Returns the rounds of a run, followed by the planned faults that it did not reach. `measured` is
/// the period of the steps, and `role` gives the role of a machine.
pub(super) fn rounds(
    events: &[Event],
    history: &History,
    measured: &Range<Moment>,
    role: impl Fn(&MachineName) -> Option<String>,
) -> Vec<Round> {
    let groups = groups(history);
    let Some(first) = groups.first().map(|group| group[0].begun) else {
        return Vec::new();
    };
    let paths = RequestPath::of_clients(history);
    let hops = paths.iter().flat_map(|(_, path)| &path.hops);
    let owners = BTreeSet::from_iter(
        hops.flat_map(|hop| hop.endpoints(first))
            .map(|it| &it.owner),
    );
    let applications = applications(history, measured);
    let steps = Steps::of(events, history);
    let ends = groups.iter().skip(1).map(|group| group[0].begun);
    let mut rounds = Vec::new();
    for (group, end) in groups.iter().zip(ends.chain([measured.end])) {
        let fault = group[0];
        let window = fault.begun..end;
        let of_step = group.iter().filter(|other| other.step == fault.step);
        let machines = Vec::from_iter(of_step.map(|other| other.machine.clone()));
        let mut round = Round {
            fault: fault.action.describe(&abbreviated(&machines)),
            action: fault.action.to_string(),
            start: Some(fault.begun),
            is_accepted: history
                .accepted_periods()
                .overlaps(fault.confirmed, fault.confirmed),
            ..Round::default()
        };
        if !fault.action.hits_only_pods() {
            round.roles = machines.iter().filter_map(&role).collect();
            let each = machines.iter();
            let stateful = each.flat_map(|it| history.stateful_workloads(it, fault.begun));
            round.stateful = BTreeSet::from_iter(stateful).into_iter().collect();
        }
        for owner in &owners {
            let now = nodes(history, owner, fault.begun);
            if now.iter().any(|node| machines.contains(node)) {
                round.workloads.push(owner.qualified_name());
            }
            if now != nodes(history, owner, first) {
                round.moved.push(owner.qualified_name());
            }
        }
        for (name, observers) in &applications {
            let mut effect = effect(history, &paths, observers, &steps, fault, &window);
            effect.application.clone_from(name);
            round.effects.push(effect);
        }
        round.machines = machines;
        rounds.push(round);
    }
    for PlannedFault { action, machine } in unreached(events, history) {
        let effects = applications.iter().map(|(name, _)| RoundEffect {
            application: name.clone(),
            ..RoundEffect::default()
        });
        rounds.push(Round {
            fault: format!("{action} {machine}"),
            action: action.clone(),
            machines: vec![machine.clone()],
            roles: Vec::from_iter(role(machine)),
            effects: effects.collect(),
            ..Round::default()
        });
    }
    rounds
}

/// Groups the faults that one step injected, or that began while another was active.
fn groups(history: &History) -> Vec<Vec<&FaultRecord>> {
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
    groups
}

fn unreached<'a>(events: &'a [Event], history: &History) -> Vec<&'a PlannedFault> {
    let mut planned = Vec::new();
    for event in events {
        if let EventKind::FaultsPlanned { faults } = &event.kind {
            planned.extend(faults);
        }
    }
    planned.retain(|planned: &&PlannedFault| {
        let mut injected = history.injected_faults();
        !injected.any(|it| it.machine == planned.machine && it.action.to_string() == planned.action)
    });
    planned
}

/// Returns each application's name with its clients: sites, then journeys, then databases.
fn applications<'a>(
    history: &'a History,
    measured: &Range<Moment>,
) -> Vec<(String, Vec<Observer<'a>>)> {
    let mut clients = Vec::from_iter(history.clients.logs().keys());
    clients.sort_by_key(|client| (client.probe().is_none(), client.journey().is_some()));
    let mut applications: Vec<(String, Vec<Observer<'a>>)> = Vec::new();
    for client in clients {
        let Some(name) = history.application_of(client) else {
            continue;
        };
        let observer = Observer::new(history, client, measured);
        match applications.iter_mut().find(|(other, _)| *other == name) {
            Some((_, observers)) => observers.push(observer),
            None => applications.push((name, vec![observer])),
        }
    }
    applications
}

fn nodes<'a>(history: &'a History, owner: &Owner, at: Moment) -> Vec<&'a MachineName> {
    let pods = history.pods.live_at(at).filter(|pod| pod.owner == *owner);
    let mut nodes: Vec<_> = pods.flat_map(|pod| &pod.node).collect();
    nodes.sort();
    nodes
}

/// Combines what the clients of one application saw in a round.
fn effect(
    history: &History,
    paths: &[(&ClientId, RequestPath<'_>)],
    observers: &[Observer<'_>],
    steps: &Steps,
    fault: &FaultRecord,
    window: &Range<Moment>,
) -> RoundEffect {
    let losses = observers.iter().map(|it| it.lost_writes(history, window));
    let mut effect = RoundEffect {
        lost_writes: losses.sum(),
        ..RoundEffect::default()
    };
    if observers.iter().all(|it| it.went_down_with(history, fault)) {
        return effect;
    }
    let each = observers.iter().map(|it| (it, it.measure(window, steps)));
    let Some((observer, seen)) =
        each.max_by_key(|(_, seen)| (seen.impact.severity(), seen.requests))
    else {
        return effect;
    };
    if !seen.impact.is_harm() && observers.iter().all(|it| it.missed(fault, window)) {
        return effect;
    }
    effect.impact = seen.impact;
    effect.needed_revert = seen.impact.abandonment().is_some();
    let is_measured = seen.impact != Impact::NotTested && !effect.needed_revert;
    effect.outage = is_measured.then_some(seen.longest_outage);
    effect.failed = seen.failed;
    effect.requests = seen.requests;
    if seen.impact.is_harm()
        && let Some((_, path)) = paths.iter().find(|(other, _)| *other == observer.client)
        && let Some(mut diagnosis) = explain_outage(path, window)
    {
        // What fails after the revert is not why the outage had no end.
        let cause = |it: &Diagnosis| it.findings.first().map(|it| it.cause.clone());
        let until_revert = window.start..window.end.min(fault.period().end);
        if effect.needed_revert
            && let Some(earlier) = explain_outage(path, &until_revert)
            && cause(&earlier) != cause(&diagnosis)
        {
            diagnosis = earlier;
        }
        effect.cause = diagnosis.findings.into_iter().next();
        effect.chain = diagnosis.chain;
    }
    effect
}
