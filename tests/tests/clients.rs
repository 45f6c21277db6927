//! Clients that write to a real Redis, which is Debian's.

#![allow(clippy::unwrap_used)]

use quorate_model::event::Verdict;
use quorate_scenarios::registry::{MIRROR, Registry, image};
use quorate_scenarios::{Bench, fixture};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

#[test]
fn all_kinds_of_clients_outlast_their_node_and_one_lost_write_is_found() {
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
