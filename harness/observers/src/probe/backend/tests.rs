use std::sync::atomic::AtomicU16;

use quorate_model::{Destination, Machine, Role};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::*;
use crate::relay::tests::{broken, on_host};

/// A backend that answers with `status`, and keeps the head of each request.
struct Server {
    backend: Backend,
    status: Arc<AtomicU16>,
    requests: Arc<Mutex<Vec<Vec<String>>>>,
}

async fn serve(weight: u32) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = Server {
        backend: Backend {
            service: "shop/web".into(),
            address: listener.local_addr().unwrap().to_string(),
            weight,
        },
        status: Arc::new(200.into()),
        requests: Arc::default(),
    };
    let status = Arc::clone(&server.status);
    let requests = Arc::clone(&server.requests);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            let mut head = Vec::new();
            while let Some(line) = lines.next_line().await.unwrap().filter(|it| !it.is_empty()) {
                head.push(line);
            }
            lock(&requests).push(head);
            let status = status.load(Ordering::Relaxed);
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    server
}

fn nodes(names: &[&str]) -> Vec<Machine> {
    let node = |&name: &&str| Machine::new(name.into(), Role::Worker, [192, 0, 2, 1].into());
    names.iter().map(node).collect()
}

fn inside(names: &[&str]) -> (Inside, watch::Sender<Vec<Machine>>) {
    let (healthy, nodes) = watch::channel(nodes(names));
    let inside = Inside {
        relay_on: Arc::new(|_| on_host()),
        nodes,
        relays: Arc::default(),
    };
    (inside, healthy)
}

async fn check(inside: &Inside, servers: &[&Server], path: Option<&str>) -> BackendCheck {
    let probe = Probe::to(Destination::Http(String::new()));
    let mut reached = Vec::new();
    for server in servers {
        reached.push(inside.reach(&server.backend, &probe, path).await.unwrap());
    }
    BackendCheck::new(inside, reached).unwrap()
}

#[tokio::test]
async fn backend_fails_the_request_once_it_answers_worse_than_usual() {
    let (inside, _healthy) = inside(&["worker1"]);
    let server = serve(1).await;
    server.status.store(404, Ordering::Relaxed);
    let check = check(&inside, &[&server], Some("/wiki")).await;
    check.ask().await.unwrap();
    server.status.store(500, Ordering::Relaxed);
    let error = check.ask().await.unwrap_err();
    assert!(!error.was_not_sent());
    assert!(
        error.reason.ends_with("shop/web fails: HTTP status 500"),
        "{error}"
    );
    assert_eq!(lock(&server.requests)[0][0], "GET /wiki HTTP/1.1");
}

#[tokio::test]
async fn ping_names_no_path_and_identifies_quorate() {
    let (inside, _healthy) = inside(&["worker1"]);
    let server = serve(1).await;
    check(&inside, &[&server], None).await.ask().await.unwrap();
    let requests = lock(&server.requests);
    assert_eq!(requests.len(), 2);
    for head in requests.iter() {
        assert_eq!(head[0], "OPTIONS * HTTP/1.1");
        assert!(
            head.iter()
                .any(|line| line.starts_with("user-agent: quorate/")),
            "{head:?}"
        );
    }
}

#[tokio::test]
async fn backends_get_requests_by_weight() {
    let (inside, _healthy) = inside(&["worker1"]);
    let stable = serve(9).await;
    let canary = serve(1).await;
    let check = check(&inside, &[&stable, &canary], Some("/")).await;
    let turns = (0..100).filter(|_| check.next().backend == canary.backend);
    assert!((9..=11).contains(&turns.count()));
}

#[tokio::test]
async fn requests_leave_a_node_only_when_it_has_a_fault() {
    let (inside, healthy) = inside(&["worker1", "worker2"]);
    for (names, expected) in [
        (&["worker1", "worker2"][..], "worker1"),
        (&["worker2"], "worker2"),
        (&["worker1", "worker2"], "worker2"),
        (&[], "worker2"),
    ] {
        healthy.send_replace(nodes(names));
        assert_eq!(inside.relays(1)[0].0.as_str(), expected, "{names:?}");
    }
}

#[tokio::test]
async fn broken_relay_says_nothing_about_the_backend() {
    let (inside, healthy) = inside(&["worker1"]);
    let server = serve(1).await;
    let mut check = check(&inside, &[&server], Some("/")).await;
    check.inside.relay_on = Arc::new(|_| broken());
    healthy.send_replace(nodes(&["worker2"]));
    assert!(check.ask().await.unwrap_err().was_not_sent());
}
