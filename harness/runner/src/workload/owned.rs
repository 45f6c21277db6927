//! The objects of a scenario's own workload. None of them may exist before, and all are removed at
//! the end. On a cluster that outlives the run, they are in the ledger before they exist.

use std::time::Duration;

use futures::{FutureExt, StreamExt, stream};
use jiff::Timestamp;
use kube::api::{DeleteParams, DynamicObject, ListParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use quorate_engine::failure::{Result, run_error};
use quorate_model::problem::Problem;
use quorate_model::{DEFAULT_NAMESPACE, Manifest, Object, WorkloadPart, WorkloadSource};
use quorate_observers::probe::{ANSWER_TIMEOUT, within};
use quorate_syntax::workload::manifest;

use super::foreign::{Footprint, stays};
use super::install::{Installer, missing_namespaces};
use super::{PAUSE, objects};
use crate::render::RenderedPart;
use crate::state::{Entry, OwnedObjects};
use crate::testbed::Testbed;

/// The time limit for removing the workload. Databases take their time to shut down.
pub(crate) const LIMIT: Duration = Duration::from_secs(360);
/// How long after the last event of a run a request of it may still have created an object.
const IN_FLIGHT: Duration = Duration::from_secs(30);

/// How many objects are read at a time.
const PARALLEL: usize = 16;

/// Helm keeps each revision of a release in a Secret. The name of the first has these two parts
/// around the name of the release.
const RELEASE_PREFIX: &str = "sh.helm.release.v1.";
const FIRST_REVISION: &str = ".v1";

/// What a part creates, in words.
pub(crate) fn describe(rendered: &RenderedPart) -> Vec<String> {
    let namespaces = missing_namespaces(rendered)
        .into_iter()
        .filter(|it| *it != DEFAULT_NAMESPACE);
    let mut lines: Vec<_> = namespaces
        .map(|it| format!("the Namespace `{it}`, unless it exists"))
        .collect();
    let objects = created_by(&rendered.part, &rendered.manifest);
    lines.extend(objects.iter().map(Object::to_string));
    if let WorkloadSource::Chart(_) = rendered.part.source {
        lines.push(format!(
            "whatever else {} renders once it sees the cluster",
            rendered.part.name
        ));
    }
    lines
}

/// All objects that come with a part.
pub(crate) fn created_by(part: &WorkloadPart, manifest: &Manifest) -> Vec<Object> {
    let release = release_secret(part);
    [release.as_slice(), &manifest.companions, &manifest.objects].concat()
}

async fn exists(installer: &Installer<'_>, object: &Object) -> Result<bool> {
    let found = objects::get(&installer.client, object).await;
    Ok(found.map_err(run_error)?.is_some())
}

/// Records the objects that a part is about to create. Fails if one of them exists.
pub(super) async fn claim(installer: &Installer<'_>, rendered: &RenderedPart) -> Result<()> {
    let mut new = created_by(&rendered.part, &rendered.manifest);
    reject_existing(installer, &rendered.part, &new).await?;
    for name in missing_namespaces(rendered) {
        let namespace = Object::core("Namespace", DEFAULT_NAMESPACE, name);
        if !exists(installer, &namespace).await? {
            new.push(namespace);
        }
    }
    record(installer.testbed, new)
}

/// The same for what a chart renders only when it sees the cluster. Before Helm creates a hook, it
/// deletes any object with its name.
pub(super) async fn claim_rest_of_chart(
    installer: &Installer<'_>,
    rendered: &RenderedPart,
) -> Result<()> {
    let RenderedPart { part, manifest, .. } = rendered;
    let WorkloadSource::Chart(chart) = &part.source else {
        return Ok(());
    };
    let work = async {
        let claimed = created_by(part, manifest);
        let mut new = created_by(part, &installer.dry_run(chart, rendered).await?);
        new.retain(|it| !claimed.contains(it));
        reject_existing(installer, part, &new).await?;
        record(installer.testbed, new)
    };
    let title = format!("render {} for this cluster", part.name);
    installer
        .step(&title, part.within, work.boxed_local())
        .await
}

async fn reject_existing(
    installer: &Installer<'_>,
    part: &WorkloadPart,
    objects: &[Object],
) -> Result<()> {
    for object in objects {
        if exists(installer, object).await? {
            return Err(run_error(Problem::new(
                format!(
                    "{} would take over {object}, which exists already",
                    part.name
                ),
                "give it another name or namespace, or remove it from the scenario's workload",
            )));
        }
    }
    Ok(())
}

/// Records what Helm has installed. A chart may make up other names each time.
pub(super) async fn claim_release(installer: &Installer<'_>, part: &WorkloadPart) -> Result<()> {
    let (WorkloadSource::Chart(chart), Some(secret)) = (&part.source, release_secret(part)) else {
        return Ok(());
    };
    let release = objects::get(&installer.client, &secret).await;
    let Some(release) = release.map_err(run_error)? else {
        return Ok(());
    };
    let get = installer
        .helm(part)
        .args(["get", "manifest", &chart.release]);
    let text = installer.run(get).await?;
    let installed = manifest::rendered(&text, part.namespace.as_deref()).map_err(run_error)?;
    let mut new = Vec::new();
    for object in installed.objects {
        if installer.testbed.owned.borrow().objects.contains(&object) {
            continue;
        }
        // Helm adopts what an earlier release of the same name has left.
        let found = objects::get(&installer.client, &object).await;
        if found
            .map_err(run_error)?
            .is_some_and(|it| it.creation_timestamp() >= release.creation_timestamp())
        {
            new.push(object);
        }
    }
    record(installer.testbed, new)
}

/// Learns the UIDs of those objects that exist by now.
async fn identify(client: &Client, owned: &mut OwnedObjects) {
    let unknown = owned
        .objects
        .iter()
        .filter(|it| !owned.uids.contains_key(&it.to_string()));
    let each = unknown.map(async |it| {
        let found = within(ANSWER_TIMEOUT, "answer", objects::get(client, it)).await;
        Some((it.to_string(), found.ok()??.uid()?))
    });
    let found: Vec<_> = stream::iter(each).buffered(PARALLEL).collect().await;
    owned.uids.extend(found.into_iter().flatten());
}

/// Records the UIDs of the objects that the run has created.
pub(super) async fn record_uids(installer: &Installer<'_>) -> Result<()> {
    let testbed = installer.testbed;
    let mut owned = testbed.owned.borrow().clone();
    identify(&installer.client, &mut owned).boxed_local().await;
    let entry = Entry::Created {
        uids: owned.uids.clone(),
    };
    testbed.owned.replace(owned);
    testbed
        .ledger()
        .map_or(Ok(()), |it| it.enter(&entry).map_err(run_error))
}

/// The Secret in which Helm keeps a new release.
fn release_secret(part: &WorkloadPart) -> Option<Object> {
    let WorkloadSource::Chart(chart) = &part.source else {
        return None;
    };
    let name = format!("{RELEASE_PREFIX}{}{FIRST_REVISION}", chart.release);
    Some(Object::core("Secret", part.namespace(), &name))
}

fn record(testbed: &Testbed, mut objects: Vec<Object>) -> Result<()> {
    objects.sort_by_key(rank);
    testbed
        .owned
        .borrow_mut()
        .objects
        .extend(objects.iter().cloned());
    let Some(ledger) = testbed.ledger() else {
        return Ok(());
    };
    ledger.enter(&Entry::Objects { objects }).map_err(run_error)
}

/// Objects with a higher rank are removed first: an operator must outlive what it looks after, and a
/// claim cannot go while a pod uses it.
fn rank(object: &Object) -> u8 {
    match object.kind.as_str() {
        "Namespace" => 0,
        _ if object.is_custom() => 5,
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" | "APIService" => 4,
        "CustomResourceDefinition" => 3,
        "CronJob" => 2,
        _ if object.has_pods() => 2,
        _ => 1,
    }
}

/// Deletes objects, last first, and waits until they are gone. The caller must limit the time.
///
/// This spares the work of others, and says what it has kept. If the run has `ended`, all that is
/// newer counts as theirs.
pub(crate) async fn remove(
    client: &Client,
    owned: &OwnedObjects,
    ended: Option<Timestamp>,
    report: impl Fn(String),
) -> Vec<String> {
    let footprint = Footprint {
        owned,
        ended: ended.unwrap_or(Timestamp::MAX),
    };
    let mut kept = Vec::new();
    for object in owned.objects.iter().rev() {
        loop {
            match delete(client, object, &footprint).boxed_local().await {
                Ok(Deletion::Done) => break,
                Ok(Deletion::Refused(why)) => {
                    kept.push(stays(object, &why));
                    break;
                }
                Ok(Deletion::Begun) => report(format!("{object} still exists")),
                Err(error) => report(format!("cannot delete {object}: {error}")),
            }
            tokio::time::sleep(PAUSE / 2).await;
        }
    }
    kept
}

enum Deletion {
    Begun,
    Done,
    /// It would harm somebody else, for this reason.
    Refused(String),
}

/// Begins to delete an object, unless that has begun.
async fn delete(
    client: &Client,
    object: &Object,
    footprint: &Footprint<'_>,
) -> kube::Result<Deletion> {
    let Some(api) = objects::api(client, object).await? else {
        return Ok(Deletion::Done);
    };
    let Some(found) = api.get_opt(&object.name).await? else {
        return Ok(Deletion::Done);
    };
    if found.metadata.deletion_timestamp.is_some() {
        return Ok(Deletion::Begun);
    }
    if is_newer_than_run(&found, footprint) {
        return Ok(Deletion::Refused("it was created after the run".to_owned()));
    }
    if !footprint.has_created(object, &found.metadata) {
        return Ok(Deletion::Refused(
            "somebody has replaced the one that Quorate created".to_owned(),
        ));
    }
    if let Some(reason) = footprint.objection(client, object).await {
        return Ok(Deletion::Refused(reason));
    }
    delete_later_revisions(&api, &found, footprint).await?;
    // In the foreground, an object stays until its pods have ended.
    let parameters = if object.has_pods() || object.is_custom() {
        DeleteParams::foreground()
    } else {
        DeleteParams::background()
    };
    api.delete(&object.name, &only(&found, parameters)).await?;
    let left = api.get_opt(&object.name).await?;
    Ok(left.map_or(Deletion::Done, |_| Deletion::Begun))
}

/// If `first` is the first revision of a Helm release, deletes the others from the time of the run. Otherwise,
/// Helm would refuse to install the release again.
async fn delete_later_revisions(
    api: &Api<DynamicObject>,
    first: &DynamicObject,
    footprint: &Footprint<'_>,
) -> kube::Result<()> {
    let name = first.name_any();
    let rest = name.strip_prefix(RELEASE_PREFIX);
    let Some(release) = rest.and_then(|it| it.strip_suffix(FIRST_REVISION)) else {
        return Ok(());
    };
    let later = ListParams::default().labels(&format!("owner=helm,name={release},version!=1"));
    for revision in api.list_metadata(&later).await? {
        if revision.creation_timestamp() >= first.creation_timestamp()
            && !is_newer_than_run(&revision, footprint)
        {
            let parameters = only(&revision, DeleteParams::background());
            api.delete(&revision.name_any(), &parameters).await?;
        }
    }
    Ok(())
}

fn is_newer_than_run(object: &impl ResourceExt, footprint: &Footprint<'_>) -> bool {
    let latest = footprint.ended.checked_add(IN_FLIGHT);
    let latest = latest.unwrap_or(Timestamp::MAX);
    object.creation_timestamp().is_some_and(|it| it.0 > latest)
}

/// Spares any other object that has got the same name.
fn only(object: &impl ResourceExt, parameters: DeleteParams) -> DeleteParams {
    parameters.preconditions(Preconditions {
        uid: object.uid(),
        resource_version: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_removed_before_what_it_needs() {
        for (first, later) in [
            ("CronJob", "PersistentVolumeClaim"),
            ("StatefulSet", "PersistentVolumeClaim"),
            ("CustomResourceDefinition", "Deployment"),
            ("ValidatingWebhookConfiguration", "Deployment"),
        ] {
            let rank = |kind| rank(&Object::core(kind, "shop", "a"));
            assert!(rank(first) > rank(later), "{first}, {later}");
        }
    }
}
