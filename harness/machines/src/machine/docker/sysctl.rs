//! Kernel settings of the host that kubelet, pods, commands and Quorate change. They are not namespaced, so a
//! container changes them for the whole host.
//!
//! The first run on a host saves them to a file. When the last machine is gone, they are restored.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use quorate_model::paths;
use quorate_model::problem::Error;
use tokio_util::sync::CancellationToken;

use super::objects;
use crate::artifact::{ArtifactError, cache};
use crate::machine::{MachineError, site};
use crate::process::Command;

/// The number of inotify instances that a user can have. All machines share this limit. Each needs
/// about twelve instances, and kubelet does not start without them. The kernel's default is 128.
const INOTIFY: &str = "fs.inotify.max_user_instances";
/// Enough for 80 machines.
const ENOUGH: u64 = 1024;

/// The groups of settings that containers share with their host. Each has its own `net`.
const SHARED: [&str; 3] = ["fs", "kernel", "vm"];
/// The beginnings of names in these groups that the kernel changes by itself, that each container
/// has for itself, or that are no settings.
const IGNORED: &[&str] = &[
    "fs.binfmt_misc",
    "fs.mqueue",
    "kernel.domainname",
    "kernel.hostname",
    "kernel.hung_task_detect_count",
    "kernel.hung_task_warnings",
    "kernel.msg",
    "kernel.perf_event_max_sample_rate",
    "kernel.sched_domain",
    "kernel.sem",
    "kernel.shm",
    "kernel.tainted",
];

type Settings = BTreeMap<String, String>;

/// The file with the host's original settings. It is outside of the state folder.
/// Otherwise, a run with another state folder would mistake the values that kubelet has set for the
/// original ones.
fn path() -> PathBuf {
    let own = || {
        std::env::var_os("XDG_RUNTIME_DIR")
            // After `su`, it is still that of the other user.
            .filter(|path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok())
            .map_or_else(paths::cache, PathBuf::from)
    };
    let folder = if rustix::process::geteuid().is_root() {
        PathBuf::from("/run")
    } else {
        own()
    };
    folder.join("quorate-host-sysctls.json")
}

/// Keeps other processes from saving and restoring settings until the file is dropped. A run
/// creates its network meanwhile: as long as any run has one, nothing is restored.
pub(super) async fn lock(cancel: &CancellationToken) -> Result<File, ArtifactError> {
    cache::lock(&path().with_extension("lock"), cancel, || {}).await
}

/// Saves the settings. Those that an earlier run has saved stay as they are.
pub(super) fn save() -> Result<(), MachineError> {
    try_save().map_err(|error| {
        let problem = format!(
            "cannot save the kernel settings of this host in {}: {error}",
            path().display()
        );
        MachineError::new(
            problem,
            "make the file writable, or delete it if it is damaged",
        )
    })
}

fn try_save() -> std::io::Result<()> {
    let mut values = current(Path::new("/proc/sys"));
    values.extend(saved()?);
    store(&values)
}

fn store(values: &Settings) -> std::io::Result<()> {
    // The file stays intact if this process is killed.
    let new = path().with_extension("new");
    std::fs::write(&new, serde_json::to_vec(values)?)?;
    std::fs::rename(new, path())
}

/// All settings below `root` that a container can change for the whole host.
fn current(root: &Path) -> Settings {
    let mut settings = Settings::new();
    let mut names = SHARED.map(str::to_owned).to_vec();
    while let Some(name) = names.pop() {
        if IGNORED.iter().any(|it| name.starts_with(it)) {
            continue;
        }
        let path = root.join(name.replace('.', "/"));
        if let Ok(entries) = path.read_dir() {
            names.extend(
                entries
                    .flatten()
                    .map(|it| format!("{name}.{}", it.file_name().display())),
            );
        // Files with other modes are counters, triggers or secrets.
        } else if path
            .metadata()
            .is_ok_and(|it| it.permissions().mode() & 0o777 == 0o644)
            && let Ok(value) = std::fs::read_to_string(path)
        {
            settings.insert(name, value.trim().to_owned());
        }
    }
    settings
}

/// The settings that still have to be restored. None while any run has machines or creates some.
async fn unrestored() -> std::io::Result<Option<Settings>> {
    let [_, networks] = objects();
    // If Docker does not answer, its containers may still run.
    let is_unused =
        path().exists() && matches!(networks.names(&site::prefix("")).await.as_deref(), Ok([]));
    is_unused.then(changed).transpose()
}

/// Restores the settings if no machine of any run is left. [`advice`] lists those that could not be
/// written.
pub(super) async fn restore_if_unused(_lock: File) -> Result<(), Error> {
    let Some(settings) = unrestored().await? else {
        return Ok(());
    };
    for (name, value) in settings {
        if !write(&name, &value).await {
            tracing::debug!(name, "this kernel setting cannot be written");
        }
    }
    // The next run must save the others anew: by then, somebody may have changed them on purpose.
    let left = changed()?;
    if left.is_empty() {
        std::fs::remove_file(path())?;
    } else {
        store(&left)?;
    }
    Ok(())
}

/// Tells the user how to restore the settings that Quorate could not restore, if there are any.
pub(super) async fn advice() -> Option<String> {
    if !path().exists() {
        return None;
    }
    let _lock = lock(&CancellationToken::new()).await;
    let settings = unrestored()
        .await
        .ok()
        .flatten()
        .filter(|settings| !settings.is_empty())?;
    let arguments: String = settings
        .iter()
        .map(|(name, value)| format!(" {name}={}", shlex::try_quote(value).unwrap_or_default()))
        .collect();
    Some(format!(
        "machines changed kernel settings of this host. Restore them: sudo sysctl -w{arguments}"
    ))
}

/// Raises the limit of inotify instances. Returns a warning if that fails.
pub(super) async fn raise_inotify() -> Option<String> {
    let limit: u64 = value(INOTIFY)?.parse().ok()?;
    if limit >= ENOUGH || write(INOTIFY, &ENOUGH.to_string()).await {
        return None;
    }
    Some(format!(
        "this host allows only {limit} inotify instances, and Quorate could not raise the limit. If kubelet does not start, run \
         `sudo sysctl -w {INOTIFY}={ENOUGH}`"
    ))
}

async fn write(name: &str, value: &str) -> bool {
    let setting = format!("{name}={value}");
    Command::as_root("sysctl")
        .args(["-qw", &setting])
        .output()
        .await
        .is_ok()
}

fn saved() -> std::io::Result<Settings> {
    match std::fs::read(path()) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Settings::new()),
        text => Ok(serde_json::from_slice(&text?)?),
    }
}

fn changed() -> std::io::Result<Settings> {
    let mut settings = saved()?;
    settings.retain(|name, before| value(name).is_some_and(|now| now != *before));
    Ok(settings)
}

fn value(name: &str) -> Option<String> {
    let text =
        std::fs::read_to_string(PathBuf::from("/proc/sys").join(name.replace('.', "/"))).ok()?;
    Some(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;

    use super::*;

    #[test]
    fn every_shared_setting_is_saved_and_nothing_else() {
        let root = tempfile::tempdir().unwrap();
        for (file, mode) in [
            ("vm/max_map_count", 0o644),
            ("kernel/keys/root_maxkeys", 0o644),
            ("fs/file-nr", 0o444),
            ("kernel/hostname", 0o644),
            ("net/ipv4/ip_forward", 0o644),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, "1\n").unwrap();
            std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        }
        let names: Vec<String> = current(root.path()).into_keys().collect();
        assert_eq!(names, ["kernel.keys.root_maxkeys", "vm.max_map_count"]);
    }
}
