//! Changes host kernel settings for the Docker provider, and restores them afterwards.
//!
//! Each change is recorded before it is made. When the last cluster is removed, the recorded
//! changes are undone, except for settings that someone else has since modified. Machines cannot
//! change host settings themselves: see `protect_sysctls` in `node-init`.

use std::fs::File;
use std::io::ErrorKind;
use std::path::PathBuf;

use quorate_model::paths;
use quorate_model::problem::Error;
use quorate_model::stored::{self, Stored};
use quorate_remote::error::MachineError;
use quorate_remote::process::Command;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::kernel::BRIDGE_FILTER;
use super::resource_kinds;
use crate::artifact::{ArtifactError, cache};
use crate::machine::host::Host;
use crate::machine::site;
use crate::root;

/// The per-user limit on inotify instances, 128 by default. All machines share the limit, each
/// needs about 12 instances, and kubelet fails to start if they run out.
const INOTIFY: &str = "fs.inotify.max_user_instances";
/// Enough for 80 machines.
const INOTIFY_LIMIT: u64 = 1024;
/// The traffic types that br_netfilter can filter. `bridge-filter.sh` disables all of them.
const BRIDGE_TABLES: [&str; 3] = ["arptables", "ip6tables", "iptables"];

/// The changes that Quorate has made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Changes {
    /// The previous inotify limit, if Quorate raised it.
    inotify_before: Option<u64>,
    /// Whether Quorate loaded br_netfilter.
    loaded_bridge_filter: bool,
}

impl Stored for Changes {
    const MIGRATIONS: &[stored::Migration] = &[stored::UNCHANGED];
}

impl Changes {
    /// Drops the changes that have been undone, or overridden by someone else.
    fn still_in_effect(self, host: &Host) -> Self {
        let is_unfiltered = |table: &&str| {
            let value = host.read(&format!("{BRIDGE_FILTER}/bridge-nf-call-{table}"));
            value.is_some_and(|value| value.trim() == "0")
        };
        Self {
            inotify_before: self
                .inotify_before
                .filter(|_| inotify_limit(host) == Some(INOTIFY_LIMIT)),
            loaded_bridge_filter: self.loaded_bridge_filter
                && BRIDGE_TABLES.iter().all(is_unfiltered),
        }
    }

    /// The shell commands that undo the changes.
    fn undo_commands(self) -> Vec<String> {
        let mut commands = Vec::new();
        if let Some(limit) = self.inotify_before {
            commands.push(format!("sysctl -w {INOTIFY}={limit}"));
        }
        if self.loaded_bridge_filter {
            // `modprobe -r` would also unload the bridge module, and with it every bridge.
            commands.push("rmmod br_netfilter".to_owned());
        }
        commands
    }

    /// Reads the recorded changes that are still in effect.
    fn load() -> std::io::Result<Self> {
        let recorded: Self = match std::fs::read(path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => Self::default(),
            text => stored::decode(&text?)?,
        };
        Ok(recorded.still_in_effect(&Host::here()))
    }

    fn store(self) -> std::io::Result<()> {
        if self == Self::default() {
            return match std::fs::remove_file(path()) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed,
            };
        }
        stored::replace(&path(), stored::encode(&self)?)
    }
}

/// Returns the path of the change record. It is outside the state directory, because the last
/// cluster on the host may belong to a run with a different `QUORATE_STATE`.
fn path() -> PathBuf {
    let user_directory = || {
        std::env::var_os("XDG_RUNTIME_DIR")
            // After `su`, the variable still points to the previous user's directory.
            .filter(|path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok())
            .map_or_else(paths::cache, PathBuf::from)
    };
    let directory = if rustix::process::geteuid().is_root() {
        PathBuf::from("/run")
    } else {
        user_directory()
    };
    directory.join("quorate-host-changes.json")
}

/// Prevents other processes from changing or restoring settings until the file is dropped. Runs
/// create their networks under this lock, and settings are restored only if no such network exists.
pub(super) async fn lock(cancel: &CancellationToken) -> Result<File, ArtifactError> {
    cache::lock(&path().with_extension("lock"), cancel, || {}).await
}

/// Raises the inotify limit and loads br_netfilter, where necessary. The caller must hold the
/// [`lock`]. Returns a warning if a change fails, and an error if it cannot be recorded.
pub(super) async fn apply() -> Result<Option<String>, MachineError> {
    let host = Host::here();
    let low_limit = inotify_limit(&host).filter(|limit| *limit < INOTIFY_LIMIT);
    let lacks_bridge_filter = !host.has_file(BRIDGE_FILTER);
    let recorded = Changes::load().and_then(|earlier| {
        let changes = Changes {
            inotify_before: low_limit.or(earlier.inotify_before),
            loaded_bridge_filter: lacks_bridge_filter || earlier.loaded_bridge_filter,
        };
        changes.store()
    });
    recorded.map_err(|error| {
        MachineError::new(
            format!(
                "cannot record host changes in {}: {error}",
                path().display()
            ),
            "make the file writable, or delete it if it is damaged",
        )
    })?;

    let mut warning = None;
    if lacks_bridge_filter && let Err(error) = load_bridge_filter().output().await {
        warning = Some(format!(
            "network plugins such as Flannel will not work: {error}"
        ));
    }
    let setting = format!("{INOTIFY}={INOTIFY_LIMIT}");
    let raise = root::command("sysctl").args(["-qw", &setting]);
    if let Some(limit) = low_limit
        && raise.output().await.is_err()
    {
        warning = Some(format!(
            "this host allows only {limit} inotify instances, and Quorate could not raise the \
             limit. If kubelet does not start, run `sudo sysctl -w {setting}`"
        ));
    }
    Ok(warning)
}

/// Loads br_netfilter. Docker stopped doing so after 27.3, and machines cannot load modules.
fn load_bridge_filter() -> Command {
    with_modules(include_str!("bridge-filter.sh")).label("modprobe br_netfilter")
}

/// Returns a command that runs `script` as root, with permission to load and unload modules.
fn with_modules(script: &str) -> Command {
    root::command("bash")
        .args(["-c", script])
        .env("QUORATE_CAPABILITY", "SYS_MODULE")
}

/// Whether changes are still recorded even though no run has any machines or networks.
async fn is_restore_due() -> bool {
    let [.., networks] = resource_kinds();
    // An unresponsive Docker daemon may still have running containers, so only trust an empty list.
    path().exists() && matches!(networks.names(&site::prefix("")).await.as_deref(), Ok([]))
}

/// Undoes the changes if no run has machines left. [`advice`] reports any that could not be undone.
pub(super) async fn restore_if_unused(_lock: File) -> Result<(), Error> {
    if !is_restore_due().await {
        return Ok(());
    }
    for command in Changes::load()?.undo_commands() {
        // An ordinary user's PATH does not include sysctl or rmmod.
        let script = format!("PATH=$PATH:/usr/sbin:/sbin {command}");
        if let Err(error) = with_modules(&script).output().await {
            tracing::debug!(%error, command, "cannot undo a host change");
        }
    }
    // `load` filters out the changes that were just undone.
    Changes::load()?.store()?;
    Ok(())
}

/// Returns instructions for manually undoing any changes that Quorate failed to undo.
pub(super) async fn advice() -> Option<String> {
    if !path().exists() {
        return None;
    }
    let _lock = lock(&CancellationToken::new()).await;
    let commands = Changes::load().ok()?.undo_commands();
    (!commands.is_empty() && is_restore_due().await).then(|| {
        format!(
            "Quorate could not restore this host's kernel settings. To restore them, run: sudo {}",
            commands.join("; sudo ")
        )
    })
}

fn inotify_limit(host: &Host) -> Option<u64> {
    let value = host.read(&format!("/proc/sys/{}", INOTIFY.replace('.', "/")))?;
    value.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: Changes = Changes {
        inotify_before: Some(128),
        loaded_bridge_filter: true,
    };

    /// The undo commands on a host with this inotify limit and `bridge-nf-call-iptables` value.
    fn undo_commands(changes: Changes, inotify: &str, iptables: &str) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        let host = Host::at(root.path(), "");
        for (name, value) in [
            ("fs/inotify/max_user_instances", inotify),
            ("net/bridge/bridge-nf-call-arptables", "0"),
            ("net/bridge/bridge-nf-call-ip6tables", "0"),
            ("net/bridge/bridge-nf-call-iptables", iptables),
        ] {
            let file = host.file(&format!("/proc/sys/{name}"));
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, format!("{value}\n")).unwrap();
        }
        changes.still_in_effect(&host).undo_commands()
    }

    #[test]
    fn restore_undoes_settings_that_still_have_quorates_value() {
        assert_eq!(
            undo_commands(BOTH, "1024", "0"),
            [
                "sysctl -w fs.inotify.max_user_instances=128",
                "rmmod br_netfilter"
            ]
        );
    }

    #[test]
    fn restore_keeps_settings_modified_by_others() {
        assert!(undo_commands(BOTH, "8192", "1").is_empty());
    }

    #[test]
    fn restore_keeps_settings_that_quorate_did_not_change() {
        assert!(undo_commands(Changes::default(), "1024", "0").is_empty());
    }
}
