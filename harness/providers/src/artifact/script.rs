//! Runs build scripts as root, in a PID namespace so that no child process outlives them.

use std::path::Path;
use std::time::Duration;

use quorate_remote::process::{Command, ProcessError};
use tokio_util::sync::CancellationToken;

use super::context::BuildContext;
use super::error::{ArtifactError, Result};
use crate::root;

/// Timeout for a build script, generous enough for slow hosts.
const TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Marks a line of script output as a progress message.
const PROGRESS_PREFIX: &str = "@say ";

/// Runs a script and displays its progress. `what` completes the error message "failed to ...", and
/// `log` names the log file.
pub(super) async fn run(
    what: &str,
    script: Command,
    log: &str,
    context: &BuildContext,
) -> Result<()> {
    // Start the span now, because some scripts take a while to report progress.
    context.span();
    let progress_context = context.clone();
    let script = script
        .timeout(TIMEOUT)
        .log(context.cache.log(log))
        .on_line(move |line| {
            if let Some(message) = line.strip_prefix(PROGRESS_PREFIX) {
                progress_context.span().progress(message);
            }
        });
    let result = script
        .run_async(&context.cancel)
        .await
        .map_err(without_progress);
    result.map(drop).map_err(ArtifactError::command(what))
}

/// `unshare` options that make the kernel kill all of a process's descendants when it exits.
const NAMESPACE_ARGS: [&str; 5] = [
    "--mount",
    "--pid",
    "--fork",
    "--kill-child=KILL",
    "--mount-proc",
];

/// Returns a command that runs `script` as root. The root process does not inherit the environment,
/// so `APT_CONFIG` is set through `env`.
pub(super) async fn as_root(
    script: &Path,
    apt: &Path,
    cancel: &CancellationToken,
) -> Result<Command> {
    let apt = format!("APT_CONFIG={}", apt.display());
    check_root(cancel).await?;
    Ok(root::command("unshare")
        .args(NAMESPACE_ARGS)
        .args(["env", &apt, "bash"])
        .arg(script)
        .label(name(script)))
}

/// Checks that build scripts can run as root without a password prompt.
///
/// # Errors
///
/// Returns [`ArtifactError::NeedsRoot`] if they cannot.
pub async fn check_root(cancel: &CancellationToken) -> Result<()> {
    let result = root::command("true").run_async(cancel).await;
    result.map(drop).map_err(|error| match error.tail().last() {
        Some(reason) => ArtifactError::NeedsRoot(reason.clone()),
        None => ArtifactError::command("become root")(error),
    })
}

/// Returns a script's file name, for use in errors.
fn name(script: &Path) -> String {
    script.file_name().unwrap_or_default().display().to_string()
}

/// Removes progress messages from the output that an error displays.
fn without_progress(mut error: ProcessError) -> ProcessError {
    if let ProcessError::Status { tail, .. } = &mut error {
        tail.retain(|line| !line.starts_with(PROGRESS_PREFIX));
    }
    error
}
