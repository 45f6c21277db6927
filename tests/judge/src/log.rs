//! Parses an event log, indexing requests by client and all other events by kind.

use std::collections::{BTreeMap, HashMap};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::Clock;
use crate::language::{list, text};
use crate::time::{FOREVER, Period, Periods};

const WRITER: &str = "api-writer";

/// The identity of the client that polls the API from the host.
pub(crate) fn api() -> Json {
    json!({ "probe": { "to": "api" } })
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    pub(crate) time: Period,
    pub(crate) ok: bool,
    /// Whether the request was recorded after the measurement window closed.
    pub(crate) is_late: bool,
}

/// A source of requests.
pub(crate) struct Client {
    /// The client's identity, as recorded in events.
    pub(crate) name: Json,
    /// The machine that the client runs on, or `None` for the host.
    pub(crate) machine: Option<String>,
}

/// A step, or another task of the scenario phase such as the final health check.
pub(crate) struct Span {
    pub(crate) step: Option<usize>,
    pub(crate) title: String,
    pub(crate) time: Period,
    pub(crate) verdict: String,
}

/// The fields of a request event. Most events are requests, and a struct parses faster than
/// [`Json`].
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Line<'a> {
    at: f64,
    kind: &'a str,
    latency_ms: Option<f64>,
    #[serde(default, alias = "acknowledged", alias = "outcome")]
    ok: Json,
    #[serde(default, alias = "of")]
    app: Json,
    #[serde(default)]
    from: Json,
}

pub(crate) struct Log {
    pub(crate) clock: Clock,
    /// The parsed scenario file, or null for a Rust test.
    pub(crate) scenario: Json,
    requests: HashMap<Json, Vec<Request>>,
    events: BTreeMap<String, Vec<Json>>,
}

impl Log {
    pub(crate) fn read(lines: &str, clock: Clock) -> Self {
        let mut log = Self {
            clock,
            scenario: Json::Null,
            requests: HashMap::new(),
            events: BTreeMap::new(),
        };
        for (number, line) in lines.lines().enumerate() {
            if let Some((client, request)) = request(line, !log.all("measured").is_empty()) {
                log.requests.entry(client).or_default().push(request);
                // Application writes are also kept as events, because they name the primary.
                if !line.contains("client-write") {
                    continue;
                }
            }
            if let Ok(mut event @ Json::Object(_)) = serde_json::from_str(line) {
                event["line-number"] = number.into();
                let kind = text(&event["kind"]).to_owned();
                // Faults that are reverted after the measurement count as active until the end.
                if kind != "fault" || log.all("measured").is_empty() {
                    log.events.entry(kind).or_default().push(event);
                }
            }
        }
        let started = log.last("run-started");
        if !text(&started["path"]).ends_with(".rs") {
            log.scenario = serde_saphyr::from_str(text(&started["text"])).unwrap_or_default();
            log.forbid_lost_writes();
        }
        log
    }

    /// Adds the `none-lost` invariants that a scenario has without declaring them.
    fn forbid_lost_writes(&mut self) {
        let Some(scenario) = self.scenario.as_object() else {
            return;
        };
        let clients = scenario.get("clients").and_then(Json::as_object);
        let mut names: Vec<Option<&str>> = clients
            .into_iter()
            .flatten()
            .map(|(name, _)| Some(name.as_str()))
            .collect();
        names.sort_unstable();
        names.push(None);

        let mut always = list(&self.scenario["always"]).to_vec();
        for name in names {
            let id = format!("lost-writes:{}", name.unwrap_or("kubernetes"));
            let is_accepted = self.all("gap").iter().any(|gap| gap["id"] == id.as_str());
            let is_declared = always.iter().any(|entry| {
                !entry["writes"]["none-lost"].is_null() && entry["writes"]["of"].as_str() == name
            });
            if !is_accepted && !is_declared {
                always.push(json!({ "writes": { "of": name, "none-lost": true } }));
            }
        }
        self.scenario["always"] = always.into();
    }

    pub(crate) fn all(&self, kind: &str) -> &[Json] {
        self.events.get(kind).map_or_default(Vec::as_slice)
    }

    pub(crate) fn last(&self, kind: &str) -> &Json {
        self.all(kind).last().unwrap_or(&Json::Null)
    }

    /// Returns a client's requests, ordered by end time.
    pub(crate) fn requests(&self, client: &Json) -> &[Request] {
        self.requests.get(client).map_or_default(Vec::as_slice)
    }

    /// Returns every client that has sent a request.
    pub(crate) fn all_clients(&self) -> impl Iterator<Item = Client> {
        self.requests.keys().map(|name| {
            let places = [
                &name["probe"]["from"],
                &name["client"][1],
                &name["reader"][1],
                &name["reused-api"][0]["probe"]["from"],
            ];
            Client {
                name: name.clone(),
                machine: places.into_iter().find_map(Json::as_str).map(str::to_owned),
            }
        })
    }

    pub(crate) fn measured(&self) -> Period {
        from_to(self.last("measured"))
    }

    pub(crate) fn steps_ended(&self) -> f64 {
        float(&self.last("measured")["steps-ended"])
    }

    /// Returns the end of the last step before the measurement, according to the steps' own spans.
    pub(crate) fn last_step_ended(&self) -> f64 {
        let measured = self.measured();
        let spans = self.spans();
        let steps = spans
            .iter()
            .filter(|span| span.step.is_some() && span.time.start <= measured.end);
        steps
            .map(|step| step.time.end)
            .fold(measured.start, f64::max)
    }

    pub(crate) fn stalls(&self) -> Periods {
        self.all("stall").iter().map(from_to).collect()
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        let mut spans = Vec::new();
        for start in self
            .all("span-started")
            .iter()
            .filter(|event| event["phase"] == "scenario")
        {
            let end = self
                .all("span-ended")
                .iter()
                .find(|event| event["span"] == start["span"]);
            spans.push(Span {
                step: start["step"].as_u64().map(|step| step as usize),
                title: text(&start["title"]).to_owned(),
                time: Period::new(at(start), end.map_or(FOREVER, at)),
                verdict: end
                    .map_or("interrupted", |event| text(&event["verdict"]))
                    .to_owned(),
            });
        }
        spans
    }

    /// Resolves a target to machine names. Returns `None` for unsupported targets, such as
    /// selectors.
    pub(crate) fn machines(&self, target: &Json) -> Option<Vec<&str>> {
        let each = list(target).iter().map(|item| self.group(text(item)));
        let groups: Vec<_> = each.collect();
        groups
            .iter()
            .all(|group| !group.is_empty())
            .then(|| groups.concat())
    }

    /// Resolves a group such as `masters`, or a single machine name.
    pub(crate) fn group(&self, group: &str) -> Vec<&str> {
        let mut machines = Vec::new();
        for (key, value) in self.last("settings")["settings"]
            .as_object()
            .into_iter()
            .flatten()
        {
            let Some(name) = key
                .strip_prefix("machines.")
                .filter(|name| !name.contains('.'))
            else {
                continue;
            };
            let role = text(value).split(',').next().unwrap_or_default();
            let belongs = match group {
                "masters" | "all-masters" | "control-plane" => role == "master",
                "workers" => role == "worker",
                "nodes" => role == "master" || role == "worker",
                "etcd" | "balancer" => role == group,
                _ => group == "machines" || group == name,
            };
            machines.extend(belongs.then_some(name));
        }
        if group == "etcd" && machines.is_empty() {
            return self.group("masters");
        }
        machines
    }

    /// Returns the clients of a threshold. For `api`, these include one reused connection per
    /// master from each location.
    pub(crate) fn threshold_clients(&self, subject: &str, keys: &Json) -> Option<Vec<Client>> {
        if subject != "api" {
            return self.clients(subject, keys);
        }
        let mut route = keys.clone();
        route["connection"] = "new".into();
        let mut clients = Vec::new();
        for new in self.named_clients(subject, &route)? {
            if keys["connection"] != "new" {
                clients.extend(self.group("masters").iter().map(|master| Client {
                    name: json!({ "reused-api": [new.name, master] }),
                    machine: new.machine.clone(),
                }));
            }
            if keys["connection"] != "reused" {
                clients.push(new);
            }
        }
        self.if_known(clients)
    }

    /// Returns the clients that `keys` select, or `None` if they cannot be identified.
    pub(crate) fn clients(&self, subject: &str, keys: &Json) -> Option<Vec<Client>> {
        let clients = self.named_clients(subject, keys)?;
        if keys["of"].is_string() {
            return Some(clients);
        }
        self.if_known(clients)
    }

    fn named_clients(&self, subject: &str, keys: &Json) -> Option<Vec<Client>> {
        if subject == "journey" {
            return self.journey_clients(&keys["name"]);
        }
        let from = self.machines(&keys["from"])?;
        if let Some(application) = keys["of"].as_str() {
            let mut nodes = self.machines(&self.scenario["clients"][application]["from"])?;
            let host = (nodes.is_empty() && from.is_empty()).then_some(None);
            nodes.retain(|node| from.is_empty() || from.contains(node));
            let clients = nodes.into_iter().map(Some).chain(host).map(|node| Client {
                name: json!({ "client": [application, node] }),
                machine: node.map(str::to_owned),
            });
            return Some(clients.collect());
        }
        let kinds = ["ingress", "httproute", "service"];
        let named = kinds.into_iter().find(|kind| keys[kind].is_string());
        if subject == "sites" || named.is_some() {
            return self.site_clients(named, keys);
        }
        let to = match subject {
            "api" if self.last("settings")["settings"]["load-balancer.on"] == "workers" => {
                return None;
            }
            "writes" | "watch" => {
                return Some(vec![Client {
                    name: WRITER.into(),
                    machine: None,
                }]);
            }
            "api" => json!("api"),
            "lookup" => json!({ "lookup": keys["name"] }),
            "http" => json!({ "http": keys.get("url").unwrap_or(&keys["address"]) }),
            _ => json!({ "tcp": keys["address"] }),
        };
        let mut probe = json!({ "to": to });
        for key in ["headers", "rate"] {
            if let Some(value) = keys.get(key) {
                probe[key] = value.clone();
            }
        }
        for key in ["method", "body", "status", "contains"] {
            if let Some(value) = keys.get(key) {
                probe["exchange"][key] = value.clone();
            }
        }
        if keys["connection"] == "reused" {
            probe["reused"] = true.into();
        }
        let in_pods = from.iter().map(|&node| {
            let mut probe = probe.clone();
            probe["from"] = node.into();
            Client {
                name: json!({ "probe": probe }),
                machine: Some(node.to_owned()),
            }
        });
        let host = from.is_empty().then(|| Client {
            name: json!({ "probe": probe }),
            machine: None,
        });
        Some(in_pods.chain(host).collect())
    }

    /// Returns the clients that ran the journey `name`, or `None` if none did.
    fn journey_clients(&self, name: &Json) -> Option<Vec<Client>> {
        let all = self.requests.keys();
        let named = all.filter(|client| client["probe"]["journey"] == *name);
        let clients = Vec::from_iter(named.map(|client| Client {
            name: client.clone(),
            machine: client["probe"]["from"].as_str().map(str::to_owned),
        }));
        (!clients.is_empty()).then_some(clients)
    }

    /// Returns the client of the site that `keys` name under `kind`, or all discovered clients.
    fn site_clients(&self, kind: Option<&str>, keys: &Json) -> Option<Vec<Client>> {
        let clients = self.all("site").iter().map(|event| &event["client"]);
        let clients = clients.filter(|client| {
            let site = &client["probe"]["to"]["site"];
            site["is-discovered"] == kind.is_none()
                && client["probe"]["journey"].is_null()
                && kind
                    .is_none_or(|kind| site["entry"] == json!({ "kind": kind, "name": keys[kind] }))
        });
        let stand_ins = self.all("stand-in").iter().map(|event| &event["client"]);
        let clients = clients.chain(stand_ins.filter(|_| kind.is_none()));
        let clients = Vec::from_iter(clients.map(|name| Client {
            name: name.clone(),
            machine: name["client"][1].as_str().map(str::to_owned),
        }));
        // Several clients of one site cannot be told apart here.
        (clients.len() == 1 || kind.is_none() && !clients.is_empty()).then_some(clients)
    }

    /// Returns `None` if one of the clients sent no request in a real run, which suggests that this
    /// crate derived the wrong identity for it.
    fn if_known(&self, clients: Vec<Client>) -> Option<Vec<Client>> {
        let are_known = clients
            .iter()
            .all(|client| self.requests.contains_key(&client.name));
        (self.clock == Clock::Simulated || are_known).then_some(clients)
    }
}

fn request(line: &str, is_late: bool) -> Option<(Json, Request)> {
    let line: Line<'_> = serde_json::from_str(line).ok()?;
    let client = match line.kind {
        "api-sample" => api(),
        "write" => WRITER.into(),
        "app-sample" => line.app,
        "client-write" => json!({ "client": [line.app, line.from] }),
        _ => return None,
    };
    let time = Period::new(line.at - line.latency_ms? / 1e3, line.at);
    let ok = line.ok == true || line.ok == "acknowledged";
    Some((client, Request { time, ok, is_late }))
}

fn from_to(event: &Json) -> Period {
    Period::new(float(&event["from"]), float(&event["to"]))
}

pub(crate) fn float(value: &Json) -> f64 {
    value.as_f64().unwrap_or_default()
}

pub(crate) fn at(event: &Json) -> f64 {
    float(&event["at"])
}

/// Returns an event's place in the log, which also orders the events of one instant.
pub(crate) fn position(event: &Json) -> f64 {
    float(&event["line-number"])
}

/// Converts a wall-clock field of an event to seconds since the start of the run.
pub(crate) fn wall_time(event: &Json, key: &str) -> Option<f64> {
    let now: Timestamp = text(&event["wall"]).parse().ok()?;
    let then: Timestamp = text(&event[key]).parse().ok()?;
    Some(at(event) - now.duration_since(then).as_secs_f64())
}
