//! Builds Debian's source package of Kubernetes with Debian's own Go. Only the package in Debian 12
//! is complete: newer ones contain just kubectl.

use std::path::PathBuf;
use std::time::Duration;

use semver::Version;
use sha2::{Digest, Sha256};

use super::{Wanted, is_wanted};
use crate::artifact::apt::Apt;
use crate::artifact::cache::lock;
use crate::artifact::context::Context;
use crate::artifact::error::{ArtifactError, Result};
use crate::artifact::script::as_user;
use crate::artifact::{script, tools};
use crate::process::Command;

/// The script that builds the package.
const SCRIPT: &str = include_str!("build.sh");
const SUITE: &str = "bookworm";
/// The version in [`SUITE`], which will no longer change.
pub(crate) const VERSION: Version = Version::new(1, 20, 2);
/// The space that the compiler, the sources, Go's build cache and the programs need, rounded up.
const SPACE: u64 = 3 << 30;
const WHAT: &str = "build Kubernetes from Debian's source package";

/// Builds the package if it has the wanted version, and returns its folder in the cache.
pub(super) async fn build(wanted: &Wanted, context: &Context) -> Result<PathBuf> {
    let Context { cache, cancel, .. } = context;
    if !is_wanted(wanted, &VERSION) {
        return Err(ArtifactError::Unavailable(format!("has {VERSION}")));
    }
    // The name of the folder changes with the script.
    let folder = cache.folder("kubernetes");
    let name = format!("debian-{:.8x}", Sha256::digest(SCRIPT));
    let work = folder.join(format!("{name}.work"));
    let out = folder.join(format!("{name}-v{VERSION}"));
    if out.is_dir() {
        return Ok(out);
    }
    let apt = Apt::derive(cache, SUITE)?;
    let is_downloaded = work.join("downloads/complete").exists();
    if !is_downloaded {
        update_lists(&apt, context).await?;
    }
    tools::require(WHAT, tools::DEBIAN)?;
    cache.require_space(WHAT, SPACE)?;
    let script = folder.join(format!("{name}.sh"));
    std::fs::write(&script, SCRIPT).map_err(ArtifactError::file("write", &script))?;
    let script = as_user(&script, &apt.config, cancel)
        .await
        .arg(&work)
        .arg(&out)
        .arg(VERSION.to_string());
    script::run(WHAT, script, "kubernetes", context).await?;
    Ok(out)
}

async fn update_lists(apt: &Apt, context: &Context) -> Result<()> {
    if std::fs::metadata(&apt.sources).is_ok_and(|file| file.len() == 0) {
        return Err(ArtifactError::Unavailable(format!(
            "this host's apt has no source for Debian {SUITE}"
        )));
    }
    let wait = || {
        context
            .span()
            .progress("waiting for another quorate process that is downloading the same lists");
    };
    let _lock = lock(&apt.config.with_file_name("lock"), &context.cancel, wait).await?;
    context
        .span()
        .progress("downloading Debian's package lists");
    let update = Command::new("apt-get")
        .args(["--quiet", "update"])
        .deadline(Duration::from_secs(300));
    let update = update
        .env("APT_CONFIG", &apt.config)
        .env("LC_ALL", "C.UTF-8");
    match update
        .log(context.cache.log("kubernetes"))
        .run_async(&context.cancel)
        .await
    {
        Ok(_) => Ok(()),
        Err(error) if error.is_cancelled() => Err(ArtifactError::Cancelled),
        Err(error) => {
            let reason = error
                .tail()
                .iter()
                .find(|line| line.starts_with("E: "))
                .cloned();
            let reason = reason.unwrap_or_else(|| error.to_string());
            Err(ArtifactError::Unavailable(format!(
                "`apt-get update` failed: {reason}"
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tokio_util::sync::CancellationToken;

    use super::super::{PROGRAMS, require_files};
    use crate::process::Command;

    #[test]
    fn the_package_is_built_with_debians_go_and_not_with_the_hosts() {
        let temp = tempfile::tempdir().unwrap();
        let bin = temp.path().join("bin");
        let out = temp.path().join("out");
        std::fs::create_dir(&bin).unwrap();
        let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/artifact/kubernetes");
        for name in ["apt-get", "apt-cache", "dpkg", "go"] {
            std::os::unix::fs::symlink(here.join("fake-debian.sh"), bin.join(name)).unwrap();
        }
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let build = Command::new("bash")
            .arg(here.join("build.sh"))
            .arg(temp.path().join("work"))
            .arg(&out);
        build
            .arg("1.20.2")
            .env("PATH", path)
            .run(&CancellationToken::new())
            .unwrap();
        require_files(&out, &PROGRAMS).unwrap();
        let origin = std::fs::read_to_string(out.join("origin")).unwrap();
        assert_eq!(
            origin,
            "Debian's source package kubernetes with the fix #102539, built with Debian's go1.19.8"
        );
    }
}
