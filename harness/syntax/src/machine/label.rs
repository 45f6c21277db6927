//! Parses the node labels and taints of a machine.

use quorate_model::Role;
use quorate_model::text::quoted;
use serde_json::{Value as Json, json};

use crate::{Node, Problems, list, selector, text_schema};

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

pub(super) fn labels_schema() -> Json {
    let value = json!({ "type": ["string", "number", "boolean", "null"] });
    json!({ "type": "object", "additionalProperties": value })
}

pub(super) fn taints_schema() -> Json {
    json!({ "type": "array", "items": text_schema() })
}

/// Decodes `labels` into `KEY=VALUE` strings.
pub(super) fn labels(
    node: &Node,
    role: Option<Role>,
    problems: &mut Problems,
) -> Option<Vec<String>> {
    require_node(node, role, problems)?;
    let Some(entries) = node.entries() else {
        node.expected("a mapping", problems)
            .fix("use `labels: { KEY: VALUE }`");
        return None;
    };
    let mut labels = Vec::new();
    for entry in entries {
        let value = entry.value.scalar().unwrap_or_default();
        let is_scalar = entry.value.entries().is_none() && entry.value.items().is_none();
        if !is_scalar || !is_pair(&entry.key, value) {
            problems
                .error(
                    &entry.place,
                    format!("invalid label {}", quoted(&entry.key)),
                )
                .fix(
                    "use up to 63 letters, digits, `-`, `_` and `.`, as in `example.com/disk: ssd`",
                );
        }
        labels.push(format!("{}={value}", entry.key));
    }
    Some(labels)
}

/// Decodes `taints`.
pub(super) fn taints(
    node: &Node,
    role: Option<Role>,
    problems: &mut Problems,
) -> Option<Vec<String>> {
    require_node(node, role, problems)?;
    let fix = "use `KEY=VALUE:EFFECT` or `KEY:EFFECT`, where EFFECT is `NoSchedule`, `PreferNoSchedule` or `NoExecute`";
    let taints = list(node, problems)?.iter().filter_map(|taint| {
        taint.parse("a taint", fix, problems, |text| {
            let (pair, effect) = text.split_once(':')?;
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            (EFFECTS.contains(&effect) && is_pair(key, value)).then(|| text.to_owned())
        })
    });
    Some(taints.collect())
}

fn require_node(node: &Node, role: Option<Role>, problems: &mut Problems) -> Option<()> {
    if matches!(role, Some(Role::Balancer | Role::Etcd)) {
        problems
            .error(&node.place, "this machine is not a Kubernetes node")
            .fix("set labels and taints only on masters and workers");
        return None;
    }
    Some(())
}

/// Returns true if Kubernetes accepts this label key and value.
fn is_pair(key: &str, value: &str) -> bool {
    selector::is_key(key) && (value.is_empty() || selector::is_word(value))
}
