//! Clients that write to a real Redis, which is Debian's, and the disks below it.

use quorate_model::State;
use quorate_model::event::{Event, EventKind, Verdict};
use quorate_model::history::log::read as read_log;
use quorate_scenarios::registry::{MIRROR, Registry, image};
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, OneMaster, Images, Redis: volumes_can_be_slow_and_full;
    Ci, OneMaster, Images, Redis: a_power_cut_loses_only_unsynced_writes;
    Ci, Workers, Images, Redis: clients_find_two_primaries_and_duplicates;
    Ci, Workers, Images, Redis: faults_in_pods_hit_only_those_pods;
    Verdicts, Workers, Images, Redis: a_replaced_peer_breaks_a_partition;
    Ci, Workers, Images, Redis: each_kind_of_client_survives_its_node_and_one_lost_write_is_found;
    Verdicts, Workers, Images, Redis: a_partition_from_a_machine_covers_its_new_pods;
    Verdicts, Workers, Images, Redis: a_peer_that_comes_and_goes_breaks_a_partition;
    Verdicts, Workers: a_peer_in_its_init_container_breaks_a_partition;
    Verdicts, Workers: the_successor_of_a_pod_is_no_hole_in_its_partition;
    Verdicts, Workers, Images, Redis: a_bridge_without_a_filter_breaks_a_partition;
    Verdicts, Workers, Images, Redis: pods_behind_the_address_of_their_node_break_a_partition;
}

/// A bench whose machines can pull `test/redis:1` as long as the registry exists.
fn with_redis(bench: Bench) -> (Bench, Registry) {
    let registry = Registry::start();
    let bench = bench.env(MIRROR, registry.url());
    let client = format!("client={}", fixture("clients/client.sh").display());
    // Debian's tool for checking files is the server under another name.
    let programs = [
        "redis-server=redis-check-rdb",
        "redis-cli=redis-cli",
        &client,
    ];
    let archive = image(bench.folder(), "test/redis:1", "client in-pod", &programs);
    registry.push(&archive, "test/redis:1");
    (bench, registry)
}

fn volumes_can_be_slow_and_full(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("power/volumes.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 9", "has no volume"]);
}

fn a_power_cut_loses_only_unsynced_writes(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    let run = bench.run(&fixture("power/unsynced.yaml"), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(&["acknowledged writes to careless"])
        .assert_clean(&bench);
    let events = read_log(&run.folder().join("events.jsonl")).unwrap().events;
    let is_off =
        |it: &Event| matches!(it.what, EventKind::Machine { state, .. } if state == State::Stopped);
    assert!(
        events.iter().any(is_off),
        "checks cannot tell that the crashed machine is off"
    );
    let careful = &run.summary().applications[0];
    assert_eq!(careful.name, "careful");
    assert_eq!(careful.read_back.as_ref().unwrap().lost, 0);
}

fn clients_find_two_primaries_and_duplicates(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    let split = bench.run(&fixture("clients/split-brain.yaml"), &[]);
    split.assert(Verdict::Failed);
    let limits = split.summary().always;
    assert!(
        limits.iter().all(|it| it.violation.is_some()),
        "{limits:#?}"
    );
}

fn faults_in_pods_hit_only_those_pods(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("clients/in-pods.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 32", "the fault did not last"]);
}

fn a_replaced_peer_breaks_a_partition(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("clients/new-peer.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 6", "which was not cut off"]);
}

fn each_kind_of_client_survives_its_node_and_one_lost_write_is_found(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    let run = bench.run(&fixture("clients/one-lost.yaml"), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(&["1 lost of", "acknowledged writes to on-host"])
        .assert_clean(&bench);
    let applications = run.summary().applications;
    let lost = applications.iter().map(|it| {
        let read_back = it.read_back.as_ref().unwrap();
        (it.name.as_str(), read_back.lost)
    });
    assert_eq!(
        lost.collect::<Vec<_>>(),
        [("built-in", 0), ("in-pod", 0), ("on-host", 1)]
    );
    let page = std::fs::read_to_string(run.folder().join("report.html")).unwrap();
    assert!(
        page.contains("the client of built-in on worker1")
            && page.contains("lost by the client of on-host")
    );
}

fn a_partition_from_a_machine_covers_its_new_pods(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("clients/neighbors.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 8", "has no network of its own"]);
}

fn a_peer_that_comes_and_goes_breaks_a_partition(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("clients/passing-peer.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 6", "which was not cut off"]);
}

fn a_peer_in_its_init_container_breaks_a_partition(bench: Bench) {
    bench
        .run(&fixture("clients/starting-peer.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 10", "which was not cut off"]);
}

fn the_successor_of_a_pod_is_no_hole_in_its_partition(bench: Bench) {
    bench
        .run(&fixture("clients/successor.yaml"), &[])
        .assert(Verdict::Passed);
}

fn a_bridge_without_a_filter_breaks_a_partition(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("clients/unfiltered-bridge.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 5", "still reaches"]);
}

fn pods_behind_the_address_of_their_node_break_a_partition(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    let run = bench.run(&fixture("clients/hidden-pods.yaml"), &[]);
    run.assert(Verdict::Broken)
        .assert_reason(&["step 2", "behind the address of its node"])
        .assert_clean(&bench);
}
