//! Skips the wait for eviction, by shortening how long pods tolerate the loss of their node.
//!
//! Kubernetes allows this change on a running pod, and its own controller then evicts the pod. An
//! annotation keeps the seconds that were taken away, so that any later clean-up can give them back.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Toleration};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use quorate_model::event::EventKind;
use quorate_model::{MachineName, NodeName};
use serde_json::json;

const ANNOTATION: &str = "quorate/skipped-seconds";
const TAINTS: [&str; 2] = [
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/not-ready",
];
/// The seconds that remain of the wait. Outages that end with the node's endpoints end by then, so
/// they do not get the skipped time added.
const KEPT: i64 = 15;
/// The seconds that the replacements of pods with a shorter toleration get to start.
const REPLACEMENT: i64 = 30;
/// No scenario waits for a longer toleration, so it does not decide what is skipped.
const LONGEST: i64 = 600;

/// A stretch of time that is cut out of the wait.
#[derive(Debug, PartialEq)]
struct Cut {
    /// The shortest toleration that lasts beyond the stretch.
    until: i64,
    seconds: i64,
}

/// Finds the longest stretch in which no pod is evicted, so that the evictions keep their order.
fn cut(tolerations: impl Iterator<Item = i64>) -> Option<Cut> {
    let mut best: Option<Cut> = None;
    let mut from = KEPT;
    for until in BTreeSet::from_iter(tolerations.filter(|it| *it <= LONGEST)) {
        let seconds = until - from;
        if seconds > best.as_ref().map_or(0, |best| best.seconds) {
            best = Some(Cut { until, seconds });
        }
        from = until + REPLACEMENT;
    }
    best
}

fn is_for_lost_node(toleration: &Toleration) -> bool {
    toleration
        .key
        .as_deref()
        .is_some_and(|key| TAINTS.contains(&key))
}

fn tolerations(pod: &Pod) -> impl Iterator<Item = &Toleration> {
    pod.spec
        .iter()
        .flat_map(|spec| spec.tolerations.iter().flatten())
}

/// Returns how long the pod tolerates the loss of its node, unless that is forever.
fn tolerated_seconds(pod: &Pod) -> Option<i64> {
    let own = tolerations(pod).filter(|it| is_for_lost_node(it));
    own.filter_map(|it| it.toleration_seconds).min()
}

/// Shortens the tolerations of the pods on `machine`. Returns the event that says so, unless there
/// is no wait to skip.
pub(crate) async fn shorten(
    client: &Client,
    machine: &MachineName,
) -> kube::Result<Option<EventKind>> {
    let mut pods = all_pods(client).await?;
    pods.retain(|pod| {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
        node.is_some_and(|node| machine == NodeName(node).short())
    });
    let Some(cut) = cut(pods.iter().filter_map(tolerated_seconds)) else {
        return Ok(None);
    };
    pods.retain(|pod| tolerated_seconds(pod) >= Some(cut.until));
    for pod in &pods {
        shift(client, pod, -cut.seconds).await?;
    }
    Ok(Some(EventKind::TolerationsShortened {
        machine: machine.clone(),
        pods: pods.iter().filter_map(ResourceExt::uid).collect(),
        skipped: Duration::from_secs(cut.seconds.unsigned_abs()),
    }))
}

/// Gives every pod the tolerations that it had before [`shorten`].
pub(crate) async fn restore(client: &Client) -> kube::Result<()> {
    for pod in all_pods(client).await? {
        if let Some(seconds) = pod
            .annotations()
            .get(ANNOTATION)
            .and_then(|it| it.parse().ok())
        {
            shift(client, &pod, seconds).await?;
        }
    }
    Ok(())
}

async fn all_pods(client: &Client) -> kube::Result<Vec<Pod>> {
    let unfinished = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
    Ok(Api::all(client.clone()).list(&unfinished).await?.items)
}

async fn shift(client: &Client, pod: &Pod, seconds: i64) -> kube::Result<()> {
    let pods = Api::<Pod>::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let patch = Patch::Merge(shifted(pod, seconds));
    let name = pod.name_any();
    let Err(error) = pods.patch(&name, &PatchParams::default(), &patch).await else {
        return Ok(());
    };
    // The pod may be gone, or have a successor with the same name.
    match pods.get_opt(&name).await? {
        Some(current) if current.uid() == pod.uid() => Err(error),
        _ => Ok(()),
    }
}

/// Returns the patch that adds `seconds` to the pod's tolerations. The UID keeps it from changing a
/// successor with the same name.
fn shifted(pod: &Pod, seconds: i64) -> serde_json::Value {
    let mut all = Vec::from_iter(tolerations(pod).cloned());
    for toleration in all.iter_mut().filter(|it| is_for_lost_node(it)) {
        toleration.toleration_seconds = toleration.toleration_seconds.map(|old| old + seconds);
    }
    let taken = (seconds < 0).then(|| (-seconds).to_string());
    json!({
        "metadata": { "uid": pod.uid(), "annotations": { ANNOTATION: taken } },
        "spec": { "tolerations": all },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_keeps_the_order_of_evictions() {
        let of = |all: &[i64]| cut(all.iter().copied()).map(|cut| (cut.until, cut.seconds));
        assert_eq!(of(&[300, 300]), Some((300, 285)));
        assert_eq!(of(&[30, 300]), Some((300, 240)));
        assert_eq!(of(&[280, 300, 86_400]), Some((280, 265)));
        assert_eq!(of(&[10, 86_400]), None);
        assert_eq!(of(&[]), None);
    }

    #[test]
    fn shifting_back_restores_the_pod() {
        let original = json!([
            { "key": "dedicated", "tolerationSeconds": 300 },
            { "key": TAINTS[0], "tolerationSeconds": 300 },
            { "key": TAINTS[1] },
        ]);
        let pod = |mut json: serde_json::Value| -> Pod {
            json["spec"]["containers"] = json!([]);
            serde_json::from_value(json).unwrap()
        };
        let short = pod(shifted(
            &pod(json!({ "spec": { "tolerations": original } })),
            -285,
        ));
        assert_eq!(tolerated_seconds(&short), Some(KEPT));
        assert_eq!(
            tolerations(&short).next().unwrap().toleration_seconds,
            Some(300)
        );
        let back = shifted(&short, short.annotations()[ANNOTATION].parse().unwrap());
        assert_eq!(back["spec"]["tolerations"], original);
        assert!(back["metadata"]["annotations"][ANNOTATION].is_null());
    }

    #[tokio::test]
    async fn refused_patch_is_an_error_only_for_the_same_pod() {
        let pod = |uid| json!({ "metadata": { "name": "db-0", "namespace": "shop", "uid": uid } });
        for (current, is_error) in [("old", true), ("new", false)] {
            let api = tower::service_fn(move |request: http::Request<_>| {
                let (code, body) = match *request.method() {
                    http::Method::GET => (200, pod(current)),
                    _ => (
                        409,
                        json!({ "code": 409, "message": "UID in precondition" }),
                    ),
                };
                std::future::ready(
                    http::Response::builder()
                        .status(code)
                        .body(body.to_string()),
                )
            });
            let old = serde_json::from_value(pod("old")).unwrap();
            let shifted = shift(&Client::new(api, "default"), &old, -285).await;
            assert_eq!(shifted.is_err(), is_error, "{current}");
        }
    }
}
