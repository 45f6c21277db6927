//! Finds secrets by their place in a YAML document, such as the `data` of a Secret or the `headers`
//! of a request.

use std::path::Path;

use quorate_model::secret::{self, MASK};
use quorate_model::source::Source;

use super::{MapEntry, Node, parse};
use crate::Problems;

/// Remembers the secrets in a part of a scenario or topology that comes from no file.
pub fn learn(node: &Node) {
    learn_objects(node);
    learn_own_keys(node);
}

/// Remembers the secrets in Kubernetes objects and charts, so that they are masked everywhere.
pub(super) fn learn_objects(node: &Node) {
    node.items()
        .unwrap_or_default()
        .iter()
        .for_each(learn_objects);
    let is_secret = node.get("kind").and_then(Node::scalar) == Some("Secret");
    let name = node.get("name").and_then(Node::scalar);
    for MapEntry { key, value, .. } in node.entries().unwrap_or_default() {
        match key.as_str() {
            "data" | "stringData" if is_secret => {
                let entries = value.entries().unwrap_or_default().iter();
                entries.for_each(|entry| remember(&entry.value));
            }
            "set" if node.get("chart").is_some() => remember_chart_values(value),
            "extraEnvs" => {
                let variables = value.items().unwrap_or_default().iter();
                variables
                    .filter_map(|variable| variable.get("value"))
                    .for_each(remember);
            }
            "value" if name.is_some_and(secret::is_name) => remember(value),
            // These keys often hold the name of a Secret, so leave them to the pattern matcher.
            _ if key.ends_with("secret") || key.ends_with("Secret") => learn_objects(value),
            _ if value.scalar().is_some() && secret::is_name(key) => remember(value),
            _ => learn_objects(value),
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

/// Remembers the values of a key that Quorate does not know. It may be a mistyped `body` or
/// `headers`, and the error quotes its line.
pub(crate) fn learn_unknown(node: &Node) {
    node.scalar().into_iter().for_each(secret::remember_fields);
    visit(node, &mut |entry| {
        entry
            .value
            .scalar()
            .into_iter()
            .for_each(secret::remember_fields);
    });
}

/// Remembers the secrets under Quorate's own keys.
pub(super) fn learn_own_keys(node: &Node) {
    visit(node, &mut |MapEntry { key, value, .. }| {
        request_values(key, value)
            .into_iter()
            .filter_map(Node::scalar)
            .for_each(secret::remember_fields);
        // The application may log what a command sends to it.
        for command in client_commands(key, value) {
            let directory = command.place.source.directory();
            for argument in secret::arguments(command.scalar().unwrap_or_default(), directory) {
                if secret::mixes_letters_and_digits(&argument) && !argument.contains(' ') {
                    secret::remember_fields(&argument);
                }
            }
        }
        // After a typo, a value can end up where an error message would quote it.
        if key == "power" || key == "headers" {
            remember(value);
            for entry in value.entries().unwrap_or_default() {
                if entry.key.contains([' ', ':']) {
                    secret::remember(&entry.key);
                }
            }
        }
    });
}

/// Returns the YAML of a scenario in `directory` without its headers, bodies and clients'
/// arguments, however short they are. The lines keep their numbers.
pub fn conceal(text: &str, directory: &Path) -> String {
    let source = Source::opaque(Path::new(""), text);
    let Some(document) = parse(&source, &mut Problems::default()) else {
        return text.to_owned();
    };
    let mut concealed = source.text.clone();
    let nodes = confidential(&document, directory);
    let mut places = Vec::from_iter(nodes.iter().map(|node| &node.place));
    places.sort_by_key(|place| place.start);
    // An alias has the place of its anchor.
    places.dedup_by_key(|place| place.start);
    for place in places.into_iter().rev() {
        let lines = place.text().split('\n').map(|line| match line.trim() {
            "" => line.to_owned(),
            content => line.replacen(content, MASK, 1),
        });
        concealed.replace_range(place.start..place.end, &Vec::from_iter(lines).join("\n"));
    }
    concealed
}

/// Reports the values that [`conceal`] has replaced. A copy of a scenario would otherwise send them.
pub fn reject_masks(document: &Node, problems: &mut Problems) {
    visit(document, &mut |MapEntry { key, value, .. }| {
        for node in request_values(key, value)
            .into_iter()
            .chain(client_commands(key, value))
        {
            if node.scalar().is_some_and(|text| text.starts_with(MASK)) {
                problems
                    .error(&node.place, "Quorate has masked this value")
                    .fix("copy the value from the original scenario");
            }
        }
    });
}

fn confidential<'a>(document: &'a Node, directory: &Path) -> Vec<&'a Node> {
    let has_arguments =
        |run: &&Node| !secret::arguments(run.scalar().unwrap_or_default(), directory).is_empty();
    let mut nodes = Vec::new();
    visit(document, &mut |MapEntry { key, value, .. }| {
        nodes.extend(request_values(key, value));
        nodes.extend(
            client_commands(key, value)
                .into_iter()
                .filter(has_arguments),
        );
    });
    nodes
}

/// Returns the body or the header values that an entry sets.
fn request_values<'a>(key: &str, value: &'a Node) -> Vec<&'a Node> {
    let mut values = match (key, value.entries()) {
        ("body", _) => vec![value],
        ("headers", Some(headers)) => headers
            .iter()
            .filter(|header| !secret::is_public_header(&header.key))
            .map(|header| &header.value)
            .collect(),
        _ => Vec::new(),
    };
    values.retain(|value| value.scalar().is_some());
    values
}

/// Returns the commands of the journey or the custom clients that an entry sets.
fn client_commands<'a>(key: &str, value: &'a Node) -> Vec<&'a Node> {
    match key {
        "journey" => Vec::from_iter(value.get("run")),
        "clients" => {
            let clients = value.entries().unwrap_or_default().iter();
            Vec::from_iter(clients.filter_map(|client| client.value.get("command")))
        }
        _ => Vec::new(),
    }
}

/// Calls `each` for every entry of every mapping in `node`.
fn visit<'a>(node: &'a Node, each: &mut impl FnMut(&'a MapEntry)) {
    for item in node.items().unwrap_or_default() {
        visit(item, each);
    }
    for entry in node.entries().unwrap_or_default() {
        each(entry);
        visit(&entry.value, each);
    }
}

fn remember(node: &Node) {
    node.scalar().into_iter().for_each(secret::remember);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Rendering, cluster_file, finish};

    #[test]
    fn conceal_replaces_values_in_any_style_and_a_copy_is_refused() {
        let text = r#"always:
  - http: { headers: { Host: shop, X-Pin: &pin "12", X-Again: *pin }, body: 'a: b' }
  - http:
      body: |
        one

        two
      rate: 1
  - journey: { run: ./login --verbose }
  - journey: { run: ./login tulip }
clients: { cart: { command: ./cart poppy } }
"#;
        let concealed = conceal(text, Path::new("/nonexistent"));
        let expected = [
            r#""12""#,
            "'a: b'",
            "one",
            "two",
            "./login tulip",
            "./cart poppy",
        ]
        .iter()
        .fold(text.to_owned(), |text, value| text.replace(value, MASK));
        assert_eq!(concealed, expected);
        let load = |text| {
            finish(|problems| {
                let document = parse(&Source::new(Path::new("a"), text), problems)?;
                reject_masks(&document, problems);
                Some(())
            })
        };
        assert!(load(text).is_ok());
        assert_eq!(load(&concealed).unwrap_err().iter().count(), 5);
    }

    #[test]
    fn mistakes_in_power_commands_are_located_but_not_quoted() {
        for power in [
            "power:\n  agent: ./fence -x calvin\n   shutdown: a",
            "power:\nagent: ./fence -x calvin",
            "powr: { agent: ./fence -x calvin }",
            "power: ./fence -x calvin",
            "power: { agent:./fence -x calvin }",
            "power: { agent: ./fence -x 'calvin }",
            "power: { agent: !calvin ./fence }",
            "power: { agent: ./fence -x a,calvin }",
        ] {
            let text = format!(
                "name: a\nallow-disruption: true\napi: masters\ncontext: a\n\
                 machines: {{ a: {{ role: master, ip: 192.0.2.1 }} }}\n{power}\n"
            );
            let problems = cluster_file::load(Path::new("a.yaml"), &text).unwrap_err();
            let printed = problems.render(Rendering::Plain);
            assert!(
                printed.contains("a.yaml:") && !printed.contains("calvin"),
                "{printed}"
            );
        }
    }
}
