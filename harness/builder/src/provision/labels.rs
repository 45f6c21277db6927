//! Gives the nodes their labels and taints. A kubelet may not give its node all labels, so an
//! administrator does it.

use std::time::Duration;

use crate::provisioner::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(120);

/// Applies the labels and taints of the topology, if it has any.
pub(super) async fn apply(provisioner: &Provisioner) -> Result {
    let mut args = Vec::new();
    for node in provisioner.cluster.nodes() {
        for (verb, values) in [("label", &node.labels), ("taint", &node.taints)] {
            args.extend(
                values
                    .iter()
                    .flat_map(|value| [verb, node.name.as_str(), value]),
            );
        }
    }
    if args.is_empty() {
        return Ok(());
    }
    let first = provisioner.first_master();
    let work = |_| provisioner.script(first, "labels", include_str!("labels.sh"), &args);
    provisioner
        .step("label and taint the nodes", Some(first), DEADLINE, work)
        .await
        .map(drop)
}
