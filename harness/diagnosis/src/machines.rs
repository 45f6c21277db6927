//! What worked on a machine before the first fault, and does not although the machine has no fault.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use quorate_model::snapshot::{Difference, MachineSnapshot, UnitSnapshot};

use crate::case::Case;
use crate::finding::{REMOVE_CAUSE, list};
use crate::{Finding, MOST_FINDINGS};

pub(crate) fn not_restored(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, now) in case.survivors() {
        let Some(before) = case.history.first_snapshot.machines.get(name) else {
            continue;
        };
        // containerd comes before kubelet, which needs it.
        let stopped = now
            .units
            .iter()
            .find(|(unit, _)| before.runs(unit) && !now.runs(unit));
        findings.extend(stopped.map(|(unit, state)| stopped_unit(case, name, now, unit, state)));
        findings.extend(lost_etcd_data(case, name, before));
        for (path, lines) in now
            .files
            .iter()
            .filter(|(path, _)| path.starts_with("/proc/"))
        {
            if let Some(old) = before.files.get(path).filter(|it| *it != lines) {
                findings.push(
                    Finding::new(format!("{name} has lost a kernel setting"))
                        .seen([format!(
                            "{path} was {} before the first fault, and is {} now",
                            old.concat(),
                            lines.concat()
                        )])
                        .change("set it at each boot, for example in /etc/sysctl.d"),
                );
            }
        }
    }
    findings
}

fn has_booted(case: &Case<'_>, name: &str) -> bool {
    let disturbance = case.history.disturbed.get(name);
    disturbance.is_some_and(|it| it.booted.is_some())
}

pub(crate) fn without_routes(case: &Case<'_>) -> Vec<Finding> {
    case.survivors()
        .filter_map(|(name, now)| lost_routes(case, name, now))
        .collect()
}

/// Network plugins remove routes that nobody needs, so only those to pods on other survivors count.
fn lost_routes(case: &Case<'_>, name: &str, now: &MachineSnapshot) -> Option<Finding> {
    let before = case.history.first_snapshot.machines.get(name)?;
    // Every machine has some routes, so an empty list means that they could not be read.
    if now.routes.is_empty() {
        return None;
    }
    let pods = case
        .snapshot
        .pods
        .iter()
        .filter(|it| it.ready && it.node != name && !case.has_fault(&it.node));
    let lost = pods.filter_map(|pod| {
        let address = pod.address.parse().ok()?;
        let old = route_to(address, before).filter(|_| route_to(address, now).is_none())?;
        Some((&pod.node, format!("`{}`", case.with_names(old))))
    });
    let (nodes, routes): (BTreeSet<_>, BTreeSet<_>) = lost.unzip();
    (!nodes.is_empty()).then(|| {
        Finding::new(format!(
            "{name} has lost its routes to the pods of {}",
            list(nodes)
        ))
        .seen([format!("before the first fault, it had {}", list(routes))])
        .change("set these routes at each boot, or repair the network plugin that sets them")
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

fn lost_etcd_data(case: &Case<'_>, name: &str, before: &MachineSnapshot) -> Option<Finding> {
    let folder = before.etcd_in_memory.as_ref()?;
    let is_unhealthy = case.history.etcd.get(name).is_some_and(|it| !it.healthy);
    (is_unhealthy && has_booted(case, name)).then(|| {
        Finding::new(format!(
            "etcd on {name} has lost its data, which it kept only in memory"
        ))
        .seen([
            format!("{folder} was on a tmpfs before the first fault"),
            format!("{name} has booted since"),
        ])
        .change("put etcd's `data-dir` on a disk")
    })
}

fn stopped_unit(
    case: &Case<'_>,
    name: &str,
    machine: &MachineSnapshot,
    unit: &str,
    UnitSnapshot { state, at_boot }: &UnitSnapshot,
) -> Finding {
    let seen =
        format!("the unit was active before the first fault, and is {state} and {at_boot} now");
    if has_booted(case, name) && state == "inactive" && at_boot != "enabled" {
        let unmask = if at_boot == "masked" {
            format!("`systemctl unmask {unit}` and ")
        } else {
            String::new()
        };
        return Finding::new(format!("{unit} on {name} does not start at boot"))
            .seen([seen])
            .change(format!(
                "run {unmask}`systemctl enable {unit}` on all machines that need it"
            ));
    }
    let finding = Finding::new(format!("{unit} on {name} does not run")).seen([seen]);
    match machine.errors.iter().find(|it| it.program == unit) {
        Some(error) => finding
            .seen([format!("it logs `{}`", case.with_names(&error.message))])
            .change(REMOVE_CAUSE),
        None => finding,
    }
}

/// The flags that differed between machines before the first fault. Those of programs with new errors come first.
pub(crate) fn differences(case: &Case<'_>) -> Vec<String> {
    let has_errors = |program: &str| {
        let mut errors = case.survivors().flat_map(|(_, it)| &it.errors);
        errors.any(|it| it.program == program)
    };
    let mut differences = Vec::from_iter(&case.history.first_snapshot.differences);
    differences.sort_by_key(|it| !has_errors(&it.program));
    differences
        .into_iter()
        .take(MOST_FINDINGS)
        .map(describe)
        .collect()
}

pub(crate) fn describe(difference: &Difference) -> String {
    let Difference {
        program,
        flag,
        with,
        without,
    } = difference;
    if without.is_empty() {
        let groups = Vec::from_iter(with.iter().map(list));
        format!(
            "{program} has one value for `{flag}` on {}",
            groups.join(", and another on ")
        )
    } else {
        format!(
            "{program} has `{flag}` on {}, but not on {}",
            list(with.concat()),
            list(without)
        )
    }
}
