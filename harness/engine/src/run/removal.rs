//! Removes what the ledger of a run lists.

use super::attach;
use super::store::{Entry, Folder, StoreError, active_faults, remove_folder};
use crate::event::REMOVAL_LOG;
use crate::machine::providers;
use crate::problem::Problem;

impl Folder {
    /// Removes everything in the ledger, newest first, and the credentials, but not the evidence.
    /// The caller must hold the run's lock. Returns what happened to each fault in a cluster
    /// that somebody else built.
    pub async fn remove(&self) -> Result<Vec<String>, StoreError> {
        let ledger = self.ledger()?;
        let mut notes = Vec::new();
        for entry in ledger.iter().rev() {
            match entry {
                Entry::Machines { provider } => {
                    let removed = async {
                        let provider = providers::by_name(provider)?;
                        let log = self.path().join(REMOVAL_LOG);
                        crate::machine::remove(provider.as_ref(), self.run(), self.path(), &log)
                            .await
                    };
                    removed.await.map_err(|error| self.machines(&error))?;
                }
                Entry::Sockets => remove_folder(&self.sockets())?,
                // Restoring the cluster releases its lock.
                Entry::Locked { file } if !self.has_changed_cluster() => {
                    attach::unlock(self, file).await;
                }
                Entry::Attached { file } => {
                    let released = attach::release(self, file, active_faults(&ledger)).await;
                    notes.extend(released.map_err(|error| {
                        let file = file.display();
                        let run = self.run();
                        let fix = format!(
                            "if the cluster no longer exists, delete {}",
                            self.path().display()
                        );
                        Problem::new(
                            format!(
                                "cannot restore the cluster of {file} after run {run}: {error}"
                            ),
                            fix,
                        )
                    })?);
                }
                _ => {}
            }
        }
        remove_folder(&self.credentials())?;
        if !ledger.is_empty() {
            self.enter(&Entry::Removed)?;
        }
        Ok(notes)
    }

    /// Removes what a run left behind, if the run has ended. Returns the same as [`Self::remove`].
    pub async fn remove_orphan(&self) -> Result<Vec<String>, StoreError> {
        let in_progress = || {
            Problem::new(
                format!("run {} is still in progress", self.run()),
                "stop it first with Ctrl-C",
            )
        };
        let _alive = self.hold()?.ok_or_else(in_progress)?;
        self.remove().await
    }
}
