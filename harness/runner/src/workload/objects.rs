//! Helpers for fetching, creating and identifying API objects of any kind.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::PostParams;
use kube::core::{DynamicObject, GroupVersionKind};
use kube::discovery::Scope;
use kube::{Api, Client, Error, ResourceExt, discovery};
use quorate_model::Object;

/// Returns the API for an object's kind and namespace, or `None` if the cluster has no such kind.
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

/// Fetches an object. Returns `None` if the object or its kind does not exist.
pub(crate) async fn get(client: &Client, object: &Object) -> kube::Result<Option<DynamicObject>> {
    match api(client, object).await? {
        Some(api) => api.get_opt(&object.name).await,
        None => Ok(None),
    }
}

/// Creates a namespace, unless it exists.
pub(super) async fn create_namespace(
    client: &Client,
    name: &str,
    labels: Option<BTreeMap<String, String>>,
) -> kube::Result<()> {
    let api: Api<Namespace> = Api::all(client.clone());
    if api.get_opt(name).await?.is_none() {
        let mut namespace = Namespace::default();
        namespace.metadata.name = Some(name.to_owned());
        namespace.metadata.labels = labels;
        api.create(&PostParams::default(), &namespace).await?;
    }
    Ok(())
}

/// Returns a reference to `pod`.
pub(super) fn pod_reference(pod: &Pod) -> Object {
    Object::core("Pod", &pod.namespace().unwrap_or_default(), &pod.name_any())
}

/// Returns a reference to the pod's controller, if it has one.
pub(super) fn controller(pod: &Pod) -> Option<Object> {
    let mut owners = pod.owner_references().iter();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(Object {
        api_version: owner.api_version.clone(),
        ..Object::core(&owner.kind, &pod.namespace()?, &owner.name)
    })
}
