//! `quorate clean --unused-for`: removes cached files and images that have not been used for a long
//! time.
//!
//! Every use writes a file in the cache's `used` folder, so its modification time is the time of
//! the last use. Other caches may use the same docker engine, so only images with such a file are
//! considered.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use crate::artifact::cache::{Cache, IMAGES, NODE, RELEASES, USED};
use crate::artifact::error::{ArtifactError, Result};
use crate::artifact::node;
use crate::machine::providers;
use crate::root;

/// The extension of a folder that is being removed, so that it is not mistaken for a complete one.
const REMOVED: &str = "removed";
/// The time limit for the removal of one item.
const DEADLINE: Duration = Duration::from_secs(600);

/// What happened to an unused image, file or folder: a sentence that says whether it was removed.
type Removal = Result<String, String>;

/// Removes everything that has not been used for this long. If one item cannot be removed, the
/// others still are.
pub async fn remove_unused(idle: Duration, cancel: &CancellationToken) -> Result<Vec<Removal>> {
    remove(&Cache::of_user()?.create()?, idle, cancel).await
}

async fn remove(
    cache: &Cache,
    least: Duration,
    cancel: &CancellationToken,
) -> Result<Vec<Removal>> {
    let mut removals = Vec::new();
    for (name, paths) in items(cache)? {
        let mark = cache.folder(USED).join(&name);
        let used = changed(&mark).or_else(|| paths.iter().filter_map(|path| changed(path)).max());
        let idle = used
            .and_then(|used| used.elapsed().ok())
            .unwrap_or_default();
        if idle < least {
            continue;
        }
        let (name, removed) = match paths.first() {
            Some(path) => (
                path.display().to_string(),
                remove_files(&name, &paths, cancel).await,
            ),
            None => {
                let reference =
                    std::fs::read_to_string(&mark).map_err(ArtifactError::file("read", &mark))?;
                let removed = remove_image(&reference, cancel).await;
                (reference, removed)
            }
        };
        if removed.is_ok() && mark.exists() {
            std::fs::remove_file(&mark).map_err(ArtifactError::file("remove", &mark))?;
        }
        let days = idle.as_secs() / (24 * 60 * 60);
        removals.push(match removed {
            Ok(()) => Ok(format!("removed {name}: unused for {days} days")),
            Err(error) => Err(format!("cannot remove {name}: {error}")),
        });
    }
    Ok(removals)
}

/// Everything that can be removed, by the names of the files in `used`: files and folders in the
/// cache, and images, which have none.
fn items(cache: &Cache) -> Result<BTreeMap<String, Vec<PathBuf>>> {
    let mut items: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for (name, mark) in entries(&cache.folder(USED))? {
        let reference =
            std::fs::read_to_string(&mark).map_err(ArtifactError::file("read", &mark))?;
        if reference.starts_with(node::REPOSITORY) {
            items.insert(name, Vec::new());
        }
    }
    for folder in RELEASES.iter().chain(&[NODE, IMAGES]) {
        // Another process may be waiting for a lock.
        for (file, path) in entries(&cache.folder(folder))?
            .into_iter()
            .filter(|(file, _)| !file.ends_with(".lock"))
        {
            items
                .entry(file.split(".tar").next().unwrap_or(&file).to_owned())
                .or_default()
                .push(path);
        }
    }
    Ok(items)
}

fn entries(folder: &Path) -> Result<Vec<(String, PathBuf)>> {
    let entries = std::fs::read_dir(folder)
        .map_err(ArtifactError::file("read", folder))?
        .flatten();
    let mut named: Vec<_> = entries
        .map(|entry| {
            (
                entry.file_name().to_string_lossy().into_owned(),
                entry.path(),
            )
        })
        .collect();
    named.sort();
    Ok(named)
}

fn changed(path: &Path) -> Option<SystemTime> {
    std::fs::symlink_metadata(path).ok()?.modified().ok()
}

/// Fails if a container still uses the image.
async fn remove_image(reference: &str, cancel: &CancellationToken) -> Result<()> {
    if node::image_id(reference, cancel).await?.is_none() {
        return Ok(());
    }
    let remove = Command::new("docker")
        .args(["image", "rm", reference])
        .deadline(DEADLINE);
    remove
        .run_async(cancel)
        .await
        .map_err(ArtifactError::command("remove an unused image"))?;
    Ok(())
}

/// Removes what Vagrant and the provider copied from a box. Does nothing for other files.
async fn remove_box(name: &str, cancel: &CancellationToken) -> Result<()> {
    let Some((_, provider)) = name
        .strip_prefix(node::BOX)
        .and_then(|rest| rest.split_once('-'))
        .filter(|(_, it)| !it.contains('.'))
    else {
        return Ok(());
    };
    let removed = providers::remove_box(name, provider, cancel).await;
    removed.map_err(|error| {
        ArtifactError::Failed(format!("cannot remove the Vagrant box {name}: {error}"))
    })
}

async fn remove_files(name: &str, paths: &[PathBuf], cancel: &CancellationToken) -> Result<()> {
    remove_box(name, cancel).await?;
    for path in paths {
        let mut aside = path.clone();
        if path
            .extension()
            .is_none_or(|extension| extension != REMOVED)
        {
            aside.as_mut_os_string().push(format!(".{REMOVED}"));
            std::fs::rename(path, &aside).map_err(ArtifactError::file("rename", path))?;
        }
        let removed = if aside.is_dir() {
            std::fs::remove_dir_all(&aside)
        } else {
            std::fs::remove_file(&aside)
        };
        match removed {
            Ok(()) => {}
            // The working directory of an interrupted build belongs to root.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                let remove = root::command("rm")
                    .args(["-r", "--one-file-system", "--"])
                    .arg(&aside);
                let removed = remove.deadline(DEADLINE).run_async(cancel).await;
                removed.map_err(ArtifactError::command(
                    "remove unused files that belong to root",
                ))?;
            }
            Err(error) => return Err(ArtifactError::file("remove", &aside)(error)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::cache::mark;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn old(path: &Path) {
        std::fs::write(path, "").unwrap();
        std::fs::File::open(path)
            .unwrap()
            .set_modified(SystemTime::now() - 40 * DAY)
            .unwrap();
    }

    async fn removed(cache: &Cache) -> Vec<String> {
        let removals = remove(cache, 30 * DAY, &CancellationToken::new())
            .await
            .unwrap();
        let name = |removal: Removal| {
            let path = removal
                .unwrap()
                .strip_suffix(": unused for 40 days")
                .unwrap()
                .to_owned();
            path.rsplit('/').next().unwrap().to_owned()
        };
        removals.into_iter().map(name).collect()
    }

    fn left(folder: &Path) -> Vec<String> {
        entries(folder)
            .unwrap()
            .into_iter()
            .map(|(name, _)| name)
            .collect()
    }

    #[tokio::test]
    async fn only_old_items_are_removed() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(temp.path());
        for name in [
            "bundle-a.tar.gz",
            "bundle-a.tar.gz.sha256",
            "bundle-b.tar.gz",
            "bundle-b.tar.gz.sha256",
            "t.lock",
        ] {
            old(&cache.folder(NODE).join(name));
        }
        std::fs::create_dir_all(cache.folder("kubernetes").join("mirror-x-v1.34.3/sub")).unwrap();
        old(&cache.folder("etcd").join("mirror-x-v3.6.8.part"));
        mark(
            &cache,
            &["bundle-b", "quorate/node:fresh"].map(str::to_owned),
        )
        .unwrap();
        assert_eq!(
            removed(&cache).await,
            ["bundle-a.tar.gz", "mirror-x-v3.6.8.part"]
        );
        assert_eq!(
            left(&cache.folder(NODE)),
            ["bundle-b.tar.gz", "bundle-b.tar.gz.sha256", "t.lock"]
        );
        assert_eq!(left(&cache.folder("kubernetes")), ["mirror-x-v1.34.3"]);
        assert_eq!(
            left(&cache.folder(USED)),
            ["bundle-b", "quorate-node-fresh"]
        );
    }

    #[tokio::test]
    async fn an_interrupted_removal_is_completed_the_next_time() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(temp.path());
        old(&cache.folder("etcd").join("mirror-x-v3.6.8.removed"));
        assert_eq!(removed(&cache).await, ["mirror-x-v3.6.8.removed"]);
        assert_eq!(left(&cache.folder("etcd")), Vec::<String>::new());
    }

    #[tokio::test]
    async fn an_item_that_cannot_be_removed_does_not_stop_the_others() {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(temp.path());
        // A file cannot be renamed to the name of an existing folder.
        old(&cache.folder("etcd").join("a-v1"));
        std::fs::create_dir_all(cache.folder("etcd").join("a-v1.removed/sub")).unwrap();
        old(&cache.folder("etcd").join("b-v1"));
        let removals = remove(&cache, 30 * DAY, &CancellationToken::new())
            .await
            .unwrap();
        let removed: Vec<bool> = removals.iter().map(Result::is_ok).collect();
        assert_eq!(removed, [false, true]);
        assert!(cache.folder("etcd").join("a-v1").exists());
    }
}
