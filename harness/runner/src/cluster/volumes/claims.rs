//! Reads what claims and volumes ask of the provisioner.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt;
use quorate_model::snapshot::quantity;
use quorate_providers::machine::volume::MovableVolume;

use crate::workload::storage::{LOCAL_PROVISIONER, MOVABLE_PROVISIONER};

/// The claim annotation that names the provisioner. All Kubernetes releases set this beta form.
const PROVISIONER_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-provisioner";
/// The annotation in which the scheduler records a claim's node. It is copied to the volume.
const NODE_ANNOTATION: &str = "volume.kubernetes.io/selected-node";

/// A claim that is waiting for one of Quorate's provisioners.
pub(super) struct WaitingClaim<'a> {
    pub(super) claim: &'a PersistentVolumeClaim,
    /// The node that the scheduler selected.
    pub(super) node: &'a str,
    pub(super) provisioner: &'a str,
}

impl<'a> WaitingClaim<'a> {
    pub(super) fn of(claim: &'a PersistentVolumeClaim) -> Option<Self> {
        let provisioner = claim.annotations().get(PROVISIONER_ANNOTATION)?.as_str();
        let node = claim.annotations().get(NODE_ANNOTATION)?;
        let is_waiting = [LOCAL_PROVISIONER, MOVABLE_PROVISIONER].contains(&provisioner)
            && claim.spec.as_ref()?.volume_name.is_none()
            && claim.metadata.deletion_timestamp.is_none();
        is_waiting.then_some(Self {
            claim,
            node,
            provisioner,
        })
    }

    /// Returns `NAMESPACE/NAME`.
    pub(super) fn key(&self) -> String {
        format!(
            "{}/{}",
            self.claim.namespace().unwrap_or_default(),
            self.claim.name_any()
        )
    }
}

/// Returns the movable volume behind a PersistentVolume, if any.
pub(super) fn movable_volume(volume: &PersistentVolume) -> Option<MovableVolume> {
    MovableVolume::with_id(volume.spec.as_ref()?.fc.as_ref()?.wwids.as_ref()?.first()?)
}

/// Returns the node of a released volume whose reclaim policy is `Delete`.
pub(super) fn released_volume_node(volume: &PersistentVolume) -> Option<&str> {
    let policy = &volume.spec.as_ref()?.persistent_volume_reclaim_policy;
    let phase = &volume.status.as_ref()?.phase;
    let is_released = phase.as_deref()? == "Released" && policy.as_deref()? == "Delete";
    is_released.then_some(volume.annotations().get(NODE_ANNOTATION)?)
}

/// Returns the requested size in bytes. Fails unless an empty disk for one node satisfies the claim.
pub(super) fn size(claim: &PersistentVolumeClaim) -> Result<u64, &'static str> {
    let spec = serde_json::json!(claim.spec);
    let modes = spec["accessModes"].as_array().into_iter().flatten();
    if modes
        .filter_map(|mode| mode.as_str())
        .any(|mode| mode.ends_with("Many"))
    {
        return Err("it requests access from multiple nodes, but only one node can use a volume");
    }
    if spec["volumeMode"] == "Block" || !spec["dataSource"].is_null() {
        return Err("Quorate's StorageClasses do not support block volumes or `dataSource`");
    }
    let request = spec["resources"]["requests"]["storage"].as_str();
    request
        .and_then(bytes)
        .ok_or("the requested size is too large")
}

/// Returns the size of a volume in bytes.
pub(super) fn capacity(volume: &PersistentVolume) -> Option<u64> {
    bytes(&volume.spec.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the API has validated the size"
)]
fn bytes(size: &str) -> Option<u64> {
    quantity(size).map(|bytes| bytes as u64)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    fn claim(annotations: &Json, spec: &Json) -> PersistentVolumeClaim {
        serde_json::from_value(json!({ "metadata": { "annotations": annotations }, "spec": spec }))
            .unwrap()
    }

    fn node(claim: &PersistentVolumeClaim) -> Option<&str> {
        Some(WaitingClaim::of(claim)?.node)
    }

    #[test]
    fn waiting_on_selects_unbound_claims_with_a_node() {
        let ours = json!({ PROVISIONER_ANNOTATION: LOCAL_PROVISIONER, NODE_ANNOTATION: "a" });
        assert_eq!(node(&claim(&ours, &json!({}))), Some("a"));
        for (annotations, spec) in [
            (ours, json!({ "volumeName": "bound" })),
            (
                json!({ PROVISIONER_ANNOTATION: LOCAL_PROVISIONER }),
                json!({}),
            ),
            (
                json!({ PROVISIONER_ANNOTATION: "other", NODE_ANNOTATION: "a" }),
                json!({}),
            ),
        ] {
            assert_eq!(node(&claim(&annotations, &spec)), None);
        }
    }

    #[test]
    fn size_rejects_unsupported_claims() {
        let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1536Mi" } } });
        assert_eq!(size(&claim(&json!({}), &spec)), Ok(3 << 29));
        for (key, value) in [
            ("accessModes", json!(["ReadWriteMany"])),
            ("volumeMode", json!("Block")),
            (
                "dataSource",
                json!({ "kind": "VolumeSnapshot", "name": "a" }),
            ),
        ] {
            let mut spec = spec.clone();
            spec[key] = value;
            assert!(size(&claim(&json!({}), &spec)).is_err(), "{key}");
        }
    }
}
