//! Gets container images from a registry on this host and from archives.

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
    an_image_is_downloaded_once_and_then_needs_no_network, needs Images;
    the_next_run_follows_a_tag_that_has_moved, needs Images;
    an_image_that_cannot_be_had_gets_an_error_with_a_fix, needs Images;
    archives_bring_images_by_their_names_and_changes_are_noticed, needs Images;
    an_image_can_be_discarded_once_it_has_been_rebuilt, needs Images;
}

const WEB: &str = "registry.invalid/shop/web:1";

/// Gets an image as a new run would, and returns its digest.
async fn fetch(cache: &Path, mirror: &str, name: &str) -> Result<String, String> {
    let images = Images::at(cache.into(), Some(mirror.into()), &Recorder::unwritten());
    let names = [(ImageName::parse(name).unwrap(), None)];
    match images.fetch(&names, &CancellationToken::new()).await {
        Ok(digests) => Ok(digests.into_values().collect()),
        Err(error) => Err(error.to_string()),
    }
}

async fn bring(cache: &Path, archive: &Path) -> Digests {
    let images = Images::at(cache.into(), None, &Recorder::unwritten());
    let place = Source::new(Path::new("topology.yaml"), "").line(0);
    let archives = [place.with(LocalImage::Archive(archive.into()))];
    let cancel = CancellationToken::new();
    images.bring(&archives, &cancel).await.unwrap();
    images.digests()
}

#[tokio::main]
async fn an_image_is_downloaded_once_and_then_needs_no_network() {
    let temp = tempfile::tempdir().unwrap();
    let cache = temp.path();
    let registry = Registry::start();
    let url = registry.url();
    let pushed = Ok(registry.push_busybox("shop/web:1"));
    let at_once = tokio::join!(fetch(cache, &url, WEB), fetch(cache, &url, WEB));
    assert_eq!(at_once, (pushed.clone(), pushed.clone()));
    assert_eq!(registry.downloads(), 2, "one layer and one configuration");

    drop(registry);
    let pinned = format!("{WEB}@{}", pushed.as_ref().unwrap());
    assert_eq!(fetch(cache, &url, WEB).await, pushed);
    assert_eq!(fetch(cache, &url, &pinned).await, pushed);

    let _never_answers = TcpListener::bind(url.strip_prefix("http://").unwrap()).unwrap();
    let started = Instant::now();
    assert_eq!(fetch(cache, &url, WEB).await, pushed);
    assert!(started.elapsed() < Duration::from_secs(20));
}

#[tokio::main]
async fn the_next_run_follows_a_tag_that_has_moved() {
    let temp = tempfile::tempdir().unwrap();
    let registry = Registry::start();
    for page in ["old", "new"] {
        let pushed = registry.push(&busybox(temp.path(), WEB, page), "shop/web:1");
        assert_eq!(fetch(temp.path(), &registry.url(), WEB).await, Ok(pushed));
    }
}

#[tokio::main]
async fn an_image_that_cannot_be_had_gets_an_error_with_a_fix() {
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
async fn archives_bring_images_by_their_names_and_changes_are_noticed() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path();
    let old = bring(directory, &busybox(directory, "shop:dev", "old")).await;
    let new = bring(directory, &busybox(directory, "shop:dev", "new")).await;
    assert!(old.keys().eq(new.keys()) && old != new, "{old:?} {new:?}");
}

#[tokio::main]
async fn an_image_can_be_discarded_once_it_has_been_rebuilt() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path();
    let old = bring(directory, &busybox(directory, "shop:dev", "old")).await;
    let new = bring(directory, &busybox(directory, "shop:dev", "new")).await;
    let images = Images::at(directory.into(), None, &Recorder::unwritten());
    for (digests, stays) in [(old, false), (new, true)] {
        let digest: String = digests.into_values().collect();
        images.discard(&digest);
        assert_eq!(images.file(&digest).is_some(), stays);
    }
}
