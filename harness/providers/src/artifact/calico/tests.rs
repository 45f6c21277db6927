use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_model::ImageName;
use quorate_model::sha256;

use super::*;
use crate::artifact::cache::{Cache, create_directory};
use crate::artifact::download::testing::{Site, is_wrong_checksum};
use crate::artifact::source::tests::{obtain_from, unavailable_reason};

const VERSION: &str = "3.32.1";
const MANIFEST_TEXT: &str = "kind: DaemonSet\nspec:\n  - image: quay.io/calico/cni:v3.32.1\n    image: \"quay.io/calico/node:v3.32.1\"\n  - image: quay.io/calico/cni:v3.32.1\n";

fn wanted(sha256: Option<&str>) -> CalicoRelease {
    CalicoRelease {
        version: VERSION.into(),
        sha256: sha256.map(str::to_owned),
    }
}

fn put(archive: &mut tar::Builder<impl std::io::Write>, path: &str, content: &[u8]) {
    let mut header = tar::Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(0o644);
    archive.append_data(&mut header, path, content).unwrap();
}

/// A minimal `docker save` archive.
fn image(tag: &str) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    put(&mut archive, "layer.tar", &[0; 3000]);
    put(
        &mut archive,
        "manifest.json",
        format!(r#"[{{"Config":"c.json","RepoTags":["{tag}"],"Layers":[]}}]"#).as_bytes(),
    );
    archive.into_inner().unwrap()
}

/// Returns the files of a fake release, as (path, contents) pairs.
fn files(images: &[&str]) -> Vec<(String, Vec<u8>)> {
    let manifest = (MANIFEST.to_owned(), MANIFEST_TEXT.as_bytes().to_vec());
    let images = images.iter().map(|name| {
        (
            format!("{IMAGES}/calico-{name}.tar"),
            image(&format!("calico/{name}:v{VERSION}")),
        )
    });
    [manifest].into_iter().chain(images).collect()
}

fn site(images: &[&str]) -> (Site, String) {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in files(images) {
        put(
            &mut archive,
            &format!("release-v{VERSION}/{name}"),
            &content,
        );
    }
    put(
        &mut archive,
        &format!("release-v{VERSION}/bin/calicoctl"),
        b"not needed",
    );
    let archive = archive.into_inner().unwrap().finish().unwrap();
    let name = archive_name(VERSION);
    let sum = sha256(&archive);
    let mut site = Site::default();
    site.files.insert(
        format!("/v{VERSION}/SHA256SUMS"),
        format!("{sum}  {name}\n").into_bytes(),
    );
    site.files.insert(format!("/v{VERSION}/{name}"), archive);
    (site, sum)
}

fn cache() -> (tempfile::TempDir, Cache) {
    let temp = tempfile::tempdir().unwrap();
    let cache = Cache::at(&temp.path().join("cache"));
    (temp, cache)
}

#[tokio::test]
async fn obtain_downloads_once_and_keeps_only_referenced_images() {
    let (_temp, cache) = cache();
    let (site, sum) = site(&["cni", "node", "typha"]);
    let (url, site) = site.serve();
    let sources = [SoftwareSource::Cache, SoftwareSource::Mirror(url)];
    let calico = obtain_from(&sources, &wanted(None), &cache).await.unwrap();
    assert_eq!(
        (
            calico.binaries.version.to_string().as_str(),
            &calico.binaries.sha256
        ),
        (VERSION, &[(archive_name(VERSION), sum.clone())].into())
    );
    let directory = calico.binaries.directory.clone().unwrap();
    let names: Vec<_> = calico
        .images
        .iter()
        .map(|image| (image.named.clone(), image.imported.clone()))
        .collect();
    let image = |name| {
        (
            format!("quay.io/calico/{name}:v{VERSION}"),
            format!("docker.io/calico/{name}:v{VERSION}"),
        )
    };
    assert_eq!(names, [image("cni"), image("node")]);
    assert_eq!(
        std::fs::read_to_string(&calico.manifest).unwrap(),
        MANIFEST_TEXT
    );
    let mut left: Vec<_> = std::fs::read_dir(directory.join(IMAGES))
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    left.sort();
    assert_eq!(left, ["calico-cni.tar", "calico-node.tar"]);
    assert!(!directory.join(archive_name(VERSION)).exists());
    for release in [wanted(None), wanted(Some(&sum))] {
        assert_eq!(
            obtain_from(&sources, &release, &cache).await.unwrap(),
            calico
        );
    }
    assert_eq!(site.requests_matching(".tgz").len(), 1);
}

#[tokio::test]
async fn obtain_checks_the_pinned_checksum_before_downloading() {
    let (_temp, cache) = cache();
    let (site, _) = site(&["cni", "node"]);
    let (url, site) = site.serve();
    let expected = "0".repeat(64);
    let error = obtain_from(
        &[SoftwareSource::Mirror(url)],
        &wanted(Some(&expected)),
        &cache,
    )
    .await
    .unwrap_err();
    assert!(
        is_wrong_checksum(&error) && error.to_string().contains(&expected),
        "{error}"
    );
    assert_eq!(site.requests_matching(".tgz"), Vec::<String>::new());
}

#[tokio::test]
async fn obtain_discards_a_corrupt_download() {
    let (_temp, cache) = cache();
    let (mut site, _) = site(&["cni", "node"]);
    site.files
        .get_mut(&format!("/v{VERSION}/{}", archive_name(VERSION)))
        .unwrap()
        .push(0);
    let error = obtain_from(
        &[SoftwareSource::Mirror(site.serve().0)],
        &wanted(None),
        &cache,
    )
    .await
    .unwrap_err();
    assert!(is_wrong_checksum(&error), "{error}");
    let reason = unavailable_reason(SoftwareSource::Cache, &wanted(None), &cache).await;
    assert!(reason.contains(VERSION), "{reason}");
}

#[tokio::test]
async fn obtain_replaces_corrupt_cache_directories() {
    let (_temp, cache) = cache();
    let (site, sum) = site(&["cni", "node"]);
    let (url, site) = site.serve();
    let name = format!("{}-v{VERSION}", cache::site_name(&url));
    let directory = cache.directory("calico");
    // Simulate a stale partial download, and a cached release without its images.
    create_directory(&directory.join(format!("{name}.part"))).unwrap();
    std::fs::write(
        directory
            .join(format!("{name}.part"))
            .join(archive_name(VERSION)),
        "another",
    )
    .unwrap();
    create_directory(&directory.join(&name).join("manifests")).unwrap();
    for (file, text) in [
        (MANIFEST, MANIFEST_TEXT),
        (CHECKSUM, &sum),
        ("origin", "test"),
    ] {
        std::fs::write(directory.join(&name).join(file), text).unwrap();
    }
    let calico = obtain_from(&[SoftwareSource::Mirror(url)], &wanted(Some(&sum)), &cache)
        .await
        .unwrap();
    assert_eq!(
        (calico.images.len(), calico.binaries.directory),
        (2, Some(directory.join(name)))
    );
    assert_eq!(site.requests_matching(".tgz").len(), 1);
}

#[tokio::test]
async fn obtain_fails_if_a_referenced_image_is_missing() {
    let (_temp, cache) = cache();
    let source = SoftwareSource::Mirror(site(&["cni"]).0.serve().0);
    // The error must not be `Unavailable`, which would make a suite skip the scenario.
    let Err(ArtifactError::Failed(reason)) = obtain_from(&[source], &wanted(None), &cache).await
    else {
        panic!("expected ArtifactError::Failed");
    };
    assert!(reason.contains("calico/node:v3.32.1"), "{reason}");
}

#[tokio::test]
async fn directory_source_uses_an_unpacked_release_in_place() {
    let (temp, cache) = cache();
    let path = temp.path().join("calico");
    let source = SoftwareSource::Directory(path.clone());
    let reason = unavailable_reason(source.clone(), &wanted(None), &cache).await;
    assert!(reason.contains("manifests/calico.yaml"), "{reason}");
    for (name, content) in files(&["cni", "node"]) {
        let file = path.join(name);
        create_directory(file.parent().unwrap()).unwrap();
        std::fs::write(file, content).unwrap();
    }
    let calico = obtain_from(std::slice::from_ref(&source), &wanted(None), &cache)
        .await
        .unwrap();
    assert_eq!(
        calico.binaries.sha256.keys().collect::<Vec<_>>(),
        ["calico-cni.tar", "calico-node.tar", "calico.yaml"]
    );
    let pinned = wanted(Some(&"0".repeat(64)));
    let reason = unavailable_reason(source.clone(), &pinned, &cache).await;
    insta::assert_snapshot!(reason, @"is unpacked, so the archive checksum cannot be verified");
    let other = CalicoRelease {
        version: "3.31.0".into(),
        sha256: None,
    };
    let reason = unavailable_reason(source, &other, &cache).await;
    assert!(reason.contains("calico/cni:v3.32.1"), "{reason}");
}

#[test]
fn image_names_default_to_docker_hub() {
    for (name, expected) in [
        ("busybox:1", "docker.io/library/busybox:1"),
        ("calico/node:v1", "docker.io/calico/node:v1"),
        ("quay.io/calico/node:v1", "quay.io/calico/node:v1"),
        ("localhost/node:v1", "localhost/node:v1"),
        ("host:5000/node:v1", "host:5000/node:v1"),
    ] {
        assert_eq!(ImageName::parse(name).unwrap().to_string(), expected);
    }
}
