//! The persistent cluster: that of `quorate up`, which stays until `quorate down`.
//!
//! It belongs to the run that built it. Later runs take that run's lock, and write their faults and
//! objects into its ledger. If the last entry there is not `up`, a run has left something behind.
//!
//! `borrow` runs a scenario on it. Its `record` says what it was built from, and `renewal` replaces
//! rebuilt images. `leftovers` cleans up after a killed run. Between runs, the `daemon` serves images
//! and volumes. Any other damage is not repaired: the user rebuilds the cluster.

mod borrow;
mod daemon;
mod leftovers;
mod record;
mod renewal;

use std::path::PathBuf;
use std::time::Duration;

pub(super) use borrow::{find, run};
use futures::future::try_join_all;
use quorate_model::problem::{Error, Problem};
use quorate_model::{Cluster, State};
use quorate_remote::fleet::Fleet;
pub use record::ClusterRecord;
use tokio_util::sync::CancellationToken;

use crate::state::{Entry, RunDirectory, RunLock, StoreError};

/// The fix for a persistent cluster that is no longer usable.
const REBUILD: &str = "run `quorate down` and then `quorate up`";
/// Held by the process that serves images and volumes.
const SERVING: &str = "serving.lock";
/// How often to try a lock.
const POLL: Duration = Duration::from_millis(100);
/// How many times to try a lock before telling the user why we are waiting.
const QUIET_ATTEMPTS: u32 = 10;

/// The cluster of `quorate up`.
#[derive(Debug)]
pub struct PersistentCluster {
    directory: RunDirectory,
}

/// The cluster while no other command can use it.
#[derive(Debug)]
pub struct LockedCluster {
    directory: RunDirectory,
    _alive: RunLock,
}

/// The cluster while a run uses it.
#[derive(Debug)]
pub(super) struct BorrowedCluster {
    held: LockedCluster,
    pub(super) record: ClusterRecord,
    _serving: RunLock,
}

impl PersistentCluster {
    /// The cluster, if one is up on this host.
    pub fn find() -> Result<Option<Self>, StoreError> {
        // `quorate runs --machines` reports ledgers that cannot be read.
        let mut directories = RunDirectory::all()?.into_iter();
        let found = directories.rfind(|it| it.ledger().is_ok_and(|it| it.contains(&Entry::Up)));
        Ok(found.map(|directory| Self { directory }))
    }

    /// Fails if a cluster is up that [`Self::find`] misses, because its ledger cannot be read.
    pub fn check_ledgers() -> Result<(), StoreError> {
        let mut directories = RunDirectory::all()?;
        directories.retain(ClusterRecord::exists);
        directories.iter().try_for_each(|it| it.ledger().map(drop))
    }

    /// What it was built from. `None` if Kubernetes could not be installed on its machines.
    pub fn record(&self) -> Option<ClusterRecord> {
        ClusterRecord::read(&self.directory)
    }

    /// Returns its machines, its kubeconfig, and the directory with its ssh configurations, without
    /// taking its lock.
    pub(crate) fn for_reading(&self) -> Option<(Cluster, PathBuf, PathBuf)> {
        let cluster = self.record()?.cluster().ok()?;
        let kubeconfig = ClusterRecord::access(&self.directory).identity();
        Some((cluster, kubeconfig, self.directory.path().join("ssh")))
    }

    /// Waits until no other command uses it. Says so if that takes a while.
    pub async fn hold(self, say: impl Fn(&str)) -> Result<LockedCluster, StoreError> {
        let mut attempts = 0;
        loop {
            if let Some(held) = self.try_acquire()? {
                return Ok(held);
            }
            attempts += 1;
            if attempts == QUIET_ATTEMPTS {
                say(
                    "waiting until the cluster is free: a console or a run has it, or its faults are being reverted",
                );
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn try_acquire(&self) -> Result<Option<LockedCluster>, StoreError> {
        Ok(self.directory.hold()?.map(|_alive| LockedCluster {
            directory: self.directory.clone(),
            _alive,
        }))
    }

    /// Reverts what a killed run has left, unless another command has the cluster. Returns what was done.
    pub async fn clean_up(&self) -> Result<Vec<String>, Error> {
        match self.try_acquire()? {
            Some(held) if !is_clean(&self.directory)? && held.record().is_some() => {
                let (taken, notes) = held.take().await?;
                taken.return_cluster(true).await.map(|()| notes)
            }
            _ => Ok(Vec::new()),
        }
    }
}

impl LockedCluster {
    pub(super) fn record(&self) -> Option<ClusterRecord> {
        ClusterRecord::read(&self.directory)
    }

    /// Removes the cluster, and waits until its daemon has ended.
    pub async fn remove(self) -> Result<(), StoreError> {
        ClusterRecord::forget(&self.directory)?;
        lock(&self.directory, daemon::RUNNING).await?;
        self.directory.remove().await.map(drop)
    }

    /// Takes the cluster for a run, after cleaning up what an earlier run has left. Returns a note for
    /// each cleanup action, and fails if a machine has stopped outside of a run.
    pub(super) async fn take(self) -> Result<(BorrowedCluster, Vec<String>), Error> {
        let record = self.record().ok_or("the cluster is gone")?;
        self.directory.restore_sockets()?;
        let was_clean = is_clean(&self.directory)?;
        if was_clean {
            require_running(&record.fleet(&self.directory)?).await?;
        }
        self.directory.enter(&Entry::Taken)?;
        let _serving = lock(&self.directory, SERVING).await?;
        let taken = BorrowedCluster {
            held: self,
            record,
            _serving,
        };
        if was_clean {
            return Ok((taken, Vec::new()));
        }
        let notes = taken.remove_leftovers().await?;
        // The objects of earlier runs are gone now, and the user may create others with their names.
        taken.directory().enter(&Entry::Up)?;
        taken.directory().enter(&Entry::Taken)?;
        Ok((taken, notes))
    }
}

impl BorrowedCluster {
    pub(super) fn directory(&self) -> &RunDirectory {
        &self.held.directory
    }

    /// Gives it back to its daemon. `is_clean` says whether the run cleaned up after itself.
    pub(super) async fn return_cluster(self, is_clean: bool) -> Result<(), Error> {
        // A machine can also stop without a fault, for example if a `run` step powers it off.
        let fleet = self.record.fleet(self.directory())?;
        if !is_clean || require_running(&fleet).await.is_err() {
            self.remove_leftovers().await?;
        }
        leftovers::clear_writes(self.directory()).await;
        Ok(self.directory().enter(&Entry::Up)?)
    }

    async fn remove_leftovers(&self) -> Result<Vec<String>, Problem> {
        Box::pin(leftovers::remove(self.directory(), &self.record))
            .await
            .map_err(|error| {
                Problem::new(
                    format!("cannot clean up after a run on the persistent cluster: {error}"),
                    REBUILD,
                )
            })
    }
}

/// Fails if a machine is not running, for example because the host has rebooted.
async fn require_running(fleet: &Fleet) -> Result<(), Error> {
    let cancel = CancellationToken::new();
    let each = fleet
        .machines()
        .map(|machine| fleet.state(&machine.name, &cancel));
    for (machine, report) in fleet.machines().zip(try_join_all(each).await?) {
        let state = report.state;
        if state != State::Running {
            let problem = format!("{} of the persistent cluster is {state}", machine.name);
            return Err(Problem::new(problem, REBUILD).into());
        }
    }
    Ok(())
}

fn is_clean(directory: &RunDirectory) -> Result<bool, StoreError> {
    Ok(directory.ledger()?.last() == Some(&Entry::Up))
}

/// Waits for a lock that the daemon is about to release.
async fn lock(directory: &RunDirectory, name: &str) -> Result<RunLock, StoreError> {
    loop {
        if let Some(lock) = directory.try_lock(name)? {
            return Ok(lock);
        }
        tokio::time::sleep(POLL).await;
    }
}
