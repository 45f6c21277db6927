//! Watches the application `sh-cgi` while the cluster is broken, as its users would.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, free_network};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");
const DOCKER: [&str; 2] = ["--provider", "docker"];

/// One call of curl. Times are seconds since the first call.
struct Request {
    sent: f64,
    /// When the TCP handshake succeeded, if it did.
    connected: Option<f64>,
    done: f64,
    ok: bool,
}

/// Requests a URL ten times a second until it is stopped.
fn requests(url: &str, stopped: &AtomicBool) -> Vec<Request> {
    let begun = Instant::now();
    let request = move || {
        let sent = begun.elapsed().as_secs_f64();
        let limits = ["--connect-timeout", "3", "--max-time", "4"];
        let output = ["--output", "/dev/null", "--write-out", "%{time_connect}"];
        let arguments = [limits, output].concat();
        let curl = duct::cmd(
            "curl",
            [&arguments[..], &["--silent", "--fail", url]].concat(),
        );
        let curl = curl.stdout_capture().unchecked().run().unwrap();
        let handshake: f64 = str::from_utf8(&curl.stdout).unwrap().parse().unwrap();
        Request {
            sent,
            connected: (handshake > 0.0).then_some(sent + handshake),
            done: begun.elapsed().as_secs_f64(),
            ok: curl.status.success(),
        }
    };
    std::thread::scope(|scope| {
        let mut calls = Vec::new();
        while !stopped.load(Ordering::Relaxed) {
            calls.push(scope.spawn(request));
            std::thread::sleep(Duration::from_millis(100));
        }
        calls.into_iter().map(|call| call.join().unwrap()).collect()
    })
}

/// How many seconds the longest outage lasted for any client, at least and at most.
///
/// When the network is back, the requests that have waited overflow the small backlog of the
/// server. Until that is over, it takes luck to get an answer. So an outage ends no earlier than
/// the first handshake, and no later than when requests are answered promptly again.
fn longest_outage(requests: &[Request]) -> RangeInclusive<f64> {
    let is_prompt = |request: &Request| request.ok && request.done - request.sent < 1.0;
    let outage = |cut: usize| {
        let (before, after) = requests.split_at(cut);
        let last_answered = before.iter().rfind(|request| request.ok)?;
        let handshakes = after.iter().filter_map(|request| request.connected);
        let first_handshake = handshakes.reduce(f64::min)?;
        let steady = after.windows(10).find(|ten| ten.iter().all(is_prompt))?;
        Some(first_handshake - after[0].sent..=steady[0].done - last_answered.sent)
    };
    (0..requests.len())
        .filter(|&at| requests[at].connected.is_none())
        .filter_map(outage)
        .max_by(|one, other| one.start().total_cmp(other.start()))
        .expect("curl saw no outage that ended")
}

#[test]
fn outages_are_reported_as_users_outside_and_in_pods_see_them() {
    let bench = Bench::new(QUORATE);
    let (network, _reservation) = free_network();
    let url = format!("http://{}:30080/", network.hosts().nth(9).unwrap());
    let network = network.to_string();
    let stopped = AtomicBool::new(false);
    let (run, requests) = std::thread::scope(|scope| {
        let user = scope.spawn(|| requests(&url, &stopped));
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
    let seen = longest_outage(&requests);
    // Quorate asks four times a second.
    let agreed = seen.start() - 0.5..=seen.end() + 0.5;
    assert!(
        agreed.contains(&reported),
        "Quorate reports {reported} s, and curl saw {seen:?}"
    );
}
