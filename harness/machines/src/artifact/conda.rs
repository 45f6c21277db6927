//! Gets programs from [conda-forge](https://conda-forge.org), with whichever client this host has.

use std::path::{Path, PathBuf};
use std::time::Duration;

use semver::Version;

use super::cache::keep;
use super::context::Context;
use super::error::{ArtifactError, Result};
use crate::process::{Command, is_on_path};

/// The channel, and the name of its releases in the cache.
pub(super) const CHANNEL: &str = "conda-forge";
/// The first three have the same options.
const CLIENTS: [&str; 4] = ["micromamba", "mamba", "conda", "pixi"];
const DEADLINE: Duration = Duration::from_secs(900);

/// The client on this host.
pub(super) fn client() -> Result<&'static str> {
    let client = CLIENTS.into_iter().find(|client| is_on_path(client));
    client.ok_or_else(|| {
        ArtifactError::Unavailable(format!("this host has none of {}", CLIENTS.join(", ")))
    })
}

/// Gets packages, and keeps their programs as a release in the cache. Returns its folder. The
/// user's environments and caches stay as they are. `version` asks the programs in a folder for
/// their version.
pub(super) async fn install(
    component: &str,
    packages: &[String],
    programs: &[&str],
    context: &Context,
    version: impl AsyncFnOnce(&Path) -> Result<Version>,
) -> Result<PathBuf> {
    let client = client()?;
    let folder = context.cache.folder(component);
    let cancel = &context.cancel;
    let temp = tempfile::Builder::new()
        .prefix(CHANNEL)
        .suffix(".part")
        .tempdir_in(&folder);
    let temp = temp.map_err(ArtifactError::file("create a folder in", &folder))?;
    let work = temp.path();
    let kept = temp.path().join("bin");
    let failed = |what: &str| {
        let what = format!("{what} {}", packages.join(" "));
        move |error: crate::process::ProcessError| match ArtifactError::command(&what)(error) {
            ArtifactError::Cancelled => ArtifactError::Cancelled,
            error => ArtifactError::Unavailable(error.to_string()),
        }
    };
    context.span().progress(format!(
        "downloading {} with {client}",
        packages.join(" and ")
    ));
    let command = Command::new(client).deadline(DEADLINE);
    let environment = work.join("environment");
    let bin = if client == "pixi" {
        let specs = packages.iter().flat_map(|package| ["--spec", package]);
        let command = command
            .args(["exec", "--quiet", "--channel", CHANNEL])
            .args(specs);
        let find = command
            .args(["--", "sh", "-c", "command -v \"$0\"", programs[0]])
            .env("PIXI_CACHE_DIR", work);
        let found = find.run_async(cancel).await.map_err(failed("download"))?;
        Path::new(found.stdout.trim())
            .parent()
            .map(Path::to_owned)
            .unwrap_or_default()
    } else {
        let command = command.args([
            "create",
            "--yes",
            "--quiet",
            "--override-channels",
            "--channel",
            CHANNEL,
        ]);
        let command = command
            .arg("--prefix")
            .arg(&environment)
            .args(packages)
            .env("CONDA_PKGS_DIRS", work.join("packages"));
        command
            .run_async(cancel)
            .await
            .map_err(failed("download"))?;
        environment.join("bin")
    };
    let files: Vec<PathBuf> = programs.iter().map(|name| bin.join(name)).collect();
    let install = Command::new("install")
        .args(["-D", "-m", "755", "-t"])
        .arg(&kept)
        .args(files);
    install
        .run_async(cancel)
        .await
        .map_err(failed("copy the programs of"))?;
    if client != "pixi" {
        // Clients keep a list of all environments.
        let remove = Command::new(client)
            .args(["env", "remove", "--yes", "--quiet", "--prefix"])
            .arg(&environment);
        remove
            .run_async(cancel)
            .await
            .map_err(failed("remove the environment of"))?;
    }
    let release = folder.join(format!("{CHANNEL}-v{}", version(&kept).await?));
    match keep(&kept, &release, CHANNEL) {
        Err(error) if !release.is_dir() => Err(error),
        // Another process may have been faster.
        _ => Ok(release),
    }
}
