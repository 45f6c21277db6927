//! Deletes what the observers and Rust tests of an earlier run have written to a cluster.

use std::fmt::Debug;
use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Pod, Secret};
use kube::api::{DeleteParams, ListParams};
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, Resource, ResourceExt};
use quorate_model::problem::{Error, Problem};
use quorate_observers::probe::{CANARY, NAMESPACE};
use serde::de::DeserializeOwned;

use super::test_namespace;

/// The pause before a failed request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How many objects are deleted at a time.
const PARALLEL: usize = 16;

/// How much of what the observers wrote is deleted.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ClearScope {
    /// Only the objects. Kubernetes takes five seconds to begin deleting a namespace.
    Writes,
    /// Their namespace too.
    Namespace,
}

/// Deletes what a run wrote, and tries again until that works: requests fail while etcd elects a
/// new leader. Gives up only if the API rejects the credentials.
pub(crate) async fn clear_until_done(
    client: Client,
    what: ClearScope,
    report: impl Fn(String),
) -> Result<(), Error> {
    loop {
        let error = match clear(&client, what).boxed_local().await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if let Some(kube::Error::Api(status)) = error.downcast_ref()
            && (status.code == 401 || status.message.contains("system:anonymous"))
        {
            let fix = "check the expiry of its certificate, or set `kubeconfig` in the cluster file to that of an administrator";
            return Err(Problem::new(
                format!("the API rejects this kubeconfig: {}", status.message),
                fix,
            )
            .into());
        }
        report(format!(
            "cannot delete what the previous run wrote: {error}"
        ));
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Deletes the namespaces of tests, and what the observers wrote.
async fn clear(client: &Client, what: ClearScope) -> Result<(), Error> {
    for name in test_namespace::leftover_namespaces(client).await? {
        test_namespace::clear(client, &name).await?;
    }
    clear_writes(client.clone(), what).await
}

async fn clear_writes(client: Client, what: ClearScope) -> Result<(), Error> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let Some(namespace) = namespaces.get_opt(NAMESPACE).await? else {
        return Ok(());
    };
    if namespace.metadata.deletion_timestamp.is_none() {
        if what == ClearScope::Writes {
            // A run that was killed may have left the pod of a health check.
            let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
            let canaries = ListParams::default().labels(CANARY);
            pods.delete_collection(&DeleteParams::default().grace_period(0), &canaries)
                .await?;
            delete_all::<ConfigMap>(Api::namespaced(client.clone(), NAMESPACE)).await?;
            return Ok(delete_all::<Secret>(Api::namespaced(client, NAMESPACE)).await?);
        }
        namespaces
            .delete(NAMESPACE, &DeleteParams::default())
            .await?;
    }
    let uid = namespace.uid().unwrap_or_default();
    await_condition(namespaces, NAMESPACE, conditions::is_deleted(&uid)).await?;
    Ok(())
}

/// Deletes several objects at a time. `delete_collection` would delete one after the other.
async fn delete_all<K>(api: Api<K>) -> Result<(), kube::Error>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let all = api.list_metadata(&ListParams::default()).await?;
    let delete = async |name: String| api.delete(&name, &DeleteParams::default()).await.map(drop);
    let names: Vec<String> = all
        .items
        .into_iter()
        .filter_map(|it| it.metadata.name)
        .collect();
    let names = stream::iter(names).map(Ok);
    names.try_for_each_concurrent(PARALLEL, &delete).await
}
