//! Formats a YAML tree on one line, in the flow style that scenarios use. serde-saphyr's serializer
//! is unsuitable, because it needs typed values and would quote every number.

use crate::{MapEntry, Node, Value};

/// Formats a value, such as `{ nodes: ready, within: 2m }`.
pub fn value(node: &Node) -> String {
    match &node.value {
        Value::Null => "null".to_owned(),
        Value::Scalar(text) => scalar(text),
        Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(value)).join(", ")),
        Value::Map(entries) => format!(
            "{{ {} }}",
            Vec::from_iter(entries.iter().map(entry)).join(", ")
        ),
    }
}

/// Formats a list item, omitting the braces around a mapping that has only one key.
pub fn item(node: &Node) -> String {
    match node.entries() {
        Some([only]) => entry(only),
        _ => value(node),
    }
}

/// Formats a `key: value` pair.
pub fn entry(entry: &MapEntry) -> String {
    format!("{}: {}", scalar(&entry.key), value(&entry.value))
}

/// Formats a string, quoting it if necessary.
pub fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric() || "./".contains(c))
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || " -_./=%".contains(c))
        && !text.ends_with(' ')
        && !text.eq_ignore_ascii_case("null");
    if is_plain {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_model::source::Source;

    use super::*;
    use crate::{Problems, yaml};

    #[test]
    fn item_round_trips_flow_syntax() {
        for line in [
            "kill: node-of app=db as primary",
            "block: { on: [master1, master2], ports: [2380] }",
            r#"run: { command: "echo \"a: b\" # c\nexit", on: "null", within: "" }"#,
            r#"{ hold: 1.20, known-failure: "https://example.com/1" }"#,
        ] {
            let node = yaml::parse(&Source::new(Path::new(""), line), &mut Problems::default());
            assert_eq!(item(&node.unwrap()), line);
        }
    }
}
