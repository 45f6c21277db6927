//! Restores the empty values that Rancher's support bundles write as the string `"null"`.

use serde_json::Value;

/// The maps in which an entry with an empty value differs from a missing one.
const LABEL_MAPS: [&str; 4] = ["labels", "matchLabels", "nodeSelector", "selector"];

/// Returns a list as the API sent it.
pub(super) fn restore(mut list: Value) -> Value {
    if has_null_strings(&list) {
        clear(&mut list, false);
    }
    list
}

/// Returns whether `"null"` stands where the API never writes it: as a time, or as a page's token.
fn has_null_strings(value: &Value) -> bool {
    let is_typed =
        |key: &str| key == "continue" || key.ends_with("Time") || key.ends_with("Timestamp");
    match value {
        Value::Array(items) => items.iter().any(has_null_strings),
        Value::Object(fields) => fields
            .iter()
            .any(|(key, field)| *field == "null" && is_typed(key) || has_null_strings(field)),
        _ => false,
    }
}

fn clear(value: &mut Value, is_label_map: bool) {
    match value {
        Value::String(text) if text == "null" => text.clear(),
        Value::Array(items) => items.iter_mut().for_each(|item| clear(item, false)),
        Value::Object(fields) => {
            fields.retain(|_, field| is_label_map || *field != "null");
            for (key, field) in fields {
                clear(field, LABEL_MAPS.contains(&key.as_str()));
            }
        }
        _ => {}
    }
}
