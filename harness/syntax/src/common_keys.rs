//! Helpers for keys that any step or invariant can have, such as `known-failure`.

use serde_json::Value as Json;

use crate::{Node, Value};

/// Returns a copy of a step or invariant with `key` removed.
pub fn without(node: &Node, key: &str) -> Node {
    let mut rest = node.clone();
    // Keep the key if it is the only one, so that it is reported as misplaced.
    if let Value::Map(entries) = &mut rest.value
        && entries.len() > 1
    {
        entries.retain(|entry| entry.key != key);
    }
    rest
}

/// Adds `key`, whose value has the schema `value`, to every mapping that `schema` allows.
pub fn allowed_in(mut schema: Json, key: &str, value: &Json) -> Json {
    for list in ["oneOf", "anyOf"] {
        let alternatives = schema.get_mut(list).and_then(Json::as_array_mut);
        for alternative in alternatives.into_iter().flatten() {
            *alternative = allowed_in(alternative.take(), key, value);
        }
    }
    if let Some(properties) = schema.get_mut("properties") {
        properties[key] = value.clone();
    }
    schema
}
