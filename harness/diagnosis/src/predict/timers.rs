//! The timers that decide how long a failover takes.

use jiff::SignedDuration;
use quorate_model::snapshot::{Instance, Snapshot};

use super::instances::{self, CONTROLLER_MANAGER, ETCD, SCHEDULER};
use super::{Component, Forecast, Prediction, Rule, Severity, Trigger};

const GRACE_PERIOD: &str = "--node-monitor-grace-period";
const LEASE_DURATION: &str = "--leader-elect-lease-duration";
const ELECTION_TIMEOUT: &str = "--election-timeout";

/// After a Lease expires, a standby needs about this long to acquire it and fill its caches.
const TAKEOVER_SECONDS: u64 = 4;

// Longer timers are reported. Each threshold is above the defaults of the common distributions.
const LONGEST_GRACE_SECONDS: u64 = 90;
const LONGEST_LEASE_SECONDS: u64 = 60;
const LONGEST_ELECTION_MILLIS: u64 = 5000;

/// The timers that decide when a failed node becomes NotReady.
pub(super) struct NodeTimers<'a> {
    grace_seconds: u64,
    /// The machine of the leading controller manager, and the seconds until another one takes over.
    leader: Option<(&'a str, u64)>,
}

impl<'a> NodeTimers<'a> {
    pub(super) fn of(snapshot: &'a Snapshot) -> Self {
        let managers = instances::of(snapshot, CONTROLLER_MANAGER);
        let lease = snapshot.leases.get(CONTROLLER_MANAGER);
        let grace = longest(&managers, GRACE_PERIOD);
        Self {
            grace_seconds: grace.unwrap_or_else(|| default_grace_seconds(snapshot)),
            leader: lease.map(|lease| (lease.holder.as_str(), lease.seconds + TAKEOVER_SECONDS)),
        }
    }

    /// Returns the phases from the failure of a node until it is NotReady, each with its seconds. A new
    /// leader starts the grace period from the beginning.
    pub(super) fn until_not_ready(&self, node: &str) -> Vec<(u64, &'static str)> {
        let takeover = self.leader.filter(|(leader, _)| *leader == node);
        let takeover =
            takeover.map(|(_, seconds)| (seconds, "until another controller manager leads"));
        Vec::from_iter(
            takeover
                .into_iter()
                .chain([(self.grace_seconds, "until NotReady")]),
        )
    }
}

/// Kubernetes 1.32 raised the default from 40 s to 50 s.
fn default_grace_seconds(snapshot: &Snapshot) -> u64 {
    let nodes = snapshot.nodes.iter();
    let minors = nodes.filter_map(|node| node.version.split('.').nth(1)?.parse::<u32>().ok());
    match minors.max() {
        Some(..32) => 40,
        _ => 50,
    }
}

/// Returns the longest value of a flag such as `1m30s`, in seconds.
fn longest(instances: &[Instance], flag: &str) -> Option<u64> {
    let values = instances.iter().filter_map(|instance| {
        let duration: SignedDuration = instance.flags.get(flag)?.parse().ok()?;
        u64::try_from(duration.as_secs()).ok()
    });
    values.max()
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
    grace_period(snapshot, forecast);
    lease(
        snapshot,
        CONTROLLER_MANAGER,
        Component::ControllerManager,
        forecast,
    );
    lease(snapshot, SCHEDULER, Component::Scheduler, forecast);
    election(snapshot, forecast);
}

fn slow(component: Component, consequence: &str, seconds: u64) -> Prediction {
    let summary = format!("{consequence} for {}", about(seconds));
    Prediction {
        downtime_seconds: Some(seconds),
        ..Prediction::new(
            Severity::Warning,
            Rule::SlowFailover,
            component.into(),
            summary,
        )
    }
}

fn grace_period(snapshot: &Snapshot, forecast: &mut Forecast) {
    let managers = instances::of(snapshot, CONTROLLER_MANAGER);
    if managers.iter().all(|manager| manager.flags.is_empty()) {
        let reason = format!(
            "downtimes assume the default of {} s",
            default_grace_seconds(snapshot)
        );
        forecast.unknown("the node grace period", reason);
    }
    let seconds = longest(&managers, GRACE_PERIOD);
    let Some(seconds) = seconds.filter(|seconds| *seconds > LONGEST_GRACE_SECONDS) else {
        return;
    };
    let nodes = snapshot.nodes.iter().map(|node| &node.name);
    let masters = managers.iter().map(|manager| &manager.machine);
    let consequence = "the node stays Ready, and Services keep sending requests to its pods,";
    forecast.add(
        slow(Component::ControllerManager, consequence, seconds)
            .when(Trigger::Fails, nodes.chain(masters))
            .evidence([format!(
                "{CONTROLLER_MANAGER} runs with {GRACE_PERIOD}={seconds}s"
            )])
            .fix("lower the grace period; its default is 50s"),
    );
}

fn lease(snapshot: &Snapshot, program: &str, component: Component, forecast: &mut Forecast) {
    let instances = instances::of(snapshot, program);
    let machines = instances::running(&instances);
    // The Lease also reflects a configuration file, and the flags also show the standbys.
    let held = snapshot.leases.get(program).map(|lease| lease.seconds);
    let seconds = held
        .max(longest(&instances, LEASE_DURATION))
        .unwrap_or_default();
    if seconds > LONGEST_LEASE_SECONDS && machines.len() > 1 {
        let consequence = format!("if it is the leader, no other {program} takes over");
        forecast.add(
            slow(component, &consequence, seconds + TAKEOVER_SECONDS)
                .when(Trigger::Fails, machines)
                .evidence([format!("the Lease of {program} lasts {seconds} s")])
                .fix(format!("lower `{LEASE_DURATION}`; its default is 15s")),
        );
    }
}

fn election(snapshot: &Snapshot, forecast: &mut Forecast) {
    let members = instances::of(snapshot, ETCD);
    let machines = instances::running(&members);
    let timeouts = members.iter().map(|member| {
        let millis = member.flags.get(ELECTION_TIMEOUT);
        millis.and_then(|millis| millis.parse::<u64>().ok())
    });
    // The member with the shortest timeout starts the election, and `None` is the short default.
    let millis = timeouts.min().flatten().unwrap_or_default();
    if millis > LONGEST_ELECTION_MILLIS && machines.len() > 1 {
        // Each member waits for a random time between one and two timeouts.
        let seconds = millis * 3 / 2 / 1000;
        forecast.add(
            slow(
                Component::Etcd,
                "if it is the etcd leader, the API is down",
                seconds,
            )
            .when(Trigger::Fails, machines)
            .evidence([format!("etcd runs with {ELECTION_TIMEOUT}={millis}")])
            .fix("lower the election timeout; its default is 1000 ms"),
        );
    }
}
