//! Clients that write to a real Redis, which is Debian's, and the disks below it.

use quorate_model::event::Verdict;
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
fn a_power_cut_loses_unsynced_writes_and_no_others() {
    let (bench, _registry) = with_redis();
    let run = bench.run(&fixture("power/unsynced.yaml"), &["--provider", "docker"]);
    run.assert(Verdict::Failed)
        .assert_reason(&["acknowledged writes to careless"])
        .assert_clean(&bench);
    let careful = &run.summary().applications[0];
    assert_eq!(careful.name, "careful");
    assert_eq!(careful.read_back.as_ref().unwrap().lost, 0);
}

#[test]
fn volumes_are_disks_that_can_be_slow_and_full() {
    let (bench, _registry) = with_redis();
    bench
        .run(&fixture("power/volumes.yaml"), &["--provider", "docker"])
        .assert(Verdict::Broken)
        .assert_reason(&["step 9", "has no volume"])
        .assert_clean(&bench);
}

#[test]
fn all_kinds_of_clients_outlast_their_node_and_one_lost_write_is_found() {
    let (bench, _registry) = with_redis();
    let run = bench.run(&fixture("clients/one-lost.yaml"), &["--provider", "docker"]);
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
    assert!(page.contains("the client of built-in on worker1") && page.contains("its lost writes"));
}
