//! Creates the StorageClasses. Their provisioner is in `cluster/volumes`.

use minijinja::context;
use quorate_engine::failure::{Result, run_error};
use quorate_model::{MOVABLE_STORAGE_CLASS, STORAGE_CLASS};
use quorate_remote::template::render;

use super::CHANGE_TIMEOUT;
use super::install::Installer;

/// The provisioner of volumes that stay on one node.
pub(crate) const LOCAL_PROVISIONER: &str = "quorate/disk";
/// The provisioner of volumes that move between nodes.
pub(crate) const MOVABLE_PROVISIONER: &str = "quorate/movable-disk";

/// Creates each StorageClass, unless the scenario claims no volumes or brings its own with that
/// name.
pub(super) async fn provide(installer: &Installer<'_>) -> Result<()> {
    let testbed = installer.testbed;
    let mut classes = Vec::new();
    for (name, provisioner) in [
        (STORAGE_CLASS, LOCAL_PROVISIONER),
        (MOVABLE_STORAGE_CLASS, MOVABLE_PROVISIONER),
    ] {
        let mut objects = testbed
            .workloads
            .parts()
            .flat_map(|rendered| &rendered.manifest.objects);
        if !objects.any(|object| object.kind == "StorageClass" && object.name == name) {
            let values = context! { name, provisioner, is_default => name == STORAGE_CLASS };
            classes.push(render(include_str!("storage-class.yaml"), values).map_err(run_error)?);
        }
    }
    if !testbed.scenario.may_claim_volumes() || classes.is_empty() {
        return Ok(());
    }
    let manifest = classes.join("\n---\n");
    installer
        .step(
            "create the storage classes",
            CHANGE_TIMEOUT,
            installer.apply(&manifest, None),
        )
        .await
}
