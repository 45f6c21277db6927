//! Diagnoses platform failures from observations made after the fault.
//!
//! These rules cover problems that a snapshot of the healthy cluster did not predict, such as a
//! stopped unit, a split etcd cluster, or firewall rules loaded at boot.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use quorate_model::SymptomKind::{ApiUnavailable, EtcdUnhealthy, LossUnnoticed};
use quorate_model::event::Silence;
use quorate_model::snapshot::{MachineSnapshot, host_and_port};

use crate::case::Case;
use crate::finding::REMOVE_CAUSE;
use crate::logs::{condense, is_connection_error};
use crate::observed::lost;
use crate::predict::{Component, component};
use crate::rule::Rule;
use crate::text::{describe, list};
use crate::{Cause, Finding, FindingKind, MAX_FINDINGS, stalls};

/// With default timers, Kubernetes marks a failed node as NotReady within this time, even if the
/// node ran the leading controller manager.
const DEFAULT_DETECTION_TIME: Duration = Duration::from_secs(80);
const FASTER_DETECTION_FIX: &str = "lower the controller manager's `--node-monitor-grace-period` (default 50s, or 40s before Kubernetes 1.32)";
/// The etcd client, etcd peer and API server ports.
const PORTS: [u16; 3] = [2379, 2380, 6443];

pub(crate) fn causes(case: &Case<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();
    let mut add = |component, finding: Option<Finding>| {
        causes.extend(finding.map(|finding| (component, finding)));
    };
    for (name, machine) in case.survivors() {
        add(Component::Machine, closed_port(case, name, machine));
        for unit in machine.units.keys() {
            add(component(unit), stopped_unit(case, name, machine, unit));
        }
        add(Component::LoadBalancer, failed_backend(case, name, machine));
        add(Component::PodNetwork, lost_routes(case, name, machine));
        add(
            Component::PodNetwork,
            stricter_firewall(case, name, machine),
        );
    }
    add(
        Component::Etcd,
        etcd_alarm(case).or_else(|| etcd_quorum(case)),
    );
    add(Component::LoadBalancer, stalls::behind_violation(case));
    for node in undetected_node_failures(case) {
        let cause = format!("{node} is down, but Kubernetes still reports it as Ready");
        let finding = Finding::new(FindingKind::LossUnnoticed, cause);
        let crashes = &case.history.crashed_components;
        let finding = match crashes.get("kube-controller-manager") {
            Some(crash) => finding
                .evidence([condense(&crash.to_string())])
                .fix(REMOVE_CAUSE),
            None => finding.fix(FASTER_DETECTION_FIX),
        };
        add(Component::ControllerManager, Some(finding));
    }
    causes
}

/// Reports a unit that was active before the first fault and is no longer running.
fn stopped_unit(
    case: &Case<'_>,
    name: &str,
    machine: &MachineSnapshot,
    unit: &str,
) -> Option<Finding> {
    let before = case
        .before
        .machines
        .get(name)
        .filter(|before| before.runs(unit) && !machine.runs(unit))?;
    // Include edits to other units' files, because the stopped unit may depend on them.
    let edits = before.edited.iter().map(|file| {
        format!(
            "{} was edited while {} was running",
            file.path, file.program
        )
    });
    let only_here = case
        .before
        .differences
        .iter()
        .filter(|difference| difference.with.contains(&vec![name.to_owned()]));
    let errors = machine.errors.iter();
    let errors = errors.filter(|error| error.program == unit && !is_connection_error(error));
    let logged = Vec::from_iter(errors.map(|error| format!("{unit} logged `{}`", error.message)));
    let fix = (!logged.is_empty()).then(|| REMOVE_CAUSE.to_owned());
    let finding = Finding::new(
        FindingKind::UnitStopped,
        format!("{unit} is not running on {name}"),
    )
    .because(logged.first())
    .evidence([format!(
        "the unit was active before the first fault and is now {}",
        machine.units[unit].state
    )])
    .evidence(edits.chain(only_here.map(describe)).take(MAX_FINDINGS))
    .evidence(logged.iter().take(MAX_FINDINGS).skip(1));
    Some(Finding { fix, ..finding })
}

/// Reports etcd members that came back from a reboot as single-member clusters.
pub(crate) fn etcd_split(case: &Case<'_>) -> Vec<Finding> {
    let members = case.history.etcd.statuses();
    let alone = members.iter().filter(|(name, member)| {
        // A `run` or `upgrade` step may shrink etcd deliberately.
        let has_only_booted =
            case.history.booted_at.get(*name).copied() > case.history.last_procedure_ended_at;
        members.len() > 1 && member.healthy && member.members == Some(1) && has_only_booted
    });
    let findings = alone.map(|(name, _)| {
        let setting = case.predictions.iter().find(|prediction| {
            prediction.rule == Rule::Restart
                && prediction.subject.component() == Some(Component::Etcd)
                && prediction.machines.contains(name)
        });
        Finding::new(FindingKind::EtcdSplit, format!("etcd on {name} has formed a separate cluster"))
            .because(setting.and_then(|prediction| prediction.evidence.first()))
            .evidence([format!("after the reboot, its member list has 1 entry instead of {}", members.len())])
            .fix("keep etcd's data directory across reboots, and do not run etcd with `--force-new-cluster`")
    });
    findings.collect()
}

fn etcd_alarm(case: &Case<'_>) -> Option<Finding> {
    let alarm = case
        .history
        .etcd
        .statuses()
        .values()
        .flat_map(|member| &member.alarms)
        .next()?;
    let cause = format!("etcd has raised the {alarm} alarm and rejects writes");
    Some(
        Finding::new(FindingKind::EtcdAlarm, cause)
            .fix("resolve the cause of the alarm, then run `etcdctl alarm disarm`"),
    )
}

/// Reports a lost quorum. Predictions assume a single failure, but a scenario can stop several
/// members.
fn etcd_quorum(case: &Case<'_>) -> Option<Finding> {
    let members = case.history.etcd.statuses();
    let listed = case.history.etcd.size().unwrap_or(members.len());
    let needed = listed / 2 + 1;
    let is_down =
        |name: &&String| case.has_fault(name) || members[*name].silence == Some(Silence::Down);
    let (down, remaining): (Vec<_>, Vec<_>) = members.keys().partition(is_down);
    (case.is_etcd_down() && remaining.len() < needed).then(|| {
        let cause = format!(
            "etcd has lost quorum: {} of {listed} members available, {needed} required",
            remaining.len()
        );
        let is_intended = listed == members.len() && down.iter().all(|name| case.has_fault(name));
        Finding {
            fix: is_intended.then(|| {
                format!(
                    "run {} etcd members to tolerate this many failures",
                    2 * down.len() + 1
                )
            }),
            ..Finding::new(FindingKind::QuorumLost, cause)
                .evidence([format!("etcd is not responding on {}", list(&down))])
        }
    })
}

/// Reports an HAProxy instance that still routes to an API server that is faulted and not ready.
fn failed_backend(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    let (master, status) = machine.backends.iter().find_map(|(address, status)| {
        let master = case.machine_at(host_and_port(address).0)?;
        let has_failed =
            case.has_fault(master) && !case.history.api_server_readiness.get(master)?.ready;
        (has_failed && (status.starts_with("UP") || status == "no check"))
            .then_some((master, status))
    })?;
    (case.is_api_path_broken() && case.is_on_api_path(name)).then(|| {
        Finding::new(
            FindingKind::HealthCheck,
            format!("the load balancer on {name} keeps sending requests to {master}"),
        )
        .evidence([format!("HAProxy reports the server's status as `{status}`")])
        .fix("check /readyz every two seconds, as `load-balancer: { check: readyz }` does")
    })
}

/// Returns the failed nodes that are still reported as Ready and could explain the failure. Failed
/// requests to their pods are explained by the request path.
pub(crate) fn undetected_node_failures<'a>(case: &'a Case<'_>) -> impl Iterator<Item = &'a String> {
    case.history.nodes.keys().filter(move |node| {
        let outage = lost(case.history, node)
            .iter()
            .find(|outage| outage.contains(&case.at));
        case.is_ready(node)
            && outage.is_some_and(|outage| {
                case.symptom_is(&[LossUnnoticed])
                    || !case.has_symptom() && case.at - outage.start > DEFAULT_DETECTION_TIME
            })
    })
}

/// Returns the firewall rules that dropped packets since the first snapshot. Without a first
/// snapshot, or after a reboot, all packets dropped since boot count.
fn dropping_rules<'a>(
    case: &Case<'_>,
    name: &str,
    machine: &'a MachineSnapshot,
) -> Vec<&'a String> {
    let before = case.history.first_snapshot.machines.get(name);
    let rules = machine.firewall.iter().filter(|(rule, packets)| {
        **packets > 0 && before.and_then(|before| before.firewall.get(*rule)) != Some(*packets)
    });
    rules.map(|(rule, _)| rule).collect()
}

fn firewall_finding(cause: String, rules: &[&String], fix: &str) -> Option<Finding> {
    let mut evidence = rules
        .iter()
        .map(|rule| format!("`{rule}` has dropped packets"));
    (!rules.is_empty()).then(|| {
        Finding::new(FindingKind::Firewall, cause)
            .because(evidence.next())
            .evidence(evidence)
            .fix(fix)
    })
}

/// Reports a firewall that blocks an etcd or API port. Firewalls routinely drop unrelated traffic,
/// so a rule counts only if connections to its port are going unanswered.
fn closed_port(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    let mut calls = case.survivors().flat_map(|(_, caller)| &caller.calls);
    calls.find_map(|call| {
        let (host, port) = host_and_port(&call.to);
        let port = port.filter(|port| PORTS.contains(port) && case.machine_at(host) == Some(name))?;
        let mut rules = dropping_rules(case, name, machine);
        rules.retain(|rule| rule.contains(&port.to_string()) || !rule.contains("--dport"));
        let fix = "open the port to all cluster machines, in both the active rules and the rules loaded at boot";
        firewall_finding(format!("the firewall on {name} blocks port {port}"), &rules, fix)
    })
}

/// Reports drop rules that appeared after a reboot. Rules with a source address (`-s`) change often
/// and are ignored.
fn stricter_firewall(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    if !case.has_booted(name) {
        return None;
    }
    let before = case.before.machines.get(name)?;
    let mut rules = dropping_rules(case, name, machine);
    rules.retain(|rule| !before.firewall.contains_key(*rule) && !rule.contains(" -s "));
    let fix = "correct the firewall rules loaded at boot, for example in /etc/iptables";
    firewall_finding(
        format!("{name} has a stricter firewall after rebooting"),
        &rules,
        fix,
    )
}

/// Reports lost routes to ready pods on other healthy machines. Other routes are ignored, because
/// network plugins remove unused ones.
fn lost_routes(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    // Every machine has some routes, so an empty list means that they could not be read.
    if machine.routes.is_empty() {
        return None;
    }
    // The control plane does not use these routes, and a plugin cannot restore them without it.
    if case.symptom_is(&[ApiUnavailable, EtcdUnhealthy]) {
        return None;
    }
    let before = case.before.machines.get(name)?;
    let pods = case.history.latest_snapshot.pods.iter();
    let remote = pods.filter(|pod| pod.ready && !pod.is_on(name));
    let lost = remote.filter_map(|pod| {
        let node = pod.node.as_ref().filter(|node| !case.has_fault(node))?;
        let address = pod.address.as_ref()?.parse().ok()?;
        if route_to(address, machine).is_some() {
            return None;
        }
        let route = route_to(address, before)?;
        Some((node, format!("`{route}`")))
    });
    let (nodes, routes): (BTreeSet<_>, BTreeSet<_>) = lost.unzip();
    (!nodes.is_empty()).then(|| {
        Finding::new(
            FindingKind::RoutesLost,
            format!("{name} lost its routes to the pods on {}", list(nodes)),
        )
        .evidence([format!("routes before the first fault: {}", list(routes))])
        .fix("add the routes at boot, or fix the network plugin that manages them")
    })
}

fn route_to(address: Ipv4Addr, machine: &MachineSnapshot) -> Option<&String> {
    machine.routes.iter().find(|route| {
        let destination = route.split(' ').next().unwrap_or_default();
        match destination.parse::<Ipv4Net>() {
            Ok(network) => network.contains(&address),
            Err(_) => destination.parse() == Ok(address),
        }
    })
}
