//! The folder of a batch. It lists each run before that begins, so nothing is lost if the batch
//! is killed. The results are in the folders of the runs.

use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use jiff::Timestamp;
use quorate_model::record::EVENTS;
use quorate_model::{paths, secret};

use crate::ledger::{LEDGER, Ledger};

/// The folder of a batch that this process works on.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) folder: PathBuf,
    /// Keeps [`tidy`] from deleting a running batch. The kernel releases it even if the process is killed.
    _lock: File,
}

impl Store {
    pub(crate) fn create() -> Result<Self, Box<dyn Error>> {
        let started = Timestamp::now().strftime("%Y%m%d-%H%M%S");
        let folder = root().join(format!("{started}-{:04x}", rand::random::<u16>()));
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        Self::lock(folder)
    }

    fn lock(folder: PathBuf) -> Result<Self, Box<dyn Error>> {
        let lock = File::create(folder.join("lock"))?;
        lock.try_lock()?;
        Ok(Self {
            folder,
            _lock: lock,
        })
    }

    /// Replaces the ledger. It is on disk when this returns, and never half written.
    pub(crate) fn save(&self, ledger: &Ledger) -> Result<(), String> {
        let path = self.folder.join(LEDGER);
        let write = || -> std::io::Result<()> {
            let new = path.with_extension("new");
            let mut file = File::create(&new)?;
            file.write_all(&serde_json::to_vec(&secret::masked(ledger))?)?;
            file.sync_all()?;
            std::fs::rename(new, &path)
        };
        write().map_err(|error| format!("{}: {}", path.display(), paths::explain(&error)))
    }
}

fn root() -> PathBuf {
    paths::state().join("batches")
}

/// The folders of all batches on this host, oldest first.
pub fn all() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root()).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    folders.retain(|folder| folder.join(LEDGER).is_file());
    folders.sort();
    folders
}

/// Deletes the batch whose runs have all been deleted.
pub fn tidy() -> std::io::Result<()> {
    for folder in all() {
        let is_empty = Ledger::read(&folder).is_ok_and(|ledger| {
            let mut runs = ledger.folders(&folder).into_iter();
            !runs.any(|run| run.join(EVENTS).exists())
        });
        if is_empty && let Ok(store) = Store::lock(folder) {
            std::fs::remove_dir_all(&store.folder)?;
        }
    }
    Ok(())
}
