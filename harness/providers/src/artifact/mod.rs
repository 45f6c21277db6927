//! The software of a cluster: Kubernetes, etcd, containerd, CoreDNS, crictl and Calico, and the
//! node image that contains them. Everything is cached.

mod apt;
mod binaries;
pub(crate) mod cache;
mod calico;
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
use quorate_model::{CalicoRelease, ImageName, KubernetesVersion};
use semver::Version;
pub use sources::Sources;
use tokio_util::sync::CancellationToken;

use self::apt::Apt;
use self::binaries::RequiredVersion;
use self::cache::Cache;
pub use self::calico::{Calico, CalicoImage};
use self::context::Context;
pub(crate) use self::default::DefaultKubernetes;
pub use self::error::ArtifactError;
use self::error::Result;
pub use self::kubernetes::Kubernetes;
pub use self::node::ImageFormat;
pub use self::release::Binaries;
pub use self::script::check_root;
pub use self::source::SoftwareSource;
use self::source::obtain;
pub use self::upgrade::Upgrade;

/// The default sources for a certain version of Kubernetes.
const KUBERNETES_SOURCES: &[SoftwareSource] = &[
    SoftwareSource::Cache,
    SoftwareSource::Upstream,
    SoftwareSource::CondaForge,
];

/// The software that a cluster should have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SoftwareRequest {
    /// The version of Kubernetes. None for the newest version of the first source, or for
    /// [`DefaultKubernetes`] if no source is named.
    pub version: Option<KubernetesVersion>,
    /// Present if the cluster starts with an older version, and is upgraded to this one later.
    pub upgrade: Option<Upgrade>,
    /// The Calico that connects pods, if any.
    pub calico: Option<CalicoRelease>,
    /// Whether the cluster must have DNS. Otherwise, it has one if CoreDNS can be downloaded.
    pub dns: bool,
    /// Where to get it.
    pub sources: Sources,
}

impl SoftwareRequest {
    /// The default Kubernetes, if the user asks for neither a version nor a source.
    pub async fn default_kubernetes(
        &self,
        cancel: &CancellationToken,
    ) -> Result<Option<DefaultKubernetes>> {
        if self.version.is_some() || !self.sources.kubernetes.is_empty() {
            return Ok(None);
        }
        DefaultKubernetes::get(cancel).await.map(Some)
    }

    /// The requested version of a program, if the cluster gets a different one. A request for a
    /// version of Kubernetes includes the etcd that its kubeadm would install.
    fn unmet(&self, name: &str, software: &Software) -> Option<String> {
        let is_requested = name == "etcd" && self.version.is_some();
        let wanted = software.kubernetes.image_version("etcd")?;
        (is_requested && wanted != software.etcd.version).then(|| wanted.to_string())
    }

    async fn kubernetes(&self, context: &Context) -> Result<Kubernetes> {
        let mut version = self.version.clone();
        let mut sources = self.sources.kubernetes.clone();
        if let Some(default) = self.default_kubernetes(&context.cancel).await? {
            context.recorder.notice(default.to_string());
            version = Some(default.version);
            sources = vec![default.source, SoftwareSource::Cache];
        }
        if let (Some(version), Some(upgrade)) = (&version, &self.upgrade) {
            // Fails before anything is downloaded or built.
            upgrade.first_version(version.release)?;
        }
        let default: &[SoftwareSource] = match version {
            Some(_) => KUBERNETES_SOURCES,
            None => &[SoftwareSource::Upstream, SoftwareSource::Cache],
        };
        obtain(&version, or_default(&sources, default), context).await
    }

    /// Gets Kubernetes and everything that belongs to it.
    async fn obtain(&self, context: &Context) -> Result<Software> {
        let kubernetes = self.kubernetes(context).await?;
        let packaged = &[
            SoftwareSource::Debian,
            SoftwareSource::Cache,
            SoftwareSource::Upstream,
        ];
        let etcd = binaries::etcd(&kubernetes, &self.sources.etcd, context).await?;
        let containerd = RequiredVersion::containerd(&kubernetes);
        let containerd = obtain(
            &containerd,
            or_default(&self.sources.containerd, packaged),
            context,
        )
        .await?;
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

/// The software in a node image that does not come from Debian's packages.
#[derive(Debug, Clone)]
pub struct Software {
    /// The Kubernetes that the cluster starts with.
    pub kubernetes: Kubernetes,
    /// The programs of etcd.
    pub etcd: Binaries,
    /// The container runtime.
    pub containerd: Binaries,
    /// The DNS, unless the cluster has none.
    pub coredns: Option<Binaries>,
    /// The real crictl, unless machines have the stand-in.
    pub crictl: Option<Binaries>,
    /// The network plugin, unless a bridge connects the pods.
    pub calico: Option<Calico>,
}

impl Software {
    /// All programs, with their names in events.
    fn binaries(&self) -> impl Iterator<Item = (&'static str, &Binaries)> {
        let calico = self.calico.as_ref().map(|calico| &calico.binaries);
        let always = [
            ("kubernetes", &self.kubernetes.binaries),
            ("etcd", &self.etcd),
            ("containerd", &self.containerd),
        ];
        always
            .into_iter()
            .chain(self.coredns.iter().map(|it| ("coredns", it)))
            .chain(self.crictl.iter().map(|it| ("crictl", it)))
            .chain(calico.map(|it| ("calico", it)))
    }

    /// The container images to build. kubeadm chooses the flags of etcd by the tag of its image, so
    /// tags are true versions.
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
        self.kubernetes.images.iter().filter_map(tagged).collect()
    }
}

/// The image or bundle with the software for the machines of a run.
#[derive(Debug, Clone)]
pub struct NodeImage {
    /// The name of the image, e.g. `quorate/node:0123456789abcdef`, or of the box or bundle.
    pub reference: String,
    /// The file of the box.
    pub vm_box: Option<PathBuf>,
    /// The file of the bundle.
    pub bundle: Option<PathBuf>,
    /// The software inside.
    pub software: Software,
    /// The bundle with the Kubernetes that the cluster is upgraded to, if it is.
    pub next: Option<PathBuf>,
    /// The programs of that Kubernetes.
    pub upgrade: Option<Binaries>,
}

impl NodeImage {
    /// Whether the machines have this container image from the start.
    pub fn contains(&self, name: &ImageName) -> bool {
        let calico = self.software.calico.iter().flat_map(|it| &it.images);
        let mut names = self.software.images();
        names.extend(calico.map(|image| image.imported.clone()));
        names
            .iter()
            .any(|other| ImageName::parse(other).as_ref() == Some(name))
    }
}

/// Gets the node image for a request. Downloads and builds what is not cached; after an
/// interruption, the next call continues.
pub async fn node_image(
    form: ImageFormat,
    request: &SoftwareRequest,
    recorder: &Recorder,
    cancel: &CancellationToken,
) -> Result<NodeImage> {
    let context = &Context::new(Cache::of_user()?.create()?, recorder, cancel);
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

/// Gets the name and the SHA-256 sum of the image or bundle with this software.
async fn get_or_build(
    form: ImageFormat,
    software: &Software,
    context: &Context,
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
        let problem = format!("{reference} was built, but has been deleted since");
        ArtifactError::new(
            problem,
            "do not delete it while a run starts, and try again",
        )
    })?;
    Ok((reference, checksum))
}

/// Reads a version, with or without a leading `v`.
fn parse_version(text: &str) -> Option<Version> {
    Version::parse(text.trim().trim_start_matches('v')).ok()
}
