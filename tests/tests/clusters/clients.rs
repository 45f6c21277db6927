//! Clients that write to a real Redis, which is Debian's, and the disks below it.

use quorate_model::State;
use quorate_model::event::{Event, EventKind, Verdict};
use quorate_model::history::log::read as read_log;
use quorate_scenarios::registry::{MIRROR, Registry, image};
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, OneMaster, Images, Redis: volumes_can_be_full;
    Ci, OneMaster, Images, Redis: a_power_cut_loses_only_unsynced_writes;
    Ci, Workers, Images, Redis: clients_find_two_primaries_and_duplicates;
    Ci, Workers, Images, Redis: faults_in_pods_hit_only_those_pods;
    Ci, Workers, Images, Redis: each_kind_of_client_survives_its_node_and_one_lost_write_is_found;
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
    let archive = image(
        bench.directory(),
        "test/redis:1",
        "client in-pod",
        &programs,
    );
    registry.push(&archive, "test/redis:1");
    (bench, registry)
}

fn volumes_can_be_full(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    bench
        .run(&fixture("power/volumes.yaml"), &[])
        .assert(Verdict::Error)
        .assert_reason(&["step 6", "has no volume"]);
}

fn a_power_cut_loses_only_unsynced_writes(bench: Bench) {
    let (bench, _registry) = with_redis(bench);
    let run = bench.run(&fixture("power/unsynced.yaml"), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(&["acknowledged writes to careless"])
        .assert_clean(&bench);
    let events = read_log(&run.directory().join("events.jsonl"))
        .unwrap()
        .events;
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
        .assert(Verdict::Error)
        .assert_reason(&["step 18", "the fault ended early"]);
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
    let page = std::fs::read_to_string(run.directory().join("report.html")).unwrap();
    assert!(
        page.contains("the client of built-in on worker1")
            && page.contains("lost writes: the client of on-host")
    );
}
