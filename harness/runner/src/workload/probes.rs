//! Makes kubelet run a pod's readiness probe early.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

/// Annotates the pod, because any update makes kubelet probe it at once if it is not ready. The
/// next regular probe could take another ten seconds.
pub(crate) async fn trigger(client: &Client, pod: &Pod) -> kube::Result<()> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let annotations = json!({ "quorate/probe": Timestamp::now() });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    pods.patch(&pod.name_any(), &PatchParams::default(), &patch)
        .await
        .map(drop)
}
