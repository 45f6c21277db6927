//! What worked on a machine before the first fault, and does not although the machine has no fault.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use quorate_model::event::Silence;
use quorate_model::snapshot::{Difference, MachineSnapshot, ProgramFile, UnitSnapshot};
use quorate_model::{Effect, Service};

use crate::case::{Case, settings};
use crate::finding::{REMOVE_CAUSE, list};
use crate::{Finding, FindingKind, MOST_FINDINGS, firewall};

pub(crate) fn not_restored(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, now) in case.survivors() {
        let Some(before) = case.before().machines.get(name) else {
            continue;
        };
        // containerd comes before kubelet, which needs it.
        let stopped = now
            .units
            .iter()
            .find(|(unit, _)| before.runs(unit) && !now.runs(unit));
        findings.extend(stopped.map(|(unit, state)| stopped_unit(case, name, now, unit, state)));
        findings.extend(lost_etcd_data(case, name, before));
        findings.extend(lost_kernel_settings(case, name, before, now));
        findings.extend(expired_certificates(case, name, before, now));
    }
    findings
}

/// The kernel settings of a node that are no longer on, and its host name if that has changed.
fn lost_kernel_settings(
    case: &Case<'_>,
    name: &str,
    before: &MachineSnapshot,
    now: &MachineSnapshot,
) -> Vec<Finding> {
    let is_node = case.history.nodes.contains_key(name);
    let settings = before
        .files
        .iter()
        .filter(|(path, _)| path.starts_with("/proc/"));
    let changed = settings.filter(|(path, old)| is_node && now.files.get(*path) != Some(old));
    let each = changed.filter_map(|(path, old)| {
        let finding = match path.rsplit('/').next()? {
            "hostname" if !case.is_ready(name) => Finding::new(FindingKind::KernelSettingLost, format!(
                "the host name of {name} has changed"
            ))
            .change(
                "make sure that it stays the same after a reboot: check /etc/hostname, cloud-init and DHCP",
            ),
            setting if *old == ["1"] => {
                Finding::new(FindingKind::KernelSettingLost, format!("{name} has lost the kernel setting `{setting}`"))
                    .change("set it at each boot, for example in /etc/sysctl.d")
            }
            _ => return None,
        };
        let new = now
            .files
            .get(path)
            .map_or("missing".to_owned(), |it| it.concat());
        Some(finding.seen([format!(
            "{path} was {} before the first fault, and is {new} now",
            old.concat()
        )]))
    });
    each.collect()
}

/// A program goes on with the connections that it already has. So a certificate counts only if
/// its program does not work, or complains about one.
fn expired_certificates(
    case: &Case<'_>,
    name: &str,
    before: &MachineSnapshot,
    now: &MachineSnapshot,
) -> Vec<Finding> {
    let each = before.expired.iter().filter_map(|file| {
        let program = file.program.as_str();
        let errors = now.errors.iter().filter(|it| it.program == program);
        let complaint = errors
            .map(|it| &it.message)
            .find(|it| it.contains("certificate") || it.contains("Unauthorized"));
        let is_down = match program {
            "etcd" => case.history.etcd.get(name).is_some_and(|it| !it.healthy),
            "kube-apiserver" => case.history.servers.get(name).is_some_and(|it| !it.ready),
            _ => false,
        };
        let seen = match complaint {
            Some(message) => format!("it logs `{}`", case.with_names(message)),
            None if is_down => "it does not serve".to_owned(),
            None => return None,
        };
        Some(
            Finding::new(FindingKind::CertificateExpired, expired(name, file))
                .seen([seen])
                .change(format!("renew it, and restart {program}")),
        )
    });
    each.collect()
}

fn expired(machine: &str, ProgramFile { program, path }: &ProgramFile) -> String {
    format!("{program} on {machine} uses an expired certificate: {path}")
}

fn edited(machine: &str, ProgramFile { program, path }: &ProgramFile) -> String {
    format!(
        "{path} on {machine} was edited while {program} was running, and took effect only at its restart"
    )
}

/// The files that had changed since their program started, if a fault has made it start again.
fn applied_edits<'a>(case: &Case<'a>, name: &str) -> impl Iterator<Item = &'a ProgramFile> {
    let machine = case.before().machines.get(name);
    let edited = machine.into_iter().flat_map(|it| &it.edited);
    edited.filter(move |file| {
        let mut services = case
            .history
            .faults_of(name)
            .filter_map(|it| it.verb.service());
        case.has_booted(name) || services.any(|it| it.as_str() == file.program)
    })
}

/// A fault has stopped kubelet or containerd, and etcd has gone with it. Containers outlive both, unless a unit says otherwise.
pub(crate) fn stopped_together(case: &Case<'_>) -> Vec<Finding> {
    let active = case
        .history
        .injected()
        .filter(|it| it.period().contains(&case.at));
    let each = active.filter_map(|fault| {
        let unit = [Service::Kubelet, Service::Containerd].into_iter().find(|service| fault.verb.has(&Effect::ServiceStopped(*service)))?;
        let name = &fault.machine;
        let machine = case.snapshot.machines.get(name)?;
        let files = machine
            .files
            .keys()
            .filter(|it| it.starts_with("/etc/systemd/"));
        let ties = Vec::from_iter(files.filter_map(|it| settings(machine, it, &["="])));
        // Only as a static pod does etcd run in a container.
        settings(machine, "/etcd.yaml", &["kind:"])?;
        let is_down = case.history.etcd.get(name)?.silence == Some(Silence::Down);
        (is_down && !ties.is_empty() && case.history.faults_of(name).count() == 1).then(|| {
            Finding::new(FindingKind::UnitsCoupled, format!(
                "stopping {unit} on {name} has stopped the container of etcd too"
            ))
            .seen(ties)
            .change(
                "give the container runtime `KillMode=process`, and replace `BindsTo`, `PartOf` and `Requires` with `Wants`",
            )
        })
    });
    each.collect()
}

/// What is unusual on the machines without a fault, but may be harmless.
pub(crate) fn oddities(case: &Case<'_>) -> Vec<String> {
    let mut oddities = Vec::new();
    for (name, now) in case.survivors() {
        let before = case.before().machines.get(name).unwrap_or(now);
        oddities.extend(applied_edits(case, name).take(2).map(|it| edited(name, it)));
        for (path, lines) in &before.files {
            let lost = lines
                .iter()
                .filter(|it| !now.files.get(path).is_some_and(|lines| lines.contains(it)));
            oddities.extend(
                lost.take(1)
                    .map(|it| format!("{path} on {name} has lost `{it}`")),
            );
        }
        oddities.extend(now.expired.iter().map(|it| expired(name, it)));
        let started = now
            .units
            .keys()
            .filter(|it| now.runs(it) && !before.runs(it));
        oddities.extend(
            started.map(|it| {
                format!("{it}.service runs on {name}, but did not before the first fault")
            }),
        );
        let rules = firewall::dropping(case, name, now);
        oddities.extend(rules.map(|it| {
            format!(
                "in the firewall of {name}, {}",
                firewall::has_dropped(case, it)
            )
        }));
    }
    oddities.truncate(MOST_FINDINGS);
    oddities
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
        Finding::new(
            FindingKind::RoutesLost,
            format!("{name} has lost its routes to the pods of {}", list(nodes)),
        )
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
    (is_unhealthy && case.has_booted(name)).then(|| {
        Finding::new(
            FindingKind::EtcdMemberLost,
            format!("etcd on {name} has lost its data, which it kept only in memory"),
        )
        .about("etcd", name)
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
    if case.has_booted(name) && state == "inactive" && at_boot != "enabled" {
        let unmask = if at_boot == "masked" {
            format!("`systemctl unmask {unit}` and ")
        } else {
            String::new()
        };
        return Finding::new(
            FindingKind::UnitStopped,
            format!("{unit} on {name} does not start at boot"),
        )
        .seen([seen])
        .change(format!(
            "run {unmask}`systemctl enable {unit}` on all machines that need it"
        ));
    }
    // The cause may be in another unit, which this one needs.
    let edits = applied_edits(case, name).map(|it| edited(name, it));
    let differences = case.before().differences.iter();
    let only_here = differences.filter(|it| it.with.contains(&vec![name.to_owned()]));
    let suspects = edits.chain(only_here.map(describe)).take(MOST_FINDINGS);
    let finding = Finding::new(
        FindingKind::UnitStopped,
        format!("{unit} on {name} does not run"),
    )
    .about(unit, name)
    .seen([seen])
    .seen(suspects);
    match machine.errors.iter().find(|it| it.program == unit) {
        Some(error) => finding
            .seen([format!("it logs `{}`", case.with_names(&error.message))])
            .change(REMOVE_CAUSE),
        None => finding,
    }
}

/// The settings that differed between machines before the first fault. Those of programs with new errors come first.
pub(crate) fn differences(case: &Case<'_>) -> Vec<String> {
    let has_errors = |program: &str| {
        let mut errors = case.survivors().flat_map(|(_, it)| &it.errors);
        errors.any(|it| it.program == program)
    };
    let mut differences = Vec::from_iter(&case.before().differences);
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
        let kind = if flag.starts_with('/') {
            "the file "
        } else {
            ""
        };
        format!(
            "{program} has {kind}`{flag}` on {}, but not on {}",
            list(with.concat()),
            list(without)
        )
    }
}
