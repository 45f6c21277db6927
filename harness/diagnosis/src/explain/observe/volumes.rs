//! Follows the volumes that a pod needs from one node to the next.

use std::collections::BTreeMap;

use quorate_model::event::Pod;
use quorate_model::history::History;
use quorate_model::{MachineName, Moment, OwnerKind};

use crate::explain::disruption::Wait;
use crate::explain::liveness::node_of;

/// Returns the claims of `pod` that one node attaches at a time, each with its name in a node's
/// status. Unlike other replicas, those of a StatefulSet do not share their claims.
fn attachments_of<'a>(history: &'a History, pod: &Pod) -> Option<&'a BTreeMap<String, String>> {
    let mut known = history
        .first_snapshot
        .pods
        .iter()
        .chain(&history.latest_snapshot.pods);
    let shares_claims = pod.owner.kind == OwnerKind::Deployment;
    let listed = known.find(|listed| {
        listed.name == pod.pod || shares_claims && listed.owner.as_ref() == Some(&pod.owner)
    });
    Some(&listed?.attachments)
}

/// Returns the step of a volume's move that a starting pod waits for, and the node that takes it.
pub(super) fn wait_for_volume<'a>(
    history: &'a History,
    pod: &'a Pod,
    at: Moment,
) -> Option<(Wait, &'a MachineName)> {
    // A pod gets its address once its volumes are mounted.
    if pod.address.is_some() || pod.terminating {
        return None;
    }
    let node = pod.node.as_ref()?;
    let volumes = attachments_of(history, pod)?.values();
    let waits = volumes.filter_map(|volume| {
        let (_, holders) = history.attachments.at(volume, at)?;
        if let Some(other) = holders.iter().find(|holder| *holder != node) {
            return Some((Wait::VolumeDetach, other));
        }
        let earlier = history.attachments.changes(volume).iter();
        let created = history
            .pods
            .reports_of(&pod.pod)
            .iter()
            .find(|(_, report)| report.uid == pod.uid)?
            .0;
        let mut moves = earlier.filter(|(since, _)| created <= *since);
        (holders.is_empty() || moves.next().is_some()).then_some((Wait::VolumeAttach, node))
    });
    waits.min()
}

/// Whether an earlier pod of the same workload is still on `holder`. Kubernetes detaches a volume
/// by force only after that pod is gone.
pub(super) fn has_predecessor(
    history: &History,
    pod: &Pod,
    holder: &MachineName,
    at: Moment,
) -> bool {
    let mut pods = history
        .pods
        .reports()
        .filter_map(|reports| history.pods.at(&reports[0].1.pod, at));
    pods.any(|other| other.owner == pod.owner && node_of(other) == holder && !other.is_gone())
}
