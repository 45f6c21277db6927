//! The provisioner for the default StorageClass. Each claim gets a disk of the requested size on
//! the node that the scheduler selected.
//!
//! The provisioner runs on the host, because a pod would need an image and be exposed to faults.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::future::{join, join_all};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use minijinja::context;
use minijinja::value::Serde;
use quorate_model::NodeName;
use quorate_model::problem::Error;
use quorate_model::snapshot::quantity;
use quorate_model::timeouts::timeout_multiplier;
use quorate_providers::machine::disk::Disk;
use quorate_remote::access::{Access, decode_object};
use quorate_remote::process::{Command, ProcessError};
use quorate_remote::ssh::Ssh;
use quorate_remote::template::render;
use tokio::time::{sleep, timeout};

use crate::state::RunDirectory;

/// The provisioner's name in the StorageClass.
const PROVISIONER: &str = "quorate/disk";
/// The claim annotation that names the provisioner. All Kubernetes releases set this beta form.
const PROVISIONER_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-provisioner";
/// The annotation in which the scheduler records a claim's node. It is copied to the volume.
const NODE_ANNOTATION: &str = "volume.kubernetes.io/selected-node";
/// The polling interval for new claims.
const CLAIM_INTERVAL: Duration = Duration::from_secs(1);
/// The polling interval for released volumes.
const RELEASE_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for an API request, after which the next API server is tried.
const API_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for adding or removing a disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(15);
/// ssh's exit code for a connection failure.
const SSH_UNREACHABLE: i32 = 255;

/// Creates and deletes volumes in a cluster that Quorate built.
pub(super) struct Volumes {
    directory: RunDirectory,
    access: Access,
    /// The addresses of the API servers.
    masters: Vec<Ipv4Addr>,
    /// Provisioning errors on reachable nodes, keyed by claim as `NAMESPACE/NAME`.
    problems: RefCell<BTreeMap<String, String>>,
}

impl Volumes {
    /// Creates a provisioner for the cluster created by the run in `directory`.
    pub(super) fn new(directory: &RunDirectory, access: &Access, masters: Vec<Ipv4Addr>) -> Self {
        Self {
            directory: directory.clone(),
            access: access.clone(),
            masters,
            problems: RefCell::default(),
        }
    }

    /// Runs the provisioner until the future is dropped. The cluster does not have to exist yet.
    pub(super) async fn provide(&self) -> Infallible {
        let create = self.repeat(CLAIM_INTERVAL, async |api| self.create_missing(api).await);
        let delete = self.repeat(RELEASE_INTERVAL, async |api| {
            self.delete_released(api).await
        });
        join(create, delete).await.0
    }

    /// Returns the first provisioning error for a claim that is still waiting, if any.
    pub(super) fn problem(&self) -> Option<String> {
        let problems = self.problems.borrow();
        let (claim, reason) = problems.first_key_value()?;
        Some(format!(
            "cannot create a volume for the claim {claim}: {reason}"
        ))
    }

    /// Calls `work` every `interval`, switching to the next API server after each failure.
    async fn repeat(
        &self,
        interval: Duration,
        work: impl AsyncFn(&Client) -> Result<(), Error>,
    ) -> Infallible {
        let interval = interval * timeout_multiplier();
        for master in self.masters.iter().cycle() {
            let client = self.access.directly(*master).await;
            while let Ok(client) = &client
                && work(client).await.is_ok()
            {
                sleep(interval).await;
            }
            sleep(interval).await;
        }
        std::future::pending().await
    }

    async fn create_missing(&self, client: &Client) -> Result<(), Error> {
        let claims: Api<PersistentVolumeClaim> = Api::all(client.clone());
        let claims = call_api(claims.list(&ListParams::default())).await?;
        let waiting: Vec<String> = claims
            .iter()
            .filter(|claim| pending_claim_node(claim).is_some())
            .map(claim_key)
            .collect();
        self.problems
            .borrow_mut()
            .retain(|claim, _| waiting.contains(claim));
        let each = claims
            .iter()
            .filter_map(|claim| Some(self.create(client, claim, pending_claim_node(claim)?)));
        join_all(each).await.into_iter().collect()
    }

    async fn create(
        &self,
        client: &Client,
        claim: &PersistentVolumeClaim,
        node: &str,
    ) -> Result<(), Error> {
        let claim_key = claim_key(claim);
        match self.add_disk(claim, node).await {
            Ok(Some(volume)) => {
                self.problems.borrow_mut().remove(&claim_key);
                call_api(Api::all(client.clone()).create(&PostParams::default(), &volume)).await?;
            }
            Ok(None) => {}
            Err(error) => {
                self.problems
                    .borrow_mut()
                    .insert(claim_key, error.to_string());
            }
        }
        Ok(())
    }

    /// Adds the disk for a claim and returns its volume, or `None` if the node is unreachable.
    async fn add_disk(
        &self,
        claim: &PersistentVolumeClaim,
        node: &str,
    ) -> Result<Option<PersistentVolume>, Error> {
        let name = format!("pvc-{}", claim.uid().unwrap_or_default());
        let disk = Disk::of_volume(&name);
        if !try_on_machine(disk.add(&self.ssh(node), size(claim)?)).await? {
            return Ok(None);
        }
        let values = context! { name, claim => Serde(claim), node, directory => disk.directory, provisioner => PROVISIONER };
        let volume = render(include_str!("volume.yaml"), values)?;
        Ok(Some(decode_object(&serde_saphyr::from_str(&volume)?)?))
    }

    async fn delete_released(&self, client: &Client) -> Result<(), Error> {
        let volumes: Api<PersistentVolume> = Api::all(client.clone());
        let ours = ListParams::default().labels("app.kubernetes.io/managed-by=quorate");
        for volume in call_api(volumes.list(&ours)).await? {
            let name = volume.name_any();
            if let Some(node) = released_volume_node(&volume)
                && try_on_machine(Disk::of_volume(&name).remove(&self.ssh(node))).await?
            {
                call_api(volumes.delete(&name, &DeleteParams::default())).await?;
            }
        }
        Ok(())
    }

    fn ssh(&self, node: &str) -> Ssh {
        let logins = self.directory.path().join("ssh");
        Ssh::new(NodeName(node).short(), &logins, &self.directory.sockets())
    }
}

fn claim_key(claim: &PersistentVolumeClaim) -> String {
    format!(
        "{}/{}",
        claim.namespace().unwrap_or_default(),
        claim.name_any()
    )
}

async fn call_api<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    Ok(timeout(API_TIMEOUT * timeout_multiplier(), request).await??)
}

/// Runs a command. Returns `false` if the machine is unreachable, for example powered off or
/// paused.
async fn try_on_machine(command: Command) -> Result<bool, ProcessError> {
    match timeout(DISK_TIMEOUT * timeout_multiplier(), command.output()).await {
        Err(_) => Ok(false),
        Ok(Err(ProcessError::Status { status, .. })) if status.code() == Some(SSH_UNREACHABLE) => {
            Ok(false)
        }
        Ok(ended) => ended.map(|_| true),
    }
}

/// Returns the selected node of a claim that is waiting for this provisioner.
fn pending_claim_node(claim: &PersistentVolumeClaim) -> Option<&str> {
    let annotations = claim.annotations();
    let is_waiting = annotations.get(PROVISIONER_ANNOTATION)? == PROVISIONER
        && claim.spec.as_ref()?.volume_name.is_none()
        && claim.metadata.deletion_timestamp.is_none();
    is_waiting.then_some(annotations.get(NODE_ANNOTATION)?)
}

/// Returns the node of a released volume whose reclaim policy is `Delete`.
fn released_volume_node(volume: &PersistentVolume) -> Option<&str> {
    let policy = &volume.spec.as_ref()?.persistent_volume_reclaim_policy;
    let phase = &volume.status.as_ref()?.phase;
    let is_released = phase.as_deref()? == "Released" && policy.as_deref()? == "Delete";
    is_released.then_some(volume.annotations().get(NODE_ANNOTATION)?)
}

/// Returns the requested size in bytes. Fails unless an empty disk on one node satisfies the claim.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the API has validated the size"
)]
fn size(claim: &PersistentVolumeClaim) -> Result<u64, &'static str> {
    let spec = serde_json::json!(claim.spec);
    let modes = spec["accessModes"].as_array().into_iter().flatten();
    if modes
        .filter_map(|mode| mode.as_str())
        .any(|mode| mode.ends_with("Many"))
    {
        return Err("it requests access from multiple nodes, but volumes are local to one node");
    }
    if spec["volumeMode"] == "Block" || !spec["dataSource"].is_null() {
        return Err("the StorageClass `standard` does not support block volumes or `dataSource`");
    }
    let request = spec["resources"]["requests"]["storage"].as_str();
    let bytes = request.and_then(quantity);
    bytes
        .map(|bytes| bytes as u64)
        .ok_or("the requested size is too large")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    fn claim(annotations: &Json, spec: &Json) -> PersistentVolumeClaim {
        serde_json::from_value(json!({ "metadata": { "annotations": annotations }, "spec": spec }))
            .unwrap()
    }

    #[test]
    fn waiting_on_selects_unbound_claims_with_a_node() {
        let ours = json!({ PROVISIONER_ANNOTATION: PROVISIONER, NODE_ANNOTATION: "a" });
        assert_eq!(pending_claim_node(&claim(&ours, &json!({}))), Some("a"));
        for (annotations, spec) in [
            (ours, json!({ "volumeName": "bound" })),
            (json!({ PROVISIONER_ANNOTATION: PROVISIONER }), json!({})),
            (
                json!({ PROVISIONER_ANNOTATION: "other", NODE_ANNOTATION: "a" }),
                json!({}),
            ),
        ] {
            assert_eq!(pending_claim_node(&claim(&annotations, &spec)), None);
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
