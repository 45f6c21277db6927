//! Runs commands on a machine over ssh. OpenSSH keeps one connection open and shares it between all
//! commands.

mod user_config;

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_model::slowness::slowness;
use tokio_util::sync::CancellationToken;
pub use user_config::user_options;

use crate::process::{Command, ProcessError};

/// Options for Quorate's own connections. `quorate ssh` uses the same configuration file, but not
/// these options.
const OPTIONS: [&str; 4] = [
    "ControlMaster=auto",
    "ControlPersist=60",
    "BatchMode=yes",
    "ServerAliveCountMax=3",
];

/// What ssh says if it does not accept the key of a machine.
pub(crate) const UNKNOWN_HOST_KEY: &str = "Host key verification failed";

/// Runs a command as root. Some machines log in as root and have no sudo.
const AS_ROOT: &str = "sudo=; [ \"$(id -u)\" = 0 ] || sudo='sudo -n'; $sudo";

/// The shell functions `static_pod_pid` and `pod_pid`, which every script has.
const POD_PID: &str = include_str!("ssh/pod-pid.sh");

/// How ssh knows that it talks to the right machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostKeys {
    /// The run accepts the first key that it sees, and no other one later. For machines whose key
    /// nobody knows.
    FirstSeen,
    /// The configuration is the user's, and it decides.
    Configured,
}

/// An ssh connection to a machine.
#[derive(Debug, Clone)]
pub struct Ssh {
    machine: String,
    config: PathBuf,
    socket: PathBuf,
}

impl Ssh {
    /// The connection to a machine whose OpenSSH configuration is in `directory`. The path of
    /// `sockets` must be short: the path of a socket has at most 108 bytes.
    pub fn new(machine: &str, directory: &Path, sockets: &Path) -> Self {
        let config = directory.join(format!("{machine}.conf"));
        Self {
            machine: machine.to_owned(),
            config,
            socket: sockets.join(machine),
        }
    }

    /// The name of the machine.
    pub fn machine(&self) -> &str {
        &self.machine
    }

    /// Whether the configuration has been written, maybe by an earlier process.
    pub fn is_configured(&self) -> bool {
        self.config.exists()
    }

    /// Writes the configuration.
    pub(crate) fn configure(&self, config: &str, host_keys: HostKeys) -> std::io::Result<()> {
        // OpenSSH uses the first value that it finds for an option. `run` steps get the files of
        // all machines as one, so no option may come before `Host`.
        let mut own = format!("Host {}\n  LogLevel ERROR\n", self.machine);
        if host_keys == HostKeys::FirstSeen {
            let known_hosts = self
                .config
                .with_file_name(format!("known_hosts.{}", self.machine));
            own += &format!(
                "  UserKnownHostsFile \"{}\"\n  StrictHostKeyChecking accept-new\n",
                known_hosts.display()
            );
        }
        std::fs::write(&self.config, own + config)?;
        // OpenSSH refuses to include a group-writable file, which umask 002 would create.
        std::fs::set_permissions(&self.config, Permissions::from_mode(0o600))
    }

    fn ssh(&self) -> Command {
        let socket = format!("ControlPath={}", self.socket.display());
        let seconds = |normal| normal * slowness();
        let patience = [
            format!("ConnectTimeout={}", seconds(5)),
            format!("ServerAliveInterval={}", seconds(3)),
        ];
        let own = patience.iter().chain([&socket]).map(String::as_str);
        let options = OPTIONS
            .into_iter()
            .chain(own)
            .flat_map(|option| ["-o", option]);
        Command::new("ssh")
            .arg("-F")
            .arg(&self.config)
            .args(options)
    }

    /// A command that runs on the machine as root. Its arguments need no quoting.
    pub fn command<I: IntoIterator<Item = S>, S: AsRef<str>>(&self, words: I) -> Command {
        let words: Vec<String> = words
            .into_iter()
            .map(|word| word.as_ref().to_owned())
            .collect();
        let quoted = shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default();
        let label = format!("{quoted} on {}", self.machine);
        self.ssh()
            .args([&self.machine, "--"])
            .arg(format!("{AS_ROOT} {quoted}"))
            .label(label)
    }

    /// A bash script that runs on the machine as root. Its commands have no input: they would
    /// otherwise read the rest of the script. It can call `static_pod_pid` and `pod_pid`.
    pub fn script(&self, script: &str, args: &[&str]) -> Command {
        let words = ["bash", "-c", "eval \"$(cat)\" < /dev/null", "bash"]
            .into_iter()
            .chain(args.iter().copied());
        self.command(words).stdin(with_functions(script))
    }

    /// Forwards a port on the loopback interface of the machine to a socket on this host, until the
    /// command ends. It has a connection of its own, so that large transfers delay no command.
    pub fn forward(&self, port: u16, socket: &Path) -> Command {
        // After a restart, the machine answers the next of these probes with a reset.
        let options = [
            "ControlPath=none".to_owned(),
            "BatchMode=yes".to_owned(),
            "ExitOnForwardFailure=yes".to_owned(),
            format!("ConnectTimeout={}", 2 * slowness()),
            "ServerAliveInterval=1".to_owned(),
            format!("ServerAliveCountMax={}", 30 * slowness()),
        ];
        Command::new("ssh")
            .arg("-F")
            .arg(&self.config)
            .args(options.iter().flat_map(|option| ["-o", option]))
            .args(["-N", "-R"])
            .arg(format!("127.0.0.1:{port}:{}", socket.display()))
            .arg(&self.machine)
            .label(format!("ssh {}", self.machine))
            .deadline(Duration::MAX)
    }

    /// Waits until the machine can run commands. It may still be booting.
    pub async fn wait(
        &self,
        timeout: Duration,
        cancel: &CancellationToken,
    ) -> Result<(), ProcessError> {
        let started = Instant::now();
        loop {
            let attempt = self
                .command(["true"])
                .label(format!("ssh {}", self.machine))
                .deadline(Duration::from_secs(10));
            let attempt = attempt.run_async(cancel).await;
            match attempt {
                Err(error) if error.mentions(UNKNOWN_HOST_KEY) => return Err(error),
                Err(ProcessError::Status { .. } | ProcessError::Deadline { .. })
                    if started.elapsed() < timeout =>
                {
                    self.remove_socket();
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                other => return other.map(drop),
            }
        }
    }

    /// Closes the shared connection. The next command opens a new one.
    pub async fn close(&self) {
        if self.socket.exists() {
            let exit = self
                .ssh()
                .args(["-O", "exit", &self.machine])
                .deadline(Duration::from_secs(3));
            if let Err(error) = exit.output().await {
                tracing::debug!(%error, "the shared ssh connection did not close");
            }
        }
        self.remove_socket();
    }

    /// Forgets the shared connection without closing it. Closing it does not work if the machine is
    /// gone.
    fn remove_socket(&self) {
        if let Err(error) = std::fs::remove_file(&self.socket)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::debug!(%error, "the socket of a shared ssh connection was not removed");
        }
    }
}

/// Defines the shared functions on the first line of a script, so that the line numbers in its
/// errors stay the same.
pub fn with_functions(script: &str) -> String {
    let quoted = POD_PID
        .replace('\\', r"\\")
        .replace('\'', r"\'")
        .replace('\n', r"\n");
    format!("eval $'{quoted}'; {script}")
}

#[cfg(test)]
mod tests;
