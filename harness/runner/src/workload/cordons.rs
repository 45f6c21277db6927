//! Cordons nodes for a moment, to steer a new pod. A label marks them for any later clean-up.

use k8s_openapi::api::core::v1::Node;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use quorate_model::{MachineName, NodeName};
use serde_json::json;

use super::POLL_INTERVAL;

const LABEL: &str = "quorate/placing";

/// Makes `machine` the only node that accepts new pods. Leaves other cordons as they are.
pub(crate) async fn leave_only(client: &Client, machine: &MachineName) -> kube::Result<()> {
    let nodes: Api<Node> = Api::all(client.clone());
    for node in nodes.list(&ListParams::default()).await? {
        let is_cordoned = node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true);
        let is_other = machine != NodeName(&node.name_any()).short();
        if is_other != is_cordoned && (is_other || node.labels().contains_key(LABEL)) {
            set(&nodes, &node, is_other).await?;
        }
    }
    Ok(())
}

/// Lifts the cordons of [`leave_only`].
pub(super) async fn lift(client: &Client) -> kube::Result<()> {
    let nodes: Api<Node> = Api::all(client.clone());
    for node in nodes.list(&ListParams::default().labels(LABEL)).await? {
        set(&nodes, &node, false).await?;
    }
    Ok(())
}

/// Retries [`lift`]. The caller must set a timeout.
pub(crate) async fn lift_until_done(client: &Client) {
    while lift(client).await.is_err() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn set(nodes: &Api<Node>, node: &Node, is_cordoned: bool) -> kube::Result<()> {
    let patch = Patch::Merge(json!({
        "metadata": { "labels": { LABEL: is_cordoned.then_some("true") } },
        "spec": { "unschedulable": is_cordoned.then_some(true) },
    }));
    nodes
        .patch(&node.name_any(), &PatchParams::default(), &patch)
        .await
        .map(drop)
}
