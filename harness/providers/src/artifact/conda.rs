//! Downloads binaries from [conda-forge](https://conda-forge.org) with micromamba, mamba or conda.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_remote::process::{Command, is_on_path};
use semver::Version;
use tokio_util::sync::CancellationToken;

use super::cache::commit_release;
use super::context::BuildContext;
use super::error::{ArtifactError, Result};

/// The channel name, which is also the prefix of its releases in the cache.
pub(super) const CHANNEL: &str = "conda-forge";
/// The supported clients, in order of preference. All accept the same options.
const CLIENTS: [&str; 3] = ["micromamba", "mamba", "conda"];
const TIMEOUT: Duration = Duration::from_secs(900);

/// Returns the first supported client on the PATH.
pub(super) fn client() -> Result<&'static str> {
    let client = CLIENTS.into_iter().find(|client| is_on_path(client));
    client.ok_or_else(|| {
        ArtifactError::Unavailable(format!(
            "no conda client is installed (tried {})",
            CLIENTS.join(", ")
        ))
    })
}

/// Installs `packages` into a temporary environment, copies `binaries` into the cache, and returns
/// the release directory. `version` reads the version from a directory of those binaries. The
/// user's own conda environments and caches are not modified.
pub(super) async fn install(
    component: &str,
    packages: &[String],
    binaries: &[&str],
    context: &BuildContext,
    version: impl AsyncFnOnce(&Path) -> Result<Version>,
) -> Result<PathBuf> {
    let client = client()?;
    let directory = context.cache.directory(component);
    let cancel = &context.cancel;
    let temp = tempfile::Builder::new()
        .prefix(CHANNEL)
        .suffix(".part")
        .tempdir_in(&directory);
    let temp = temp.map_err(ArtifactError::file("create a directory in", &directory))?;
    let work = temp.path();
    let kept = temp.path().join("bin");
    context.span().progress(format!(
        "downloading {} with {client}",
        packages.join(" and ")
    ));
    let download = Download {
        client,
        packages,
        work,
        cancel,
    };
    download.copy_binaries(binaries, &kept).await?;
    let release = directory.join(format!("{CHANNEL}-v{}", version(&kept).await?));
    match commit_release(&kept, &release, CHANNEL) {
        Err(error) if !release.is_dir() => Err(error),
        // Another process may have installed the same release first.
        _ => Ok(release),
    }
}

/// A package download into a temporary directory.
struct Download<'a> {
    client: &'a str,
    packages: &'a [String],
    work: &'a Path,
    cancel: &'a CancellationToken,
}

impl Download<'_> {
    async fn copy_binaries(&self, binaries: &[&str], to: &Path) -> Result<()> {
        let environment = self.work.join("environment");
        let create = Command::new(self.client)
            .args(["create", "--yes", "--quiet", "--override-channels"])
            .args(["--channel", CHANNEL, "--prefix"])
            .arg(&environment)
            .args(self.packages)
            .env("CONDA_PKGS_DIRS", self.work.join("packages"))
            .timeout(TIMEOUT);
        self.run("download", create).await?;
        self.copy(binaries, &environment.join("bin"), to).await?;
        // Unregister the environment from the client's global list.
        let remove = Command::new(self.client)
            .args(["env", "remove", "--yes", "--quiet", "--prefix"])
            .arg(&environment);
        self.run("remove the environment of", remove).await
    }

    async fn copy(&self, binaries: &[&str], from: &Path, to: &Path) -> Result<()> {
        let install = Command::new("install")
            .args(["-D", "-m", "755", "-t"])
            .arg(to)
            .args(binaries.iter().map(|name| from.join(name)));
        self.run("copy the binaries from", install).await
    }

    /// Runs a command, reporting failure as `Unavailable` so that the next source is tried.
    async fn run(&self, what: &str, command: Command) -> Result<()> {
        let what = format!("{what} {}", self.packages.join(" "));
        let output = command.run_async(self.cancel).await;
        match output.map_err(ArtifactError::command(&what)) {
            Ok(_) => Ok(()),
            Err(ArtifactError::Cancelled) => Err(ArtifactError::Cancelled),
            Err(error) => Err(ArtifactError::Unavailable(error.to_string())),
        }
    }
}
