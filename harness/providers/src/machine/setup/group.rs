//! Handles membership in the `docker` and `libvirt` groups, so that users do not have to log in
//! again after `quorate setup`.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Gid, getegid, geteuid, getgroups};

use super::SetupProvider;

/// Names the group that Quorate has already tried to enter, to prevent an `exec` loop.
const ENTERED: &str = "QUORATE_ENTERED_GROUP";

/// A non-root user.
#[derive(Debug)]
pub struct User {
    /// The login name.
    pub name: String,
    /// The groups that the user would have after logging in again.
    pub groups: Vec<String>,
    /// Whether the user started Quorate through `sudo`.
    pub uses_sudo: bool,
}

impl User {
    /// Returns the user who started Quorate, directly or through `sudo`. Returns `None` for root.
    pub fn current() -> Option<Self> {
        let uses_sudo = geteuid().is_root();
        let name = if uses_sudo {
            std::env::var("SUDO_USER")
                .ok()
                .filter(|name| name != "root")?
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
        self.groups.iter().any(|name| name == group)
    }
}

/// Runs `id --name` with `arguments`, and returns the names that it prints.
fn id(arguments: &[&str]) -> Option<Vec<String>> {
    let output = Command::new("id").arg("--name").args(arguments).output();
    let output = output.ok().filter(|output| output.status.success())?;
    let names = String::from_utf8_lossy(&output.stdout);
    Some(names.split_whitespace().map(str::to_owned).collect())
}

/// Re-executes Quorate under `sg` if the user joined the provider's group after logging in. Returns
/// only if that is unnecessary or fails.
pub fn enter_new_groups() {
    let Some(group) = new_group() else { return };
    // Test `sg` first, because `exec` cannot be undone. For example, `sg` fails in sandboxes.
    let probe = Command::new("sg").args([group, "-c", "true"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return;
    }
    let arguments = std::env::args_os().skip(1);
    let program = std::env::current_exe().unwrap_or_default().into_os_string();
    let arguments = [program].into_iter().chain(arguments);
    let arguments: Option<Vec<String>> = arguments
        .map(|argument| argument.into_string().ok())
        .collect();
    let command = arguments.and_then(|all| shlex::try_join(all.iter().map(String::as_str)).ok());
    if let Some(command) = command {
        let error = Command::new("sg")
            .args([group, "-c", &format!("exec {command}")])
            .env(ENTERED, group)
            .exec();
        tracing::debug!(%error, group, "cannot enter the group");
    }
}

/// Returns the provider's group if the user is a member but this process is not. Only one group is
/// considered, because on some systems `sg` cannot add more.
fn new_group() -> Option<&'static str> {
    let libvirt = SetupProvider::Libvirt.name();
    let mut arguments = std::env::args_os().chain(std::env::var_os("QUORATE_PROVIDER"));
    let wants_libvirt =
        arguments.any(|argument| argument == libvirt || argument == "--provider=libvirt");
    let name = if wants_libvirt {
        libvirt
    } else {
        SetupProvider::Docker.name()
    };
    if geteuid().is_root() || std::env::var_os(ENTERED).is_some_and(|entered| entered == name) {
        return None;
    }
    let gid = gid(&std::fs::read_to_string("/etc/group").ok()?, name)?;
    let is_active = getegid() == gid || getgroups().ok()?.contains(&gid);
    (!is_active && User::current()?.is_in(name)).then_some(name)
}

/// Looks up a group ID in the contents of `/etc/group` (`NAME:PASSWORD:ID:MEMBERS`).
fn gid(file: &str, name: &str) -> Option<Gid> {
    let line = file
        .lines()
        .find(|line| line.split(':').next() == Some(name))?;
    Some(Gid::from_raw(line.split(':').nth(2)?.parse().ok()?))
}
