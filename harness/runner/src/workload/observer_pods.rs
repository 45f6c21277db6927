//! Quorate's own pod on every node, from which observers send requests. A pod of the user's would
//! not do: the scenario may evict or delete it.
//!
//! A cluster that Quorate builds always has these pods. Any other gets them for one run,
//! in the namespace of the observers, which the ledger removes.

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use minijinja::context;
use quorate_engine::failure::{Failure, Result, end, run_error, within};
use quorate_engine::scenario::Scenario;
use quorate_model::App;
use quorate_model::MachineName;
use quorate_model::event::Phase;
use quorate_model::problem::{Error, Problem};
use quorate_observers::probe;
use quorate_remote::template::render;
use quorate_steps::check::Requirement;
use serde_json::Value as Json;

use super::{CHANGE_TIMEOUT, PAUSE, ready};
use crate::testbed::Testbed;

const NAME: &str = "quorate-observer";
/// A web server that all machines of Quorate have. With it, the pods can test a network plugin too.
const WEB_SERVER_IMAGE: &str = "hectorvido/sh-cgi";
/// A node reports only its 50 largest images, so its own sandbox image may be unknown.
const DEFAULT_SANDBOX_IMAGE: &str = "registry.k8s.io/pause:3.10";

/// Creates the DaemonSet, and does not wait for its pods.
pub(super) async fn create(testbed: &Testbed, client: &Client) -> Result<()> {
    let attempt = async || apply(testbed, client).await;
    repeat(testbed, "create the pods of the observers", attempt).await
}

/// Makes sure that every node of a healthy cluster has its pod. If somebody else's cluster does not
/// let them start, the run goes on without them unless a step needs them.
pub(crate) async fn provide(testbed: &Testbed, client: &Client) -> Result<()> {
    let disposable = testbed.scenario.cluster.disposable;
    let attempt = async || {
        if !disposable {
            apply(testbed, client).await?;
        }
        check_ready(testbed, client).await
    };
    let start = async {
        if !disposable {
            require_perl(testbed).await?;
        }
        repeat(testbed, "start the pods of the observers", attempt).await
    };
    match start.await {
        Err(Failure::Error(reason)) if !disposable && !are_needed(&testbed.scenario) => {
            testbed.recorder.notice(reason);
            delete(client, namespace(testbed)).await.map_err(run_error)
        }
        started => started,
    }
}

/// Deletes the DaemonSet, if this namespace has it.
async fn delete(client: &Client, namespace: &str) -> kube::Result<()> {
    let ours = ListParams::default().fields(&format!("metadata.name={NAME}"));
    let api = Api::<DaemonSet>::namespaced(client.clone(), namespace);
    api.delete_collection(&DeleteParams::default(), &ours)
        .await
        .map(drop)
}

/// The relay needs it to send requests from the pods.
async fn require_perl(testbed: &Testbed) -> Result<()> {
    for node in testbed.scenario.cluster.nodes().map(|it| &it.name) {
        let trial = testbed
            .fleet
            .ssh(node)
            .map_err(run_error)?
            .command(["perl", "-MSocket", "-e1"]);
        trial.output().await.map_err(|error| {
            run_error(Problem::new(
                format!("cannot send requests from pods: {error}"),
                format!("install Perl on {node}"),
            ))
        })?;
    }
    Ok(())
}

/// Some steps are not known yet, and no pod may be able to start when they arrive.
fn are_needed(scenario: &Scenario) -> bool {
    let mut apps = scenario.apps().into_iter();
    scenario.has_unknown_steps()
        || apps.any(App::is_in_pod)
        || scenario
            .checks()
            .any(|(_, it)| it.spec().requires == Some(Requirement::Dns))
}

/// Repeats an attempt until it succeeds or the time is up.
async fn repeat(
    testbed: &Testbed,
    title: &str,
    attempt: impl AsyncFn() -> Result<(), Error>,
) -> Result<()> {
    let span = testbed.recorder.span(Phase::BringUp, title);
    let work = async {
        while let Err(error) = attempt().await {
            span.progress(error.to_string());
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    };
    let done = within(
        testbed.fleet.timeout(CHANGE_TIMEOUT),
        &span,
        &testbed.cancel,
        work,
    )
    .await;
    end(&span, done).map_err(|it| it.map(|reason| format!("cannot {title}: {reason}")))
}

fn namespace(testbed: &Testbed) -> &'static str {
    if testbed.scenario.cluster.disposable {
        "kube-system"
    } else {
        probe::NAMESPACE
    }
}

async fn apply(testbed: &Testbed, client: &Client) -> Result<(), Error> {
    let manifest = if testbed.scenario.cluster.disposable {
        manifest(WEB_SERVER_IMAGE, &[])?
    } else {
        let nodes: Api<Node> = Api::all(client.clone());
        let mut nodes = nodes.list(&ListParams::default()).await?.items;
        let machines = &testbed.scenario.cluster.machines;
        nodes.retain(|node| machines.contains_key(&MachineName(probe::machine(&node.name_any()))));
        manifest(sandbox_image(&nodes), &nodes)?
    };
    Api::<DaemonSet>::namespaced(client.clone(), namespace(testbed))
        .patch(
            NAME,
            &PatchParams::apply("quorate"),
            &Patch::Apply(manifest),
        )
        .await?;
    Ok(())
}

fn manifest(image: &str, existing_nodes: &[Node]) -> Result<Json, Error> {
    let existing_nodes: Vec<String> = existing_nodes.iter().map(Node::name_any).collect();
    let values = context! { image, existing_nodes };
    let text = render(include_str!("observer-pods.yaml"), values)?;
    Ok(serde_saphyr::from_str(&text)?)
}

/// The sandbox image that most nodes have. Its program does nothing.
fn sandbox_image(nodes: &[Node]) -> &str {
    let names: Vec<&str> = nodes
        .iter()
        .filter_map(|node| node.status.as_ref()?.images.as_ref())
        .flatten()
        .flat_map(|image| image.names.iter().flatten())
        .map(String::as_str)
        .filter(|name| name.contains("/pause:") || name.contains("/mirrored-pause:"))
        .collect();
    names
        .iter()
        .max_by_key(|name| names.iter().filter(|other| other == name).count())
        .unwrap_or(&DEFAULT_SANDBOX_IMAGE)
}

async fn check_ready(testbed: &Testbed, client: &Client) -> Result<(), Error> {
    let namespace = namespace(testbed);
    let ours = ListParams::default().labels(&format!("name={NAME}"));
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let pods = pods.list(&ours).await?.items;
    if let Some(trouble) = pods.iter().find_map(ready::trouble) {
        return Err(trouble.into());
    }
    let found = pods.len();
    let wanted = testbed.scenario.cluster.nodes().count();
    if found < wanted {
        return Err(
            format!("the DaemonSet `{namespace}/{NAME}` has {found} of {wanted} pods").into(),
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node(images: &[&str]) -> Node {
        let status = json!({ "images": [{ "names": images }] });
        serde_json::from_value(json!({ "metadata": { "name": "a.lan" }, "status": status }))
            .unwrap()
    }

    #[test]
    fn the_pods_use_the_sandbox_image_that_most_nodes_have() {
        let nodes = [node(&["r/pause:2"]), node(&["r/pause:2", "r/pause:1"])];
        assert_eq!(sandbox_image(&nodes), "r/pause:2");
        assert_eq!(
            sandbox_image(&[node(&["r/unpause:1"])]),
            DEFAULT_SANDBOX_IMAGE
        );
    }

    #[test]
    fn only_the_nodes_of_a_cluster_file_get_a_pod() {
        let affinity = "/spec/template/spec/affinity";
        let attached = manifest("a", &[node(&[])]).unwrap();
        assert!(
            attached
                .pointer(affinity)
                .unwrap()
                .to_string()
                .contains("a.lan")
        );
        assert_eq!(manifest("a", &[]).unwrap().pointer(affinity), None);
    }
}
