//! Gets objects of any kind from the API.

use kube::core::{DynamicObject, GroupVersionKind};
use kube::discovery::{self, Scope};
use kube::{Api, Client, Error};

use crate::model::Object;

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
pub(super) async fn get(client: &Client, object: &Object) -> kube::Result<Option<DynamicObject>> {
    match api(client, object).await? {
        Some(api) => api.get_opt(&object.name).await,
        None => Ok(None),
    }
}
