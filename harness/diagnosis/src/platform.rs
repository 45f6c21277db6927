//! Broken parts of the platform that show only after the fault, or that the rules did not predict.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use quorate_model::SymptomKind::{LossUnnoticed, RequestsFailed};
use quorate_model::event::Silence;
use quorate_model::snapshot::{MachineSnapshot, host_and_port};

use crate::case::{Case, lost};
use crate::finding::REMOVE_CAUSE;
use crate::predict::{Component, component};
use crate::text::{describe, list};
use crate::{Cause, Finding, FindingKind, MAX_FINDINGS, stalls};

/// By default, Kubernetes notices a lost node within this time, even if it led the controller manager.
const DEFAULT_DETECTION_TIME: Duration = Duration::from_secs(80);
pub(crate) const FASTER_DETECTION_FIX: &str =
    "lower `node-monitor-grace-period` of the controller manager. Its default is 40s or 50s";
/// The ports of etcd and of the API servers.
const PORTS: [u16; 3] = [2379, 2380, 6443];

pub(crate) fn causes(case: &Case<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();
    let mut add = |component, finding: Option<Finding>| {
        causes.extend(finding.map(|finding| (component, finding)))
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
        let cause = format!("Kubernetes has not noticed yet that {node} is gone");
        add(
            Component::ControllerManager,
            Some(Finding::new(FindingKind::LossUnnoticed, cause).fix(FASTER_DETECTION_FIX)),
        );
    }
    causes
}

/// A unit that ran before the first fault, and no longer does.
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
    // The cause may be in another unit, which this one needs.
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
    let error = machine.errors.iter().find(|error| error.program == unit);
    let finding = Finding::new(
        FindingKind::UnitStopped,
        format!("{unit} on {name} does not run"),
    )
    .evidence([format!(
        "the unit was active before the first fault, and is {} now",
        machine.units[unit].state
    )])
    .evidence(edits.chain(only_here.map(describe)).take(MAX_FINDINGS))
    .evidence(error.map(|error| format!("it logs `{}`", error.message)));
    Some(Finding {
        fix: error.map(|_| REMOVE_CAUSE.to_owned()),
        ..finding
    })
}

/// The members that have left the others after a reboot, and serve alone.
pub(crate) fn etcd_split(case: &Case<'_>) -> Vec<Finding> {
    let members = &case.history.etcd;
    let alone = members.iter().filter(|(name, member)| {
        // A procedure may shrink etcd on purpose.
        let has_only_booted = case.history.booted.get(*name).copied() > case.history.last_procedure;
        members.len() > 1 && member.healthy && member.members == Some(1) && has_only_booted
    });
    let each = alone.map(|(name, _)| {
        Finding::new(FindingKind::EtcdSplit, format!("etcd on {name} has formed a cluster of its own"))
            .evidence([format!("since {name} has booted, it lists 1 member instead of {}", members.len())])
            .fix("make it return as a member: it must keep its data, and must not have `--force-new-cluster`")
    });
    each.collect()
}

fn etcd_alarm(case: &Case<'_>) -> Option<Finding> {
    let alarm = case
        .history
        .etcd
        .values()
        .flat_map(|member| &member.alarms)
        .next()?;
    let cause = format!("etcd refuses writes: it reports the alarm {alarm}");
    Some(
        Finding::new(FindingKind::EtcdAlarm, cause)
            .fix("remove its cause, and run `etcdctl alarm disarm`"),
    )
}

/// The rules predict the loss of one member, but a scenario can stop several.
fn etcd_quorum(case: &Case<'_>) -> Option<Finding> {
    let members = &case.history.etcd;
    let listed = case.history.etcd_size.unwrap_or(members.len());
    let needed = listed / 2 + 1;
    let is_down =
        |name: &&String| case.has_fault(name) || members[*name].silence == Some(Silence::Down);
    let (down, left): (Vec<_>, Vec<_>) = members.keys().partition(is_down);
    (case.is_etcd_down() && left.len() < needed).then(|| {
        let cause = format!(
            "etcd has lost its quorum: it needs {needed} of its {listed} members, and has {}",
            left.len()
        );
        let is_intended = listed == members.len() && down.iter().all(|name| case.has_fault(name));
        Finding {
            fix: is_intended
                .then(|| format!("to survive this, run {} members", 2 * down.len() + 1)),
            ..Finding::new(FindingKind::QuorumLost, cause)
                .evidence([format!("etcd does not answer on {}", list(&down))])
        }
    })
}

/// HAProxy still uses an API server that has a fault and is not ready.
fn failed_backend(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    let (master, status) = machine.backends.iter().find_map(|(address, status)| {
        let master = case.machine_at(host_and_port(address).0)?;
        let has_failed = case.has_fault(master) && !case.history.servers.get(master)?.ready;
        (has_failed && (status.starts_with("UP") || status == "no check"))
            .then_some((master, status))
    })?;
    (case.is_api_path_broken() && case.is_on_api_path(name)).then(|| {
        Finding::new(
            FindingKind::HealthCheck,
            format!("the load balancer on {name} keeps sending requests to {master}"),
        )
        .evidence([format!("its status there is `{status}`")])
        .fix("check /readyz every two seconds, as `load-balancer: { check: readyz }` does")
    })
}

/// The lost nodes that are still Ready, if that matters to the failure.
pub(crate) fn undetected_node_failures<'a>(case: &'a Case<'_>) -> impl Iterator<Item = &'a String> {
    case.history.nodes.keys().filter(move |node| {
        let is_here = |address: &String| {
            case.before
                .pods
                .iter()
                .any(|pod| pod.address == *address && pod.node == **node)
        };
        // If a Service has no other pod, it would not help to notice the loss sooner.
        let gets_requests = case.before.services.iter().any(|service| {
            case.is_about(&service.name)
                && service.endpoints.iter().any(is_here)
                && !service.endpoints.iter().all(is_here)
        });
        let matters =
            case.reports(&[LossUnnoticed]) || case.reports(&[RequestsFailed]) && gets_requests;
        let outage = lost(case.history, node)
            .iter()
            .find(|outage| outage.contains(&case.at));
        case.is_ready(node)
            && outage.is_some_and(|outage| {
                matters || !case.has_symptom() && case.at - outage.start > DEFAULT_DETECTION_TIME
            })
    })
}

/// The rules that have dropped packets since the first snapshot. If there is none, or the machine
/// has rebooted, those that have dropped any since the boot.
fn dropping<'a>(case: &Case<'_>, name: &str, machine: &'a MachineSnapshot) -> Vec<&'a String> {
    let before = case.history.first_snapshot.machines.get(name);
    let rules = machine.firewall.iter().filter(|(rule, packets)| {
        **packets > 0 && before.and_then(|before| before.firewall.get(*rule)) != Some(*packets)
    });
    rules.map(|(rule, _)| rule).collect()
}

fn firewall(cause: String, rules: &[&String], fix: &str) -> Option<Finding> {
    let evidence = rules
        .iter()
        .map(|rule| format!("`{rule}` has dropped packets"));
    (!rules.is_empty()).then(|| {
        Finding::new(FindingKind::Firewall, cause)
            .evidence(evidence)
            .fix(fix)
    })
}

/// Many firewalls drop the packets of strangers all day. So a rule counts only if calls to its port get no answer.
fn closed_port(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    let mut calls = case.survivors().flat_map(|(_, caller)| &caller.calls);
    calls.find_map(|call| {
        let (host, port) = host_and_port(&call.to);
        let port = port.filter(|port| PORTS.contains(port) && case.machine_at(host) == Some(name))?;
        let mut rules = dropping(case, name, machine);
        rules.retain(|rule| rule.contains(&port.to_string()) || !rule.contains("--dport"));
        let fix = "open this port to all machines of the cluster, also in the rules that are loaded at boot";
        firewall(format!("the firewall of {name} blocks port {port}"), &rules, fix)
    })
}

/// Rules with a source (`-s`) are ignored, because they change often.
fn stricter_firewall(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    let before = case
        .before
        .machines
        .get(name)
        .filter(|_| case.has_booted(name))?;
    let mut rules = dropping(case, name, machine);
    rules.retain(|rule| !before.firewall.contains_key(*rule) && !rule.contains(" -s "));
    let fix = "correct the rules that are loaded at boot, for example in /etc/iptables";
    firewall(
        format!("{name} has booted with a stricter firewall than it had before"),
        &rules,
        fix,
    )
}

/// Network plugins remove routes that nobody needs, so only those to pods on other survivors count.
fn lost_routes(case: &Case<'_>, name: &str, machine: &MachineSnapshot) -> Option<Finding> {
    // Every machine has some routes, so an empty list means that they could not be read.
    let before = case
        .before
        .machines
        .get(name)
        .filter(|_| !machine.routes.is_empty())?;
    let pods = case.history.snapshot.pods.iter();
    let remote = pods.filter(|pod| pod.ready && pod.node != name && !case.has_fault(&pod.node));
    let lost = remote.filter_map(|pod| {
        let address = pod.address.parse().ok()?;
        let route = route_to(address, before).filter(|_| route_to(address, machine).is_none())?;
        Some((&pod.node, format!("`{route}`")))
    });
    let (nodes, routes): (BTreeSet<_>, BTreeSet<_>) = lost.unzip();
    (!nodes.is_empty()).then(|| {
        Finding::new(
            FindingKind::RoutesLost,
            format!("{name} has lost its routes to the pods of {}", list(nodes)),
        )
        .evidence([format!("before the first fault, it had {}", list(routes))])
        .fix("set these routes at each boot, or repair the network plugin that sets them")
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
