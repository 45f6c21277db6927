use std::net::TcpListener;

use super::*;
use crate::artifact::SoftwareRequest;
use crate::artifact::binaries::tests::{fake_containerd, fake_etcd};
use crate::artifact::cache::site_name;
use crate::artifact::download::testing::Site;
use crate::artifact::kubernetes::tests::fake_binaries;
use crate::artifact::source::tests::context;

/// Returns the URL of a server that has the newest release, or of a closed port unless `is_up`.
fn site(is_up: bool) -> String {
    if !is_up {
        return format!(
            "http://{}",
            TcpListener::bind("127.0.0.1:0")
                .unwrap()
                .local_addr()
                .unwrap()
        );
    }
    flaky_site(0)
}

/// Returns the URL of a server that has the newest release, but fails the first `failures`
/// requests.
fn flaky_site(failures: usize) -> String {
    let mut site = Site::default();
    site.failures = failures;
    let kubeadm = release::binary_url("", &DEFAULT_KUBERNETES, "kubeadm");
    for path in [
        format!("{kubeadm}.sha256"),
        "/v3.7.5/SHA256SUMS".to_owned(),
        CONTAINERD.checksums_url("", &CONTAINERD_RELEASE),
    ] {
        site.files.insert(path, b"sum".to_vec());
    }
    site.serve().0
}

/// Returns the default as `SOURCE VERSION`, given which sites are up and which releases are cached.
async fn decide(kubernetes: bool, etcd: bool, has_conda: bool, cached: &[&str]) -> String {
    let temp = tempfile::tempdir().unwrap();
    let cache = Cache::at(temp.path());
    let kubernetes = site(kubernetes);
    let etcd = site(etcd);
    for name in cached {
        match name.split_once(' ').unwrap() {
            ("etcd", version) => fake_etcd(
                &cache.directory("etcd").join(format!("mirror-a-v{version}")),
                version,
            ),
            ("containerd", version) => fake_containerd(
                &cache
                    .directory("containerd")
                    .join(format!("mirror-a-v{version}")),
                version,
            ),
            (origin, version) => {
                let origin = if origin == "upstream" {
                    site_name(&kubernetes)
                } else {
                    origin.to_owned()
                };
                fake_binaries(
                    &cache
                        .directory("kubernetes")
                        .join(format!("{origin}-v{version}")),
                    version,
                );
            }
        }
    }
    let sources = DefaultSources {
        kubernetes: &kubernetes,
        etcd: &etcd,
        containerd: &etcd,
        has_conda,
    };
    match sources.decide(&context(&cache)).await {
        Ok(decided) => format!("{} {}", decided.source, decided.version),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn decide_explains_how_to_get_kubernetes_if_no_source_has_it() {
    let error = decide(false, false, false, &[]).await;
    for part in [
        "no supported Kubernetes release",
        "install micromamba",
        "kubernetes=mirror:URL",
    ] {
        assert!(error.contains(part), "{error}");
    }
}

#[tokio::test]
async fn decide_picks_the_default_version_or_its_replacement() {
    for (kubernetes, etcd, has_conda, cached, expected) in [
        (true, true, true, &[][..], "upstream 1.38.0"),
        (false, true, true, &[], "conda-forge 1.34"),
        (true, false, true, &[], "conda-forge 1.34"),
        // An earlier download remains the default, with or without network access.
        (
            false,
            false,
            false,
            &["upstream 1.38.0", "etcd 3.7.5", "containerd 2.4.4"],
            "upstream 1.38.0",
        ),
        (
            true,
            true,
            true,
            &["upstream 1.38.0", "etcd 3.7.5", "containerd 2.4.4"],
            "upstream 1.38.0",
        ),
        (
            true,
            true,
            true,
            &["conda-forge 1.34.3"],
            "conda-forge 1.34.3",
        ),
        (false, false, true, &["upstream 1.38.0"], "conda-forge 1.34"),
        (
            false,
            false,
            true,
            &["upstream 1.38.0", "etcd 3.7.5"],
            "conda-forge 1.34",
        ),
        // Other releases and other mirrors never become the default.
        (
            false,
            false,
            true,
            &[
                "mirror-b 1.38.0",
                "upstream 1.38.1",
                "upstream 1.35.1",
                "conda-forge 1.31.4",
                "etcd 3.7.5",
                "containerd 2.4.4",
            ],
            "conda-forge 1.34",
        ),
    ] {
        assert_eq!(
            decide(kubernetes, etcd, has_conda, cached).await,
            expected,
            "{cached:?}"
        );
    }
}

#[tokio::test]
async fn decide_does_not_fall_back_on_temporary_errors() {
    for (failures, expected) in [(1, Some(SoftwareSource::Upstream)), (99, None)] {
        let temp = tempfile::tempdir().unwrap();
        let site = flaky_site(failures);
        let sources = DefaultSources {
            kubernetes: &site,
            etcd: &site,
            containerd: &site,
            has_conda: true,
        };
        let decided = sources.decide(&context(&Cache::at(temp.path()))).await;
        assert_eq!(decided.ok().map(|default| default.source), expected);
    }
}

#[tokio::test]
async fn decide_keeps_the_choice_of_an_earlier_release() {
    let site = site(true);
    let sources = DefaultSources {
        kubernetes: &site,
        etcd: &site,
        containerd: &site,
        has_conda: true,
    };
    for (name, version, expected) in [
        (
            "kubernetes-default-1.37.2",
            "1.37.2",
            SoftwareSource::Upstream,
        ),
        (
            "kubernetes-default-1.37.2",
            "1.34.3",
            SoftwareSource::CondaForge,
        ),
        ("kubernetes-default", "1.36.8", SoftwareSource::Upstream),
    ] {
        let temp = tempfile::tempdir().unwrap();
        let cache = Cache::at(temp.path());
        let record = format!(r#"{{"format":1,"version":"{version}"}}"#);
        std::fs::create_dir_all(cache.directory("choices")).unwrap();
        std::fs::write(Choice::named(name, &cache).file, record).unwrap();
        let decided = sources.decide(&context(&cache)).await.unwrap();
        assert_eq!(decided.version.to_string(), version);
        assert_eq!(decided.source, expected);
    }
}

#[tokio::test]
async fn decide_falls_back_if_only_containerd_is_unavailable() {
    let temp = tempfile::tempdir().unwrap();
    let (up, down) = (site(true), site(false));
    let sources = DefaultSources {
        kubernetes: &up,
        etcd: &up,
        containerd: &down,
        has_conda: true,
    };
    let decided = sources.decide(&context(&Cache::at(temp.path()))).await;
    assert_eq!(decided.unwrap().source, SoftwareSource::CondaForge);
}

#[tokio::test]
async fn mirror_keeps_the_version_that_was_chosen_first() {
    let chosen = async |cache: &Cache, newest: &str, version: Option<&str>| {
        let mut site = Site::default();
        site.files
            .insert("/release/stable-1.38.txt".into(), newest.into());
        let (url, _) = site.serve();
        for version in ["1.37.2", "1.38.2", "1.38.3"] {
            let name = format!("{}-v{version}", site_name(&url));
            fake_binaries(&cache.directory("kubernetes").join(name), version);
        }
        let mut request = SoftwareRequest {
            version: version.map(|version| version.parse().unwrap()),
            ..SoftwareRequest::default()
        };
        request.sources.kubernetes = vec![SoftwareSource::Mirror(url)];
        let found = request.kubernetes(&context(cache)).await.unwrap();
        found.binaries.version.to_string()
    };
    let temp = tempfile::tempdir().unwrap();
    let cache = Cache::at(temp.path());
    for version in [None, Some("1.38")] {
        assert_eq!(chosen(&cache, "v1.38.2", version).await, "1.38.2");
        assert_eq!(chosen(&cache, "v1.38.3", version).await, "1.38.2");
    }
    let earlier = Version::new(1, 37, 2);
    let default = DefaultKubernetes::choice(&cache);
    default.record(Some(&earlier)).unwrap();
    assert_eq!(chosen(&cache, "v1.38.3", None).await, "1.37.2");
}
