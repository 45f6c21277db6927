//! Deleting a namespace or a CustomResourceDefinition deletes all that it holds. That may
//! include the work of the user or of a colleague.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ListParams, ObjectMeta};
use kube::core::{ApiResource, DynamicObject};
use kube::discovery::{Scope, verbs};
use kube::{Api, Client, Discovery, ResourceExt};
use quorate_model::{DEFAULT_NAMESPACE, Object};
use tokio::time::{Instant, sleep};

use super::{PAUSE, objects};
use crate::run::store::OwnedObjects;

/// How long a part of the API may fail, for example because a master has just started.
const PATIENCE: Duration = Duration::from_secs(60);

/// The programs with which people create objects, as `managedFields` names them.
const TOOLS: [&str; 10] = [
    "kubectl",
    "helm",
    "k9s",
    "headlamp",
    "dashboard",
    "pulumi",
    "argocd",
    "kustomize",
    "terraform",
    "hashicorp",
];

/// Tells what stems from a run.
pub(super) struct Footprint<'a> {
    /// The objects in its ledger.
    pub(super) owned: &'a OwnedObjects,
    /// When it ended, by the clock of the cluster.
    pub(super) ended: Timestamp,
}

impl Footprint<'_> {
    /// Why an object must not be deleted, if it may hold the work of others.
    pub(super) async fn objection(&self, client: &Client, holder: &Object) -> Option<String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.foreign_in(client, holder).await {
                Ok(foreign) => {
                    return foreign.map(|it| format!("{it} is not part of the workload"));
                }
                Err(_) if Instant::now() < deadline => sleep(2 * PAUSE).await,
                Err(error) => return Some(format!("Quorate cannot see what it holds: {error}")),
            }
        }
    }

    /// An object that would be deleted with `holder`, although it does not stem from the run.
    async fn foreign_in(&self, client: &Client, holder: &Object) -> kube::Result<Option<Object>> {
        let mut held = Vec::new();
        for (kind, api) in contents(client, holder).await? {
            for found in api.list_metadata(&ListParams::default()).await? {
                let namespace = found
                    .namespace()
                    .unwrap_or_else(|| holder.namespace.clone());
                let object = Object {
                    api_version: kind.api_version.clone(),
                    ..Object::core(&kind.kind, &namespace, &found.name_any())
                };
                held.push((object, found.metadata));
            }
        }
        let uids: BTreeSet<_> = held.iter().filter_map(|(_, it)| it.uid.clone()).collect();
        for (object, metadata) in held {
            let mut owners = metadata.owner_references.iter().flatten();
            let follows_owner = owners.any(|it| uids.contains(&it.uid));
            let may_go = follows_owner
                || self.includes(&object, &metadata)
                || holder.kind == "Namespace" && is_automatic(client, &object, &metadata).await?;
            if !may_go {
                return Ok(Some(object));
            }
        }
        Ok(None)
    }

    /// Whether an object is being deleted, or may stem from the run.
    fn includes(&self, object: &Object, metadata: &ObjectMeta) -> bool {
        let is_from_then = metadata
            .creation_timestamp
            .iter()
            .any(|it| it.0 <= self.ended);
        // Quorate and Rust tests write into their own namespaces.
        let is_own_namespace = object.namespace.starts_with("quorate-");
        let is_from_workload = if metadata.managed_fields.is_none() {
            // An object without content does not say who has created it.
            is_own_namespace
        } else {
            (is_own_namespace || self.can_write()) && is_from_program(object, metadata)
        };
        metadata.deletion_timestamp.is_some()
            || is_from_then && (self.has_created(object, metadata) || is_from_workload)
    }

    /// Whether it is certain that the run or Kubernetes has created an object.
    pub(super) fn has_created(&self, object: &Object, metadata: &ObjectMeta) -> bool {
        self.owned.contains(object, metadata.uid.as_ref()) || is_from_kubernetes(metadata)
    }

    /// Whether the workload gives its pods permissions, or has objects for an operator.
    fn can_write(&self) -> bool {
        let mut objects = self.owned.objects.iter();
        objects.any(|it| it.is_custom() || it.kind.ends_with("RoleBinding"))
    }
}

/// The programs that have written an object.
fn managers(metadata: &ObjectMeta) -> impl Iterator<Item = String> {
    let fields = metadata.managed_fields.iter().flatten();
    fields.filter_map(|it| Some(it.manager.as_ref()?.to_lowercase()))
}

/// Whether nobody but Kubernetes itself has written an object.
fn is_from_kubernetes(metadata: &ObjectMeta) -> bool {
    metadata.managed_fields.is_some()
        && managers(metadata).all(|it| it.starts_with("kube-") || it == "kubelet")
}

/// Whether no person seems to have written an object. That is a guess, so it never covers a claim, which holds data.
fn is_from_program(object: &Object, metadata: &ObjectMeta) -> bool {
    object.kind != "PersistentVolumeClaim"
        && !managers(metadata).any(|it| TOOLS.iter().any(|tool| it.starts_with(tool)))
}

/// Says that a namespace of Quorate's own stays, if somebody has put their work there.
pub(in crate::run) async fn occupied(client: &Client, name: &str) -> kube::Result<Option<String>> {
    let found = Api::<Namespace>::all(client.clone()).get_opt(name).await?;
    if found.is_none_or(|it| it.metadata.deletion_timestamp.is_some()) {
        return Ok(None);
    }
    // Any run may have left it, also one on another host.
    let footprint = Footprint {
        owned: &OwnedObjects::default(),
        ended: Timestamp::MAX,
    };
    let namespace = Object::core("Namespace", DEFAULT_NAMESPACE, name);
    let foreign = footprint.foreign_in(client, &namespace).await?;
    Ok(foreign.map(|it| stays(&namespace, &format!("Quorate did not create {it}"))))
}

/// Says that an object stays, and how to delete it.
pub(super) fn stays(object: &Object, why: &str) -> String {
    let Object {
        kind,
        namespace,
        name,
        ..
    } = object;
    format!(
        "{object} stays, because {why}. To delete it anyway, run `kubectl delete -n {namespace} {kind} {name}`"
    )
}

/// The kinds of the objects that a namespace or a definition holds, and where to list them.
async fn contents(
    client: &Client,
    holder: &Object,
) -> kube::Result<Vec<(ApiResource, Api<DynamicObject>)>> {
    let all = Discovery::new(client.clone());
    let discovery = match (holder.kind.as_str(), holder.name.split_once('.')) {
        ("Namespace", _) => all.run().await?,
        ("CustomResourceDefinition", Some((_, group))) => all.filter(&[group]).run().await?,
        _ => return Ok(Vec::new()),
    };
    let mut contents = Vec::new();
    for (kind, capabilities) in discovery
        .groups()
        .flat_map(|it| it.resources_by_stability())
    {
        let is_stored = [verbs::LIST, verbs::DELETE]
            .iter()
            .all(|it| capabilities.supports_operation(it));
        let api =
            if holder.kind == "Namespace" && capabilities.scope == Scope::Namespaced && is_stored {
                Api::namespaced_with(client.clone(), &holder.name, &kind)
            } else if holder.name == format!("{}.{}", kind.plural, kind.group) {
                Api::all_with(client.clone(), &kind)
            } else {
                continue;
            };
        contents.push((kind, api));
    }
    Ok(contents)
}

/// Whether the cluster puts an object into a namespace by itself, so that it is nobody's work.
async fn is_automatic(
    client: &Client,
    object: &Object,
    metadata: &ObjectMeta,
) -> kube::Result<bool> {
    match (object.kind.as_str(), object.name.as_str()) {
        _ if object.is_custom() => Ok(false),
        ("Event", _) | ("ServiceAccount", "default") | ("ConfigMap", "kube-root-ca.crt") => {
            Ok(true)
        }
        _ if metadata.managed_fields.is_none() || !is_from_program(object, metadata) => Ok(false),
        ("Lease" | "Endpoints", _) => Ok(true),
        // Programs such as Istio put an object into every namespace.
        _ => {
            let twin = Object {
                namespace: DEFAULT_NAMESPACE.to_owned(),
                ..object.clone()
            };
            let twin = objects::get(client, &twin).await?;
            Ok(twin.is_some_and(|it| managers(&it.metadata).eq(managers(metadata))))
        }
    }
}

/// What the clock of the cluster showed at a time of this host. It may be up to a second early.
pub(in crate::run) async fn cluster_time(client: &Client, time: Timestamp) -> Option<Timestamp> {
    let request = http::Request::get("/version")
        .body(Vec::new().into())
        .ok()?;
    let response = client.send(request).await.ok()?;
    let date = response.headers().get(http::header::DATE)?.to_str().ok()?;
    let now = jiff::fmt::rfc2822::parse(date).ok()?.timestamp();
    now.checked_sub(Timestamp::now().duration_since(time)).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Whether a run that ended at 12:00 includes an object. It has installed the Secret `ours`, and one more object.
    fn includes(installed: &str, kind: &str, name: &str, time: &str, manager: &str) -> bool {
        let footprint = Footprint {
            owned: &OwnedObjects {
                objects: vec![
                    Object::core("Secret", "shop", "ours"),
                    Object::core(installed, "shop", "more"),
                ],
                ..OwnedObjects::default()
            },
            ended: "2026-01-01T12:00:00Z".parse().unwrap(),
        };
        let metadata = json!({
            "creationTimestamp": format!("2026-01-01T{time}:00Z"),
            "managedFields": [{ "manager": manager }],
        });
        footprint.includes(
            &Object::core(kind, "shop", name),
            &serde_json::from_value(metadata).unwrap(),
        )
    }

    #[test]
    fn only_what_the_run_or_kubernetes_created_in_its_time_stems_from_it() {
        for (name, time, manager, expected) in [
            ("ours", "11:59", "kubectl-client-side-apply", true),
            ("other", "11:59", "kube-controller-manager", true),
            ("other", "11:59", "kubectl-create", false),
            ("other", "11:59", "my-script", false),
            ("other", "12:01", "kube-controller-manager", false),
            ("ours", "12:01", "kubectl-create", false),
        ] {
            assert_eq!(
                includes("Service", "Secret", name, time, manager),
                expected,
                "{name} {time} {manager}"
            );
        }
    }

    #[test]
    fn a_workload_with_permissions_may_have_created_more() {
        for (kind, manager, expected) in [
            ("Secret", "Patroni", true),
            ("Secret", "kubectl-create", false),
            ("PersistentVolumeClaim", "my-script", false),
        ] {
            assert_eq!(
                includes("RoleBinding", kind, "other", "11:59", manager),
                expected,
                "{kind} {manager}"
            );
        }
    }
}
