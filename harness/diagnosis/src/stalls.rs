//! Detects long-lived API connections that hang on a faulted master while new connections work.

use std::time::Duration;

use quorate_model::history::{History, Outage, between};
use quorate_model::text::whole_seconds;
use quorate_model::{ClientId, Moment};

use crate::case::Case;
use crate::observed::lost;
use crate::requests::{WINDOW, is_degraded};
use crate::{Finding, FindingKind};

/// Explains a violated threshold if a client with a reused connection violated it.
pub(crate) fn behind_violation(case: &Case<'_>) -> Option<Finding> {
    case.clients()
        .find(|client| matches!(client, ClientId::ReusedApi(..)))?;
    longest(case.history, case.at, 2 * WINDOW)
}

/// Explains the longest avoidable stall before `until` that lasted at least `shortest`.
pub(crate) fn longest(history: &History, until: Moment, shortest: Duration) -> Option<Finding> {
    // With `api: masters`, the load balancer on this host is Quorate's own.
    let is_built_in = history.first_snapshot.api_host() == Some("127.0.0.1");
    let mut stalls = Vec::new();
    for (client, requests) in history.clients.logs() {
        if let ClientId::ReusedApi(route, master) = client
            && (route.machine().is_some() || !is_built_in)
        {
            let outages = Outage::among(requests, Moment::START, until);
            stalls.extend(outages.into_iter().map(|outage| (master.as_str(), outage)));
        }
    }
    let (master, stall) = stalls
        .into_iter()
        .filter(|(master, stall)| {
            stall.duration() >= shortest && was_avoidable(history, master, stall)
        })
        .max_by_key(|(_, stall)| stall.duration())?;
    let finding = Finding::new(FindingKind::StalledConnection, format!(
        "the load balancer does not close connections to {master} during its fault, so long-lived clients such as controllers hang"
    ))
    .evidence([format!(
        "a reused connection got no response for {} while new connections worked (Kubernetes clients drop a silent connection after 45 s)",
        whole_seconds(stall.duration())
    )]);
    let files = history
        .first_snapshot
        .machines
        .values()
        .flat_map(|machine| machine.files.values());
    Some(match files.flatten().find(|line| line.contains("shutdown-sessions")) {
Some(_) => finding.fix("lower `inter` and `fall` so that HAProxy marks the master as down sooner"),
None => finding.fix(
            "close connections when a master fails its health check: set `on-marked-down shutdown-sessions` in HAProxy, \
             or `load-balancer: { shutdown-sessions: true }` in a topology",
        ),
    })
}

/// Whether closing the connection would have helped: the master had a fault that the load balancer
/// can detect, and other masters were answering.
fn was_avoidable(history: &History, master: &str, stall: &Outage) -> bool {
    // Leave a margin, because all clients recover at about the same time after a full outage.
    let late = stall.end - WINDOW;
    let has_fault = history
        .machine_level_faults(master)
        .any(|fault| fault.begun <= stall.end && stall.start <= fault.period().end);
    let is_detected = lost(history, master).overlaps(stall.start, stall.end)
        || is_degraded(history.clients.api_reads(), late) == Some(false);
    let others_answer =
        between(history.clients.api_reads(), late - WINDOW, late).any(|request| request.ok);
    has_fault && is_detected && others_answer
}
