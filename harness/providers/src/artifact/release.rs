//! Describes a component release, and downloads releases into the cache.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use semver::Version;
use serde::{Deserialize, Serialize};

use super::cache::{commit_release, create_directory, lock, site_name};
use super::context::BuildContext;
use super::error::{ArtifactError, Result};

/// The binaries of one component release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binaries {
    /// The release version, such as `3.6.8`.
    pub version: Version,
    /// The release's origin, as shown in reports.
    pub source: String,
    /// The directory that contains the binaries. `None` for Debian packages, which are already in
    /// the node image.
    #[serde(skip)]
    pub directory: Option<PathBuf>,
    /// Lowercase hexadecimal SHA-256 checksums, keyed by file name. Empty for Debian packages.
    pub sha256: BTreeMap<String, String>,
}

/// A release on a download site.
pub(super) struct RemoteRelease<'a> {
    pub(super) component: &'a str,
    pub(super) url: &'a str,
    pub(super) version: &'a Version,
    /// The disk space needed to download and unpack the release, in bytes.
    pub(super) space: u64,
}

impl RemoteRelease<'_> {
    /// Returns the release's cache directory. If the release is missing or incomplete, calls
    /// `download` to fill a staging directory, which may contain files from an interrupted attempt.
    pub(super) async fn get(
        &self,
        context: &BuildContext,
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
                "waiting for another Quorate process that is downloading from the same site",
            );
        };
        let _lock = lock(
            &directory.join(format!("{site}.lock")),
            &context.cancel,
            wait,
        )
        .await?;
        // Another process may have completed the download while this one waited.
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
        commit_release(&part, &release, url)?;
        Ok(release)
    }
}
