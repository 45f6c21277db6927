//! The images in the cache, which several processes may use at once.
//!
//! An image is a directory `sha256-DIGITS`, which appears only when it is complete. Its manifests and
//! layers are named after their digests too. A file `name-HASH` holds the digest that a name last
//! stood for, and then the version of its source. Both can be deleted at any time: then the image is
//! copied again.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_model::digits_of;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

use crate::artifact::cache;
use crate::artifact::cache::{Cache, IMAGES};
use crate::artifact::error::{ArtifactError, Result};

/// All images in the cache.
#[derive(Debug, Clone)]
pub(super) struct Store {
    cache: Cache,
}

/// A name in the store. Nobody else works on it until this is dropped.
#[derive(Debug)]
pub(super) struct Entry {
    store: Store,
    path: PathBuf,
    work: PathBuf,
    /// Changes whenever the source of the image does. Empty for a registry.
    version: String,
    _lock: File,
}

impl Store {
    pub(super) fn new(cache: &Cache) -> Self {
        Self {
            cache: cache.clone(),
        }
    }

    /// The file with this digest, in any complete image.
    pub(super) fn file(&self, digest: &str) -> Option<PathBuf> {
        let digits = digits_of(digest)?;
        std::fs::read_dir(self.cache.directory(IMAGES))
            .ok()?
            .flatten()
            .map(|entry| entry.path())
            .filter(|directory| directory.extension().is_none())
            .map(|directory| directory.join(digits))
            .find(|file| file.is_file())
    }

    /// Keeps [`Store::discard`] from deleting an image until the result is dropped.
    pub(super) fn hold(&self, digest: &str) -> Option<File> {
        let directory = File::open(self.file(digest)?.parent()?).ok()?;
        directory.try_lock_shared().ok().map(|()| directory)
    }

    /// Deletes an image, unless a name stands for it or a run holds it.
    pub(super) fn discard(&self, digest: &str) {
        let directory = self.cache.directory(IMAGES);
        let mut entries = std::fs::read_dir(&directory)
            .into_iter()
            .flatten()
            .flatten();
        let is_named = entries
            .any(|it| std::fs::read_to_string(it.path()).is_ok_and(|it| it.starts_with(digest)));
        let Some(digits) = digits_of(digest).filter(|_| !is_named) else {
            return;
        };
        let image = directory.join(format!("sha256-{digits}"));
        let deleted = File::open(&image).and_then(|lock| {
            lock.try_lock()?;
            std::fs::remove_dir_all(&image)
        });
        if let Err(error) = deleted {
            tracing::debug!(%error, "an old image stays in the cache");
        }
    }

    /// Waits until no other task or process works on a name.
    pub(super) async fn lock(&self, name: &str, cancel: &CancellationToken) -> Result<Entry> {
        let file = format!("name-{:.32x}", Sha256::digest(name));
        let path = self.cache.directory(IMAGES).join(file);
        let lock = cache::lock(&path.with_extension("lock"), cancel, || {}).await?;
        let work = path.with_extension("work");
        // A process that was killed may have left it.
        let _ = std::fs::remove_dir_all(&work);
        cache::create_directory(&work)?;
        Ok(Entry {
            store: self.clone(),
            path,
            work,
            version: String::new(),
            _lock: lock,
        })
    }
}

impl Entry {
    /// Ignores what the name stood for when its source had another version.
    pub(super) fn with_version(mut self, version: &str) -> Self {
        self.version = format!(" {version}");
        self
    }

    /// An empty directory for temporary files.
    pub(super) fn work(&self) -> &Path {
        &self.work
    }

    /// The digest that the name last stood for, if the store still has that image.
    pub(super) fn digest(&self) -> Option<String> {
        let text = std::fs::read_to_string(&self.path).ok()?;
        let digest = text.strip_suffix(&self.version)?;
        self.store.file(digest).map(|_| digest.to_owned())
    }

    /// Lets the name stand for an image in the store.
    pub(super) fn set_digest(&self, digest: &str) -> Result<()> {
        let part = self.work.join("digest");
        std::fs::write(&part, [digest, &self.version].concat())
            .map_err(ArtifactError::file("write", &part))?;
        std::fs::rename(&part, &self.path).map_err(ArtifactError::file("rename", &part))
    }

    /// Moves a directory with the manifests and layers of an image into the store.
    pub(super) fn add(&self, directory: &Path, digest: &str) -> Result<()> {
        let image = self.path.with_file_name(digest.replace(':', "-"));
        match std::fs::rename(directory, &image) {
            // Somebody else has added the same image under another name.
            Err(_) if image.is_dir() => Ok(()),
            renamed => renamed.map_err(ArtifactError::file("rename", directory)),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.work) {
            tracing::debug!(%error, "the temporary files of an image were not removed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_not_discarded_while_a_run_holds_it() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache::at(root.path());
        let digits = "a".repeat(64);
        let image = cache.directory(IMAGES).join(format!("sha256-{digits}"));
        std::fs::create_dir_all(&image).unwrap();
        std::fs::write(image.join(&digits), "").unwrap();
        let store = Store::new(&cache);
        let digest = format!("sha256:{digits}");

        let held = store.hold(&digest).unwrap();
        store.discard(&digest);
        assert!(image.exists());
        // A child of another test may share the file for a moment, so closing it is not enough.
        held.unlock().unwrap();
        store.discard(&digest);
        assert!(!image.exists());
    }
}
