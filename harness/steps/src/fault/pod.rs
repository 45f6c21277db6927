//! `delete-pod` and `kill-pod`: terminate pods gracefully through the API, or with SIGKILL.

use futures::FutureExt;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::text::format_duration;
use quorate_model::{Effect, FaultAction, MachineName, Service, SymptomKind};
use quorate_observers::probe::locate;
use quorate_observers::probe::time::from_api;
use quorate_syntax::{Field, Keywords, boolean, boolean_schema, target, text_schema};
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use super::api::{
    EVICTION_TIMEOUT, MIRROR_OF, POLL_INTERVAL, is_static, names, pods_in_namespace_of,
    uid_precondition,
};
use super::definition::{Confirmation, FaultSpec, Mechanism, Power, WithoutSsh};
use super::error::{FaultError, Result};
use super::key::{Key, ValueSyntax};
use super::parameters::{UNSET, parameters};
use super::tools::FaultTools;
use crate::constructors::{self, Pods};

/// The values of `mode`, mapped to whether the step affects only one pod.
static MODE: Keywords<bool> = Keywords {
    display_name: "`all` or `one`",
    keywords: &[("all", false), ("one", true)],
};

const PODS: Field = Field::required(
    "pods: app=db",
    "Label selector with an optional namespace, such as `app=db` or `app=db in shop`",
    text_schema,
);
const ON: Field = Field::optional(
    "on: worker1",
    "Nodes to act on. Each must run a matching pod. Default: all nodes that run one",
    target::schema,
);

parameters! {
    struct Terminate {
        shared: [PODS, ON],
        /// `one` affects a single pod on a random node, or one pod on each node in `on`. Default:
        /// `all`
        one: bool = optional(
            "mode: one",
            || MODE.schema(),
            |node, problems| MODE.decode(node, problems),
        ),
    }
}

parameters! {
    struct Delete {
        shared: [PODS, ON],
        /// `one` affects a single pod on a random node, or one pod on each node in `on`. Default:
        /// `all`
        one: bool = optional(
            "mode: one",
            || MODE.schema(),
            |node, problems| MODE.decode(node, problems),
        ),
        /// Remove the pods from the API at once, even if their node is off. Default: false
        force: bool = optional("force: true", boolean_schema, boolean),
    }
}

pub(super) static DELETE: Key = Key {
    field: Field::required(
        "delete-pod: app=db",
        "Delete the pods that match a label selector, and wait until they are gone",
        || schema(&DELETE),
    ),
    doc: "\
        Pods are deleted gracefully, as with `kubectl delete`. The step does not wait for \
        their replacements. To delete just one pod, set `mode: one`. For static pods, use \
        `kill-pod` instead.\n\n\
        The step times out after five minutes. The verdict is then `failed` if a pod has \
        outlived its grace period, and `error` otherwise.\n\n\
        Without `on`, the step selects the nodes that run the pods. Later steps can refer to \
        these nodes as `chosen`.",
    display_name: "`delete-pod`",
    fields: Delete::FIELDS,
    value: ValueSyntax::Short("pods", |yaml, problems| {
        yaml.in_pods(yaml.fault(Delete::read(yaml, problems)?), problems)
    }),
    spec: |fault| {
        Some(FaultSpec {
            effects: Vec::from_iter(is_forced(fault).then_some(Effect::PodsForgotten)),
            power: if is_forced(fault) {
                Power::Any
            } else {
                Power::On
            },
            without_ssh: WithoutSsh::Works,
            mechanism: Mechanism::code(|tools, machine, action| {
                delete(tools, machine, action).boxed_local()
            }),
            ..spec(fault)
        })
    },
};

pub(super) static KILL: Key = Key {
    field: Field::required(
        "kill-pod: app=db",
        "Kill the processes of the pods that match a label selector",
        || schema(&KILL),
    ),
    doc: "\
        Quorate sends SIGKILL to every process in the pods' containers, and waits until the \
        processes have exited. The Pod objects remain, and kubelet restarts their containers. \
        As with `delete-pod`, later steps can refer to the selected nodes as `chosen`.",
    display_name: "`kill-pod`",
    fields: Terminate::FIELDS,
    value: ValueSyntax::Short("pods", |yaml, problems| {
        yaml.in_pods(yaml.fault(Terminate::read(yaml, problems)?), problems)
    }),
    spec: |fault| {
        Some(FaultSpec {
            effects: vec![Effect::PodsKilled],
            required_programs: &["ps"],
            mechanism: Mechanism::code(|tools, machine, action| {
                kill(tools, machine, action).boxed_local()
            }),
            ..spec(fault)
        })
    },
};

fn schema(key: &Key) -> Json {
    json!({ "anyOf": [text_schema(), key.schema()] })
}

fn spec(fault: &FaultAction) -> FaultSpec {
    let hits_one_pod = hits_one_pod(fault);
    FaultSpec {
        details: match (hits_one_pod, is_forced(fault)) {
            (true, true) => "(one pod, by force)",
            (true, false) => "(one pod)",
            (false, true) => "(by force)",
            (false, false) => "",
        }
        .to_owned(),
        hits_one_pod,
        target_service: Some(Service::Kubelet),
        ..FaultSpec::default()
    }
}

fn hits_one_pod(fault: &FaultAction) -> bool {
    fault.parameters["one"] == true
}

fn is_forced(fault: &FaultAction) -> bool {
    fault.parameters["force"] == true
}

/// Finds the running pods that the fault targets on one machine. Fails if there are none.
pub(super) async fn find(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    fault: &FaultAction,
) -> Result<Vec<Pod>> {
    let selector = fault
        .pods
        .as_ref()
        .ok_or_else(|| FaultError::Refused("the fault has no pod selector".to_owned()))?;
    let mut located = tools
        .list_pods(async |client| locate::pods(client, tools.fleet.cluster(), selector).await)
        .await?;
    located.retain(|pod| pod.machine == *machine);
    if hits_one_pod(fault) {
        // Prefer a healthy pod to one that an earlier step has already hit.
        located.sort_by_key(|pod| !pod.has_all_containers);
        located.truncate(1);
    }
    let get = async |client: Client| {
        let mut pods = Vec::new();
        for pod in &located {
            let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace);
            pods.extend(api.get_opt(&pod.name).await?);
        }
        Ok(pods)
    };
    let pods = tools.call_api("read the pods", get).await?;
    if pods.is_empty() {
        return Err(FaultError::Refused(format!(
            "{machine} runs no pod that matches `{selector}`"
        )));
    }
    Ok(pods)
}

async fn delete(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    action: &FaultAction,
) -> Result<Confirmation> {
    let pods = find(tools, machine, action).await?;
    if let Some(pod) = pods.iter().find(|pod| is_static(pod)) {
        return Err(FaultError::Refused(format!(
            "{} is a static pod, which keeps running if it is deleted: use `kill-pod` or \
             `restart-service`",
            names([pod])
        )));
    }
    let begun = Timestamp::now();
    for pod in &pods {
        let mut params = DeleteParams::default().preconditions(uid_precondition(pod));
        params.grace_period_seconds = is_forced(action).then_some(0);
        let request = async |client| {
            match pods_in_namespace_of(pod, &client)
                .delete(&pod.name_any(), &params)
                .await
            {
                // The pod is already gone, or has been replaced by one with the same name.
                Err(kube::Error::Api(status)) if [404, 409].contains(&status.code) => Ok(()),
                answer => answer.map(drop),
            }
        };
        tools.call_api("delete a pod", request).await?;
    }
    let limit = tools.fleet.timeout(EVICTION_TIMEOUT);
    let deadline = Instant::now() + limit;
    loop {
        let remaining = tools.remaining(&pods).await?;
        if remaining.is_empty() {
            let proof = format!("deleted {}", names(&pods));
            return Ok(Confirmation { begun, proof });
        }
        if Instant::now() >= deadline {
            let limit = format_duration(limit);
            let reason = format!("still terminating after {limit}: {}", names(&remaining));
            let is_overdue = |pod: &Pod| {
                let due = pod.metadata.deletion_timestamp.as_ref();
                due.is_some_and(|due| from_api(due.0) <= Timestamp::now())
            };
            // The cluster is not to blame for a long grace period.
            return Err(if remaining.iter().any(is_overdue) {
                FaultError::Blocked {
                    begun,
                    symptom: SymptomKind::DrainBlocked,
                    reason,
                }
            } else {
                FaultError::Other(reason)
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn kill(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    action: &FaultAction,
) -> Result<Confirmation> {
    let pods = find(tools, machine, action).await?;
    let uids: Vec<_> = pods.iter().map(uid_on_node).collect();
    let begun = Timestamp::now();
    let script = include_str!("kill-pod.sh");
    let killed = tools.script(machine, KILL.name(), script, &uids);
    let proof = format!("killed {} ({})", names(&pods), killed.await?);
    tools.active.remember_hit(machine, action, pods);
    Ok(Confirmation { begun, proof })
}

/// The pod's UID as kubelet knows it. A static pod's UID differs from that of its mirror pod.
fn uid_on_node(pod: &Pod) -> String {
    let original = pod.annotations().get(MIRROR_OF).cloned();
    original.or_else(|| pod.uid()).unwrap_or_default()
}

impl constructors::Fault {
    /// Deletes the running pods that a label selector matches, and waits until they are gone. Add
    /// ` in NAMESPACE` if pods in several namespaces have these labels.
    ///
    /// YAML: `delete-pod: app=db`
    pub fn delete_pod(selector: impl Into<String>) -> Self {
        Self(json!({ "delete-pod": selector.into() }))
    }

    /// Like [`delete_pod`](Self::delete_pod), but only on these nodes.
    ///
    /// YAML: `delete-pod: { pods: app=db, on: worker1 }`
    pub fn delete_pod_on(selector: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        DELETE.step(Pods::with(selector).on(on), Delete::write(UNSET, UNSET))
    }

    /// Like [`delete_pod`](Self::delete_pod), but deletes only one pod, on a random node.
    ///
    /// YAML: `delete-pod: { pods: app=db, mode: one }`
    pub fn delete_one_pod(selector: impl Into<String>) -> Self {
        DELETE.step(Pods::with(selector), Delete::write("one", UNSET))
    }

    /// Like [`delete_pod_on`](Self::delete_pod_on), but does not wait for the node, which may be off.
    ///
    /// YAML: `delete-pod: { pods: app=db, on: worker1, force: true }`
    pub fn force_delete_pod(
        selector: impl Into<String>,
        on: impl Into<constructors::Target>,
    ) -> Self {
        DELETE.step(Pods::with(selector).on(on), Delete::write(UNSET, true))
    }

    /// Sends SIGKILL to all processes in the containers of the pods that a label selector matches.
    /// The pods stay, and kubelet starts their containers again.
    ///
    /// YAML: `kill-pod: app=db in shop`
    pub fn kill_pod(selector: impl Into<String>) -> Self {
        Self(json!({ "kill-pod": selector.into() }))
    }

    /// Like [`kill_pod`](Self::kill_pod), but kills only one pod, on a random node.
    ///
    /// YAML: `kill-pod: { pods: app=db, mode: one }`
    pub fn kill_one_pod(selector: impl Into<String>) -> Self {
        KILL.step(Pods::with(selector), Terminate::write("one"))
    }

    /// Like [`kill_pod`](Self::kill_pod), but only on these nodes.
    ///
    /// YAML: `kill-pod: { pods: app=db, on: worker1 }`
    pub fn kill_pod_on(selector: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        KILL.step(Pods::with(selector).on(on), Terminate::write(UNSET))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Fault::delete_pod("app=db"),
    Fault::delete_pod_on("app=db", "worker1"),
    Fault::delete_one_pod("app=db"),
    Fault::force_delete_pod("app=db", "worker1"),
    Fault::kill_pod("app=db in shop"),
    Fault::kill_one_pod("app=db"),
    Fault::kill_pod_on("app=db", "worker1"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uid_on_node_resolves_mirror_pods() {
        for (annotations, uid) in [(json!({}), "api"), (json!({ MIRROR_OF: "node" }), "node")] {
            let pod = json!({ "metadata": { "uid": "api", "annotations": annotations } });
            assert_eq!(uid_on_node(&serde_json::from_value(pod).unwrap()), uid);
        }
    }
}
