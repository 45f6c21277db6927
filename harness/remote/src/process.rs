//! Runs processes on the host with a timeout, cancellation and captured output. All of Quorate's
//! subprocesses are started through this module.
//!
//! Each process gets its own process group, so Ctrl-C in a terminal reaches only Quorate. If
//! Quorate ends, so do its children and their descendants, on Linux.

mod descendants;
mod error;
mod group;
mod pipe;
pub(crate) mod reaper;
mod signals;

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::fs::File;
use std::io::{PipeReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use descendants::Descendants;
pub use error::ProcessError;
use group::{Group, TerminateOnDrop};
use pipe::Pipe;
use quorate_model::secret::Given;
use quorate_model::timeouts::timeout_multiplier;
pub use signals::Signals;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The grace period before SIGKILL. Applies after SIGTERM, and to background processes that outlive
/// the command.
const GRACE: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_secs(60);
/// The number of output lines included in an error.
const TAIL: usize = 12;
/// How often, and after what pause, [`Command::retry_on`] repeats a command.
const RETRIES: usize = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

type OnLine = Arc<dyn Fn(&str) + Send + Sync>;

/// A builder for running a process, similar to [`std::process::Command`].
#[derive(Clone, Default)]
#[must_use]
pub struct Command {
    program: OsString,
    args: Vec<OsString>,
    env: Vec<(OsString, OsString)>,
    dir: Option<PathBuf>,
    stdin: Option<Input>,
    deadline: Duration,
    /// How long background processes may keep the output open after the command has exited.
    leftovers_grace: Option<Duration>,
    is_confined: bool,
    log: Option<PathBuf>,
    on_line: Option<OnLine>,
    label: Option<String>,
    given: Option<Given>,
    stdout: Option<PathBuf>,
    passing_errors: &'static [&'static str],
}

/// The output of a successful command.
#[derive(Debug, Clone, Default)]
pub struct Output {
    /// The captured stdout. With [`Command::log`] or [`Command::on_line`], this includes stderr.
    pub stdout: String,
    /// The captured stderr.
    pub stderr: String,
}

/// The source of a command's stdin.
#[derive(Debug, Clone)]
enum Input {
    Bytes(Vec<u8>),
    File(PathBuf),
    /// A socket that also serves as stdout.
    Socket(Arc<OwnedFd>),
}

impl Command {
    /// Creates a command from a path or a name on `PATH`. The default timeout is one minute.
    pub fn new(program: impl AsRef<OsStr>) -> Self {
        Self {
            program: program.as_ref().to_owned(),
            deadline: MINUTE,
            ..Self::default()
        }
    }

    /// Adds an argument.
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Self {
        self.args.push(arg.as_ref().to_owned());
        self
    }

    /// Adds arguments.
    pub fn args<I: IntoIterator<Item = S>, S: AsRef<OsStr>>(mut self, args: I) -> Self {
        self.args
            .extend(args.into_iter().map(|arg| arg.as_ref().to_owned()));
        self
    }

    /// Runs the command through a program such as `nsenter`, which then executes it.
    pub fn through(mut self, program: &str, options: &[&str]) -> Self {
        let own = std::mem::replace(&mut self.program, program.into());
        let before = options.iter().map(OsString::from).chain([own]);
        self.args.splice(..0, before);
        self
    }

    /// Sets an environment variable. All other variables are inherited.
    pub fn env(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Self {
        self.env
            .push((name.as_ref().to_owned(), value.as_ref().to_owned()));
        self
    }

    /// Sets several environment variables.
    pub fn envs<S: AsRef<OsStr>>(self, variables: impl IntoIterator<Item = (S, S)>) -> Self {
        variables
            .into_iter()
            .fold(self, |command, (name, value)| command.env(name, value))
    }

    /// Sets the working directory.
    pub fn dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.dir = Some(dir.into());
        self
    }

    /// Sets the contents of stdin, which is empty by default.
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = Some(Input::Bytes(bytes.into()));
        self
    }

    /// Reads stdin from a file.
    pub fn stdin_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.stdin = Some(Input::File(path.into()));
        self
    }

    /// Connects stdin and stdout to a new socket pair, and returns the command and the other end.
    pub fn connected(mut self) -> std::io::Result<(Self, tokio::net::UnixStream)> {
        let (ours, theirs) = tokio::net::UnixStream::pair()?;
        let theirs = theirs.into_std()?;
        theirs.set_nonblocking(false)?;
        self.stdin = Some(Input::Socket(Arc::new(theirs.into())));
        Ok((self, ours))
    }

    /// Sets the timeout. A `QUORATE_TIMEOUT_MULTIPLIER` of N extends it by N - 1 minutes.
    pub fn timeout(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Kills background processes that still hold the output open a few seconds after the command
    /// exits. By default, the command is not finished until they close it.
    ///
    /// Daemons in their own session survive, but are no longer waited for.
    pub fn kill_leftovers(mut self) -> Self {
        self.leftovers_grace = Some(GRACE);
        self
    }

    /// Prepares a command that runs over and over. Its timeout is exact, even on a slow host, and
    /// its background processes end with it. If it is terminated or Quorate ends, so do its daemons.
    pub fn confined(mut self, deadline: Duration) -> Self {
        self.is_confined = true;
        // Just long enough to read what the command has printed.
        self.leftovers_grace = Some(Duration::from_millis(100));
        self.timeout(deadline)
    }

    /// Appends stdout and stderr to a file, with a timestamp on each line and secrets masked.
    pub fn log(mut self, path: impl Into<PathBuf>) -> Self {
        self.log = Some(path.into());
        self
    }

    /// Calls `on_line` for each line of stdout and stderr.
    pub fn on_line(mut self, on_line: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.on_line = Some(Arc::new(on_line));
        self
    }

    /// Writes stdout to a file, unmodified.
    pub fn stdout_to(mut self, path: impl Into<PathBuf>) -> Self {
        self.stdout = Some(path.into());
        self
    }

    /// Repeats the command for about 10 seconds while it fails with one of these messages.
    pub fn retry_on(mut self, messages: &'static [&'static str]) -> Self {
        self.passing_errors = messages;
        self
    }

    /// Sets the name used in error messages. The default is the command line.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }

    /// Masks these values in the output that an error quotes.
    pub fn hiding(mut self, given: Given) -> Self {
        self.given = Some(given);
        self
    }

    /// Returns the name used in error messages.
    pub fn display(&self) -> String {
        if let Some(label) = &self.label {
            return label.clone();
        }
        let words = std::iter::once(&self.program)
            .chain(&self.args)
            .map(|word| word.to_string_lossy().into_owned());
        let words: Vec<String> = words.collect();
        shlex::try_join(words.iter().map(String::as_str)).unwrap_or_else(|_| words.join(" "))
    }

    /// Replaces the current process with the command. Returns only on failure.
    pub fn exec(&self) -> std::io::Error {
        std::process::Command::new(&self.program)
            .args(&self.args)
            .exec()
    }

    /// Like [`run_async`](Self::run_async), without a cancellation token.
    pub async fn output(self) -> Result<Output, ProcessError> {
        self.run_async(&CancellationToken::new()).await
    }

    /// Runs the command to completion. Canceling `cancel` or dropping the future terminates it.
    ///
    /// Linux kills the process when the spawning thread exits. Runtime threads outlive their
    /// tasks, so this affects only abandoned processes.
    pub async fn run_async(self, cancel: &CancellationToken) -> Result<Output, ProcessError> {
        for _ in 0..RETRIES {
            match self.run_once(cancel).await {
                Err(error) if error.mentions_any(self.passing_errors) => sleep(RETRY_PAUSE).await,
                ended => return ended,
            }
        }
        self.run_once(cancel).await
    }

    async fn run_once(&self, cancel: &CancellationToken) -> Result<Output, ProcessError> {
        tracing::debug!(command = %self.display(), "starting");
        let running = self.start()?;
        let cancel = cancel.child_token();
        let _cancels_when_dropped = cancel.clone().drop_guard();
        let _terminates_when_dropped = TerminateOnDrop(Arc::clone(&running.group));
        // A separate task keeps reading output and enforcing the timeout while the caller is not
        // polling. The task also kills and reaps the process if the caller abandons it.
        tokio::spawn(self.clone().supervise(running, cancel))
            .await
            .map_err(|panic| self.output_error(std::io::Error::other(panic)))?
    }

    /// Runs the command to completion, blocking the current thread.
    pub fn run(&self, cancel: &CancellationToken) -> Result<Output, ProcessError> {
        let run = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .map_err(|source| self.start_error(source))?
                .block_on(self.clone().run_async(cancel))
        };
        // Use a new thread, because the caller may be inside a runtime, and runtimes cannot be
        // nested.
        std::thread::scope(|scope| scope.spawn(run).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn start(&self) -> Result<Running, ProcessError> {
        if !self.program_exists() {
            return Err(self.start_error(std::io::ErrorKind::NotFound.into()));
        }
        let mut stdout = Pipe::default();
        let mut stderr = Pipe::default();
        let mut command = self
            .prepare(&mut stdout, &mut stderr)
            .map_err(|source| self.output_error(source))?;
        let descendants = self.is_confined.then(|| Descendants::mark(&mut command));
        let group = Group::spawn(command).map_err(|source| self.start_error(source))?;
        Ok(Running {
            group: Arc::new(group),
            descendants,
            stdout,
            stderr,
        })
    }

    async fn supervise(
        self,
        mut running: Running,
        cancel: CancellationToken,
    ) -> Result<Output, ProcessError> {
        let failed = |source| self.output_error(source);
        let ended = self.wait_or_terminate(&mut running, &cancel).await;
        if ended.is_err() || self.is_confined {
            running.group.kill();
        }
        if let Some(descendants) = running.descendants
            && !matches!(ended, Ok(ProcessEnd::Exited))
        {
            _ = tokio::task::spawn_blocking(move || descendants.kill()).await;
        }
        let status = running.group.reap().await.map_err(failed)?;
        let ended = ended.map_err(failed)?;
        let output = Output {
            stdout: running.stdout.into_text().map_err(failed)?,
            stderr: running.stderr.into_text().map_err(failed)?,
        };
        let command = self.display();
        let mut tail = tail(&output);
        if let Some(given) = &self.given {
            tail = tail.iter().map(|line| given.mask(line)).collect();
        }
        let log = self.log.clone();
        match ended {
            ProcessEnd::Exited if status.success() => Ok(output),
            ProcessEnd::Exited => Err(ProcessError::Status {
                command,
                status,
                tail,
                log,
            }),
            ProcessEnd::Deadline => Err(ProcessError::Deadline {
                command,
                deadline: self.limit(),
                tail,
                log,
            }),
            ProcessEnd::Cancelled => Err(ProcessError::Cancelled { command }),
        }
    }

    /// Waits for the process to exit, and terminates it on timeout or cancellation.
    async fn wait_or_terminate(
        &self,
        running: &mut Running,
        cancel: &CancellationToken,
    ) -> std::io::Result<ProcessEnd> {
        let group = Arc::clone(&running.group);
        let mut finished = pin!(running.finish(self.leftovers_grace));
        let reason = tokio::select! {
            biased;
            in_time = timeout(self.limit(), &mut finished) => match in_time {
                Ok(result) => return result.map(|()| ProcessEnd::Exited),
                Err(_) => ProcessEnd::Deadline,
            },
            () = cancel.cancelled() => ProcessEnd::Cancelled,
        };
        group.terminate();
        match timeout(GRACE, finished).await {
            Ok(result) => result?,
            Err(_) => group.kill(),
        }
        Ok(reason)
    }

    /// Returns the timeout, extended on a slow host.
    fn limit(&self) -> Duration {
        if self.is_confined {
            return self.deadline;
        }
        self.deadline
            .saturating_add(MINUTE * (timeout_multiplier() - 1))
    }

    fn program_exists(&self) -> bool {
        let path = Path::new(&self.program);
        if path.components().count() > 1 {
            path.is_file()
        } else {
            is_on_path(&self.program.to_string_lossy())
        }
    }

    fn prepare(
        &self,
        stdout: &mut Pipe,
        stderr: &mut Pipe,
    ) -> std::io::Result<tokio::process::Command> {
        let mut command = tokio::process::Command::new(&self.program);
        if cfg!(target_os = "linux") {
            // setpriv makes the kernel kill the process when Quorate dies.
            command = tokio::process::Command::new("setpriv");
            command
                .args(["--pdeathsig", "KILL", "--"])
                .arg(&self.program);
            reaper::adopt(&mut command)?;
        }
        command.args(&self.args);
        command.envs(self.env.iter().map(|(name, value)| (name, value)));
        if let Some(dir) = &self.dir {
            command.current_dir(dir);
        }
        command.stdin(match &self.stdin {
            Some(Input::Bytes(bytes)) => pipe_with(bytes.clone())?.into(),
            Some(Input::File(path)) => File::open(path)?.into(),
            Some(Input::Socket(socket)) => socket.try_clone()?.into(),
            None => Stdio::null(),
        });
        if let Some(Input::Socket(socket)) = &self.stdin {
            command.stdout(socket.try_clone()?).stderr(stderr.open()?);
        } else if self.log.is_some() || self.on_line.is_some() {
            stdout.log = self.log.as_deref().map(append).transpose()?;
            stdout.on_line.clone_from(&self.on_line);
            let writer = stdout.open()?;
            command.stdout(writer.try_clone()?).stderr(writer);
        } else {
            command.stderr(stderr.open()?).stdout(match &self.stdout {
                Some(path) => Stdio::from(File::create(path)?),
                None => stdout.open()?.into(),
            });
        }
        Ok(command)
    }

    fn output_error(&self, source: std::io::Error) -> ProcessError {
        ProcessError::Output {
            command: self.display(),
            source,
        }
    }

    fn start_error(&self, source: std::io::Error) -> ProcessError {
        ProcessError::Start {
            program: self.program.to_string_lossy().into_owned(),
            source,
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum ProcessEnd {
    Exited,
    Deadline,
    Cancelled,
}

/// A running process and its output so far.
struct Running {
    group: Arc<Group>,
    /// Set for a [confined](Command::confined) command.
    descendants: Option<Descendants>,
    stdout: Pipe,
    stderr: Pipe,
}

impl Running {
    /// Reads the output until the process has exited and nothing else holds its pipes open.
    async fn finish(&mut self, leftovers_grace: Option<Duration>) -> std::io::Result<()> {
        let complete = futures::future::try_join3(
            self.stdout.read_to_end(),
            self.stderr.read_to_end(),
            self.group.exited(),
        );
        let leftovers_killed = async {
            self.group.exited().await?;
            sleep(leftovers_grace.unwrap_or_default()).await;
            self.group.kill();
            Ok(())
        };
        tokio::select! {
            result = complete => result.map(drop),
            result = leftovers_killed, if leftovers_grace.is_some() => result,
        }
    }
}

/// Returns a pipe that yields `bytes`. A temporary file would put secrets on disk.
fn pipe_with(bytes: Vec<u8>) -> std::io::Result<PipeReader> {
    let (reader, mut writer) = std::io::pipe()?;
    // The write fails if the process exits without reading everything, which it may.
    std::thread::Builder::new().spawn(move || writer.write_all(&bytes))?;
    Ok(reader)
}

fn append(path: &Path) -> std::io::Result<File> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    File::options().create(true).append(true).open(path)
}

/// Returns the last lines of output. When Vagrant prints a failed tool's stderr followed by its
/// stdout, the stdout is dropped so that the error stays visible.
fn tail(output: &Output) -> Vec<String> {
    let lines: Vec<&str> = output
        .stdout
        .lines()
        .chain(output.stderr.lines())
        .filter(|line| !line.trim().is_empty())
        .collect();
    let error = lines
        .iter()
        .rposition(|line| line.starts_with("Stderr: "))
        .unwrap_or(lines.len());
    let end = lines[error..]
        .iter()
        .position(|line| line.starts_with("Stdout:"))
        .map_or(lines.len(), |at| error + at);
    lines[end.saturating_sub(TAIL)..end]
        .iter()
        .map(|line| (*line).to_owned())
        .collect()
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.display())
    }
}

/// Returns true if `program` is found on `PATH`.
pub fn is_on_path(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| {
        std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
    })
}

#[cfg(test)]
mod tests;
