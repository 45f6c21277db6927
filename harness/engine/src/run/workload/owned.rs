//! The objects of a scenario's own workload. None of them may exist before, and all are removed at
//! the end. On a cluster that somebody else built, they are in the ledger before they exist.

use std::time::Duration;

use jiff::Timestamp;
use kube::api::DeleteParams;
use kube::{Client, ResourceExt};

use super::install::{Installer, missing_namespaces};
use super::{PAUSE, objects};
use crate::engine::failure::{Result, broken};
use crate::model::{DEFAULT_NAMESPACE, Object, WorkloadPart, WorkloadSource};
use crate::problem::Problem;
use crate::run::render::Rendered;
use crate::run::store::Entry;
use crate::run::testbed::Testbed;
use crate::scenario::manifest;

/// The time limit for removing the workload. Databases take their time to shut down.
pub(in crate::run) const LIMIT: Duration = Duration::from_secs(360);

/// Records the objects that a part is about to create. Fails if one of them exists.
pub(super) async fn claim(installer: &Installer<'_>, rendered: &Rendered) -> Result<()> {
    let exists = async |object: &Object| {
        let found = objects::get(&installer.client, object).await;
        found.map(|found| found.is_some()).map_err(broken)
    };
    let mut new = Vec::new();
    for name in missing_namespaces(rendered) {
        let namespace = Object::core("Namespace", DEFAULT_NAMESPACE, name);
        if !exists(&namespace).await? {
            new.push(namespace);
        }
    }
    let Rendered { part, manifest, .. } = rendered;
    let release = release_secret(part);
    for object in release
        .iter()
        .chain(&manifest.companions)
        .chain(&manifest.objects)
    {
        if exists(object).await? {
            return Err(broken(Problem::new(
                format!(
                    "{} would take over {object}, which exists already",
                    part.name
                ),
                "give it another name or namespace, or remove it from the scenario's workload",
            )));
        }
        new.push(object.clone());
    }
    record(installer.testbed, new)
}

/// Records what Helm has installed. That can be more than it rendered without a cluster.
pub(super) async fn claim_release(installer: &Installer<'_>, part: &WorkloadPart) -> Result<()> {
    let (WorkloadSource::Chart(chart), Some(secret)) = (&part.source, release_secret(part)) else {
        return Ok(());
    };
    let release = objects::get(&installer.client, &secret).await;
    let Some(release) = release.map_err(broken)? else {
        return Ok(());
    };
    let get = installer
        .helm(part)
        .args(["get", "manifest", &chart.release]);
    let text = installer.run(get).await?;
    let installed = manifest::rendered(&text, part.namespace.as_deref()).map_err(broken)?;
    let mut new = Vec::new();
    for object in installed.objects {
        if installer.testbed.owned.borrow().contains(&object) {
            continue;
        }
        // Helm adopts what an earlier release of the same name has left.
        let found = objects::get(&installer.client, &object).await;
        if found
            .map_err(broken)?
            .is_some_and(|it| it.creation_timestamp() >= release.creation_timestamp())
        {
            new.push(object);
        }
    }
    record(installer.testbed, new)
}

/// The Secret in which Helm keeps a new release.
fn release_secret(part: &WorkloadPart) -> Option<Object> {
    let WorkloadSource::Chart(chart) = &part.source else {
        return None;
    };
    let name = format!("sh.helm.release.v1.{}.v1", chart.release);
    Some(Object::core("Secret", part.namespace(), &name))
}

fn record(testbed: &Testbed, mut objects: Vec<Object>) -> Result<()> {
    objects.sort_by_key(rank);
    testbed.owned.borrow_mut().extend(objects.iter().cloned());
    if testbed.fleet.is_built() {
        return Ok(());
    }
    testbed
        .folder
        .enter(&Entry::Objects { objects })
        .map_err(broken)
}

/// Objects with a higher rank are removed first: an operator must outlive what it looks after, and a
/// claim cannot go while a pod uses it.
fn rank(object: &Object) -> u8 {
    match object.kind.as_str() {
        "Namespace" => 0,
        _ if object.is_custom() => 4,
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" | "APIService" => 3,
        _ if object.has_pods() => 2,
        _ => 1,
    }
}

/// Deletes objects, last first, and waits until they are gone. Leaves those that somebody has
/// created after `ended`. The caller must limit the time.
pub(in crate::run) async fn remove(
    client: &Client,
    objects: &[Object],
    ended: Option<Timestamp>,
    report: impl Fn(String),
) {
    for object in objects.iter().rev() {
        loop {
            match delete(client, object, ended).await {
                Ok(false) => break,
                Ok(true) => report(format!("{object} still exists")),
                Err(error) => report(format!("cannot delete {object}: {error}")),
            }
            tokio::time::sleep(PAUSE / 2).await;
        }
    }
}

/// Begins to delete an object, unless that has begun. Returns whether it is still there.
async fn delete(client: &Client, object: &Object, ended: Option<Timestamp>) -> kube::Result<bool> {
    let Some(api) = objects::api(client, object).await? else {
        return Ok(false);
    };
    let Some(found) = api.get_opt(&object.name).await? else {
        return Ok(false);
    };
    let created = found.creation_timestamp().map(|time| time.0);
    if ended
        .zip(created)
        .is_some_and(|(ended, created)| created > ended)
    {
        return Ok(false);
    }
    if found.metadata.deletion_timestamp.is_some() {
        return Ok(true);
    }
    // In the foreground, an object stays until its pods have ended.
    let parameters = if object.has_pods() || object.is_custom() {
        DeleteParams::foreground()
    } else {
        DeleteParams::background()
    };
    api.delete(&object.name, &parameters).await?;
    Ok(api.get_opt(&object.name).await?.is_some())
}
