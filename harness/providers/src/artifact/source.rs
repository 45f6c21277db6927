//! Where the software of a cluster comes from.
//!
//! The option `--source` gives each component a list of
//! [`SoftwareSource`]s. [`obtain`] tries them in this order and takes the first one that has the wanted
//! version:
//!
//! - `directory:PATH` is used as it is.
//! - `cache` is everything that was downloaded or built before, no matter from which of the sources
//!   below.
//! - `upstream` and `mirror:URL` are downloaded to `CACHE/kubernetes/mirror-HASH-v1.36.2`, with the
//!   hash of the URL. The others have directories of their own, such as `CACHE/etcd`.
//! - `conda-forge` is installed with a conda client and kept as
//!   `CACHE/kubernetes/conda-forge-v1.34.3`.
//! - `debian` stands for Debian's etcd and containerd, which are in every node image.
//!
//! The code is in `kubernetes/mod.rs`, `programs.rs` and `calico.rs`, in [`Component::get`].

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use quorate_model::problem::Problem;
use quorate_model::url::is_safe;

use super::context::Context;
use super::error::{ArtifactError, Result};

/// A source of Kubernetes, or of other software of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SoftwareSource {
    /// A directory of the user.
    Directory(PathBuf),
    /// Everything that was downloaded or built before.
    Cache,
    /// The URL of a site with the same layout as the project's own.
    Mirror(String),
    /// The download site of the project itself.
    Upstream,
    /// The package channel conda-forge.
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
                // An attacker on the network could replace the programs and their checksums.
                if !is_safe(&url) {
                    let fix =
                        "use https://, or download the release yourself and use directory:PATH";
                    return Err(Problem::new(
                        "plain HTTP is not safe: programs from this site run on this host",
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

/// The download site of a project. Tests replace all of them with `QUORATE_UPSTREAM`.
pub(super) fn upstream_url(project: &'static str) -> &'static str {
    static REPLACEMENT: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("QUORATE_UPSTREAM").ok());
    REPLACEMENT
        .as_deref()
        .filter(|url| !url.is_empty())
        .map_or(project, |url| url.trim_end_matches('/'))
}

/// The wanted version of Kubernetes, etcd, containerd, CoreDNS or Calico.
pub(super) trait Component {
    type Found;

    /// The name of the component.
    fn name(&self) -> &'static str;

    /// The component and version for messages, e.g. `Kubernetes 1.36`.
    fn wanted(&self) -> String;

    /// Gets it from a source: finds it on this host, or downloads or builds it.
    async fn get(&self, source: &SoftwareSource, context: &Context) -> Result<Self::Found>;
}

/// Gets a component from the first source that has it.
pub(super) async fn obtain<C: Component>(
    component: &C,
    sources: &[SoftwareSource],
    context: &Context,
) -> Result<C::Found> {
    let context = context.step(component.name());
    context.end(try_all(component, sources, &context).await)
}

/// Like [`obtain`], but the caller ends the step.
pub(super) async fn try_all<C: Component>(
    component: &C,
    sources: &[SoftwareSource],
    context: &Context,
) -> Result<C::Found> {
    let mut reasons = String::new();
    let mut is_temporary = false;
    for source in sources {
        let reason = match component.get(source, context).await {
            Err(ArtifactError::Unavailable(reason)) => reason,
            Err(ArtifactError::Temporary(reason)) => {
                is_temporary = true;
                reason
            }
            result => return result,
        };
        reasons += &format!("\n    {source}: {reason}");
    }
    let option = format!("--source {}", component.name().to_lowercase());
    let problem = format!("no source has {}:{reasons}", component.wanted());
    let fix = format!(
        "check the connection to the internet, or add a source that has it: `{option}=mirror:URL`"
    );
    let message = Problem::new(problem, fix).into();
    Err(if is_temporary {
        ArtifactError::Temporary(message)
    } else {
        ArtifactError::Unavailable(message)
    })
}

/// Remembers that the default sources did not have something that a cluster can do without. Without
/// a network, asking them again would delay every run.
pub(super) struct CachedMiss {
    /// Its age shows when that was.
    file: PathBuf,
}

impl CachedMiss {
    const RETRY_AFTER: Duration = Duration::from_secs(60 * 60);

    pub(super) fn of(
        component: &impl Component,
        version: &impl std::fmt::Display,
        context: &Context,
    ) -> Self {
        let directory = context.cache.directory(component.name());
        Self {
            file: directory.join(format!("unavailable-{version}")),
        }
    }

    pub(super) fn is_recent(&self) -> bool {
        std::fs::metadata(&self.file)
            .and_then(|file| file.modified())
            .is_ok_and(|at| at.elapsed().is_ok_and(|age| age < Self::RETRY_AFTER))
    }

    pub(super) fn record(&self) -> Result<()> {
        std::fs::write(&self.file, "").map_err(ArtifactError::file("write", &self.file))
    }
}

/// Gets a version for which there is a substitute, from the `chosen` sources or else the `default`
/// ones.
pub(super) async fn obtain_if_available<C: Component>(
    component: &C,
    miss: &CachedMiss,
    chosen: &[SoftwareSource],
    default: &[SoftwareSource],
    context: &Context,
) -> Result<Option<C::Found>> {
    let asks_default = chosen.is_empty() && !miss.is_recent();
    let sources: &[SoftwareSource] = match chosen {
        [] if asks_default => default,
        [] => &[SoftwareSource::Cache],
        chosen => chosen,
    };
    let context = context.step(component.name());
    let found = match try_all(component, sources, &context).await {
        Err(ArtifactError::Unavailable(_)) if asks_default => miss.record().map(|()| None),
        Err(ArtifactError::Unavailable(_)) => Ok(None),
        found => found.map(Some),
    };
    context.end(found)
}

/// Fails unless a user's directory has these files.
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
            "lacks {}",
            missing.join(", ")
        )))
    }
}

/// The absolute path of a user's directory, and its description for reports.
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

    pub(in crate::artifact) fn context(cache: &Cache) -> Context {
        Context::new(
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

    /// Why a source cannot be used.
    pub(in crate::artifact) async fn refusal<C: Component>(
        source: SoftwareSource,
        component: &C,
        cache: &Cache,
    ) -> String {
        match component.get(&source, &context(cache)).await {
            Err(ArtifactError::Unavailable(reason)) => reason,
            Err(other) => panic!("{other}"),
            Ok(_) => panic!("the source has it"),
        }
    }

    #[test]
    fn a_source_is_displayed_as_it_was_written() {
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
                    .what
                    .contains("is not a source"),
                "{text}"
            );
        }
        assert!(
            "mirror:http://m/"
                .parse::<SoftwareSource>()
                .unwrap_err()
                .what
                .starts_with("plain HTTP is not safe")
        );
    }

    #[tokio::test]
    async fn the_first_source_that_has_the_version_is_used() {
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
    async fn a_version_that_no_source_has_is_an_error_with_all_reasons() {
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
