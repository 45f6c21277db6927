//! Tests fetching container images from a local registry and from archives.

use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_model::ImageName;
use quorate_model::record::Recorder;
use quorate_model::source::Source;
use quorate_providers::artifact::images::{Digests, Images, LocalImage};
use quorate_scenarios::registry::{Registry, busybox};
use tokio_util::sync::CancellationToken;

crate::tests! {
    fetch_downloads_once_and_then_works_offline, needs Images;
    fetch_follows_moved_tag, needs Images;
    fetch_errors_suggest_a_fix, needs Images;
    import_detects_changed_archive, needs Images;
    discard_removes_only_superseded_images, needs Images;
}

const WEB: &str = "registry.invalid/shop/web:1";

/// Fetches an image the way a new run would, and returns its digest.
async fn fetch(cache: &Path, mirror: &str, name: &str) -> Result<String, String> {
    let images = Images::at(cache.into(), Some(mirror.into()), &Recorder::unwritten());
    let names = [(ImageName::parse(name).unwrap(), None)];
    match images.fetch(&names, &CancellationToken::new()).await {
        Ok(digests) => Ok(digests.into_values().collect()),
        Err(error) => Err(error.to_string()),
    }
}

async fn import(cache: &Path, archive: &Path) -> Digests {
    let images = Images::at(cache.into(), None, &Recorder::unwritten());
    let location = Source::new(Path::new("topology.yaml"), "").line(0);
    let archives = [location.with(LocalImage::Archive(archive.into()))];
    let cancel = CancellationToken::new();
    images.bring(&archives, &cancel).await.unwrap();
    images.digests()
}

#[tokio::main]
async fn fetch_downloads_once_and_then_works_offline() {
    let temp = tempfile::tempdir().unwrap();
    let cache = temp.path();
    let registry = Registry::start();
    let url = registry.url();
    let pushed = Ok(registry.push_busybox("shop/web:1"));
    let concurrent = tokio::join!(fetch(cache, &url, WEB), fetch(cache, &url, WEB));
    assert_eq!(concurrent, (pushed.clone(), pushed.clone()));
    assert_eq!(registry.downloads(), 2, "one layer and one configuration");

    drop(registry);
    let pinned = format!("{WEB}@{}", pushed.as_ref().unwrap());
    assert_eq!(fetch(cache, &url, WEB).await, pushed);
    assert_eq!(fetch(cache, &url, &pinned).await, pushed);

    let _unresponsive_registry = TcpListener::bind(url.strip_prefix("http://").unwrap()).unwrap();
    let started = Instant::now();
    assert_eq!(fetch(cache, &url, WEB).await, pushed);
    assert!(started.elapsed() < Duration::from_secs(20));
}

#[tokio::main]
async fn fetch_follows_moved_tag() {
    let temp = tempfile::tempdir().unwrap();
    let registry = Registry::start();
    for page in ["old", "new"] {
        let pushed = registry.push(&busybox(temp.path(), WEB, page), "shop/web:1");
        assert_eq!(fetch(temp.path(), &registry.url(), WEB).await, Ok(pushed));
    }
}

#[tokio::main]
async fn fetch_errors_suggest_a_fix() {
    let temp = tempfile::tempdir().unwrap();
    let empty = Registry::start();
    let private = Registry::start_private();
    for (mirror, expected) in [
        (empty.url(), "fix: check the image name and tag"),
        (private.url(), "run `skopeo login 127.0.0.1:"),
        ("http://127.0.0.1:1".into(), "can reach 127.0.0.1:1"),
        ("127.0.0.1:1".into(), "fix: include `http://`"),
    ] {
        let error = fetch(temp.path(), &mirror, WEB).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::main]
async fn import_detects_changed_archive() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path();
    let old = import(directory, &busybox(directory, "shop:dev", "old")).await;
    let new = import(directory, &busybox(directory, "shop:dev", "new")).await;
    assert!(old.keys().eq(new.keys()) && old != new, "{old:?} {new:?}");
}

#[tokio::main]
async fn discard_removes_only_superseded_images() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path();
    let old = import(directory, &busybox(directory, "shop:dev", "old")).await;
    let new = import(directory, &busybox(directory, "shop:dev", "new")).await;
    let images = Images::at(directory.into(), None, &Recorder::unwritten());
    for (digests, stays) in [(old, false), (new, true)] {
        let digest: String = digests.into_values().collect();
        images.discard(&digest);
        assert_eq!(images.file(&digest).is_some(), stays);
    }
}
