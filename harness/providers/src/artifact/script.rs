//! Runs the build scripts: as root, and in a namespace, so that nothing they
//! started outlives them.

use std::path::Path;
use std::time::Duration;

use quorate_remote::process::{Command, ProcessError};
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::error::{ArtifactError, Result};
use crate::root;

/// The time limit for a script, even on a slow machine.
const DEADLINE: Duration = Duration::from_secs(60 * 60);
/// The prefix of a line in which a script reports its progress.
const PROGRESS: &str = "@say ";

/// Runs a script and shows its progress. `what` is the work as a phrase that fits after "failed
/// to". `log` is the name of its log file.
pub(super) async fn run(what: &str, script: Command, log: &str, context: &Context) -> Result<()> {
    // Some scripts take a while until they report something.
    context.span();
    let shown = context.clone();
    let script = script
        .deadline(DEADLINE)
        .log(context.cache.log(log))
        .on_line(move |line| {
            if let Some(message) = line.strip_prefix(PROGRESS) {
                shown.span().progress(message);
            }
        });
    let result = script
        .run_async(&context.cancel)
        .await
        .map_err(without_progress);
    result.map(drop).map_err(ArtifactError::command(what))
}

/// Options of `unshare` that make the kernel kill all descendants of a program when it ends.
const NAMESPACE: [&str; 5] = [
    "--mount",
    "--pid",
    "--fork",
    "--kill-child=KILL",
    "--mount-proc",
];

/// A command for a script that needs root. It does not inherit the environment, so `env`
/// sets `APT_CONFIG`.
pub(super) async fn as_root(
    script: &Path,
    apt: &Path,
    cancel: &CancellationToken,
) -> Result<Command> {
    let apt = format!("APT_CONFIG={}", apt.display());
    check_root(cancel).await?;
    Ok(root::command("unshare")
        .args(NAMESPACE)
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

/// The name of a script in errors.
fn name(script: &Path) -> String {
    script.file_name().unwrap_or_default().display().to_string()
}

/// Removes progress from the last lines that an error shows.
fn without_progress(mut error: ProcessError) -> ProcessError {
    if let ProcessError::Status { tail, .. } = &mut error {
        tail.retain(|line| !line.starts_with(PROGRESS));
    }
    error
}
