//! Copies images with skopeo, which handles registry protocols, the user's credentials, proxies,
//! certificates and archive formats, and verifies every digest.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use quorate_model::problem::Problem;
use quorate_model::sha256;
use quorate_model::{ImageName, digits_of};
use quorate_remote::process::{Command, ProcessError};
use tokio_util::sync::CancellationToken;

use super::store::Entry;
use crate::artifact::error::{ArtifactError, Result};
use crate::artifact::tools;

/// The environment variable that redirects all pulls to one registry.
pub(super) const MIRROR: &str = "QUORATE_REGISTRY_MIRROR";
/// A fixed name for the archive in the work directory, because skopeo rejects paths with colons.
pub(super) const ARCHIVE: &str = "archive.tar";
/// The file in the work directory for an image's top-level manifest, which may be a multi-platform
/// index.
const MANIFEST: &str = "manifest.json";
/// Timeout for copying one image.
const COPY_TIMEOUT: Duration = Duration::from_secs(3600);

/// The source of an image: a registry or an archive.
#[derive(Debug)]
pub(super) struct Origin {
    /// The name that was requested, for use in messages.
    wanted: ImageName,
    place: Place,
}

#[derive(Debug)]
enum Place {
    Registry {
        name: ImageName,
        has_tls: bool,
    },
    /// The index of the image in the archive.
    Archive(usize),
}

impl Origin {
    /// Pulls from `mirror` if one is set, and otherwise from the registry in the image name.
    pub(super) fn registry(wanted: &ImageName, mirror: Option<&str>) -> Result<Self> {
        let mut name = wanted.clone();
        // Like Docker, do not require TLS for a registry on localhost.
        let host = name.registry.split(':').next();
        let mut has_tls = !matches!(host, Some("localhost" | "127.0.0.1"));
        if let Some(mirror) = mirror {
            let Some((scheme @ ("http" | "https"), address)) = mirror.split_once("://") else {
                return Err(ArtifactError::new(
                    format!("{MIRROR} is `{mirror}`, which is not a registry URL"),
                    "include `http://` or `https://`, as in `http://127.0.0.1:5000`",
                ));
            };
            address.trim_end_matches('/').clone_into(&mut name.registry);
            has_tls = scheme == "https";
        }
        Ok(Self {
            wanted: wanted.clone(),
            place: Place::Registry { name, has_tls },
        })
    }

    /// Reads image `index` from the archive in the work directory.
    pub(super) fn archive(wanted: &ImageName, index: usize) -> Self {
        Self {
            wanted: wanted.clone(),
            place: Place::Archive(index),
        }
    }

    /// Pins the origin to `digest`, in case the tag is updated during the copy.
    pub(super) fn with_digest(&self, digest: &str) -> Self {
        let place = match &self.place {
            Place::Archive(index) => Place::Archive(*index),
            Place::Registry { name, has_tls } => Place::Registry {
                name: ImageName {
                    reference: digest.to_owned(),
                    ..name.clone()
                },
                has_tls: *has_tls,
            },
        };
        Self {
            wanted: self.wanted.clone(),
            place,
        }
    }

    /// Returns the registry host, or a description of the archive, for use in messages.
    pub(super) fn host(&self) -> &str {
        match &self.place {
            Place::Registry { name, .. } => &name.registry,
            Place::Archive(_) => "its archive",
        }
    }

    /// Adds the image to the store, and returns its digest.
    pub(super) async fn import(&self, entry: &Entry, cancel: &CancellationToken) -> Result<String> {
        let digest = self.inspect(entry, COPY_TIMEOUT, cancel).await?;
        self.copy(entry, &digest, cancel).await?;
        Ok(digest)
    }

    /// Downloads only the manifest, and returns its digest.
    pub(super) async fn inspect(
        &self,
        entry: &Entry,
        deadline: Duration,
        cancel: &CancellationToken,
    ) -> Result<String> {
        tools::require(&format!("get the image {}", self.wanted), &[tools::SKOPEO])?;
        let manifest = entry.work().join(MANIFEST);
        let inspect = skopeo(entry)
            .args(["inspect", "--raw"])
            .args(self.is_plain_http().then_some("--tls-verify=false"))
            .arg(self.to_string())
            .stdout_to(&manifest);
        let inspected = inspect.timeout(deadline).run_async(cancel).await;
        inspected.map_err(|error| self.explain(error))?;
        digest_of(&manifest)
    }

    /// Copies the image that [`Self::inspect`] resolved into the store, for the host's platform
    /// only.
    pub(super) async fn copy(
        &self,
        entry: &Entry,
        digest: &str,
        cancel: &CancellationToken,
    ) -> Result<()> {
        let copy = skopeo(entry)
            .args(["copy", "--quiet", "--preserve-digests", "--retry-times=2"])
            .args(self.is_plain_http().then_some("--src-tls-verify=false"))
            .args([&self.to_string(), "dir:image"]);
        let copied = copy.timeout(COPY_TIMEOUT).run_async(cancel).await;
        copied.map_err(|error| self.explain(error))?;
        let image = entry.work().join("image");
        for manifest in [image.join(MANIFEST), entry.work().join(MANIFEST)] {
            let named = image.join(digits_of(&digest_of(&manifest)?).unwrap_or_default());
            std::fs::rename(&manifest, named).map_err(ArtifactError::file("rename", &manifest))?;
        }
        entry.add(&image, digest)
    }

    fn is_plain_http(&self) -> bool {
        matches!(self.place, Place::Registry { has_tls: false, .. })
    }

    /// Converts a skopeo failure to a one-line error with a fix. An unreachable registry is
    /// reported as `Unavailable`.
    fn explain(&self, error: ProcessError) -> ArtifactError {
        let host = self.host();
        let reason = match &error {
            ProcessError::Deadline { deadline, .. } => format!("timed out after {deadline:?}"),
            ProcessError::Status { tail, .. } if !error.mentions("space left") => message(tail),
            _ => return ArtifactError::command(&format!("copy {}", self.wanted))(error),
        };
        let problem = format!("cannot get the image {} from {host}: {reason}", self.wanted);
        let mentions_any = |words: &[&str]| words.iter().any(|word| reason.contains(word));
        if matches!(self.place, Place::Archive(_)) {
            ArtifactError::new(problem, "recreate the archive with `docker save`")
        } else if mentions_any(&["unauthorized", "denied", "authentication", "credentials"]) {
            let fix = format!(
                "check the image name. For a private image, run `skopeo login {host}`. For a \
                 locally built image, add it to `images` in the topology"
            );
            ArtifactError::new(problem, fix)
        } else if mentions_any(&["no image found"]) {
            ArtifactError::new(problem, "use an image built for this host's architecture")
        } else if mentions_any(&["manifest unknown", "name unknown", "not found"]) {
            let fix = "check the image name and tag. For a locally built image, add it to `images` in \
                 the topology";
            ArtifactError::new(problem, fix)
        } else {
            let fix = format!(
                "check the image name, and that this host can reach {host}. To pull through \
                 another registry, set {MIRROR}"
            );
            ArtifactError::Unavailable(Problem::new(problem, fix).into())
        }
    }
}

/// Formats the origin as a skopeo image reference.
impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Place::Registry { name, .. } => write!(f, "docker://{name}"),
            Place::Archive(index) => {
                write!(f, "docker-archive:{ARCHIVE}:@{index}")
            }
        }
    }
}

fn skopeo(entry: &Entry) -> Command {
    Command::new("skopeo")
        .dir(entry.work())
        .arg("--tmpdir")
        .arg(entry.work())
}

fn digest_of(file: &Path) -> Result<String> {
    let content = std::fs::read(file).map_err(ArtifactError::file("read", file))?;
    Ok(format!("sha256:{}", sha256(content)))
}

/// Extracts the message from skopeo's last log line, without the repeated image name.
fn message(tail: &[String]) -> String {
    let line = tail.last().map_or("skopeo failed", String::as_str);
    let message = line.split_once(" msg=\"").map_or(line, |(_, rest)| rest);
    let message = match message.split_once("\\\": ") {
        Some((start, rest)) if start.starts_with("Error parsing image name") => rest,
        _ => message,
    };
    let message = message.trim_end_matches('"').replace("\\n", " ");
    message.replace("\\\"", "\"").trim().to_owned()
}
