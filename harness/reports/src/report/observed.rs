//! Summarizes Quorate's background API writes, the watch on those writes, and etcd elections.

use std::time::Duration;

use quorate_cells::Downtime;
use quorate_model::Moment;
use quorate_model::event::WritesAudit;
use quorate_model::history::{History, Periods};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::{Latency, Requests};

/// Observations made during the scenario's steps, other than API reads.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Observations {
    /// Writes to the API.
    pub writes: Option<Writes>,
    /// The results of the watch on the ConfigMaps that Quorate writes.
    pub watch: Option<Watch>,
    /// The number of etcd leader elections.
    pub leader_elections: usize,
}

/// Writes to the API.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Writes {
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// The number of unacknowledged writes. These may still have been applied.
    pub unacknowledged: usize,
    /// The worst downtime of any round.
    #[serde(default)]
    pub downtime: Downtime,
    /// The longest period without an acknowledged write, in seconds.
    #[serde(default, with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub longest_gap: Duration,
    /// Whether the longest gap was still in progress at the end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_truncated: bool,
    /// The latency of acknowledged writes. Absent if there were none.
    #[serde(default)]
    pub latency_ms: Option<Latency>,
    /// The number of acknowledged writes that were missing when read back. Absent if the writes
    /// were not read back.
    pub lost: Option<usize>,
    /// The number of writes that were read back out of order.
    pub out_of_order: Option<usize>,
    /// The number of writes that survived an etcd restore even though they were newer than the
    /// snapshot.
    #[serde(default)]
    pub leftover: usize,
}

/// The long-running watch on Quorate's API writes.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Watch {
    /// The number of times that the watch was interrupted.
    pub cuts: usize,
    /// The longest period in which the watch was disconnected or delayed, in seconds.
    #[serde(with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub longest_gap: Duration,
    /// Whether the longest gap was still in progress at the end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_truncated: bool,
    /// The number of acknowledged writes that the watch did not deliver.
    pub missed: u64,
    /// The number of changes that the watch delivered twice.
    pub repeated: u64,
    /// The number of times that the watch could not resume and had to relist.
    pub relisted: u64,
}

/// Summarizes the observations between `from` and `to`.
pub(super) fn observed(
    history: &History,
    from: Moment,
    to: Moment,
    steps_ended: Moment,
) -> Observations {
    let window = from..=to;
    // The first election happened before the run started observing etcd.
    let elections = history
        .etcd
        .elections()
        .iter()
        .skip(1)
        .filter(|election| window.contains(&election.at));
    let audit = last_read_back(history, None, steps_ended);
    Observations {
        writes: summarize_writes(history, from, to).map(|writes| Writes {
            lost: audit.map(|audit| audit.lost),
            out_of_order: audit.map(|audit| audit.out_of_order),
            leftover: audit.map_or(0, |audit| audit.leftover),
            ..writes
        }),
        watch: history
            .deliveries
            .begun
            .then(|| summarize_watch(history, from, to)),
        leader_elections: elections.count(),
    }
}

/// Returns the final read-back of the writes to an application, or to the API if `of` is `None`. A
/// read-back during a step counts only if it found losses, because later writes could still be
/// lost.
pub(super) fn last_read_back<'a>(
    history: &'a History,
    of: Option<&str>,
    steps_ended: Moment,
) -> Option<&'a WritesAudit> {
    let audit = history.clients.audit(of)?;
    (audit.at >= steps_ended || audit.lost > 0).then_some(audit)
}

fn summarize_writes(history: &History, from: Moment, to: Moment) -> Option<Writes> {
    let (periods, all) = (
        quorate_cells::periods(history),
        history.clients.api_writes(),
    );
    let requests = Requests::of_run(&periods, &Periods::default(), all, from, to, to)?;
    Some(Writes {
        downtime: requests.downtime,
        acknowledged: requests.samples - requests.failed,
        unacknowledged: requests.failed,
        longest_gap: requests.longest_outage,
        is_truncated: requests.is_truncated(),
        latency_ms: requests.latency_ms,
        ..Writes::default()
    })
}

fn summarize_watch(history: &History, from: Moment, to: Moment) -> Watch {
    let stream = &history.deliveries;
    let gaps = history
        .watch_gaps(from, to)
        .without(&history.stall_periods());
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
    fn observed_counts_only_the_given_period() {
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
            &History::from_events(&log.finish()),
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
            downtime: observed.writes.as_ref().unwrap().downtime,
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
    fn election_after_restore_counts_once() {
        let mut log = LogBuilder::new("restored");
        // The term of `c` is higher than that of `b`.
        for (at, leader) in [(1.0, Some("c")), (11.0, None), (12.0, Some("b"))] {
            for machine in ["master1", "master2"] {
                match leader {
                    Some(leader) => log.etcd(at, machine, "a", leader),
                    None => log.add(
                        at,
                        EventKind::Etcd(Etcd {
                            machine: machine.into(),
                            ..Etcd::default()
                        }),
                    ),
                }
            }
        }
        assert_eq!(
            observed(
                &History::from_events(&log.finish()),
                Moment::from_secs(10.0),
                Moment::from_secs(20.0),
                Moment::from_secs(10.0)
            )
            .leader_elections,
            1
        );
    }
}
