//! Creates the StorageClasses, and finds claims that can never be bound. The provisioner is in `cluster/volumes`.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use minijinja::context;
use quorate_engine::failure::{Result, run_error};

use quorate_model::problem::Problem;
use quorate_model::{MOVABLE_STORAGE_CLASS, STORAGE_CLASS};
use quorate_remote::template::render;

use super::CHANGE_TIMEOUT;
use super::install::Installer;

/// The provisioner of volumes that stay on one node.
pub(crate) const LOCAL_PROVISIONER: &str = "quorate/disk";
/// The provisioner of volumes that move between nodes.
pub(crate) const MOVABLE_PROVISIONER: &str = "quorate/movable-disk";

/// The annotation in which the provisioner records why a claim gets no volume.
pub(crate) const REFUSAL_ANNOTATION: &str = "quorate/refused";
/// The time that an operator gets to create a claim's class or volume.
const CLASS_DELAY: SignedDuration = SignedDuration::from_secs(15);

/// Creates each StorageClass, unless the scenario claims no volumes or brings its own with that
/// name.
pub(super) async fn provide(installer: &Installer<'_>) -> Result<()> {
    let testbed = installer.testbed;
    let mut classes = Vec::new();
    for (name, provisioner) in [
        (STORAGE_CLASS, LOCAL_PROVISIONER),
        (MOVABLE_STORAGE_CLASS, MOVABLE_PROVISIONER),
    ] {
        let mut objects = testbed
            .workloads
            .parts()
            .flat_map(|rendered| &rendered.manifest.objects);
        if !objects.any(|object| object.kind == "StorageClass" && object.name == name) {
            let values = context! { name, provisioner, is_default => name == STORAGE_CLASS };
            classes.push(render(include_str!("storage-class.yaml"), values).map_err(run_error)?);
        }
    }
    if !testbed.scenario.may_claim_volumes() || classes.is_empty() {
        return Ok(());
    }
    let manifest = classes.join("\n---\n");
    installer
        .step(
            "create the storage classes",
            CHANGE_TIMEOUT,
            installer.apply(&manifest, None),
        )
        .await
}

/// Returns why one of the pod's claims can never be bound.
pub(super) async fn hopeless_claim(client: &Client, pod: &Pod) -> kube::Result<Option<String>> {
    let namespace = pod.namespace().unwrap_or_default();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &namespace);
    let volumes = pod
        .spec
        .iter()
        .filter(|spec| spec.node_name.is_none())
        .flat_map(|spec| &spec.volumes)
        .flatten();
    for source in volumes.filter_map(|volume| volume.persistent_volume_claim.as_ref()) {
        let Some(claim) = claims.get_opt(&source.claim_name).await? else {
            continue;
        };
        let refusal = claim.annotations().get(REFUSAL_ANNOTATION).cloned();
        if let Some(reason) = refusal.or(unknown_class(client, &claim).await?) {
            return Ok(Some(format!(
                "cannot create a volume for the claim {namespace}/{}: {reason}",
                source.claim_name
            )));
        }
    }
    Ok(None)
}

async fn unknown_class(
    client: &Client,
    claim: &PersistentVolumeClaim,
) -> kube::Result<Option<String>> {
    let is_old = claim
        .creation_timestamp()
        .is_some_and(|time| Timestamp::now().duration_since(time.0) > CLASS_DELAY);
    let spec = claim
        .spec
        .as_ref()
        .filter(|spec| is_old && spec.volume_name.is_none());
    let Some(class) = spec
        .and_then(|spec| spec.storage_class_name.as_ref())
        .filter(|class| !class.is_empty())
    else {
        return Ok(None);
    };
    let all = ListParams::default();
    let classes = Api::<StorageClass>::all(client.clone()).list(&all).await?;
    let classes: Vec<String> = classes.iter().map(ResourceExt::name_any).collect();
    if classes.contains(class) {
        return Ok(None);
    }
    // A volume that was created by hand needs no StorageClass object.
    let volumes = Api::<PersistentVolume>::all(client.clone())
        .list(&all)
        .await?;
    if volumes
        .iter()
        .flat_map(|volume| &volume.spec)
        .any(|spec| spec.storage_class_name.as_ref() == Some(class))
    {
        return Ok(None);
    }
    let fix = format!(
        "set `storageClassName` to one of the cluster's classes: {}",
        classes.join(", ")
    );
    Ok(Some(
        Problem::new(format!("there is no StorageClass `{class}`"), fix).into(),
    ))
}
