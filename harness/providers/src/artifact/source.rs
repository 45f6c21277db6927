//! Software sources, and the logic that tries them in order.
//!
//! `--source` assigns each component a list of [`SoftwareSource`]s. [`obtain`] uses the first one
//! that has the requested version:
//!
//! - `directory:PATH` is used in place.
//! - `cache` covers all earlier downloads, regardless of their source.
//! - `upstream` and `mirror:URL` download to a directory such as
//!   `CACHE/kubernetes/mirror-HASH-v1.36.2`, where `HASH` is derived from the URL.
//! - `conda-forge` installs with a conda client, to a directory such as
//!   `CACHE/kubernetes/conda-forge-v1.34.3`.
//! - `debian` selects Debian's etcd or containerd package, which every node image includes.
//!
//! Each component implements [`Component::get`]: see `kubernetes/`, `binaries.rs` and `calico.rs`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;

use quorate_model::problem::Problem;
use quorate_model::url::is_safe;

use super::context::BuildContext;
use super::error::{ArtifactError, Result};

/// A place to get Kubernetes or another cluster component from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SoftwareSource {
    /// A local directory provided by the user.
    Directory(PathBuf),
    /// Any earlier download.
    Cache,
    /// The URL of a site with the same layout as the official one.
    Mirror(String),
    /// The project's official download site.
    Upstream,
    /// The conda-forge package channel.
    CondaForge,
    /// Debian's packages.
    Debian,
}

impl FromStr for SoftwareSource {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        match text.split_once(':') {
            None if text == "cache" => Ok(Self::Cache),
            None if text == "upstream" => Ok(Self::Upstream),
            None if text == "conda-forge" => Ok(Self::CondaForge),
            None if text == "debian" => Ok(Self::Debian),
            Some(("directory", path)) if !path.is_empty() => Ok(Self::Directory(path.into())),
            Some(("mirror", url)) if url.starts_with("http://") || url.starts_with("https://") => {
                let url = url.trim_end_matches('/').to_owned();
                // Over plain HTTP, an attacker could replace both the binaries and their checksums.
                if !is_safe(&url) {
                    let fix =
                        "use https://, or download the release yourself and use directory:PATH";
                    return Err(Problem::new(
                        "plain HTTP is not safe, because binaries from this site run on this host",
                        fix,
                    ));
                }
                Ok(Self::Mirror(url))
            }
            _ => Err(Problem::new(
                format!("`{text}` is not a source"),
                "use directory:PATH, cache, mirror:URL, upstream, conda-forge or debian",
            )),
        }
    }
}

impl fmt::Display for SoftwareSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => write!(f, "directory:{}", path.display()),
            Self::Cache => f.write_str("cache"),
            Self::Mirror(url) => write!(f, "mirror:{url}"),
            Self::Upstream => f.write_str("upstream"),
            Self::CondaForge => f.write_str("conda-forge"),
            Self::Debian => f.write_str("debian"),
        }
    }
}

/// Returns a project's official download URL, unless tests override it with `QUORATE_UPSTREAM`.
pub(super) fn upstream_url(project: &'static str) -> &'static str {
    static REPLACEMENT: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("QUORATE_UPSTREAM").ok());
    REPLACEMENT
        .as_deref()
        .filter(|url| !url.is_empty())
        .map_or(project, |url| url.trim_end_matches('/'))
}

/// A request for a version of one component, such as Kubernetes or etcd.
pub(super) trait Component {
    type Found;

    /// Returns the component's name.
    fn name(&self) -> &'static str;

    /// Describes the request for messages, such as `Kubernetes 1.36`.
    fn wanted(&self) -> String;

    /// Finds or downloads the component from a single source.
    async fn get(&self, source: &SoftwareSource, context: &BuildContext) -> Result<Self::Found>;
}

/// Gets a component from the first source that has it. If none does, the error lists each source's
/// reason.
pub(super) async fn obtain<C: Component>(
    component: &C,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<C::Found> {
    let context = context.step(component.name());
    context.end(try_all(component, sources, &context).await)
}

/// Like [`obtain`], but within a step that the caller starts and ends.
pub(super) async fn try_all<C: Component>(
    component: &C,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<C::Found> {
    try_each(component, sources, context, &mut false).await
}

/// Like [`try_all`], and sets `is_temporary` if a source failed that may work next time.
pub(super) async fn try_each<C: Component>(
    component: &C,
    sources: &[SoftwareSource],
    context: &BuildContext,
    is_temporary: &mut bool,
) -> Result<C::Found> {
    let mut reasons = String::new();
    for source in sources {
        let reason = match component.get(source, context).await {
            Err(ArtifactError::Unavailable(reason)) => reason,
            Err(ArtifactError::Temporary(reason)) => {
                *is_temporary = true;
                reason
            }
            result => return result,
        };
        reasons += &format!("\n    {source}: {reason}");
    }
    let option = format!("--source {}", component.name().to_lowercase());
    let problem = format!("no source has {}:{reasons}", component.wanted());
    let fix = format!("check your internet connection, or add a source with `{option}=mirror:URL`");
    let message = Problem::new(problem, fix).into();
    Err(if *is_temporary {
        ArtifactError::Temporary(message)
    } else {
        ArtifactError::Unavailable(message)
    })
}

/// Fails with `Unavailable` unless `directory` contains all the named files.
pub(super) fn require_files(directory: &Path, names: &[&str]) -> Result<()> {
    if !directory.is_dir() {
        return Err(ArtifactError::Unavailable("is not a directory".into()));
    }
    let missing: Vec<&str> = names
        .iter()
        .copied()
        .filter(|name| !directory.join(name).is_file())
        .collect();
    if missing.is_empty() {
        Ok(())
    } else {
        Err(ArtifactError::Unavailable(format!(
            "is missing {}",
            missing.join(", ")
        )))
    }
}

/// Returns the absolute path of a user's directory, and its description for reports.
pub(super) fn user_directory(path: &Path) -> Result<(PathBuf, String)> {
    let path = std::path::absolute(path).map_err(ArtifactError::file("find", path))?;
    let source = format!("directory {}", path.display());
    Ok((path, source))
}

#[cfg(test)]
pub(super) mod tests {
    use quorate_model::record::Recorder;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::artifact::cache::Cache;
    use crate::artifact::kubernetes::tests::{fake_binaries, wanted};

    pub(in crate::artifact) fn context(cache: &Cache) -> BuildContext {
        BuildContext::new(
            cache.clone(),
            &Recorder::unwritten(),
            &CancellationToken::new(),
        )
    }

    pub(in crate::artifact) async fn obtain_from<C: Component>(
        sources: &[SoftwareSource],
        component: &C,
        cache: &Cache,
    ) -> Result<C::Found> {
        obtain(component, sources, &context(cache)).await
    }

    /// Returns the reason that `source` cannot provide `component`.
    pub(in crate::artifact) async fn unavailable_reason<C: Component>(
        source: SoftwareSource,
        component: &C,
        cache: &Cache,
    ) -> String {
        match component.get(&source, &context(cache)).await {
            Err(ArtifactError::Unavailable(reason)) => reason,
            Err(other) => panic!("{other}"),
            Ok(_) => panic!("expected the source to be unavailable"),
        }
    }

    #[test]
    fn source_round_trips_and_rejects_invalid_input() {
        for text in [
            "cache",
            "debian",
            "conda-forge",
            "upstream",
            "directory:/opt/k8s",
            "directory:bin",
            "mirror:https://mirror.example/k8s",
        ] {
            assert_eq!(text.parse::<SoftwareSource>().unwrap().to_string(), text);
        }
        assert_eq!(
            "mirror:http://127.0.0.1/"
                .parse::<SoftwareSource>()
                .unwrap(),
            SoftwareSource::Mirror("http://127.0.0.1".into())
        );
        for text in [
            "",
            "directory",
            "directory:",
            "mirror:",
            "mirror:ftp://m",
            "cache:x",
            "ubuntu",
        ] {
            assert!(
                text.parse::<SoftwareSource>()
                    .unwrap_err()
                    .message
                    .starts_with(&format!("`{text}`")),
                "{text}"
            );
        }
        let unsafe_mirror = "mirror:http://m/".parse::<SoftwareSource>();
        insta::assert_snapshot!(unsafe_mirror.unwrap_err().message, @"plain HTTP is not safe, because binaries from this site run on this host");
    }

    #[tokio::test]
    async fn obtain_uses_the_first_source_with_the_version() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(&temp.path().join("cache"));
        let old = temp.path().join("old");
        let new = temp.path().join("new");
        fake_binaries(&old, "1.33.2");
        fake_binaries(&new, "1.31.2");
        fake_binaries(
            &cache.directory("kubernetes").join("mirror-x-v1.31.2"),
            "1.31.2",
        );
        let sources = [
            SoftwareSource::Directory(old.clone()),
            SoftwareSource::Directory(new.clone()),
            SoftwareSource::Cache,
        ];
        for (wanted, directory) in [
            (None, &old),
            (wanted("1.33"), &old),
            (wanted("1.31.2"), &new),
        ] {
            let found = obtain_from(&sources, &wanted, &cache).await.unwrap();
            assert_eq!(found.binaries.directory.as_ref(), Some(directory));
        }
    }

    #[tokio::test]
    async fn obtain_lists_all_reasons_if_no_source_has_the_version() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(&temp.path().join("cache"));
        let old = temp.path().join("old");
        fake_binaries(&old, "1.33.2");
        let sources = [
            SoftwareSource::Directory(old),
            SoftwareSource::Directory("/nonexistent".into()),
            SoftwareSource::Cache,
        ];
        let error = obtain_from(&sources, &wanted("1.31.2"), &cache)
            .await
            .unwrap_err();
        let text = error
            .to_string()
            .replace(&temp.path().display().to_string(), "TEMP");
        insta::assert_snapshot!(text);
    }
}
