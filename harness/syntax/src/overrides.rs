//! Values that the command line changes in a topology or a workload, such as
//! `load-balancer.check=readyz`.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;

use crate::{MapEntry, Node, Problems, Value};

/// A value, and the keys that lead to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Override {
    /// The keys, separated by dots. A number is an item of a list, from 0.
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
            _ => Err("write a key and a value, such as `load-balancer.check=readyz`"),
        }
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

/// The name of the command line in errors.
const COMMAND_LINE: &str = "<command line>";

/// Whether the command line has set this value.
pub fn is_overridden(node: &Node) -> bool {
    node.place.source.path == Path::new(COMMAND_LINE)
}

/// A text of the command line as a file, so that errors can point into it.
pub fn command_line(text: &str) -> Arc<Source> {
    Source::new(Path::new(COMMAND_LINE), text)
}

impl Override {
    /// Whether it changes a value below `workload`.
    pub fn is_about_workload(&self) -> bool {
        self.key.split('.').next() == Some("workload")
    }

    /// Changes a file. Its decoder reports unknown keys and wrong values.
    pub fn apply(&self, mut node: &mut Node, problems: &mut Problems) -> Option<()> {
        let source = command_line(&self.to_string());
        let mut start = 0;
        let mut keys = self.key.split('.').peekable();
        while let Some(key) = keys.next() {
            let place = Place::new(&source, start, start + key.len());
            if start == 0 && key == "extends" {
                problems
                    .error(&place, "`extends` cannot be changed here")
                    .fix("name each topology with `--topology`");
                return None;
            }
            start += key.len() + 1;
            node = child(node, key, &place, problems)?;
            if key == "kubeadm" && !takes_key(node, keys.peek().unwrap_or(&"")) {
                node = another_document(node, &place)?;
            }
        }
        *node = Node {
            place: Place::new(&source, start, source.text.len()),
            value: Value::Scalar(self.value.clone()),
        };
        Some(())
    }
}

/// The value of a key, which is added if it is missing, or an item of a list.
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
                    value: nothing(place),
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
                    .fix(format!("write a number from 0 to {last}"));
            }
            item
        }
        Value::Null | Value::Scalar(_) => {
            problems
                .error(place, "the value before this key is not a mapping")
                .fix("set that value as a whole, or write it as a mapping in the file");
            None
        }
    }
}

/// Whether a configuration of kubeadm is a single document, and the right one for this key.
fn takes_key(kubeadm: &Node, key: &str) -> bool {
    match kubeadm.value {
        Value::Null => true,
        Value::Map(_) => {
            let kind = kubeadm.get("kind").and_then(Node::scalar);
            let is_about_control_plane =
                ["apiServer", "controllerManager", "scheduler", "etcd"].contains(&key);
            !is_about_control_plane || kind.is_none_or(|it| it == "ClusterConfiguration")
        }
        Value::Scalar(_) | Value::List(_) => false,
    }
}

/// Adds a document to a configuration of kubeadm. It wins over the others.
fn another_document<'a>(kubeadm: &'a mut Node, place: &Place) -> Option<&'a mut Node> {
    if kubeadm.items().is_none() {
        kubeadm.value = Value::List(vec![kubeadm.clone()]);
    }
    let Value::List(documents) = &mut kubeadm.value else {
        return None;
    };
    documents.push(nothing(place));
    documents.last_mut()
}

fn nothing(place: &Place) -> Node {
    Node {
        place: place.clone(),
        value: Value::Null,
    }
}
