//! The timers that decide how long a failover takes.

use jiff::SignedDuration;
use quorate_model::snapshot::Snapshot;

use super::inventory::{CONTROLLER_MANAGER, ETCD, SCHEDULER, component, instances, running};
use super::{Forecast, Prediction, Rule, Severity, Trigger};

const GRACE_PERIOD: &str = "--node-monitor-grace-period";
const LEASE_DURATION: &str = "--leader-elect-lease-duration";
const ELECTION_TIMEOUT: &str = "--election-timeout";

/// After a Lease expires, a standby needs about this long to acquire it and fill its caches.
const TAKEOVER_SECONDS: u64 = 4;

/// Returns the seconds until the controller manager marks a silent node as NotReady.
pub(super) fn grace_seconds(snapshot: &Snapshot) -> u64 {
    let nodes = snapshot.nodes.iter();
    let minors = nodes.filter_map(|node| node.version.split('.').nth(1)?.parse::<u32>().ok());
    // Kubernetes 1.32 raised the default.
    let default = if minors.max().is_some_and(|minor| minor < 32) {
        40
    } else {
        50
    };
    longest(snapshot, CONTROLLER_MANAGER, GRACE_PERIOD).unwrap_or(default)
}

/// If a node runs the leading controller manager, returns the seconds until another one takes over.
/// The new leader starts the grace period from the beginning.
pub(super) fn takeover_seconds(snapshot: &Snapshot, node: &str) -> Option<u64> {
    let lease = snapshot.leases.get(CONTROLLER_MANAGER)?;
    (lease.holder == node).then_some(lease.seconds + TAKEOVER_SECONDS)
}

/// Returns the longest value of a flag in seconds. A value is a duration such as `1m30s`, or a number
/// of milliseconds.
fn longest(snapshot: &Snapshot, program: &str, flag: &str) -> Option<u64> {
    let values = instances(snapshot, program)
        .into_iter()
        .filter_map(|instance| {
            let value = instance.flags.get(flag)?;
            let millis = value.parse().map(SignedDuration::from_millis).ok();
            u64::try_from(millis.or(value.parse().ok())?.as_secs()).ok()
        });
    // The Lease also reflects a configuration file.
    let lease = snapshot
        .leases
        .get(program)
        .filter(|_| flag == LEASE_DURATION);
    values.chain(lease.map(|lease| lease.seconds)).max()
}

/// Writes an estimate, such as `about 75 s` or `about 6 min`.
pub(super) fn about(seconds: u64) -> String {
    if seconds < 180 {
        format!("about {seconds} s")
    } else {
        format!("about {} min", (seconds + 30) / 60)
    }
}

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    // Each threshold, in seconds, is at least the default of the common distributions.
    for (program, flag, threshold, consequence) in [
        (CONTROLLER_MANAGER, GRACE_PERIOD, 90, "its pods get traffic"),
        (CONTROLLER_MANAGER, LEASE_DURATION, 60, "no leader runs"),
        (SCHEDULER, LEASE_DURATION, 60, "no leader runs"),
        (ETCD, ELECTION_TIMEOUT, 5, "the API is down"),
    ] {
        let Some(seconds) = longest(snapshot, program, flag).filter(|value| *value > threshold)
        else {
            continue;
        };
        let instances = instances(snapshot, program);
        let mut machines = running(&instances);
        let condition = if flag == GRACE_PERIOD {
            machines.extend(snapshot.nodes.iter().map(|node| node.name.as_str()));
            "the node stays Ready, and".to_owned()
        } else {
            format!("if it leads {program},")
        };
        if machines.len() > 1 {
            let summary = format!("{condition} {consequence} for {}", about(seconds));
            let subject = component(program).into();
            let finding = Prediction::new(Severity::Warning, Rule::SlowFailover, subject, summary)
                .when(Trigger::Fails, machines)
                .evidence([format!("`{flag}` of {program} is {seconds} s")])
                .fix("lower it, or use the default");
            forecast.add(finding.downtime(seconds));
        }
    }
}
