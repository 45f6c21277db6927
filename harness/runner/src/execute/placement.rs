//! Moves pods back to their first nodes between rounds, so that each fault meets the same cluster.
//!
//! The scheduler cannot be told where to put a replacement, so all other nodes are cordoned.

use std::fmt::Display;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use kube::{Api, Client};
use quorate_model::event::{self, EventKind, Phase, Verdict};
use quorate_model::gap::Gap;
use quorate_model::history::History;
use quorate_model::problem::Error;
use quorate_model::{DEFAULT_NAMESPACE, Moment, Owner, OwnerKind};
use tokio::time::timeout;

use crate::testbed::Testbed;
use crate::workload::cordons;

/// The timeout for replacing one pod.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for the clients to succeed again, and for lifting the cordons.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of requests of each client that must succeed after the last move.
const SUCCESSES: usize = 8;

/// A pod that is on another node than at the start.
#[derive(Debug, PartialEq)]
struct Stray {
    pod: String,
    owner: Owner,
    /// A node that lacks one of the owner's pods.
    home: String,
}

/// Returns each stray pod to a node that had one at `began`. A failure is a gap, because a later
/// round may then hit a node that no longer runs what it did.
pub(super) async fn restore(testbed: &Testbed, client: &Client, began: Moment) {
    let Testbed {
        monitor,
        recorder,
        fleet,
        cancel,
        ..
    } = testbed;
    let strays = strays(&monitor.history(), began);
    if strays.is_empty() {
        return;
    }
    let span = recorder.span(Phase::Scenario, "move the pods back");
    recorder.record(EventKind::PodsReturning { ongoing: true });
    for stray in &strays {
        span.progress(format!("moving {} to {}", stray.pod, stray.home));
        let moved = timeout(fleet.timeout(MOVE_TIMEOUT), replace(testbed, client, stray));
        let problem = match cancel.run_until_cancelled(moved).await {
            Some(Ok(Err(error))) => format!("cannot move {}: {error}", stray.pod),
            Some(Err(_)) => format!("it has no ready pod on {}", stray.home),
            Some(Ok(Ok(()))) | None => continue,
        };
        recorder.gap(gap(&stray.owner, &problem));
    }
    let limit = fleet.timeout(SETTLE_TIMEOUT);
    if timeout(limit, cordons::lift_until_done(client))
        .await
        .is_err()
    {
        recorder.gap(gap(&"all-pods", "some nodes are still cordoned"));
    }
    let moved = recorder.now();
    let settled = monitor.wait_for(|history| clients_work(history, moved).then_some(()));
    cancel.run_until_cancelled(timeout(limit, settled)).await;
    recorder.record(EventKind::PodsReturning { ongoing: false });
    span.end(Verdict::Passed, None);
}

fn gap(pods: &impl Display, reason: &str) -> Gap {
    Gap::new(
        format!("placement:{pods}"),
        format!("the later rounds with {pods} on the same nodes as in the first"),
        reason,
        "let the pod start on its first node again, or test each node in a run of its own",
    )
}

async fn replace(testbed: &Testbed, client: &Client, stray: &Stray) -> Result<(), Error> {
    let ready_at_home = |history: &History| {
        let pods = history.pods.live_at(history.now);
        pods.filter(|pod| {
            pod.owner == stray.owner && pod.ready && pod.node.as_ref() == Some(&stray.home)
        })
        .count()
    };
    let before = ready_at_home(&testbed.monitor.history());
    cordons::leave_only(client, &stray.home).await?;
    let (namespace, name) = stray
        .pod
        .split_once('/')
        .unwrap_or((DEFAULT_NAMESPACE, &stray.pod));
    Api::<Pod>::namespaced(client.clone(), namespace)
        .delete(name, &DeleteParams::default())
        .await?;
    testbed
        .monitor
        .wait_for(|history| (ready_at_home(history) > before).then_some(()))
        .await;
    Ok(())
}

/// Whether every application client works again after `since`. The history omits the requests that
/// fail while pods return.
fn clients_work(history: &History, since: Moment) -> bool {
    let logs = history.clients.logs().iter();
    let mut applications = logs.filter(|(client, _)| !client.is_api());
    applications.all(|(_, requests)| {
        let recent = requests
            .iter()
            .rev()
            .take_while(|request| request.done > since);
        recent.count() >= SUCCESSES
    })
}

/// Pairs the pods on nodes that have gained one with the nodes that have lost one. Only pods that
/// Kubernetes itself replaces can be moved.
fn strays(history: &History, began: Moment) -> Vec<Stray> {
    let is_movable = |pod: &&event::Pod| {
        pod.node.is_some()
            && (pod.owner.kind.is_stateless() || pod.owner.kind == OwnerKind::StatefulSet)
    };
    let mut vacated: Vec<_> = history.pods.live_at(began).filter(is_movable).collect();
    let mut arrived: Vec<_> = history
        .pods
        .live_at(history.now)
        .filter(is_movable)
        .collect();
    arrived.retain(|pod| {
        take(&mut vacated, |first| {
            first.owner == pod.owner && first.node == pod.node
        })
        .is_none()
    });
    let paired = arrived.into_iter().filter_map(|pod| {
        let first = take(&mut vacated, |first| first.owner == pod.owner)?;
        Some(Stray {
            pod: pod.pod.clone(),
            owner: pod.owner.clone(),
            home: first.node.clone()?,
        })
    });
    paired.collect()
}

fn take<T>(items: &mut Vec<T>, matches: impl Fn(&T) -> bool) -> Option<T> {
    let index = items.iter().position(matches)?;
    Some(items.remove(index))
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Event;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pods_that_changed_their_workloads_spread_are_strays() {
        let reports = [
            (1, "deployment/web", "web-a", "worker1", "Running"),
            (1, "deployment/web", "web-b", "worker2", "Running"),
            (1, "deployment/cart", "cart-a", "worker1", "Running"),
            (1, "agent", "agent-a", "worker1", "Running"),
            (9, "deployment/web", "web-a", "worker1", "absent"),
            (9, "deployment/web", "web-c", "worker2", "Running"),
            (9, "deployment/cart", "cart-a", "worker1", "absent"),
            (9, "deployment/cart", "cart-b", "worker1", "Running"),
            (9, "agent", "agent-a", "worker1", "absent"),
            (9, "agent", "agent-b", "worker2", "Running"),
        ];
        let events = reports.map(|(at, owner, pod, node, phase)| -> Event {
            let event = json!({
                "at": at, "wall": "2027-01-01T00:00:00Z", "kind": "pod", "owner": owner, "pod": pod, "uid": pod,
                "node": node, "phase": phase, "ready": true, "terminating": false,
            });
            serde_json::from_value(event).unwrap()
        });
        let history = History::from_events(&events);
        let expected = Stray {
            pod: "web-c".to_owned(),
            owner: "deployment/web".into(),
            home: "worker1".to_owned(),
        };
        assert_eq!(strays(&history, Moment::from_secs(5.0)), [expected]);
        assert_eq!(strays(&history, history.now), []);
    }
}
