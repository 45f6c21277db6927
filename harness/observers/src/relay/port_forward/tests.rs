use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Instant;

use kube::config::Kubeconfig;
use quorate_model::{Attachment, Machine, NO_NETWORK, Origin};
use serde_json::{Value, json};

use super::*;

const UNREACHABLE: &str = "error dialing backend";

/// Answers as the API of a cluster with the Service `db`, whose kubelet it cannot reach.
fn answer(request: &str) -> (u16, Value) {
    let endpoint = |pod: &str, ready: bool| {
        json!({
            "addresses": [], "hostname": pod, "nodeName": "w1",
            "conditions": { "ready": ready }, "targetRef": { "name": pod },
        })
    };
    let item = if request.contains("/portforward") {
        return (500, json!({ "code": 500, "message": UNREACHABLE }));
    } else if request.contains("/services?") {
        let ports = json!([{ "name": "metrics", "port": 90 }, { "name": "sql", "port": 80 }]);
        json!({
            "metadata": { "name": "db", "namespace": "shop" },
            "spec": { "clusterIP": "192.0.2.200", "ports": ports },
        })
    } else {
        json!({
            "metadata": {}, "addressType": "IPv4",
            "ports": [{ "name": "metrics", "port": 9187 }, { "name": "sql", "port": 5432 }],
            "endpoints": [endpoint("db-0", true), endpoint("db-1", false), endpoint("db-2", true)],
        })
    };
    (200, json!({ "metadata": {}, "items": [item] }))
}

/// Starts the API on a loopback port, and returns its URL.
fn serve() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = String::from_iter(lines.take_while(|line| !line.is_empty()));
            let (status, body) = answer(&head);
            _ = write!(stream, "HTTP/1.0 {status} -\r\n\r\n{body}");
        }
    });
    url
}

struct Fixture {
    forwarder: PortForwarder,
    health: Arc<Health>,
    switched_off: watch::Sender<BTreeSet<MachineName>>,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn new(url: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let access = Access::new(directory.path().to_owned(), 6443);
        let kubeconfig = json!({
            "clusters": [{ "name": "c", "cluster": { "server": url } }],
            "contexts": [{ "name": "c", "context": { "cluster": "c" } }],
            "current-context": "c",
        });
        let kubeconfig = Kubeconfig::from_yaml(&kubeconfig.to_string()).unwrap();
        access.use_kubeconfig(kubeconfig, url).unwrap();
        let worker = Machine::new("w1".into(), Role::Worker, [192, 0, 2, 1].into());
        let origin = Origin::Existing(Box::new(Attachment {
            file: "cluster.yaml".into(),
            text: "".into(),
            allow_disruption: true,
            api: Some(url.to_owned()),
            kubeconfig: None,
            vagrant: ".".into(),
            handles: [].into(),
        }));
        let machines = [(worker.name.clone(), worker)].into();
        let cluster = Cluster::new(String::new(), NO_NETWORK, machines, origin);
        let switched_off = watch::Sender::default();
        let health = Arc::default();
        Self {
            forwarder: PortForwarder::new(&cluster, &access, switched_off.subscribe(), &health),
            health,
            switched_off,
            _directory: directory,
        }
    }

    /// Returns the error of a connection, and whether it counts as a problem of the tunnel.
    async fn fail(&self, host: &str) -> (io::Error, bool) {
        self.forwarder.start().await;
        let start = Instant::now();
        let error = self.forwarder.connect(host, 80).await.err().unwrap();
        let problem = self.health.problem_since(start);
        let is_blamed = problem.is_some_and(|it| it.reason == error.to_string());
        (error, is_blamed)
    }
}

#[tokio::test]
async fn connections_go_to_the_ready_pods_in_turn() {
    let fixture = Fixture::new(&serve());
    let forwarder = &fixture.forwarder;
    let client = forwarder.shared.access.through_balancer().await.unwrap();
    let mut picked = Vec::new();
    for host in [
        "db.shop.svc",
        "db.shop.svc.cluster.local",
        "192.0.2.200",
        "db-0.db.shop.svc",
    ] {
        let target = forwarder.pick(&client, host, 80).await.ok().unwrap();
        picked.push(format!("{}:{}", target.pod, target.port));
    }
    assert_eq!(picked, ["db-0:5432", "db-2:5432", "db-0:5432", "db-0:5432"]);
}

#[tokio::test]
async fn missing_pod_is_an_outage() {
    let (error, is_blamed) = Fixture::new(&serve()).fail("db-1.db.shop.svc").await;
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "{error}");
    assert!(!is_blamed);
}

#[tokio::test]
async fn unreachable_kubelet_is_an_outage_only_if_its_machine_is_off() {
    let fixture = Fixture::new(&serve());
    let start = Instant::now();
    fixture.fail("db.shop.svc").await;
    assert!(fixture.health.problem_since(start).is_some());

    let off = BTreeSet::from(["w1".into()]);
    fixture.switched_off.send_replace(off);
    let (error, is_blamed) = fixture.fail("db.shop.svc").await;
    assert!(!is_blamed, "{error}");
}

#[tokio::test]
async fn lost_api_is_no_outage() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let fixture = Fixture::new(&format!("http://{}", closed.local_addr().unwrap()));
    let (error, is_blamed) = fixture.fail("db.shop.svc").await;
    assert!(is_blamed, "{error}");
}
