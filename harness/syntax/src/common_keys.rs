//! Keys that can stand beside any step or invariant, such as `known-failure`.

use serde_json::Value as Json;

use crate::{Node, Value};

/// A step or an invariant without such a key.
pub fn without(node: &Node, key: &str) -> Node {
    let mut rest = node.clone();
    // The key alone stays, so that it is reported as misplaced.
    if let Value::Map(entries) = &mut rest.value
        && entries.len() > 1
    {
        entries.retain(|entry| entry.key != key);
    }
    rest
}

/// Adds a key with the schema of its value to each mapping that a schema allows.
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
