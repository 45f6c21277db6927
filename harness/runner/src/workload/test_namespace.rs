//! The namespace that a run creates for the objects of a Rust test.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, Pod, ServiceAccount};
use kube::api::{DeleteParams, ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};
use quorate_engine::failure::{Result, end, run_error, within};
use quorate_engine::scenario::StepSource;
use quorate_model::event::Phase;
use tokio_util::sync::CancellationToken;

use crate::testbed::Testbed;

/// The label of the namespaces of tests, and the beginning of their names.
const LABEL: &str = "quorate-test";
/// The time limit for creating a namespace, and for deleting it. It is shorter than the grace period
/// that the documentation suggests for nextest.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The pause before a request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Creates the namespace for the test of this run, and returns its name.
pub(crate) async fn create(testbed: &Testbed, api: &Client) -> Result<String> {
    let namespace = namespace(testbed);
    let span = testbed
        .recorder
        .span(Phase::BringUp, "create a namespace for the test");
    let prepare = async {
        loop {
            match prepare(api, &namespace).await {
                Ok(()) => return Ok(()),
                Err(error) => span.progress(error.to_string()),
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    };
    let limit = testbed.fleet.timeout(TIMEOUT);
    end(&span, within(limit, &span, &testbed.cancel, prepare).await)?;
    Ok(namespace)
}

/// Creates a namespace in which pods can start.
async fn prepare(api: &Client, name: &str) -> kube::Result<()> {
    let namespaces: Api<Namespace> = Api::all(api.clone());
    if namespaces.get_opt(name).await?.is_none() {
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some([(LABEL.to_owned(), "true".to_owned())].into()),
            ..ObjectMeta::default()
        };
        let namespace = Namespace {
            metadata,
            ..Namespace::default()
        };
        namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
    }
    // The API refuses pods until a controller has created this.
    Api::<ServiceAccount>::namespaced(api.clone(), name)
        .get("default")
        .await?;
    Ok(())
}

fn namespace(testbed: &Testbed) -> String {
    format!("{LABEL}-{}", testbed.directory.run())
}

pub(super) fn is_namespace_of_test(name: &str) -> bool {
    name.starts_with(&format!("{LABEL}-"))
}

/// The namespaces that earlier tests have left.
pub(super) async fn leftover_namespaces(api: &Client) -> kube::Result<Vec<String>> {
    let namespaces: Api<Namespace> = Api::all(api.clone());
    let labeled = ListParams::default().labels(&format!("{LABEL}=true"));
    let names = namespaces
        .list(&labeled)
        .await?
        .into_iter()
        .map(|it| it.name_any());
    Ok(names.filter(|it| is_namespace_of_test(it)).collect())
}

/// Deletes the namespace of an earlier test, and waits until its pods no longer run. The operator
/// of one test must not do the work of the next one's.
pub(super) async fn clear(api: &Client, namespace: &str) -> kube::Result<()> {
    while delete(api, namespace).await? && has_running_pods(api, namespace).await? {
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}

async fn has_running_pods(api: &Client, namespace: &str) -> kube::Result<bool> {
    let pods: Api<Pod> = Api::namespaced(api.clone(), namespace);
    let running = ListParams::default().fields("status.phase=Running");
    Ok(!pods.list_metadata(&running).await?.items.is_empty())
}

/// Begins to delete a namespace, unless that has begun. Returns whether it still exists.
async fn delete(api: &Client, name: &str) -> kube::Result<bool> {
    let namespaces: Api<Namespace> = Api::all(api.clone());
    let Some(namespace) = namespaces.get_opt(name).await? else {
        return Ok(false);
    };
    if namespace.metadata.deletion_timestamp.is_none() {
        namespaces.delete(name, &DeleteParams::default()).await?;
    }
    // Otherwise, each pod could take half a minute to end.
    let pods: Api<Pod> = Api::namespaced(api.clone(), name);
    pods.delete_collection(
        &DeleteParams::default().grace_period(1),
        &ListParams::default(),
    )
    .await?;
    Ok(true)
}

/// Deletes the test's namespace from a cluster that somebody else built, and waits until it is
/// gone. In other clusters, the next test does that.
pub(crate) async fn clean_up(testbed: &Testbed) -> Result<()> {
    if testbed.scenario.steps_from != StepSource::Test
        || testbed.scenario.cluster.disposable
        || !testbed.was_healthy()
    {
        return Ok(());
    }
    let name = namespace(testbed);
    let span = testbed
        .recorder
        .span(Phase::CleanUp, "delete the namespace of the test");
    let work = async {
        let api = testbed.access.through_balancer().await.map_err(run_error)?;
        loop {
            match delete(&api, &name).await {
                Ok(false) => return Ok(()),
                Ok(true) => span.progress(format!(
                    "{name} still has objects, which may have finalizers"
                )),
                Err(error) => span.progress(error.to_string()),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let limit = testbed.fleet.timeout(TIMEOUT);
    end(
        &span,
        within(limit, &span, &CancellationToken::new(), work).await,
    )
}
