//! The keys of a saved scenario that describe its cluster. Their paths must work from its folder.

use std::path::{Path, PathBuf};

use quorate_engine::scenario::Scenario;
use quorate_syntax::{Node, Problems, Value, command, flow};

/// The lines for a scenario in `folder`.
pub(super) fn text(scenario: &Scenario, folder: &Path) -> String {
    let mut text = String::new();
    for key in [
        "topology", "workload", "images", "clients", "load", "finally",
    ] {
        let Some(mut node) = scenario.written.get(key).cloned() else {
            continue;
        };
        if key == "topology" {
            add_options(&mut node, scenario);
        }
        if key != "clients" {
            move_paths(key, &mut node, folder);
        }
        move_commands(&mut node, scenario.folder(), folder);
        text += &format!("{key}: {}\n", flow::value(&node));
    }
    text
}

/// Writes what the command line has changed into the topology.
fn add_options(topology: &mut Node, scenario: &Scenario) {
    for change in &scenario.overrides {
        *topology = topology.or_value_of("extends");
        // The saved file is checked as a whole.
        change.apply(topology, &mut Problems::default());
    }
}

/// Changes each name of a file below this key, so that it works from another folder.
fn move_paths(key: &str, node: &mut Node, to: &Path) {
    match &mut node.value {
        Value::Scalar(text) => {
            let from = node.place.source.folder();
            if let Some(way) = way(to, from)
                && let Some(file) = file_of(key, text, from)
            {
                *text = way
                    .join(file)
                    .components()
                    .collect::<PathBuf>()
                    .display()
                    .to_string();
            }
        }
        Value::List(items) => items.iter_mut().for_each(|it| move_paths(key, it, to)),
        Value::Map(entries) => entries
            .iter_mut()
            .for_each(|it| move_paths(&it.key, &mut it.value, to)),
        Value::Null => {}
    }
}

/// The file in a folder that the value of a key names, if it names one.
fn file_of(key: &str, text: &str, folder: &Path) -> Option<PathBuf> {
    let file = match key {
        "name" | "namespace" | "release" | "role" | "command" | "run" => return None,
        "topology" | "extends" if !text.contains(['/', '.']) => format!("topologies/{text}.yaml"),
        "workload" if !folder.join(text).exists() => format!("workloads/{text}.yaml"),
        _ => text.to_owned(),
    };
    (!text.is_empty() && folder.join(&file).exists()).then(|| file.into())
}

/// Lets commands find their files from another folder.
pub(super) fn move_commands(node: &mut Node, from: &Path, to: &Path) {
    let is_on_machine = node.get("on").is_some();
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|it| move_commands(it, from, to)),
        Value::Map(entries) => {
            for entry in entries {
                match (entry.key.as_str(), &mut entry.value.value, way(to, from)) {
                    (
                        "command" | "run" | "inject" | "verify" | "revert",
                        Value::Scalar(text),
                        Some(way),
                    ) => {
                        *text = moved_command(text, is_on_machine, &way);
                    }
                    _ => move_commands(&mut entry.value, from, to),
                }
            }
        }
        Value::Scalar(_) | Value::Null => {}
    }
}

fn moved_command(text: &str, is_on_machine: bool, way: &Path) -> String {
    let way = command::quote(&way.display().to_string());
    match text.strip_prefix("./") {
        // Quorate copies this script to the machine.
        Some(script) if is_on_machine => format!("./{way}/{script}"),
        _ if !is_on_machine => {
            format!("cd {way}; {text}")
        }
        _ => text.to_owned(),
    }
}

/// The relative path from one folder to another, unless they are the same.
fn way(from: &Path, to: &Path) -> Option<PathBuf> {
    let [from, to] = [from, to].map(|it| {
        let folder = Path::new(".").join(it);
        folder
            .canonicalize()
            .or_else(|_| std::path::absolute(folder))
            .ok()
    });
    pathdiff::diff_paths(to?, from?).filter(|it| !it.as_os_str().is_empty())
}
