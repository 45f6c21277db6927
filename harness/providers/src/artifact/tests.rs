use super::kubernetes::tests::fake_programs;
use super::programs::tests::fake_etcd;
use super::source::tests::context;
use super::*;

#[tokio::test]
async fn a_cluster_gets_the_written_versions_or_says_which_ones_it_lacks() {
    let temp = tempfile::tempdir().unwrap();
    let cache = Cache::at(temp.path());
    for version in ["1.33.4", "1.33.9", "1.34.3"] {
        fake_programs(
            &cache.folder("kubernetes").join(format!("test-v{version}")),
            version,
        );
    }
    for version in ["3.4.13", "3.5.21", "3.6.8"] {
        fake_etcd(
            &cache.folder("etcd").join(format!("test-v{version}")),
            version,
        );
    }
    // Each pair is Kubernetes and etcd.
    for (chosen, written, used, unmet) in [
        ("", ["", ""], ["1.34.3", "3.6.8"], ["", ""]),
        ("", ["1.33.4", "3.5.21"], ["1.33.4", "3.5.21"], ["", ""]),
        ("", ["1.33", ""], ["1.33.9", "3.6.8"], ["", ""]),
        (
            "",
            ["1.33.5", "3.5.22"],
            ["1.33.9", "3.6.8"],
            ["1.33.5", "3.5.22"],
        ),
        ("", ["1.32.1", ""], ["1.34.3", "3.6.8"], ["1.32.1", ""]),
        (
            "",
            ["1.21.2", "3.4.13"],
            ["1.34.3", "3.6.8"],
            ["1.21.2", "3.4.13"],
        ),
        ("1.33", ["1.33.4", ""], ["1.33.4", "3.6.8"], ["", ""]),
        ("1.34", ["1.33.4", ""], ["1.34.3", "3.6.8"], ["1.33.4", ""]),
    ] {
        let request = SoftwareRequest {
            version: chosen.parse().ok(),
            written: WrittenVersions {
                kubernetes: Some(written[0].to_owned()).filter(|it| !it.is_empty()),
                etcd: written[1].parse().ok(),
            },
            sources: Sources {
                kubernetes: vec![SoftwareSource::Cache],
                etcd: vec![SoftwareSource::Cache],
                coredns: vec![SoftwareSource::Debian],
                ..Sources::default()
            },
            ..SoftwareRequest::default()
        };
        let software = request.obtain(&context(&cache)).await.unwrap();
        let programs = [&software.kubernetes.programs, &software.etcd];
        assert_eq!(
            programs.map(|it| it.version.to_string()),
            used,
            "{written:?}"
        );
        let found =
            ["kubernetes", "etcd"].map(|it| request.unmet(it, &software).unwrap_or_default());
        assert_eq!(found, unmet, "{written:?}");
    }
}
