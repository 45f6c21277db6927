//! Selects the Kubernetes version for users who specify neither a version nor a source.
//!
//! The default is the newest tested release from the official download site, or from conda-forge if
//! that site is unavailable. A version that is already cached takes precedence, so the default
//! stays stable between runs.

use quorate_model::record::Recorder;
use quorate_model::{KubernetesVersion, Release};
use semver::Version;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::binaries::{ETCD, RequiredVersion};
use super::cache::Cache;
use super::context::Context;
use super::error::{ArtifactError, Result};
use super::kubernetes::{Kubernetes, UPSTREAM, release};
use super::source::{SoftwareSource, obtain, upstream_url};
use super::{cache, conda, download};

/// The default Kubernetes version and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultKubernetes {
    /// An exact version (`1.37.2`), or a minor version (`1.34`), which means the newest patch.
    pub version: KubernetesVersion,
    /// `upstream` or `conda-forge`.
    pub source: SoftwareSource,
    /// Why this version was selected, for display.
    pub reason: String,
}

impl DefaultKubernetes {
    /// Returns the default. The result is cached, so all runs in one process use the same version.
    pub async fn get(cancel: &CancellationToken) -> Result<Self> {
        static DECIDED: OnceCell<DefaultKubernetes> = OnceCell::const_new();
        let decide = || async {
            let kubernetes = upstream_url(UPSTREAM);
            let etcd = upstream_url(ETCD.upstream);
            let sources = DefaultSources {
                kubernetes,
                etcd,
                has_conda: conda::client().is_ok(),
            };
            sources
                .decide(&Context::new(
                    Cache::of_user()?,
                    &Recorder::unwritten(),
                    cancel,
                ))
                .await
        };
        DECIDED.get_or_try_init(decide).await.cloned()
    }
}

impl std::fmt::Display for DefaultKubernetes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Kubernetes {}: {}", self.version, self.reason)
    }
}

/// The candidate sources for the default version.
struct DefaultSources<'a> {
    /// The base URL for Kubernetes downloads.
    kubernetes: &'a str,
    /// The base URL for etcd downloads. Debian's etcd is too old for the newest Kubernetes.
    etcd: &'a str,
    /// Whether a conda client is installed.
    has_conda: bool,
}

impl DefaultSources<'_> {
    async fn decide(&self, context: &Context) -> Result<DefaultKubernetes> {
        if let Some(cached) = self.find_cached_default(context).await? {
            return Ok(cached);
        }
        let newest = Release::newest(|_| true);
        match self.newest_patch(newest, &context.cancel).await {
            Ok(version) => Ok(DefaultKubernetes {
                version: version.into(),
                source: SoftwareSource::Upstream,
                reason: format!("the newest supported release, from {}", self.kubernetes),
            }),
            Err(ArtifactError::Unavailable(error)) => {
                self.without_upstream(&format!("{newest} cannot be downloaded ({error})"))
            }
            Err(ArtifactError::Temporary(error)) => Err(ArtifactError::new(
                format!("cannot look up the latest patch release of Kubernetes {newest}: {error}"),
                format!(
                    "try again. If access to {} or {} is blocked, set \
                     QUORATE_SOURCE=kubernetes=conda-forge to get {} with micromamba",
                    self.kubernetes,
                    self.etcd,
                    newest_on_conda()
                ),
            )),
            Err(error) => Err(error),
        }
    }

    /// Returns a cached copy of the newest upstream release, or else of the newest conda-forge
    /// release.
    async fn find_cached_default(&self, context: &Context) -> Result<Option<DefaultKubernetes>> {
        let site = cache::site_name(self.kubernetes);
        for (source, directory, release) in [
            (
                SoftwareSource::Upstream,
                site.as_str(),
                Release::newest(|_| true),
            ),
            (
                SoftwareSource::CondaForge,
                conda::CHANNEL,
                newest_on_conda(),
            ),
        ] {
            let wanted = KubernetesVersion {
                release,
                exact: None,
            };
            if let Some(version) = newest_cached_patch(&wanted, directory, context).await? {
                let reason = format!(
                    "downloaded earlier from {source}. To check for a newer version, run \
                     `quorate setup fetch --source kubernetes=upstream`"
                );
                return Ok(Some(DefaultKubernetes {
                    version,
                    source,
                    reason,
                }));
            }
        }
        Ok(None)
    }

    /// Falls back to conda-forge. Fails if no conda client is installed.
    fn without_upstream(&self, why: &str) -> Result<DefaultKubernetes> {
        let release = newest_on_conda();
        if !self.has_conda {
            return Err(ArtifactError::new(
                format!("no supported Kubernetes release is available: {why}"),
                format!(
                    "allow access to {} and {}, or install micromamba \
                     (https://mamba.readthedocs.io) to get {release} from conda-forge. To use your \
                     own mirror or binaries, set QUORATE_SOURCE to kubernetes=mirror:URL or \
                     kubernetes=directory:PATH",
                    self.kubernetes, self.etcd
                ),
            ));
        }
        Ok(DefaultKubernetes {
            version: KubernetesVersion {
                release,
                exact: None,
            },
            source: SoftwareSource::CondaForge,
            reason: format!("the newest version on conda-forge, because {why}"),
        })
    }

    /// Returns the newest upstream patch release. Fails if the etcd that it needs is unavailable.
    async fn newest_patch(&self, release: &Release, cancel: &CancellationToken) -> Result<Version> {
        let version = release::newest_patch(self.kubernetes, release, cancel).await?;
        download::text(
            format!("{}/v{}/SHA256SUMS", self.etcd, release.etcd),
            cancel,
        )
        .await?;
        Ok(version)
    }
}

fn newest_on_conda() -> &'static Release {
    Release::newest(|release| release.conda_forge)
}

/// Returns the newest cached patch release, provided that a compatible etcd needs no download.
async fn newest_cached_patch(
    wanted: &KubernetesVersion,
    origin: &str,
    context: &Context,
) -> Result<Option<KubernetesVersion>> {
    let newest = context
        .cache
        .newest("kubernetes", origin, |version| wanted.accepts(version));
    let Some(directory) = newest else {
        return Ok(None);
    };
    let kubernetes = Kubernetes::in_cache(&directory, &context.cancel).await?;
    match obtain(
        &RequiredVersion::etcd(&kubernetes),
        &[SoftwareSource::Debian, SoftwareSource::Cache],
        context,
    )
    .await
    {
        Ok(_) => Ok(Some(kubernetes.binaries.version.into())),
        Err(ArtifactError::Unavailable(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
