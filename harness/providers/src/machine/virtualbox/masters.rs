//! Removes the master VMs of Quorate's boxes.
//!
//! Vagrant imports each box once, as a VM that never runs, and creates machines as linked clones of
//! it. Not even `vagrant box remove` deletes that VM. If it is missing, Vagrant imports it again.

use quorate_model::paths;
use quorate_remote::error::{MachineError, cannot};

use super::{VirtualBox, manage};
use crate::artifact::node::is_box_name;
use crate::machine::vagrant::creation_lock;
use crate::machine::vm::{Hypervisor, value};

/// Removes the master VMs that have no clone. Returns the name of each, or why it remains.
///
/// # Errors
/// Fails if VirtualBox cannot list its VMs or disks.
pub async fn remove_unused_masters() -> Result<Vec<Result<String, MachineError>>, MachineError> {
    let mut masters = VirtualBox.resource_kinds()[0].names("quorate-").await?;
    masters.retain(|vm| is_master(vm));
    if masters.is_empty() {
        return Ok(Vec::new());
    }
    // A run that is creating its machines needs a master before it has any clone.
    let lock = paths::create_private(&paths::cache())
        .and_then(|()| paths::open_lock(&creation_lock()))
        .map_err(cannot("check for other runs"))?;
    if lock.try_lock().is_err() {
        return Ok(Vec::new());
    }
    let disks = manage(["list", "--long", "hdds"]).output().await?;
    masters.retain(|master| !has_clone(master, &disks.stdout));
    let mut removed = Vec::new();
    for master in masters {
        removed.extend(remove_if_off(master).await.transpose());
    }
    Ok(removed)
}

/// Any other state, such as `saved`, means that somebody has started the VM.
async fn remove_if_off(master: String) -> Result<Option<String>, MachineError> {
    let settings = VirtualBox.state(&master).output().await?.stdout;
    if value(&settings, "VMState") != "poweroff" {
        return Ok(None);
    }
    manage(["unregistervm", &master, "--delete"])
        .output()
        .await?;
    Ok(Some(master))
}

/// Vagrant names a master `BOX_MILLISECONDS_RANDOM`.
fn is_master(vm: &str) -> bool {
    let [vm_box, time, random] = vm.split('_').collect::<Vec<_>>()[..] else {
        return false;
    };
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    is_box_name(vm_box, VirtualBox::NAME) && is_number(time) && is_number(random)
}

/// Whether another disk is based on one of the master's, according to `list --long hdds`.
fn has_clone(master: &str, disks: &str) -> bool {
    let user = format!(" {master} (UUID:");
    let (own, others): (Vec<&str>, Vec<&str>) =
        disks.split("\n\n").partition(|disk| disk.contains(&user));
    let is_own = |uuid| own.iter().any(|disk| value(disk, "UUID") == uuid);
    others.iter().any(|disk| is_own(value(disk, "Parent UUID")))
}
