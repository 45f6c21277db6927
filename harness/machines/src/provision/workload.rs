//! Applies the workload. The masters run it too, so their taints are removed.

use std::time::Duration;

use super::context::{Provisioner, Result};
use crate::model::Workload;

const DEADLINE: Duration = Duration::from_secs(90);
const MANIFEST: &str = "/etc/kubernetes/workload.yaml";

/// Applies the workload.
pub(super) async fn apply(provisioner: &Provisioner) -> Result {
    let first = provisioner.first_master();
    let manifest = match &provisioner.recipe.workload {
        Workload::ShCgi => include_str!("sh-cgi.yaml"),
        Workload::Manifest { text, .. } => text,
    };
    let work = |_| async {
        provisioner.upload(first, MANIFEST, "644", manifest).await?;
        provisioner
            .script(first, "workload", include_str!("workload.sh"), &[MANIFEST])
            .await
    };
    provisioner
        .step("apply the workload", Some(first), DEADLINE, work)
        .await
        .map(drop)
}
