//! Tab completion for keys and values, driven by the scenario JSON Schema.

use std::collections::BTreeSet;

use quorate_engine::scenario::SCENARIO;
use quorate_model::{Cluster, SelectorRule};
use quorate_syntax::target;
use serde_json::{Value as Json, json};

use crate::command::{COMMANDS, PROBES};

#[derive(Debug, Default)]
pub(crate) struct Completer {
    /// The schema of one line of input.
    schema: Json,
    targets: Vec<String>,
}

/// The cursor's position within a partial line of YAML.
struct Position<'a> {
    /// The keys seen so far in each open mapping, outermost first.
    mappings: Vec<Vec<&'a str>>,
    is_in_value: bool,
    /// The partial word before the cursor.
    word: &'a str,
}

impl Completer {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let scenario = &SCENARIO.schema()["properties"];
        let steps = &scenario["steps"]["items"];
        let checks = value_schemas(&alternatives(steps), "expect");
        let mut clients = json!({});
        for key in PROBES {
            clients[key] = json!({ "anyOf": value_schemas(&checks, key) });
        }
        let machines = cluster.machines.keys().map(|name| name.as_str());
        let selections = SelectorRule::KEYWORDS
            .iter()
            .filter(|(_, rule)| *rule != SelectorRule::Except)
            .map(|(word, _)| *word);
        let targets = machines
            .chain(target::GROUPS)
            .chain(selections)
            .chain([target::CHOSEN]);
        Self {
            schema: json!({ "anyOf": [steps, { "properties": clients }] }),
            targets: targets.map(str::to_owned).collect(),
        }
    }

    /// Returns the text to append to `line` (the candidates' common prefix), and all candidates.
    pub(crate) fn complete(&self, line: &str) -> (String, Vec<String>) {
        let position = Position::after(line);
        let mut words = self.candidates_at(&position);
        words.retain(|word| word.starts_with(position.word));
        let (Some(first), Some(last)) = (words.first(), words.last()) else {
            return Default::default();
        };
        let common = first
            .chars()
            .zip(last.chars())
            .take_while(|(one, other)| one == other);
        (
            common
                .skip(position.word.chars().count())
                .map(|(letter, _)| letter)
                .collect(),
            words
                .iter()
                .map(|word| word.trim_end_matches([':', ' ']).to_owned())
                .collect(),
        )
    }

    fn candidates_at(&self, position: &Position<'_>) -> BTreeSet<String> {
        let mut schemas = alternatives(&self.schema);
        for (depth, keys) in position.mappings.iter().enumerate() {
            schemas.retain(|schema| {
                keys.iter()
                    .all(|key| !value_schemas(&[schema], key).is_empty())
            });
            if depth + 1 == position.mappings.len() && !position.is_in_value {
                let known = schemas
                    .iter()
                    .filter_map(|schema| schema["properties"].as_object())
                    .flat_map(|properties| properties.keys());
                let unused =
                    known.filter(|key| !keys.contains(&key.as_str()) && *key != "known-failure");
                let commands = COMMANDS
                    .iter()
                    .filter(|_| depth == 0)
                    .map(|command| format!("{command} "));
                return unused
                    .map(|key| format!("{key}: "))
                    .chain(commands)
                    .collect();
            }
            schemas = value_schemas(&schemas, keys.last().unwrap_or(&""));
        }
        schemas
            .into_iter()
            .flat_map(|schema| self.schema_values(schema))
            .collect()
    }

    fn schema_values(&self, schema: &Json) -> Vec<String> {
        if [target::schema(), target::peers_schema()]
            .iter()
            .any(|target_schema| target_schema["oneOf"][0] == *schema)
        {
            return self.targets.clone();
        }
        let listed = ["enum", "examples"]
            .into_iter()
            .filter_map(|key| schema[key].as_array())
            .flatten();
        let words = listed.chain([&schema["const"]]).filter_map(Json::as_str);
        words
            .chain((schema["type"] == "object").then_some("{ "))
            .map(str::to_owned)
            .collect()
    }
}

/// Flattens nested `oneOf` and `anyOf` into a list that also includes `schema` itself.
fn alternatives(schema: &Json) -> Vec<&Json> {
    let lists = ["oneOf", "anyOf"]
        .into_iter()
        .filter_map(|key| schema[key].as_array());
    lists
        .flatten()
        .flat_map(alternatives)
        .chain([schema])
        .collect()
}

/// Returns the flattened schemas that `schemas` allow for the value of `key`.
fn value_schemas<'a>(schemas: &[&'a Json], key: &str) -> Vec<&'a Json> {
    let values = schemas.iter().map(|schema| {
        schema["properties"]
            .get(key)
            .unwrap_or(&schema["additionalProperties"])
    });
    values
        .filter(|schema| schema.is_object())
        .flat_map(alternatives)
        .collect()
}

impl<'a> Position<'a> {
    /// Finds the position at the end of `line`. The line is incomplete, so a YAML parser cannot
    /// help.
    fn after(line: &'a str) -> Self {
        let mut position = Self {
            mappings: vec![Vec::new()],
            is_in_value: false,
            word: "",
        };
        let mut is_in_list = false;
        for token in line.split_inclusive(['{', '}', '[', ']', ',', ' ']) {
            position.word = "";
            match token.chars().next_back() {
                Some('{') => {
                    position.mappings.push(Vec::new());
                    position.is_in_value = false;
                }
                Some('}') => _ = position.mappings.pop(),
                Some(bracket @ ('[' | ']')) => is_in_list = bracket == '[',
                Some(',') => position.is_in_value = is_in_list,
                Some(' ') => {
                    if let (Some(key), Some(keys)) =
                        (token.strip_suffix(": "), position.mappings.last_mut())
                    {
                        keys.push(key);
                        position.is_in_value = true;
                    }
                }
                _ => position.word = token,
            }
        }
        position
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::cluster;

    #[test]
    fn complete_suggests_keys_and_values_in_context() {
        let completer = Completer::new(&cluster());
        for (line, addition) in [
            ("iso", "late: "),
            ("sa", "ve "),
            ("kill: etcd-", "leader"),
            ("kill: [master1, ba", "lancer"),
            ("expect: ", "{ "),
            ("expect: { node: cho", "sen"),
            ("expect: { node: master2, is: n", "ot-ready"),
            ("expect: { nodes: ready, w", "ithin: "),
            ("stop-service: { service: kube-s", "cheduler"),
            ("http: { url: http://a/, con", "nection: "),
            ("hold: mas", ""),
            ("}} ü", ""),
        ] {
            assert_eq!(completer.complete(line).0, addition, "{line}");
        }
        assert_eq!(
            completer.complete("kill: mas").1,
            ["master1", "master2", "master3", "masters"]
        );
    }
}
