//! The keys of `journey`. One check or threshold defines a journey with `run`, and the others need
//! only its name.

use std::collections::BTreeMap;
use std::time::Duration;

use http::uri::Authority;
use quorate_model::text::{format_duration, quoted};
use quorate_model::{Journey, JourneyScript, Probe, SecretKey};
use quorate_syntax::command::{self, CommandLocation};
use quorate_syntax::table::{Field, Fields, at_most, number_schema, text_schema};
use quorate_syntax::{MapEntry, Node, Problems, Scope, Value, did_you_mean, duration, flow, name};
use serde_json::json;

use super::exchange::MAX_REQUESTS;
use crate::secret_key;

/// The key of a journey's check or thresholds.
pub const KEY: &str = "journey";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// An execution that hangs must fail before its checks have been unknown for too long.
const MAX_TIMEOUT: Duration = Duration::from_secs(25);
const MAX_VARIABLES: usize = 20;
/// The variables that Quorate sets for each execution.
const OWN_VARIABLES: [&str; 5] = ["URL", "HOST", "PORT", "ID", "TMPDIR"];
/// The keys that belong to one check or threshold, and not to the journey's definition.
const OWN_KEYS: [&str; 4] = [
    "is",
    "outage-below",
    "error-rate-below",
    "latency-p99-below",
];

pub(super) const NAME: Field = Field::required(
    "name: login",
    "Name of the journey in reports and baselines. Other checks and thresholds need only this key",
    name::label_schema,
);
pub(super) const RUN: Field = Field::optional(
    "run: hurl login.hurl",
    "Bash command that succeeds if a user can use the site. It runs on the host, in the \
     scenario's directory",
    text_schema,
);
pub(super) const HOST: Field = Field::optional(
    "host: shop.example.com",
    "Host name in `$URL`. It selects the rule of a site that has several",
    text_schema,
);
pub(super) const ENV: Field = Field::optional(
    "env: { PASSWORD: { secret: shop-user, key: password } }",
    "Environment variables whose values come from Secrets",
    || json!({ "type": "object", "additionalProperties": secret_key::PASSWORD.table.schema() }),
);
pub(super) const TIMEOUT: Field = Field::optional(
    "timeout: 20s",
    "Time after which an execution is killed and counts as failed, up to 25s. Default: 10s",
    duration::schema,
);
pub(super) const RATE: Field = Field::optional(
    "rate: 2",
    "Executions to start per second. Default: 1",
    || number_schema(1, MAX_REQUESTS),
);

/// Registers the first definition of each journey in `node`, which holds invariants or steps.
pub fn declare(node: &Node, scope: &mut Scope) {
    if let Some(journey) = node.get(KEY)
        && let Some(name) = journey.get("name").and_then(Node::scalar)
        && journey.get("run").is_some()
    {
        let definition = definition_in(journey).cloned().collect();
        scope.journeys.entry(name.to_owned()).or_insert(definition);
    }
    let values = node.entries().into_iter().flatten().map(|it| &it.value);
    for child in values.chain(node.items().into_iter().flatten()) {
        declare(child, scope);
    }
}

fn definition_in(journey: &Node) -> impl Iterator<Item = &MapEntry> {
    let entries = journey.entries().into_iter().flatten();
    entries.filter(|entry| !OWN_KEYS.contains(&entry.key.as_str()))
}

/// Returns the value of the key `subject`. If that is a journey, adds the keys of its definition.
pub(super) fn with_definition(
    subject: &str,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Node> {
    let name = node.get("name").filter(|_| subject == KEY);
    let Some((name, place)) = name.and_then(|name| Some((name.scalar()?, &name.place))) else {
        return Some(node.clone());
    };
    let Some(definition) = scope.journeys.get(name) else {
        if definition_in(node).count() > 1 {
            return Some(node.clone());
        }
        let fix = did_you_mean(name, scope.journeys.keys().map(String::as_str));
        let example = format!("journey: {{ name: {name}, run: ./{name}.sh, ingress: shop }}");
        problems
            .error(place, format!("no journey is named {}", quoted(name)))
            .fix(fix.unwrap_or_else(|| format!("define it here, as in `{example}`")));
        return None;
    };
    let is_defined = |entry: &MapEntry| {
        let written = flow::entry(entry);
        definition.iter().any(|it| flow::entry(it) == written)
    };
    if let Some(other) = definition_in(node).find(|entry| !is_defined(entry)) {
        let line = definition[0].place.line_number();
        let problem = format!(
            "the journey {} is defined on line {line}, without this setting",
            quoted(name)
        );
        problems.error(&other.place, problem).fix(
            "write all of a journey's settings in its first definition, or choose another name",
        );
        return None;
    }
    let mut entries = node.entries()?.to_vec();
    let inherited = definition.iter().filter(|it| node.get(&it.key).is_none());
    entries.extend(inherited.cloned());
    Some(Node {
        value: Value::Map(entries),
        ..node.clone()
    })
}

/// Decodes the keys that make `probe` a journey.
pub(super) fn decode_into(
    probe: &mut Probe,
    fields: &Fields<'_>,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<()> {
    let name = fields.read("name", problems, |node, problems| {
        name::decode_label(node, "a journey", problems)
    });
    if let Some(host) = fields.read("host", problems, decode_host) {
        probe.set_header("Host", host);
    }
    let env = fields.read("env", problems, |node, problems| {
        decode_env(node, scope, problems)
    });
    let timeout = fields.read("timeout", problems, decode_timeout);
    let Some(run) = fields.get("run") else {
        problems
            .error(fields.place(), "this journey has no command")
            .fix(format!("add one, as in `{}`", RUN.example));
        return None;
    };
    let script = JourneyScript {
        command: command::decode(run, CommandLocation::OnHost, problems)?,
        directory: run.place.source.directory().to_owned(),
        env: env.unwrap_or_default(),
        timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
    };
    probe.journey = Some(Box::new(Journey {
        name: name?,
        script: script.into(),
    }));
    Some(())
}

fn decode_host<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a str> {
    let fix = format!("for example, write `{}`", HOST.example);
    node.parse("a host name", &fix, problems, |host| {
        (host.parse::<Authority>().is_ok() && !host.contains('@')).then_some(host)
    })
}

fn decode_timeout(node: &Node, problems: &mut Problems) -> Option<Duration> {
    let timeout = duration::decode(node, problems)?;
    if timeout > MAX_TIMEOUT {
        let max = format_duration(MAX_TIMEOUT);
        problems
            .error(&node.place, format!("a journey may take at most {max}"))
            .fix(format!(
                "write `timeout: {max}`, and split a longer journey into several"
            ));
    }
    Some(timeout)
}

fn decode_env(
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<BTreeMap<String, SecretKey>> {
    at_most(node, MAX_VARIABLES, "variables", problems)?;
    let Some(entries) = node.entries() else {
        let fix = format!("for example, write `{}`", ENV.example);
        node.expected("a mapping", problems).fix(fix);
        return None;
    };
    let mut env = BTreeMap::new();
    for MapEntry { key, place, value } in entries {
        let is_name = key.starts_with(|c: char| !c.is_ascii_digit())
            && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_name || OWN_VARIABLES.contains(&key.as_str()) {
            problems
                .error(place, format!("a journey cannot set the variable {}", quoted(key)))
                .fix("use letters, digits and `_`, and none of `URL`, `HOST`, `PORT`, `ID` and `TMPDIR`");
        }
        let secret = secret_key::PASSWORD.decode(value, scope, problems);
        env.extend(secret.map(|secret| (key.clone(), secret)));
    }
    Some(env)
}
