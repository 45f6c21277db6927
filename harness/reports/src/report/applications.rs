//! What the clients of the user's applications have written, and what became of it.

use quorate_model::Moment;
use quorate_model::event::Loss;
use quorate_model::history::{History, SplitBrain};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::observed::last_audit;
use super::requests::{ClientRequests, Requests};

/// An application that has clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Application {
    /// Its name in the scenario.
    pub name: String,
    /// The writes of each client during the steps. Of those that were acknowledged, these are about
    /// four a second.
    pub clients: Vec<ClientRequests>,
    /// What was found when all writes were read back. Absent if they were not.
    pub read_back: Option<ReadBack>,
    /// The times in which two primaries acknowledged writes, in order.
    pub split_brains: Vec<SplitBrain>,
}

/// The comparison of what an application has stored with what its clients have written.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ReadBack {
    /// Number of acknowledged writes.
    pub acknowledged: usize,
    /// How many of them were missing.
    pub lost: usize,
    /// When those were acknowledged.
    pub losses: Vec<Loss>,
    /// Number of writes that were stored although they were refused.
    pub rejected_present: usize,
}

/// All applications that have clients, with their writes between `from` and `to`.
pub(super) fn applications(
    history: &History,
    from: Moment,
    to: Moment,
    steps_ended: Moment,
) -> Vec<Application> {
    let application = |name: &str| {
        let client = |client: &quorate_model::App| {
            let requests =
                Requests::across(&history.client_off(client), history.app(client), from, to)?;
            Some(ClientRequests::new(client, requests))
        };
        Application {
            name: name.to_owned(),
            clients: history.clients(name).filter_map(client).collect(),
            read_back: last_audit(history, Some(name), steps_ended).map(|audit| ReadBack {
                acknowledged: audit.acknowledged,
                lost: audit.lost,
                losses: audit.losses.clone(),
                rejected_present: audit.rejected_present,
            }),
            split_brains: history.split_brains(name, from, to),
        }
    };
    history.applications().map(application).collect()
}

#[cfg(test)]
mod tests {
    use quorate_model::MachineName;
    use quorate_model::event::{EventKind, WriteOutcome};

    use super::*;
    use crate::report::testing::LogBuilder;

    /// The split brains of clients that write once a second. A letter names the primary that has
    /// acknowledged a write, and `-` is a write that has failed.
    fn split_brains(clients: &[&str]) -> Vec<(f64, f64)> {
        let mut log = LogBuilder::new("primaries");
        for (index, writes) in clients.iter().enumerate() {
            for (second, server) in (1..).zip(writes.chars()) {
                let is_acknowledged = server != '-';
                let write = EventKind::ClientWrite {
                    of: "db".to_owned(),
                    from: Some(MachineName(format!("worker{index}"))),
                    outcome: match is_acknowledged {
                        true => WriteOutcome::Acknowledged,
                        false => WriteOutcome::Unknown,
                    },
                    latency_ms: 0.1,
                    server: is_acknowledged.then(|| server.to_string()),
                    error: None,
                };
                log.add(f64::from(second), write);
            }
        }
        let end = Moment::from_secs(99.0);
        let all = applications(&History::of(&log.finish()), Moment::START, end, end);
        all[0]
            .split_brains
            .iter()
            .map(|it| (it.start.since_start(), it.end.since_start().round()))
            .collect()
    }

    #[test]
    fn only_different_primaries_at_the_same_time_are_a_split_brain() {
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
