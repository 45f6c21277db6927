//! Creates the default StorageClass. Its provisioner is in `cluster/volumes.rs`.

use quorate_engine::failure::Result;
use quorate_model::STORAGE_CLASS;

use super::CHANGE_TIMEOUT;
use super::install::Installer;

/// Creates the StorageClass, unless the scenario runs no user code or brings its own with this
/// name.
pub(super) async fn provide(installer: &Installer<'_>) -> Result<()> {
    let testbed = installer.testbed;
    let mut objects = testbed
        .workloads
        .parts()
        .flat_map(|rendered| &rendered.manifest.objects);
    if !testbed.scenario.runs_user_code()
        || objects.any(|object| object.kind == "StorageClass" && object.name == STORAGE_CLASS)
    {
        return Ok(());
    }
    let work = installer.apply(include_str!("storage-class.yaml"), None);
    installer
        .step("create the storage class", CHANGE_TIMEOUT, work)
        .await
}
