//! The default storage class: folders on the nodes, as in kind.
//!
//! The volumes are created in advance. A provisioner would need an image, and faults could hit it.

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use minijinja::context;

use super::SHORT;
use super::install::Installer;
use crate::engine::failure::{Result, broken};
use crate::model::{STORAGE_CLASS, WorkloadPart};
use crate::run::testbed::Testbed;
use crate::scenario::Scenario;
use crate::template::render;

/// The folder with the volumes on each node.
const FOLDER: &str = "/var/lib/quorate/volumes";

/// How many unused volumes each node has when a run begins.
const SPARE: usize = 20;

/// Whether anything in a run can claim a volume.
pub(super) fn is_needed(scenario: &Scenario) -> bool {
    let mut parts = scenario.workloads().flat_map(|workload| &workload.parts);
    scenario.has_procedure() || !parts.all(WorkloadPart::is_shipped)
}

/// Gives each node unused volumes, unless the workload has a class of the same name.
pub(super) async fn provide(installer: &Installer<'_>) -> Result<()> {
    let Testbed {
        scenario,
        fleet,
        workloads,
        ..
    } = installer.testbed;
    let mut objects = workloads.parts().flat_map(|it| &it.manifest.objects);
    if objects.any(|it| it.kind == "StorageClass" && it.name == STORAGE_CLASS) {
        return Ok(());
    }
    let work = async {
        let existing = volumes(installer).await;
        let each = scenario.topology.nodes().map(async |node| {
            let numbers = missing(node.name.as_str(), &existing);
            if numbers.is_empty() {
                return Ok(String::new());
            }
            let mkdir = ["mkdir", "--parents", "--mode=777"].map(str::to_owned);
            let folders = numbers.iter().map(|number| format!("{FOLDER}/{number}"));
            let ssh = fleet.ssh(&node.name).map_err(broken)?;
            installer
                .run(ssh.command(mkdir.into_iter().chain(folders)))
                .await?;
            let values = context! { node => node.name.as_str(), numbers, folder => FOLDER };
            render(include_str!("volumes.yaml"), values).map_err(broken)
        });
        let mut manifest = try_join_all(each).await?.concat();
        if existing.is_empty() {
            manifest.insert_str(0, include_str!("storage-class.yaml"));
        }
        if manifest.is_empty() {
            return Ok(());
        }
        installer.apply(&manifest, None).await
    };
    installer.step("create volumes", SHORT, work).await
}

/// The numbers of the volumes that a node needs. One that was claimed keeps its data, so it is never
/// used again.
fn missing(node: &str, existing: &[PersistentVolume]) -> Vec<usize> {
    let number = |volume: &PersistentVolume| {
        let name = volume.name_any();
        name.strip_prefix(node)?
            .strip_prefix("-volume-")?
            .parse::<usize>()
            .ok()
    };
    let is_unused = |it: &&PersistentVolume| it.spec.iter().all(|spec| spec.claim_ref.is_none());
    let unused = existing.iter().filter(is_unused).filter_map(number).count();
    let next = existing
        .iter()
        .filter_map(number)
        .max()
        .map_or(0, |last| last + 1);
    (next..next + SPARE.saturating_sub(unused)).collect()
}

/// The volumes that Quorate has created.
async fn volumes(installer: &Installer<'_>) -> Vec<PersistentVolume> {
    let volumes: Api<PersistentVolume> = Api::all(installer.client.clone());
    let ours = ListParams::default().labels("app.kubernetes.io/managed-by=quorate");
    loop {
        if let Ok(all) = volumes.list(&ours).await {
            return all.items;
        }
        tokio::time::sleep(super::PAUSE).await;
    }
}
