//! A scenario that is written in Rust. A test says the same as a scenario file, and the same
//! decoders read it. But its steps arrive one by one, and their places are lines of Rust code.

use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::source::{Place, Source};
use quorate_model::text::format_duration;
use quorate_observers::client::{Factory, Kind};
use quorate_steps::constructors::{Check, Clients, factory_of, json_of, merged};
use quorate_syntax::{MapEntry, Node, Problems, Resolver, Value, finish, known_failure};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::file::decode_scenario;
use super::{LoadedScenario, StepSource};

/// A part of a scenario, and the code that has written it.
#[derive(Debug, Clone)]
pub struct Written {
    /// What a scenario file would say.
    pub value: Json,
    /// The code.
    pub at: &'static Location<'static>,
}

/// What a test says before its first step.
#[derive(Debug, Clone)]
pub struct TestDeclaration {
    /// The name or the path of its topology.
    pub topology: Written,
    /// The paths of the parts of its workload.
    pub workload: Vec<Written>,
    /// Its images that no registry has.
    pub images: Vec<Written>,
    /// The clients of each application, with its name.
    pub clients: Vec<DeclaredClients>,
    /// Its invariants.
    pub always: Vec<Written>,
    /// Steps that the cluster must be built for.
    pub announced: Vec<Written>,
    /// The steps that run at the end, whatever has happened.
    pub finally: Vec<Written>,
    /// What keeps the cluster busy.
    pub load: Option<Written>,
}

/// The clients of an application in a test.
#[derive(Debug, Clone)]
pub struct DeclaredClients {
    name: String,
    settings: Written,
    factory: Option<Factory>,
}

impl DeclaredClients {
    /// Clients that the caller has written.
    #[track_caller]
    pub fn here(name: &str, clients: Clients) -> Self {
        Self {
            name: name.to_owned(),
            settings: Written::here(&clients),
            factory: factory_of(clients),
        }
    }
}

impl TestDeclaration {
    /// Reads it as the scenario of the test with this name.
    ///
    /// # Errors
    /// All errors and warnings about the test and its topology.
    pub fn load(&self, name: &str, resolver: &dyn Resolver) -> Result<LoadedScenario, Problems> {
        let node = self.node();
        let decode =
            |problems: &mut Problems| decode_scenario(&node, StepSource::Test, resolver, problems);
        let (mut scenario, warnings) = finish(decode)?;
        name.clone_into(&mut scenario.name);
        for (spec, written) in scenario.clients.iter_mut().zip(&self.clients) {
            if let Some(factory) = &written.factory {
                spec.kind = Kind::Rust(factory.clone());
            }
        }
        Ok(LoadedScenario { scenario, warnings })
    }

    /// What a scenario file would contain.
    fn node(&self) -> Node {
        let place = place(self.topology.at);
        let here = |value| Node {
            place: place.clone(),
            value,
        };
        let list = |all: &[Written]| here(Value::List(all.iter().map(Written::node).collect()));
        // A scenario needs a step. This one stands for those that the test will take.
        let mut steps = vec![node(&json!({ "hold": "1s" }), &place)];
        steps.extend(self.announced.iter().map(Written::node));
        let mut entries = vec![
            entry("name", node(&json!("test"), &place)),
            entry("topology", self.topology.node()),
            entry("steps", here(Value::List(steps))),
        ];
        if !self.workload.is_empty() {
            entries.push(entry("workload", list(&self.workload)));
        }
        if !self.images.is_empty() {
            entries.push(entry("images", list(&self.images)));
        }
        if !self.clients.is_empty() {
            let each = self
                .clients
                .iter()
                .map(|it| entry(&it.name, it.settings.node()));
            entries.push(entry("clients", here(Value::Map(each.collect()))));
        }
        if !self.always.is_empty() {
            entries.push(entry("always", list(&self.always)));
        }
        if !self.finally.is_empty() {
            entries.push(entry("finally", list(&self.finally)));
        }
        entries.extend(self.load.iter().map(|load| entry("load", load.node())));
        here(Value::Map(entries))
    }
}

impl Written {
    /// A value that the caller has written.
    #[track_caller]
    pub fn here(value: impl Serialize) -> Self {
        Self {
            value: json!(value),
            at: Location::caller(),
        }
    }

    /// The step `expect`.
    #[track_caller]
    pub fn expect(check: Check, within: Duration) -> Self {
        Self::here(
            json!({ "expect": merged(json_of(check), json!({ "within": format_duration(within) })) }),
        )
    }

    /// The step `hold` with a check.
    #[track_caller]
    pub fn hold(check: Check, time: Duration) -> Self {
        let time = json!({ "for": format_duration(time) });
        Self::here(json!({ "hold": merged(time, json_of(check)) }))
    }

    /// The step `hold` without a check.
    #[track_caller]
    pub fn wait(time: Duration) -> Self {
        Self::here(json!({ "hold": format_duration(time) }))
    }

    /// Says that the step fails because of the open bug at this link.
    #[must_use]
    pub fn known_failure(mut self, link: &str) -> Self {
        self.value[known_failure::KEY] = json!(link);
        self
    }

    pub(crate) fn node(&self) -> Node {
        node(&self.value, &place(self.at))
    }
}

/// The rest of the line that begins at this location.
pub(crate) fn place(at: &Location<'_>) -> Place {
    let source: Arc<Source> = Source::of_code(at);
    let line = source.line(at.line() as usize - 1);
    let indent = line.column() - 1;
    let start = line.start - indent + at.column() as usize - 1;
    Place::new(&source, start.min(line.end), line.end)
}

fn entry(key: &str, value: Node) -> MapEntry {
    MapEntry {
        key: key.to_owned(),
        place: value.place.clone(),
        value,
    }
}

/// A value whose parts all have the same place.
fn node(value: &Json, place: &Place) -> Node {
    let value = match value {
        Json::Null => Value::Null,
        Json::String(text) => Value::Scalar(text.clone()),
        Json::Bool(_) | Json::Number(_) => Value::Scalar(value.to_string()),
        Json::Array(items) => Value::List(items.iter().map(|item| node(item, place)).collect()),
        Json::Object(map) => Value::Map(
            map.iter()
                .map(|(key, value)| entry(key, node(value, place)))
                .collect(),
        ),
    };
    Node {
        place: place.clone(),
        value,
    }
}
