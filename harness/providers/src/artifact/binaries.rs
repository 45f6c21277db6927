//! Downloads etcd, containerd, CoreDNS and crictl, and selects versions that are compatible with
//! the cluster's Kubernetes. Each of these projects publishes one archive per release.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_remote::process::Command;
use semver::Version;
use tokio_util::sync::CancellationToken;

use super::choice::{Choice, Chosen};
use super::context::BuildContext;
use super::download::{architecture, checksums};
use super::error::{ArtifactError, Result};
use super::kubernetes::Kubernetes;
use super::release::{Binaries, RemoteRelease};
use super::source::{
    Component, SoftwareSource, obtain, require_files, try_each, upstream_url, user_directory,
};
use super::{cache, conda, download, parse_version};

/// The disk space needed to download and unpack a release, in bytes.
const REQUIRED_SPACE: u64 = 1 << 28;

/// Describes a project's binaries and where to download them.
pub(super) struct Project {
    name: &'static str,
    /// The required binaries. The first is run with `--version` to identify the release.
    binaries: &'static [&'static str],
    /// Binaries that older releases do not include.
    optional: &'static [&'static str],
    /// The text that precedes the version in `--version` output.
    prefix: &'static str,
    /// The base URL of the official downloads.
    pub(super) upstream: &'static str,
    /// Returns the file names of a release's archive and of its checksum file.
    archive: fn(&Version) -> (String, String),
    /// The Debian package that every node image includes, and its (frozen) version in Debian 13.
    debian: Option<(&'static str, Version)>,
    /// The only version available on conda-forge, if any.
    conda_forge: Option<Version>,
}

/// <https://etcd.io/docs/v3.6/install/#install-pre-built-binaries>
pub(super) static ETCD: Project = Project {
    name: "etcd",
    binaries: &["etcd", "etcdctl"],
    optional: &["etcdutl"],
    prefix: "etcd Version: ",
    upstream: "https://github.com/etcd-io/etcd/releases/download",
    archive: |version| {
        (
            format!("etcd-v{version}-linux-{}.tar.gz", architecture()),
            "SHA256SUMS".into(),
        )
    },
    debian: Some(("etcd-server", Version::new(3, 5, 16))),
    conda_forge: None,
};

/// The etcd version on conda-forge.
const CONDA_ETCD: Version = Version::new(3, 4, 16);

/// <https://github.com/containerd/containerd/blob/main/docs/getting-started.md>
pub(super) static CONTAINERD: Project = Project {
    name: "containerd",
    binaries: &["containerd", "containerd-shim-runc-v2", "ctr"],
    optional: &[],
    prefix: "containerd ",
    upstream: "https://github.com/containerd/containerd/releases/download",
    archive: |version| {
        let name = format!("containerd-{version}-linux-{}.tar.gz", architecture());
        (name.clone(), name + ".sha256sum")
    },
    debian: Some(("containerd", Version::new(1, 7, 24))),
    conda_forge: None,
};

/// The containerd to download if Debian's is too old.
pub(super) const CONTAINERD_RELEASE: Version = Version::new(2, 4, 4);

/// <https://github.com/coredns/coredns/releases>
static COREDNS: Project = Project {
    name: "CoreDNS",
    binaries: &["coredns"],
    optional: &[],
    prefix: "CoreDNS-",
    upstream: "https://github.com/coredns/coredns/releases/download",
    archive: |version| {
        let name = format!("coredns_{version}_linux_{}.tgz", architecture());
        (name.clone(), name + ".sha256")
    },
    debian: None,
    conda_forge: Some(CONDA_COREDNS),
};

/// The CoreDNS version on conda-forge. It works with all supported Kubernetes releases.
const CONDA_COREDNS: Version = Version::new(1, 8, 4);

/// <https://github.com/kubernetes-sigs/cri-tools/releases>
static CRICTL: Project = Project {
    name: "crictl",
    binaries: &["crictl"],
    optional: &[],
    prefix: "crictl version ",
    upstream: "https://github.com/kubernetes-sigs/cri-tools/releases/download",
    archive: |version| {
        let name = format!("crictl-v{version}-linux-{}.tar.gz", architecture());
        (name.clone(), name + ".sha256")
    },
    debian: None,
    conda_forge: None,
};

/// The versions of a project that are acceptable for one Kubernetes version.
#[derive(Clone)]
pub(super) struct RequiredVersion {
    project: &'static Project,
    kubernetes: Version,
    /// The version to download.
    preferred: Version,
    oldest: Version,
    /// If set, only this minor release is accepted: for example, 5 for 3.5.
    pub(super) minor: Option<u64>,
    /// Whether only the preferred version is accepted.
    is_exact: bool,
}

impl RequiredVersion {
    pub(super) fn etcd(kubernetes: &Kubernetes) -> Self {
        Self::new(
            &ETCD,
            kubernetes,
            kubernetes.etcd_version(),
            kubernetes.release().etcd,
        )
    }

    pub(super) fn containerd(kubernetes: &Kubernetes) -> Self {
        Self::new(
            &CONTAINERD,
            kubernetes,
            Some(CONTAINERD_RELEASE),
            kubernetes.release().containerd,
        )
    }

    /// Prefers the CoreDNS version that kubeadm uses by default.
    fn coredns(kubernetes: &Kubernetes) -> Self {
        Self::new(
            &COREDNS,
            kubernetes,
            kubernetes.image_version("coredns"),
            "1.7.0",
        )
    }

    /// Prefers the crictl release with the same minor version as Kubernetes.
    fn crictl(kubernetes: &Kubernetes) -> Self {
        let minor = kubernetes.binaries.version.minor;
        Self::new(
            &CRICTL,
            kubernetes,
            Some(Version::new(1, minor, 0)),
            "1.30.0",
        )
    }

    fn new(
        project: &'static Project,
        kubernetes: &Kubernetes,
        preferred: Option<Version>,
        oldest: &str,
    ) -> Self {
        let oldest = Version::parse(oldest).expect("the table has valid versions");
        let preferred = preferred.unwrap_or_else(|| oldest.clone());
        Self {
            project,
            kubernetes: kubernetes.binaries.version.clone(),
            preferred,
            oldest,
            minor: None,
            is_exact: false,
        }
    }

    /// Restricts the requirement to the minor release of the preferred version.
    pub(super) fn same_minor(self) -> Self {
        let first = Version::new(self.preferred.major, self.preferred.minor, 0);
        Self {
            minor: Some(first.minor),
            ..self.at_least(&first)
        }
    }

    pub(super) fn at_least(self, version: &Version) -> Self {
        Self {
            oldest: self.oldest.max(version.clone()),
            preferred: self.preferred.max(version.clone()),
            ..self
        }
    }

    fn require(&self, version: &Version) -> Result<()> {
        let fits = *version >= self.oldest && self.minor.is_none_or(|minor| version.minor == minor);
        if fits && (!self.is_exact || *version == self.preferred) {
            Ok(())
        } else {
            Err(ArtifactError::Unavailable(format!("has {version}")))
        }
    }
}

impl Component for RequiredVersion {
    type Found = Binaries;

    fn name(&self) -> &'static str {
        self.project.name
    }

    fn wanted(&self) -> String {
        if self.is_exact {
            return format!("{} {}", self.name(), self.preferred);
        }
        let newer = if self.minor.is_some() {
            "a newer patch release"
        } else {
            "newer"
        };
        format!(
            "{} {} or {newer} for Kubernetes {}",
            self.name(),
            self.oldest,
            self.kubernetes
        )
    }

    async fn get(&self, source: &SoftwareSource, context: &BuildContext) -> Result<Binaries> {
        let Self {
            project, preferred, ..
        } = self;
        let missing = || ArtifactError::Unavailable(format!("does not have {preferred}"));
        let in_cache = |origin, version| {
            context
                .cache
                .newest(project.name, origin, |found| found == version)
        };
        let conda_forge = project
            .conda_forge
            .as_ref()
            .filter(|version| self.require(version).is_ok());
        let on_conda = || in_cache(conda::CHANNEL, conda_forge?);
        let directory = match source {
            SoftwareSource::Directory(path) => {
                require_files(path, project.binaries)?;
                let (path, source) = user_directory(path)?;
                let found = project.inspect(&path, source, &context.cancel).await?;
                return self.require(&found.version).map(|()| found);
            }
            SoftwareSource::Debian => {
                let (package, version) = project.debian.clone().ok_or_else(missing)?;
                self.require(&version)?;
                let source = format!("Debian's package {package}");
                return Ok(Binaries {
                    version,
                    source,
                    directory: None,
                    sha256: BTreeMap::new(),
                });
            }
            // Accept a cached conda-forge build: it was downloaded because the preferred version
            // was unavailable, which may still be the case.
            SoftwareSource::Cache => in_cache("", preferred)
                .or_else(on_conda)
                .ok_or_else(missing)?,
            SoftwareSource::CondaForge => match on_conda() {
                Some(directory) => directory,
                None => {
                    project
                        .install(conda_forge.ok_or_else(missing)?, context)
                        .await?
                }
            },
            SoftwareSource::Mirror(url) => project.download(url, preferred, context).await?,
            SoftwareSource::Upstream => {
                project
                    .download(upstream_url(project.upstream), preferred, context)
                    .await?
            }
        };
        let inspect = project.inspect(&directory, cache::origin(&directory)?, &context.cancel);
        let binaries = cache::memoize(&directory.join("programs.json"), inspect).await?;
        Ok(Binaries {
            directory: Some(directory),
            ..binaries
        })
    }
}

impl Project {
    /// Returns the URL of a release's checksums on the site at `url`.
    pub(super) fn checksums_url(&self, url: &str, version: &Version) -> String {
        let (_, sums) = (self.archive)(version);
        format!("{url}/v{version}/{sums}")
    }

    fn all_binaries(&self) -> impl Iterator<Item = &&'static str> {
        self.binaries.iter().chain(self.optional)
    }

    /// Installs a version from conda-forge, and returns its cache directory.
    async fn install(&self, version: &Version, context: &BuildContext) -> Result<PathBuf> {
        let packages = [format!("{}={version}", self.name.to_lowercase())];
        conda::install(self.name, &packages, self.binaries, context, async |_| {
            Ok(version.clone())
        })
        .await
    }

    /// Downloads a release from `URL/vVERSION/`, the layout of the official site, and returns its
    /// cache directory.
    async fn download(
        &self,
        url: &str,
        version: &Version,
        context: &BuildContext,
    ) -> Result<PathBuf> {
        let release = RemoteRelease {
            component: self.name,
            url,
            version,
            space: REQUIRED_SPACE,
        };
        let fill = async |part: &Path| {
            let directory = format!("{url}/v{version}");
            let (name, sums) = (self.archive)(version);
            let sha256 = download::published_checksum(&directory, &sums, &name, context).await?;
            let archive = part.join(&name);
            download::fetch(&format!("{directory}/{name}"), &archive, &sha256, context).await?;
            let all: Vec<&str> = self.all_binaries().copied().collect();
            let wanted = move |path: &Path| {
                path.file_name()
                    .filter(|name| all.iter().any(|binary| binary == name))
                    .map(Into::into)
            };
            download::unpack(archive, context, wanted).await?;
            require_files(part, self.binaries)
        };
        release
            .get(
                context,
                |directory| require_files(directory, self.binaries).is_ok(),
                fill,
            )
            .await
    }

    async fn inspect(
        &self,
        directory: &Path,
        source: String,
        cancel: &CancellationToken,
    ) -> Result<Binaries> {
        let program = directory.join(self.binaries[0]);
        let output = Command::new(&program)
            .arg("--version")
            .run_async(cancel)
            .await;
        let output = output
            .map_err(ArtifactError::command(&format!(
                "get the version of {}",
                self.name
            )))?
            .stdout;
        let mut versions = output.lines().filter_map(|line| {
            line.strip_prefix(self.prefix)?
                .split(' ')
                .find_map(parse_version)
        });
        let version = versions.next().ok_or_else(|| {
            ArtifactError::new(
                format!(
                    "cannot find a version in the output of {} --version: `{}`",
                    program.display(),
                    output.trim()
                ),
                format!("use the binaries from an official {} release", self.name),
            )
        })?;
        let files: Vec<PathBuf> = self
            .all_binaries()
            .map(|name| directory.join(name))
            .filter(|file| file.exists())
            .collect();
        let sha256 = checksums(&files, cancel).await?;
        Ok(Binaries {
            version,
            source,
            directory: Some(directory.to_owned()),
            sha256,
        })
    }
}

impl RequiredVersion {
    /// Fetches a component that Debian does not package. Here, the `debian` source means "continue
    /// without it", and yields `None`.
    async fn optional(
        &self,
        sources: &[SoftwareSource],
        context: &BuildContext,
        is_temporary: &mut bool,
    ) -> Result<Option<Binaries>> {
        let context = context.step(self.name());
        let found = match try_each(self, sources, &context, is_temporary).await {
            Err(ArtifactError::Unavailable(_) | ArtifactError::Temporary(_))
                if self.project.debian.is_none() && sources.contains(&SoftwareSource::Debian) =>
            {
                Ok(None)
            }
            found => found.map(Some),
        };
        context.end(found)
    }

    /// Fetches the component from the sources that the user `named`. Otherwise, fetches the version
    /// that an earlier run chose, or chooses one from the `default` sources and records it.
    async fn choose(
        &self,
        named: &[SoftwareSource],
        default: &[SoftwareSource],
        context: &BuildContext,
    ) -> Result<Option<Binaries>> {
        if !named.is_empty() {
            return self.optional(named, context, &mut false).await;
        }
        let choice = Choice::named(
            &format!("{}-for-{}", self.name(), self.kubernetes),
            &context.cache,
        );
        let mut sources = default;
        match choice.read()? {
            Some(Chosen {
                version: Some(preferred),
            }) => {
                let exact = Self {
                    preferred,
                    is_exact: true,
                    ..self.clone()
                };
                let local = [SoftwareSource::Cache, SoftwareSource::Debian];
                let found = obtain(&exact, &[&local, default].concat(), context).await;
                return found.map(Some).map_err(|error| choice.unavailable(error));
            }
            // On an offline host, trying again would delay every run.
            Some(Chosen { version: None }) if default.contains(&SoftwareSource::Debian) => {
                sources = &[SoftwareSource::Cache, SoftwareSource::Debian];
            }
            _ => {}
        }
        let mut is_temporary = false;
        let found = self.optional(sources, context, &mut is_temporary).await?;
        let version = found.as_ref().map(|binaries| &binaries.version);
        if is_temporary && version != Some(&self.preferred) {
            context.recorder.notice(format!(
                "{} {} cannot be downloaded now, so this run does without it. The next run tries again",
                self.name(),
                self.preferred
            ));
        } else {
            choice.record(version)?;
        }
        Ok(found)
    }
}

/// Fetches the etcd that belongs to Kubernetes, falling back to any compatible version.
pub(super) async fn etcd(
    kubernetes: &Kubernetes,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<Binaries> {
    use SoftwareSource::{Cache, Debian, Upstream};

    let required = RequiredVersion::etcd(kubernetes);
    let default: &[SoftwareSource] = match &ETCD.debian {
        Some((_, packaged)) if *packaged == required.preferred => &[Debian],
        _ => &[Cache, Upstream, Debian],
    };
    let found = required.choose(sources, default, context).await?;
    Ok(found.expect("Debian packages etcd, so it is never optional"))
}

/// Uses Debian's containerd if it is recent enough for Kubernetes, and otherwise downloads one.
pub(super) async fn containerd(
    kubernetes: &Kubernetes,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<Binaries> {
    use SoftwareSource::{Cache, Debian, Upstream};

    let required = RequiredVersion::containerd(kubernetes);
    let found = required.choose(sources, &[Debian, Cache, Upstream], context);
    Ok(found
        .await?
        .expect("Debian packages containerd, so it is never optional"))
}

/// Returns a directory with an etcd for this host. Debian's package exists only in node images, so
/// the fallback is conda-forge's, which is too old for kubeadm but suffices for an API server.
pub(super) async fn host_etcd(
    kubernetes: &Kubernetes,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<PathBuf> {
    let required = RequiredVersion {
        oldest: CONDA_ETCD,
        ..RequiredVersion::etcd(kubernetes)
    };
    if !sources.is_empty() {
        let directory = obtain(&required, sources, context).await?.directory;
        let fix = "choose another source, such as `--source etcd=upstream`";
        return directory.ok_or_else(|| ArtifactError::new("Debian's etcd is only for nodes", fix));
    }
    if let Ok(found) = required.get(&SoftwareSource::Cache, context).await {
        return Ok(found.directory.unwrap_or_default());
    }
    if let Some(directory) = context.cache.newest(ETCD.name, conda::CHANNEL, |_| true) {
        return Ok(directory);
    }
    match required.get(&SoftwareSource::Upstream, context).await {
        Err(ArtifactError::Unavailable(_) | ArtifactError::Temporary(_)) => {}
        found => return Ok(found?.directory.unwrap_or_default()),
    }
    let step = context.step(ETCD.name);
    step.end(ETCD.install(&CONDA_ETCD, &step).await)
}

/// Fetches CoreDNS for a Kubernetes version. Unless `is_required`, returns `None` if it is
/// unavailable, as on hosts that can reach only a Debian mirror.
pub(super) async fn coredns(
    kubernetes: &Kubernetes,
    sources: &[SoftwareSource],
    is_required: bool,
    context: &BuildContext,
) -> Result<Option<Binaries>> {
    use SoftwareSource::{Cache, CondaForge, Debian, Upstream};

    let needed = RequiredVersion::coredns(kubernetes);
    if is_required && !sources.is_empty() {
        return obtain(&needed, sources, context).await.map(Some);
    }
    // The cache comes second, because it may hold an old version that once had to stand in.
    let default: &[SoftwareSource] = if is_required {
        &[Upstream, Cache, CondaForge]
    } else {
        &[Upstream, Cache, CondaForge, Debian]
    };
    let found = needed.choose(sources, default, context).await?;
    if found.is_none() {
        context.recorder.notice(format!(
            "the cluster has no DNS because CoreDNS is not available on this host. To download \
             it, run `quorate setup fetch --kubernetes-version {} --source \
             coredns=upstream,conda-forge`",
            kubernetes.binaries.version
        ));
    }
    Ok(found)
}

/// Fetches crictl, or returns `None` if machines should use Quorate's shim. Neither Debian nor
/// conda-forge packages crictl, so by default it is downloaded only if Kubernetes came from
/// upstream.
pub(super) async fn crictl(
    kubernetes: &Kubernetes,
    sources: &[SoftwareSource],
    context: &BuildContext,
) -> Result<Option<Binaries>> {
    use SoftwareSource::{Cache, Debian, Upstream};

    let needed = RequiredVersion::crictl(kubernetes);
    let default: &[SoftwareSource] = if kubernetes.is_from_upstream() {
        &[Cache, Upstream, Debian]
    } else {
        &[Cache, Debian]
    };
    needed.choose(sources, default, context).await
}

#[cfg(test)]
pub(super) mod tests;
