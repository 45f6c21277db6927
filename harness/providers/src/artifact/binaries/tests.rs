use std::assert_matches;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quorate_model::sha256;
use quorate_remote::process::Command;

use super::*;
use crate::artifact::cache::{Cache, create_directory};
use crate::artifact::download::testing::{Site, archive, is_wrong_checksum};
use crate::artifact::kubernetes::tests::kubernetes;
use crate::artifact::source::tests::{context, obtain_from, unavailable_reason};

fn needed_by(kubernetes_version: &str, tag: &str) -> RequiredVersion {
    RequiredVersion::etcd(&kubernetes(
        kubernetes_version,
        &[&format!("r.k8s.io/etcd:{tag}")],
    ))
}

fn program(name: &str, version: &str) -> String {
    format!("#!/bin/sh\necho {name} Version: {version}\n")
}

pub(in crate::artifact) fn fake_etcd(path: &Path, version: &str) {
    create_directory(path).unwrap();
    std::fs::write(path.join("origin"), "test").unwrap();
    for name in ETCD.binaries {
        install(&path.join(name), program(name, version));
    }
}

pub(in crate::artifact) fn fake_containerd(path: &Path, version: &str) {
    create_directory(path).unwrap();
    std::fs::write(path.join("origin"), "test").unwrap();
    let program = format!("#!/bin/sh\necho containerd example.com/containerd/v2 v{version} 1a2b\n");
    for name in CONTAINERD.binaries {
        install(&path.join(name), program.clone());
    }
}

/// Writes an executable through `install`. Writing it from this process could make executing it
/// fail with ETXTBSY.
fn install(path: &Path, program: String) {
    let install = Command::new("install")
        .args(["-m", "755", "/dev/stdin"])
        .arg(path);
    install
        .stdin(program)
        .run(&CancellationToken::new())
        .unwrap();
}

fn site(version: &str, binaries: &[&str]) -> Site {
    let directory = format!("etcd-v{version}-linux-{}", architecture());
    let files = binaries
        .iter()
        .map(|name| (format!("{directory}/{name}"), program(name, version)));
    let content = archive(files);
    let name = format!("{directory}.tar.gz");
    let mut sums = Vec::new();
    writeln!(
        sums,
        "{}  etcd-v{version}-darwin.zip\n{}  {name}",
        "0".repeat(64),
        sha256(&content)
    )
    .unwrap();
    let mut site = Site::default();
    site.files.insert(format!("/v{version}/SHA256SUMS"), sums);
    site.files.insert(format!("/v{version}/{name}"), content);
    site
}

fn cache() -> (tempfile::TempDir, Cache) {
    let temp = tempfile::tempdir().unwrap();
    let cache = Cache::at(&temp.path().join("cache"));
    (temp, cache)
}

#[test]
fn required_etcd_depends_on_the_kubernetes_version() {
    for (kubernetes, tag, preferred, oldest) in [
        ("1.31.3", "3.5.12-0", "3.5.12", "3.5.11"),
        ("1.35.1", "3.6.6-0", "3.6.6", "3.5.11"),
        ("1.36.2", "3.6.8-0", "3.6.8", "3.6.0"),
        ("1.38.0", "3.7.3-0", "3.7.5", "3.6.0"),
        ("1.39.0", "3.8.1-0", "3.8.1", "3.6.0"),
    ] {
        let needed = needed_by(kubernetes, tag);
        assert_eq!(
            (needed.preferred, needed.oldest),
            (preferred.parse().unwrap(), oldest.parse().unwrap())
        );
    }
}

#[tokio::test]
async fn obtain_uses_debian_etcd_only_if_recent_enough() {
    let (_temp, cache) = cache();
    let sources = [SoftwareSource::Debian, SoftwareSource::Cache];
    let old = obtain_from(&sources, &needed_by("1.31.3", "3.5.12-0"), &cache)
        .await
        .unwrap();
    assert_eq!((old.version, old.directory), (Version::new(3, 5, 16), None));
    insta::assert_snapshot!(
        obtain_from(&sources, &needed_by("1.36.2", "3.6.8-0"), &cache)
            .await
            .unwrap_err()
    );
}

#[tokio::test]
async fn debian_containerd_serves_only_releases_before_1_38() {
    let (_temp, cache) = cache();
    let context = context(&cache);
    let version = async |release: &str, sources: &[SoftwareSource]| {
        let found = containerd(&kubernetes(release, &[]), sources, &context).await;
        found.map(|found| found.version)
    };
    let cached = |version: &str| {
        let name = format!("mirror-a-v{version}");
        fake_containerd(&cache.directory("containerd").join(name), version);
    };
    cached(&CONTAINERD_RELEASE.to_string());
    assert_eq!(version("1.37.2", &[]).await.unwrap().major, 1);
    for release in ["1.38.0", "1.39.0"] {
        assert_eq!(version(release, &[]).await.unwrap(), CONTAINERD_RELEASE);
        let error = version(release, &[SoftwareSource::Debian])
            .await
            .unwrap_err();
        assert!(error.to_string().contains("has 1.7.24"), "{error}");
    }
    // An earlier release of Quorate chose another version.
    let earlier = Version::new(2, 3, 8);
    cached("2.3.8");
    let choice = Choice::named("containerd-for-1.38.1", &cache);
    choice.record(Some(&earlier)).unwrap();
    assert_eq!(version("1.38.1", &[]).await.unwrap(), earlier);
}

#[tokio::test]
async fn directory_source_requires_complete_and_recent_binaries() {
    let (temp, cache) = cache();
    let needed = needed_by("1.36.2", "3.6.8-0");
    let path = temp.path().join("etcd");
    let source = SoftwareSource::Directory(path.clone());
    let reason = unavailable_reason(source.clone(), &needed, &cache).await;
    insta::assert_snapshot!(reason, @"is not a directory");
    fake_etcd(&path, "3.5.30");
    let reason = unavailable_reason(source.clone(), &needed, &cache).await;
    assert!(reason.contains("3.5.30"), "{reason}");
    fake_etcd(&path, "3.6.1");
    let etcd = obtain_from(std::slice::from_ref(&source), &needed, &cache)
        .await
        .unwrap();
    assert_eq!(
        (etcd.version, etcd.sha256.len()),
        (Version::new(3, 6, 1), 2)
    );
    std::fs::remove_file(path.join("etcdctl")).unwrap();
    let reason = unavailable_reason(source, &needed, &cache).await;
    assert!(reason.contains("etcdctl"), "{reason}");
}

#[tokio::test]
async fn obtain_downloads_a_release_once() {
    let (url, site) = site("3.6.8", &["etcd", "etcdctl", "etcdutl"]).serve();
    let (_temp, cache) = cache();
    let needed = needed_by("1.36.2", "3.6.8-0");
    let mirror = [SoftwareSource::Debian, SoftwareSource::Mirror(url.clone())];
    let etcd = obtain_from(&mirror, &needed, &cache).await.unwrap();
    assert_eq!(
        (&etcd.version, &etcd.source),
        (&Version::new(3, 6, 8), &url)
    );
    let directory = etcd.directory.clone().unwrap();
    assert_eq!(
        std::fs::metadata(directory.join("etcdutl"))
            .unwrap()
            .permissions()
            .mode()
            & 0o777,
        0o755
    );
    let files = std::fs::read_dir(&directory).unwrap().flatten();
    let others = files.filter(|file| file.path().extension().is_some());
    assert_eq!(
        Vec::from_iter(others.map(|file| file.file_name())),
        ["programs.json"]
    );
    for sources in [&mirror[..], &[SoftwareSource::Cache]] {
        assert_eq!(obtain_from(sources, &needed, &cache).await.unwrap(), etcd);
    }
    assert_eq!(site.requests_matching("/v3.6.8/").len(), 2);
}

#[tokio::test]
async fn obtain_rejects_corrupt_or_incomplete_releases() {
    let needed = needed_by("1.36.2", "3.6.8-0");
    let mut tampered = site("3.6.8", ETCD.binaries);
    tampered
        .files
        .values_mut()
        .filter(|content| content.starts_with(&[0x1f, 0x8b]))
        .for_each(|content| content.push(0));
    let (_temp, cache) = cache();
    let error = obtain_from(
        &[SoftwareSource::Mirror(tampered.serve().0)],
        &needed,
        &cache,
    )
    .await
    .unwrap_err();
    assert!(is_wrong_checksum(&error), "{error}");

    let incomplete = SoftwareSource::Mirror(site("3.6.8", &["etcd"]).serve().0);
    let reason = unavailable_reason(incomplete, &needed, &cache).await;
    assert!(reason.contains("etcdctl"), "{reason}");

    let older = SoftwareSource::Mirror(site("3.6.7", ETCD.binaries).serve().0);
    assert!(
        unavailable_reason(older, &needed, &cache)
            .await
            .ends_with("/v3.6.8/SHA256SUMS: 404 Not Found")
    );
}

fn fake_coredns(path: &Path, version: &str) {
    create_directory(path).unwrap();
    std::fs::write(path.join("origin"), "test").unwrap();
    install(&path.join("coredns"), coredns_binary(version));
}

fn coredns_binary(version: &str) -> String {
    format!("#!/bin/sh\necho CoreDNS-{version}\necho linux/amd64, go1.24.1, 707c7c1\n")
}

#[tokio::test]
async fn cache_prefers_kubeadm_coredns_over_conda_forge() {
    let (_temp, cache) = cache();
    let needed =
        RequiredVersion::coredns(&kubernetes("1.34.3", &["r.k8s.io/coredns/coredns:v1.12.1"]));
    let version = async |source: SoftwareSource| {
        obtain_from(&[source], &needed, &cache)
            .await
            .unwrap()
            .version
            .to_string()
    };
    fake_coredns(
        &cache.directory("coredns").join("mirror-x-v1.11.3"),
        "1.11.3",
    );
    let reason = unavailable_reason(SoftwareSource::Cache, &needed, &cache).await;
    assert!(reason.contains("1.12.1"), "{reason}");
    fake_coredns(
        &cache.directory("coredns").join("conda-forge-v1.8.4"),
        "1.8.4",
    );
    for source in [SoftwareSource::Cache, SoftwareSource::CondaForge] {
        assert_eq!(version(source).await, "1.8.4");
    }

    let name = format!("coredns_1.12.1_linux_{}.tgz", architecture());
    let content = archive([("coredns".to_owned(), coredns_binary("1.12.1"))]);
    let mut site = Site::default();
    let sum = format!("{}  {name}\n", sha256(&content));
    site.files
        .insert(format!("/v1.12.1/{name}.sha256"), sum.into_bytes());
    site.files.insert(format!("/v1.12.1/{name}"), content);
    let (url, site) = site.serve();
    for source in [
        SoftwareSource::Mirror(url.clone()),
        SoftwareSource::Mirror(url),
        SoftwareSource::Cache,
    ] {
        assert_eq!(version(source).await, "1.12.1");
    }
    assert_eq!(site.requests_matching("/v1.12.1/").len(), 2);
}

#[tokio::test]
async fn coredns_is_optional_unless_required() {
    let (_temp, cache) = cache();
    let kubernetes = kubernetes(
        "1.34.3",
        &["r.k8s.io/coredns/coredns:v1.12.1", "r.k8s.io/etcd:3.6.5-0"],
    );
    let context = context(&cache);
    // Record an earlier choice, so that the test does not use the network.
    Choice::named("coredns-for-1.34.3", &cache)
        .record(None)
        .unwrap();
    assert_eq!(
        coredns(&kubernetes, &[], false, &context).await.unwrap(),
        None
    );
    let sources = [SoftwareSource::Cache, SoftwareSource::Debian];
    assert_eq!(
        coredns(&kubernetes, &sources, false, &context)
            .await
            .unwrap(),
        None
    );
    assert!(
        coredns(&kubernetes, &[SoftwareSource::Cache], false, &context)
            .await
            .is_err()
    );
    let error = coredns(&kubernetes, &sources, true, &context)
        .await
        .unwrap_err();
    assert_matches!(error, ArtifactError::Unavailable(_));
}

/// A mirror laid out like cri-tools, whose checksum files contain only the hash.
fn crictl_site(change: impl FnOnce(&mut Vec<u8>)) -> SoftwareSource {
    let program = "#!/bin/sh\necho crictl version v1.36.0\n".to_owned();
    let mut content = archive([("crictl".to_owned(), program)]);
    let sum = format!("{}\n", sha256(&content));
    change(&mut content);
    let path = format!("/v1.36.0/crictl-v1.36.0-linux-{}.tar.gz", architecture());
    let mut site = Site::default();
    site.files.insert(format!("{path}.sha256"), sum.into());
    site.files.insert(path, content);
    SoftwareSource::Mirror(site.serve().0)
}

#[tokio::test]
async fn crictl_uses_the_shim_until_downloaded() {
    let (_temp, cache) = cache();
    let context = context(&cache);
    let kubernetes = kubernetes("1.36.2", &[]);
    assert_eq!(crictl(&kubernetes, &[], &context).await.unwrap(), None);
    let real = crictl(&kubernetes, &[crictl_site(|_| {})], &context).await;
    let real = real.unwrap().unwrap();
    assert_eq!(real.version, Version::new(1, 36, 0));
    assert_eq!(
        crictl(&kubernetes, &[], &context).await.unwrap(),
        Some(real)
    );
    let shim = crictl(&kubernetes, &[SoftwareSource::Debian], &context).await;
    assert_eq!(shim.unwrap(), None);
}

#[tokio::test]
async fn crictl_rejects_a_wrong_checksum() {
    let (_temp, cache) = cache();
    let sources = [
        crictl_site(|archive| archive.push(0)),
        SoftwareSource::Debian,
    ];
    let found = crictl(&kubernetes("1.36.2", &[]), &sources, &context(&cache)).await;
    let error = found.unwrap_err();
    assert!(is_wrong_checksum(&error), "{error}");
}

#[tokio::test]
async fn a_chosen_version_outlasts_both_a_failed_and_a_successful_download() {
    let required = needed_by("1.33.4", "3.5.21-0");
    let online = [
        SoftwareSource::Mirror(site("3.5.21", ETCD.binaries).serve().0),
        SoftwareSource::Debian,
    ];
    let offline = [
        SoftwareSource::Mirror(Site::default().serve().0),
        SoftwareSource::Debian,
    ];
    let version = async |sources: &[SoftwareSource], cache: &Cache| {
        let found = required.choose(&[], sources, &context(cache)).await;
        found.map(|found| found.unwrap().version.to_string())
    };

    let (_temp, first_offline) = cache();
    assert_eq!(version(&offline, &first_offline).await.unwrap(), "3.5.16");
    assert_eq!(version(&online, &first_offline).await.unwrap(), "3.5.16");

    let (_temp, first_online) = cache();
    assert_eq!(version(&online, &first_online).await.unwrap(), "3.5.21");
    assert_eq!(version(&offline, &first_online).await.unwrap(), "3.5.21");
    std::fs::remove_dir_all(first_online.directory("etcd")).unwrap();
    let error = version(&offline, &first_online).await.unwrap_err();
    assert!(
        error.to_string().contains("etcd-for-1.33.4.json"),
        "{error}"
    );
}

#[tokio::test]
async fn fallback_for_an_overloaded_server_is_not_recorded() {
    let required = needed_by("1.33.4", "3.5.21-0");
    let mut site = site("3.5.21", ETCD.binaries);
    site.failures = 3;
    let sources = [
        SoftwareSource::Mirror(site.serve().0),
        SoftwareSource::Debian,
    ];
    let (_temp, cache) = cache();
    for expected in ["3.5.16", "3.5.21"] {
        let found = required.choose(&[], &sources, &context(&cache)).await;
        assert_eq!(found.unwrap().unwrap().version.to_string(), expected);
    }
}
