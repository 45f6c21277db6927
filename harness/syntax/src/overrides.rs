//! Applies command-line overrides, such as `--set load-balancer.check=readyz`, to a parsed topology
//! or workload.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;

use crate::{MapEntry, Node, Problems, Value};

/// A `KEY=VALUE` override from the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Override {
    /// The dot-separated key path. A numeric segment is a zero-based list index.
    pub key: String,
    /// The new value.
    pub value: String,
}

impl FromStr for Override {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('=') {
            Some((key, value)) if !value.is_empty() && !key.split('.').any(str::is_empty) => {
                Ok(Self {
                    key: key.to_owned(),
                    value: value.to_owned(),
                })
            }
            _ => Err("expected KEY=VALUE, such as `load-balancer.check=readyz`"),
        }
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

/// The pseudo file name that diagnostics show for the command line.
const COMMAND_LINE: &str = "<command line>";

/// Returns true if the value was set on the command line.
pub fn is_overridden(node: &Node) -> bool {
    node.place.source.path == Path::new(COMMAND_LINE)
}

/// Wraps command-line text in a [`Source`], so that diagnostics can point into it.
pub fn command_line(text: &str) -> Arc<Source> {
    Source::new(Path::new(COMMAND_LINE), text)
}

impl Override {
    /// Returns true if the override changes a value under `workload`.
    pub fn is_about_workload(&self) -> bool {
        self.key.split('.').next() == Some("workload")
    }

    /// Applies the override to a parsed file. Unknown keys and invalid values are left to the
    /// decoder.
    pub fn apply(&self, document: &mut Node, problems: &mut Problems) -> Option<()> {
        let mut node = &mut *document;
        let source = command_line(&self.to_string());
        let mut start = 0;
        let mut keys = self.key.split('.').peekable();
        while let Some(key) = keys.next() {
            let place = Place::new(&source, start, start + key.len());
            if start == 0 && key == "extends" {
                problems
                    .error(&place, "`extends` cannot be overridden on the command line")
                    .fix("use `--topology` to select a different topology");
                return None;
            }
            start += key.len() + 1;
            // A single workload entry stands for a list of one.
            if key == "0"
                && node.items().is_none()
                && self.key.starts_with("workload.0")
                && start == "workload.0.".len()
            {
                continue;
            }
            node = child(node, key, &place, problems)?;
            if key == "kubeadm" && !takes_key(node, keys.peek().unwrap_or(&"")) {
                node = append_document(node, &place)?;
            }
        }
        *node = Node {
            is_plain: true,
            place: Place::new(&source, start, source.text.len()),
            value: Value::Scalar(self.value.clone()),
        };
        crate::yaml::learn_secrets(document);
        Some(())
    }
}

/// Returns the mapping value or list item for `key`. A missing mapping key is inserted.
fn child<'a>(
    node: &'a mut Node,
    key: &str,
    place: &Place,
    problems: &mut Problems,
) -> Option<&'a mut Node> {
    if matches!(node.value, Value::Null) {
        node.value = Value::Map(Vec::new());
    }
    match &mut node.value {
        Value::Map(entries) => {
            if entries.iter().all(|entry| entry.key != key) {
                entries.push(MapEntry {
                    key: key.to_owned(),
                    place: place.clone(),
                    value: null_node(place),
                });
            }
            let entry = entries.iter_mut().find(|entry| entry.key == key)?;
            Some(&mut entry.value)
        }
        Value::List(items) => {
            let last = items.len().saturating_sub(1);
            let item = key.parse().ok().and_then(|at: usize| items.get_mut(at));
            if item.is_none() {
                problems
                    .error(place, format!("this list has no item {}", quoted(key)))
                    .fix(format!("use an index from 0 to {last}"));
            }
            item
        }
        Value::Null | Value::Scalar(_) => {
            problems
                .error(place, "the parent of this key is not a mapping")
                .fix("override the parent value instead, or change it to a mapping in the file");
            None
        }
    }
}

/// Returns true if the kubeadm configuration is a single document that `key` can be added to.
fn takes_key(kubeadm: &Node, key: &str) -> bool {
    match kubeadm.value {
        Value::Null => true,
        Value::Map(_) => {
            let kind = kubeadm.get("kind").and_then(Node::scalar);
            let is_about_control_plane =
                ["apiServer", "controllerManager", "scheduler", "etcd"].contains(&key);
            !is_about_control_plane || kind.is_none_or(|kind| kind == "ClusterConfiguration")
        }
        Value::Scalar(_) | Value::List(_) => false,
    }
}

/// Appends an empty document to the kubeadm configuration. It takes precedence over earlier ones.
fn append_document<'a>(kubeadm: &'a mut Node, place: &Place) -> Option<&'a mut Node> {
    if kubeadm.items().is_none() {
        kubeadm.value = Value::List(vec![kubeadm.clone()]);
    }
    let Value::List(documents) = &mut kubeadm.value else {
        return None;
    };
    documents.push(null_node(place));
    documents.last_mut()
}

fn null_node(place: &Place) -> Node {
    Node {
        is_plain: true,
        place: place.clone(),
        value: Value::Null,
    }
}
