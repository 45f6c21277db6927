//! Reports the causes that several workloads share: zones, capacity, slow detection and budgets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_model::snapshot::{Budget, PodSnapshot, Resources, Sign, ZONE_LABEL};
use quorate_model::{MachineName, Owner, OwnerKind, Site, SiteAddress};

use super::Failure;
use super::index::Index;
use super::loss::{Loss, Shortage};
use crate::advice;
use crate::graph::Impairment;
use crate::predict::prediction::{Concern, outage_summary};
use crate::predict::{
    Component, Forecast, Prediction, Rule, Severity, Subject, Trigger, abbreviated, about,
};
use crate::text::application;

/// A site that loses a smaller percentage of its requests gets no finding.
const NOTICEABLE_PERCENT: u8 = 20;

pub(super) fn predict(index: &Index<'_>, losses: &[Loss<'_>], forecast: &mut Forecast) {
    let (nodes, zones): (Vec<_>, Vec<_>) = losses.iter().partition(|it| it.domain.label.is_none());
    let mut findings = Vec::from_iter(single_zone(index));
    findings.extend(capacity(&nodes));
    for zone in zones {
        // An indispensable machine already has a finding.
        if !nodes
            .iter()
            .any(|node| node.stopped.is_some() && node.domain.nodes.is_subset(&zone.domain.nodes))
        {
            findings.extend(control_plane_in_zone(zone));
        }
        // Constraints that spread pods are expected to leave some Pending without a zone.
        findings.extend(capacity(&[zone]).filter(|it| it.severity != Severity::Note));
    }
    findings.extend(failed_requests(index, &forecast.failures));
    for (name, budget) in &index.snapshot.budgets {
        findings.extend(blocked_drain(index, name, budget));
    }
    forecast.findings.extend(findings);

    if index.snapshot.simulated.is_empty() {
        forecast.unknown("whether replacement pods really fit", "pass `--simulate`");
    }
    let sites = index.snapshot.user_sites();
    let listeners = index.snapshot.node_listeners();
    let is_external = |site: &&Site| match &site.address {
        SiteAddress::External(address) => !listeners.is_node(address),
        SiteAddress::Nodes | SiteAddress::Unassigned => false,
    };
    let unrouted = sites
        .iter()
        .filter(|site| site.front().is_none())
        .filter(is_external);
    let names = BTreeSet::from_iter(unrouted.map(ToString::to_string));
    if !names.is_empty() {
        let what = format!(
            "the ingress controller of {}",
            abbreviated(&Vec::from_iter(names))
        );
        forecast.unknown(what, "no Service has the address in the route's status");
    }
}

/// Reports the sites whose address belongs to a lost machine that is not a node.
pub(super) fn lost_address(loss: &Loss<'_>) -> Option<Prediction> {
    let machine = loss.domain.nodes.first()?;
    let address = loss.index.snapshot.addresses.get(machine)?;
    let own = SiteAddress::External(address.clone());
    let stopped = loss.stopped_by.values().flatten();
    let sites = stopped.filter(|(it, _)| it.site.as_ref().is_some_and(|site| site.address == own));
    let targets = Vec::from_iter(sites.map(|(dependent, _)| Arc::clone(&dependent.target)));
    if targets.is_empty() {
        return None;
    }
    let names = BTreeSet::from_iter(targets.iter().map(|target| target.name()));
    let summary = outage_summary(&Vec::from_iter(names), None, false);
    let subject = Component::Machine.into();
    let finding = Prediction::new(Severity::Critical, Rule::SingleInstance, subject, summary)
        .when(Trigger::Fails, [machine])
        .concern(Concern::Outage, targets)
        .evidence([format!(
            "requests arrive at {address}, which no other machine takes over"
        )])
        .fix(advice::platform::RUN_TWO_BALANCERS);
    Some(finding)
}

fn single_zone(index: &Index<'_>) -> Option<Prediction> {
    let nodes = &index.snapshot.nodes;
    let zone = nodes.first()?.topology.get(ZONE_LABEL)?;
    if nodes
        .iter()
        .any(|it| it.topology.get(ZONE_LABEL) != Some(zone))
    {
        return None;
    }
    let summary = format!("all nodes are in zone {zone}, so nothing survives its failure");
    let subject = Component::Machine.into();
    let note = Prediction::new(Severity::Note, Rule::NotSpread, subject, summary);
    Some(note.fix(advice::placement::ADD_ZONES))
}

fn control_plane_in_zone(loss: &Loss<'_>) -> Option<Prediction> {
    let domain = loss.domain;
    let stopped = loss.stopped?;
    let (rule, summary) = match stopped {
        Component::Etcd => (Rule::Quorum, "etcd loses quorum and the API goes down"),
        Component::ApiServer | Component::LoadBalancer => (Rule::NotSpread, "the API goes down"),
        _ => (Rule::NotSpread, "pods are no longer replaced"),
    };
    let finding = Prediction::new(Severity::Critical, rule, stopped.into(), summary)
        .when(loss.trigger(), &domain.nodes)
        .evidence([format!(
            "too few instances of {stopped} run outside {domain}"
        )])
        .fix(advice::platform::SPREAD_MASTERS);
    Some(finding)
}

/// Reports the replacements that stay Pending after any of `losses`, and the pods they preempt.
fn capacity(losses: &[&Loss<'_>]) -> Option<Prediction> {
    let mut owners = BTreeSet::new();
    let mut machines = Vec::new();
    let mut evidence = Vec::new();
    let mut lacks_resources = false;
    for loss in losses.iter().filter(|loss| loss.stopped.is_none()) {
        // A pod without an eligible node is not a matter of capacity.
        let pending = loss
            .pending
            .values()
            .filter(|(_, it)| *it != Shortage::Nodes);
        let (pending, shortages): (Vec<&PodSnapshot>, Vec<_>) = pending.copied().unzip();
        let mut parts = Vec::new();
        for (state, pods) in [
            ("no room for", &pending),
            ("room only by preemption for", &loss.preempting),
            ("preemption of", &loss.preempted),
        ] {
            let affected = BTreeSet::from_iter(pods.iter().flat_map(|pod| &pod.owner));
            let names = Vec::from_iter(affected.iter().map(|owner| owner.qualified_name()));
            if !names.is_empty() {
                parts.push(format!("{state} {}", abbreviated(&names)));
            }
            owners.extend(affected.into_iter().cloned());
        }
        if !parts.is_empty() {
            evidence.push(format!("without {}, {}", loss.domain, parts.join(", and ")));
            machines.extend(&loss.domain.nodes);
            lacks_resources |= !loss.preempted.is_empty()
                || !loss.preempting.is_empty()
                || shortages.iter().any(is_of_resources);
        }
    }
    if machines.is_empty() {
        return None;
    }
    let Loss { index, .. } = losses[0];
    let subject = Subject::Workloads {
        owners: Vec::from_iter(owners),
    };
    let finding = if lacks_resources {
        let summary = if index.snapshot.simulated.is_empty() {
            "the other nodes are too full, so pods may stay Pending"
        } else {
            "the other nodes cannot hold all pods"
        };
        Prediction::new(Severity::Warning, Rule::Capacity, subject, summary)
            .evidence(usage(index, &machines))
            .fix(advice::placement::ADD_CAPACITY)
    } else {
        let summary = "placement constraints keep some replacement pods Pending";
        Prediction::new(Severity::Note, Rule::Capacity, subject, summary)
            .fix(advice::placement::RELAX_PLACEMENT)
    };
    let finding = finding
        .when(losses[0].trigger(), machines)
        .evidence(evidence);
    Some(finding.concern(Concern::Capacity, Vec::new()))
}

fn is_of_resources(shortage: &Shortage<'_>) -> bool {
    match shortage {
        Shortage::Scheduler(message) => {
            message.contains("Insufficient") || message.contains("Too many pods")
        }
        other => *other == Shortage::Resources,
    }
}

/// Describes how much of their scarcest resource `machines` have given to pods.
fn usage(index: &Index<'_>, machines: &[&MachineName]) -> Option<String> {
    let nodes = index.snapshot.nodes.iter();
    let amounts = nodes
        .filter(|it| machines.contains(&&it.name))
        .filter_map(|node| {
            let pods = index.on_node.get(&node.name)?.iter();
            Some((pods.map(|pod| pod.requests).sum(), node.allocatable?))
        });
    let amounts: Vec<(Resources, Resources)> = amounts.collect();
    let range = |name: &'static str, amount: fn(&Resources) -> u64| {
        let each = amounts
            .iter()
            .map(|(used, all)| 100 * amount(used) / amount(all).max(1));
        Some((each.clone().max()?, each.min()?, name))
    };
    let ranges = [
        range("CPU", |it| it.cpu),
        range("memory", |it| it.memory),
        range("pod slots", |it| it.pods),
    ];
    let (most, least, name) = ranges.into_iter().max()??;
    // The shortage is of another resource, such as GPUs.
    if most < 50 {
        return None;
    }
    let share = if least == most {
        format!("{most}%")
    } else {
        format!("{least}-{most}%")
    };
    Some(format!("pods request {share} of the {name} there"))
}

/// Reports the sites that lose a share of their requests until a node is NotReady.
fn failed_requests(index: &Index<'_>, failures: &[Failure]) -> Option<Prediction> {
    let published = index
        .dependents
        .iter()
        .filter(|dependent| !dependent.is_node_port());
    let sites: BTreeMap<_, _> = published
        .filter_map(|dependent| {
            Some((
                &*dependent.target,
                (&dependent.target, dependent.site.as_ref()?),
            ))
        })
        .collect();
    let mut affected = BTreeMap::new();
    let mut machines = BTreeSet::new();
    let (mut percent, mut seconds) = (0, 0);
    for failure in failures.iter().filter(|it| it.domain.label.is_none()) {
        for impact in &failure.impacts {
            if let (Impairment::Degraded, Some(duration)) = (impact.effect, impact.seconds)
                && impact.failing_percent >= NOTICEABLE_PERCENT
                && impact.is_certain
                && let Some(&(target, site)) = sites.get(&impact.target)
            {
                affected.insert(target, site);
                machines.extend(&failure.domain.nodes);
                percent = percent.max(impact.failing_percent);
                seconds = seconds.max(duration);
            }
        }
    }
    if affected.is_empty() {
        return None;
    }
    let services: BTreeSet<_> = affected.values().flat_map(|site| site.hops()).collect();
    let pods = services
        .iter()
        .filter_map(|name| index.endpoints.get(name.as_str()));
    let owners = BTreeSet::from_iter(pods.flatten().flat_map(|pod| &pod.owner));
    let subject = Subject::Workloads {
        owners: owners.into_iter().cloned().collect(),
    };
    let names = BTreeSet::from_iter(affected.keys().map(|target| target.name()));
    let summary = format!(
        "up to {percent}% of requests to {} fail for {}",
        abbreviated(&Vec::from_iter(names)),
        about(seconds)
    );
    let mut advice = Vec::new();
    if !affected.values().all(|site| is_retried(index, site)) {
        advice.push("let the proxy in front of the pods retry");
    }
    if affected
        .values()
        .any(|site| site.front().is_some() && !site.is_local)
    {
        advice.push("use `externalTrafficPolicy: Local`");
    }
    let (severity, summary, fix) = if advice.is_empty() {
        let summary = format!("{summary}, unless the proxy's retries cover them");
        (
            Severity::Note,
            summary,
            "measure the effect of the retries with a scenario".to_owned(),
        )
    } else {
        (Severity::Warning, summary, advice.join(", and "))
    };
    let finding = Prediction::new(severity, Rule::SlowFailover, subject, summary)
        .when(Trigger::Fails, machines)
        .concern(
            Concern::Requests,
            affected.into_keys().map(Arc::clone).collect(),
        )
        .evidence(["lost pods receive requests until their node is NotReady"])
        .fix(fix);
    Some(finding.downtime(seconds))
}

/// Whether a site's route or its ingress controller has a setting for retries.
fn is_retried(index: &Index<'_>, site: &Site) -> bool {
    let pods = site
        .controller
        .iter()
        .filter_map(|name| index.endpoints.get(name.as_str()));
    site.rule.has_retries || pods.flatten().any(|pod| pod.signs.contains(&Sign::Retries))
}

/// Reports a budget that never allows all evictions from some node, even while all pods are ready.
fn blocked_drain(index: &Index<'_>, name: &str, budget: &Budget) -> Option<Prediction> {
    let is_evicted = |owner: &Owner| owner.kind != OwnerKind::DaemonSet;
    let mut pods = index.budgets.get(name)?.clone();
    pods.retain(|pod| pod.ready && pod.owner.as_ref().is_some_and(is_evicted));
    let &Budget {
        expected, required, ..
    } = budget;
    let allowed = expected.saturating_sub(required);

    let (reason, fix) = if let Some(pod) = pods.iter().find(|pod| pod.budgets.len() > 1) {
        // Report an overlap for only one of its budgets.
        if pod.budgets[0] != name {
            return None;
        }
        let reason = format!(
            "the budgets {} select the same pod",
            abbreviated(&pod.budgets)
        );
        pods.retain(|pod| pod.budgets.len() > 1);
        (reason, advice::KEEP_ONE_BUDGET)
    } else if allowed == 0 && expected > 0 {
        let reason = format!("the budget {name} requires {required} of {expected} pods");
        (
            reason,
            "relax the budget to `maxUnavailable: 1`, and remove any `minAvailable`",
        )
    } else {
        pods.retain(|pod| {
            let room = index.room(pod);
            room.is_some_and(|all| all.iter().all(|it| pod.is_on(it.node)))
        });
        let stuck = pods.clone();
        pods.retain(|pod| stuck.iter().filter(|it| it.node == pod.node).count() > allowed.max(1));
        let reason = format!("the budget {name} waits for evicted pods that have no other node");
        (reason, "provide a second node that can run the pods")
    };
    let owner = pods.first()?.owner.as_ref()?;
    let is_operated = budget.is_managed || matches!(owner.kind, OwnerKind::Other(_));
    let (severity, outcome) = if is_operated {
        (Severity::Note, "until its operator allows it")
    } else {
        (Severity::Warning, "forever")
    };
    let summary = format!("{} blocks the drain {outcome}", application(owner));
    let subject = index.workloads[owner].subject(None);
    let finding = Prediction::new(severity, Rule::DrainBlocked, subject, summary)
        .when(Trigger::Drained, pods.iter().flat_map(|pod| &pod.node))
        .concern(Concern::Drain, Vec::new());
    Some(finding.evidence([reason]).fix(fix))
}
