//! Implements `quorate setup`, which detects missing host requirements and installs them.
//!
//! Unlike Quorate's other child processes, these commands inherit the terminal, so that `sudo` can
//! prompt for a password and apt can show its progress.

mod group;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use quorate_model::output;
use quorate_model::problem::Problem;
use semver::Version;

pub use self::group::{User, enter_new_groups};
use super::docker::findings::Daemon;
use super::host::Host;
use super::libvirt::findings::has_plugin;
use super::tools::VAGRANT_SITE;
use super::virtualbox::findings::{required_vagrant, vagrant_version, virtualbox_version};
use crate::artifact::tools::Tool;
use crate::artifact::{tools, vagrant};
use crate::root::SudoSession;

/// A directory that exists while a Docker daemon started by `quorate setup` is running.
const STARTED_DOCKER: &str = "/run/quorate-docker";

/// A provider that Quorate can prepare a host for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetupProvider {
    /// Containers.
    Docker,
    /// KVM virtual machines.
    Libvirt,
    /// VirtualBox virtual machines. Debian does not package VirtualBox, so users install it
    /// themselves.
    VirtualBox,
}

impl SetupProvider {
    /// Returns the provider's name. For Docker and libvirt, this is also the group that grants
    /// access.
    pub fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Libvirt => "libvirt",
            Self::VirtualBox => "virtualbox",
        }
    }
}

/// The changes that a host needs, in the order in which they are applied.
#[derive(Debug)]
pub struct Plan {
    provider: SetupProvider,
    /// One representative tool for each missing package.
    packages: Vec<Tool>,
    downloads_vagrant: bool,
    builds_plugin: bool,
    starts_docker: bool,
    /// The user to add to the provider's group, if any.
    joins: Option<String>,
}

impl Plan {
    /// Determines what `host` is missing. Fails if Quorate cannot install it on this system.
    pub async fn new(
        host: &Host,
        provider: SetupProvider,
        user: Option<&User>,
    ) -> Result<Self, Problem> {
        let system = System::of(host);
        let mut plan = Self {
            provider,
            packages: Vec::new(),
            downloads_vagrant: needs_upstream_vagrant(host, system, provider).await,
            builds_plugin: false,
            starts_docker: false,
            joins: user
                .filter(|user| {
                    provider != SetupProvider::VirtualBox && !user.is_in(provider.name())
                })
                .map(|user| user.name.clone()),
        };
        let common = [tools::MACHINES, tools::TREE, tools::IMAGE];
        for tools in common.into_iter().chain([&[tools::SKOPEO][..]]) {
            plan.need(host, tools);
        }
        match provider {
            SetupProvider::Docker => plan.need_docker(host, user).await?,
            SetupProvider::Libvirt => plan.need_libvirt(host, system).await,
            SetupProvider::VirtualBox => plan.need(host, tools::BOX),
        }
        // Runs prefer VirtualBox when it is installed, so they will need to build a box.
        if host.has("VBoxManage") {
            plan.need(host, tools::BOX);
        }
        if plan.downloads_vagrant && !cfg!(target_arch = "x86_64") {
            return Err(Problem::new(
                "no Vagrant package is available for this architecture, from either HashiCorp or \
                 your distribution",
                "use Debian 13, for example in a virtual machine",
            ));
        }
        if plan.builds_plugin && user.is_some_and(|user| user.uses_sudo) {
            return Err(Problem::new(
                "under sudo, Vagrant would install its plugin for root instead of your user",
                "run `quorate setup` without `sudo`; it calls `sudo` when needed",
            ));
        }
        if plan.joins.is_some() {
            plan.need(host, &[tools::USERMOD]);
        }
        if plan.joins.is_some()
            || provider == SetupProvider::Docker
                && matches!(Daemon::probe(host).await, Daemon::PermissionDenied)
        {
            plan.need(
                host,
                &[if system == System::Debian {
                    tools::SG
                } else {
                    tools::MOVED_SG
                }],
            );
        }
        if system == System::Unknown && !plan.packages.is_empty() {
            let lines = plan.packages.iter();
            let lines = lines.map(|tool| format!("\n  {:<24}to {}", tool.package, tool.purpose));
            return Err(Problem::new(
                format!(
                    "Quorate can install packages only on Debian and Ubuntu. This host is \
                     missing:{}",
                    lines.collect::<String>()
                ),
                "install your distribution's equivalents of these Debian packages, then run \
                 `quorate setup` again",
            ));
        }
        Ok(plan)
    }

    /// Adds the packages for any of `tools` that are not installed.
    fn need(&mut self, host: &Host, tools: &[Tool]) {
        for tool in tools {
            let is_planned = self
                .packages
                .iter()
                .any(|planned| planned.package == tool.package)
                || self.downloads_vagrant && *tool == tools::VAGRANT;
            if !is_planned && !host.has_tool(tool) {
                self.packages.push(*tool);
            }
        }
    }

    async fn need_docker(&mut self, host: &Host, user: Option<&User>) -> Result<(), Problem> {
        self.need(host, &[tools::DOCKER, tools::NFT, tools::SYSCTL]);
        match Daemon::probe(host).await {
            // Under sudo, a response only shows that root has access, not that the user does.
            Daemon::Running(_) if user.is_some_and(|user| !user.uses_sudo) => self.joins = None,
            Daemon::Running(_) | Daemon::PermissionDenied => {}
            Daemon::Unresponsive => {
                if let Ok(address) = std::env::var("DOCKER_HOST") {
                    return Err(Problem::new(
                        format!("no Docker daemon is responding at DOCKER_HOST={address}"),
                        "start the daemon, or unset DOCKER_HOST",
                    ));
                }
                self.need(host, &[tools::DOCKER_DAEMON]);
                self.starts_docker = true;
            }
        }
        Ok(())
    }

    async fn need_libvirt(&mut self, host: &Host, system: System) {
        self.need(host, tools::LIBVIRT);
        self.need(host, tools::BOX);
        if has_plugin(host).await {
            return;
        }
        // HashiCorp's Vagrant bundles its own Ruby, which cannot load Debian's plugin package.
        if system == System::Debian && !self.downloads_vagrant && !host.has_file("/opt/vagrant") {
            self.packages.push(tools::PLUGIN);
        } else {
            self.need(host, tools::PLUGIN_BUILD);
            self.builds_plugin = true;
        }
    }

    /// Whether the host needs no changes.
    pub fn is_empty(&self) -> bool {
        self.lines().is_empty()
    }

    /// Describes each change on one line.
    fn lines(&self) -> Vec<String> {
        let install = |what: &str, purpose: &str| format!("install {what:<23} to {purpose}");
        let packages = self.packages.iter();
        let mut lines: Vec<_> = packages
            .map(|tool| install(tool.package, tool.purpose))
            .collect();
        if self.downloads_vagrant {
            let purpose = format!("{}, from {}", tools::VAGRANT.purpose, vagrant::site());
            lines.push(install(&format!("Vagrant {}", vagrant::VERSION), &purpose));
        }
        if self.builds_plugin {
            let purpose = format!("{}, with `vagrant plugin install`", tools::PLUGIN.purpose);
            lines.push(install(tools::PLUGIN.name, &purpose));
        }
        if self.starts_docker {
            lines.push("start   the Docker daemon (`quorate setup --stop` stops it)".to_owned());
        }
        lines.extend(self.joins.iter().map(|user| {
            let group = self.provider.name();
            format!("add     {user} to the {group} group, whose members can become root")
        }));
        lines
    }

    /// Applies the changes. After an interruption, a new plan contains only the remaining ones.
    pub async fn carry_out(&self) -> Result<(), Box<dyn Error>> {
        let names = self
            .packages
            .iter()
            .map(|tool| OsString::from(tool.package));
        let mut packages: Vec<OsString> = names.collect();
        let _sudo = (self.downloads_vagrant || !packages.is_empty())
            .then(|| SudoSession::authenticate("install packages"))
            .transpose()?;
        if self.downloads_vagrant {
            let package = vagrant::package().await.map_err(|error| {
                let fix = format!("try again, or install Vagrant manually: {VAGRANT_SITE}");
                let error = error.to_string();
                let reason = error.lines().next().unwrap_or_default();
                Problem::new(format!("failed to download Vagrant: {reason}"), fix)
            })?;
            packages.push(package.into());
        }
        if !packages.is_empty() {
            script("install the packages", "install", packages)?;
        }
        if self.builds_plugin {
            let mut install = Command::new("vagrant");
            install.args(["plugin", "install", tools::PLUGIN.name]);
            run("install Vagrant's plugin", &mut install)?;
        }
        if self.starts_docker {
            script("start Docker", "start-docker", [STARTED_DOCKER])?;
        }
        if let Some(user) = &self.joins {
            let mut join = as_root("/usr/sbin/usermod")?;
            join.args(["--append", "--groups", self.provider.name(), "--", user]);
            run(&format!("add {user} to the group"), &mut join)?;
        }
        Ok(())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines();
        lines.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Stops the Docker daemon if `quorate setup` started it. Returns whether it was stopped.
pub fn stop_docker() -> Result<bool, Box<dyn Error>> {
    let was_started = Path::new(STARTED_DOCKER).is_dir();
    if was_started {
        script("stop Docker", "stop-docker", [STARTED_DOCKER])?;
    }
    Ok(was_started)
}

/// Classifies Linux distributions by the packages that they provide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum System {
    /// Debian 12 or 13, which packages everything.
    Debian,
    /// Ubuntu, or another Debian release, which is assumed not to package Vagrant.
    WithoutVagrant,
    Unknown,
}

impl System {
    fn of(host: &Host) -> Self {
        let release = host.read("/etc/os-release").unwrap_or_default();
        let has = |keys: &[&str], word: &str| {
            let fields = release.lines().filter_map(|line| line.split_once('='));
            let mut values = fields.filter(|(key, _)| keys.contains(key));
            values.any(|(_, value)| value.split(['"', ' ']).any(|token| token == word))
        };
        let is_like = |id| has(&["ID", "ID_LIKE"], id);
        let is_release = |name| has(&["VERSION_CODENAME", "DEBIAN_CODENAME"], name);
        if !host.has("apt-get") || !is_like("debian") && !is_like("ubuntu") {
            Self::Unknown
        } else if is_release("bookworm") || is_release("trixie") {
            Self::Debian
        } else {
            Self::WithoutVagrant
        }
    }
}

/// The newest Vagrant in Debian 12 and 13.
const DEBIAN_VAGRANT: Version = Version::new(2, 3, 7);

/// Whether to install HashiCorp's package of Vagrant, because the distribution has none, or
/// because the available one is too old for VirtualBox. An installed Vagrant is only replaced if
/// the user asked for the VirtualBox provider.
async fn needs_upstream_vagrant(host: &Host, system: System, provider: SetupProvider) -> bool {
    let wants_virtualbox = provider == SetupProvider::VirtualBox;
    let virtualbox = virtualbox_version(host).await;
    let is_too_old = |vagrant: &Version| {
        let required = virtualbox.as_ref().and_then(required_vagrant);
        required.is_some_and(|required| vagrant < required)
    };
    match system {
        System::Unknown => false,
        _ if host.has_tool(&tools::VAGRANT) => {
            wants_virtualbox && vagrant_version(host).await.as_ref().is_some_and(is_too_old)
        }
        System::WithoutVagrant => true,
        // If VirtualBox is not installed yet, assume that the user will install a recent version.
        System::Debian => is_too_old(&DEBIAN_VAGRANT) || wants_virtualbox && virtualbox.is_none(),
    }
}

/// Runs the `setup.sh` subcommand `verb` as root.
fn script(
    what: &str,
    verb: &str,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
) -> Result<(), Box<dyn Error>> {
    let mut file = tempfile::Builder::new()
        .prefix("quorate-setup-")
        .tempfile()?;
    file.write_all(include_bytes!("setup.sh"))?;
    let mut bash = as_root("bash")?;
    Ok(run(what, bash.arg(file.path()).arg(verb).args(arguments))?)
}

fn as_root(program: &str) -> Result<Command, Problem> {
    if rustix::process::geteuid().is_root() {
        return Ok(Command::new(program));
    }
    if !Host::here().has("sudo") {
        return Err(Problem::new(
            "this step requires root, but sudo is not installed",
            "run `quorate setup` as root, then run `usermod -aG docker USER` for your own user",
        ));
    }
    let mut sudo = Command::new("sudo");
    let variables = quorate_remote::proxy::variables();
    if !variables.is_empty() {
        sudo.arg(format!("--preserve-env={variables}"));
    }
    sudo.args(["--", program]);
    Ok(sudo)
}

/// Runs a command in the foreground. `what` completes the error message "failed to ...".
fn run(what: &str, command: &mut Command) -> Result<(), Problem> {
    let reason = match status(command) {
        Ok(status) if status.success() => return Ok(()),
        Ok(_) => "see the output above".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Problem::new(
        format!("failed to {what}: {reason}"),
        "fix the problem and run the command again to resume",
    ))
}

/// Runs a command to its end. Without a terminal, its output passes through Quorate, because a pipe
/// that closes early would otherwise kill it in the middle of an installation.
fn status(command: &mut Command) -> io::Result<ExitStatus> {
    if io::stdout().is_terminal() && io::stderr().is_terminal() {
        return command.status();
    }
    let (reader, writer) = io::pipe()?;
    let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let (relaying, relayed) = mpsc::channel::<!>();
    std::thread::spawn(move || {
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            output::say(String::from_utf8_lossy(&line));
        }
        drop(relaying);
    });
    let status = child.wait();
    // A service that the command has started may keep the pipe open.
    let _ = relayed.recv_timeout(Duration::from_secs(1));
    status
}
