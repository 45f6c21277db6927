//! Runs one execution of a journey's command.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_remote::process::{Command, ProcessError};
use quorate_remote::proxy;
use tokio_util::sync::CancellationToken;

use super::{Ending, Visit};

/// The number of bytes at the end of standard output in which to look for an error message.
const STDOUT_TAIL: u64 = 4096;

/// A journey that runs a command on the host.
pub struct JourneyCommand {
    /// The command, with the variables that all executions share.
    pub command: Command,
    /// A private directory, in which each execution gets a temporary one.
    pub scratch: PathBuf,
    /// The hosts that the command reaches without the proxy, in the syntax of `no_proxy`.
    pub direct: String,
}

impl JourneyCommand {
    /// Runs the command until it exits, `timeout` expires or `cancel` is canceled. Fails if the host
    /// cannot run it.
    pub(super) async fn run(
        &self,
        visit: Visit,
        timeout: Duration,
        cancel: &CancellationToken,
    ) -> io::Result<Ending> {
        // Executions overlap, and a killed one cannot remove its own files.
        let directory = self.scratch.join(&visit.id);
        std::fs::create_dir_all(&directory)?;
        let stdout = directory.join(".stdout");
        let command = (self.command.clone())
            .envs(proxy::through(&visit.proxy, &self.direct))
            .env("URL", visit.url)
            .env("HOST", visit.host)
            .env("PORT", visit.port.to_string())
            .env("ID", visit.id)
            .env("TMPDIR", &directory)
            .envs(visit.env)
            .stdout_to(&stdout)
            .confined(timeout);
        let ending = match command.run_async(cancel).await {
            Ok(_) => Ok(Ending::Succeeded),
            Err(ProcessError::Status { status, tail, .. }) => {
                Ok(Ending::Failed(format!("{status}"), output(&tail, &stdout)))
            }
            Err(ProcessError::Deadline { tail, .. }) => Ok(Ending::TimedOut(tail.join("\n"))),
            Err(error) => Err(io::Error::other(error)),
        };
        _ = std::fs::remove_dir_all(directory);
        ending
    }
}

/// Returns the end of standard error or, if that is empty, of standard output. Tools print whole
/// pages to the latter, which would bury their error.
fn output(stderr: &[String], stdout: &Path) -> String {
    if !stderr.is_empty() {
        return stderr.join("\n");
    }
    let read = || {
        let mut file = File::open(stdout)?;
        let start = file.metadata()?.len().saturating_sub(STDOUT_TAIL);
        file.seek(SeekFrom::Start(start))?;
        let mut tail = Vec::new();
        file.read_to_end(&mut tail).map(|_| tail)
    };
    String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
}
