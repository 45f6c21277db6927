//! Gets objects of any kind from the API.

use k8s_openapi::api::core::v1::Pod;
use kube::core::{DynamicObject, GroupVersionKind};
use kube::discovery::Scope;
use kube::{Api, Client, Error, ResourceExt, discovery};
use quorate_model::Object;

/// The API for the kind of an object, in its namespace. `None` if the cluster has no such kind.
pub(super) async fn api(
    client: &Client,
    object: &Object,
) -> kube::Result<Option<Api<DynamicObject>>> {
    let (group, version) = object.group_and_version();
    let kind = GroupVersionKind::gvk(group, version, &object.kind);
    let (resource, capabilities) = match discovery::pinned_kind(client, &kind).await {
        Ok(found) => found,
        Err(Error::Discovery(_)) => return Ok(None),
        Err(Error::Api(status)) if status.code == 404 => return Ok(None),
        Err(error) => return Err(error),
    };
    let client = client.clone();
    Ok(Some(match capabilities.scope {
        Scope::Cluster => Api::all_with(client, &resource),
        Scope::Namespaced => Api::namespaced_with(client, &object.namespace, &resource),
    }))
}

/// An object, if it exists.
pub(crate) async fn get(client: &Client, object: &Object) -> kube::Result<Option<DynamicObject>> {
    match api(client, object).await? {
        Some(api) => api.get_opt(&object.name).await,
        None => Ok(None),
    }
}

/// Identifies a pod.
pub(super) fn of_pod(pod: &Pod) -> Object {
    Object::core("Pod", &pod.namespace().unwrap_or_default(), &pod.name_any())
}

/// The object that would replace a pod.
pub(super) fn controller(pod: &Pod) -> Option<Object> {
    let mut owners = pod.owner_references().iter();
    let owner = owners.find(|it| it.controller == Some(true))?;
    Some(Object {
        api_version: owner.api_version.clone(),
        ..Object::core(&owner.kind, &pod.namespace()?, &owner.name)
    })
}
