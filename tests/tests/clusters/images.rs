//! Tests that pods can pull images from a local registry, from Docker and from archives.

use std::path::PathBuf;

use duct::cmd;
use quorate_model::event::Verdict;
use quorate_scenarios::registry::{MIRROR, Registry, busybox};
use quorate_scenarios::{Bench, fixture};
use serde_json::json;

crate::case::cases! {
    Ci, Workers, Images: pods_pull_from_private_registry_docker_and_archive;
    Verdicts, OneMaster, Images: mistyped_image_is_an_error_and_pod_event_explains_it;
}

const WEB: &str = "registry.invalid/shop/web:1";

/// The `any-image` scenario and its images. Dropping it removes the image from Docker.
struct AnyImage {
    bench: Bench,
    scenario: PathBuf,
}

impl AnyImage {
    const BUILT: &str = "quorate-test/built:dev";

    fn new(bench: Bench, registry: &Registry) -> Self {
        let directory = bench.directory().to_owned();
        let web = busybox(&directory, WEB, "registry");
        let digest = registry.push_with(&web, "shop/web:1", &["--dest-creds=ada:secret"]);
        let built = busybox(&directory, Self::BUILT, "docker");
        cmd!("docker", "load", "--input", built).run().unwrap();
        busybox(&directory, "shop/archived:dev", "archive");
        for name in ["any-image.yaml", "pods.yaml"] {
            let text = std::fs::read_to_string(fixture("images").join(name)).unwrap();
            std::fs::write(directory.join(name), text.replace("DIGEST", &digest)).unwrap();
        }
        for name in ["workers.yaml", "one-master.yaml"] {
            std::fs::copy(fixture("shared").join(name), directory.join(name)).unwrap();
        }
        // The credentials file that `docker login` would write for `ada:secret`.
        let url = registry.url();
        let login = json!({ "auths": { url.as_str(): { "auth": "YWRhOnNlY3JldA==" } } });
        std::fs::write(directory.join("config.json"), login.to_string()).unwrap();
        Self {
            bench: bench.env(MIRROR, url).env("DOCKER_CONFIG", &directory),
            scenario: directory.join("any-image.yaml"),
        }
    }
}

impl Drop for AnyImage {
    fn drop(&mut self) {
        let _ = cmd!("docker", "image", "rm", Self::BUILT).run();
    }
}

fn pods_pull_from_private_registry_docker_and_archive(bench: Bench) {
    let registry = Registry::start_private();
    let AnyImage { bench, scenario } = &AnyImage::new(bench, &registry);
    let run = bench.run(scenario, &[]);
    run.assert(Verdict::Passed).assert_clean(bench);
}

fn mistyped_image_is_an_error_and_pod_event_explains_it(bench: Bench) {
    let registry = Registry::start();
    let bench = bench.env(MIRROR, registry.url());
    let run = bench.run(&fixture("images/mistyped.yaml"), &[]);
    run.assert(Verdict::Error)
        .assert_reason(&["cannot get the image registry.invalid/shop/wep:1"])
        .assert_clean(&bench);
}
