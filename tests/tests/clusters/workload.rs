//! Tests installing a Helm chart, a Kustomize directory and a network plugin, and reusing the
//! cluster.

use quorate_model::event::{EventKind, Verdict};
use quorate_scenarios::registry::{MIRROR, Registry, busybox};
use quorate_scenarios::{Bench, Finished, fixture};

crate::case::cases! {
    Lifecycle, DedicatedSmall, Images, Helm: cluster_with_workload_is_reused_after_failure_and_without_registry;
    Ci, DedicatedSmall: missing_image_is_detected_before_machines_start;
    Lifecycle, DedicatedSmall, Images, Helm: changed_image_rebuilds_cluster_and_crash_logs_are_shown;
    Lifecycle, DedicatedSmall, Images, Helm: changed_workload_rebuilds_cluster_and_objects_are_never_adopted;
}

/// Starts a registry that serves the chart's image.
fn with_registry(bench: Bench) -> (Bench, Registry) {
    let registry = Registry::start();
    registry.push_busybox("shop/store:1");
    (bench.env(MIRROR, registry.url()), registry)
}

/// Runs scenarios as one batch, and calls `meanwhile` once the first has fetched its images.
fn run<const N: usize>(bench: &Bench, names: [&str; N], meanwhile: impl FnOnce()) -> [Finished; N] {
    let files = names.map(|name| fixture(&format!("workloads/{name}.yaml")));
    let others = files[1..].iter().map(|file| file.to_str().unwrap());
    let mut running = bench.start(&files[0], &Vec::from_iter(others));
    running.wait_for_start("start the machines");
    meanwhile();
    let first = running.finish();
    std::array::from_fn(|index| first.other_run(&bench.runs()[index]))
}

#[track_caller]
fn assert_reused(run: &Finished, expected: bool) {
    let builds = run.events.iter().any(
        |event| matches!(&event.kind, EventKind::SpanStarted { title, .. } if title == "start the machines"),
    );
    assert_eq!(!builds, expected, "{}", run.details());
}

fn cluster_with_workload_is_reused_after_failure_and_without_registry(bench: Bench) {
    let (bench, registry) = with_registry(bench);
    let [first, second, third] = run(&bench, ["fails", "works", "bypassed"], || drop(registry));
    first
        .assert_verdict(Verdict::Failed)
        .assert_reason(&["cannot reach"]);

    // The second scenario installs the same release, so the first run must have removed it.
    second.assert_verdict(Verdict::Passed);
    assert_reused(&second, true);

    third
        .assert_verdict(Verdict::Error)
        .assert_reason(&["the network plugin bypasses the fault"]);
    assert_reused(&third, true);
    for run in [&first, &second, &third] {
        run.assert_clean(&bench);
    }
}

fn missing_image_is_detected_before_machines_start(bench: Bench) {
    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("scenario.yaml");
    let pod = "{ apiVersion: v1, kind: Pod, metadata: { name: a }, spec: { containers: [{ name: a, image: no/such:1 }] } }";
    std::fs::write(directory.path().join("pod.yaml"), pod).unwrap();
    let text = "name: a\ntopology: single\nworkload: pod.yaml\nsteps: [{ hold: 1s }]\n";
    std::fs::write(&scenario, text).unwrap();
    let run = bench.run(&scenario, &[]);
    run.assert(Verdict::Error)
        .assert_reason(&["no/such:1"])
        .assert_clean(&bench);
    assert!(!run.output.contains("start the machines"), "{}", run.output);
}

fn changed_image_rebuilds_cluster_and_crash_logs_are_shown(bench: Bench) {
    let (bench, registry) = with_registry(bench);
    let name = "shop/store:1";
    let push = || _ = registry.push(&busybox(bench.directory(), name, "newer"), name);
    let [first, second] = run(&bench, ["works", "crashes"], push);
    first.assert_verdict(Verdict::Passed);
    second
        .assert(Verdict::Error)
        .assert_reason(&["last log lines of crashing-0", "the disk is on fire"])
        .assert_clean(&bench);
    assert_reused(&second, false);
}

fn changed_workload_rebuilds_cluster_and_objects_are_never_adopted(bench: Bench) {
    let (bench, _registry) = with_registry(bench);
    let [first, second] = run(&bench, ["scales", "takes-over"], || ());
    first.assert_verdict(Verdict::Passed);
    assert_reused(&second, false);
    second
        .assert(Verdict::Error)
        .assert_reason(&["would take over the Deployment `staging/shop`"])
        .assert_clean(&bench);
}
