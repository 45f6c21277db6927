//! Writes to the API, the long watch of these writes, and elections of etcd leaders.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::WritesAudit;
use quorate_model::history::{History, Request};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::{Latency, Requests};

/// What Quorate observed during the steps of the scenario, besides requests to the API.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Observations {
    /// Writes to the API.
    pub writes: Option<Writes>,
    /// The long watch of these writes.
    pub watch: Option<Watch>,
    /// How often etcd elected a leader.
    pub leader_elections: usize,
}

/// Writes to the API.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Writes {
    /// Number of acknowledged writes.
    pub acknowledged: usize,
    /// Number of writes without an acknowledgement. They may have happened all the same.
    pub unacknowledged: usize,
    /// The longest outage of writes, in seconds: a time in which none was acknowledged.
    #[serde(default, with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub longest_gap: Duration,
    /// Whether that was still under way at the end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_truncated: bool,
    /// Latency of acknowledged writes. Absent if there were none.
    #[serde(default)]
    pub latency_ms: Option<Latency>,
    /// How many acknowledged writes were missing when all were read back. Absent if they were not
    /// read back.
    pub lost: Option<usize>,
    /// How many of them were out of order.
    pub out_of_order: Option<usize>,
    /// How many writes still existed, although they were newer than the snapshot of etcd that was
    /// restored.
    #[serde(default)]
    pub leftover: usize,
}

/// The long watch of these writes.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Watch {
    /// How often it was cut.
    pub cuts: usize,
    /// Longest time in which it was cut or late, in seconds.
    #[serde(with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub longest_gap: Duration,
    /// Whether that was still under way at the end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_truncated: bool,
    /// Number of acknowledged writes that it did not deliver.
    pub missed: u64,
    /// Number of changes that it delivered twice.
    pub repeated: u64,
    /// How often it could not continue, and listed everything again.
    pub relisted: u64,
}

/// What was observed between `from` and `to`.
pub(super) fn observed(
    history: &History,
    from: Moment,
    to: Moment,
    steps_ended: Moment,
) -> Observations {
    let during = from..=to;
    // The first election took place before the run began to observe etcd.
    let elections = history
        .elections
        .iter()
        .skip(1)
        .filter(|election| during.contains(&election.at));
    let audit = last_audit(history, None, steps_ended);
    Observations {
        writes: writes(&history.writes, from, to).map(|writes| Writes {
            lost: audit.map(|audit| audit.lost),
            out_of_order: audit.map(|audit| audit.out_of_order),
            leftover: audit.map_or(0, |audit| audit.leftover),
            ..writes
        }),
        watch: history.stream.begun.then(|| watch(history, from, to)),
        leader_elections: elections.count(),
    }
}

/// What became of the writes to an application, or to the API. That all were there during a step
/// says nothing about the end.
pub(super) fn last_audit<'a>(
    history: &'a History,
    of: Option<&str>,
    steps_ended: Moment,
) -> Option<&'a WritesAudit> {
    let audit = history.audit(of)?;
    (audit.at >= steps_ended || audit.lost > 0).then_some(audit)
}

fn writes(all: &[Request], from: Moment, to: Moment) -> Option<Writes> {
    let requests = Requests::among(all, from, to)?;
    Some(Writes {
        acknowledged: requests.samples - requests.failed,
        unacknowledged: requests.failed,
        longest_gap: requests.longest_outage,
        is_truncated: requests.is_truncated(),
        latency_ms: requests.latency_ms,
        ..Writes::default()
    })
}

fn watch(history: &History, from: Moment, to: Moment) -> Watch {
    let stream = &history.stream;
    let gaps = history.watch_gaps(from, to).without(&history.stalls());
    let longest = gaps.iter().max_by_key(|gap| gap.end - gap.start);
    Watch {
        cuts: stream
            .cuts
            .iter()
            .filter(|cut| (from..=to).contains(cut))
            .count(),
        longest_gap: longest
            .as_ref()
            .map_or(Duration::ZERO, |gap| gap.end - gap.start),
        is_truncated: longest.is_some_and(|gap| gap.end >= to),
        missed: stream.missed,
        repeated: stream.repeated,
        relisted: stream.relisted,
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::event::StreamState::{Cut, Delivering};
    use quorate_model::event::{Etcd, EventKind, WritesAudit};

    use super::*;
    use crate::report::testing::LogBuilder;

    #[test]
    fn only_the_steps_of_the_scenario_count() {
        let mut log = LogBuilder::new("observed");
        for (at, acknowledged) in [(1.0, true), (11.0, true), (12.0, false), (13.0, true)] {
            log.write(at, acknowledged);
        }
        for (at, state, gap) in [
            (2.0, Cut, 9.0),
            (10.5, Delivering, 9.0),
            (12.0, Cut, 0.5),
            (14.0, Delivering, 2.5),
        ] {
            log.stream(at, state, gap);
        }
        for (at, leader) in [(1.0, "a"), (2.0, "b"), (13.0, "c"), (13.1, "c")] {
            log.etcd(at, "master1", "a", leader);
        }
        let server = "master1".to_owned();
        let examples = Vec::new();
        let audit = WritesAudit {
            server,
            acknowledged: 3,
            last: 4,
            lost: 1,
            out_of_order: 0,
            leftover: 2,
            examples,
            ..WritesAudit::default()
        };
        log.add(15.0, EventKind::WritesAudit(audit));
        let observed = observed(
            &History::of(&log.finish()),
            Moment::from_secs(10.0),
            Moment::from_secs(20.0),
            Moment::from_secs(10.0),
        );
        let acknowledged = 2;
        let unacknowledged = 1;
        let lost = Some(1);
        let out_of_order = Some(0);
        let latency_ms = Some(Latency {
            median: 4.0,
            p95: 4.0,
            p99: 4.0,
            max: 4.0,
        });
        let writes = Writes {
            acknowledged,
            unacknowledged,
            longest_gap: Duration::from_millis(1004),
            is_truncated: false,
            latency_ms,
            lost,
            out_of_order,
            leftover: 2,
        };
        let watch = Watch {
            cuts: 1,
            longest_gap: Duration::from_millis(2500),
            ..Watch::default()
        };
        assert_eq!(
            observed,
            Observations {
                writes: Some(writes),
                watch: Some(watch),
                leader_elections: 1
            }
        );
    }

    #[test]
    fn the_election_after_a_restore_counts_once() {
        let mut log = LogBuilder::new("restored");
        // The term of `c` is higher than that of `b`.
        for (at, leader) in [(1.0, Some("c")), (11.0, None), (12.0, Some("b"))] {
            for machine in ["master1", "master2"] {
                match leader {
                    Some(leader) => log.etcd(at, machine, "a", leader),
                    None => log.add(
                        at,
                        EventKind::Etcd(Etcd {
                            machine: machine.to_owned(),
                            ..Etcd::default()
                        }),
                    ),
                }
            }
        }
        assert_eq!(
            observed(
                &History::of(&log.finish()),
                Moment::from_secs(10.0),
                Moment::from_secs(20.0),
                Moment::from_secs(10.0)
            )
            .leader_elections,
            1
        );
    }
}
