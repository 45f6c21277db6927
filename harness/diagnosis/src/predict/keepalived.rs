//! Finds keepalived configurations that do not move the virtual IP to a working machine.

use std::collections::BTreeMap;

use quorate_model::gap::Gap;
use quorate_model::snapshot::{MachineSnapshot, Snapshot};

use super::inventory::{API_SERVER, instances, lines, proxy, runs};
use super::{Component, Forecast, Prediction, Rule, Severity, Trigger};
use crate::advice;
use crate::text::list;

const CONFIG: &str = "/etc/keepalived/keepalived.conf";

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    // The machines that can hold the virtual IP, each with the service behind the address.
    let mut holders = BTreeMap::new();
    let mut unusable = Vec::new();
    let masters = instances(snapshot, API_SERVER);
    for (name, machine) in &snapshot.machines {
        if !machine.files.contains_key(CONFIG) {
            continue;
        }
        let is_master = masters.iter().any(|master| master.machine == *name);
        let service = proxy(machine).or(is_master.then_some(API_SERVER));
        match service {
            _ if !runs(machine, "keepalived") => unusable.push((name, "keepalived")),
            Some(service) => _ = holders.insert(name, (machine, service)),
            // A virtual IP on a worker is unrelated to the API.
            None if machine.runs("kubelet") => {}
            None => unusable.push((name, "the load balancer")),
        }
    }

    if holders.len() == 1 && unusable.is_empty() {
        let reason = format!(
            "{} is the only inspected machine that runs it",
            list(holders.keys())
        );
        forecast.unknown("keepalived failover", reason);
    } else if holders.len() == 1 {
        let stopped = unusable.iter();
        forecast.add(
            no_failover("no working load balancer takes over the virtual IP".to_owned())
                .when(Trigger::Fails, holders.keys().copied())
                .evidence(stopped.map(|(name, what)| format!("{what} is not running on {name}")))
                .fix(advice::platform::START_STANDBYS),
        );
    }

    for (name, (machine, service)) in &holders {
        if has_setting(machine, "include") {
            let what = format!("keepalived's health checks on {name}");
            forecast.gaps.push(Gap::new(
                format!("machine:{name}/keepalived"),
                what,
                "its configuration includes other files",
                advice::platform::INLINE_KEEPALIVED_SETTINGS,
            ));
            continue;
        }
        let others = holders.iter().filter(|(other, _)| *other != name);
        let rival = others
            .filter_map(|(_, (machine, _))| numeric_setting(machine, "priority"))
            .max();
        if let Some((setting, fix)) = failover_blocker(machine, rival) {
            let summary =
                format!("keepalived does not release the virtual IP when {service} is down");
            let service = (*service).to_owned();
            forecast.add(
                no_failover(summary)
                    .when(Trigger::ServiceStops { service }, [*name])
                    .evidence([format!("{CONFIG} has {setting}")])
                    .fix(fix),
            );
        }
    }
}

fn no_failover(summary: String) -> Prediction {
    let subject = Component::LoadBalancer.into();
    Prediction::new(Severity::Critical, Rule::NoFailover, subject, summary)
}

/// Returns the setting that keeps the virtual IP on a machine whose service has stopped, and a fix.
/// `rival` is the highest priority among the other machines.
fn failover_blocker(
    machine: &MachineSnapshot,
    rival: Option<i32>,
) -> Option<(String, &'static str)> {
    const REMOVE_WEIGHT: &str = advice::platform::REMOVE_WEIGHT;

    if !has_setting(machine, "track_") {
        let fix = advice::platform::ADD_TRACK_SCRIPT;
        return Some(("no `track_script`".to_owned(), fix));
    }
    // With a weight, a failed check only changes the priority.
    let weight = numeric_setting(machine, "weight").filter(|weight| *weight != 0)?;
    if has_setting(machine, "nopreempt") {
        return Some((format!("`weight {weight}` and `nopreempt`"), REMOVE_WEIGHT));
    }
    let lead = numeric_setting(machine, "priority")?.saturating_sub(rival?);
    (lead > weight.saturating_abs()).then(|| {
        let setting =
            format!("`weight {weight}`, but the priority is {lead} higher than the standby's");
        (setting, REMOVE_WEIGHT)
    })
}

fn has_setting(machine: &MachineSnapshot, start: &str) -> bool {
    lines(machine, CONFIG).any(|line| line.starts_with(start))
}

/// Returns a numeric setting. Returns `None` if it occurs more than once, because the snapshot does
/// not record which script or instance each occurrence belongs to.
fn numeric_setting(machine: &MachineSnapshot, key: &str) -> Option<i32> {
    let mut values = lines(machine, CONFIG).filter_map(|line| line.strip_prefix(key));
    match (values.next(), values.next()) {
        (Some(value), None) => value.split_whitespace().next()?.parse().ok(),
        _ => None,
    }
}
