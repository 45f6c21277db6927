//! The provisioner of the default storage class. Each claim gets a disk of the size that it asks
//! for, on the node that the scheduler has chosen.
//!
//! It runs on the host: a pod would need an image, and faults could hit it.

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
use quorate_model::problem::Error;
use quorate_model::slowness::slowness;
use quorate_observers::probe;
use quorate_providers::machine::disk::Disk;
use quorate_remote::access::Access;
use quorate_remote::process::{Command, ProcessError};
use quorate_remote::ssh::Ssh;
use quorate_remote::template::render;
use tokio::time::{sleep, timeout};

use crate::state::RunDirectory;

/// Its name in the storage class.
const PROVISIONER: &str = "quorate/disk";
/// The annotation of a claim that names its provisioner. All releases set this older form.
const WANTED_PROVISIONER: &str = "volume.beta.kubernetes.io/storage-provisioner";
/// The annotation in which the scheduler names the node of a claim. Its volume gets it too.
const NODE: &str = "volume.kubernetes.io/selected-node";
/// How often to look for new claims.
const CLAIM_INTERVAL: Duration = Duration::from_secs(1);
/// How often to look for volumes whose claims are gone.
const RELEASE_INTERVAL: Duration = Duration::from_secs(5);
/// How long an API server may take before the next one is asked.
const API_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a machine may take to add or remove a disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(15);
/// The exit code of ssh if it cannot reach a machine.
const UNREACHABLE: i32 = 255;

/// Creates and deletes the volumes of a cluster that Quorate has built.
pub(super) struct Volumes {
    directory: RunDirectory,
    access: Access,
    /// The API servers to ask.
    masters: Vec<Ipv4Addr>,
    /// Why claims have no volume although their node is running, by their names.
    problems: RefCell<BTreeMap<String, String>>,
}

impl Volumes {
    /// For the cluster that the run in `directory` builds or built.
    pub(super) fn new(directory: &RunDirectory, access: &Access, masters: Vec<Ipv4Addr>) -> Self {
        Self {
            directory: directory.clone(),
            access: access.clone(),
            masters,
            problems: RefCell::default(),
        }
    }

    /// Works until it is dropped. The cluster need not exist yet.
    pub(super) async fn provide(&self) -> Infallible {
        let create = self.repeat(CLAIM_INTERVAL, async |api| self.create_missing(api).await);
        let delete = self.repeat(RELEASE_INTERVAL, async |api| {
            self.delete_released(api).await
        });
        join(create, delete).await.0
    }

    /// Why Quorate has not given a claim its volume, if that is so.
    pub(super) fn problem(&self) -> Option<String> {
        let problems = self.problems.borrow();
        let (claim, reason) = problems.first_key_value()?;
        Some(format!(
            "cannot create a volume for the claim {claim}: {reason}"
        ))
    }

    /// Does some work again and again, and turns to the next API server whenever it fails.
    async fn repeat(
        &self,
        interval: Duration,
        work: impl AsyncFn(&Client) -> Result<(), Error>,
    ) -> Infallible {
        let interval = interval * slowness();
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
            .filter(|it| waiting_on(it).is_some())
            .map(title)
            .collect();
        self.problems
            .borrow_mut()
            .retain(|claim, _| waiting.contains(claim));
        let each = claims
            .iter()
            .filter_map(|claim| Some(self.create(client, claim, waiting_on(claim)?)));
        join_all(each).await.into_iter().collect()
    }

    async fn create(
        &self,
        client: &Client,
        claim: &PersistentVolumeClaim,
        node: &str,
    ) -> Result<(), Error> {
        let title = title(claim);
        match self.add_disk(claim, node).await {
            Ok(Some(volume)) => {
                self.problems.borrow_mut().remove(&title);
                call_api(Api::all(client.clone()).create(&PostParams::default(), &volume)).await?;
            }
            Ok(None) => {}
            Err(error) => {
                self.problems.borrow_mut().insert(title, error.to_string());
            }
        }
        Ok(())
    }

    /// Adds the disk for a claim, and returns its volume. None if the node does not answer.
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
        Ok(Some(serde_saphyr::from_str(&volume)?))
    }

    async fn delete_released(&self, client: &Client) -> Result<(), Error> {
        let volumes: Api<PersistentVolume> = Api::all(client.clone());
        let ours = ListParams::default().labels("app.kubernetes.io/managed-by=quorate");
        for volume in call_api(volumes.list(&ours)).await? {
            let name = volume.name_any();
            if let Some(node) = released_on(&volume)
                && try_on_machine(Disk::of_volume(&name).remove(&self.ssh(node))).await?
            {
                call_api(volumes.delete(&name, &DeleteParams::default())).await?;
            }
        }
        Ok(())
    }

    fn ssh(&self, node: &str) -> Ssh {
        let logins = self.directory.path().join("ssh");
        Ssh::new(&probe::machine(node), &logins, &self.directory.sockets())
    }
}

fn title(claim: &PersistentVolumeClaim) -> String {
    format!(
        "{}/{}",
        claim.namespace().unwrap_or_default(),
        claim.name_any()
    )
}

async fn call_api<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    Ok(timeout(API_TIMEOUT * slowness(), request).await??)
}

/// Runs a command, and returns whether the machine has answered. It may be off or paused.
async fn try_on_machine(command: Command) -> Result<bool, ProcessError> {
    match timeout(DISK_TIMEOUT * slowness(), command.output()).await {
        Err(_) => Ok(false),
        Ok(Err(ProcessError::Status { status, .. })) if status.code() == Some(UNREACHABLE) => {
            Ok(false)
        }
        Ok(ended) => ended.map(|_| true),
    }
}

/// The node on which a claim waits for a volume of this provisioner.
fn waiting_on(claim: &PersistentVolumeClaim) -> Option<&str> {
    let annotations = claim.annotations();
    let is_waiting = annotations.get(WANTED_PROVISIONER)? == PROVISIONER
        && claim.spec.as_ref()?.volume_name.is_none()
        && claim.metadata.deletion_timestamp.is_none();
    is_waiting.then_some(annotations.get(NODE)?)
}

/// The node of a volume that nobody needs any more.
fn released_on(volume: &PersistentVolume) -> Option<&str> {
    let policy = &volume.spec.as_ref()?.persistent_volume_reclaim_policy;
    let phase = &volume.status.as_ref()?.phase;
    let is_released = phase.as_deref()? == "Released" && policy.as_deref()? == "Delete";
    is_released.then_some(volume.annotations().get(NODE)?)
}

/// The bytes that a claim asks for. Fails if an empty disk on one node is not what it wants.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the API has checked the size"
)]
fn size(claim: &PersistentVolumeClaim) -> Result<u64, &'static str> {
    let spec = serde_json::json!(claim.spec);
    let modes = spec["accessModes"].as_array().into_iter().flatten();
    if modes
        .filter_map(|it| it.as_str())
        .any(|it| it.ends_with("Many"))
    {
        return Err("it is for several nodes, but each volume is on one node");
    }
    if spec["volumeMode"] == "Block" || !spec["dataSource"].is_null() {
        return Err("the class `standard` has neither block devices nor copies of volumes");
    }
    let request = spec["resources"]["requests"]["storage"].as_str();
    let bytes = request.and_then(quantity);
    bytes.map(|it| it as u64).ok_or("it is too large")
}

/// Parses a Kubernetes quantity, such as `500Mi`.
fn quantity(text: &str) -> Option<f64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[number.len()..] {
        "" => 1.0,
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "Ki" => 1024_f64,
        "Mi" => 1024_f64.powi(2),
        "Gi" => 1024_f64.powi(3),
        "Ti" => 1024_f64.powi(4),
        _ => return None,
    };
    Some(number.parse::<f64>().ok()? * unit)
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
    fn only_unbound_claims_of_our_class_that_have_a_node_get_a_volume() {
        let ours = json!({ WANTED_PROVISIONER: PROVISIONER, NODE: "a" });
        assert_eq!(waiting_on(&claim(&ours, &json!({}))), Some("a"));
        for (annotations, spec) in [
            (ours, json!({ "volumeName": "bound" })),
            (json!({ WANTED_PROVISIONER: PROVISIONER }), json!({})),
            (json!({ WANTED_PROVISIONER: "other", NODE: "a" }), json!({})),
        ] {
            assert_eq!(waiting_on(&claim(&annotations, &spec)), None);
        }
    }

    #[test]
    fn a_claim_gets_what_it_asks_for_or_nothing() {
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
