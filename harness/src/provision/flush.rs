//! Writes everything that was installed to the disks of the machines.
//!
//! Linux keeps new files in memory for half a minute. After a power cut in that time they are empty, and the scenario would blame the
//! cluster.

use std::time::Duration;

use futures::future::try_join_all;

use super::{Provisioner, Result};
use crate::model::Machine;

const DEADLINE: Duration = Duration::from_secs(120);

/// Does nothing in containers: the host keeps their files, even if they are killed.
pub(super) async fn flush(provisioner: &Provisioner) -> Result {
    let flush_one = async |machine: &Machine| {
        let work = |_| provisioner.script(machine, "sync", "sync", &[]);
        provisioner.step("write all files to the disk", Some(machine), DEADLINE, work).await
    };
    let machines = provisioner.topology.machines.values().filter(|_| !provisioner.in_containers());
    try_join_all(machines.map(flush_one)).await.map(drop)
}
