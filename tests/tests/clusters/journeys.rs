//! Runs a journey and a custom client against a Service that they name.

use std::net::{Ipv4Addr, TcpListener};

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, Workers: journey_follows_its_site_and_fails_when_it_hangs;
}

fn journey_follows_its_site_and_fails_when_it_hangs(bench: Bench) {
    let cart = bench.directory().join("cart");
    let outside = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    outside.set_nonblocking(true).unwrap();
    let address = outside.local_addr().unwrap().to_string();
    let bench = bench.env("CART", cart).env("OUTSIDE", address);
    let run = bench.run(&fixture("journey/journey.yaml"), &[]);
    run.assert(Verdict::Failed).assert_reason(&[
        "the journey order was unavailable",
        "logging in with (secret)",
    ]);
    assert!(outside.accept().is_err(), "a request left the cluster");
    run.assert_cause("sh-cgi");
    // The cause quotes the first error. The last one may be a refused connection, because the
    // paused pods become unready at about the time of the threshold.
    run.assert_cause("killed after 3s: logging in with (secret)");
    let summary = run.summary();
    assert!(summary.apps.iter().any(|app| app.id == "journey:order"));
    let events = std::fs::read_to_string(run.directory().join("events.jsonl")).unwrap();
    assert!(!events.contains("with tulip"));
}
