//! Finds differences between a machine's running state and the state that it would boot into.

use std::collections::BTreeMap;

use quorate_model::MachineName;
use quorate_model::snapshot::{
    BootChangeKind, MachineSnapshot, ProgramFile, Snapshot, host_and_port,
};

use super::Severity::{Critical, Warning};
use super::inventory::{API_SERVER, component, has_static_pod, lines, proxy, resolve, runs};
use super::{Component, Forecast, Prediction, Rule, Severity, Trigger};
use crate::advice;

/// The systemd `UnitFileState` values for which a unit does not start at the next boot.
const NOT_AT_BOOT: [&str; 5] = [
    "disabled",
    "enabled-runtime",
    "linked",
    "masked",
    "transient",
];

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    for (name, machine) in &snapshot.machines {
        let after_reboot = [
            unit_predictions(machine),
            unusable_files(machine),
            edited_files(snapshot, machine),
            boot_changes(machine),
        ];
        for prediction in after_reboot.into_iter().flatten() {
            forecast.add(prediction.when(Trigger::Reboots, [name]));
        }
        // Both programs reload their certificates, so any new connection exposes the problem.
        for (program, paths) in by_program(&machine.misnamed) {
            if program == API_SERVER && has_direct_endpoint(snapshot, name, machine) {
                continue;
            }
            let prediction = misnamed_certificate(program).evidence(paths);
            forecast.add(prediction.when(Trigger::Now, [name]));
        }
    }
}

/// Whether the machine's `admin.conf` names a master instead of a load balancer. Only that master's
/// certificate has to cover the address.
fn has_direct_endpoint(snapshot: &Snapshot, name: &MachineName, machine: &MachineSnapshot) -> bool {
    let mut urls = lines(machine, "/admin.conf").filter_map(|line| line.strip_prefix("server: "));
    let endpoint = urls.next().and_then(|url| {
        let other = resolve(snapshot, name, host_and_port(url).0).filter(|it| *it != name)?;
        snapshot.machines.get(other)
    });
    endpoint.is_some_and(|other| runs(other, API_SERVER) && proxy(other).is_none())
}

fn misnamed_certificate(program: &str) -> Prediction {
    match component(program) {
        // The server itself stays ready. Only requests through the load balancer fail.
        Component::ApiServer => boot_risk(
            Critical,
            Component::LoadBalancer,
            "clients reject kube-apiserver: its certificate does not cover the cluster's endpoint",
        )
        .fix(advice::boot::ADD_CERTIFICATE_ADDRESS),
        other => boot_risk(
            Critical,
            other,
            format!(
                "{program} cannot reconnect to its peers: its certificate is for another machine"
            ),
        )
        .fix(advice::boot::ISSUE_CERTIFICATE),
    }
}

fn boot_risk(severity: Severity, component: Component, summary: impl Into<String>) -> Prediction {
    Prediction::new(severity, Rule::Restart, component.into(), summary)
}

fn by_program(files: &[ProgramFile]) -> BTreeMap<&str, Vec<&str>> {
    let mut paths: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for file in files {
        paths.entry(&file.program).or_default().push(&file.path);
    }
    paths.values_mut().for_each(|paths| paths.sort_unstable());
    paths
}

fn unit_predictions(machine: &MachineSnapshot) -> Vec<Prediction> {
    let predictions = machine.units.iter().filter_map(|(name, unit)| {
        let state = unit.state.as_str();
        let at_boot = unit.at_boot.as_str();
        let (severity, consequence, fix) = match (state, at_boot) {
            ("active", _) if NOT_AT_BOOT.contains(&at_boot) => (
                Critical,
                "does not start at boot",
                advice::boot::enable_unit(name),
            ),
            ("inactive" | "failed", "enabled") if has_static_pod(machine, name) => (
                Critical,
                "starts as both a systemd unit and a static pod, which compete for the same ports",
                advice::boot::disable_unit(name),
            ),
            ("inactive" | "failed", "enabled") => (
                Warning,
                "starts at boot but is not running now",
                advice::boot::START_UNIT.to_owned(),
            ),
            _ => return None,
        };
        let prediction = boot_risk(severity, component(name), format!("{name} {consequence}"));
        let evidence = format!("{name}.service is {state} and {at_boot}");
        Some(prediction.evidence([evidence]).fix(fix))
    });
    predictions.collect()
}

fn unusable_files(machine: &MachineSnapshot) -> Vec<Prediction> {
    let mut predictions = Vec::new();
    for (files, consequence, fix) in [
        (
            &machine.missing,
            "needs a file that no longer exists",
            advice::boot::RESTORE_FILE,
        ),
        (
            &machine.volatile,
            "needs a file that is stored only in memory",
            advice::boot::PERSIST_FILE,
        ),
        (
            &machine.expired,
            "cannot open new connections: its certificate has expired",
            advice::boot::RENEW_CERTIFICATE,
        ),
    ] {
        for (program, paths) in by_program(files) {
            let summary = format!("{program} {consequence}");
            let prediction = boot_risk(Critical, component(program), summary);
            predictions.push(prediction.evidence(paths).fix(fix));
        }
    }
    predictions.extend(machine.etcd_in_memory.iter().map(|directory| {
        boot_risk(Critical, Component::Etcd, "etcd loses its data")
            .evidence([format!("{directory} is on a tmpfs")])
            .fix(advice::boot::PERSIST_ETCD_DATA)
    }));
    predictions
}

fn edited_files(snapshot: &Snapshot, machine: &MachineSnapshot) -> Vec<Prediction> {
    let mut edited = by_program(&machine.edited);
    // A failed reload hides the edit, but the validator still reports the error.
    for program in machine.invalid.keys() {
        edited.entry(program).or_default();
    }
    let differs_from_peers = |path: &&str| {
        let mut differences = snapshot.differences.iter();
        differences.any(|difference| difference.flag == *path && difference.with.len() > 1)
    };
    let predictions = edited.into_iter().map(|(program, paths)| {
        let error = machine.invalid.get(program);
        let (severity, consequence, fix) = match error {
            // keepalived skips lines that it cannot parse.
            Some(_) if program == "keepalived" => (
                Warning,
                "loads a configuration with errors",
                advice::boot::CORRECT_CONFIGURATION,
            ),
            Some(_) => (
                Critical,
                "does not work with the configuration on disk",
                advice::boot::CORRECT_CONFIGURATION,
            ),
            None if paths.iter().any(differs_from_peers) => (
                Critical,
                "loads keys or certificates that differ from those of the other masters",
                advice::boot::SHARE_FILE,
            ),
            None => (
                Warning,
                "loads files that have changed since it started",
                "review the changes, then restart the component while the other machines are healthy",
            ),
        };
        let summary = format!("{program} {consequence}");
        boot_risk(severity, component(program), summary)
            .evidence(error)
            .evidence(paths)
            .fix(fix)
    });
    predictions.collect()
}

fn boot_changes(machine: &MachineSnapshot) -> Vec<Prediction> {
    let mut by_kind: BTreeMap<BootChangeKind, Vec<String>> = BTreeMap::new();
    for change in &machine.boot_changes {
        let evidence = match &change.file {
            None => change.item.clone(),
            Some(file) => format!("{file}: {}", change.item),
        };
        by_kind.entry(change.kind).or_default().push(evidence);
    }
    let groups = by_kind.into_iter();
    groups
        .map(|(kind, evidence)| boot_change(kind).evidence(evidence))
        .collect()
}

/// Describes a change that takes effect at boot. Most are only warnings, because a script or
/// network plugin may restore the state.
fn boot_change(kind: BootChangeKind) -> Prediction {
    use BootChangeKind as Kind;
    use Component::{Kubelet, LoadBalancer, Machine, PodNetwork};

    match kind {
        Kind::Swap => boot_risk(Critical, Kubelet, "kubelet will not start: swap is enabled")
            .fix(advice::boot::REMOVE_SWAP),
        Kind::MissingDevice => boot_risk(Critical, Machine, "booting blocks on a missing device")
            .fix(advice::boot::REMOVE_MOUNT),
        Kind::LostAddress => boot_risk(
            Critical,
            LoadBalancer,
            "the load balancer cannot bind its address",
        )
        .fix(advice::boot::ASSIGN_ADDRESS),
        Kind::LostMount => boot_risk(Warning, Machine, "a data directory may not be remounted")
            .fix(advice::boot::ADD_MOUNT),
        Kind::LostSysctl => boot_risk(
            Warning,
            PodNetwork,
            "a sysctl that pods need may be disabled",
        )
        .fix(advice::boot::SAVE_SYSCTL),
        Kind::LostModule => boot_risk(Warning, PodNetwork, "a kernel module may not be reloaded")
            .fix(advice::boot::SAVE_MODULE),
        Kind::LostRoute => boot_risk(Warning, PodNetwork, "routes may not be restored")
            .fix(advice::boot::SAVE_ROUTES),
        Kind::LostFirewallRule => {
            boot_risk(Warning, Machine, "the firewall may no longer open a port")
                .fix(advice::boot::SAVE_FIREWALL)
        }
        Kind::NewFirewallRule => {
            boot_risk(Warning, Machine, "the firewall loads additional drop rules")
                .fix(advice::boot::MATCH_FIREWALL)
        }
        Kind::LostUnit => boot_risk(Warning, Machine, "active units do not start at boot")
            .fix(advice::boot::ENABLE_UNITS),
        Kind::NewUnit => boot_risk(Warning, Machine, "currently inactive units start at boot")
            .fix(advice::boot::START_UNITS),
        Kind::NewHostname => {
            boot_risk(Warning, Kubelet, "the hostname changes").fix(advice::boot::SAVE_HOSTNAME)
        }
    }
}
