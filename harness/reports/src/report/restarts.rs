//! Splits a `run` or `upgrade` step into service restarts, and attributes API requests to each.

use quorate_model::event::{Event, EventKind};
use quorate_model::history::History;
use quorate_model::{MachineName, Moment};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::requests::Requests;

/// A service restart caused by a `run` or `upgrade` step. Times are in seconds since the start of
/// the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Restart {
    /// The machine on which the service restarted.
    pub machine: MachineName,
    /// The name of the service.
    pub service: String,
    /// The time at which the service's manifest changed or its unit stopped.
    pub start: Moment,
    /// The start of the next restart on this machine. A machine's last restart ends with the step,
    /// or with the next machine's first restart if the step is sequential.
    pub end: Moment,
    /// The API requests sent through the load balancer during the restart.
    pub api: Option<Requests>,
}

impl std::fmt::Display for Restart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} on {}", self.service, self.machine)
    }
}

/// Returns the restarts between `from` and `to`. Empty unless the step ran a procedure.
pub(super) fn restarts(
    events: &[Event],
    history: &History,
    from: Moment,
    to: Moment,
) -> Vec<Restart> {
    let events = || {
        events
            .iter()
            .filter(|event| from < event.at && event.at <= to)
    };
    let Some(parallel) = events().find_map(|event| match event.kind {
        EventKind::Procedure { parallel, .. } => Some(parallel),
        _ => None,
    }) else {
        return Vec::new();
    };
    let mut begun = Vec::new();
    for event in events() {
        let EventKind::Restart {
            machine, service, ..
        } = &event.kind
        else {
            continue;
        };
        // A stop followed by a start of the same service counts as one restart.
        if begun
            .iter()
            .rfind(|(_, other, _)| *other == machine)
            .is_none_or(|(.., last)| *last != service)
        {
            begun.push((event.began().max(from), machine, service));
        }
    }
    begun.sort_by(|one, other| one.0.total_cmp(&other.0));
    let restarts = begun
        .iter()
        .enumerate()
        .map(|(index, &(start, machine, service))| {
            let later = &begun[index + 1..];
            let next = later
                .iter()
                .find(|(_, other, _)| *other == machine)
                .or(if parallel { None } else { later.first() });
            let end = next.map_or(to, |(at, ..)| *at);
            // Attribute requests by send time, because a hanging request may fail during the next
            // restart.
            let requests = history.clients.api_reads().iter();
            let sent = Vec::from_iter(
                requests
                    .filter(|request| (start..end).contains(&request.sent))
                    .cloned(),
            );
            Restart {
                machine: machine.clone(),
                service: service.to_string(),
                start,
                end,
                api: Requests::among(&sent, start, to),
            }
        });
    restarts.collect()
}

#[cfg(test)]
mod tests {
    use quorate_model::Service::{Etcd, KubeApiserver, Kubelet};

    use super::*;
    use crate::report::testing::LogBuilder;

    #[test]
    fn requests_are_attributed_by_send_time() {
        let mut log = LogBuilder::new("restarts");
        let seen = [
            (2.0, "m1", Etcd),
            (3.0, "m2", Etcd),
            (4.0, "m1", Etcd),
            (10.0, "m1", KubeApiserver),
            (15.0, "m2", Kubelet),
        ];
        for (at, machine, service) in seen {
            log.add(
                at,
                EventKind::Restart {
                    machine: machine.into(),
                    service,
                    since: None,
                },
            );
        }
        log.sample(12.0, false, 4000.0);
        log.sample(13.0, true, 5.0);
        log.add(
            20.0,
            EventKind::Procedure {
                machines: Vec::new(),
                parallel: false,
                since: None,
            },
        );
        let events = log.finish();
        let until = |to| {
            let line = |restart: &Restart| {
                format!(
                    "{restart}, {} to {}: {:?}",
                    restart.start.since_start(),
                    restart.end.since_start(),
                    restart.api.as_ref().map(|api| api.failed)
                )
            };
            restarts(
                &events,
                &History::from_events(&events),
                Moment::from_secs(1.0),
                Moment::from_secs(to),
            )
            .iter()
            .map(line)
            .collect::<Vec<_>>()
        };
        let expected = [
            "etcd on m1, 2 to 10: Some(1)",
            "etcd on m2, 3 to 15: Some(1)",
            "kube-apiserver on m1, 10 to 15: Some(0)",
            "kubelet on m2, 15 to 20: None",
        ];
        assert_eq!(until(20.0), expected);
        assert!(until(19.0).is_empty(), "a fault restarted them");
    }

    #[test]
    fn restarts_overlap_only_in_parallel_steps() {
        for (parallel, expected) in [(true, [20.0, 20.0]), (false, [3.0, 20.0])] {
            let mut log = LogBuilder::new("restarts");
            for (at, machine) in [(2.0, "m1"), (3.0, "m2")] {
                let restart = EventKind::Restart {
                    machine: machine.into(),
                    service: Etcd,
                    since: None,
                };
                log.add(at, restart);
            }
            let machines = Vec::new();
            log.add(
                20.0,
                EventKind::Procedure {
                    machines,
                    parallel,
                    since: None,
                },
            );
            let events = log.finish();
            let restarts = restarts(
                &events,
                &History::from_events(&events),
                Moment::from_secs(1.0),
                Moment::from_secs(20.0),
            );
            assert_eq!(
                Vec::from_iter(restarts.iter().map(|restart| restart.end.since_start())),
                expected
            );
        }
    }
}
