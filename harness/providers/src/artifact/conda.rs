//! Gets programs from [conda-forge](https://conda-forge.org), with whichever client this host has.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_remote::process::{Command, is_on_path};
use semver::Version;
use tokio_util::sync::CancellationToken;

use super::cache::keep;
use super::context::Context;
use super::error::{ArtifactError, Result};

/// The channel, and the name of its releases in the cache.
pub(super) const CHANNEL: &str = "conda-forge";
/// All of them have the same options.
const CLIENTS: [&str; 3] = ["micromamba", "mamba", "conda"];
const DEADLINE: Duration = Duration::from_secs(900);

/// The client on this host.
pub(super) fn client() -> Result<&'static str> {
    let client = CLIENTS.into_iter().find(|client| is_on_path(client));
    client.ok_or_else(|| {
        ArtifactError::Unavailable(format!("this host has none of {}", CLIENTS.join(", ")))
    })
}

/// Gets packages, and keeps their programs as a release in the cache. Returns its directory. The
/// user's environments and caches stay as they are. `version` asks the programs in a directory for
/// their version.
pub(super) async fn install(
    component: &str,
    packages: &[String],
    binaries: &[&str],
    context: &Context,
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
    match keep(&kept, &release, CHANNEL) {
        Err(error) if !release.is_dir() => Err(error),
        // Another process may have been faster.
        _ => Ok(release),
    }
}

/// Packages that are downloaded to a temporary directory.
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
            .deadline(DEADLINE);
        self.run("download", create).await?;
        self.copy(binaries, &environment.join("bin"), to).await?;
        // Clients keep a list of all environments.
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
        self.run("copy the programs of", install).await
    }

    /// If the command fails, the next source may have the packages.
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
