//! Run directories and their ledgers.
//!
//! A run records each resource in its ledger before creating it, so that `quorate clean` can remove
//! everything even if the run is killed.
//!
//! This crate is internal to Quorate and has no stable API.

pub mod retention;
pub mod trust;

use std::collections::BTreeMap;
use std::fs::{DirBuilder, DirEntry, File, TryLockError};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ipnet::Ipv4Net;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_model::event::EventKind;
use quorate_model::history::log;
use quorate_model::named::named;
use quorate_model::problem::Problem;
use quorate_model::record::EVENT_LOG_FILE;
use quorate_model::stored::{self, Stored};
use quorate_model::{FaultAction, MachineName, Object, paths};
use quorate_providers::machine::{providers, site};
use quorate_remote::error::MachineError;
use quorate_steps::fault::active::FaultTracker;
use serde::{Deserialize, Serialize};

/// The name of the ledger in a run's directory.
pub const LEDGER: &str = "ledger.jsonl";
const LOCK: &str = "lock";
/// The marker file that identifies a run as a Rust test.
const TEST_MARKER: &str = "test";
const SUBDIRECTORIES: [&str; 6] = [
    "vagrant",
    "ssh",
    "credentials",
    "logs",
    "rendered",
    "machines",
];
/// The format of the UTC start time with which each run ID begins.
pub const RUN_ID_TIME_FORMAT: &str = "%Y%m%d-%H%M%S";

/// A ledger entry: a resource that a run creates outside its directory, or a change in its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Entry {
    /// Machines and their network.
    Machines { provider: String },
    /// The run's socket directory. See `RunDirectory::sockets`.
    #[serde(rename = "directory")]
    Sockets,
    /// The lock on the existing cluster described by `file`. The Vagrant IDs distinguish its
    /// machines from later ones with the same names.
    Locked {
        file: PathBuf,
        vagrant_ids: Vec<String>,
    },
    /// The run may have changed the existing cluster described by `file`.
    Existing { file: PathBuf },
    /// The active faults on an existing or persistent cluster, in order of injection. Replaces any
    /// earlier list.
    Faults {
        active: Vec<(MachineName, FaultAction)>,
    },
    /// Objects that the scenario's workload is about to create.
    Objects { objects: Vec<Object> },
    /// The UIDs of the workload's objects, once they exist.
    Created { uids: BTreeMap<String, String> },
    /// Clients are writing to an application. `advice` tells the user how to delete their data.
    Writes { application: String, advice: String },
    /// The clients' data has been deleted from an application.
    WritesDeleted { application: String },
    /// The cluster is persistent, and contains no leftovers from a run.
    Up,
    /// The cluster is available for a later run to reuse.
    Left {
        /// Identifies the cluster's build inputs.
        #[serde(rename = "made")]
        fingerprint: String,
        /// The machines' network.
        network: Ipv4Net,
    },
    /// A later run has taken the cluster.
    Taken,
    /// Everything in the earlier entries has been removed.
    Removed,
}

impl Stored for Entry {
    const MIGRATIONS: &[stored::Migration] = &[stored::UNCHANGED];
}

/// An error while accessing a run directory, or while removing a resource in its ledger.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(String);

impl From<Problem> for StoreError {
    fn from(problem: Problem) -> Self {
        Self(problem.into())
    }
}

impl StoreError {
    /// Returns a function that adds `path` to an I/O error.
    pub fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Self + use<> {
        let path = path.display().to_string();
        move |error| Self(format!("{path}: {}", paths::explain(&error)))
    }
}

/// A run's directory, which holds its ledger, credentials, event log and artifacts.
#[derive(Debug, Clone)]
pub struct RunDirectory {
    path: PathBuf,
    run: String,
}

/// A file lock in a run directory. The kernel releases it even if the process is killed.
#[derive(Debug)]
pub struct RunLock {
    _lock: File,
}

named! {
    /// The party responsible for the resources that a run created.
    pub enum Ownership {
        /// The run is in progress.
        Alive = "alive",
        /// The cluster is persistent, and stays until `quorate down`.
        Up = "up",
        /// The run has ended and left its cluster for a later one.
        Left = "left",
        /// The run has ended without removing its machines.
        Orphaned = "orphaned",
        /// The run has left nothing behind.
        Nothing = "nothing left",
    }
}

impl RunDirectory {
    /// Creates the directory of a new run and locks it.
    pub fn create() -> Result<(Self, RunLock), StoreError> {
        paths::create_private(&runs()).map_err(StoreError::file(&runs()))?;
        let directory = loop {
            let started = Timestamp::now().strftime(RUN_ID_TIME_FORMAT);
            let run = format!("{started}-{:04x}", rand::random::<u16>());
            let path = runs().join(&run);
            match DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => break Self { path, run },
                // A concurrent run generated the same ID. Try another.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => return Err(StoreError::file(&path)(error)),
            }
        };
        for name in SUBDIRECTORIES {
            let path = directory.path.join(name);
            paths::create_private(&path).map_err(StoreError::file(&path))?;
        }
        let lock = directory.lock_file(LOCK)?;
        // Block, because `quorate runs --machines` may hold the lock briefly.
        lock.lock().map_err(StoreError::file(&directory.path))?;
        Ok((directory, RunLock { _lock: lock }))
    }

    /// Returns all runs on this host, oldest first.
    pub fn all() -> Result<Vec<Self>, StoreError> {
        Self::all_in(&runs())
    }

    /// Creates an empty run in a private temporary directory, for tests.
    #[doc(hidden)]
    pub fn temporary() -> (tempfile::TempDir, Self) {
        let temp = trust::private_directory();
        let name = temp
            .path()
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        let run = name.trim_start_matches('.').to_owned();
        let path = temp.path().join(&run);
        std::fs::create_dir(&path).expect("the temporary directory is writable");
        (temp, Self { run, path })
    }

    /// Returns all runs under `path`, oldest first.
    pub fn all_in(path: &Path) -> Result<Vec<Self>, StoreError> {
        trust::check([path]).map_err(StoreError)?;
        let entries = match std::fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(StoreError::file(path))?,
        };
        let directories = entries.flatten().filter(|entry| entry.path().is_dir());
        let directory = |entry: DirEntry| Self {
            run: entry.file_name().to_string_lossy().into(),
            path: entry.path(),
        };
        let mut directories: Vec<Self> = directories.map(directory).collect();
        directories.sort_by(|one, other| one.run.cmp(&other.run));
        Ok(directories)
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the run ID, such as `20260101-120000-00a1`.
    pub fn run(&self) -> &str {
        &self.run
    }

    /// Returns the directory for ssh sockets. It is in `/tmp`, because socket paths must be short.
    pub fn sockets(&self) -> PathBuf {
        PathBuf::from("/tmp").join(site::prefix(&self.run))
    }

    /// Returns the names of the machines that have an ssh configuration. Empty for a run that
    /// reused another run's cluster.
    pub fn logins(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.path.join("ssh"));
        let mut names: Vec<String> = files
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".conf")?.to_owned()))
            .collect();
        names.sort();
        names
    }

    /// Returns the directory that holds the cluster's credentials.
    pub fn credentials(&self) -> PathBuf {
        self.path.join("credentials")
    }

    /// Returns the path of the run's copy of the cluster file, which may contain passwords.
    pub fn cluster_file(&self) -> PathBuf {
        self.credentials().join("cluster.yaml")
    }

    /// Records the socket directory in the ledger, then creates it.
    pub fn create_sockets(&self) -> Result<(), StoreError> {
        let path = self.sockets();
        self.record(&Entry::Sockets)?;
        let created = DirBuilder::new().mode(0o700).create(&path);
        created.map_err(StoreError::file(&path))
    }

    /// Recreates the socket directory if it is missing, for example after the host rebooted.
    pub fn restore_sockets(&self) -> Result<(), StoreError> {
        let path = self.sockets();
        paths::create_private(&path).map_err(StoreError::file(&path))?;
        // Another user may have created the directory first.
        trust::check([path.as_path()]).map_err(StoreError)
    }

    /// Returns the run's start time, or `None` if the directory name is not a run ID.
    pub fn started(&self) -> Option<Timestamp> {
        let (started, _) = self.run.rsplit_once('-')?;
        TimeZone::UTC
            .to_timestamp(DateTime::strptime(RUN_ID_TIME_FORMAT, started).ok()?)
            .ok()
    }

    /// Returns the scenario name from the first event in the run's log.
    pub fn scenario(&self) -> Option<String> {
        match log::first(&self.path.join(EVENT_LOG_FILE)).ok()?.kind {
            EventKind::RunStarted { scenario, .. } => Some(scenario),
            _ => None,
        }
    }

    /// Returns whether the run is a Rust test.
    pub fn is_test(&self) -> bool {
        self.path.join(TEST_MARKER).exists()
    }

    /// Marks the run as a Rust test.
    pub fn mark_as_test(&self) -> Result<(), StoreError> {
        let path = self.path.join(TEST_MARKER);
        std::fs::write(&path, "").map_err(StoreError::file(&path))
    }

    /// Appends an entry to the ledger and syncs it to disk.
    pub fn record(&self, entry: &Entry) -> Result<(), StoreError> {
        let path = self.path.join(LEDGER);
        let write = || {
            let mut file = File::options()
                .create(true)
                .read(true)
                .append(true)
                .open(&path)?;
            // Drop an incomplete last line, such as one left by a full disk, before appending.
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            file.set_len(complete_lines_len(&bytes) as u64)?;
            file.write_all(stored::encode(entry)?.as_bytes())?;
            file.sync_all()
        };
        write().map_err(StoreError::file(&path))
    }

    /// Returns a tracker that starts with `faults` and writes every change to the ledger, so that
    /// `quorate clean` can revert the faults of a killed run.
    pub fn fault_tracker(&self, faults: Vec<(MachineName, FaultAction)>) -> FaultTracker {
        let directory = self.clone();
        FaultTracker::saved(faults, move |faults| {
            let active = faults.to_vec();
            let recorded = directory.record(&Entry::Faults { active });
            recorded.map_err(|error| error.to_string())
        })
    }

    /// Returns the entries since the last removal. An incomplete last line is ignored, because its
    /// resource was never created.
    pub fn ledger(&self) -> Result<Vec<Entry>, StoreError> {
        self.check_trust()?;
        let path = self.path.join(LEDGER);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(StoreError::file(&path))?,
        };
        let mut entries = Vec::new();
        let lines = bytes[..complete_lines_len(&bytes)].split(|byte| *byte == b'\n');
        for (line, number) in lines.zip(1..) {
            if line.trim_ascii().is_empty() {
                continue;
            }
            let entry: Entry = stored::decode(line).map_err(|error| {
                let path = path.display();
                let run = &self.run;
                let prefix = site::prefix(&self.run);
                let fix = format!(
                    "if a newer version of Quorate wrote the ledger, use that version. Otherwise, \
                     delete the damaged line, run `quorate clean {run}`, and remove everything \
                     whose name starts with {prefix}"
                );
                Problem::new(
                    format!(
                        "{path} is damaged at line {number}, so the resources of run {run} are unknown: {error}"
                    ),
                    fix,
                )
            })?;
            if entry == Entry::Removed {
                entries = Vec::new();
            } else {
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Returns whether the run may have changed an existing cluster, other than by locking it.
    pub fn has_changed_cluster(&self) -> bool {
        self.ledger().is_ok_and(|ledger| {
            ledger
                .iter()
                .any(|entry| matches!(entry, Entry::Existing { .. }))
        })
    }

    /// Returns who is responsible for the run's resources. Briefly takes the run's lock.
    pub fn ownership(&self) -> Result<Ownership, StoreError> {
        self.hold()?
            .map_or(Ok(Ownership::Alive), |lock| self.recorded_ownership(&lock))
    }

    /// Returns the owner according to the ledger. The caller must hold the run's lock.
    pub fn recorded_ownership(&self, _lock: &RunLock) -> Result<Ownership, StoreError> {
        let ledger = self.ledger()?;
        Ok(match ledger.last() {
            None => Ownership::Nothing,
            _ if ledger.contains(&Entry::Up) => Ownership::Up,
            Some(Entry::Left { .. }) => Ownership::Left,
            Some(_) => Ownership::Orphaned,
        })
    }

    /// Lists everything in the ledger that still exists.
    pub async fn remains(&self) -> Result<Vec<String>, StoreError> {
        let ledger = self.ledger()?;
        let mut remains = Vec::new();
        for entry in &ledger {
            match entry {
                Entry::Machines { provider } => {
                    let found = async {
                        providers::by_name(provider)?
                            .list(&site::prefix(&self.run))
                            .await
                    };
                    remains.extend(found.await.map_err(|error| self.machines(&error))?);
                }
                Entry::Sockets if self.sockets().exists() => {
                    remains.push(format!("directory {}", self.sockets().display()));
                }
                Entry::Locked { file, .. } => {
                    remains.push(format!(
                        "the lock on the cluster described by {}",
                        file.display()
                    ));
                }
                Entry::Existing { file } => {
                    remains.push(format!(
                        "objects and faults in the cluster described by {}",
                        file.display()
                    ));
                }
                _ => {}
            }
        }
        let faults = active_faults(&ledger).into_iter();
        remains.extend(
            faults.map(|(machine, action)| format!("active fault: {}", action.describe(&machine))),
        );
        Ok(remains)
    }

    /// Converts an error about the run's machines.
    pub fn machines(&self, error: &MachineError) -> StoreError {
        StoreError(format!(
            "cannot list or remove the machines of run {}: {error}",
            self.run
        ))
    }

    /// Locks the run until the result is dropped. Returns `None` if the run is in progress.
    pub fn hold(&self) -> Result<Option<RunLock>, StoreError> {
        self.try_lock(LOCK)
    }

    /// Tries to lock the file `name` in the run directory. Returns `None` if it is already locked.
    pub fn try_lock(&self, name: &str) -> Result<Option<RunLock>, StoreError> {
        let lock = self.lock_file(name)?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(RunLock { _lock: lock })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(StoreError::file(&self.path)(error)),
        }
    }

    /// Deletes the run's directory if the run has ended and left nothing behind. Returns whether
    /// the directory was deleted.
    pub fn delete(&self) -> Result<bool, StoreError> {
        // Skip runs with lock errors or damaged ledgers. `quorate runs --machines` reports them.
        let Ok(Some(_lock)) = self.hold() else {
            return Ok(false);
        };
        let is_clean = self.ledger().is_ok_and(|ledger| ledger.is_empty());
        if is_clean {
            remove_directory(&self.path)?;
        }
        Ok(is_clean)
    }

    fn check_trust(&self) -> Result<(), StoreError> {
        let runs = self.path.parent().unwrap_or(&self.path);
        trust::check([runs, &self.path, &self.path.join(LEDGER)]).map_err(StoreError)
    }

    fn lock_file(&self, name: &str) -> Result<File, StoreError> {
        self.check_trust()?;
        let path = self.path.join(name);
        paths::open_lock(&path).map_err(StoreError::file(&path))
    }
}

/// Returns the length in bytes up to and including the last newline.
fn complete_lines_len(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rposition(|byte| *byte == b'\n')
        .map_or(0, |at| at + 1)
}

/// Returns the most recent list of active faults in a ledger.
pub fn active_faults(ledger: &[Entry]) -> Vec<(MachineName, FaultAction)> {
    let latest = ledger.iter().rev().find_map(|entry| match entry {
        Entry::Faults { active } => Some(active.clone()),
        _ => None,
    });
    latest.unwrap_or_default()
}

/// Objects that Quorate has created, or is about to create.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OwnedObjects {
    /// The objects, in order of creation.
    pub objects: Vec<Object>,
    /// The UIDs of the objects that are known to exist, keyed by each object's display form.
    pub uids: BTreeMap<String, String>,
}

impl OwnedObjects {
    /// Returns the objects that runs have created since the cluster was last clean.
    pub fn in_ledger(ledger: &[Entry]) -> Self {
        let mut owned = Self::default();
        for entry in ledger {
            match entry {
                Entry::Up => owned = Self::default(),
                Entry::Objects { objects } => owned.objects.extend(objects.clone()),
                Entry::Created { uids } => owned.uids.extend(uids.clone()),
                _ => {}
            }
        }
        owned
    }

    /// Returns whether `object` is owned, rather than a replacement with the same name.
    pub fn contains(&self, object: &Object, uid: Option<&String>) -> bool {
        self.objects.contains(object)
            && self
                .uids
                .get(&object.to_string())
                .is_none_or(|recorded| Some(recorded) == uid)
    }
}

/// Returns cleanup advice for each application that still holds client data.
pub fn undeleted_writes(ledger: &[Entry]) -> Vec<String> {
    let mut undeleted = BTreeMap::new();
    for entry in ledger {
        match entry {
            Entry::Writes {
                application,
                advice,
            } => _ = undeleted.insert(application, advice),
            Entry::WritesDeleted { application } => _ = undeleted.remove(application),
            _ => {}
        }
    }
    undeleted.into_values().cloned().collect()
}

/// Returns the parent directory of all run directories.
pub fn runs() -> PathBuf {
    paths::state().join("runs")
}

/// Removes a directory if it exists.
pub fn remove_directory(path: &Path) -> Result<(), StoreError> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StoreError::file(path)),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use quorate_steps::fault::testing::action;

    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn machines() -> Entry {
        Entry::Machines {
            provider: "docker".into(),
        }
    }

    fn append(directory: &RunDirectory, text: &str) {
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(directory.path().join(LEDGER))
            .unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    #[test]
    fn ledger_lists_entries_since_the_last_removal() {
        let (_temp, directory) = RunDirectory::temporary();
        assert_eq!(directory.ledger().unwrap(), []);
        for entry in [&Entry::Sockets, &machines()] {
            directory.record(entry).unwrap();
        }
        assert_eq!(directory.ledger().unwrap(), [Entry::Sockets, machines()]);
        directory.record(&Entry::Removed).unwrap();
        assert_eq!(directory.ledger().unwrap(), []);
        directory.record(&machines()).unwrap();
        assert_eq!(directory.ledger().unwrap(), [machines()]);
    }

    #[test]
    fn ledger_ignores_and_overwrites_an_incomplete_last_line() {
        let (_temp, directory) = RunDirectory::temporary();
        directory.record(&machines()).unwrap();
        append(&directory, r#"{"kind":"rem"#);
        assert_eq!(directory.ledger().unwrap(), [machines()]);
        directory.record(&Entry::Removed).unwrap();
        assert_eq!(directory.ledger().unwrap(), []);
    }

    #[test]
    fn ledger_reports_the_location_of_a_damaged_line() {
        let (_temp, directory) = RunDirectory::temporary();
        directory.record(&machines()).unwrap();
        append(&directory, "{\"kind\":\"spaceship\"}\n");
        for error in [
            directory.ledger().unwrap_err(),
            directory.ownership().unwrap_err(),
        ] {
            let text = error.to_string();
            assert!(
                text.contains("ledger.jsonl") && text.contains("at line 2"),
                "{text}"
            );
        }
    }

    #[test]
    fn owner_is_alive_while_the_run_is_locked() {
        let (_temp, directory) = RunDirectory::temporary();
        directory.record(&machines()).unwrap();
        let alive = directory.hold().unwrap().unwrap();
        assert_eq!(directory.ownership().unwrap(), Ownership::Alive);
        drop(alive);
        assert_eq!(directory.ownership().unwrap(), Ownership::Orphaned);
    }

    #[test]
    fn owner_of_a_finished_run_follows_the_ledger() {
        let (_temp, directory) = RunDirectory::temporary();
        let states = [
            (None, Ownership::Nothing),
            (Some(machines()), Ownership::Orphaned),
            (
                Some(Entry::Left {
                    fingerprint: "docker".into(),
                    network: "172.27.11.0/24".parse().unwrap(),
                }),
                Ownership::Left,
            ),
            (Some(Entry::Taken), Ownership::Orphaned),
            (Some(Entry::Up), Ownership::Up),
            (Some(Entry::Taken), Ownership::Up),
            (Some(Entry::Removed), Ownership::Nothing),
        ];
        for (entry, expected) in states {
            entry
                .iter()
                .for_each(|entry| directory.record(entry).unwrap());
            assert_eq!(directory.ownership().unwrap(), expected, "after {entry:?}");
        }
    }

    #[tokio::test]
    async fn remains_uses_the_latest_fault_list() {
        let (_temp, directory) = RunDirectory::temporary();
        for verbs in [
            vec![action("kill")],
            vec![action("kill"), action("pause")],
            vec![action("pause")],
        ] {
            let active = verbs
                .into_iter()
                .map(|action| ("master1".into(), action))
                .collect();
            directory.record(&Entry::Faults { active }).unwrap();
        }
        let remains = directory.remains().await.unwrap();
        assert_matches!(&remains[..], [only] if only.ends_with("pause master1"));
    }

    #[test]
    fn run_directory_rejects_paths_writable_by_others() {
        let (temp, directory) = RunDirectory::temporary();
        directory.record(&machines()).unwrap();
        let ledger = directory.path().join(LEDGER);
        let mode = |path: &Path, mode| {
            std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        };
        for open in [temp.path(), directory.path(), &ledger] {
            mode(temp.path(), 0o755);
            mode(directory.path(), 0o755);
            mode(&ledger, 0o644);
            assert_eq!(directory.ownership().unwrap(), Ownership::Orphaned);
            mode(open, 0o777);
            std::fs::remove_file(directory.path().join(LOCK)).unwrap();
            for error in [
                directory.ownership().unwrap_err(),
                directory.ledger().unwrap_err(),
                directory.hold().err().unwrap(),
            ] {
                assert!(
                    error
                        .to_string()
                        .starts_with(&format!("{} ", open.display())),
                    "{error}"
                );
            }
            assert!(!directory.path().join(LOCK).exists());
        }
        assert!(RunDirectory::all_in(temp.path()).is_ok());
        mode(temp.path(), 0o777);
        assert!(RunDirectory::all_in(temp.path()).is_err());
    }
}
