//! `drain`: cordons a node and evicts its pods, as `kubectl drain` does.

use std::time::Duration;

use futures::FutureExt;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use quorate_model::text::format_duration;
use quorate_model::{FaultAction, MachineName, Service, SymptomKind};
use quorate_observers::probe;
use quorate_syntax::{Field, Problems, boolean, boolean_schema, duration, target};
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use super::api::{
    EVICTION_TIMEOUT, PAUSE, has_ended, is_static, names, only, pods_in_namespace_of,
};
use super::definition::{Confirmation, FaultSpec};
use super::error::{FaultError, Result};
use super::key::{FaultYaml, Key, Shape};
use super::tools::FaultTools;
use crate::constructors;

/// The annotation of a node that Quorate has cordoned. It outlives a run that is killed.
const CORDONED: &str = "quorate/cordoned";
/// How long a refusal must last by default. A budget also delays many drains that succeed.
const REFUSAL_TIME: Duration = Duration::from_secs(30);

pub(super) static KEY: Key = Key {
    field: Field::required(
        "drain: master2",
        "Cordon a node and evict its pods. Fails if they do not leave",
        || json!({ "anyOf": [target::schema(), KEY.schema()] }),
    ),
    doc: "\
        Evictions respect PodDisruptionBudgets. If a budget, a webhook or a pod that does not \
        stop prevents the drain, the run fails and names the pod.\n\n\
        With `expect-refusal`, the step passes only if a PodDisruptionBudget still refuses an \
        eviction from each node when `within` has passed. Other pods are evicted as usual, and the \
        node stays cordoned until `restore`.\n\n\
        As with `kubectl drain --ignore-daemonsets --delete-emptydir-data`, static pods and the \
        pods of DaemonSets remain. Quorate refuses to drain a node that has a pod without a \
        controller, because that pod would be lost.\n\n\
        `restore` uncordons the node, unless it was already cordoned before the drain. You can \
        `reboot` the node in between.",
    what: "`drain`",
    fields: &[
        Field::required("on: worker1", "Nodes to drain", target::schema),
        Field::optional(
            "within: 2m",
            "Time until the pods must be gone, at most 5m. Default: 5m, or 30s with `expect-refusal`",
            duration::schema,
        ),
        Field::optional(
            "expect-refusal: true",
            "Fail unless a PodDisruptionBudget prevents the drain. Default: false",
            boolean_schema,
        ),
    ],
    value: Shape::Short("on", decode),
    spec,
};

fn decode(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let within = given.fields.read("within", problems, duration::decode);
    let expects_refusal = given
        .fields
        .read("expect-refusal", problems, boolean)
        .unwrap_or_default();
    let default = if expects_refusal {
        REFUSAL_TIME
    } else {
        EVICTION_TIMEOUT
    };
    let within = within.unwrap_or(default);
    let problem = "a drain may take at most 5m";
    let fix = "write `within: 5m` or less";
    given.check("within", within <= EVICTION_TIMEOUT, problem, fix, problems)?;
    Some(given.fault(json!({ "within": within, "expect-refusal": expects_refusal })))
}

fn spec(fault: &FaultAction) -> Option<FaultSpec> {
    let details = if fault.parameter("expect-refusal")? {
        "(must be refused)"
    } else {
        ""
    };
    Some(FaultSpec {
        details: details.to_owned(),
        time_limit: Some(fault.parameter("within")?),
        acts_on: Some(Service::Kubelet),
        outlasts_boot: true,
        inject: Some(|tools, machine, verb| drain(tools, machine, verb).boxed_local()),
        restore: Some(|tools, machine, _| uncordon(tools, machine).boxed_local()),
        ..FaultSpec::from_outside("cordons the node, and evicts its pods")
    })
}

async fn drain(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Confirmation> {
    let within = verb.parameter("within").unwrap_or(EVICTION_TIMEOUT);
    let within = tools.fleet.timeout(within);
    let node = drainable(tools, machine).await;
    let node = node.map_err(FaultError::refused)?;
    let begun = Timestamp::now();
    let deadline = Instant::now() + within;
    if !is_cordoned(&node) {
        patch(tools, &node, json!("true"), json!(true)).await?;
    }
    let pods = pods_to_evict(tools, &node).await?;
    let mut remaining = pods.clone();
    let obstacles = loop {
        remaining = tools.remaining(&remaining).await?;
        let mut obstacles = Vec::new();
        for pod in &remaining {
            obstacles.push(evict(tools, pod).await?);
        }
        if obstacles.is_empty() || Instant::now() >= deadline {
            break obstacles;
        }
        tokio::time::sleep(PAUSE).await;
    };
    let outcome = if pods.is_empty() {
        format!("{machine} was cordoned; there was no pod to evict")
    } else if obstacles.is_empty() {
        format!("{machine} was cordoned; evicted {}", names(&pods))
    } else {
        let reasons = Vec::from_iter(obstacles.iter().map(|obstacle| obstacle.reason.as_str()));
        let within = format_duration(within);
        format!(
            "{machine} was not drained within {within}: {}",
            reasons.join("; ")
        )
    };
    let expects_refusal = verb.parameter("expect-refusal").unwrap_or_default();
    match symptom(&obstacles, expects_refusal) {
        None => Ok(Confirmation {
            begun,
            proof: outcome,
        }),
        Some(symptom) => Err(FaultError::Blocked {
            begun,
            symptom,
            reason: if expects_refusal {
                format!("no PodDisruptionBudget refused the drain: {outcome}")
            } else {
                outcome
            },
        }),
    }
}

/// The reason why a pod is still on its node.
struct Obstacle {
    reason: String,
    /// Whether a PodDisruptionBudget refused the latest eviction of the pod.
    is_budget: bool,
}

/// The symptom of a drain that ended with these obstacles, or `None` if the step passes.
fn symptom(obstacles: &[Obstacle], expects_refusal: bool) -> Option<SymptomKind> {
    let is_refused = obstacles.iter().any(|obstacle| obstacle.is_budget);
    match (expects_refusal, is_refused) {
        (true, true) => None,
        (true, false) => Some(SymptomKind::ConditionUnmet),
        (false, true) => Some(SymptomKind::EvictionRefused),
        (false, false) => (!obstacles.is_empty()).then_some(SymptomKind::DrainBlocked),
    }
}

/// The node of a machine, unless a drain would destroy a pod for good.
async fn drainable(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Node> {
    let node = find(tools, machine).await?;
    let node = node.ok_or_else(|| FaultError::Other(format!("{machine} is not a node")))?;
    let mut pods = pods_to_evict(tools, &node).await?;
    pods.retain(|pod| controller(pod).is_none());
    if pods.is_empty() {
        return Ok(node);
    }
    Err(FaultError::Other(format!(
        "nothing would replace {} on {machine}, so `kubectl drain` refuses too: give it a controller, or use `delete-pod` first",
        names(&pods)
    )))
}

async fn find(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Option<Node>> {
    let list = async |client| Api::<Node>::all(client).list(&ListParams::default()).await;
    let mut nodes = tools.ask("list the nodes", list).await?.into_iter();
    Ok(nodes.find(|node| probe::machine(&node.name_any()) == machine.as_str()))
}

fn is_cordoned(node: &Node) -> bool {
    let spec = node.spec.as_ref();
    spec.and_then(|spec| spec.unschedulable) == Some(true)
}

/// Sets the annotation and `unschedulable` in one request.
async fn patch(tools: &FaultTools<'_>, node: &Node, mark: Json, cordoned: Json) -> Result<Node> {
    let patch = Patch::Merge(json!({
        "metadata": { "annotations": { CORDONED: mark } },
        "spec": { "unschedulable": cordoned },
    }));
    let name = node.name_any();
    let request = async |client| {
        let nodes: Api<Node> = Api::all(client);
        nodes.patch(&name, &PatchParams::default(), &patch).await
    };
    tools.ask("change the node", request).await
}

async fn pods_to_evict(tools: &FaultTools<'_>, node: &Node) -> Result<Vec<Pod>> {
    let on_node = ListParams::default().fields(&format!("spec.nodeName={}", node.name_any()));
    let list = async |client| Api::<Pod>::all(client).list(&on_node).await;
    let pods = tools.ask("list the pods", list).await?;
    Ok(pods.into_iter().filter(is_evictable).collect())
}

/// Whether a drain evicts a pod. Quorate's own pods stay, because they observe the node.
fn is_evictable(pod: &Pod) -> bool {
    !has_ended(pod)
        && !is_static(pod)
        && controller(pod) != Some("DaemonSet")
        && pod.namespace().as_deref() != Some(probe::NAMESPACE)
}

/// The kind of the object that would replace a pod.
fn controller(pod: &Pod) -> Option<&str> {
    let mut owners = pod.owner_references().iter();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(&owner.kind)
}

/// Evicts a pod unless it is on its way out. Returns why it may still be there.
async fn evict(tools: &FaultTools<'_>, pod: &Pod) -> Result<Obstacle> {
    let terminating = || Obstacle {
        reason: format!("{} is still terminating", names([pod])),
        is_budget: false,
    };
    if pod.metadata.deletion_timestamp.is_some() {
        return Ok(terminating());
    }
    let name = pod.name_any();
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "name": name },
        "deleteOptions": { "preconditions": only(pod) },
    });
    let request = async |client: Client| {
        let pods = pods_in_namespace_of(pod, &client);
        let params = PostParams::default();
        let answer = pods.create_subresource::<_, Json>("eviction", &name, &params, &eviction);
        match answer.await {
            Ok(_) => Ok(terminating()),
            // A budget or a webhook says no. Missing rights are not the cluster's fault.
            Err(kube::Error::Api(status))
                if status.code != 401 && !status.message.contains("forbidden: User") =>
            {
                let causes = status.details.iter().flat_map(|details| &details.causes);
                let is_budget = causes
                    .clone()
                    .any(|cause| cause.reason == "DisruptionBudget");
                let causes: String = causes.map(|cause| format!(" {}", cause.message)).collect();
                let reason = format!(
                    "{} cannot be evicted: {}{causes}",
                    names([pod]),
                    status.message
                );
                Ok(Obstacle { reason, is_budget })
            }
            Err(error) => Err(error),
        }
    };
    tools.ask("evict a pod", request).await
}

async fn uncordon(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Confirmation> {
    let begun = Timestamp::now();
    let gone = |reason| FaultError::Gone(format!("the fault did not last: {reason}"));
    let node = find(tools, machine).await?;
    let node = node.ok_or_else(|| gone("the node was deleted"))?;
    let is_ours = node.annotations().contains_key(CORDONED);
    if is_ours && is_cordoned(&patch(tools, &node, Json::Null, Json::Null).await?) {
        return Err(FaultError::Other(format!("{machine} is still cordoned")));
    }
    let proof = match (is_cordoned(&node), is_ours) {
        (false, _) => return Err(gone("the node was not cordoned")),
        (true, true) => "uncordoned",
        (true, false) => "it stays cordoned, as it was before",
    };
    let proof = proof.to_owned();
    Ok(Confirmation { begun, proof })
}

impl constructors::Fault {
    /// Cordons nodes and evicts their pods. It fails if the pods are not gone after five minutes,
    /// for example because of a PodDisruptionBudget. [`restore`](Self::restore) uncordons them.
    ///
    /// YAML: `drain: worker1`
    pub fn drain(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "drain": on.into() }))
    }

    /// Like [`drain`](Self::drain), with a shorter time limit.
    ///
    /// YAML: `drain: { on: worker1, within: 2m }`
    pub fn drain_within(on: impl Into<constructors::Target>, limit: Duration) -> Self {
        Self(json!({ "drain": { "on": on.into(), "within": format_duration(limit) } }))
    }

    /// Tries to drain nodes for the given time, and fails unless a PodDisruptionBudget still refuses
    /// an eviction from each node by then. [`restore`](Self::restore) uncordons them.
    ///
    /// YAML: `drain: { on: worker1, within: 30s, expect-refusal: true }`
    pub fn drain_refused(on: impl Into<constructors::Target>, time: Duration) -> Self {
        let drain = Self::drain_within(on, time);
        Self(constructors::with_parameter(
            drain.0,
            "expect-refusal",
            true,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn a_drain_leaves_the_pods_that_belong_to_the_node() {
        let owned_by = |kind| {
            let owner = json!({ "apiVersion": "", "kind": kind, "name": "", "uid": "", "controller": true });
            json!({ "ownerReferences": [owner] })
        };
        let mirror = json!({ "annotations": { "kubernetes.io/config.mirror": "1" } });
        for (metadata, phase, leaves) in [
            (owned_by("ReplicaSet"), "Running", true),
            (owned_by("StatefulSet"), "Pending", true),
            (owned_by("Job"), "Succeeded", false),
            (owned_by("DaemonSet"), "Running", false),
            (mirror, "Running", false),
            (json!({ "namespace": probe::NAMESPACE }), "Running", false),
        ] {
            let pod = json!({ "metadata": metadata, "status": { "phase": phase } });
            let read: Pod = serde_json::from_value(pod.clone()).unwrap();
            assert_eq!(is_evictable(&read), leaves, "{pod}");
        }
    }

    #[test]
    fn expected_refusal_must_come_from_a_budget() {
        for (is_budget, expects_refusal, expected) in [
            (None, false, None),
            (Some(false), false, Some(SymptomKind::DrainBlocked)),
            (Some(true), false, Some(SymptomKind::EvictionRefused)),
            (Some(true), true, None),
            (Some(false), true, Some(SymptomKind::ConditionUnmet)),
            (None, true, Some(SymptomKind::ConditionUnmet)),
        ] {
            let obstacle = is_budget.map(|is_budget| Obstacle {
                reason: String::new(),
                is_budget,
            });
            assert_eq!(symptom(obstacle.as_slice(), expects_refusal), expected);
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::drain("worker1"),
            Fault::drain_within("worker1", Duration::from_secs(120)),
            Fault::drain_refused("worker1", Duration::from_secs(30)),
        ];
        assert_documented(include_str!("drain.rs"), &values);
    }
}
