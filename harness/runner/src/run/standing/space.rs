//! Keeps the standing cluster from filling the disk of the host.

use std::convert::Infallible;
use std::time::Duration;

use quorate_machines::machine::ssh::Ssh;
use quorate_machines::machine::{Fleet, disk};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::run::store::RunFolder;
use crate::run::watchdog::lack_of_space;

/// The free bytes that are left to the host's other programs.
const RESERVE: u64 = 1 << 30;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const TRIM_INTERVAL: Duration = Duration::from_secs(60);

/// Trims the disks of the machines, and pauses the machines if the host runs out of space anyway.
/// The next command that uses the cluster resumes them.
pub(super) async fn guard(fleet: &Fleet, folder: &RunFolder) -> Infallible {
    tokio::select! {
        never = keep_trimming(fleet, folder) => never,
        never = pause_when_full(fleet, folder) => never,
    }
}

async fn pause_when_full(fleet: &Fleet, folder: &RunFolder) -> Infallible {
    if let Ok(built) = fleet.as_built()
        && let Some(storage) = built.provider.storage().await
    {
        loop {
            // A run that has just taken the cluster watches the space itself.
            if lack_of_space(&storage, RESERVE).is_some()
                && let Ok(Some(_held)) = folder.hold()
            {
                pause(fleet).await;
                break;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
    std::future::pending().await
}

async fn keep_trimming(fleet: &Fleet, folder: &RunFolder) -> Infallible {
    loop {
        sleep(TRIM_INTERVAL).await;
        for machine in fleet.machines() {
            let ssh = Ssh::new(machine.name.as_str(), fleet.logins(), &folder.sockets());
            if let Err(error) = disk::trim(&ssh).output().await {
                tracing::debug!(%error, "the disks of {} were not trimmed", machine.name);
            }
        }
    }
}

async fn pause(fleet: &Fleet) {
    for machine in fleet.machines() {
        if let Err(error) = fleet.pause(&machine.name, &CancellationToken::new()).await {
            tracing::debug!(%error, "{} was not paused", machine.name);
        }
    }
}
