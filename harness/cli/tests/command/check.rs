//! Runs `quorate check` against a fake API server on the loopback interface.

mod cluster;
mod dumps;
mod laws;
mod predictions;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Output;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command;

const TOKEN: &str = "fake-token";
const PASSWORD: &str = "planted-value";

const VIEWABLE: [&str; 9] = [
    "configmaps",
    "deployments",
    "endpoints",
    "ingresses",
    "namespaces",
    "nodes",
    "poddisruptionbudgets",
    "pods",
    "services",
];

/// The permissions that the fake API server grants.
#[derive(Clone, Copy, PartialEq)]
enum Access {
    Administrator,
    /// Only the permissions in examples/check/role.yaml.
    ReadOnly,
    /// Kubernetes' `view` role, and permission to list nodes.
    Viewer,
}

/// A list that the fake API server answers with an error.
#[derive(Clone, Copy, Default)]
struct Trouble {
    resource: &'static str,
    code: u16,
    /// The number of requests for the list that succeed first, and the number that then fail.
    after: usize,
    times: usize,
    /// A line for the head of each failure.
    header: &'static str,
}

/// Simulates a two-node cluster with a managed control plane. The `web` Deployment has one pod
/// behind a load balancer, and an admission policy rejects replacements.
/// The `cart` Deployment has one pod per node.
struct FakeApi {
    url: String,
    /// The method and URL path of each request received.
    requests: Arc<Mutex<Vec<String>>>,
    directory: TempDir,
}

impl FakeApi {
    fn start(access: Access) -> Self {
        Self::with_trouble(access, Trouble::default())
    }

    fn with_trouble(access: Access, trouble: Trouble) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        thread::spawn(move || {
            for stream in listener.incoming() {
                serve(&stream.unwrap(), access, trouble, &log);
            }
        });
        let directory = tempfile::tempdir().unwrap();
        let credential = json!({
            "apiVersion": "client.authentication.k8s.io/v1",
            "kind": "ExecCredential",
            "status": { "token": TOKEN },
        });
        let plugin = json!({
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": "echo",
            "args": [credential.to_string()],
            "interactiveMode": "Never",
        });
        let contexts = ["token", "plugin", "expired"]
            .map(|name| json!({ "name": name, "context": { "cluster": "fake", "user": name } }));
        let kubeconfig = json!({
            "clusters": [{ "name": "fake", "cluster": { "server": url } }],
            "users": [
                { "name": "token", "user": { "token": TOKEN } },
                { "name": "plugin", "user": { "exec": plugin } },
                { "name": "expired", "user": { "token": "old" } },
            ],
            "contexts": contexts,
            "current-context": "token",
        });
        fs::write(directory.path().join("kubeconfig"), kubeconfig.to_string()).unwrap();
        Self {
            url,
            requests,
            directory,
        }
    }

    fn check(&self, args: &[&str]) -> Output {
        let directory = self.directory.path();
        command(["check"].iter().chain(args))
            .dir(directory)
            .env("KUBECONFIG", directory.join("kubeconfig"))
            .env("QUORATE_STATE", directory.join("state"))
            .run()
            .unwrap()
    }

    /// Returns the exit code and the JSON report.
    fn json(&self, args: &[&str]) -> (i32, Value) {
        let output = self.check(&[&["--format", "json"][..], args].concat());
        let report = serde_json::from_slice(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        let report = report.unwrap_or_else(|error| panic!("{error}: {stderr}"));
        (output.status.code().unwrap(), report)
    }
}

fn serve(mut stream: &TcpStream, access: Access, trouble: Trouble, log: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(stream);
    let lines = (&mut reader).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let Some((request, _)) = head.first().and_then(|line| line.rsplit_once(' ')) else {
        return;
    };
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
    let length = header("content-length: ").map_or(0, |length| length.parse().unwrap());
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let is_troubled = |request: &str| request.contains(&format!("/{}?", trouble.resource));
    let earlier = log
        .lock()
        .unwrap()
        .iter()
        .filter(|request| is_troubled(request))
        .count();
    log.lock().unwrap().push(request.to_owned());

    let (code, response) = if is_troubled(request)
        && (trouble.after..trouble.after + trouble.times).contains(&earlier)
    {
        failure(trouble.code, "trouble")
    } else if header("authorization: Bearer ") == Some(TOKEN) {
        respond(request, &String::from_utf8(body).unwrap(), access)
    } else {
        failure(401, "Unauthorized")
    };
    let response = response.to_string();
    let length = response.len();
    let header = if code == trouble.code {
        trouble.header
    } else {
        ""
    };
    let head = format!(
        "HTTP/1.1 {code} X\r\n{header}connection: close\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all((head + &response).as_bytes()).unwrap();
}

fn failure(code: u16, message: &str) -> (u16, Value) {
    (
        code,
        json!({ "status": "Failure", "code": code, "message": message }),
    )
}

fn respond(request: &str, body: &str, access: Access) -> (u16, Value) {
    let Some((path, query)) = request.split_once('?') else {
        return failure(404, "discovery finds no custom resources");
    };
    let resource = path.rsplit('/').next().unwrap();
    let list = |items: Value, next: &str| {
        let metadata = json!({ "continue": next });
        (
            200,
            json!({ "apiVersion": "v1", "kind": "List", "metadata": metadata, "items": items }),
        )
    };
    match (request.starts_with("POST"), resource) {
        (true, "selfsubjectaccessreviews") => (
            201,
            json!({ "status": { "allowed": access == Access::Administrator } }),
        ),
        (true, _) if body.contains("web-dry-run") => {
            failure(403, &format!("violates PodSecurity: PASSWORD={PASSWORD}"))
        }
        (true, _) => (201, json!({})),
        _ if access == Access::ReadOnly && !role_allows(resource) => failure(403, "forbidden"),
        _ if access == Access::Viewer && !VIEWABLE.contains(&resource) => failure(403, "forbidden"),
        (_, "nodes") => list(json!(["a", "b"].map(node)), ""),
        (_, "deployments") => list(json!(["web", "cart"].map(deployment)), ""),
        (_, "services") => list(json!([load_balancer("web")]), ""),
        (_, "pods") if query.contains("continue=page2") => list(json!([pod("cart", "b")]), ""),
        (_, "pods") if !query.contains("limit=") => list(
            json!([pod("web", "a"), pod("cart", "a"), pod("cart", "b")]),
            "",
        ),
        (_, "endpoints") if access == Access::Viewer => list(
            json!([{ "metadata": { "name": "odd" }, "subsets": PASSWORD }, { "metadata": { "name": "web" } }]),
            "",
        ),
        (_, "pods") => list(json!([pod("web", "a"), pod("cart", "a")]), "page2"),
        _ => list(json!([]), ""),
    }
}

fn role_allows(resource: &str) -> bool {
    let role = fs::read_to_string("../../examples/check/role.yaml").unwrap();
    let lists = role.lines().filter(|line| !line.contains('#'));
    let mut words = lists.flat_map(|line| line.split(['[', ']', ',', ' ']));
    words.any(|word| word == resource)
}

fn node(name: &str) -> Value {
    json!({
        "metadata": { "name": name },
        "status": {
            "conditions": [{ "type": "Ready", "status": "True" }],
            "addresses": [{ "type": "InternalIP", "address": format!("198.51.100.{}", name.as_bytes()[0]) }],
        },
    })
}

fn load_balancer(name: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": "shop" },
        "spec": { "type": "LoadBalancer", "selector": { "app": name }, "ports": [{ "port": 80 }] },
        "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } },
    })
}

fn containers() -> Value {
    json!([{ "name": "app", "env": [{ "name": "PASSWORD", "value": PASSWORD }] }])
}

fn deployment(name: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": "shop" },
        "spec": { "replicas": 1, "template": { "spec": { "containers": containers() } } },
    })
}

fn pod(deployment: &str, node: &str) -> Value {
    let set = format!("{deployment}-5d8");
    let toleration =
        json!({ "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300 });
    json!({
        "metadata": {
            "name": format!("{set}-{node}"),
            "namespace": "shop",
            "labels": { "app": deployment, "pod-template-hash": "5d8" },
            "ownerReferences": [{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set, "uid": "" }],
        },
        "spec": { "nodeName": node, "containers": containers(), "tolerations": [toleration] },
        "status": { "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] },
    })
}

/// Returns the only finding of a report.
#[track_caller]
fn finding(report: &Value) -> &Value {
    assert_eq!(
        report["findings"].as_array().unwrap().len(),
        1,
        "{report:#}"
    );
    &report["findings"][0]
}

#[test]
fn check_finds_irreplaceable_pod_using_only_lists_and_dry_runs() {
    let api = FakeApi::start(Access::Administrator);
    let (code, report) = api.json(&["--save", "saved.json"]);
    assert_eq!((code, &report["pods"]), (1, &json!(3)));
    let finding = finding(&report);
    assert_eq!(finding["rule"], "not-replaced");
    assert_eq!(finding["subject"]["owner"], "deployment/shop/web");
    assert_eq!(finding["machines"], json!(["a"]));

    for request in api.requests.lock().unwrap().iter() {
        let is_list = request.starts_with("GET ") && request.contains("limit=");
        let is_dry_run = request.starts_with("POST ") && request.contains("dryRun=All");
        assert!(
            (is_list || is_dry_run) && !request.contains("secrets"),
            "{request}"
        );
    }
    let saved = fs::read_to_string(api.directory.path().join("saved.json")).unwrap();
    assert!(
        !saved.contains(PASSWORD) && !saved.contains(TOKEN),
        "{saved}"
    );
    assert!(!api.directory.path().join("state").exists());
    assert_eq!(api.json(&["--load", "saved.json"]), (code, report));

    let text = String::from_utf8(api.check(&[]).stdout).unwrap();
    insta::assert_snapshot!("check", text.replace(&api.url, "URL"));
}

#[test]
fn check_with_read_only_role_reports_dry_runs_as_not_checked() {
    let api = FakeApi::start(Access::ReadOnly);
    let (code, report) = api.json(&[]);
    assert_eq!(code, 1);
    assert_eq!(finding(&report)["downtime-seconds"], 355);
    let requests = api.requests.lock().unwrap().clone();
    assert!(
        !requests
            .iter()
            .any(|request| request.contains("/shop/pods"))
    );

    let (_, complete) = FakeApi::start(Access::Administrator).json(&[]);
    let unknowns = |report: &Value| report["not-checked"].as_array().unwrap().len();
    assert_eq!(unknowns(&report), unknowns(&complete) + 1, "{report:#}");
}

#[test]
fn check_passes_only_if_the_finding_is_accepted_with_a_reason() {
    let api = FakeApi::start(Access::ReadOnly);
    let id = "single-instance:deployment/shop/web";
    for (item, expected) in [
        (json!({ "id": id, "reason": "a demo" }), 0),
        (
            json!({ "id": "single-instance:deployment/other", "reason": "a demo" }),
            1,
        ),
        (json!({ "id": id }), 2),
    ] {
        let file = api.directory.path().join("accepted.yaml");
        fs::write(file, json!([item]).to_string()).unwrap();
        let output = api.check(&["--accept", "accepted.yaml"]);
        assert_eq!(output.status.code(), Some(expected), "{item}");
    }
}

#[test]
fn check_rejects_a_namespace_without_workloads() {
    let api = FakeApi::start(Access::ReadOnly);
    for (namespace, expected) in [("shop", 1), ("shpo", 2)] {
        let output = api.check(&["--namespace", namespace]);
        assert_eq!(output.status.code(), Some(expected), "{namespace}");
    }
}

#[test]
fn check_accepts_an_exec_plugin_and_fails_with_expired_credentials() {
    let api = FakeApi::start(Access::ReadOnly);
    let (code, report) = api.json(&["--context", "plugin"]);
    assert_eq!((code, &report["nodes"]), (1, &json!(2)));

    let (code, report) = api.json(&["--context", "expired"]);
    assert_eq!((code, &report["findings"]), (2, &json!([])));
    let mut unknowns = report["not-checked"].as_array().unwrap().iter();
    assert!(unknowns.any(|unknown| unknown["what"] == "pods"));
}

#[test]
fn token_file_may_end_with_a_line_break() {
    let api = FakeApi::start(Access::ReadOnly);
    let [token, file] = ["token", "kubeconfig"].map(|name| api.directory.path().join(name));
    fs::write(token, format!("{TOKEN}\n")).unwrap();
    let inline = format!(r#""token":"{TOKEN}""#);
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace(&inline, r#""tokenFile":"token""#)).unwrap();
    assert_eq!(api.json(&[]).1["nodes"], 2);
}

#[test]
fn attach_fails_if_no_other_command_could_read_its_file() {
    // A cluster file needs an HTTPS URL.
    let api = FakeApi::start(Access::ReadOnly);
    let attach = command(["attach", "--kubeconfig", "kubeconfig"]);
    let output = attach.dir(api.directory.path()).run().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{errors}");
    assert!(errors.contains("expected an API server URL"), "{errors}");
}

#[test]
fn check_rejects_bad_input_before_sending_any_request() {
    let api = FakeApi::start(Access::Administrator);
    for option in [
        "--context",
        "--kubeconfig",
        "--cluster",
        "--load",
        "--accept",
    ] {
        let output = api.check(&[option, "missing"]);
        assert_eq!(output.status.code(), Some(2), "{option}");
        assert!(output.stdout.is_empty(), "{option}");
    }
    assert!(api.requests.lock().unwrap().is_empty());
}

fn gap_ids(report: &Value) -> Vec<&str> {
    let gaps = report["gaps"].as_array().unwrap().iter();
    gaps.map(|gap| gap["id"].as_str().unwrap()).collect()
}

#[test]
fn check_tells_a_viewer_what_to_grant_or_accept() {
    let api = FakeApi::start(Access::Viewer);
    let (code, report) = api.json(&[]);
    assert_eq!((code, &report["pods"]), (2, &json!(3)));
    let error = String::from_utf8(api.check(&[]).stderr).unwrap();
    insta::assert_snapshot!("viewer", error);

    let lines = error.lines().filter(|line| line.contains("- { id"));
    let suggested = Vec::from_iter(lines).join("\n");
    let file = api.directory.path().join("accepted.yaml");
    fs::write(&file, &suggested).unwrap();
    let refused = api.check(&["--accept", "accepted.yaml"]);
    assert!(refused.status.code() == Some(2) && refused.stdout.is_empty());

    fs::write(&file, suggested.replace("WHY", "a viewer")).unwrap();
    let from_variable = command(["check", "--fail-on", "never"])
        .env("KUBECONFIG", api.directory.path().join("kubeconfig"))
        .env("QUORATE_STATE", api.directory.path().join("state"))
        .env("QUORATE_ACCEPT", &file);
    assert_eq!(from_variable.run().unwrap().status.code(), Some(0));
    assert_eq!(
        api.json(&["--accept", "accepted.yaml", "--fail-on", "never"])
            .0,
        0
    );
}

#[test]
fn check_retries_like_kubectl() {
    for (resource, code, after) in [("services", 429, 0), ("services", 503, 0), ("pods", 410, 1)] {
        let api = FakeApi::with_trouble(
            Access::ReadOnly,
            Trouble {
                resource,
                code,
                after,
                times: 1,
                header: "",
            },
        );
        let (exit_code, report) = api.json(&[]);
        assert_eq!((exit_code, &report["pods"]), (1, &json!(3)), "{code}");
        assert_eq!(finding(&report)["severity"], "critical");
    }
}

#[test]
fn check_follows_retry_after_ten_times_like_client_go() {
    for (header, times, expected) in [
        ("retry-after: 0\r\n", 10, (1, 11)),
        ("retry-after: 0\r\n", 11, (2, 11)),
        ("retry-after: 86400\r\n", 1, (2, 1)),
    ] {
        let trouble = Trouble {
            resource: "services",
            code: 429,
            after: 0,
            times,
            header,
        };
        let api = FakeApi::with_trouble(Access::ReadOnly, trouble);
        let (exit_code, _) = api.json(&[]);
        let requests = api.requests.lock().unwrap();
        let tries = requests
            .iter()
            .filter(|it| it.contains("/services?"))
            .count();
        assert_eq!((exit_code, tries), expected, "{header}");
    }
}

#[test]
fn check_is_never_green_if_any_one_list_fails() {
    let healthy = FakeApi::start(Access::Administrator);
    assert_eq!(healthy.json(&["--fail-on", "never"]).0, 0);
    let requests = healthy.requests.lock().unwrap().clone();
    let lists = requests
        .iter()
        .filter(|request| request.starts_with("GET "));
    let resources: BTreeSet<&str> = lists
        .filter_map(|request| request.split('?').next()?.rsplit('/').next())
        .collect();
    assert!(resources.len() > 20, "{resources:?}");

    let mut random = StdRng::seed_from_u64(1);
    thread::scope(|scope| {
        for resource in resources {
            let code = *[400, 401, 429, 500, 503].choose(&mut random).unwrap();
            let resource: &str = resource.to_owned().leak();
            let trouble = Trouble {
                resource,
                code,
                after: 0,
                times: 1000,
                header: "",
            };
            scope.spawn(move || {
                let api = FakeApi::with_trouble(Access::Administrator, trouble);
                let (exit_code, report) = api.json(&["--fail-on", "never"]);
                assert_eq!(exit_code, 2, "{resource} {code}");
                let own = format!("list:{resource}");
                assert!(
                    gap_ids(&report).iter().all(|id| id.starts_with(&own)),
                    "{report:#}"
                );
                assert_eq!(report["pods"] == 3, resource != "pods");
            });
        }
    });
}

#[test]
fn failed_check_keeps_the_previous_snapshot() {
    let api = FakeApi::start(Access::ReadOnly);
    let (_, report) = api.json(&["--save", "saved.json"]);
    assert_eq!(
        api.json(&["--save", "saved.json", "--context", "expired"])
            .0,
        2
    );
    assert_eq!(api.json(&["--load", "saved.json"]), (1, report));
}

#[test]
fn check_prints_no_password_from_the_server_url() {
    let api = FakeApi::start(Access::ReadOnly);
    let path = api.directory.path().join("kubeconfig");
    let kubeconfig = fs::read_to_string(&path).unwrap();
    fs::write(
        path,
        kubeconfig.replace("http://", "http://admin:secret12345@"),
    )
    .unwrap();
    for format in ["text", "json", "html"] {
        let output = api.check(&["--format", format, "--save", "saved.json"]);
        let saved = fs::read(api.directory.path().join("saved.json")).unwrap();
        let all = String::from_utf8([output.stdout, output.stderr, saved].concat()).unwrap();
        assert!(
            all.contains("shop") && !all.contains("secret12345"),
            "{all}"
        );
    }
}

/// Returns the cluster of the fake API as kubectl prints it, without the kinds that have no object.
fn dump() -> Value {
    let typed = |version: &str, kind: &str, mut object: Value| {
        (object["apiVersion"], object["kind"]) = (json!(version), json!(kind));
        object
    };
    let mut items = Vec::from(["a", "b"].map(|name| typed("v1", "Node", node(name))));
    items.extend(
        [("web", "a"), ("cart", "a"), ("cart", "b")]
            .map(|(name, on)| typed("v1", "Pod", pod(name, on))),
    );
    items.extend(["web", "cart"].map(|name| typed("apps/v1", "Deployment", deployment(name))));
    items.push(typed("v1", "Service", load_balancer("web")));
    json!({ "apiVersion": "v1", "kind": "List", "items": items })
}

#[test]
fn dump_gives_the_findings_of_the_live_cluster_and_names_missing_kinds() {
    let api = FakeApi::start(Access::ReadOnly);
    let (_, live) = api.json(&[]);
    let directory = api.directory.path();
    let json = dump().to_string();
    let utf16: Vec<u8> = format!("\u{feff}{json}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    fs::create_dir(directory.join("all")).unwrap();
    fs::write(directory.join("all/objects.json"), &json).unwrap();
    fs::write(
        directory.join("all/leases.json"),
        r#"{"kind":"List","items":[]}"#,
    )
    .unwrap();
    fs::write(
        directory.join("dump.yaml"),
        format!("# saved\r\n---\r\n{json}"),
    )
    .unwrap();
    fs::write(directory.join("windows.json"), utf16).unwrap();
    for input in ["all", "dump.yaml", "windows.json"] {
        let (code, report) = api.json(&["--load", input]);
        assert_eq!(
            (code, &report["findings"]),
            (1, &live["findings"]),
            "{input}"
        );
        let notes = report["not-checked"].to_string();
        assert!(notes.contains("ingresses, leases"), "{notes}");
    }
}

#[test]
fn every_finding_on_the_recorded_clusters_has_a_valid_scenario() {
    let api = FakeApi::start(Access::ReadOnly);
    let directory = api.directory.path();

    let recordings = ["misconfigured/snapshots", "misconfigured/evidence", "sites"]
        .into_iter()
        .flat_map(|recordings| fs::read_dir(format!("../../tests/{recordings}")).unwrap())
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|it| it == "gz"));

    let mut tests = BTreeSet::new();
    for path in recordings {
        let recording = duct::cmd!("zcat", &path).read().unwrap();
        let saved = if path.to_string_lossy().ends_with(".jsonl.gz") {
            let mut events = recording.lines();
            events.find(|event| event.contains(r#""kind":"first-snapshot""#))
        } else {
            Some(recording.as_str())
        };
        // A run on an unhealthy cluster ends before its first snapshot.
        let Some(saved) = saved else { continue };
        fs::write(directory.join("saved.json"), saved).unwrap();
        let (_, report) = api.json(&["--load", "saved.json"]);
        let findings = report["findings"].as_array().unwrap().iter();
        tests.extend(findings.filter_map(|finding| finding["test"].as_str().map(str::to_owned)));
    }

    assert!(tests.len() > 20, "{}", tests.len());
    for test in tests {
        fs::write(directory.join("test.yaml"), &test).unwrap();
        // A scenario names the machines of its own cluster.
        let base = if test.contains("balancer1") {
            "stacked-3-vip"
        } else {
            "stacked-3"
        };
        let workers =
            [1, 2, 3].map(|n| format!("worker{n}: {{ role: worker, ip: 172.27.11.4{n} }}"));
        let topology = format!("extends: {base}\nmachines: {{ {} }}", workers.join(", "));
        fs::write(directory.join("topology.yaml"), topology).unwrap();
        let plan = command(["plan", "test.yaml", "--topology", "./topology.yaml"])
            .dir(directory)
            .run()
            .unwrap();
        // The topology lacks the sites of the recorded cluster.
        let printed = String::from_utf8_lossy(&plan.stderr);
        let lacks_site = printed.contains("the run would stop before its first step");
        assert!(plan.status.success() || lacks_site, "{test}: {printed}");
    }
}
