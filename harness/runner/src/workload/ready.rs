//! Says what a part of a workload lacks, and why.

use std::fmt::Write;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{ListParams, LogParams};
use kube::{Api, Client, ResourceExt};
use quorate_model::{Mismatch, Object, Subject, Symptom, WorkloadSource};
use serde_json::Value as Json;

use super::objects;
use crate::render::RenderedPart;
use crate::testbed::Testbed;

/// How many pods a message names.
const MAX_PODS: usize = 3;
/// How many lines of a container's log it shows.
const LAST_LINES: i64 = 5;

/// The pods that must be ready.
#[derive(Debug, Clone, Copy)]
pub(super) enum Pods {
    /// Those that the objects of a part ask for.
    OfObjects,
    /// All pods in the cluster, since an operator or a command may have started them.
    All,
    /// On a cluster that somebody else built: all in the namespaces of the part that were created
    /// after this time.
    New(Timestamp),
}

impl Pods {
    pub(super) fn of(testbed: &Testbed, rendered: &RenderedPart) -> Self {
        if !rendered.has_unknown_pods() {
            Self::OfObjects
        } else if testbed.scenario.cluster.disposable {
            Self::All
        } else {
            Self::New(testbed.directory.started().unwrap_or_default())
        }
    }

    /// Whether a pod is one of these, besides those that objects ask for.
    pub(super) fn include(self, pod: &Pod, rendered: &RenderedPart) -> bool {
        match self {
            Self::OfObjects => false,
            // The control plane and the DNS have checks of their own, and the DNS cannot start
            // before the network plugin is complete.
            Self::All => {
                !pod.annotations()
                    .contains_key("kubernetes.io/config.mirror")
                    && pod
                        .labels()
                        .get("k8s-app")
                        .is_none_or(|app| app != "kube-dns")
            }
            Self::New(since) => {
                let mut objects = rendered.manifest.objects.iter();
                pod.creation_timestamp().is_some_and(|time| time.0 >= since)
                    && objects.any(|it| {
                        (it.has_pods() || it.is_custom())
                            && pod.namespace().as_ref() == Some(&it.namespace)
                    })
            }
        }
    }
}

/// Why a part is not ready.
#[derive(Debug)]
pub(super) struct NotReadyReason {
    pub(super) mismatch: Mismatch,
    /// Whether waiting cannot help.
    pub(super) is_final: bool,
}

/// An object with pods, as the subject of a failure.
pub(super) fn subject(object: &Object) -> Subject {
    Subject::workload(&object.kind, &object.qualified_name())
}

/// What a part lacks, if anything. With `may_be_gone`, the caller looks for missing objects itself.
pub(super) async fn lack(
    client: &Client,
    rendered: &RenderedPart,
    pods: Pods,
    may_be_gone: bool,
) -> kube::Result<Option<NotReadyReason>> {
    // With a cluster to look at, Helm may install other objects than it has rendered.
    let is_chart = matches!(rendered.part.source, WorkloadSource::Chart(_));
    let objects = rendered.manifest.objects.iter();
    for object in objects.filter(|it| it.has_pods() || it.is_custom()) {
        let found = objects::get(client, object).await?;
        let lacking = match &found {
            Some(found) if object.is_custom() => unmet_condition(&found.data),
            Some(found) => lacks(&object.kind, found.metadata.generation, &found.data),
            // Jobs can delete themselves.
            None if object.kind == "Job" && !may_be_gone => failure_of_job(client, object).await?,
            None if may_be_gone || is_chart => None,
            None => Some("does not exist".to_owned()),
        };
        let Some(lacking) = lacking else { continue };
        let troubled = unhealthy_pods(client, |pod| belongs_to(pod, object)).await?;
        let troubles: String = troubled.iter().map(|(_, why)| format!("; {why}")).collect();
        let has_failed = found.is_none_or(|it| has_condition(&it.data["status"], "Failed"));
        return Ok(Some(NotReadyReason {
            mismatch: Mismatch::new(format!("{object} {lacking}{troubles}")).with(subject(object)),
            is_final: object.kind == "Job" && has_failed,
        }));
    }
    if matches!(pods, Pods::OfObjects) {
        return Ok(None);
    }
    let is_meant = |pod: &Pod| pods.include(pod, rendered) && !has_ended(pod);
    let troubled = unhealthy_pods(client, is_meant).await?;
    Ok(troubled
        .into_iter()
        .next()
        .map(|(pod, why)| NotReadyReason {
            mismatch: Mismatch::new(format!("the pod {why}")).with(subject(&objects::of_pod(&pod))),
            is_final: false,
        }))
}

/// The warnings and the last words of the pods of a part that are not ready, each on a new line.
/// The symptom lists those pods.
pub(super) async fn details(
    client: &Client,
    rendered: &RenderedPart,
    pods: Pods,
) -> (String, Symptom) {
    let manifest = &rendered.manifest;
    let is_meant = |pod: &Pod| {
        let mut objects = manifest.objects.iter().chain(&manifest.companions);
        pods.include(pod, rendered) || objects.any(|it| it.has_pods() && belongs_to(pod, it))
    };
    let mut details = String::new();
    let mut symptom = Symptom::default();
    for (pod, _) in unhealthy_pods(client, is_meant).await.unwrap_or_default() {
        symptom = symptom.with(Subject::Pod(objects::of_pod(&pod).qualified_name()));
        let name = pod.name_any();
        for warning in warnings(client, &pod).await.unwrap_or_default() {
            let _ = write!(details, "\n  event of {name}: {warning}");
        }
        if let Some(log) = last_log_lines(client, &pod).await {
            let _ = write!(details, "\n  last words of {name}:");
            details.extend(log.lines().map(|line| format!("\n    {line:.300}")));
        }
    }
    (details, symptom)
}

/// The first of these pods that are not ready, each with the reason.
async fn unhealthy_pods(
    client: &Client,
    is_meant: impl Fn(&Pod) -> bool,
) -> kube::Result<Vec<(Pod, String)>> {
    let unfinished = ListParams::default().fields("status.phase!=Succeeded");
    let pods = Api::<Pod>::all(client.clone()).list(&unfinished).await?;
    let meant = pods.into_iter().filter(is_meant);
    let troubled = meant.filter_map(|pod| trouble(&pod).map(|why| (pod, why)));
    Ok(troubled.take(MAX_PODS).collect())
}

fn belongs_to(pod: &Pod, object: &Object) -> bool {
    pod.namespace().as_ref() == Some(&object.namespace) && pod.name_any().starts_with(&object.name)
}

/// Whether a pod will never run again. Its controller starts another one.
fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    phase == Some("Failed") || pod.metadata.deletion_timestamp.is_some()
}

/// Whether a pod should keep running, on a node that was chosen for it. Static pods and those of
/// DaemonSets come and go with their nodes.
pub(super) fn is_permanent(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    let kind = objects::controller(pod).map(|it| it.kind);
    !has_ended(pod)
        && phase != Some("Succeeded")
        && !matches!(kind.as_deref(), Some("Node" | "DaemonSet" | "Job"))
}

async fn warnings(client: &Client, pod: &Pod) -> kube::Result<Vec<String>> {
    let events: Api<Event> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let fields = format!("type=Warning,involvedObject.name={}", pod.name_any());
    let events = events.list(&ListParams::default().fields(&fields)).await?;
    let latest = events.items.into_iter().rev().take(MAX_PODS).rev();
    Ok(latest.filter_map(|event| event.message).collect())
}

/// Why a Job that no longer exists has failed, if it has.
async fn failure_of_job(client: &Client, job: &Object) -> kube::Result<Option<String>> {
    let events: Api<Event> = Api::namespaced(client.clone(), &job.namespace);
    let fields = format!("involvedObject.kind=Job,involvedObject.name={}", job.name);
    let events = events.list(&ListParams::default().fields(&fields)).await?;
    Ok(failure_in(events.items))
}

/// The failure that the events of a Job end with. An earlier Job may have had the same name.
fn failure_in(events: Vec<Event>) -> Option<String> {
    let last = events
        .into_iter()
        .max_by_key(|it| (it.creation_timestamp(), it.name_any()));
    let failure = last.filter(|it| it.type_.as_deref() == Some("Warning"));
    failure.map(|it| format!("has failed ({})", it.message.unwrap_or_default()))
}

/// The end of the log of the first container that is not ready.
async fn last_log_lines(client: &Client, pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let init = status.init_container_statuses.iter().flatten();
    let mut containers = init.chain(status.container_statuses.iter().flatten());
    let parameters = LogParams {
        container: Some(containers.find(|it| !it.ready)?.name.clone()),
        tail_lines: Some(LAST_LINES),
        ..LogParams::default()
    };
    let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace()?);
    let log = pods.logs(&pod.name_any(), &parameters).await.ok()?;
    (!log.trim().is_empty()).then_some(log)
}

/// Why an object of an operator is not ready, if it says so.
fn unmet_condition(object: &Json) -> Option<String> {
    let mut conditions = object["status"]["conditions"].as_array()?.iter();
    let ready = conditions.find(|it| it["type"] == "Ready" && it["status"] != "True")?;
    let why = ready["message"].as_str().or(ready["reason"].as_str());
    Some(format!(
        "is not ready ({})",
        why.unwrap_or("no reason given")
    ))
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
            return match (
                has_condition(status, "Complete"),
                has_condition(status, "Failed"),
            ) {
                (true, _) => None,
                (_, true) => Some("has failed".to_owned()),
                _ => Some("has not completed".to_owned()),
            };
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
    if ready < wanted {
        return Some(format!("has {ready} of {wanted} pods ready"));
    }
    has_old_pods(kind, object).then(|| "still has pods of its previous version".to_owned())
}

/// Whether a rollout is under way. Until it ends, the old pods count as ready.
fn has_old_pods(kind: &str, object: &Json) -> bool {
    let count = |key: &str| object["status"][key].as_i64().unwrap_or_default();
    let strategy = &object["spec"]["updateStrategy"];
    let partition = strategy["rollingUpdate"]["partition"].as_i64();
    let keeps_old_pods = strategy["type"] == "OnDelete" || partition.is_some_and(|it| it > 0);
    match kind {
        _ if keeps_old_pods => false,
        "Deployment" | "StatefulSet" => count("updatedReplicas") < count("replicas"),
        "DaemonSet" => count("updatedNumberScheduled") < count("desiredNumberScheduled"),
        _ => false,
    }
}

fn is_ready(status: &Json) -> bool {
    has_condition(status, "Ready")
}

fn has_condition(status: &Json, condition: &str) -> bool {
    status["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|it| it["type"] == condition && it["status"] == "True")
}

/// Why a pod is not ready, unless it is.
pub(super) fn trouble(pod: &Pod) -> Option<String> {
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
    let why = why.unwrap_or_default();
    let name = pod.name_any();
    if why.contains("volume node affinity") || why.contains("PersistentVolume's node affinity") {
        return Some(format!(
            "{name} cannot move, because its volume is on a node that is not available{why}"
        ));
    }
    Some(format!("{name}{place} is {phase} and not ready{why}"))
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
                "Deployment",
                json!({ "observedGeneration": 2, "replicas": 3, "updatedReplicas": 1, "readyReplicas": 2 }),
                Some("still has pods of its previous version"),
            ),
            (
                "StatefulSet",
                json!({ "observedGeneration": 1, "readyReplicas": 2 }),
                Some("has not been seen by its controller"),
            ),
            (
                "DaemonSet",
                json!({ "observedGeneration": 2, "desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 3 }),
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
            (
                "Job",
                json!({ "conditions": [{ "type": "Complete", "status": "True" }] }),
                None,
            ),
            (
                "Job",
                json!({ "conditions": [{ "type": "Failed", "status": "True" }] }),
                Some("has failed"),
            ),
            (
                "Job",
                json!({ "active": 1, "ready": 1 }),
                Some("has not completed"),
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
    fn an_object_of_an_operator_is_ready_unless_it_says_otherwise() {
        let with = |status| json!({ "status": { "conditions": [{ "type": "Ready", "status": status, "reason": "Starting" }] } });
        assert_eq!(unmet_condition(&json!({})), None);
        assert_eq!(unmet_condition(&with("True")), None);
        for status in ["False", "Unknown"] {
            assert_eq!(
                unmet_condition(&with(status)).as_deref(),
                Some("is not ready (Starting)")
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

    #[test]
    fn a_job_that_has_deleted_itself_has_failed_if_its_last_event_is_a_warning() {
        let failure = |types: &[&str]| {
            let event = |(second, kind): (usize, &&str)| {
                let metadata =
                    json!({ "creationTimestamp": format!("2026-01-01T00:00:0{second}Z") });
                let event = json!({ "metadata": metadata, "involvedObject": {}, "type": kind, "message": "why" });
                serde_json::from_value(event).unwrap()
            };
            failure_in(types.iter().enumerate().rev().map(event).collect())
        };
        assert_eq!(failure(&["Normal", "Warning"]).unwrap(), "has failed (why)");
        assert_eq!(failure(&["Warning", "Normal"]), None);
        assert_eq!(failure(&[]), None);
    }
}
