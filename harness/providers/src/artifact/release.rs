//! One release of some software: its programs, and how it gets into the cache.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use semver::Version;
use serde::{Deserialize, Serialize};

use super::cache::{create_directory, keep, lock, site_name};
use super::context::Context;
use super::error::{ArtifactError, Result};

/// The programs of one release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binaries {
    /// Its version, e.g. `3.6.8`.
    pub version: Version,
    /// Where it came from, as reports show it.
    pub source: String,
    /// The directory with the programs. None for Debian's, which are in the node image.
    #[serde(skip)]
    pub directory: Option<PathBuf>,
    /// The SHA-256 sums of its files in lower-case hexadecimal, by name. Empty for Debian's.
    pub sha256: BTreeMap<String, String>,
}

/// A release on a download site.
pub(super) struct RemoteRelease<'a> {
    pub(super) component: &'a str,
    pub(super) url: &'a str,
    pub(super) version: &'a Version,
    /// The space that it needs while it is downloaded and unpacked, rounded up.
    pub(super) space: u64,
}

impl RemoteRelease<'_> {
    /// Returns its directory in the cache. If it is missing or not complete, `download` fills a new
    /// one, which may already hold files of an interrupted attempt.
    pub(super) async fn get(
        &self,
        context: &Context,
        is_complete: impl Fn(&Path) -> bool,
        download: impl AsyncFnOnce(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let Self {
            component,
            url,
            version,
            space,
        } = self;
        let directory = context.cache.directory(component);
        let site = site_name(url);
        let release = directory.join(format!("{site}-v{version}"));
        if is_complete(&release) {
            return Ok(release);
        }
        let wait = || {
            context.span().progress(
                "waiting for another quorate process that is downloading from the same site",
            );
        };
        let _lock = lock(
            &directory.join(format!("{site}.lock")),
            &context.cancel,
            wait,
        )
        .await?;
        // The other process may have downloaded it.
        if is_complete(&release) {
            return Ok(release);
        }
        context
            .span()
            .progress(format!("downloading {component} {version}"));
        context
            .cache
            .require_space(&format!("download {component} {version}"), *space)?;
        let part = directory.join(format!("{site}-v{version}.part"));
        create_directory(&part)?;
        download(&part).await?;
        if release.exists() {
            std::fs::remove_dir_all(&release).map_err(ArtifactError::file("remove", &release))?;
        }
        keep(&part, &release, url)?;
        Ok(release)
    }
}
