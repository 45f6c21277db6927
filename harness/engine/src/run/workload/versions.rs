//! Notices if a run has changed the workload of the topology, for example by scaling it. The next
//! run would otherwise test another application than its files describe.

use std::collections::BTreeMap;
use std::path::PathBuf;

use kube::ResourceExt;

use super::install::Installer;
use super::{PAUSE, SHORT, objects};
use crate::engine::failure::{Failure, Result, broken};
use crate::model::Object;

/// The id and the generation of each object, by its description.
type Versions = BTreeMap<String, Option<(String, i64)>>;

/// Remembers the objects as they were installed.
pub(super) async fn save(installer: &Installer<'_>) -> Result<()> {
    let json = serde_json::json!(current(installer).await?).to_string();
    std::fs::write(file(installer), json).map_err(broken)
}

/// Fails if an object is not as it was installed.
pub(super) async fn compare(installer: &Installer<'_>) -> Result<()> {
    let json = std::fs::read(file(installer)).map_err(broken)?;
    let installed: Versions = serde_json::from_slice(&json).map_err(broken)?;
    let current = current(installer).await?;
    // A chart can make up names, so an object may be missing on either side.
    let has_changed = |(object, version): &(&String, &Option<_>)| {
        installed.get(*object).is_some_and(|it| it != *version)
    };
    match current.iter().find(has_changed) {
        Some((object, _)) => Err(broken(format!("{object} has changed"))),
        None => Ok(()),
    }
}

/// It is next to the credentials, which belong to the cluster and not to one run.
fn file(installer: &Installer<'_>) -> PathBuf {
    let kubeconfig = installer.testbed.access.kubeconfig();
    kubeconfig.with_file_name("workload.json")
}

async fn current(installer: &Installer<'_>) -> Result<Versions> {
    let testbed = installer.testbed;
    let objects = testbed
        .workloads
        .shared
        .iter()
        .flat_map(|it| &it.manifest.objects);
    // Jobs can delete themselves.
    let lasts = |it: &&Object| it.is_custom() || it.has_pods() && it.kind != "Job";
    let read = async {
        let mut versions = Versions::new();
        for object in objects.filter(lasts) {
            let found = loop {
                match objects::get(&installer.client, object).await {
                    Ok(found) => break found,
                    Err(_) => tokio::time::sleep(PAUSE).await,
                }
            };
            let version =
                found.and_then(|it| Some((it.uid()?, it.metadata.generation.unwrap_or_default())));
            versions.insert(object.to_string(), version);
        }
        versions
    };
    let read = tokio::time::timeout(testbed.fleet.timeout(SHORT), read);
    let read = testbed.cancel.run_until_cancelled(read).await;
    read.ok_or(Failure::Interrupted)?
        .map_err(|_| broken("cannot read the workload: the API does not answer"))
}
