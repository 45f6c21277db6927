//! Finds claims that can never be bound, so that a run does not wait for them.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::problem::Problem;
use quorate_observers::probe::time::from_api;

/// The annotation in which the provisioner records why a claim gets no volume.
pub(crate) const REFUSAL_ANNOTATION: &str = "quorate/refused";
/// The time that an operator gets to create a claim's class or volume.
const CLASS_DELAY: SignedDuration = SignedDuration::from_secs(15);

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
        .is_some_and(|time| Timestamp::now().duration_since(from_api(time.0)) > CLASS_DELAY);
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
