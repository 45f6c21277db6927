//! Watches nodes, Leases, pods and their controllers through the load balancer, and records their
//! changes as events.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerStatus, Node, Pod};
use kube::{Api, Client, Resource, ResourceExt};
use quorate_model::event::names::{
    COMPONENT_LEASES, DAEMON_SETS, DEPLOYMENTS, IGNORE_REPLICAS, LEASES, NODES, OTHER_LEASES, PODS,
    REPLICA_SETS, STATEFUL_SETS,
};
use quorate_model::event::{EventKind, Ready, RestartPolicy};
use quorate_model::{
    DEFAULT_NAMESPACE, MachineName, NodeMapping, NodeName, Owner, OwnerKind, Service, event,
};
use quorate_remote::access::{Access, AccessError};
use serde::Serialize;
use tokio::task::JoinSet;

pub use super::informer::key;
use super::informer::{Informer, Watchable};
use super::time::from_api;
use super::{ObserverContext, ObserverTargets};

/// The components whose Leases are covered by the `kube-system` watch.
const COMPONENTS: [Service; 2] = [Service::KubeScheduler, Service::KubeControllerManager];

/// Starts a watch for each kind of object. `exits` finds further events in pods.
pub(super) async fn start(
    tasks: &mut JoinSet<()>,
    access: &Access,
    masters: &[Ipv4Addr],
    targets: &ObserverTargets<'_>,
    mut exits: impl FnMut(&Pod, bool, &NodeMapping) -> Vec<EventKind> + Send + 'static,
    context: &ObserverContext,
) -> Result<(), AccessError> {
    let mut watches = Watches {
        tasks,
        access,
        masters,
        context,
    };
    let node_leases = |client| Api::namespaced(client, "kube-node-lease");
    let system_leases = |client| Api::namespaced(client, "kube-system");
    let deployments = Api::<Deployment>::all;
    let stateful_sets = Api::<StatefulSet>::all;
    let needs_exits = targets.exits;
    let pod_and_exits = move |object: &Pod, deleted, nodes: &NodeMapping| {
        let mut events = Vec::from_iter(pod(object, deleted, nodes));
        if needs_exits {
            events.extend(exits(object, deleted, nodes));
        }
        events
    };
    let mut with_volumes = BTreeSet::new();
    let node_and_volumes = move |object: &Node, deleted, nodes: &NodeMapping| {
        let volumes = attachments(object, deleted, nodes, &mut with_volumes);
        node(object, deleted, nodes).into_iter().chain(volumes)
    };
    watches.add(NODES, Api::all, node_and_volumes).await?;
    watches.add(LEASES, node_leases, lease).await?;
    watches
        .add(COMPONENT_LEASES, system_leases, component_lease)
        .await?;
    watches.add(PODS, Api::all, pod_and_exits).await?;
    watches.add(DAEMON_SETS, Api::all, daemon_set).await?;
    watches.add(DEPLOYMENTS, deployments, scale).await?;
    watches.add(STATEFUL_SETS, stateful_sets, scale).await?;
    watches.add(REPLICA_SETS, Api::all, replica_set).await?;
    if targets.leases {
        watches.add(OTHER_LEASES, Api::all, other_lease).await?;
    }
    Ok(())
}

struct Watches<'a> {
    tasks: &'a mut JoinSet<()>,
    access: &'a Access,
    masters: &'a [Ipv4Addr],
    context: &'a ObserverContext,
}

impl Watches<'_> {
    /// Starts the watch named `of`. The second argument of `to_events` is true for a deleted object.
    async fn add<K: Watchable, E: IntoIterator<Item = EventKind>>(
        &mut self,
        of: &'static str,
        api: fn(Client) -> Api<K>,
        mut to_events: impl FnMut(&K, bool, &NodeMapping) -> E + Send + 'static,
    ) -> Result<(), AccessError> {
        let mut detours = Vec::new();
        // The diagnosis needs these even while the load balancer is down.
        if [NODES, PODS].contains(&of) {
            for master in self.masters {
                detours.push(api(self.access.directly(*master).await?));
            }
        }
        let api = api(self.access.through_balancer().await?);
        let to_events = Box::new(move |object: &K, deleted, nodes: &NodeMapping| {
            Vec::from_iter(to_events(object, deleted, nodes))
        });
        let informer = Informer::new(of, api, to_events, self.context.clone());
        self.tasks.spawn(informer.run(detours));
        Ok(())
    }
}

fn node(node: &Node, deleted: bool, nodes: &NodeMapping) -> Option<EventKind> {
    let conditions = node
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_ref());
    let condition =
        conditions.and_then(|all| all.iter().find(|condition| condition.type_ == "Ready"));
    let (ready, reason) = match condition {
        _ if deleted => (Ready::Absent, String::new()),
        Some(condition) => {
            let ready = match condition.status.as_str() {
                "True" => Ready::True,
                "False" => Ready::False,
                _ => Ready::Unknown,
            };
            // kubelet uses one reason for all problems, so inspect the message. With several
            // problems, the message is a list and does not match.
            let message = condition.message.as_deref().unwrap_or_default();
            if message.starts_with("container runtime network not ready") {
                (ready, "NetworkPluginNotReady".to_owned())
            } else {
                (ready, condition.reason.clone().unwrap_or_default())
            }
        }
        None => (Ready::Unknown, "the node has no Ready condition".to_owned()),
    };
    let roles = node
        .labels()
        .keys()
        .filter_map(|label| label.strip_prefix("node-role.kubernetes.io/"))
        .map(str::to_owned)
        .collect();
    Some(EventKind::Node {
        node: nodes.machine_of(NodeName(&node.name_any())),
        ready,
        reason,
        roles,
    })
}

/// Skips a node that has never had a volume. The others are in `with_volumes`.
fn attachments(
    node: &Node,
    deleted: bool,
    nodes: &NodeMapping,
    with_volumes: &mut BTreeSet<MachineName>,
) -> Option<EventKind> {
    let status = node.status.iter().filter(|_| !deleted);
    let attached = status.flat_map(|status| &status.volumes_attached).flatten();
    let volumes: BTreeSet<String> = attached.map(|volume| volume.name.clone()).collect();
    let node = nodes.machine_of(NodeName(&node.name_any()));
    if !volumes.is_empty() {
        with_volumes.insert(node.clone());
    }
    with_volumes
        .contains(&node)
        .then_some(EventKind::Attachments { node, volumes })
}

fn lease(lease: &Lease, deleted: bool, nodes: &NodeMapping) -> Option<EventKind> {
    let renewed = from_api(lease.spec.as_ref()?.renew_time.as_ref()?.0);
    (!deleted).then(|| EventKind::NodeLease {
        node: nodes.machine_of(NodeName(&lease.name_any())),
        renewed,
    })
}

/// Converts a leader election Lease. The holder identity has the form `HOSTNAME_RANDOMID`.
/// Source: cmd/kube-scheduler/app/server.go and
/// cmd/kube-controller-manager/app/controllermanager.go of Kubernetes.
fn component_lease(lease: &Lease, deleted: bool, nodes: &NodeMapping) -> Option<EventKind> {
    // API server identity Leases are not used for leader election.
    let spec = lease.spec.as_ref().filter(|_| {
        !lease
            .labels()
            .contains_key("apiserver.kubernetes.io/identity")
    })?;
    let holder = spec
        .holder_identity
        .clone()
        .filter(|holder| !deleted && !holder.is_empty());
    let host = holder
        .as_deref()
        .and_then(|holder| holder.rsplit_once('_'))
        .map(|(host, _)| host);
    Some(EventKind::ComponentLease {
        component: lease.name_any(),
        machine: host.map(|name| nodes.machine_of(NodeName(name))),
        holder: holder.unwrap_or_default(),
        transitions: spec.lease_transitions.unwrap_or_default(),
        acquired: spec.acquire_time.as_ref().map(|time| from_api(time.0)),
    })
}

fn other_lease(lease: &Lease, deleted: bool, _: &NodeMapping) -> Option<EventKind> {
    let name = key(lease);
    let is_component = COMPONENTS
        .iter()
        .any(|component| name == format!("kube-system/{component}"));
    let is_heartbeat = name.starts_with("kube-node-lease/")
        || lease
            .labels()
            .contains_key("apiserver.kubernetes.io/identity");
    let holder = lease.spec.as_ref()?.holder_identity.as_deref();
    let holder = holder.filter(|holder| !deleted && !holder.is_empty());
    (!is_component && !is_heartbeat).then(|| EventKind::Lease {
        lease: name,
        holder: holder.map(str::to_owned),
    })
}

fn daemon_set(daemon_set: &DaemonSet, deleted: bool, _: &NodeMapping) -> [EventKind; 2] {
    let status = daemon_set.status.clone().unwrap_or_default();
    // A NotReady node drops out of the desired count, but its pod stays and counts as misscheduled.
    let pods = status.desired_number_scheduled + status.number_misscheduled;
    [
        EventKind::DaemonSet {
            name: key(daemon_set),
            exists: !deleted,
            desired: status.desired_number_scheduled,
            ready: status.number_ready,
        },
        EventKind::Scale {
            owner: owner_in_namespace_of(daemon_set, OwnerKind::DaemonSet, &daemon_set.name_any()),
            replicas: declared_replicas(daemon_set, deleted, pods.unsigned_abs() as usize),
        },
    ]
}

fn scale<K: Resource<DynamicType = ()> + Serialize>(
    object: &K,
    deleted: bool,
    _: &NodeMapping,
) -> Option<EventKind> {
    // `spec` is optional only in some versions of the API.
    let replicas = serde_json::json!(object)["spec"]["replicas"].as_u64()?;
    Some(EventKind::Scale {
        owner: owner_in_namespace_of(
            object,
            OwnerKind::from_kind(&K::kind(&())),
            &object.name_any(),
        ),
        replicas: declared_replicas(object, deleted, replicas as usize),
    })
}

/// Returns `replicas`, or zero if the controller is being deleted or the user has excluded it.
fn declared_replicas(controller: &impl Resource, deleted: bool, replicas: usize) -> usize {
    let is_deleted = deleted || controller.meta().deletion_timestamp.is_some();
    let annotation = controller.annotations().get(IGNORE_REPLICAS);
    let is_excluded = annotation.is_some_and(|value| value == "true");
    if is_deleted || is_excluded {
        0
    } else {
        replicas
    }
}

/// Skips the ReplicaSets of Deployments, because their pods are attributed to the Deployment.
fn replica_set(set: &ReplicaSet, deleted: bool, nodes: &NodeMapping) -> Option<EventKind> {
    if set.labels().contains_key("pod-template-hash") {
        return None;
    }
    scale(set, deleted, nodes)
}

/// The status of each container of a pod, including init containers and sidecars.
pub fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let status = pod.status.iter();
    let lists =
        status.flat_map(|status| [&status.init_container_statuses, &status.container_statuses]);
    lists.flatten().flatten()
}

/// The pod's phase, such as `Running`.
pub fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

/// When each of the pod's running containers started.
pub fn starts(pod: &Pod) -> impl Iterator<Item = jiff::Timestamp> {
    let running =
        containers(pod).filter_map(|container| container.state.as_ref()?.running.as_ref());
    running.filter_map(|state| Some(from_api(state.started_at.as_ref()?.0)))
}

/// The application that a pod belongs to. `None` for static pods and pods that are expected to
/// exit.
pub fn application(pod: &Pod) -> Option<Owner> {
    let pod = pod_event(pod, false, &NodeMapping::default())?;
    if pod.is_expected_to_exit() || pod.owner.kind == OwnerKind::StaticPod {
        return None;
    }
    Some(pod.owner)
}

fn reports_readiness(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| {
        let has_gate = spec.readiness_gates.iter().flatten().next().is_some();
        has_gate
            || spec
                .containers
                .iter()
                .all(|container| container.readiness_probe.is_some())
    })
}

pub(super) fn restart_policy(pod: &Pod) -> RestartPolicy {
    match pod
        .spec
        .as_ref()
        .and_then(|spec| spec.restart_policy.as_deref())
    {
        Some("Never") => RestartPolicy::Never,
        Some("OnFailure") => RestartPolicy::OnFailure,
        _ => RestartPolicy::Always,
    }
}

/// The workload that a pod belongs to. `None` for control plane static pods, which have their own
/// observers.
fn owner(pod: &Pod) -> Option<Owner> {
    let owner = |kind, name: &str| Some(owner_in_namespace_of(pod, kind, name));
    let references = pod.owner_references();
    let controller = references.iter().find(|it| it.controller == Some(true));
    let Some(reference) = controller.or(references.first()) else {
        return owner(OwnerKind::Pod, &pod.name_any());
    };
    let label = |key| pod.labels().get(key).map(String::as_str);
    match (reference.kind.as_str(), label("pod-template-hash")) {
        ("Node", _) if label("tier") == Some("control-plane") => None,
        ("Node", _) => owner(OwnerKind::StaticPod, &pod.name_any()),
        // A Deployment's ReplicaSets are named `DEPLOYMENT-HASH`.
        ("ReplicaSet", Some(hash)) => match reference.name.strip_suffix(&format!("-{hash}")) {
            Some(deployment) => owner(OwnerKind::Deployment, deployment),
            None => owner(OwnerKind::ReplicaSet, &reference.name),
        },
        (kind, _) => owner(OwnerKind::from_kind(kind), &reference.name),
    }
}

fn owner_in_namespace_of(object: &impl ResourceExt, kind: OwnerKind, name: &str) -> Owner {
    let namespace = object.namespace();
    Owner::new(
        kind,
        namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE),
        name,
    )
}

pub(super) fn pod(pod: &Pod, deleted: bool, nodes: &NodeMapping) -> Option<EventKind> {
    pod_event(pod, deleted, nodes).map(EventKind::Pod)
}

fn pod_event(pod: &Pod, deleted: bool, nodes: &NodeMapping) -> Option<event::Pod> {
    let owner = owner(pod)?;
    let status = pod.status.as_ref();
    let phase = if deleted { Some("absent") } else { phase(pod) };
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let ready = conditions.is_some_and(|all| {
        all.iter()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    });
    Some(event::Pod {
        owner,
        pod: key(pod).into(),
        uid: pod.uid().unwrap_or_default(),
        node: pod
            .spec
            .as_ref()
            .and_then(|spec| spec.node_name.as_deref())
            .map(|name| nodes.machine_of(NodeName(name))),
        phase: phase.unwrap_or("Unknown").to_owned(),
        ready,
        terminating: pod.metadata.deletion_timestamp.is_some(),
        address: status.and_then(|status| status.pod_ip.clone()),
        started: starts(pod).max(),
        first_started: starts(pod).min(),
        restart_policy: restart_policy(pod),
        reports_readiness: reports_readiness(pod),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn application_includes_never_restarted_pods_only_if_they_are_servers() {
        for (kind, probes, expected) in [
            ("EtcdCluster", [true, true], Some("etcdcluster/default/a")),
            ("Workflow", [false, true], None),
            ("Job", [true, true], None),
        ] {
            let containers = probes.map(|has| {
                serde_json::json!({ "name": "c", "readinessProbe": has.then(serde_json::Map::new) })
            });
            let owner =
                serde_json::json!({ "apiVersion": "v1", "kind": kind, "name": "a", "uid": "" });
            let described = serde_json::from_value(serde_json::json!({
                "metadata": { "name": "a-1", "namespace": "default", "ownerReferences": [owner] },
                "spec": { "restartPolicy": "Never", "containers": containers },
            }));
            assert_eq!(application(&described.unwrap()), expected.map(Owner::from));
        }
    }

    #[test]
    fn daemon_set_counts_pods_on_lost_nodes_unless_excluded() {
        for (excluded, replicas) in [("false", 3), ("true", 0)] {
            let described = serde_json::from_value(serde_json::json!({
                "metadata": { "name": "agent", "annotations": { IGNORE_REPLICAS: excluded } },
                "status": { "desiredNumberScheduled": 2, "numberMisscheduled": 1 },
            }));
            let [_, scale] = daemon_set(&described.unwrap(), false, &NodeMapping::default());
            let owner = "agent".into();
            assert_eq!(scale, EventKind::Scale { owner, replicas });
        }
    }

    fn owner_of(kind: &str, name: &str, hash: Option<&str>) -> Option<String> {
        let described: Pod = serde_json::from_value(serde_json::json!({
            "metadata": {
                "name": "x",
                "labels": hash.map(|hash| [("pod-template-hash", hash)].into_iter().collect::<BTreeMap<_, _>>()),
                "ownerReferences": [{ "apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "1" }],
            },
        }))
        .unwrap();
        match pod(&described, false, &NodeMapping::default())? {
            EventKind::Pod(event::Pod { owner, .. }) => Some(owner.to_string()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn pod_names_include_non_default_namespaces() {
        let name_in = |namespace: &str| {
            let owner = serde_json::json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1" });
            let metadata = serde_json::json!({ "name": "db-0", "namespace": namespace, "ownerReferences": [owner] });
            match pod(
                &serde_json::from_value(serde_json::json!({ "metadata": metadata })).unwrap(),
                false,
                &NodeMapping::default(),
            ) {
                Some(EventKind::Pod(event::Pod { pod, .. })) => pod,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!([name_in("default"), name_in("shop")], ["db-0", "shop/db-0"]);
    }

    #[test]
    fn owner_names_the_workload() {
        assert_eq!(
            owner_of("DaemonSet", "sh-cgi", None).as_deref(),
            Some("sh-cgi")
        );
        assert_eq!(
            owner_of("ReplicaSet", "web-1-5d8f", Some("5d8f")).as_deref(),
            Some("deployment/web-1")
        );
        assert_eq!(
            owner_of("StatefulSet", "db", None).as_deref(),
            Some("statefulset/db")
        );
        // A ReplicaSet without a Deployment.
        assert_eq!(
            owner_of("ReplicaSet", "web", None).unwrap(),
            "replicaset/web"
        );
        assert_eq!(owner_of("Job", "web", None).unwrap(), "job/web");
    }

    #[test]
    fn owner_excludes_only_control_plane_static_pods() {
        for (tier, expected) in [("edge", Some("static-pod/a")), ("control-plane", None)] {
            let pod = serde_json::json!({ "metadata": {
                "name": "a", "namespace": "default", "labels": { "tier": tier }, "ownerReferences": [{ "kind": "Node" }],
            } });
            assert_eq!(
                owner(&serde_json::from_value(pod).unwrap()),
                expected.map(Owner::from)
            );
        }
    }
}
