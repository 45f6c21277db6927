//! Applies the topology's node labels and taints. This uses kubectl with admin credentials, because
//! a kubelet is not allowed to set every label on its own node.

use std::time::Duration;

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Labels and taints the nodes. Does nothing if the topology defines neither.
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
        .step("label and taint the nodes", Some(first), TIMEOUT, work)
        .await
        .map(drop)
}
