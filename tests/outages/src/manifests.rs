//! The Kubernetes objects of an application.

use serde_json::{Map, Value, json};

use crate::application::{Application, Call, Client, SITE, Service, Source};
use crate::random::Random;

pub(crate) const IMAGE: &str = "outages:dev";
pub(crate) const HOSTNAME: &str = "kubernetes.io/hostname";

/// The part of a service's objects that a setting belongs to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Place {
    Workload,
    Pod,
    /// The start of the pod's lists.
    PodList,
    Container,
    Service,
}

/// The objects of an application.
#[derive(Clone)]
pub struct Manifests(Vec<Value>);

impl Manifests {
    /// Reads a `List` in YAML.
    pub fn parse(text: &str) -> Option<Self> {
        let list: Value = serde_saphyr::from_str(text).ok()?;
        list["items"].as_array().cloned().map(Self)
    }

    pub(crate) fn new(application: &Application, random: &mut Random) -> Self {
        let mut services: Vec<_> = application.services.iter().collect();
        let mut site = service(SITE, &services[0].name);
        site["spec"]["type"] = json!("NodePort");
        // The order of creation must not reveal who is a bystander.
        random.shuffle(&mut services);
        let mut objects = vec![site];
        objects.extend(services.iter().map(|it| service(&it.name, &it.name)));
        objects.extend(services.into_iter().flat_map(workload));
        Self(objects)
    }

    /// Merges a setting into the objects of this name, and returns whether there were any.
    pub(crate) fn set(&mut self, name: &str, place: Place, setting: &Value) -> bool {
        let (kind, pointer) = match place {
            Place::Workload => ("Deployment", "/spec"),
            Place::Pod | Place::PodList => ("Deployment", "/spec/template/spec"),
            Place::Container => ("Deployment", "/spec/template/spec/containers/0"),
            Place::Service => ("Service", "/spec"),
        };
        let is_wanted = |it: &&mut Value| it["kind"] == kind && it["metadata"]["name"] == name;
        let object = self.0.iter_mut().find(is_wanted);
        let part = object.and_then(|it| it.pointer_mut(pointer));
        let Some(part) = part else { return false };
        let mut setting = setting.clone();
        if let (Place::PodList, Value::Object(lists)) = (place, &mut setting) {
            for (name, list) in lists {
                let items = [&*list, &part[name]]
                    .into_iter()
                    .filter_map(Value::as_array);
                *list = items.flatten().cloned().collect();
            }
        }
        merge(part, &setting);
        true
    }

    /// Returns a `List` in JSON.
    pub fn text(&self) -> String {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": self.0});
        format!("{list:#}\n")
    }
}

/// Merges mappings by key, and replaces all other values.
fn merge(target: &mut Value, setting: &Value) {
    match (target, setting) {
        (Value::Object(target), Value::Object(setting)) => {
            for (key, value) in setting {
                merge(target.entry(key).or_insert(Value::Null), value);
            }
        }
        (target, setting) => target.clone_from(setting),
    }
}

fn service(name: &str, app: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"selector": {"app": app}, "ports": [{"name": "http", "port": 8080}]},
    })
}

fn call_argument(caller: &Service, call: &Call, source: &str) -> String {
    let client = match call.client {
        Client::Fresh => 'a',
        Client::Pooled => 'b',
        Client::Cached => 'c',
        Client::Once => 'd',
        Client::Patient => 'e',
        Client::Dial => 'f',
    };
    if !call.is_required {
        return format!("--call={source},{client},optional,500");
    }
    // The deepest caller gives up first, and all of them before Quorate's client does.
    let timeout = 3200 - 400 * caller.level;
    format!("--call={source},{client},required,{timeout}")
}

/// A Deployment, preceded by its Secret if it needs one.
fn workload(service: &Service) -> Vec<Value> {
    let name = &service.name;
    let mut arguments = service.arguments.clone();
    let mut variables = Vec::new();
    let mut secrets = Map::new();
    for (index, call) in service.calls.iter().enumerate() {
        let source = match call.source {
            Source::Code => call.address.chars().rev().collect(),
            Source::Variable => {
                let variable = format!("{}_ADDRESS", call.callee.to_uppercase());
                variables.push(json!({"name": variable, "value": call.address}));
                format!("env:{variable}")
            }
            Source::Secret => {
                let key = format!("UPSTREAM_{index}");
                let from = json!({"secretKeyRef": {"name": name, "key": key}});
                variables.push(json!({"name": key, "valueFrom": from}));
                secrets.insert(key.clone(), json!(call.address));
                format!("env:{key}")
            }
        };
        arguments.push(call_argument(service, call, &source));
    }
    let group = if service.is_exposed_to_fault {
        "a"
    } else {
        "b"
    };
    let home =
        json!({"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": service.home}]});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {
            "replicas": service.replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name, "group": group}},
                "spec": {
                    "terminationGracePeriodSeconds": 1,
                    "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
                        {"weight": 100, "preference": home},
                    ]}},
                    "containers": [{
                        "name": "main", "image": IMAGE, "args": arguments, "env": variables,
                        "ports": [{"containerPort": 8080}],
                        "readinessProbe": {
                            "httpGet": {"path": "/ready", "port": 8080},
                            "periodSeconds": 2, "timeoutSeconds": 2, "failureThreshold": 2,
                        },
                    }],
                },
            },
        },
    });
    if secrets.is_empty() {
        return vec![deployment];
    }
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": secrets});
    vec![secret, deployment]
}
