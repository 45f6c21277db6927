//! The background process that maintains the persistent cluster between runs.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use quorate_builder::registry::Registry;
use quorate_model::problem::Error;
use quorate_model::record::Recorder;
use quorate_providers::artifact::images::Images;
use quorate_providers::machine::disk;
use quorate_remote::fleet::Fleet;
use quorate_remote::ssh::Ssh;
use quorate_state::{LEDGER, RunDirectory, StoreError};
use tokio::time::sleep;

use super::{ClusterRecord, PersistentCluster, SERVING_LOCK, is_clean};
use crate::cluster::images;
use crate::cluster::volumes::Volumes;

/// The lock file that the daemon holds while it runs.
pub(super) const DAEMON_LOCK: &str = "daemon.lock";
/// How often the daemon checks whether a run has started or ended.
const INTERVAL: Duration = Duration::from_millis(200);
const TRIM_INTERVAL: Duration = Duration::from_secs(60);

impl PersistentCluster {
    /// Returns whether the cluster needs a daemon and none is running.
    pub fn needs_daemon(&self) -> Result<bool, StoreError> {
        Ok(ClusterRecord::exists(&self.directory)
            && self.directory.try_lock(DAEMON_LOCK)?.is_some())
    }

    /// Serves images and volumes between runs, and cleans up after killed runs. Returns when the
    /// cluster is removed, or immediately if another daemon is running.
    pub fn run_daemon(&self) -> LocalBoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let Some(_running) = self.directory.try_lock(DAEMON_LOCK)? else {
                return Ok(());
            };
            while let Some(record) = self.record()? {
                // If cleanup fails, the next command retries it and reports the error.
                let has_failed = self.clean_up().await.is_err();
                if has_failed || is_clean(&self.directory)? {
                    self.serve(&record).await?;
                }
                sleep(INTERVAL).await;
            }
            Ok(())
        })
    }

    /// Serves images and volumes until the ledger changes, which means that a run has started.
    async fn serve(&self, record: &ClusterRecord) -> Result<(), Error> {
        let directory = &self.directory;
        let before = self.ledger_size();
        // Skip serving if a run holds the cluster, since it may have written its entry already.
        let Some(_serving) = self.try_acquire()?.and(directory.try_lock(SERVING_LOCK)?) else {
            return Ok(());
        };
        let recorder = Recorder::unwritten();
        let images = Images::new(&recorder);
        images.adopt(images::recorded_digests(directory)?);
        let cluster = record.cluster()?;
        let nodes = cluster.nodes().map(|node| &node.name);
        let registry = Registry::start(
            &images,
            nodes,
            &directory.path().join("ssh"),
            &directory.sockets(),
            &recorder,
        );
        let volumes = Volumes::new(
            directory,
            &record.machines(directory)?,
            &ClusterRecord::access(directory),
            &recorder,
            cluster.masters().map(|master| master.ip).collect(),
        );
        let fleet = record.fleet(directory)?;
        let unchanged = async {
            while self.ledger_size() == before && ClusterRecord::exists(directory) {
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = unchanged => {}
            never = Box::pin(trim_periodically(&fleet, directory)) => never,
            never = Box::pin(volumes.provide()) => never,
        }
        registry.stop().await;
        Ok(images::add(&images, directory)?)
    }

    fn ledger_size(&self) -> Option<u64> {
        Some(self.directory.path().join(LEDGER).metadata().ok()?.len())
    }
}

/// Periodically returns freed space to the host. Otherwise, the machines' disk images only grow.
async fn trim_periodically(fleet: &Fleet, directory: &RunDirectory) -> ! {
    loop {
        sleep(TRIM_INTERVAL).await;
        for machine in fleet.machines() {
            let ssh = Ssh::new(&machine.name, fleet.logins(), &directory.sockets());
            if let Err(error) = disk::trim(&ssh).output().await {
                tracing::debug!(%error, "failed to trim the disks of {}", machine.name);
            }
        }
    }
}
