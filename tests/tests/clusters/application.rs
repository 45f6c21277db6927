//! Checks the outages that Quorate reports for an application against an independent HTTP client.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ipnet::Ipv4Net;
use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, Workers: reported_outages_match_independent_client;
}

/// The independent client's connect and read timeout.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);

/// One request of the independent client. Times are in seconds since the client started.
struct Request {
    sent: f64,
    /// When the TCP handshake succeeded, if it did.
    connected: Option<f64>,
    done: f64,
    ok: bool,
}

/// Sends five requests per second to worker1 until `stopped` is set. Spawning curl at this rate
/// would take a tenth of a core away from the cluster.
fn requests(network: Ipv4Net, stopped: &AtomicBool) -> Vec<Request> {
    let server = SocketAddr::from((network.hosts().nth(59).unwrap(), 30082));
    let started = Instant::now();
    let now = move || started.elapsed().as_secs_f64();
    let request = move || {
        let sent = now();
        let connection = TcpStream::connect_timeout(&server, CLIENT_TIMEOUT);
        let connected = connection.is_ok().then(now);
        let response = connection.and_then(get);
        Request {
            sent,
            connected,
            done: now(),
            ok: response.is_ok_and(|response| response.contains("hostname: ")),
        }
    };
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        while !stopped.load(Ordering::Relaxed) {
            threads.push(scope.spawn(request));
            std::thread::sleep(Duration::from_millis(200));
        }
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    })
}

fn get(mut connection: TcpStream) -> io::Result<String> {
    connection.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    io::read_to_string(connection)
}

/// Returns lower and upper bounds, in seconds, for the longest outage that any client could see.
///
/// When the network recovers, queued requests overflow the server's small backlog, and whether a
/// request succeeds is briefly a matter of chance. An outage therefore ends between the first
/// successful handshake and the point at which responses are consistently fast again.
fn longest_outage(requests: &[Request]) -> RangeInclusive<f64> {
    let is_prompt = |request: &Request| request.ok && request.done - request.sent < 1.0;
    let outage = |cut: usize| {
        let (before, after) = requests.split_at(cut);
        let last_success = before.iter().rfind(|request| request.ok)?;
        let handshakes = after.iter().filter_map(|request| request.connected);
        let first_handshake = handshakes.reduce(f64::min)?;
        let steady = after.windows(5).find(|five| five.iter().all(is_prompt))?;
        Some(first_handshake - after[0].sent..=steady[4].done - last_success.sent)
    };
    (0..requests.len())
        .filter(|&at| requests[at].connected.is_none())
        .filter_map(outage)
        .max_by(|one, other| one.start().total_cmp(other.start()))
        .expect("the test's client saw no outage that ended")
}

fn reported_outages_match_independent_client(bench: Bench) {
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
    // Only the path to worker1 is cut.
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
    let observed = longest_outage(&requests);
    // Each client detects the start and end of an outage up to one request interval late.
    let tolerated = observed.start() - 0.5..=*observed.end();
    assert!(
        tolerated.contains(&reported),
        "Quorate reports {reported} s, and the test's client saw {observed:?}"
    );
}
