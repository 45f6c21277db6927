//! Watches the application `sh-cgi` while the cluster is broken, as its users would.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, free_network};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");
const DOCKER: [&str; 2] = ["--provider", "docker"];

/// Requests a URL ten times a second, and returns how long its longest outage was at least and at
/// most.
fn longest_outage(url: &str, stopped: &AtomicBool) -> RangeInclusive<f64> {
    let begun = Instant::now();
    let mut requests = Vec::new();
    while !stopped.load(Ordering::Relaxed) {
        let sent = begun.elapsed();
        let limits = ["--connect-timeout", "3", "--max-time", "4"];
        let curl = duct::cmd(
            "curl",
            limits.into_iter().chain(["--silent", "--fail", url]),
        )
        .stdout_null()
        .unchecked()
        .start()
        .unwrap();
        requests.push(std::thread::spawn(move || {
            (sent, curl.wait().unwrap().status.success(), begun.elapsed())
        }));
        std::thread::sleep(Duration::from_millis(100));
    }
    let requests: Vec<_> = requests
        .into_iter()
        .map(|request| request.join().unwrap())
        .collect();
    let works = requests.iter().position(|(_, ok, _)| *ok).unwrap();
    // The outage began between the last request that was answered and the first that was not.
    let outages = requests[works..]
        .chunk_by(|(_, one, _), (_, other, _)| one == other)
        .collect::<Vec<_>>();
    let outages = outages
        .windows(3)
        .filter(|around| !around[1][0].1)
        .map(|around| {
            let before = around[0];
            let failed = around[1];
            let after = requests
                .iter()
                .filter(|(sent, ok, _)| *ok && *sent > failed[0].0);
            let answered = after.map(|(.., done)| *done).min().unwrap();
            // The requests that have waited overflow the small backlog of the server. Until that is
            // over, it takes luck to get an answer at the first attempt.
            let after = Vec::from_iter(requests.iter().filter(|(sent, ..)| *sent > failed[0].0));
            let steady = after.windows(10).find(|requests| {
                requests
                    .iter()
                    .all(|(sent, ok, done)| *ok && *done - *sent < Duration::from_secs(1))
            });
            let steady = steady.map_or(answered, |requests| requests[0].2);
            (answered - failed[0].0, steady - before[before.len() - 1].0)
        });
    let (least, most) = outages.max().unwrap_or_default();
    least.as_secs_f64()..=most.as_secs_f64()
}

#[test]
fn outages_are_reported_as_users_outside_and_in_pods_see_them() {
    let bench = Bench::new(QUORATE);
    let (network, _reservation) = free_network();
    let url = format!("http://{}:30080/", network.hosts().nth(9).unwrap());
    let network = network.to_string();
    let stopped = AtomicBool::new(false);
    let (run, seen) = std::thread::scope(|scope| {
        let user = scope.spawn(|| longest_outage(&url, &stopped));
        let run = bench.run(
            &fixture("app-outage.yaml"),
            &[&DOCKER[..], &["--network", &network]].concat(),
        );
        stopped.store(true, Ordering::Relaxed);
        (run, user.join().unwrap())
    });
    let reason = [
        "http://master1:30080/ from a pod on master3 did not work for",
        "(limit 30s)",
    ];
    run.assert(Verdict::Failed)
        .assert_reason(&reason)
        .assert_clean(&bench);
    let summary = run.summary();
    let outage = |name| {
        let app = summary
            .apps
            .iter()
            .find(|app| app.name == name && app.requests.samples > 100);
        app.unwrap().requests.longest_outage
    };
    let reported = outage("http://master1:30080/");
    assert!(reported > 10.0, "{reported}");
    assert!(
        outage("master1:30080 from a pod on master3") > 25.0,
        "{:?}",
        summary.apps
    );
    // The other two API servers answer all the time.
    assert!(
        outage("the API from a pod on master3") < 25.0,
        "{:?}",
        summary.apps
    );
    assert!(
        outage("the lookup of 127.0.0.1 from a pod on master3") < 5.0,
        "{:?}",
        summary.apps
    );
    // Quorate asks four times a second.
    let agreed = seen.start() - 0.5..=seen.end() + 0.5;
    assert!(
        agreed.contains(&reported),
        "Quorate reports {reported} s, and curl saw {seen:?}"
    );
}
