//! Detects secrets that only the YAML structure identifies, such as the `data` of a Secret.

use quorate_model::secret;

use super::{MapEntry, Node};

/// Remembers the secrets in a document, so that they are masked wherever they appear.
pub(super) fn learn(node: &Node) {
    node.items().unwrap_or_default().iter().for_each(learn);
    let is_secret = node.get("kind").and_then(Node::scalar) == Some("Secret");
    let name = node.get("name").and_then(Node::scalar);
    for MapEntry { key, value, .. } in node.entries().unwrap_or_default() {
        match key.as_str() {
            "data" | "stringData" if is_secret => {
                let entries = value.entries().unwrap_or_default().iter();
                entries.for_each(|entry| remember(&entry.value));
            }
            "set" if node.get("chart").is_some() => remember_chart_values(value),
            "headers" if node.get("url").is_some() => {
                let headers = value.entries().unwrap_or_default().iter();
                headers
                    .filter(|header| !header.key.eq_ignore_ascii_case("host"))
                    .for_each(|header| remember(&header.value));
            }
            "extraEnvs" => {
                let variables = value.items().unwrap_or_default().iter();
                variables
                    .filter_map(|variable| variable.get("value"))
                    .for_each(remember);
            }
            "value" if name.is_some_and(secret::is_name) => remember(value),
            // These keys often hold the name of a Secret, so leave them to the pattern matcher.
            _ if key.ends_with("secret") || key.ends_with("Secret") => learn(value),
            _ if value.scalar().is_some() && secret::is_name(key) => remember(value),
            _ => learn(value),
        }
    }
}

/// Treats chart values as secret under any key, except for the names and images that logs need.
fn remember_chart_values(node: &Node) {
    const PUBLIC: [&str; 6] = [
        "name",
        "nameoverride",
        "image",
        "registry",
        "repository",
        "tag",
    ];
    for MapEntry { key, value, .. } in node.entries().unwrap_or_default() {
        if !PUBLIC
            .iter()
            .any(|suffix| key.to_lowercase().ends_with(suffix))
        {
            remember(value);
        }
        remember_chart_values(value);
    }
}

/// Returns true if `text` may contain secrets that can only be detected after successful parsing.
pub(super) fn may_hide_in(text: &str) -> bool {
    text.contains("extraEnvs") || text.contains("chart:") && text.contains("set:")
}

fn remember(node: &Node) {
    node.scalar().into_iter().for_each(secret::remember);
}
