//! The groups whose members can use Docker and libvirt.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Gid, getegid, geteuid, getgroups};

use super::SetupProvider;

/// The variable with the group that Quorate has tried to enter. It never tries that twice.
const ENTERED: &str = "QUORATE_ENTERED_GROUP";

/// A user other than root.
#[derive(Debug)]
pub struct User {
    /// The login name.
    pub name: String,
    /// The groups that a new login would have.
    pub groups: Vec<String>,
    /// Whether they have called `sudo`, so that Quorate is root.
    pub uses_sudo: bool,
}

impl User {
    /// The user who runs Quorate, or who has called `sudo` to run it.
    pub fn current() -> Option<Self> {
        let uses_sudo = geteuid().is_root();
        let name = if uses_sudo {
            std::env::var("SUDO_USER").ok().filter(|it| it != "root")?
        } else {
            id(&["--user"])?.pop()?
        };
        let groups = id(&["--groups", "--", &name])?;
        Some(Self {
            name,
            groups,
            uses_sudo,
        })
    }

    pub(super) fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|it| it == group)
    }
}

/// The names that `id` prints.
fn id(arguments: &[&str]) -> Option<Vec<String>> {
    let output = Command::new("id").arg("--name").args(arguments).output();
    let output = output.ok().filter(|it| it.status.success())?;
    let names = String::from_utf8_lossy(&output.stdout);
    Some(names.split_whitespace().map(str::to_owned).collect())
}

/// Starts Quorate again if the user has joined the group of its provider since they logged in. So
/// nobody has to log in again after `quorate setup`. Returns if that is not needed, or fails.
pub fn enter_new_groups() {
    let Some(group) = new_group() else { return };
    // Try it first, because there is no way back from `exec`. It fails in a sandbox, for example.
    let trial = Command::new("sg").args([group, "-c", "true"]).output();
    if !trial.is_ok_and(|it| it.status.success()) {
        return;
    }
    let words = std::env::args_os().skip(1);
    let program = std::env::current_exe().unwrap_or_default().into_os_string();
    let words = [program].into_iter().chain(words);
    let words: Option<Vec<String>> = words.map(|it| it.into_string().ok()).collect();
    let command = words.and_then(|all| shlex::try_join(all.iter().map(String::as_str)).ok());
    if let Some(command) = command {
        let error = Command::new("sg")
            .args([group, "-c", &format!("exec {command}")])
            .env(ENTERED, group)
            .exec();
        tracing::debug!(%error, group, "cannot enter the group");
    }
}

/// The group of the provider, if the user has joined it, but this process does not have it. On some
/// systems, `sg` can add only one.
fn new_group() -> Option<&'static str> {
    let libvirt = SetupProvider::Libvirt.name();
    let mut words = std::env::args_os().chain(std::env::var_os("QUORATE_PROVIDER"));
    let wants_libvirt = words.any(|it| it == libvirt || it == "--provider=libvirt");
    let name = if wants_libvirt {
        libvirt
    } else {
        SetupProvider::Docker.name()
    };
    if geteuid().is_root() || std::env::var_os(ENTERED).is_some_and(|it| it == name) {
        return None;
    }
    let gid = gid(&std::fs::read_to_string("/etc/group").ok()?, name)?;
    let has_it = getegid() == gid || getgroups().ok()?.contains(&gid);
    (!has_it && User::current()?.is_in(name)).then_some(name)
}

/// The id of a group in `/etc/group`, whose lines are `NAME:PASSWORD:ID:MEMBERS`.
fn gid(file: &str, name: &str) -> Option<Gid> {
    let line = file.lines().find(|it| it.split(':').next() == Some(name))?;
    Some(Gid::from_raw(line.split(':').nth(2)?.parse().ok()?))
}
