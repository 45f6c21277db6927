//! Selects the Kubernetes version for users who specify neither a version nor a source.
//!
//! The default is [`DEFAULT_KUBERNETES`] from the official download site. If that site is
//! unavailable, the newest release on conda-forge replaces it. The first run records its
//! choice, and later runs keep it.

use quorate_model::record::Recorder;
use quorate_model::{DEFAULT_KUBERNETES, KubernetesVersion, Release};
use semver::Version;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::binaries::{CONTAINERD, CONTAINERD_RELEASE, ETCD, RequiredVersion};
use super::cache::Cache;
use super::choice::{Choice, Chosen};
use super::context::BuildContext;
use super::error::{ArtifactError, Result};
use super::kubernetes::{Kubernetes, UPSTREAM, release};
use super::source::{SoftwareSource, obtain, upstream_url};
use super::{cache, conda, download, parse_version};

/// The default Kubernetes version and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultKubernetes {
    /// An exact version (`1.38.0`), or a minor version (`1.34`), which means the newest patch.
    pub version: KubernetesVersion,
    /// `upstream` or `conda-forge`.
    pub source: SoftwareSource,
    /// Why this version was selected, for display.
    pub reason: String,
}

impl DefaultKubernetes {
    /// Returns the record of the default. It outlasts a change of [`DEFAULT_KUBERNETES`], because
    /// baselines are valid only for the version that they were recorded with.
    pub(super) fn choice(cache: &Cache) -> Choice {
        // Earlier releases named the record after their default.
        let earlier = Choice::named("kubernetes-default-1.37.2", cache);
        if earlier.file.exists() {
            earlier
        } else {
            Choice::named("kubernetes-default", cache)
        }
    }

    /// Returns the version that an earlier run chose, without any download.
    pub fn recorded() -> Result<Option<Version>> {
        let chosen = Self::choice(&Cache::of_user()?).read()?;
        Ok(chosen.and_then(|chosen| chosen.version))
    }

    /// Returns the default. The result is cached, so all runs in one process use the same version.
    pub async fn get(cancel: &CancellationToken) -> Result<Self> {
        static DECIDED: OnceCell<DefaultKubernetes> = OnceCell::const_new();
        let decide = || async {
            let sources = DefaultSources {
                kubernetes: upstream_url(UPSTREAM),
                etcd: upstream_url(ETCD.upstream),
                containerd: upstream_url(CONTAINERD.upstream),
                has_conda: conda::client().is_ok(),
            };
            sources
                .decide(&BuildContext::new(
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
    /// The base URL for containerd downloads. Debian's containerd is too old as well.
    containerd: &'a str,
    /// Whether a conda client is installed.
    has_conda: bool,
}

impl DefaultSources<'_> {
    async fn decide(&self, context: &BuildContext) -> Result<DefaultKubernetes> {
        let choice = DefaultKubernetes::choice(&context.cache);
        if let Some(Chosen {
            version: Some(version),
        }) = choice.read()?
        {
            let reason = if version == DEFAULT_KUBERNETES {
                "the default version".to_owned()
            } else {
                let file = choice.file.display();
                format!("chosen earlier. To choose again, delete {file}")
            };
            let version = KubernetesVersion::from(version);
            let source = if version.release.conda_forge {
                SoftwareSource::CondaForge
            } else {
                SoftwareSource::Upstream
            };
            return Ok(DefaultKubernetes {
                version,
                source,
                reason,
            });
        }
        if let Some(cached) = self.find_cached_default(context).await? {
            return Ok(cached);
        }
        match self.check_upstream(&context.cancel).await {
            Ok(()) => Ok(DefaultKubernetes {
                version: DEFAULT_KUBERNETES.into(),
                source: SoftwareSource::Upstream,
                reason: format!("the default version, from {}", self.kubernetes),
            }),
            Err(ArtifactError::Unavailable(error)) => self.without_upstream(&format!(
                "{DEFAULT_KUBERNETES} cannot be downloaded ({error})"
            )),
            Err(ArtifactError::Temporary(error)) => Err(ArtifactError::new(
                format!("cannot download Kubernetes {DEFAULT_KUBERNETES}: {error}"),
                format!(
                    "try again. If access to {} or {} is blocked, set \
                     QUORATE_SOURCE=kubernetes=conda-forge to get {} with micromamba",
                    self.kubernetes,
                    self.etcd,
                    Release::newest_on_conda_forge()
                ),
            )),
            Err(error) => Err(error),
        }
    }

    /// Returns the cached default version, or else a cached copy of its conda-forge replacement.
    async fn find_cached_default(
        &self,
        context: &BuildContext,
    ) -> Result<Option<DefaultKubernetes>> {
        let site = cache::site_name(self.kubernetes);
        if let Some(version) =
            newest_cached_patch(&DEFAULT_KUBERNETES.into(), &site, context).await?
        {
            return Ok(Some(DefaultKubernetes {
                version,
                source: SoftwareSource::Upstream,
                reason: "the default version, downloaded earlier".to_owned(),
            }));
        }
        let replacement =
            newest_cached_patch(&conda_forge_version(), conda::CHANNEL, context).await?;
        Ok(replacement.map(|version| DefaultKubernetes {
            version,
            source: SoftwareSource::CondaForge,
            reason: format!(
                "downloaded earlier from conda-forge. To get the default version, run \
                 `quorate setup fetch --kubernetes-version {DEFAULT_KUBERNETES}`"
            ),
        }))
    }

    /// Falls back to conda-forge. Fails if no conda client is installed.
    fn without_upstream(&self, why: &str) -> Result<DefaultKubernetes> {
        let version = conda_forge_version();
        if !self.has_conda {
            return Err(ArtifactError::new(
                format!("no supported Kubernetes release is available: {why}"),
                format!(
                    "allow access to {} and {}, or install micromamba \
                     (https://mamba.readthedocs.io) to get {version} from conda-forge. To use your \
                     own mirrors, set QUORATE_SOURCE to \
                     kubernetes=mirror:URL,etcd=mirror:URL,containerd=mirror:URL. For your own \
                     binaries, write directory:PATH instead of mirror:URL",
                    self.kubernetes, self.etcd
                ),
            ));
        }
        Ok(DefaultKubernetes {
            version,
            source: SoftwareSource::CondaForge,
            reason: format!("the newest version on conda-forge, because {why}"),
        })
    }

    /// Fails unless the default version can be downloaded, with its etcd and containerd.
    async fn check_upstream(&self, cancel: &CancellationToken) -> Result<()> {
        let kubeadm = release::binary_url(self.kubernetes, &DEFAULT_KUBERNETES, "kubeadm");
        let Release {
            etcd,
            preferred_etcd,
            ..
        } = Release::newest();
        let etcd = parse_version(preferred_etcd.unwrap_or(etcd));
        let etcd = etcd.expect("the table has valid versions");
        for url in [
            format!("{kubeadm}.sha256"),
            ETCD.checksums_url(self.etcd, &etcd),
            CONTAINERD.checksums_url(self.containerd, &CONTAINERD_RELEASE),
        ] {
            download::text(url, cancel).await?;
        }
        Ok(())
    }
}

fn conda_forge_version() -> KubernetesVersion {
    KubernetesVersion {
        release: Release::newest_on_conda_forge(),
        exact: None,
    }
}

/// Returns the newest cached patch release, provided that its etcd and containerd need no download.
async fn newest_cached_patch(
    wanted: &KubernetesVersion,
    origin: &str,
    context: &BuildContext,
) -> Result<Option<KubernetesVersion>> {
    let newest = context
        .cache
        .newest("kubernetes", origin, |version| wanted.accepts(version));
    let Some(directory) = newest else {
        return Ok(None);
    };
    let kubernetes = Kubernetes::in_cache(&directory, &context.cancel).await?;
    let local = [SoftwareSource::Debian, SoftwareSource::Cache];
    for required in [RequiredVersion::etcd, RequiredVersion::containerd] {
        match obtain(&required(&kubernetes), &local, context).await {
            Err(ArtifactError::Unavailable(_)) => return Ok(None),
            found => drop(found?),
        }
    }
    Ok(Some(kubernetes.binaries.version.into()))
}

#[cfg(test)]
mod tests;
