//! Downloads a cluster's software, and builds the node image that contains it.
//!
//! The entry point is [`node_image`]. It fetches Kubernetes, etcd, containerd, CoreDNS, crictl and
//! Calico from their [`SoftwareSource`]s, then builds them into an [`ImageFormat`]. All results are
//! cached.

mod apt;
mod binaries;
pub(crate) mod cache;
mod calico;
mod choice;
mod conda;
mod context;
mod default;
mod download;
pub(crate) mod error;
pub mod images;
mod kubernetes;
pub(crate) mod node;
mod release;
mod script;
mod source;
mod sources;
pub(crate) mod tools;
mod upgrade;
pub(crate) mod vagrant;

use std::path::PathBuf;

use quorate_model::event::{Artifact, EventKind};
use quorate_model::record::Recorder;
use quorate_model::{CalicoRelease, DEFAULT_KUBERNETES, ImageName, KubernetesVersion, Release};
use semver::Version;
pub use sources::Sources;
use tokio_util::sync::CancellationToken;

use self::apt::Apt;
use self::cache::Cache;
pub use self::calico::{Calico, CalicoImage};
use self::choice::{Choice, Chosen};
use self::context::BuildContext;
pub use self::default::DefaultKubernetes;
pub use self::error::ArtifactError;
use self::error::Result;
pub use self::kubernetes::Kubernetes;
pub use self::node::ImageFormat;
pub use self::release::Binaries;
pub use self::script::check_root;
pub use self::source::SoftwareSource;
use self::source::obtain;
pub use self::upgrade::Upgrade;

/// The image of the built-in workload `redis`, which Quorate builds from Debian's package.
const DATABASE_IMAGE: &str = "localhost/redis:debian";

/// The default source order when a Kubernetes version is specified.
const KUBERNETES_SOURCES: &[SoftwareSource] = &[
    SoftwareSource::Cache,
    SoftwareSource::Upstream,
    SoftwareSource::CondaForge,
];

/// The software to install on a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SoftwareRequest {
    /// The Kubernetes version. `None` selects the default version. If the first source is named
    /// and is not a mirror, it selects the newest version of that source instead.
    pub version: Option<KubernetesVersion>,
    /// Set if the cluster starts on an older version and is later upgraded to `version`.
    pub upgrade: Option<Upgrade>,
    /// The Calico release, if Calico is the network plugin.
    pub calico: Option<CalicoRelease>,
    /// Whether DNS is required. If not, CoreDNS is installed only when it is available.
    pub dns: bool,
    /// The sources for each component.
    pub sources: Sources,
}

impl SoftwareRequest {
    /// Returns the default Kubernetes, or `None` if the request specifies a version or a source.
    pub async fn default_kubernetes(
        &self,
        cancel: &CancellationToken,
    ) -> Result<Option<DefaultKubernetes>> {
        if self.version.is_some() || !self.sources.kubernetes.is_empty() {
            return Ok(None);
        }
        DefaultKubernetes::get(cancel).await.map(Some)
    }

    /// Describes the Kubernetes version that a run would use, without any download.
    pub fn planned_kubernetes(&self) -> Result<String> {
        let on_conda_forge = Release::newest_on_conda_forge();
        Ok(match (&self.version, self.sources.kubernetes.first()) {
            (Some(version), _) => version.to_string(),
            (None, source @ (None | Some(SoftwareSource::Mirror(_)))) => {
                match (DefaultKubernetes::recorded()?, source) {
                    (Some(version), _) => format!("{version}, which an earlier run chose"),
                    (None, Some(_)) => Release::newest().to_string(),
                    (None, None) => format!(
                        "{DEFAULT_KUBERNETES}, or {on_conda_forge} if that cannot be downloaded"
                    ),
                }
            }
            (None, Some(SoftwareSource::CondaForge)) => {
                format!("{on_conda_forge}, the newest on conda-forge")
            }
            (None, Some(SoftwareSource::Directory(path))) => {
                format!("the version in {}", path.display())
            }
            (None, Some(source)) => format!("the newest from the source `{source}`"),
        })
    }

    /// Returns the requested version of component `name` if a different one was substituted.
    /// Requesting a Kubernetes version implicitly requests the etcd that belongs to it.
    fn unmet(&self, name: &str, software: &Software) -> Option<String> {
        let is_requested = name == "etcd" && self.version.is_some();
        let wanted = software.kubernetes.etcd_version()?;
        (is_requested && wanted != software.etcd.version).then(|| wanted.to_string())
    }

    async fn kubernetes(&self, context: &BuildContext) -> Result<Kubernetes> {
        let mut version = self.version.clone();
        let mut sources = self.sources.kubernetes.clone();
        let mut choice = None;
        // A mirror only replaces the official site, so it must not change the version.
        let is_mirror = matches!(sources.first(), Some(SoftwareSource::Mirror(_)));
        if let Some(default) = self.default_kubernetes(&context.cancel).await? {
            context.recorder.notice(default.to_string());
            version = Some(default.version);
            sources = vec![default.source, SoftwareSource::Cache];
            choice = Some(DefaultKubernetes::choice(&context.cache));
        } else if is_mirror && version.is_none() {
            version = Some(KubernetesVersion {
                release: Release::newest(),
                exact: None,
            });
            choice = Some(DefaultKubernetes::choice(&context.cache));
        } else if let Some(minor) = version
            .as_ref()
            .filter(|named| named.exact.is_none() && (is_mirror || sources.is_empty()))
        {
            choice = Some(Choice::named(
                &format!("kubernetes-{minor}"),
                &context.cache,
            ));
        }
        if let (Some(version), Some(upgrade)) = (&version, &self.upgrade) {
            // Validate the upgrade before downloading or building anything.
            upgrade.first_version(version.release)?;
        }
        let default: &[SoftwareSource] = match version {
            Some(_) => KUBERNETES_SOURCES,
            None => &[SoftwareSource::Upstream, SoftwareSource::Cache],
        };
        let sources = or_default(&sources, default);
        let Some(choice) = choice else {
            return obtain(&version, sources, context).await;
        };
        if let Some(Chosen {
            version: Some(exact),
        }) = choice.read()?
        {
            let found = obtain(&Some(KubernetesVersion::from(exact)), sources, context).await;
            return found.map_err(|error| choice.unavailable(error));
        }
        let kubernetes = obtain(&version, sources, context).await?;
        choice.record(Some(&kubernetes.binaries.version))?;
        Ok(kubernetes)
    }

    /// Fetches Kubernetes and compatible versions of the other components.
    async fn obtain(&self, context: &BuildContext) -> Result<Software> {
        let kubernetes = self.kubernetes(context).await?;
        let etcd = binaries::etcd(&kubernetes, &self.sources.etcd, context).await?;
        let containerd =
            binaries::containerd(&kubernetes, &self.sources.containerd, context).await?;
        let coredns =
            binaries::coredns(&kubernetes, &self.sources.coredns, self.dns, context).await?;
        let crictl = binaries::crictl(&kubernetes, &self.sources.crictl, context).await?;
        let calico = match &self.calico {
            Some(release) => {
                let default = [SoftwareSource::Cache, SoftwareSource::Upstream];
                Some(obtain(release, or_default(&self.sources.calico, &default), context).await?)
            }
            None => None,
        };
        Ok(Software {
            kubernetes,
            etcd,
            containerd,
            coredns,
            crictl,
            calico,
        })
    }
}

fn or_default<'a>(
    sources: &'a [SoftwareSource],
    default: &'a [SoftwareSource],
) -> &'a [SoftwareSource] {
    if sources.is_empty() { default } else { sources }
}

/// The components that a node image contains in addition to the Debian base system.
#[derive(Debug, Clone)]
pub struct Software {
    /// The Kubernetes that the cluster starts with.
    pub kubernetes: Kubernetes,
    /// The etcd binaries.
    pub etcd: Binaries,
    /// The container runtime.
    pub containerd: Binaries,
    /// CoreDNS, or `None` if the cluster has no DNS.
    pub coredns: Option<Binaries>,
    /// crictl, or `None` if machines use Quorate's shim.
    pub crictl: Option<Binaries>,
    /// Calico, or `None` if another network plugin is used.
    pub calico: Option<Calico>,
}

impl Software {
    /// Returns each component with the name that identifies it in events.
    fn binaries(&self) -> impl Iterator<Item = (&'static str, &Binaries)> {
        let calico = self.calico.as_ref().map(|calico| &calico.binaries);
        let always = [
            ("kubernetes", &self.kubernetes.binaries),
            ("etcd", &self.etcd),
            ("containerd", &self.containerd),
        ];
        always
            .into_iter()
            .chain(self.coredns.iter().map(|binaries| ("coredns", binaries)))
            .chain(self.crictl.iter().map(|binaries| ("crictl", binaries)))
            .chain(calico.map(|binaries| ("calico", binaries)))
    }

    /// Returns the container images to build. etcd and CoreDNS are tagged with their actual
    /// versions, because kubeadm chooses etcd's flags based on the image tag.
    fn images(&self) -> Vec<String> {
        let tagged = |image: &String| {
            let version = match image.rsplit_once(':') {
                Some((name, _)) if name.ends_with("/etcd") => Some((name, &self.etcd.version)),
                Some((name, _)) if name.ends_with("/coredns") => {
                    Some((name, &self.coredns.as_ref()?.version))
                }
                _ => None,
            };
            Some(version.map_or_else(
                || image.clone(),
                |(name, version)| format!("{name}:{version}"),
            ))
        };
        let images = self.kubernetes.images.iter().filter_map(tagged);
        images.chain([DATABASE_IMAGE.to_owned()]).collect()
    }
}

/// A built container image, box or bundle with the software for a run's machines.
#[derive(Debug, Clone)]
pub struct NodeImage {
    /// The name of the image (such as `quorate/node:0123456789abcdef`), box or bundle.
    pub reference: String,
    /// The box file, for [`ImageFormat::Box`].
    pub vm_box: Option<PathBuf>,
    /// The bundle file, for [`ImageFormat::Bundle`].
    pub bundle: Option<PathBuf>,
    /// The software that the image contains.
    pub software: Software,
    /// The bundle with the upgrade's target version, if the cluster will be upgraded.
    pub next: Option<PathBuf>,
    /// The Kubernetes binaries of the upgrade's target version.
    pub upgrade: Option<Binaries>,
}

impl NodeImage {
    /// Whether some node image [contains](Self::contains) `name`. This needs no download.
    pub fn may_contain(name: &ImageName) -> bool {
        name.registry == "registry.k8s.io"
            || name.repository.contains("calico/")
            || [kubernetes::WORKLOAD_IMAGE, DATABASE_IMAGE].contains(&name.to_string().as_str())
    }

    /// Whether the container image `name` is preloaded on the machines.
    pub fn contains(&self, name: &ImageName) -> bool {
        let calico = self
            .software
            .calico
            .iter()
            .flat_map(|calico| &calico.images);
        let mut names = self.software.images();
        names.extend(calico.map(|image| image.imported.clone()));
        names
            .iter()
            .any(|other| ImageName::parse(other).as_ref() == Some(name))
    }
}

/// Returns the node image for `request`, downloading and building whatever is not cached. If
/// interrupted, the next call resumes the work.
pub async fn node_image(
    form: ImageFormat,
    request: &SoftwareRequest,
    recorder: &Recorder,
    cancel: &CancellationToken,
) -> Result<NodeImage> {
    let context = &BuildContext::new(Cache::of_user()?.create()?, recorder, cancel);
    let record = |name: &str, binaries: &Binaries, wanted| {
        let Binaries {
            version,
            source,
            sha256,
            ..
        } = binaries.clone();
        recorder.record(EventKind::Artifact(Artifact {
            name: name.into(),
            version: version.to_string(),
            wanted,
            source,
            sha256,
        }));
    };
    let mut software = request.obtain(context).await?;
    if let Some(message) = software.kubernetes.caveat() {
        recorder.record(EventKind::Caveat { message });
    }
    let mut next = None;
    let mut upgraded_to = None;
    if let Some(upgrade) = &request.upgrade {
        let [old, new] = upgrade.software(request, software, context).await?;
        let (reference, _) = get_or_build(ImageFormat::Bundle, &new, context).await?;
        next = Some(ImageFormat::Bundle.file(&reference, &context.cache));
        record("kubernetes-upgrade", &new.kubernetes.binaries, None);
        if new.etcd != old.etcd {
            record("etcd-upgrade", &new.etcd, None);
        }
        software = old;
        upgraded_to = Some(new.kubernetes.binaries);
    }
    let (reference, checksum) = get_or_build(form, &software, context).await?;
    for (name, binaries) in software.binaries() {
        record(name, binaries, request.unmet(name, &software));
    }
    recorder.record(EventKind::Artifact(Artifact {
        name: form.title().replace(' ', "-"),
        version: reference
            .rsplit([':', '-'])
            .next()
            .unwrap_or_default()
            .to_owned(),
        wanted: None,
        source: format!(
            "Debian {} and Kubernetes {}",
            apt::MACHINES,
            software.kubernetes.binaries.version
        ),
        sha256: [(reference.clone(), checksum)].into(),
    }));
    let file = || form.file(&reference, &context.cache);
    let vm_box = matches!(form, ImageFormat::Box(_)).then(file);
    let bundle = (form == ImageFormat::Bundle).then(file);
    Ok(NodeImage {
        reference,
        vm_box,
        bundle,
        software,
        next,
        upgrade: upgraded_to,
    })
}

/// The directories with the programs of a control plane that runs directly on this host.
#[derive(Debug, Clone)]
pub struct HostPrograms {
    /// The directory with kube-apiserver and kube-scheduler.
    pub kubernetes: PathBuf,
    /// The directory with etcd.
    pub etcd: PathBuf,
}

/// Returns the programs for `request`, downloading whatever is not cached. Needs no root.
pub async fn host_programs(
    request: &SoftwareRequest,
    recorder: &Recorder,
    cancel: &CancellationToken,
) -> Result<HostPrograms> {
    let context = &BuildContext::new(Cache::of_user()?.create()?, recorder, cancel);
    let kubernetes = request.kubernetes(context).await?;
    Ok(HostPrograms {
        etcd: binaries::host_etcd(&kubernetes, &request.sources.etcd, context).await?,
        kubernetes: kubernetes.binaries.directory.unwrap_or_default(),
    })
}

/// Builds the image for `software` unless it is cached. Returns its name and SHA-256 checksum.
async fn get_or_build(
    form: ImageFormat,
    software: &Software,
    context: &BuildContext,
) -> Result<(String, String)> {
    let reference = form.reference(software);
    if let Some(checksum) = form.checksum(&reference, context).await? {
        return Ok((reference, checksum));
    }
    let apt = Apt::derive(&context.cache, apt::MACHINES)?;
    let step = context.step("Debian tree of the node image");
    let tree = step.end(node::tree(&apt, &step).await)?;
    let step = context.step(form.title());
    step.end(form.build(&reference, &tree, software, &apt, &step).await)?;
    let checksum = form.checksum(&reference, context).await?.ok_or_else(|| {
        let problem = format!("{reference} was deleted right after it was built");
        ArtifactError::new(
            problem,
            "try again, and do not prune images or the cache while a run is starting",
        )
    })?;
    Ok((reference, checksum))
}

/// Parses a version, with or without a leading `v`.
fn parse_version(text: &str) -> Option<Version> {
    Version::parse(text.trim().trim_start_matches('v')).ok()
}
