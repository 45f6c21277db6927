//! Looks after the persistent cluster between runs, in a process of its own.

use std::convert::Infallible;
use std::time::Duration;

use quorate_builder::registry::Registry;
use quorate_model::problem::Error;
use quorate_model::record::Recorder;
use quorate_providers::artifact::images::Images;
use quorate_providers::machine::disk;
use quorate_remote::fleet::Fleet;
use quorate_remote::ssh::Ssh;
use tokio::time::sleep;

use super::{ClusterRecord, PersistentCluster, SERVING, is_clean};
use crate::cluster::images;
use crate::cluster::volumes::Volumes;
use crate::state::{LEDGER, RunDirectory, StoreError};

/// The lock that the daemon holds for as long as it runs.
pub(super) const RUNNING: &str = "daemon.lock";
/// How often it looks whether a run wants the cluster, or has ended.
const INTERVAL: Duration = Duration::from_millis(200);
const TRIM_INTERVAL: Duration = Duration::from_secs(60);

impl PersistentCluster {
    /// Whether the cluster should have a daemon, but has none.
    pub fn needs_daemon(&self) -> Result<bool, StoreError> {
        Ok(ClusterRecord::exists(&self.directory) && self.directory.try_lock(RUNNING)?.is_some())
    }

    /// Serves images and volumes whenever no run does, and cleans up after runs that were killed. Ends
    /// when the cluster is removed.
    pub async fn run_daemon(&self) -> Result<(), Error> {
        let Some(_running) = self.directory.try_lock(RUNNING)? else {
            return Ok(());
        };
        while let Some(record) = self.record() {
            // If that fails, the next command tries again, and shows the error.
            let has_failed = self.clean_up().await.is_err();
            if has_failed || is_clean(&self.directory)? {
                self.serve(&record).await?;
            }
            sleep(INTERVAL).await;
        }
        Ok(())
    }

    /// Serves until the ledger gets another entry.
    async fn serve(&self, record: &ClusterRecord) -> Result<(), Error> {
        let directory = &self.directory;
        let before = self.ledger_size();
        // A run that holds the cluster now may have written its entry already.
        let Some(_serving) = self.try_acquire()?.and(directory.try_lock(SERVING)?) else {
            return Ok(());
        };
        let recorder = Recorder::unwritten();
        let images = Images::new(&recorder);
        images.adopt(images::used(directory)?);
        let cluster = record.cluster()?;
        let nodes = cluster.nodes().map(|it| it.name.as_str());
        let registry = Registry::start(
            &images,
            nodes,
            &directory.path().join("ssh"),
            &directory.sockets(),
            &recorder,
        );
        let volumes = Volumes::new(
            directory,
            &ClusterRecord::access(directory),
            cluster.masters().map(|it| it.ip).collect(),
        );
        let fleet = record.fleet(directory)?;
        let unchanged = async {
            while self.ledger_size() == before && ClusterRecord::exists(directory) {
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = unchanged => {}
            never = Box::pin(trim_periodically(&fleet, directory)) => match never {},
            never = Box::pin(volumes.provide()) => match never {},
        }
        registry.stop().await;
        Ok(images::add(&images, directory)?)
    }

    fn ledger_size(&self) -> Option<u64> {
        Some(self.directory.path().join(LEDGER).metadata().ok()?.len())
    }
}

/// Returns the space of deleted files to the host. Otherwise, the disks of the machines only grow.
async fn trim_periodically(fleet: &Fleet, directory: &RunDirectory) -> Infallible {
    loop {
        sleep(TRIM_INTERVAL).await;
        for machine in fleet.machines() {
            let ssh = Ssh::new(machine.name.as_str(), fleet.logins(), &directory.sockets());
            if let Err(error) = disk::trim(&ssh).output().await {
                tracing::debug!(%error, "the disks of {} were not trimmed", machine.name);
            }
        }
    }
}
