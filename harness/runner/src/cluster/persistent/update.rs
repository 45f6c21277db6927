//! Brings the workload and the images of the standing cluster up to date.

use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Preconditions;
use kube::api::{DeleteParams, ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};
use quorate_engine::failure::{Result, broken, end, within};
use quorate_model::event::Phase;
use quorate_model::problem::Error;
use quorate_model::{ImageName, Object};
use quorate_providers::artifact::images::Images;
use quorate_remote::access::Recipient;

use super::configuration::Configuration;
use super::{ClusterRecord, REBUILD};
use crate::cluster::images;
use crate::state::{OwnedObjects, RunFolder};
use crate::testbed::Testbed;
use crate::workload;
use crate::workload::{objects, owned, versions};

/// Installs the workload, and replaces the pods whose configuration has changed. Like `kubectl apply`,
/// this deletes no object that the workload has dropped; runs report those as changes to the cluster.
pub(in crate::cluster) async fn apply(
    testbed: &Testbed,
    mut record: ClusterRecord,
    folder: &RunFolder,
) -> Result<()> {
    let parts = &testbed.workloads.shared;
    let objects = Vec::from_iter(
        parts
            .iter()
            .flat_map(|it| owned::created_by(&it.part, &it.manifest)),
    );
    let kubeconfig = testbed.access.hand_out(Recipient::Person).map_err(broken)?;
    record.exports = super::record::exports(testbed, &kubeconfig);
    let mut obsolete = record.owned.objects;
    obsolete.retain(|old| !objects.iter().any(|new| is_same(old, new)));
    // If this fails halfway, the record must not claim more than the cluster has.
    record.owned.objects = [obsolete.as_slice(), &objects].concat();
    record
        .parts
        .retain(|digest, _| parts.iter().any(|it| it.digest() == *digest));
    let was_half_updated = std::mem::replace(&mut record.is_half_updated, true);
    record.write(folder).map_err(broken)?;

    let client = testbed.access.through_balancer().await.map_err(broken)?;
    versions::expect_changes(testbed, &client).await?;
    versions::forget(testbed, &obsolete)?;
    for object in &obsolete {
        let found = objects::get(&client, object).await;
        if found.is_ok_and(|found| found.is_some()) {
            testbed.recorder.notice(format!(
                "the workload no longer has {object}: delete it with kubectl, or {REBUILD}"
            ));
        }
    }
    let mut before = Configuration::read(&client, &objects)
        .await
        .map_err(broken)?;
    if was_half_updated {
        before.distrust();
    }
    workload::install_shared(
        testbed,
        &Vec::from_iter(record.parts.keys().map(String::as_str)),
    )
    .await?;

    for set in objects.iter().filter(|it| it.kind == "StatefulSet") {
        forget_old_template(&client, set).await.map_err(broken)?;
    }
    for pod in before
        .outdated_pods(&client, &objects)
        .await
        .map_err(broken)?
    {
        let title = format!(
            "replace the pod {}, whose configuration has changed",
            pod.name_any()
        );
        change(testbed, &title, replace(&client, pod)).await?;
    }
    record.owned = OwnedObjects {
        objects: [obsolete, objects].concat(),
        ..OwnedObjects::default()
    };
    owned::identify(&client, &mut record.owned).await;
    record.parts = parts
        .iter()
        .map(|it| (it.digest(), it.part.name.clone()))
        .collect();
    record.is_half_updated = false;
    record.write(folder).map_err(broken)
}

/// An object stays the same in another version of its API.
fn is_same(one: &Object, other: &Object) -> bool {
    (&one.kind, &one.namespace, &one.name) == (&other.kind, &other.namespace, &other.name)
}

/// Replaces the pods whose images have changed. Nodes would not pull a name that they have.
pub(super) async fn renew_images(
    testbed: &Testbed,
    images: &Images,
    folder: &RunFolder,
) -> Result<()> {
    let used = images::used(folder).map_err(broken)?;
    let mut changed = images.digests();
    changed.retain(|name, digest| used.get(name).is_some_and(|it| it != digest));
    images.adopt(used.clone());
    for name in changed.keys() {
        let client = testbed.access.through_balancer().await.map_err(broken)?;
        versions::expect_changes(testbed, &client).await?;
        change(
            testbed,
            &format!("replace the pods of {name}"),
            renew(testbed, &client, name),
        )
        .await?;
        images.discard(&used[name]);
    }
    images::save(images, folder).map_err(broken)
}

async fn running_pods(client: &Client) -> kube::Result<Vec<Pod>> {
    let running = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
    Ok(Api::all(client.clone()).list(&running).await?.items)
}

async fn renew(testbed: &Testbed, client: &Client, image: &str) -> Result<(), Error> {
    for node in testbed.scenario.cluster.nodes() {
        let ssh = testbed.fleet.ssh(&node.name)?;
        ssh.script(include_str!("forget-images.sh"), &[image])
            .output()
            .await?;
    }
    let pods = running_pods(client).await?;
    let each = pods
        .into_iter()
        .filter(|it| uses(it, image))
        .map(|it| replace(client, it));
    try_join_all(each).await.map(drop)
}

fn uses(pod: &Pod, image: &str) -> bool {
    let containers = pod.spec.iter().flat_map(|it| {
        it.containers
            .iter()
            .chain(it.init_containers.iter().flatten())
    });
    let mut names = containers.filter_map(|it| ImageName::parse(it.image.as_ref()?));
    names.any(|it| it.to_string() == image)
}

/// Deletes a pod, and creates it again unless a controller does that.
async fn replace(client: &Client, pod: Pod) -> Result<(), Error> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let name = pod.name_any();
    // `quorate up` may have changed it since it was listed.
    let current = pods.get_opt(&name).await?;
    let Some(pod) = current.filter(|it| it.uid() == pod.uid()) else {
        return Ok(());
    };
    let only_this = Preconditions {
        uid: pod.uid(),
        resource_version: None,
    };
    match pods
        .delete(&name, &DeleteParams::default().preconditions(only_this))
        .await
    {
        // Its controller has replaced it already.
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => return Ok(()),
        deleted => drop(deleted?),
    }
    while pods
        .get_opt(&name)
        .await?
        .is_some_and(|it| it.uid() == pod.uid())
    {
        tokio::time::sleep(workload::PAUSE).await;
    }
    if pod.owner_references().is_empty() {
        let metadata = ObjectMeta {
            uid: None,
            resource_version: None,
            managed_fields: None,
            ..pod.metadata
        };
        pods.create(
            &PostParams::default(),
            &Pod {
                metadata,
                spec: pod.spec,
                status: None,
            },
        )
        .await?;
    }
    Ok(())
}

/// Makes a StatefulSet create all pods from its latest template, as on a new cluster. Below its
/// `partition`, it uses the old revision for as long as that exists.
async fn forget_old_template(client: &Client, set: &Object) -> kube::Result<()> {
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), &set.namespace);
    let found = sets.get_opt(&set.name).await?;
    let status = found.and_then(|it| it.status).unwrap_or_default();
    let revisions: Api<ControllerRevision> = Api::namespaced(client.clone(), &set.namespace);
    if status.current_revision != status.update_revision
        && let Some(old) = status.current_revision
        && revisions.get_opt(&old).await?.is_some()
    {
        revisions.delete(&old, &DeleteParams::default()).await?;
    }
    Ok(())
}

async fn change(
    testbed: &Testbed,
    title: &str,
    work: impl Future<Output = Result<(), Error>>,
) -> Result<()> {
    let span = testbed.recorder.span(Phase::BringUp, title);
    let work = Box::pin(async { work.await.map_err(broken) });
    end(
        &span,
        within(
            testbed.fleet.timeout(owned::LIMIT),
            &span,
            &testbed.cancel,
            work,
        )
        .await,
    )
}
