//! Removes the resources listed in a run's ledger, at the end of a run or for `quorate clean`.

use std::path::Path;

use futures::future::LocalBoxFuture;
use quorate_model::event::REMOVAL_LOG;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_providers::machine::providers;
use quorate_state::{Entry, Ownership, RunDirectory, StoreError, remove_directory};

use super::existing::restoration::{Restoration, RestorationNotes};

/// Cleans up each selected run whose owner is `owner`, and prints `message` for it. Continues after
/// errors, and returns the first one.
pub async fn clean_up_runs(
    is_selected: fn(&RunDirectory) -> bool,
    owner: Ownership,
    message: &str,
) -> Result<(), StoreError> {
    let mut result = Ok(());
    for directory in RunDirectory::all()?.into_iter().filter(is_selected) {
        // Hold the lock, so that no other run takes the cluster between the check and the removal.
        if let Ok(Some(lock)) = directory.hold()
            && directory
                .recorded_ownership(&lock)
                .is_ok_and(|found| found == owner)
        {
            output::say(format!("{message} (run {})", directory.run()));
            let notes = remove_resources(&directory).await;
            result = result.and(notes.map(|notes| notes.iter().for_each(output::say)));
        }
    }
    result
}

/// Removes everything in the ledger, newest first, and then the credentials. Artifacts are
/// kept. The caller must hold the run's lock.
///
/// For an existing cluster, returns notes about each fault and each object that had to be kept.
pub fn remove_resources(
    directory: &RunDirectory,
) -> LocalBoxFuture<'_, Result<Vec<String>, StoreError>> {
    Box::pin(remove_entries(directory))
}

async fn remove_entries(directory: &RunDirectory) -> Result<Vec<String>, StoreError> {
    let ledger = directory.ledger()?;
    let mut notes = Vec::new();
    for entry in ledger.iter().rev() {
        match entry {
            Entry::Machines { provider } => {
                let removed = async {
                    let provider = providers::by_name(provider)?;
                    let log = directory.path().join(REMOVAL_LOG);
                    quorate_providers::machine::remove(
                        provider.as_ref(),
                        directory.run(),
                        directory.path(),
                        &log,
                    )
                    .await
                };
                removed.await.map_err(|error| directory.machines(&error))?;
            }
            Entry::Sockets => remove_directory(&directory.sockets())?,
            // If the cluster was changed, restoring it releases the lock instead.
            Entry::Locked { file, .. } if !directory.has_changed_cluster() => {
                if let Ok(Some(restoration)) = Restoration::open(directory, file) {
                    restoration.unlock().await;
                }
            }
            Entry::Existing { file } => notes = restore(directory, file).await?,
            _ => {}
        }
    }
    remove_directory(&directory.credentials())?;
    remove_directory(&directory.path().join("ssh"))?;
    if !ledger.is_empty() {
        directory.record(&Entry::Removed)?;
    }
    Ok(notes)
}

async fn restore(directory: &RunDirectory, file: &Path) -> Result<Vec<String>, Problem> {
    let restored = match Restoration::open(directory, file) {
        Ok(Some(restoration)) => restoration.run().await,
        Ok(None) => return Ok(vec!["the cluster's machines no longer exist".to_owned()]),
        Err(error) => Err(error),
    };
    let lines = match restored {
        Ok(RestorationNotes { notes, leftovers }) if leftovers.is_empty() => return Ok(notes),
        Ok(RestorationNotes {
            mut notes,
            leftovers,
        }) => {
            notes.extend(
                leftovers
                    .iter()
                    .map(|leftover| format!("not removed: {leftover}")),
            );
            notes
        }
        Err(error) => vec![error.to_string()],
    };
    let run = directory.run();
    Err(Problem::new(
        format!(
            "cannot fully restore the cluster described by {} after run {run}:\n  {}",
            file.display(),
            lines.join("\n  ")
        ),
        format!(
            "fix the cause, then run `quorate clean {run}`. It uses the run's copy of the cluster \
             file, so correct any `power` command in {}. If the cluster no longer exists, delete {}",
            directory.cluster_file().display(),
            directory.path().display()
        ),
    ))
}

/// Locks a finished run and calls [`remove_resources`]. Fails if the run is still in progress.
pub async fn remove_orphan(directory: &RunDirectory) -> Result<Vec<String>, StoreError> {
    let in_progress = || {
        Problem::new(
            format!("run {} is still in progress", directory.run()),
            "stop it first with Ctrl-C",
        )
    };
    let _alive = directory.hold()?.ok_or_else(in_progress)?;
    remove_resources(directory).await
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use quorate_state::LEDGER;

    use super::*;

    #[tokio::test]
    async fn remove_deletes_credentials_even_with_an_empty_ledger() {
        let (_temp, directory) = RunDirectory::temporary();
        std::fs::create_dir(directory.credentials()).unwrap();
        remove_resources(&directory).await.unwrap();
        assert!(!directory.credentials().exists());
    }

    #[tokio::test]
    async fn remove_orphan_rejects_a_run_in_progress() {
        let (_temp, directory) = RunDirectory::temporary();
        let sockets = directory.sockets();
        std::fs::create_dir(&sockets).unwrap();
        directory.record(&Entry::Sockets).unwrap();
        let alive = directory.hold().unwrap();
        assert!(remove_orphan(&directory).await.is_err());
        assert!(sockets.exists());
        assert_eq!(
            directory.remains().await.unwrap(),
            [format!("directory {}", sockets.display())]
        );
        drop(alive);
        std::fs::remove_dir(sockets).unwrap();
    }

    #[tokio::test]
    async fn remove_orphan_ignores_paths_in_the_ledger() {
        let (temp, directory) = RunDirectory::temporary();
        let precious = temp.path().join("precious");
        std::fs::create_dir(&precious).unwrap();
        let line = format!("{{\"kind\":\"directory\",\"path\":{precious:?}}}\n");
        std::fs::write(directory.path().join(LEDGER), line).unwrap();
        assert_eq!(directory.ledger().unwrap(), [Entry::Sockets]);
        remove_orphan(&directory).await.unwrap();
        assert_eq!(directory.ownership().unwrap(), Ownership::Nothing);
        assert!(precious.exists());
    }

    #[tokio::test]
    async fn remove_orphan_rejects_a_directory_that_others_can_write_to() {
        let (temp, directory) = RunDirectory::temporary();
        std::fs::set_permissions(temp.path(), PermissionsExt::from_mode(0o777)).unwrap();
        assert!(remove_orphan(&directory).await.is_err());
    }
}
