//! The groups whose members can use Docker and libvirt.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Gid, getegid, geteuid, getgroups};

use super::Engine;

/// A user other than root.
#[derive(Debug)]
pub struct User {
    /// The login name.
    pub name: String,
    /// The groups that a new login would have.
    pub groups: Vec<String>,
}

impl User {
    /// The user who runs Quorate, or who has called `sudo` to run it.
    pub fn current() -> Option<Self> {
        let name = if geteuid().is_root() {
            std::env::var("SUDO_USER").ok().filter(|it| it != "root")?
        } else {
            id(&["--user"])?.pop()?
        };
        let groups = id(&["--groups", "--", &name])?;
        Some(Self { name, groups })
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

/// Starts Quorate again if the user has joined the group of a provider since they logged in. So
/// nobody has to log in again after `quorate setup`. Returns if that is not needed, or fails.
pub fn enter_new_groups() {
    let Some(group) = new_group() else { return };
    let words = std::env::args_os().skip(1);
    let program = std::env::current_exe().unwrap_or_default().into_os_string();
    let words = [program].into_iter().chain(words);
    let words: Option<Vec<String>> = words.map(|it| it.into_string().ok()).collect();
    let command = words.and_then(|all| shlex::try_join(all.iter().map(String::as_str)).ok());
    if let Some(command) = command {
        let error = Command::new("sg")
            .args([group, "-c", &format!("exec {command}")])
            .exec();
        tracing::debug!(%error, group, "cannot enter the group");
    }
}

/// A group that the user has joined, but that this process does not have.
fn new_group() -> Option<&'static str> {
    if geteuid().is_root() {
        return None;
    }
    let mut own = getgroups().ok()?;
    own.push(getegid());
    let file = std::fs::read_to_string("/etc/group").ok()?;
    let is_missing = |name: &&str| gid(&file, name).is_some_and(|gid| !own.contains(&gid));
    let names = [Engine::Docker, Engine::Libvirt].map(Engine::name);
    let mut missing = names.into_iter().filter(is_missing);
    missing.find(|name| User::current().is_some_and(|user| user.is_in(name)))
}

/// The id of a group in `/etc/group`, whose lines are `NAME:PASSWORD:ID:MEMBERS`.
fn gid(file: &str, name: &str) -> Option<Gid> {
    let line = file.lines().find(|it| it.split(':').next() == Some(name))?;
    Some(Gid::from_raw(line.split(':').nth(2)?.parse().ok()?))
}
