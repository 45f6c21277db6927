//! Watches an application while the cluster is broken, as its users would.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ipnet::Ipv4Net;
use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, Workers: outages_are_reported_as_users_outside_and_in_pods_see_them;
}

/// How long the test's own client waits for a connection, and then for an answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// A request of the test's own client. Times are seconds since its first request.
struct Request {
    sent: f64,
    /// When the TCP handshake succeeded, if it did.
    connected: Option<f64>,
    done: f64,
    ok: bool,
}

/// Sends worker1 five requests a second until it is stopped. To start curl as often would cost a
/// tenth of a core, which the cluster needs.
fn requests(network: Ipv4Net, stopped: &AtomicBool) -> Vec<Request> {
    let server = SocketAddr::from((network.hosts().nth(59).unwrap(), 30082));
    let begun = Instant::now();
    let now = move || begun.elapsed().as_secs_f64();
    let request = move || {
        let sent = now();
        let connection = TcpStream::connect_timeout(&server, PATIENCE);
        let connected = connection.is_ok().then(now);
        let answer = connection.and_then(get);
        Request {
            sent,
            connected,
            done: now(),
            ok: answer.is_ok_and(|answer| answer.contains("hostname: ")),
        }
    };
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        while !stopped.load(Ordering::Relaxed) {
            threads.push(scope.spawn(request));
            std::thread::sleep(Duration::from_millis(200));
        }
        threads.into_iter().map(|it| it.join().unwrap()).collect()
    })
}

fn get(mut connection: TcpStream) -> io::Result<String> {
    connection.set_read_timeout(Some(PATIENCE))?;
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    io::read_to_string(connection)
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
        let steady = after.windows(5).find(|five| five.iter().all(is_prompt))?;
        Some(first_handshake - after[0].sent..=steady[4].done - last_answered.sent)
    };
    (0..requests.len())
        .filter(|&at| requests[at].connected.is_none())
        .filter_map(outage)
        .max_by(|one, other| one.start().total_cmp(other.start()))
        .expect("the test's client saw no outage that ended")
}

fn outages_are_reported_as_users_outside_and_in_pods_see_them(bench: Bench) {
    let network = bench.network();
    let stopped = AtomicBool::new(false);
    let (run, requests) = std::thread::scope(|scope| {
        let user = scope.spawn(|| requests(network, &stopped));
        let run = bench.run(&fixture("app-outage.yaml"), &[]);
        stopped.store(true, Ordering::Relaxed);
        (run, user.join().unwrap())
    });
    let reason = [
        "http://worker1:30082/ from a pod on worker2 was unavailable for",
        "(threshold 30s)",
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
        app.unwrap().requests.longest_outage.as_secs_f64()
    };
    let reported = outage("http://worker1:30082/");
    assert!(reported > 10.0, "{reported}");
    assert!(
        outage("worker1:30082 from a pod on worker2") > 25.0,
        "{:?}",
        summary.apps
    );
    // Only the way to worker1 is cut.
    assert!(
        outage("the API from a pod on worker2") < 25.0,
        "{:?}",
        summary.apps
    );
    assert!(
        outage("the lookup of 127.0.0.1 from a pod on worker2") < 5.0,
        "{:?}",
        summary.apps
    );
    let seen = longest_outage(&requests);
    // Each client notices the beginning or the end up to one of its intervals late.
    let agreed = seen.start() - 0.5..=*seen.end();
    assert!(
        agreed.contains(&reported),
        "Quorate reports {reported} s, and the test's client saw {seen:?}"
    );
}
