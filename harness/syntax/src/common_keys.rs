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

/// Adds the property `key` to every object variant of `schema`.
pub fn add_key_to_schema(mut schema: Json, key: &str, key_schema: &Json) -> Json {
    for list in ["oneOf", "anyOf"] {
        let alternatives = schema.get_mut(list).and_then(Json::as_array_mut);
        for alternative in alternatives.into_iter().flatten() {
            *alternative = add_key_to_schema(alternative.take(), key, key_schema);
        }
    }
    if let Some(properties) = schema.get_mut("properties") {
        properties[key] = key_schema.clone();
    }
    schema
}
