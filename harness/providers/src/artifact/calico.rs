//! Downloads the manifest and container images of a Calico release.
//!
//! Each [release] is a single archive, such as `release-v3.32.1.tgz`, with every manifest and every
//! image in `docker save` format. The cache keeps only `calico.yaml` and the images that it
//! references.
//!
//! [release]: https://github.com/projectcalico/calico/releases

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use quorate_model::CalicoRelease;
use tokio_util::sync::CancellationToken;

use super::context::BuildContext;
use super::download::checksums;
use super::error::{ArtifactError, Result};
use super::images::archive;
use super::release::{Binaries, RemoteRelease};
use super::source::{Component, SoftwareSource, upstream_url, user_directory};
use super::{cache, download, parse_version};

const UPSTREAM: &str = "https://github.com/projectcalico/calico/releases/download";

/// The manifest's path within a release.
const MANIFEST: &str = "manifests/calico.yaml";
/// The image directory within a release.
const IMAGES: &str = "images";
/// The file in a cached release that stores the archive's checksum.
const CHECKSUM: &str = "sha256";

/// The disk space needed to download and unpack a release, in bytes.
const REQUIRED_SPACE: u64 = 4 << 30;

/// A Calico release that is available on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Calico {
    /// The release's version, source and directory. The checksums cover the archive, or the
    /// individual files if the user unpacked the release.
    pub binaries: Binaries,
    /// The path of `calico.yaml`.
    pub manifest: PathBuf,
    /// The images that the manifest uses.
    pub images: Vec<CalicoImage>,
}

/// One of Calico's container images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CalicoImage {
    /// The image name in the manifest.
    pub named: String,
    /// The image name after a container runtime imports the archive.
    pub imported: String,
    /// The archive, in `docker save` format.
    pub archive: PathBuf,
}

impl Component for CalicoRelease {
    type Found = Calico;

    fn name(&self) -> &'static str {
        "Calico"
    }

    fn wanted(&self) -> String {
        format!("Calico {}", self.version)
    }

    async fn get(&self, source: &SoftwareSource, context: &BuildContext) -> Result<Calico> {
        let missing = || ArtifactError::Unavailable(format!("does not have {}", self.version));
        let url = match source {
            SoftwareSource::Directory(path) => {
                return in_directory(path, self, &context.cancel).await;
            }
            SoftwareSource::Cache => {
                let releases = cache::releases(&context.cache.directory("calico"), "");
                return releases
                    .iter()
                    .find_map(|(_, directory)| in_cache(directory, self))
                    .ok_or_else(missing);
            }
            SoftwareSource::Mirror(url) => url,
            SoftwareSource::Upstream => upstream_url(UPSTREAM),
            SoftwareSource::CondaForge | SoftwareSource::Debian => return Err(missing()),
        };
        let version = parse_version(&self.version).ok_or_else(missing)?;
        let release = RemoteRelease {
            component: self.name(),
            url,
            version: &version,
            space: REQUIRED_SPACE,
        };
        let download = async |part: &Path| download(url, self, part, context).await;
        let directory = release
            .get(
                context,
                |directory| in_cache(directory, self).is_some(),
                download,
            )
            .await?;
        in_cache(&directory, self).ok_or_else(missing)
    }
}

/// Downloads a release such as `URL/v3.32.1/release-v3.32.1.tgz`, verifies it against the adjacent
/// `SHA256SUMS`, and keeps only the manifest and its images.
async fn download(
    url: &str,
    release: &CalicoRelease,
    to: &Path,
    context: &BuildContext,
) -> Result<()> {
    let version = &release.version;
    let directory = format!("{url}/v{version}");
    let name = archive_name(version);
    let published = download::published_checksum(&directory, "SHA256SUMS", &name, context).await?;
    if let Some(expected) = release
        .sha256
        .as_ref()
        .filter(|expected| **expected != published)
    {
        return Err(ArtifactError::new(
            format!(
                "wrong checksum for Calico {version}: expected {expected}, but {directory} publishes {published}"
            ),
            "verify which checksum is correct, and set it after `@sha256:` in `network-plugin`",
        ));
    }
    let archive = to.join(&name);
    download::fetch(
        &format!("{directory}/{name}"),
        &archive,
        &published,
        context,
    )
    .await?;
    let wanted = |path: &Path| {
        // Strip the top-level `release-vVERSION` directory.
        let path: PathBuf = path.components().skip(1).collect();
        let is_image =
            path.parent() == Some(Path::new(IMAGES)) && path.extension() == Some(OsStr::new("tar"));
        (is_image || path == Path::new(MANIFEST)).then_some(path)
    };
    download::unpack(archive, context, wanted).await?;
    let (_, used) = contents(to, version).map_err(|error| {
        ArtifactError::new(
            format!("{name} {error}"),
            "choose another version of Calico, or another source",
        )
    })?;
    let finish = || {
        for entry in std::fs::read_dir(to.join(IMAGES))? {
            let path = entry?.path();
            if !used.iter().any(|image| image.archive == path) {
                std::fs::remove_file(path)?;
            }
        }
        std::fs::write(to.join(CHECKSUM), published)
    };
    finish().map_err(ArtifactError::file("write to", to))
}

/// Uses a release that the user has unpacked, in place.
async fn in_directory(
    path: &Path,
    release: &CalicoRelease,
    cancel: &CancellationToken,
) -> Result<Calico> {
    if release.sha256.is_some() {
        return Err(ArtifactError::Unavailable(
            "is unpacked, so the archive checksum cannot be verified".into(),
        ));
    }
    let (directory, source) = user_directory(path)?;
    let (manifest, images) = contents(&directory, &release.version)?;
    let files: Vec<PathBuf> = images
        .iter()
        .map(|image| image.archive.clone())
        .chain([manifest.clone()])
        .collect();
    let sha256 = checksums(&files, cancel).await?;
    let version = parse_version(&release.version)
        .ok_or_else(|| ArtifactError::Unavailable("has no version".into()))?;
    Ok(Calico {
        binaries: Binaries {
            version,
            source,
            directory: Some(directory),
            sha256,
        },
        manifest,
        images,
    })
}

/// Reads a cached release. Returns `None` if it is incomplete or does not match the pinned
/// checksum.
fn in_cache(directory: &Path, release: &CalicoRelease) -> Option<Calico> {
    let checksum = std::fs::read_to_string(directory.join(CHECKSUM)).ok()?;
    if release
        .sha256
        .as_ref()
        .is_some_and(|expected| *expected != checksum)
    {
        return None;
    }
    let (manifest, images) = contents(directory, &release.version).ok()?;
    let version = parse_version(&release.version)?;
    let source = cache::origin(directory).ok()?;
    let sha256 = [(archive_name(&release.version), checksum)].into();
    Some(Calico {
        binaries: Binaries {
            version,
            source,
            directory: Some(directory.to_owned()),
            sha256,
        },
        manifest,
        images,
    })
}

fn archive_name(version: &str) -> String {
    format!("release-v{version}.tgz")
}

/// Finds the manifest and its images in an unpacked release.
fn contents(directory: &Path, version: &str) -> Result<(PathBuf, Vec<CalicoImage>)> {
    let unavailable = |reason| Err(ArtifactError::Unavailable(reason));
    let manifest = directory.join(MANIFEST);
    let Ok(text) = std::fs::read_to_string(&manifest) else {
        return unavailable(format!("is missing {MANIFEST}"));
    };
    let names = images_in(&text);
    if let Some(other) = names
        .iter()
        .find(|name| !name.ends_with(&format!(":v{version}")))
    {
        return unavailable(format!("has {other}, not v{version}"));
    }
    let saved = saved_images(&directory.join(IMAGES));
    let mut images = Vec::new();
    for name in names {
        let Some((tag, archive)) = saved
            .iter()
            .find(|(tag, _)| short_name(tag) == short_name(&name))
        else {
            return unavailable(format!("is missing the image {name} in {IMAGES}/"));
        };
        images.push(CalicoImage {
            named: name,
            imported: tag.clone(),
            archive: archive.clone(),
        });
    }
    if images.is_empty() {
        return unavailable(format!("has a {MANIFEST} that references no images"));
    }
    Ok((manifest, images))
}

/// Returns the sorted, deduplicated image names in a manifest.
fn images_in(manifest: &str) -> Vec<String> {
    let names = manifest.lines().filter_map(|line| {
        line.trim_start()
            .trim_start_matches("- ")
            .strip_prefix("image: ")
    });
    let bare = |name: &str| {
        name.split_whitespace()
            .next()
            .unwrap_or_default()
            .trim_matches(['"', '\''])
            .to_owned()
    };
    let mut names: Vec<String> = names.map(bare).collect();
    names.sort();
    names.dedup();
    names
}

/// Returns the last path component of an image name, such as `node:v3.32.1`.
fn short_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// Lists the images in a directory of archives, as (name, archive) pairs.
fn saved_images(directory: &Path) -> Vec<(String, PathBuf)> {
    let entries = std::fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let archives =
        entries.filter(|path| path.extension().is_some_and(|extension| extension == "tar"));
    let named = |archive: PathBuf| {
        let images = archive::images(&archive).unwrap_or_default().into_iter();
        images.map(move |(name, _)| (name.to_string(), archive.clone()))
    };
    archives.flat_map(named).collect()
}

#[cfg(test)]
mod tests;
