//! Summarizes what Quorate's clients wrote to the user's applications: gaps between writes, lost
//! writes and split brain.

use quorate_model::Moment;
use quorate_model::event::Loss;
use quorate_model::history::{History, SplitBrain};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::observed::last_read_back;
use super::requests::{ClientRequests, Requests};

/// An application that has clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Application {
    /// The application's name in the scenario.
    pub name: String,
    /// Each client's writes during the steps. A client makes about four acknowledged writes per
    /// second.
    pub clients: Vec<ClientRequests>,
    /// The result of reading all writes back. Absent if they were not read back.
    pub read_back: Option<ReadBack>,
    /// The periods in which two primaries acknowledged writes, in chronological order.
    pub split_brains: Vec<SplitBrain>,
}

/// A comparison of the data that an application stored with the writes that its clients made.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ReadBack {
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// The number of acknowledged writes that were missing.
    pub lost: usize,
    /// The periods in which the lost writes were acknowledged.
    pub losses: Vec<Loss>,
    /// The number of writes that were rejected but stored anyway.
    pub rejected_present: usize,
}

/// Summarizes each application that has clients, using the writes between `from` and `to`.
pub(super) fn applications(
    history: &History,
    from: Moment,
    last_step_ended: Moment,
    to: Moment,
    steps_ended: Moment,
) -> Vec<Application> {
    let application = |name: &str| {
        let client = |client: &quorate_model::ClientId| {
            let requests = Requests::of_run(
                &quorate_cells::periods(history),
                &history.client_blind_periods(client),
                history.clients.requests_of(client),
                from,
                last_step_ended,
                to,
            )?;
            Some(ClientRequests::new(client, requests))
        };
        Application {
            name: name.to_owned(),
            clients: history.clients.writers(name).filter_map(client).collect(),
            read_back: last_read_back(history, Some(name), steps_ended).map(|audit| ReadBack {
                acknowledged: audit.acknowledged,
                lost: audit.lost,
                losses: audit.losses.clone(),
                rejected_present: audit.rejected_present,
            }),
            split_brains: history.split_brains(name, from, to),
        }
    };
    history.clients.applications().map(application).collect()
}

#[cfg(test)]
mod tests {
    use quorate_model::MachineName;
    use quorate_model::event::{EventKind, WriteOutcome};

    use super::*;
    use crate::report::testing::LogBuilder;

    /// Returns the split-brain periods for clients that write once per second. Each letter names
    /// the primary that acknowledged a write, and `-` is a failed write.
    fn split_brains(clients: &[&str]) -> Vec<(f64, f64)> {
        let mut log = LogBuilder::new("primaries");
        for (index, writes) in clients.iter().enumerate() {
            for (second, server) in (1..).zip(writes.chars()) {
                let is_acknowledged = server != '-';
                let write = EventKind::ClientWrite {
                    of: "db".to_owned(),
                    from: Some(MachineName::from(format!("worker{index}"))),
                    outcome: if is_acknowledged {
                        WriteOutcome::Acknowledged
                    } else {
                        WriteOutcome::Unknown
                    },
                    latency_ms: 0.1,
                    server: is_acknowledged.then(|| server.to_string()),
                    error: None,
                };
                log.add(f64::from(second), write);
            }
        }
        let end = Moment::from_secs(99.0);
        let all = applications(
            &History::from_events(&log.finish()),
            Moment::START,
            end,
            end,
            end,
        );
        all[0]
            .split_brains
            .iter()
            .map(|split| (split.start.since_start(), split.end.since_start().round()))
            .collect()
    }

    #[test]
    fn split_brain_requires_concurrent_primaries() {
        assert_eq!(split_brains(&["aaaaaaab", "aa--bbbb"]), [(5.0, 7.0)]);
        assert_eq!(
            split_brains(&["aaaaaaab", "aa--bbbb", "aa-bbbbb"]),
            [(4.0, 7.0)]
        );
        assert_eq!(split_brains(&["aababa"]), [(3.0, 5.0)]);
        assert_eq!(split_brains(&["aaa--bbb", "aa--bbbb"]), []);
        assert_eq!(split_brains(&["aaaabbbb", "aaabbbbb"]), []);
        assert_eq!(split_brains(&["aa----aa", "a-bbbb-a"]), []);
    }
}
