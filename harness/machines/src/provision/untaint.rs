//! Removes the taints of the masters, so that they run the workload too.

use std::time::Duration;

use super::context::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(90);

/// Removes the taints.
pub(super) async fn untaint(provisioner: &Provisioner) -> Result {
    let first = provisioner.first_master();
    let work = |_| provisioner.script(first, "untaint", include_str!("untaint.sh"), &[]);
    provisioner
        .step("let the masters run pods", Some(first), DEADLINE, work)
        .await
        .map(drop)
}
