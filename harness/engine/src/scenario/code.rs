//! Scenarios defined by Rust tests. The test's values are converted to the node tree of a scenario
//! file and go through the same decoders, with errors pointing at lines of Rust code.

use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::source::{Place, Source};
use quorate_model::text::format_duration;
use quorate_observers::client::{Factory, Kind};
use quorate_observers::probe::journey::JourneyClosure;
use quorate_steps::check::journey;
use quorate_steps::constructors::{Check, Clients, factory_of, json_of, merged};
use quorate_syntax::{MapEntry, Node, Problems, Resolver, Value, finish, known_failure};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::file::decode_scenario;
use super::{LoadedScenario, StepSource};

/// A scenario fragment, such as a step, and the call site that created it.
#[derive(Debug, Clone)]
pub struct Fragment {
    /// The fragment, in the structure of a scenario file.
    pub value: Json,
    /// The call site in the test.
    pub at: &'static Location<'static>,
}

/// The settings that a Rust test declares before its first step.
#[derive(Debug, Clone)]
pub struct TestDeclaration {
    /// The name or path of the topology.
    pub topology: Fragment,
    /// The manifests, charts and other workload parts to install.
    pub workload: Vec<Fragment>,
    /// Local images that are not available from a registry.
    pub images: Vec<Fragment>,
    /// The clients of each application.
    pub clients: Vec<DeclaredClients>,
    /// The journeys that the test implements.
    pub journeys: Vec<DeclaredJourney>,
    /// The invariants.
    pub always: Vec<Fragment>,
    /// Steps declared in advance because they affect how the cluster is built, such as `upgrade`.
    pub announced: Vec<Fragment>,
    /// Cleanup steps, which run regardless of the verdict.
    pub finally: Vec<Fragment>,
    /// The background load.
    pub load: Option<Fragment>,
    /// The accepted gaps.
    pub accepted: Vec<Fragment>,
}

/// The clients that a Rust test declares for one application.
#[derive(Debug, Clone)]
pub struct DeclaredClients {
    name: String,
    settings: Fragment,
    factory: Option<Factory>,
}

impl DeclaredClients {
    /// Declares the clients of the application `name` at the caller's location.
    #[track_caller]
    pub fn here(name: &str, clients: Clients) -> Self {
        Self {
            name: name.to_owned(),
            settings: Fragment::here(&clients),
            factory: factory_of(clients),
        }
    }
}

/// A journey that a Rust test implements with a closure.
#[derive(Debug, Clone)]
pub struct DeclaredJourney {
    /// The name by which an invariant refers to the journey.
    pub name: String,
    /// The closure that runs in place of a command.
    pub closure: JourneyClosure,
    /// The call site in the test.
    pub at: &'static Location<'static>,
}

impl TestDeclaration {
    /// Converts the declaration to a scenario called `name`.
    ///
    /// # Errors
    /// Returns all errors and warnings if the declaration or its topology is invalid.
    pub fn load(&self, name: &str, resolver: &dyn Resolver) -> Result<LoadedScenario, Problems> {
        let decode = |problems: &mut Problems| {
            let node = self.with_placeholder_commands(problems)?.node();
            decode_scenario(&node, StepSource::Test, resolver, problems)
        };
        let (mut scenario, warnings) = finish(decode)?;
        name.clone_into(&mut scenario.name);
        for (spec, written) in scenario.clients.iter_mut().zip(&self.clients) {
            if let Some(factory) = &written.factory {
                spec.kind = Kind::Rust(factory.clone());
            }
        }
        for DeclaredJourney { name, closure, .. } in &self.journeys {
            scenario.closures.insert(name.clone(), closure.clone());
        }
        Ok(LoadedScenario { scenario, warnings })
    }

    /// Gives each closure's journey the `run` key that the decoder requires. It never runs.
    fn with_placeholder_commands(&self, problems: &mut Problems) -> Option<Self> {
        let mut declaration = self.clone();
        for DeclaredJourney { name, at, .. } in &self.journeys {
            let invariants = declaration.always.iter_mut();
            let mut journeys = invariants.filter_map(|always| always.value.get_mut(journey::KEY));
            match journeys.find(|journey| journey["name"] == *name) {
                Some(journey) if journey.get("run").is_none() => journey["run"] = json!("false"),
                _ => {
                    problems
                        .error(&place(at), format!("no invariant uses the closure of `{name}`"))
                        .fix(format!(
                            "add `.always(Requests::journey(\"{name}\").to_ingress(…).outage_below(…))`, \
                             without `run`"
                        ));
                    return None;
                }
            }
        }
        Some(declaration)
    }

    /// Builds the node tree of the equivalent scenario file.
    fn node(&self) -> Node {
        let place = place(self.topology.at);
        let here = |value| Node {
            is_plain: true,
            place: place.clone(),
            value,
        };
        let list = |all: &[Fragment]| here(Value::List(all.iter().map(Fragment::node).collect()));
        // The decoder requires at least one step, so add a placeholder.
        let mut steps = vec![node(&json!({ "hold": "1s" }), &place)];
        steps.extend(self.announced.iter().map(Fragment::node));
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
                .map(|clients| entry(&clients.name, clients.settings.node()));
            entries.push(entry("clients", here(Value::Map(each.collect()))));
        }
        if !self.always.is_empty() {
            entries.push(entry("always", list(&self.always)));
        }
        if !self.finally.is_empty() {
            entries.push(entry("finally", list(&self.finally)));
        }
        if !self.accepted.is_empty() {
            entries.push(entry("accept", list(&self.accepted)));
        }
        entries.extend(self.load.iter().map(|load| entry("load", load.node())));
        here(Value::Map(entries))
    }
}

impl Fragment {
    /// Serializes `value` and attaches the caller's location.
    #[track_caller]
    pub fn here(value: impl Serialize) -> Self {
        Self {
            value: json!(value),
            at: Location::caller(),
        }
    }

    /// Creates an `expect` step.
    #[track_caller]
    pub fn expect(check: Check, within: Duration) -> Self {
        Self::here(
            json!({ "expect": merged(json_of(check), json!({ "within": format_duration(within) })) }),
        )
    }

    /// Creates a `hold` step with a check.
    #[track_caller]
    pub fn hold(check: Check, time: Duration) -> Self {
        let time = json!({ "for": format_duration(time) });
        Self::here(json!({ "hold": merged(time, json_of(check)) }))
    }

    /// Creates a `hold` step that only waits.
    #[track_caller]
    pub fn wait(time: Duration) -> Self {
        Self::here(json!({ "hold": format_duration(time) }))
    }

    /// Marks the step as expected to fail because of the open bug at the URL `link`.
    #[must_use]
    pub fn known_failure(mut self, link: &str) -> Self {
        self.value[known_failure::KEY] = json!(link);
        self
    }

    pub(crate) fn node(&self) -> Node {
        let node = node(&self.value, &place(self.at));
        quorate_syntax::yaml::learn_secrets(&node);
        node
    }
}

/// Returns the source range from `at` to the end of its line.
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

/// Converts JSON to a node tree in which every node has the position `place`.
fn node(value: &Json, place: &Place) -> Node {
    let is_plain = !value.is_string();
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
        is_plain,
        place: place.clone(),
        value,
    }
}
