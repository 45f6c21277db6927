//! The directories of runs, and what is in them. Each has a ledger: the run records there what it is
//! about to create, so that everything can always be removed.

pub mod retention;
pub(crate) mod trust;

use std::collections::BTreeMap;
use std::fs::{DirEntry, File, TryLockError};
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
use quorate_model::record::EVENTS;
use quorate_model::{FaultAction, MachineName, Object, paths};
use quorate_providers::machine::{providers, site};
use quorate_remote::error::MachineError;
use quorate_steps::fault::active::FaultTracker;
use serde::{Deserialize, Serialize};

pub(crate) const LEDGER: &str = "ledger.jsonl";
const LOCK: &str = "lock";
/// An empty file in the directory of a run that `cargo test` has started.
const TEST: &str = "test";
/// When a run started, at the beginning of its id.
const STARTED: &str = "%Y%m%d-%H%M%S";

/// An entry of the ledger: something that a run creates outside of its directory, or what became of
/// it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Entry {
    /// Machines and their network.
    Machines { provider: String },
    /// The directory of the run's sockets: see `RunDirectory::sockets`.
    #[serde(rename = "directory")]
    Sockets,
    /// The lock on the machines of a cluster that somebody else built, by its cluster file. The ids
    /// tell the machines of Vagrant from later ones with the same names.
    Locked {
        file: PathBuf,
        vagrant_ids: Vec<String>,
    },
    /// A cluster that somebody else built, by its cluster file.
    Existing { file: PathBuf },
    /// The faults that are active there or in the cluster of `quorate up`, in the order in which they were injected.
    Faults {
        active: Vec<(MachineName, FaultAction)>,
    },
    /// Objects that the workload of the scenario creates there.
    Objects { objects: Vec<Object> },
    /// The UIDs that they have got.
    Created { uids: BTreeMap<String, String> },
    /// Clients write to an application there. The advice says how to delete their data.
    Writes { application: String, advice: String },
    /// They have deleted it.
    WritesDeleted { application: String },
    /// The cluster stays until `quorate down`, and has nothing of a run in it.
    Up,
    /// The cluster is left for a later run.
    Left {
        /// What the cluster was built from.
        #[serde(rename = "made")]
        fingerprint: String,
        /// The network of its machines.
        network: Ipv4Net,
    },
    /// A later run has taken the cluster.
    Taken,
    /// Everything before this was removed.
    Removed,
}

/// Why a run's directory, or something in its ledger, cannot be used or removed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(String);

impl From<Problem> for StoreError {
    fn from(problem: Problem) -> Self {
        Self(problem.into())
    }
}

impl StoreError {
    pub(crate) fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Self + use<> {
        let path = path.display().to_string();
        move |error| Self(format!("{path}: {}", paths::explain(&error)))
    }
}

/// The directory of a run.
#[derive(Debug, Clone)]
pub struct RunDirectory {
    path: PathBuf,
    run: String,
}

/// The lock of a run in progress. The kernel releases it even if the run is killed.
#[derive(Debug)]
pub struct RunLock {
    _lock: File,
}

named! {
    /// Who is responsible for what a run created.
    pub enum Owner {
        /// The run is in progress.
        Alive = "alive",
        /// The cluster stays until `quorate down`.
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
        let create = |path: &Path, recursive| {
            std::fs::DirBuilder::new()
                .recursive(recursive)
                .mode(0o700)
                .create(path)
        };
        create(&runs(), true).map_err(StoreError::file(&runs()))?;
        let directory = loop {
            let started = Timestamp::now().strftime(STARTED);
            let run = format!("{started}-{:04x}", rand::random::<u16>());
            let path = runs().join(&run);
            match create(&path, false) {
                Ok(()) => break Self { path, run },
                // A parallel run has drawn the same ID.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => return Err(StoreError::file(&path)(error)),
            }
        };
        for name in [
            "vagrant",
            "ssh",
            "credentials",
            "logs",
            "rendered",
            "machines",
        ] {
            let path = directory.path.join(name);
            create(&path, false).map_err(StoreError::file(&path))?;
        }
        let lock = directory.lock_file(LOCK)?;
        // `quorate runs --machines` may hold the lock for a moment.
        lock.lock().map_err(StoreError::file(&directory.path))?;
        Ok((directory, RunLock { _lock: lock }))
    }

    /// All runs on this host, oldest first.
    pub fn all() -> Result<Vec<Self>, StoreError> {
        Self::all_in(&runs())
    }

    /// All runs in a directory, oldest first.
    pub(crate) fn all_in(path: &Path) -> Result<Vec<Self>, StoreError> {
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

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The id of its run.
    pub fn run(&self) -> &str {
        &self.run
    }

    /// The directory of the run's ssh sockets, which need a short path.
    pub(crate) fn sockets(&self) -> PathBuf {
        PathBuf::from("/tmp").join(site::prefix(&self.run))
    }

    /// The machines that the run can log in to. Runs on a reused cluster have no machines of their
    /// own.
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

    /// The directory of the cluster's credentials.
    pub(crate) fn credentials(&self) -> PathBuf {
        self.path.join("credentials")
    }

    /// The copy of the cluster file as it was when the run began. It may contain passwords.
    pub(crate) fn cluster_file(&self) -> PathBuf {
        self.credentials().join("cluster.yaml")
    }

    /// Creates the directory of the run's ssh sockets, which is in the ledger before it exists.
    pub(crate) fn create_sockets(&self) -> Result<(), StoreError> {
        let path = self.sockets();
        self.enter(&Entry::Sockets)?;
        let created = std::fs::DirBuilder::new().mode(0o700).create(&path);
        created.map_err(StoreError::file(&path))
    }

    /// Creates that directory again if a reboot of the host has removed it.
    pub(crate) fn restore_sockets(&self) -> Result<(), StoreError> {
        let path = self.sockets();
        let created = std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path);
        created.map_err(StoreError::file(&path))?;
        // Another user may have been faster.
        trust::check([path.as_path()]).map_err(StoreError)
    }

    /// When the run started. None if this is not the directory of a run.
    pub fn started(&self) -> Option<Timestamp> {
        let (started, _) = self.run.rsplit_once('-')?;
        TimeZone::UTC
            .to_timestamp(DateTime::strptime(STARTED, started).ok()?)
            .ok()
    }

    /// The scenario of the run, from the first event of its log.
    pub fn scenario(&self) -> Option<String> {
        match log::first(&self.path.join(EVENTS)).ok()?.what {
            EventKind::RunStarted { scenario, .. } => Some(scenario),
            _ => None,
        }
    }

    /// Whether `cargo test` has started the run.
    pub fn is_test(&self) -> bool {
        self.path.join(TEST).exists()
    }

    pub(crate) fn mark_as_test(&self) -> Result<(), StoreError> {
        let path = self.path.join(TEST);
        std::fs::write(&path, "").map_err(StoreError::file(&path))
    }

    /// Adds an entry to the ledger. It is on disk when this returns.
    pub fn enter(&self, entry: &Entry) -> Result<(), StoreError> {
        let path = self.path.join(LEDGER);
        let write = || {
            let mut file = File::options()
                .create(true)
                .read(true)
                .append(true)
                .open(&path)?;
            // An incomplete last line, for example after a full disk, must not corrupt this one.
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            file.set_len(complete_lines(&bytes) as u64)?;
            let mut line = serde_json::to_vec(entry)?;
            line.push(b'\n');
            file.write_all(&line)?;
            file.sync_all()
        };
        write().map_err(StoreError::file(&path))
    }

    /// Returns a tracker that starts with `faults` and writes every change to the ledger, so that
    /// `quorate clean` can revert the faults of a killed run.
    pub(crate) fn fault_tracker(&self, faults: Vec<(MachineName, FaultAction)>) -> FaultTracker {
        let directory = self.clone();
        FaultTracker::saved(faults, move |faults| {
            let active = faults.to_vec();
            let entered = directory.enter(&Entry::Faults { active });
            entered.map_err(|error| error.to_string())
        })
    }

    /// The entries since the last removal. An incomplete last line is ignored: nothing was created
    /// after it.
    pub(crate) fn ledger(&self) -> Result<Vec<Entry>, StoreError> {
        self.check_trust()?;
        let path = self.path.join(LEDGER);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(StoreError::file(&path))?,
        };
        let mut entries = Vec::new();
        for line in
            serde_json::Deserializer::from_slice(&bytes[..complete_lines(&bytes)]).into_iter()
        {
            let entry: Entry = line.map_err(|error| {
                let path = path.display();
                let run = &self.run;
                let prefix = site::prefix(&self.run);
                let fix = format!(
                    "if a newer version wrote it, use that. Otherwise delete the damaged line, run `quorate clean {run}`, \
                     and remove everything whose name starts with {prefix}"
                );
                Problem::new(format!("{path} is damaged, so it is unclear what run {run} left behind: {error}"), fix)
            })?;
            if entry == Entry::Removed {
                entries = Vec::new();
            } else {
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Whether the run may have changed a cluster that somebody else built, apart from taking its
    /// lock.
    pub(crate) fn has_changed_cluster(&self) -> bool {
        self.ledger().is_ok_and(|ledger| {
            ledger
                .iter()
                .any(|entry| matches!(entry, Entry::Existing { .. }))
        })
    }

    /// Who is responsible for what the run created.
    pub fn owner(&self) -> Result<Owner, StoreError> {
        self.hold()?
            .map_or(Ok(Owner::Alive), |lock| self.recorded_owner(&lock))
    }

    /// The owner according to the ledger, for a caller that holds the run's lock.
    pub(crate) fn recorded_owner(&self, _lock: &RunLock) -> Result<Owner, StoreError> {
        let ledger = self.ledger()?;
        Ok(match ledger.last() {
            None => Owner::Nothing,
            _ if ledger.contains(&Entry::Up) => Owner::Up,
            Some(Entry::Left { .. }) => Owner::Left,
            Some(_) => Owner::Orphaned,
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
                    remains.push(format!("the lock of the cluster of {}", file.display()));
                }
                Entry::Existing { file } => {
                    remains.push(format!(
                        "objects and faults in the cluster of {}",
                        file.display()
                    ));
                }
                _ => {}
            }
        }
        let faults = active_faults(&ledger).into_iter();
        remains.extend(
            faults.map(|(machine, verb)| format!("active fault: {}", verb.describe(&machine))),
        );
        Ok(remains)
    }

    pub(crate) fn machines(&self, error: &MachineError) -> StoreError {
        StoreError(format!(
            "cannot list or remove the machines of run {}: {error}",
            self.run
        ))
    }

    /// Locks the run until the result is dropped. Returns `None` if it is in progress.
    pub(crate) fn hold(&self) -> Result<Option<RunLock>, StoreError> {
        self.try_lock(LOCK)
    }

    /// The same for any lock in the run's directory.
    pub(crate) fn try_lock(&self, name: &str) -> Result<Option<RunLock>, StoreError> {
        let lock = self.lock_file(name)?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(RunLock { _lock: lock })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(StoreError::file(&self.path)(error)),
        }
    }

    /// Deletes the run's directory if the run has ended and left nothing behind. Returns whether the
    /// directory was deleted.
    pub(crate) fn delete(&self) -> Result<bool, StoreError> {
        // `quorate runs --machines` reports runs that cannot be locked, and damaged ledgers.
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
        File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(StoreError::file(&path))
    }
}

/// The length of all complete lines.
fn complete_lines(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rposition(|byte| *byte == b'\n')
        .map_or(0, |at| at + 1)
}

/// The faults that are active in a cluster that outlives its runs.
pub(crate) fn active_faults(ledger: &[Entry]) -> Vec<(MachineName, FaultAction)> {
    let latest = ledger.iter().rev().find_map(|entry| match entry {
        Entry::Faults { active } => Some(active.clone()),
        _ => None,
    });
    latest.unwrap_or_default()
}

/// Objects that Quorate has created, or is about to create.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct OwnedObjects {
    /// In the order of their creation.
    pub(crate) objects: Vec<Object>,
    /// The UIDs of those that are known to exist, by their descriptions.
    pub(crate) uids: BTreeMap<String, String>,
}

impl OwnedObjects {
    /// The objects that runs have created since the cluster was last clean.
    pub(crate) fn in_ledger(ledger: &[Entry]) -> Self {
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

    /// Whether an object is one of these, and not a later one with the same name.
    pub(crate) fn contains(&self, object: &Object, uid: Option<&String>) -> bool {
        self.objects.contains(object)
            && self
                .uids
                .get(&object.to_string())
                .is_none_or(|it| Some(it) == uid)
    }
}

/// Advice for each application that still has the data of its clients.
pub(crate) fn undeleted_writes(ledger: &[Entry]) -> Vec<String> {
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

/// The directory that contains the directories of all runs.
pub fn runs() -> PathBuf {
    paths::state().join("runs")
}

/// Removes a directory if it exists.
pub(crate) fn remove_directory(path: &Path) -> Result<(), StoreError> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StoreError::file(path)),
    }
}

#[cfg(test)]
mod tests {
    use quorate_steps::fault::testing::action;

    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn directory() -> (tempfile::TempDir, RunDirectory) {
        let temp = trust::private_directory();
        let run = temp
            .path()
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .trim_start_matches('.')
            .to_owned();
        let directory = RunDirectory {
            path: temp.path().join(&run),
            run,
        };
        std::fs::create_dir(directory.path()).unwrap();
        (temp, directory)
    }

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
    fn a_ledger_lists_everything_since_the_last_removal() {
        let (_temp, directory) = directory();
        assert_eq!(directory.ledger().unwrap(), []);
        for entry in [&Entry::Sockets, &machines()] {
            directory.enter(entry).unwrap();
        }
        assert_eq!(directory.ledger().unwrap(), [Entry::Sockets, machines()]);
        directory.enter(&Entry::Removed).unwrap();
        assert_eq!(directory.ledger().unwrap(), []);
        directory.enter(&machines()).unwrap();
        assert_eq!(directory.ledger().unwrap(), [machines()]);
    }

    #[tokio::test]
    async fn credentials_are_removed_even_if_attaching_failed() {
        let (_temp, directory) = directory();
        std::fs::create_dir(directory.credentials()).unwrap();
        directory.remove().await.unwrap();
        assert!(!directory.credentials().exists());
    }

    #[test]
    fn an_incomplete_last_line_is_ignored_and_overwritten() {
        let (_temp, directory) = directory();
        directory.enter(&machines()).unwrap();
        append(&directory, r#"{"kind":"rem"#);
        assert_eq!(directory.ledger().unwrap(), [machines()]);
        directory.enter(&Entry::Removed).unwrap();
        assert_eq!(directory.ledger().unwrap(), []);
    }

    #[test]
    fn a_damaged_line_is_an_error_with_its_file_and_line() {
        let (_temp, directory) = directory();
        directory.enter(&machines()).unwrap();
        append(&directory, "{\"kind\":\"spaceship\"}\n");
        for error in [
            directory.ledger().unwrap_err(),
            directory.owner().unwrap_err(),
        ] {
            let text = error.to_string();
            assert!(
                text.contains("ledger.jsonl is damaged") && text.contains("at line 2"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_run_is_alive_while_it_is_locked() {
        let (_temp, directory) = directory();
        directory.enter(&machines()).unwrap();
        let alive = directory.hold().unwrap().unwrap();
        assert_eq!(directory.owner().unwrap(), Owner::Alive);
        drop(alive);
        assert_eq!(directory.owner().unwrap(), Owner::Orphaned);
    }

    #[test]
    fn the_last_entry_decides_who_owns_an_ended_run() {
        let (_temp, directory) = directory();
        let states = [
            (None, Owner::Nothing),
            (Some(machines()), Owner::Orphaned),
            (
                Some(Entry::Left {
                    fingerprint: "docker".into(),
                    network: "172.27.11.0/24".parse().unwrap(),
                }),
                Owner::Left,
            ),
            (Some(Entry::Taken), Owner::Orphaned),
            (Some(Entry::Up), Owner::Up),
            (Some(Entry::Taken), Owner::Up),
            (Some(Entry::Removed), Owner::Nothing),
        ];
        for (entry, expected) in states {
            entry
                .iter()
                .for_each(|entry| directory.enter(entry).unwrap());
            assert_eq!(directory.owner().unwrap(), expected, "after {entry:?}");
        }
    }

    #[tokio::test]
    async fn only_the_latest_list_of_active_faults_counts() {
        let (_temp, directory) = directory();
        for verbs in [
            vec![action("kill")],
            vec![action("kill"), action("pause")],
            vec![action("pause")],
        ] {
            let active = verbs
                .into_iter()
                .map(|verb| (MachineName("master1".into()), verb))
                .collect();
            directory.enter(&Entry::Faults { active }).unwrap();
        }
        assert_eq!(
            directory.remains().await.unwrap(),
            ["active fault: pause master1"]
        );
    }

    #[tokio::test]
    async fn a_run_in_progress_is_not_removed() {
        let (_temp, directory) = directory();
        let sockets = directory.sockets();
        std::fs::create_dir(&sockets).unwrap();
        directory.enter(&Entry::Sockets).unwrap();
        let alive = directory.hold().unwrap();
        assert!(
            directory
                .remove_orphan()
                .await
                .unwrap_err()
                .to_string()
                .contains("is still in progress")
        );
        assert!(sockets.exists());
        assert_eq!(
            directory.remains().await.unwrap(),
            [format!("directory {}", sockets.display())]
        );
        drop(alive);
        std::fs::remove_dir(sockets).unwrap();
    }

    #[tokio::test]
    async fn a_directory_that_no_run_creates_is_not_removed() {
        let (temp, directory) = directory();
        let precious = temp.path().join("precious");
        std::fs::create_dir(&precious).unwrap();
        append(
            &directory,
            &format!("{{\"kind\":\"directory\",\"path\":{precious:?}}}\n"),
        );
        assert_eq!(directory.ledger().unwrap(), [Entry::Sockets]);
        directory.remove_orphan().await.unwrap();
        assert_eq!(directory.owner().unwrap(), Owner::Nothing);
        assert!(precious.exists());
    }

    #[tokio::test]
    async fn directories_that_other_users_can_write_to_are_not_read_locked_or_removed() {
        let (temp, directory) = directory();
        directory.enter(&machines()).unwrap();
        let ledger = directory.path().join(LEDGER);
        let mode = |path: &Path, mode| {
            std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        };
        for open in [temp.path(), directory.path(), &ledger] {
            mode(temp.path(), 0o755);
            mode(directory.path(), 0o755);
            mode(&ledger, 0o644);
            assert_eq!(directory.owner().unwrap(), Owner::Orphaned);
            mode(open, 0o777);
            std::fs::remove_file(directory.path().join(LOCK)).unwrap();
            for error in [
                directory.owner().unwrap_err(),
                directory.ledger().unwrap_err(),
                directory.remove_orphan().await.unwrap_err(),
            ] {
                assert!(
                    error
                        .to_string()
                        .starts_with(&format!("{} is writable by other users", open.display())),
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
