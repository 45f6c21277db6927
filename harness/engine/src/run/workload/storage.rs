//! The default storage class: folders on the nodes, as in kind.
//!
//! The volumes are created in advance. A provisioner would need an image, and faults could hit it.

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::Api;
use kube::api::ListParams;
use minijinja::context;

use super::SHORT;
use super::install::Installer;
use crate::engine::failure::{Result, broken};
use crate::model::{Machine, WorkloadPart};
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

/// Gives each node unused volumes.
pub(super) async fn provide(installer: &Installer<'_>) -> Result<()> {
    let Testbed {
        scenario, fleet, ..
    } = installer.testbed;
    let work = async {
        let count = used(installer).await + SPARE;
        let nodes: Vec<&Machine> = scenario.topology.nodes().collect();
        let create_folders = nodes.iter().map(async |node| {
            let mkdir = ["mkdir", "--parents", "--mode=777"].map(str::to_owned);
            let folders = (0..count).map(|number| format!("{FOLDER}/{number}"));
            let ssh = fleet.ssh(&node.name).map_err(broken)?;
            installer
                .run(ssh.command(mkdir.into_iter().chain(folders)))
                .await
        });
        try_join_all(create_folders).await?;
        let nodes: Vec<String> = nodes.iter().map(|node| node.name.to_string()).collect();
        let numbers: Vec<usize> = (0..count).collect();
        let values = context! { nodes, numbers, folder => FOLDER };
        let manifest = render(include_str!("storage.yaml"), values).map_err(broken)?;
        installer.apply(&manifest, None).await
    };
    installer.step("create volumes", SHORT, work).await
}

/// How many volumes have been claimed. They keep their data, so they are never used again.
async fn used(installer: &Installer<'_>) -> usize {
    let volumes: Api<PersistentVolume> = Api::all(installer.client.clone());
    let is_used = |it: &&PersistentVolume| it.spec.iter().any(|spec| spec.claim_ref.is_some());
    loop {
        if let Ok(all) = volumes.list(&ListParams::default()).await {
            return all.iter().filter(is_used).count();
        }
        tokio::time::sleep(super::PAUSE).await;
    }
}
