//! Installs a chart, a Kustomize directory and a network plugin, and reuses the cluster with them.

use quorate_model::event::{EventKind, Verdict};
use quorate_scenarios::registry::{MIRROR, Registry, busybox};
use quorate_scenarios::{Bench, Finished, fixture};

crate::case::cases! {
    Ci, DedicatedSmall, Images, Helm: a_cluster_with_the_users_workload_is_reused_after_a_failure_and_without_the_registry;
    Ci, DedicatedSmall: a_missing_image_is_found_before_a_machine_starts;
    Lifecycle, DedicatedSmall, Images, Helm: a_new_image_gets_a_new_cluster_and_a_crash_is_shown_with_its_last_words;
    Lifecycle, DedicatedSmall, Images, Helm: a_changed_workload_is_not_reused_and_a_scenario_never_takes_over_an_object;
}

/// A bench whose registry has the image of the chart.
fn with_registry(bench: Bench) -> (Bench, Registry) {
    let registry = Registry::start();
    registry.push_busybox("shop/store:1");
    (bench.env(MIRROR, registry.url()), registry)
}

/// Runs scenarios with one command. `meanwhile` acts when the first one has got its images.
fn run<const N: usize>(bench: &Bench, names: [&str; N], meanwhile: impl FnOnce()) -> [Finished; N] {
    let files = names.map(|name| fixture(&format!("workloads/{name}.yaml")));
    let others = files[1..].iter().map(|it| it.to_str().unwrap());
    let mut running = bench.start(&files[0], &Vec::from_iter(others));
    running.wait_for_start("start the machines");
    meanwhile();
    let first = running.finish();
    std::array::from_fn(|index| first.other_run(&bench.runs()[index]))
}

#[track_caller]
fn assert_reused(run: &Finished, expected: bool) {
    let builds = run.events.iter().any(
        |event| matches!(&event.what, EventKind::SpanStarted { title, .. } if title == "start the machines"),
    );
    assert_eq!(!builds, expected, "{}", run.details());
}

fn a_cluster_with_the_users_workload_is_reused_after_a_failure_and_without_the_registry(
    bench: Bench,
) {
    let (bench, registry) = with_registry(bench);
    let [first, second, third] = run(&bench, ["fails", "works", "bypassed"], || drop(registry));
    first
        .assert_verdict(Verdict::Failed)
        .assert_reason(&["step 2", "cannot reach"]);

    // It has the same workload of its own, so the first run must have removed that.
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

fn a_missing_image_is_found_before_a_machine_starts(bench: Bench) {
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

fn a_new_image_gets_a_new_cluster_and_a_crash_is_shown_with_its_last_words(bench: Bench) {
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

fn a_changed_workload_is_not_reused_and_a_scenario_never_takes_over_an_object(bench: Bench) {
    let (bench, _registry) = with_registry(bench);
    let [first, second] = run(&bench, ["scales", "takes-over"], || ());
    first.assert_verdict(Verdict::Passed);
    assert_reused(&second, false);
    second
        .assert(Verdict::Error)
        .assert_reason(&["would take over the Deployment `staging/shop`"])
        .assert_clean(&bench);
}
