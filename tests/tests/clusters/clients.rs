//! Clients that write to a real Redis, which is Debian's, and the disks below it.

use quorate_model::State;
use quorate_model::event::{Event, EventKind, Verdict};
use quorate_model::history::log::read as read_log;
use quorate_scenarios::registry::{MIRROR, Registry, image};
use quorate_scenarios::{Bench, fixture};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

/// A bench whose machines can pull `test/redis:1` as long as the registry exists.
fn with_redis() -> (Bench, Registry) {
    let registry = Registry::start();
    let bench = Bench::new(QUORATE).env(MIRROR, registry.url());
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

#[test]
fn volumes_can_be_slow_and_full_and_a_power_cut_loses_only_their_unsynced_writes() {
    let (bench, _registry) = with_redis();
    bench.up("single".as_ref());
    bench
        .run(&fixture("power/volumes.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 9", "has no volume"]);
    let run = bench.run(&fixture("power/unsynced.yaml"), &[]);
    bench.down();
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

#[test]
fn clients_meet_faults_in_pods_and_find_two_primaries_duplicates_and_one_lost_write() {
    let (bench, _registry) = with_redis();
    bench.up(&fixture("clients/topology.yaml"));
    let split = bench.run(&fixture("clients/split-brain.yaml"), &[]);
    split.assert(Verdict::Failed);
    let limits = split.summary().always;
    assert!(
        limits.iter().all(|it| it.violation.is_some()),
        "{limits:#?}"
    );
    bench
        .run(&fixture("clients/in-pods.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 32", "the fault did not last"]);
    bench
        .run(&fixture("clients/new-peer.yaml"), &[])
        .assert(Verdict::Broken)
        .assert_reason(&["step 6", "which was not cut off"]);

    let run = bench.run(&fixture("clients/one-lost.yaml"), &[]);
    bench.down();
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

mod full {
    use super::*;

    #[test]
    fn at_most_counts_a_dead_pod_as_stuck_but_not_as_running() {
        let bench = Bench::new(QUORATE);
        bench
            .run(
                &fixture("clients/stuck-pod.yaml"),
                &["--provider", "docker"],
            )
            .assert(Verdict::Failed)
            .assert_reason(&["step 7", "there are 1: pods/pinging-"])
            .assert_clean(&bench);
    }

    #[test]
    fn a_partition_of_pods_has_no_hole_or_breaks_the_run() {
        let (bench, _registry) = with_redis();
        bench.up(&fixture("clients/topology.yaml"));
        bench
            .run(&fixture("clients/neighbors.yaml"), &[])
            .assert(Verdict::Broken)
            .assert_reason(&["step 8", "has no network of its own"]);
        bench
            .run(&fixture("clients/passing-peer.yaml"), &[])
            .assert(Verdict::Broken)
            .assert_reason(&["step 6", "which was not cut off"]);
        bench
            .run(&fixture("clients/starting-peer.yaml"), &[])
            .assert(Verdict::Broken)
            .assert_reason(&["step 10", "which was not cut off"]);
        bench
            .run(&fixture("clients/successor.yaml"), &[])
            .assert(Verdict::Passed);
        bench
            .run(&fixture("clients/unfiltered-bridge.yaml"), &[])
            .assert(Verdict::Broken)
            .assert_reason(&["step 4", "still reaches"]);
        let run = bench.run(&fixture("clients/hidden-pods.yaml"), &[]);
        bench.down();
        run.assert(Verdict::Broken)
            .assert_reason(&["step 2", "behind the address of its node"])
            .assert_clean(&bench);
    }
}
