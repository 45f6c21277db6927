//! Reads the timers that determine how long a failover takes, and reports unusually slow ones.

use jiff::SignedDuration;
use quorate_model::MachineName;
use quorate_model::snapshot::Snapshot;

use super::inventory::{CONTROLLER_MANAGER, ETCD, SCHEDULER, component, instances, running};
use super::{Forecast, Prediction, Rule, Severity, Trigger};
use crate::advice;
use crate::text::about;

const GRACE_PERIOD: &str = "--node-monitor-grace-period";
const LEASE_DURATION: &str = "--leader-elect-lease-duration";
const ELECTION_TIMEOUT: &str = "--election-timeout";

/// After a Lease expires, a standby needs about this long to acquire it and fill its caches.
const TAKEOVER_SECONDS: u64 = 4;

/// Returns the seconds until the controller manager marks a silent node as NotReady.
pub(crate) fn grace_seconds(snapshot: &Snapshot) -> u64 {
    let nodes = snapshot.nodes.iter();
    let minors = nodes.filter_map(|node| node.version.split('.').nth(1)?.parse::<u32>().ok());
    // Kubernetes 1.32 raised the default.
    let default = if minors.max().is_some_and(|minor| minor < 32) {
        40
    } else {
        50
    };
    longest_flag_duration(snapshot, CONTROLLER_MANAGER, GRACE_PERIOD).unwrap_or(default)
}

/// Returns the seconds until a standby controller manager takes over, or `None` if `node` is not
/// the leader. The new leader restarts the grace period.
pub(super) fn takeover_seconds(snapshot: &Snapshot, node: &MachineName) -> Option<u64> {
    let lease = snapshot.leases.get(CONTROLLER_MANAGER)?;
    (lease.holder == *node).then_some(lease.seconds + TAKEOVER_SECONDS)
}

/// Returns a flag's largest value across all instances, in seconds. Accepts a duration such as
/// `1m30s` or a number of milliseconds.
fn longest_flag_duration(snapshot: &Snapshot, program: &str, flag: &str) -> Option<u64> {
    let values = instances(snapshot, program)
        .into_iter()
        .filter_map(|instance| {
            let value = instance.flags.get(flag)?;
            let millis = value.parse().map(SignedDuration::from_millis).ok();
            u64::try_from(millis.or(value.parse().ok())?.as_secs()).ok()
        });
    // The Lease shows the effective duration even if it was set in a configuration file.
    let lease = if flag == LEASE_DURATION {
        snapshot.leases.get(program)
    } else {
        None
    };
    values.chain(lease.map(|lease| lease.seconds)).max()
}

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    // Thresholds are in seconds, and are no lower than the defaults of common distributions.
    for (program, flag, default, threshold, consequence) in [
        (
            CONTROLLER_MANAGER,
            GRACE_PERIOD,
            "50s",
            90,
            "the node stays Ready and its pods keep receiving traffic",
        ),
        (
            CONTROLLER_MANAGER,
            LEASE_DURATION,
            "15s",
            60,
            "controllers stop",
        ),
        (SCHEDULER, LEASE_DURATION, "15s", 60, "scheduling stops"),
        (ETCD, ELECTION_TIMEOUT, "1000", 5, "the API is down"),
    ] {
        let Some(seconds) =
            longest_flag_duration(snapshot, program, flag).filter(|value| *value > threshold)
        else {
            continue;
        };
        let instances = instances(snapshot, program);
        let mut machines = running(&instances);
        let condition = if flag == GRACE_PERIOD {
            machines.extend(snapshot.nodes.iter().map(|node| &node.name));
            String::new()
        } else {
            format!(" if that machine was the {program} leader")
        };
        if machines.len() > 1 {
            let summary = format!("{consequence} for {}{condition}", about(seconds));
            let subject = component(program).into();
            let finding = Prediction::new(Severity::Warning, Rule::SlowFailover, subject, summary)
                .when(Trigger::Fails, machines)
                .evidence([format!("{program} has `{flag}` set to {seconds} s")])
                .fix(advice::platform::reset_timer(program, flag, default));
            forecast.add(finding.downtime(seconds));
        }
    }
}
