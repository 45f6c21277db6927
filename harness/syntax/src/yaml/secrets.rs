//! Finds the secrets in YAML that only its structure gives away.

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
                    .filter(|it| !it.key.eq_ignore_ascii_case("host"))
                    .for_each(|it| remember(&it.value));
            }
            "extraEnvs" => {
                let variables = value.items().unwrap_or_default().iter();
                variables
                    .filter_map(|it| it.get("value"))
                    .for_each(remember);
            }
            "value" if name.is_some_and(secret::is_name) => remember(value),
            // These often have the name of a Secret. The words around them tell.
            _ if key.ends_with("secret") || key.ends_with("Secret") => learn(value),
            _ if value.scalar().is_some() && secret::is_name(key) => remember(value),
            _ => learn(value),
        }
    }
}

/// People pass secrets to charts under any key. But names and images are needed to read the evidence.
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
        if !PUBLIC.iter().any(|it| key.to_lowercase().ends_with(it)) {
            remember(value);
        }
        remember_chart_values(value);
    }
}

/// Whether a text may have secrets that are only found once it is parsed.
pub(super) fn may_hide_in(text: &str) -> bool {
    text.contains("extraEnvs") || text.contains("chart:") && text.contains("set:")
}

fn remember(node: &Node) {
    node.scalar().into_iter().for_each(secret::remember);
}
