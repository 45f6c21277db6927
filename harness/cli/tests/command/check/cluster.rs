//! Builds the objects of small clusters as an API server would list them, and checks them as dumps.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::command;

pub(super) const EVERYWHERE: &[&str] = &["n1", "n2", "n3"];
const CONTROLLER_ADDRESS: &str = "192.0.2.250";

/// Copies the fields of `patch` into `target`, at any depth.
pub(super) fn merge(target: &mut Value, patch: &Value) {
    match patch.as_object() {
        Some(fields) => fields
            .iter()
            .for_each(|(key, field)| merge(&mut target[key], field)),
        None => *target = patch.clone(),
    }
}

/// Returns an object called `NAME` or `NAMESPACE/NAME`.
pub(super) fn object(api_version: &str, kind: &str, name: &str, fields: &Value) -> Value {
    let mut metadata =
        json!({ "name": name, "uid": format!("{kind}-{name}"), "resourceVersion": "7" });
    if let Some((namespace, name)) = name.split_once('/') {
        merge(
            &mut metadata,
            &json!({ "namespace": namespace, "name": name }),
        );
    }
    let mut object = json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata });
    merge(&mut object, fields);
    object
}

pub(super) fn list(items: &[Value]) -> Value {
    json!({ "apiVersion": "v1", "items": items, "kind": "List" })
}

/// A workload with one pod on each of its nodes, and a Service.
#[derive(Clone)]
pub(super) struct App {
    name: &'static str,
    kind: &'static str,
    nodes: &'static [&'static str],
    container: Value,
    pod: Value,
    service: Value,
    volume: Option<Value>,
}

/// Returns a Deployment called `NAMESPACE/NAME`.
pub(super) fn app(name: &'static str, nodes: &'static [&'static str]) -> App {
    App {
        name,
        kind: "Deployment",
        nodes,
        container: json!({ "name": "main", "image": "registry.example/app:1" }),
        pod: json!({}),
        service: json!({ "spec": { "ports": [{ "port": 80 }] } }),
        volume: None,
    }
}

impl App {
    pub(super) fn kind(self, kind: &'static str) -> Self {
        Self { kind, ..self }
    }

    pub(super) fn container(mut self, fields: &Value) -> Self {
        merge(&mut self.container, fields);
        self
    }

    pub(super) fn pod(mut self, fields: &Value) -> Self {
        merge(&mut self.pod, fields);
        self
    }

    pub(super) fn service(mut self, spec: &Value) -> Self {
        merge(&mut self.service["spec"], spec);
        self
    }

    pub(super) fn port(self, port: u16) -> Self {
        self.service(&json!({ "ports": [{ "port": port }] }))
    }

    pub(super) fn env(self, variables: &[(&str, &str)]) -> Self {
        let variables = variables
            .iter()
            .map(|(name, value)| json!({ "name": name, "value": value }));
        self.container(&json!({ "env": Value::from_iter(variables) }))
    }

    pub(super) fn config_map(self, name: &str) -> Self {
        self.pod(
            &json!({ "spec": { "volumes": [{ "name": "conf", "configMap": { "name": name } }] } }),
        )
    }

    /// Gives each pod a PersistentVolume with this source.
    pub(super) fn volume(self, source: &Value) -> Self {
        Self {
            volume: Some(source.clone()),
            ..self
        }
    }

    /// Makes the workload a StatefulSet with volumes, at the port of a database.
    pub(super) fn database(self) -> Self {
        let source = json!({ "nfs": { "server": "192.0.2.9", "path": "/data" } });
        self.kind("StatefulSet").port(5432).volume(&source)
    }

    /// Gives the Service an external address.
    pub(super) fn exposed(mut self, address: &str) -> Self {
        self.service["status"] = json!({ "loadBalancer": { "ingress": [{ "ip": address }] } });
        self.service(&json!({ "type": "LoadBalancer" }))
    }
}

/// Three nodes with cluster DNS and an ingress controller, and the workloads of a test.
#[derive(Clone)]
pub(super) struct Cluster(pub(super) Vec<Value>);

impl Cluster {
    pub(super) fn of(apps: impl IntoIterator<Item = App>) -> Self {
        let ready = json!([{ "type": "Ready", "status": "True", "lastHeartbeatTime": "2026-03-02T08:00:00Z" }]);
        let node = |name: &&str| {
            object(
                "v1",
                "Node",
                name,
                &json!({ "status": { "conditions": ready } }),
            )
        };
        let mut cluster = Self(EVERYWHERE.iter().map(node).collect());
        cluster
            .0
            .push(object("v1", "Namespace", "default", &json!({})));
        cluster
            .0
            .push(object("v1", "Service", "default/kubernetes", &json!({})));
        let controller = app("edge/door", EVERYWHERE)
            .exposed(CONTROLLER_ADDRESS)
            .container(&json!({ "args": ["--controller-class=door.example/controller"] }));
        for app in [app("kube-system/kube-dns", EVERYWHERE), controller]
            .into_iter()
            .chain(apps)
        {
            cluster.add(&app);
        }
        cluster
    }

    pub(super) fn with(mut self, object: Value) -> Self {
        self.0.push(object);
        self
    }

    /// Adds an Ingress for the host `NAME.example`, whose backend is the Service `NAMESPACE/NAME`.
    pub(super) fn site(self, service: &str) -> Self {
        let name = service.split_once('/').unwrap().1;
        let path = json!({ "path": "/", "backend": { "service": { "name": name } } });
        let rule = json!({ "host": format!("{name}.example"), "http": { "paths": [path] } });
        let fields = json!({
            "spec": { "ingressClassName": "door", "rules": [rule] },
            "status": { "loadBalancer": { "ingress": [{ "ip": CONTROLLER_ADDRESS }] } },
        });
        self.with(object("networking.k8s.io/v1", "Ingress", service, &fields))
    }

    /// Changes the objects of a kind whose names start with `name`.
    pub(super) fn patch(mut self, kind: &str, name: &str, fields: &Value) -> Self {
        for object in self.0.iter_mut().filter(|it| is(it, kind, name)) {
            merge(object, fields);
        }
        self
    }

    /// Removes the objects of a kind whose names start with `name`.
    pub(super) fn without(mut self, kind: &str, name: &str) -> Self {
        self.0.retain(|it| !is(it, kind, name));
        self
    }

    fn add(&mut self, app: &App) {
        let (namespace, name) = app.name.split_once('/').unwrap();
        let own = object("v1", "Namespace", namespace, &json!({}));
        if !self.0.contains(&own) {
            self.0.push(own);
        }
        let owners = match app.kind {
            "Pod" => json!([]),
            "Deployment" => json!([{ "kind": "ReplicaSet", "name": format!("{name}-5d8") }]),
            kind => json!([{ "kind": kind, "name": name }]),
        };
        let mut addresses = Vec::new();
        for (index, node) in app.nodes.iter().enumerate() {
            let (pod_name, ip) = (
                format!("{}-{index}", app.name),
                format!("10.244.0.{}", self.0.len()),
            );
            let toleration =
                json!({ "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300 });
            let mut pod = object(
                "v1",
                "Pod",
                &pod_name,
                &json!({
                    "metadata": { "labels": { "app": name, "pod-template-hash": "5d8" }, "ownerReferences": owners },
                    "spec": { "nodeName": node, "containers": [app.container], "tolerations": [toleration] },
                    "status": { "phase": "Running", "podIP": ip, "conditions": [{ "type": "Ready", "status": "True" }] },
                }),
            );
            if let Some(source) = &app.volume {
                let claim = format!("{name}-{index}");
                pod["spec"]["volumes"] =
                    json!([{ "name": "data", "persistentVolumeClaim": { "claimName": claim } }]);
                let mut spec = json!({ "accessModes": ["ReadWriteOnce"], "claimRef": { "namespace": namespace, "name": claim } });
                merge(&mut spec, source);
                self.0.push(object(
                    "v1",
                    "PersistentVolume",
                    &claim,
                    &json!({ "spec": spec }),
                ));
            }
            merge(&mut pod, &app.pod);
            let mut target = pod["metadata"].clone();
            target["kind"] = json!("Pod");
            addresses.push(json!({ "ip": ip, "targetRef": target }));
            self.0.push(pod);
        }
        let count = json!({ "replicas": app.nodes.len() });
        if app.kind != "Pod" {
            self.0.push(object(
                "apps/v1",
                app.kind,
                app.name,
                &json!({ "spec": count, "status": count }),
            ));
        }
        let spec = json!({ "selector": { "app": name }, "clusterIP": format!("10.96.0.{}", self.0.len()) });
        let mut service = object("v1", "Service", app.name, &json!({ "spec": spec }));
        merge(&mut service, &app.service);
        self.0.push(service);
        self.0.push(object(
            "v1",
            "Endpoints",
            app.name,
            &json!({ "subsets": [{ "addresses": addresses }] }),
        ));
    }

    /// Returns the objects, followed by the API's answer that there are no further Ingresses.
    pub(super) fn dump(&self) -> String {
        format!("{}{}", list(&self.0), json!({ "kind": "IngressList" }))
    }

    pub(super) fn check(&self) -> Checked {
        check_text(self.dump())
    }

    /// Returns the default report for a terminal.
    pub(super) fn text(&self) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), self.dump()).unwrap();
        let run = command(["check", "--load", file.path().to_str().unwrap()]);
        let report = String::from_utf8(run.run().unwrap().stdout).unwrap();
        Vec::from_iter(report.split_whitespace()).join(" ")
    }
}

fn is(object: &Value, kind: &str, name: &str) -> bool {
    object["kind"] == kind
        && object["metadata"]["name"]
            .as_str()
            .unwrap()
            .starts_with(name)
}

/// The result of `quorate check --load`.
#[derive(Debug)]
pub(super) struct Checked {
    pub(super) code: i32,
    /// Null if the input was refused.
    pub(super) report: Value,
    pub(super) errors: String,
}

pub(super) fn check_path(path: &Path, args: &[&str]) -> Checked {
    let load = [
        "check",
        "--format",
        "json",
        "--load",
        path.to_str().unwrap(),
    ];
    let output = command(load.iter().chain(args)).run().unwrap();
    Checked {
        code: output.status.code().unwrap(),
        report: serde_json::from_slice(&output.stdout).unwrap_or_default(),
        errors: String::from_utf8(output.stderr).unwrap(),
    }
}

pub(super) fn check_text(contents: impl AsRef<[u8]>) -> Checked {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), contents).unwrap();
    check_path(file.path(), &[])
}

impl Checked {
    fn all(&self, key: &str) -> &[Value] {
        self.report[key]
            .as_array()
            .unwrap_or_else(|| panic!("{}", self.errors))
    }

    pub(super) fn gaps(&self) -> Vec<&str> {
        self.all("gaps")
            .iter()
            .map(|gap| gap["id"].as_str().unwrap())
            .collect()
    }

    pub(super) fn notes(&self) -> String {
        self.report["not-checked"].to_string()
    }

    /// Returns the headlines of the findings of a severity, in the report's order.
    pub(super) fn headlines(&self, severity: &str) -> Vec<&str> {
        let findings = self
            .all("findings")
            .iter()
            .filter(|it| it["severity"] == severity);
        findings
            .map(|it| it["headline"].as_str().unwrap())
            .collect()
    }

    /// Returns the IDs of the findings about single workloads, in the report's order.
    pub(super) fn ids(&self, severity: &str) -> Vec<&str> {
        let findings = self
            .all("findings")
            .iter()
            .filter(|it| it["severity"] == severity);
        let ids = findings.map(|it| it["id"].as_str().unwrap());
        ids.filter(|id| !id.ends_with(":cluster")).collect()
    }

    #[track_caller]
    pub(super) fn finding(&self, id: &str) -> &Value {
        let found = self.all("findings").iter().find(|it| it["id"] == id);
        found.unwrap_or_else(|| panic!("no {id} in {:#}", self.report["findings"]))
    }

    /// Returns the cell of the matrix for a node and the first site that it affects.
    pub(super) fn impact(&self, node: &str) -> &Value {
        let failure = self
            .all("failures")
            .iter()
            .find(|it| it["domain"]["name"] == node);
        &failure.unwrap()["impacts"][0]
    }
}
