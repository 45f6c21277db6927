//! The part of the gate that looks at the workload: all of its pods must run.

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use serde_json::Value as Json;

use super::testbed::Testbed;
use crate::engine::failure::{Failure, Result};

/// The kinds of objects that have pods, with their API groups.
const KINDS: [(&str, &str); 7] = [
    ("Deployment", "apps"),
    ("StatefulSet", "apps"),
    ("ReplicaSet", "apps"),
    ("DaemonSet", "apps"),
    ("Job", "batch"),
    ("ReplicationController", ""),
    ("Pod", ""),
];

/// Fails unless every object of the workload has its pods.
pub(super) async fn inspect(testbed: &Testbed, client: &Client) -> Result<()> {
    let failed = |error| Failure::Failed(format!("cannot get the workload: {error}"));
    let Some(recipe) = testbed.scenario.topology.recipe() else {
        return Ok(());
    };
    for (kind, group) in KINDS {
        for name in recipe.workload.names(kind) {
            let (namespace, short) = name.split_once('/').unwrap_or(("default", name));
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
            let objects: Api<DynamicObject> =
                Api::namespaced_with(client.clone(), namespace, &resource);
            let lacking = match objects.get_opt(short).await.map_err(failed)? {
                Some(object) => lacks(kind, object.metadata.generation, &object.data),
                // A step may have deleted it, and Jobs can delete themselves.
                None if testbed.proven.get() || kind == "Job" => None,
                None => Some("does not exist".to_owned()),
            };
            if let Some(lacking) = lacking {
                let pods = Api::<Pod>::namespaced(client.clone(), namespace)
                    .list(&ListParams::default())
                    .await;
                let pods = pods
                    .map_err(failed)?
                    .into_iter()
                    .filter(|pod| pod.name_any().starts_with(short));
                let pods: String = pods
                    .filter_map(|pod| trouble(&pod))
                    .take(3)
                    .map(|it| format!("; {it}"))
                    .collect();
                return Err(Failure::Failed(format!(
                    "the {kind} `{name}` {lacking}{pods}"
                )));
            }
        }
    }
    Ok(())
}

/// What an object lacks, by its own status.
fn lacks(kind: &str, generation: Option<i64>, object: &Json) -> Option<String> {
    let status = &object["status"];
    let count = |key: &str| status[key].as_i64().unwrap_or_default();
    let (ready, wanted) = match kind {
        "Pod" => {
            return (status["phase"] != "Succeeded" && !is_ready(status))
                .then(|| "is not ready".to_owned());
        }
        "Job" => {
            return (count("ready") + count("succeeded") == 0)
                .then(|| "has no pod that runs or has succeeded".to_owned());
        }
        _ if status["observedGeneration"].as_i64() < generation => {
            return Some("has not been seen by its controller".to_owned());
        }
        "DaemonSet" if count("desiredNumberScheduled") == 0 => {
            return Some("fits no node".to_owned());
        }
        "DaemonSet" => (count("numberReady"), count("desiredNumberScheduled")),
        _ => (
            count("readyReplicas"),
            object["spec"]["replicas"].as_i64().unwrap_or(1),
        ),
    };
    (ready < wanted).then(|| format!("has {ready} of {wanted} pods ready"))
}

fn is_ready(status: &Json) -> bool {
    status["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Why a pod is not ready, unless it is.
fn trouble(pod: &Pod) -> Option<String> {
    let status = serde_json::to_value(&pod.status)
        .ok()
        .filter(|status| !is_ready(status))?;
    let all = |key: &str| status[key].as_array().into_iter().flatten();
    let waiting = all("initContainerStatuses")
        .chain(all("containerStatuses"))
        .map(|it| &it["state"]["waiting"]);
    let mut problems = waiting.chain(all("conditions").filter(|it| it["status"] == "False"));
    let why = problems.find_map(|it| {
        Some(format!(
            " ({}: {})",
            it["reason"].as_str()?,
            it["message"].as_str()?
        ))
    });
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
    let place = node.map(|node| format!(" on {node}")).unwrap_or_default();
    let phase = status["phase"].as_str().unwrap_or("Pending");
    Some(format!(
        "{}{place} is {phase} and not ready{}",
        pod.name_any(),
        why.unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_must_have_all_its_pods() {
        let ready = json!([{ "type": "Ready", "status": "True" }]);
        for (kind, status, expected) in [
            (
                "Deployment",
                json!({ "observedGeneration": 2, "readyReplicas": 2 }),
                None,
            ),
            (
                "Deployment",
                json!({ "observedGeneration": 2 }),
                Some("has 0 of 2 pods ready"),
            ),
            (
                "StatefulSet",
                json!({ "observedGeneration": 1, "readyReplicas": 2 }),
                Some("has not been seen by its controller"),
            ),
            (
                "DaemonSet",
                json!({ "observedGeneration": 2, "desiredNumberScheduled": 3, "numberReady": 3 }),
                None,
            ),
            (
                "DaemonSet",
                json!({ "observedGeneration": 2, "desiredNumberScheduled": 3, "numberReady": 2 }),
                Some("has 2 of 3 pods ready"),
            ),
            (
                "DaemonSet",
                json!({ "observedGeneration": 2 }),
                Some("fits no node"),
            ),
            ("Job", json!({ "succeeded": 1 }), None),
            (
                "Job",
                json!({ "active": 1 }),
                Some("has no pod that runs or has succeeded"),
            ),
            (
                "Pod",
                json!({ "phase": "Running", "conditions": ready }),
                None,
            ),
            ("Pod", json!({ "phase": "Succeeded" }), None),
            ("Pod", json!({ "phase": "Pending" }), Some("is not ready")),
        ] {
            let object = json!({ "spec": { "replicas": 2 }, "status": status });
            assert_eq!(
                lacks(kind, Some(2), &object).as_deref(),
                expected,
                "{kind} {object}"
            );
        }
    }

    #[test]
    fn a_pod_that_is_not_ready_says_why() {
        let trouble = |status: Json| {
            trouble(
                &serde_json::from_value(
                    json!({ "metadata": { "name": "shop-1" }, "status": status }),
                )
                .unwrap(),
            )
        };
        let unscheduled = json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no memory" });
        let expected = "shop-1 is Pending and not ready (Unschedulable: no memory)";
        assert_eq!(
            trouble(json!({ "phase": "Pending", "conditions": [unscheduled] })).as_deref(),
            Some(expected)
        );
        assert_eq!(
            trouble(
                json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] })
            ),
            None
        );
    }
}
