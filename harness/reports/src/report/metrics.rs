//! Computes a run's timing metrics, such as the time from a fault until its node became NotReady.

use std::time::Duration;

use quorate_model::event::{Phase, Ready, Stage};
use quorate_model::history::{History, percentile};
use quorate_model::named::named;
use quorate_model::{MachineName, Moment, seconds};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::span::{FaultSummary, Outcome, Span, leaders};

/// A measured duration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Metric {
    /// The name of the metric.
    pub name: MetricName,
    /// The machine that the metric refers to, if any.
    pub machine: Option<MachineName>,
    /// The zero-based index of the step that injected or reverted the fault.
    pub step: Option<usize>,
    /// The duration in seconds.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
}

named! {
    /// The name of a timing metric.
    #[derive(Hash, JsonSchema)]
    pub enum MetricName {
        /// From the start of the run until the first fault was injected.
        CommandToFirstFault = "command-to-first-fault",
        /// From the start of bring-up until the cluster passed the health check.
        BringUp = "bring-up",
        /// From a fault until the API server reported the node as not Ready.
        FaultToNotReady = "fault-to-not-ready",
        /// From the revert of a fault until the API server reported the node as Ready.
        HealToReady = "heal-to-ready",
        /// From a fault on the etcd leader's machine until another member became the leader.
        FaultToNewLeader = "fault-to-new-leader",
        /// From a fault on the virtual IP's holder until another machine took over the address.
        FaultToNewHolder = "fault-to-new-holder",
        /// The median time between two renewals of a node's Lease.
        LeaseRenewal = "lease-renewal",
        /// From the end of the last step until the cluster passed the health check again.
        TimeToHealthy = "time-to-healthy",
        /// From the end of the last step to the end of the run.
        LastCheckToExit = "last-check-to-exit",
    }
}

impl MetricName {
    /// Returns the metric's display name.
    pub fn title(self) -> &'static str {
        match self {
            Self::CommandToFirstFault => "start to first fault",
            Self::BringUp => "bring-up",
            Self::FaultToNotReady => "fault to NotReady",
            Self::HealToReady => "revert to Ready",
            Self::FaultToNewLeader => "fault to new etcd leader",
            Self::FaultToNewHolder => "fault to virtual IP failover",
            Self::LeaseRenewal => "lease renewal interval",
            Self::TimeToHealthy => "last step to healthy cluster",
            Self::LastCheckToExit => "last step to end of run",
        }
    }
}

/// Returns all metrics that can be computed. `end` is the end of the run, or `None` if the log is
/// incomplete.
pub(super) fn metrics(
    end: Option<Moment>,
    spans: &[Span],
    faults: &[FaultSummary],
    history: &History,
) -> Vec<Metric> {
    let mut metrics = Vec::new();
    let mut add = |name, duration: Option<Duration>, fault: Option<&FaultSummary>| {
        metrics.extend(duration.map(|duration| Metric {
            name,
            machine: fault.map(|fault| fault.machine.clone()),
            step: fault.and_then(|fault| fault.step),
            duration,
        }));
    };
    let first_fault = faults.iter().find(|fault| !fault.reverts);
    let to_first_fault = first_fault.map(|fault| fault.begun - Moment::START);
    add(MetricName::CommandToFirstFault, to_first_fault, None);
    let bring_up = brought_up(spans).map(|(start, end)| end - start);
    add(MetricName::BringUp, bring_up, None);
    for (index, fault) in faults.iter().enumerate() {
        let mut later = faults[index + 1..].iter();
        let next = later.find(|next| next.machine == fault.machine);
        let until = next.map_or(Moment::NEVER, |next| next.begun);
        let ready = time_to_status(history, &fault.machine, fault.begun, until, fault.reverts);
        if fault.reverts {
            add(MetricName::HealToReady, ready, Some(fault));
        } else {
            add(MetricName::FaultToNotReady, ready, Some(fault));
            let leader = time_to_another(&leaders(history), &fault.machine, fault.begun, until);
            add(MetricName::FaultToNewLeader, leader, Some(fault));
            let holder = time_to_another(
                &history.virtual_ip_moves,
                &fault.machine,
                fault.begun,
                until,
            );
            add(MetricName::FaultToNewHolder, holder, Some(fault));
        }
    }
    add(MetricName::LeaseRenewal, lease_renewal(history), None);
    add(MetricName::TimeToHealthy, time_to_healthy(spans), None);
    add(MetricName::LastCheckToExit, time_to_exit(spans, end), None);
    metrics
}

/// Returns the time from the end of the scenario to the end of the run.
fn time_to_exit(spans: &[Span], end: Option<Moment>) -> Option<Duration> {
    let scenario = spans.iter().filter(|span| span.phase == Phase::Scenario);
    let last = latest(scenario.map(|span| span.end))?;
    let experiments = spans
        .iter()
        .filter(|span| span.stage == Some(Stage::Experiments));
    Some((end? - last).saturating_sub(experiments.map(|span| span.duration).sum()))
}

/// Returns the start and end of a successful bring-up. If a reused cluster turned out to be
/// unhealthy, only the bring-up of its replacement counts.
fn brought_up(spans: &[Span]) -> Option<(Moment, Moment)> {
    let bring_up = || spans.iter().filter(|span| span.phase == Phase::BringUp);
    let failed = bring_up().filter(|span| span.outcome != Outcome::Passed);
    let failed = failed
        .map(|span| span.end.unwrap_or(Moment::NEVER))
        .fold(Moment::START, Moment::max);
    let (before, after): (Vec<&Span>, Vec<&Span>) =
        bring_up().partition(|span| span.start < failed);
    let start = after.iter().map(|span| span.start).reduce(Moment::min)?;
    // Spans that overlap the failed span belong to the failed bring-up.
    let is_new = before
        .iter()
        .all(|span| span.end.is_some_and(|end| end <= start));
    let end = latest(after.iter().map(|span| span.end))?;
    is_new.then_some((start, end))
}

/// Returns the time from the end of the last step until the cluster passed the health check.
fn time_to_healthy(spans: &[Span]) -> Option<Duration> {
    let (steps, other_spans): (Vec<&Span>, Vec<&Span>) = spans
        .iter()
        .filter(|span| span.phase == Phase::Scenario)
        .partition(|span| span.step.is_some());
    let health_checks = other_spans
        .into_iter()
        .filter(|span| span.stage != Some(Stage::EvaluateInvariants));
    let passed =
        latest(health_checks.map(|span| span.end.filter(|_| span.outcome == Outcome::Passed)))?;
    let last = steps
        .into_iter()
        .filter_map(|span| span.end)
        .reduce(Moment::max)?;
    Some(passed - last)
}

/// Returns the latest time, or `None` if any is missing.
fn latest(times: impl Iterator<Item = Option<Moment>>) -> Option<Moment> {
    times
        .collect::<Option<Vec<Moment>>>()?
        .into_iter()
        .reduce(Moment::max)
}

/// Returns the time from `from` until the node's readiness changed to `ready`, if it did so by
/// `until`.
fn time_to_status(
    history: &History,
    node: &MachineName,
    from: Moment,
    until: Moment,
    ready: bool,
) -> Option<Duration> {
    let is_ready = |(_, status): &(Moment, Ready)| *status == Ready::True;
    let transitions = &history.nodes.get(node)?.transitions;
    let [_, (at, _)] = transitions.array_windows().find(|[before, after]| {
        (from..=until).contains(&after.0) && is_ready(before) != ready && is_ready(after) == ready
    })?;
    Some(*at - from)
}

/// Returns the time from `from` until another machine took over a role from `machine`, if that
/// happened by `until`. `holders` lists each holder with the time at which it took the role.
fn time_to_another(
    holders: &[(Moment, MachineName)],
    machine: &MachineName,
    from: Moment,
    until: Moment,
) -> Option<Duration> {
    let (before, after) = holders.split_at(holders.partition_point(|(at, _)| *at < from));
    before.last().filter(|(_, holder)| holder == machine)?;
    let (at, _) = after.iter().find(|(_, holder)| holder != machine)?;
    (*at <= until).then_some(*at - from)
}

/// Returns the median time between two renewals of a node's Lease.
fn lease_renewal(history: &History) -> Option<Duration> {
    let pairs = history
        .nodes
        .values()
        .flat_map(|node| node.renewals.array_windows());
    percentile(
        pairs
            .map(|[(_, earlier), (_, later)]| later.duration_since(*earlier).unsigned_abs())
            .collect(),
        0.5,
    )
    // Round to the precision of events and reports.
    .map(|median| Duration::from_secs_f64(seconds::of(median)))
}

#[cfg(test)]
mod tests {
    use quorate_model::event::{EventKind, Verdict};
    use quorate_steps::fault::testing::action;

    use super::*;
    use crate::report::Summary;
    use crate::report::testing::{LogBuilder, Work, work};

    #[test]
    fn bring_up_excludes_a_replaced_cluster() {
        let brought_up = |spans: &[(f64, f64, Verdict)]| {
            let mut log = LogBuilder::new("bring-up");
            for (from, to, verdict) in spans {
                log.work(&Work {
                    verdict: *verdict,
                    ..work(Phase::BringUp, "work", *from, *to)
                });
            }
            brought_up(&Summary::of(&log.finish()).spans)
                .map(|(start, end)| (start.since_start(), end.since_start()))
        };
        use Verdict::{Error, Passed};
        assert_eq!(
            brought_up(&[(1.0, 5.0, Passed), (2.0, 9.0, Passed)]),
            Some((1.0, 9.0))
        );
        assert_eq!(brought_up(&[(1.0, 5.0, Passed), (5.0, 9.0, Error)]), None);
        assert_eq!(
            brought_up(&[(1.0, 5.0, Error), (2.0, 9.0, Passed)]),
            None,
            "side by side"
        );
        assert_eq!(
            brought_up(&[(1.0, 5.0, Error), (6.0, 9.0, Passed), (9.0, 10.0, Passed)]),
            Some((6.0, 10.0))
        );
    }

    #[test]
    fn recovery_ends_when_all_health_checks_pass() {
        let after = |gate: &[(f64, Verdict)]| {
            let mut log = LogBuilder::new("gate");
            log.step(0, "start master2", (10.0, 20.0), Verdict::Passed, "");
            for (to, verdict) in gate {
                log.work(&Work {
                    verdict: *verdict,
                    ..work(Phase::Scenario, "all nodes are Ready", 20.0, *to)
                });
            }
            log.work(&Work {
                stage: Some(Stage::EvaluateInvariants),
                ..work(Phase::Scenario, "invariants", 40.0, 41.0)
            });
            time_to_healthy(&Summary::of(&log.finish()).spans)
        };
        assert_eq!(
            after(&[(21.0, Verdict::Passed), (32.5, Verdict::Passed)]),
            Some(Duration::from_millis(12_500))
        );
        assert_eq!(
            after(&[(21.0, Verdict::Passed), (32.5, Verdict::Failed)]),
            None
        );
        assert_eq!(after(&[]), None, "a fault was still active");
    }

    #[test]
    fn simultaneous_faults_get_one_metric_per_machine() {
        let mut log = LogBuilder::new("together");
        for (machine, killed) in [("master1", 10.0), ("master2", 11.0)] {
            log.node(1.0, machine, Ready::True);
            log.fault(killed, action("kill"), machine);
            log.node(50.0, machine, Ready::Unknown);
        }
        let metrics = Summary::of(&log.finish()).metrics;
        let noticed = metrics
            .iter()
            .filter(|metric| metric.name == MetricName::FaultToNotReady);
        assert_eq!(
            noticed
                .map(|metric| metric.duration.as_secs_f64())
                .collect::<Vec<_>>(),
            [40.0, 39.0]
        );
    }

    #[test]
    fn time_to_status_requires_a_transition() {
        type Case<'a> = (&'a str, &'a [(f64, Ready)], bool, Option<f64>);
        let cases: [Case<'_>; 8] = [
            (
                "changes",
                &[(1.0, Ready::True), (50.0, Ready::Unknown)],
                false,
                Some(40.0),
            ),
            (
                "changes back",
                &[(1.0, Ready::True), (5.0, Ready::False), (15.0, Ready::True)],
                true,
                Some(5.0),
            ),
            ("never changes", &[(1.0, Ready::True)], false, None),
            (
                "had the status before",
                &[(1.0, Ready::Unknown), (20.0, Ready::Unknown)],
                false,
                None,
            ),
            (
                "another reason for the same status",
                &[
                    (1.0, Ready::False),
                    (12.0, Ready::Unknown),
                    (18.0, Ready::True),
                ],
                true,
                Some(8.0),
            ),
            (
                "stale Ready that ends first",
                &[
                    (1.0, Ready::True),
                    (30.0, Ready::Unknown),
                    (40.0, Ready::True),
                ],
                true,
                Some(30.0),
            ),
            (
                "too late",
                &[(1.0, Ready::True), (70.0, Ready::False)],
                false,
                None,
            ),
            (
                "is gone",
                &[(1.0, Ready::True), (11.0, Ready::Absent)],
                false,
                Some(1.0),
            ),
        ];
        for (name, nodes, ready, expected) in cases {
            let mut log = LogBuilder::new("turns");
            for (at, status) in nodes {
                log.node(*at, "master2", *status);
                log.node(*at + 0.1, "master3", Ready::True);
            }
            assert_eq!(
                time_to_status(
                    &History::from_events(&log.finish()),
                    &"master2".into(),
                    Moment::from_secs(10.0),
                    Moment::from_secs(60.0),
                    ready
                ),
                expected.map(Duration::from_secs_f64),
                "{name}"
            );
        }
    }

    #[test]
    fn time_to_new_leader_requires_a_fault_on_the_leader() {
        type Case<'a> = (&'a str, &'a [(f64, &'a str, &'a str)], Option<f64>);
        let before = [(1.0, "master1", "a"), (1.1, "master2", "a")];
        let cases: [Case<'_>; 4] = [
            (
                "another member leads",
                &[(12.0, "master2", "a"), (13.5, "master2", "b")],
                Some(3.5),
            ),
            ("the leader stays", &[(12.0, "master2", "a")], None),
            ("too late", &[(70.0, "master2", "b")], None),
            ("nothing is reported", &[], None),
        ];
        for (name, after, expected) in cases {
            let mut log = LogBuilder::new("elections");
            for (at, machine, leader) in before.iter().chain(after) {
                log.etcd(
                    *at,
                    machine,
                    if *machine == "master1" { "a" } else { "b" },
                    leader,
                );
            }
            let history = History::from_events(&log.finish());
            assert_eq!(
                time_to_another(
                    &leaders(&history),
                    &"master1".into(),
                    Moment::from_secs(10.0),
                    Moment::from_secs(60.0)
                ),
                expected.map(Duration::from_secs_f64),
                "{name}"
            );
            assert_eq!(
                time_to_another(
                    &leaders(&history),
                    &"master2".into(),
                    Moment::from_secs(10.0),
                    Moment::from_secs(60.0)
                ),
                None,
                "{name}, on a follower"
            );
        }
    }

    #[test]
    fn time_to_new_holder_requires_a_fault_on_the_holder() {
        let mut log = LogBuilder::new("moves");
        for (at, machine, held) in [
            (1.0, "lb1", true),
            (13.5, "lb2", true),
            (13.6, "lb1", false),
        ] {
            log.add(
                at,
                EventKind::VirtualIp {
                    machine: machine.into(),
                    held,
                },
            );
        }
        let history = History::from_events(&log.finish());
        assert_eq!(
            time_to_another(
                &history.virtual_ip_moves,
                &"lb1".into(),
                Moment::from_secs(10.0),
                Moment::from_secs(60.0)
            ),
            Some(Duration::from_millis(3500))
        );
        assert_eq!(
            time_to_another(
                &history.virtual_ip_moves,
                &"lb1".into(),
                Moment::from_secs(10.0),
                Moment::from_secs(12.0)
            ),
            None,
            "too late"
        );
        assert_eq!(
            time_to_another(
                &history.virtual_ip_moves,
                &"lb2".into(),
                Moment::from_secs(10.0),
                Moment::from_secs(60.0)
            ),
            None,
            "on the other one"
        );
    }

    #[test]
    fn lease_renewal_is_the_median_over_all_nodes() {
        let of = |renewals: &[(&str, f64)]| {
            let mut log = LogBuilder::new("leases");
            for (node, renewed) in renewals {
                log.lease(renewed + 3.0, node, *renewed);
            }
            lease_renewal(&History::from_events(&log.finish()))
                .map(|interval| interval.as_secs_f64())
        };
        assert_eq!(of(&[]), None);
        assert_eq!(of(&[("a", 1.0), ("b", 5.0)]), None);
        assert_eq!(
            of(&[("a", 1.0), ("b", 5.0), ("a", 1.0), ("a", 11.0)]),
            Some(10.0)
        );
        assert_eq!(
            of(&[
                ("a", 1.0),
                ("a", 11.0),
                ("b", 15.0),
                ("a", 21.0),
                ("b", 95.0),
                ("b", 105.5)
            ]),
            Some(10.0)
        );
    }
}
