//! The container images that pods use. They come from registries, from Docker on this host, or
//! from archives, and each is copied into the cache once. The crate `cluster` serves them.

pub mod archive;
mod skopeo;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use quorate_model::event::{Artifact, EventKind};
use quorate_model::record::Recorder;
use quorate_model::source::{Place, Placed};
use quorate_model::{ImageName, digits_of};
use quorate_remote::process::Command;
use skopeo::Origin;
use store::Store;
use tokio_util::sync::CancellationToken;

use super::cache::Cache;
use super::context::Context;
use super::error::{ArtifactError, Result};

/// How long a registry may take to say whether a tag in the cache has moved.
const RECHECK: Duration = Duration::from_secs(5);
/// How long it may take to answer for any other image.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(45);
/// How long Docker may take to write an image to a file.
const SAVE_TIMEOUT: Duration = Duration::from_secs(1800);
/// How many images are downloaded at once.
const PARALLEL: usize = 4;

/// An entry of `images` in a topology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalImage {
    /// An image that Docker has on this host.
    Docker(ImageName),
    /// All images in an archive.
    Archive(PathBuf),
}

/// The digests of images, by their full names.
pub type Digests = BTreeMap<String, String>;

/// The images of a run. A name stands for the same image from its first use to the end of the run.
#[derive(Debug, Clone)]
pub struct Images {
    recorder: Recorder,
    /// The directory of the cache.
    cache: PathBuf,
    /// The address of the registry that takes the place of all others.
    mirror: Option<String>,
    known: Arc<Mutex<Known>>,
}

#[derive(Debug, Default)]
struct Known {
    digests: Digests,
    /// The locks that keep these images in the cache.
    held: Vec<File>,
    /// The registries that did not answer. They are not asked again about tags in the cache.
    silent: BTreeSet<String>,
}

impl Images {
    /// The images in the user's cache, and in the registries that this host can reach.
    pub fn new(recorder: &Recorder) -> Self {
        let mirror = std::env::var(skopeo::MIRROR).ok();
        let mirror = mirror.filter(|mirror| !mirror.is_empty());
        Self::at(quorate_model::paths::cache(), mirror, recorder)
    }

    /// The same with another cache and another mirror.
    pub fn at(cache: PathBuf, mirror: Option<String>, recorder: &Recorder) -> Self {
        Self {
            recorder: recorder.clone(),
            cache,
            mirror,
            known: Arc::default(),
        }
    }

    /// The images that were used so far.
    pub fn digests(&self) -> Digests {
        self.known().digests.clone()
    }

    /// Lets names stand for the images that an earlier process has used, unless they are in use here.
    pub fn adopt(&self, mut digests: Digests) {
        let mut known = self.known();
        digests.append(&mut known.digests);
        known.digests = digests;
    }

    /// Copies images from Docker and from archives. They hide images of the same name in
    /// registries.
    pub async fn bring(
        &self,
        images: &[Placed<LocalImage>],
        cancel: &CancellationToken,
    ) -> Result<()> {
        if images.is_empty() {
            return Ok(());
        }
        let step = self.context(cancel)?.step("copy the images");
        let work = async {
            for image in images {
                let brought = match &image.value {
                    LocalImage::Docker(name) => self.bring_from_docker(name, &step).await,
                    LocalImage::Archive(path) => self.bring_from_archive(path, &step).await,
                };
                brought.map_err(|error| error.at(&image.place))?;
            }
            Ok(())
        };
        step.end(work.await)
    }

    /// Downloads images before machines ask for them, and returns their digests. An error names
    /// the place of its image, if that has one.
    pub async fn fetch(
        &self,
        names: &[(ImageName, Option<Place>)],
        cancel: &CancellationToken,
    ) -> Result<Digests> {
        if names.is_empty() {
            return Ok(Digests::new());
        }
        let step = self.context(cancel)?.step("download the images");
        let fetch = async |(name, place): &(ImageName, Option<Place>)| {
            let digest = self.resolve(name, &step, |message| step.span().progress(message));
            match (digest.await, place) {
                (Err(error), Some(place)) => Err(error.at(place)),
                (digest, _) => Ok((name.to_string(), digest?)),
            }
        };
        let each: Vec<_> = names.iter().map(fetch).collect();
        let all = futures::stream::iter(each).buffer_unordered(PARALLEL);
        step.end(all.try_collect().await)
    }

    /// The digest of an image that a machine asks for. Downloads the image if necessary.
    pub async fn pull(&self, name: &ImageName, cancel: &CancellationToken) -> Result<String> {
        let context = self.context(cancel)?;
        self.resolve(name, &context, |message| self.recorder.notice(message))
            .await
    }

    /// The digest in a name, if it is that of an image in use or of a part of one.
    pub fn part(&self, name: &ImageName) -> Option<String> {
        let file = self.file(&name.reference)?;
        let is_beside =
            |digest: &str| digits_of(digest).is_some_and(|it| file.with_file_name(it).exists());
        let is_used = self.digests().values().any(|digest| is_beside(digest));
        is_used.then(|| name.reference.clone())
    }

    /// Deletes an image from the cache, unless a name still stands for it or a run uses it.
    pub fn discard(&self, digest: &str) {
        if let Some(store) = self.store() {
            store.discard(digest);
        }
    }

    /// The file of a manifest or a layer, if the cache has it.
    pub fn file(&self, digest: &str) -> Option<PathBuf> {
        self.store()?.file(digest)
    }

    fn store(&self) -> Option<Store> {
        Some(Store::new(&Cache::in_directory(&self.cache).ok()?))
    }

    async fn resolve(
        &self,
        name: &ImageName,
        context: &Context,
        announce: impl Fn(String),
    ) -> Result<String> {
        let store = Store::new(&context.cache);
        let origin = Origin::registry(name, self.mirror.as_deref())?;
        let entry = store.lock(&origin.to_string(), &context.cancel).await?;
        let known = self.known().digests.get(&name.to_string()).cloned();
        if let Some(digest) = known.filter(|digest| store.file(digest).is_some()) {
            return Ok(digest);
        }
        let digest = if name.has_digest() && store.file(&name.reference).is_some() {
            name.reference.clone()
        } else if let Some(cached) = entry.digest() {
            self.recheck(name, &origin, &entry, context)
                .await?
                .unwrap_or(cached)
        } else {
            origin
                .inspect(&entry, ANSWER_TIMEOUT, &context.cancel)
                .await?
        };
        if store.file(&digest).is_none() {
            announce(format!("downloading the image {name}"));
            let origin = origin.with_digest(&digest);
            origin.copy(&entry, &digest, &context.cancel).await?;
        }
        entry.set_digest(&digest)?;
        self.record(name, digest.clone(), origin.host());
        Ok(digest)
    }

    /// What a tag in the cache stands for now. `None` if its registry does not say.
    async fn recheck(
        &self,
        name: &ImageName,
        origin: &Origin,
        entry: &store::Entry,
        context: &Context,
    ) -> Result<Option<String>> {
        let host = origin.host();
        if !self.known().silent.contains(host) {
            match origin.inspect(entry, RECHECK, &context.cancel).await {
                Ok(digest) => return Ok(Some(digest)),
                Err(ArtifactError::Cancelled) => return Err(ArtifactError::Cancelled),
                Err(ArtifactError::Unavailable(_) | ArtifactError::Temporary(_)) => {
                    self.known().silent.insert(host.to_owned());
                }
                Err(ArtifactError::Failed(error) | ArtifactError::NeedsRoot(error)) => {
                    tracing::debug!(%error, "a tag is unknown");
                }
            }
        }
        self.recorder.notice(format!(
            "using {name} from the cache, because {host} does not say whether there is a newer one"
        ));
        Ok(None)
    }

    async fn bring_from_docker(&self, name: &ImageName, step: &Context) -> Result<()> {
        let cancel = &step.cancel;
        let full = name.to_string();
        let Some(id) = super::node::image_id(&full, cancel).await? else {
            return Err(ArtifactError::new(
                format!("Docker has no image {name} on this host"),
                "build it first. If it is in a registry, remove it from `images`: machines pull it by its name",
            ));
        };
        let entry = Store::new(&step.cache)
            .lock(&format!("docker {full}"), cancel)
            .await?
            .with_version(&id);
        let digest = match entry.digest() {
            Some(digest) => digest,
            None => {
                step.span().progress(&full);
                // skopeo's own client is too old for new releases of Docker, and ignores contexts.
                let save = Command::new("docker")
                    .args(["save", "--output"])
                    .arg(entry.work().join(skopeo::ARCHIVE))
                    .arg(&id);
                let saved = save.deadline(SAVE_TIMEOUT).run_async(cancel).await;
                saved.map_err(ArtifactError::command(&format!("save {name}")))?;
                let origin = Origin::archive(name, 0);
                origin.import(&entry, cancel).await?
            }
        };
        entry.set_digest(&digest)?;
        self.record(name, digest, "Docker on this host");
        Ok(())
    }

    async fn bring_from_archive(&self, path: &Path, step: &Context) -> Result<()> {
        let unreadable = || ArtifactError::file("read", path);
        let absolute = path.canonicalize().map_err(unreadable())?;
        let file = path.metadata().map_err(unreadable())?;
        let modified = file.modified().map_err(unreadable())?;
        let images = archive::images(path).map_err(|it| ArtifactError::Failed(it.into()))?;
        for (name, position) in images {
            let version = format!("{} {modified:?} {position:?}", file.len());
            let entry = Store::new(&step.cache)
                .lock(&format!("{absolute:?} {name}"), &step.cancel)
                .await?
                .with_version(&version);
            let digest = match entry.digest() {
                Some(digest) => digest,
                None => {
                    step.span().progress(name.to_string());
                    let link = entry.work().join(skopeo::ARCHIVE);
                    std::os::unix::fs::symlink(&absolute, &link)
                        .map_err(ArtifactError::file("create", &link))?;
                    let origin = Origin::archive(&name, position);
                    origin.import(&entry, &step.cancel).await?
                }
            };
            entry.set_digest(&digest)?;
            self.record(&name, digest, &path.display().to_string());
        }
        Ok(())
    }

    fn record(&self, name: &ImageName, digest: String, source: &str) {
        let digits = digits_of(&digest).unwrap_or_default();
        self.recorder.record(EventKind::Artifact(Artifact {
            name: format!("image {name}"),
            version: format!("{digits:.12}"),
            wanted: None,
            source: source.to_owned(),
            sha256: [("manifest".to_owned(), digits.to_owned())].into(),
        }));
        let held = self.store().and_then(|it| it.hold(&digest));
        let mut known = self.known();
        known.held.extend(held);
        known.digests.insert(name.to_string(), digest);
    }

    fn context(&self, cancel: &CancellationToken) -> Result<Context> {
        let cache = Cache::in_directory(&self.cache)?.create()?;
        Ok(Context::new(cache, &self.recorder, cancel))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
