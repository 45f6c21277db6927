//! A content-addressed image store in the cache, safe for concurrent use by several processes.
//!
//! Each image is a `sha256-DIGITS` directory, which appears atomically and contains manifests and
//! layers named after their digests. A `name-HASH` file records the digest that an image name last
//! resolved to, followed by the version of its source. Either can be deleted at any time, in which
//! case the image is copied again.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_model::digits_of;
use quorate_model::sha256;
use tokio_util::sync::CancellationToken;

use crate::artifact::cache;
use crate::artifact::cache::{Cache, IMAGES};
use crate::artifact::error::{ArtifactError, Result};

/// The image store in a cache.
#[derive(Debug, Clone)]
pub(super) struct Store {
    cache: Cache,
}

/// An exclusive lock on one image name, with a work directory. Both are released on drop.
#[derive(Debug)]
pub(super) struct Entry {
    store: Store,
    path: PathBuf,
    work: PathBuf,
    /// Identifies the version of a local source, such as a Docker image ID. Empty for registries.
    version: String,
    _lock: File,
}

impl Store {
    pub(super) fn new(cache: &Cache) -> Self {
        Self {
            cache: cache.clone(),
        }
    }

    /// Finds the manifest or layer with this digest in any complete image.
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

    /// Prevents [`Store::discard`] from deleting an image until the returned file is dropped.
    pub(super) fn hold(&self, digest: &str) -> Option<File> {
        let directory = File::open(self.file(digest)?.parent()?).ok()?;
        directory.try_lock_shared().ok().map(|()| directory)
    }

    /// Deletes an image, unless a name refers to it or a run holds it.
    pub(super) fn discard(&self, digest: &str) {
        let directory = self.cache.directory(IMAGES);
        let mut entries = std::fs::read_dir(&directory)
            .into_iter()
            .flatten()
            .flatten();
        let is_named = entries.any(|entry| {
            std::fs::read_to_string(entry.path()).is_ok_and(|text| text.starts_with(digest))
        });
        if is_named {
            return;
        }
        let Some(digits) = digits_of(digest) else {
            return;
        };
        let image = directory.join(format!("sha256-{digits}"));
        let deleted = File::open(&image).and_then(|lock| {
            lock.try_lock()?;
            std::fs::remove_dir_all(&image)
        });
        if let Err(error) = deleted {
            tracing::debug!(%error, "an old image was not removed from the cache");
        }
    }

    /// Locks an image name, waiting for any other task or process that holds it.
    pub(super) async fn lock(&self, name: &str, cancel: &CancellationToken) -> Result<Entry> {
        let file = format!("name-{:.32}", sha256(name));
        let path = self.cache.directory(IMAGES).join(file);
        let lock = cache::lock(&path.with_extension("lock"), cancel, || {}).await?;
        let work = path.with_extension("work");
        // Clean up after a process that was killed.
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
    /// Sets the source version. A digest recorded for a different version is then ignored.
    pub(super) fn with_version(mut self, version: &str) -> Self {
        self.version = format!(" {version}");
        self
    }

    /// Returns a directory for temporary files, which is initially empty.
    pub(super) fn work(&self) -> &Path {
        &self.work
    }

    /// Returns the digest that the name last resolved to, if that image is still in the store.
    pub(super) fn digest(&self) -> Option<String> {
        let text = std::fs::read_to_string(&self.path).ok()?;
        let digest = text.strip_suffix(&self.version)?;
        self.store.file(digest).map(|_| digest.to_owned())
    }

    /// Points the name at an image in the store.
    pub(super) fn set_digest(&self, digest: &str) -> Result<()> {
        let part = self.work.join("digest");
        std::fs::write(&part, [digest, &self.version].concat())
            .map_err(ArtifactError::file("write", &part))?;
        std::fs::rename(&part, &self.path).map_err(ArtifactError::file("rename", &part))
    }

    /// Moves a directory of manifests and layers into the store as the image `digest`.
    pub(super) fn add(&self, directory: &Path, digest: &str) -> Result<()> {
        let image = self.path.with_file_name(digest.replace(':', "-"));
        match std::fs::rename(directory, &image) {
            // The same image was already added under another name.
            Err(_) if image.is_dir() => Ok(()),
            renamed => renamed.map_err(ArtifactError::file("rename", directory)),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.work) {
            tracing::debug!(%error, "failed to remove an image's temporary files");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discard_keeps_images_that_a_run_holds() {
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
        // Unlock explicitly, because a process forked by another test may briefly share the file.
        held.unlock().unwrap();
        store.discard(&digest);
        assert!(!image.exists());
    }
}
