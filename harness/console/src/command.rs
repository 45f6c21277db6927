//! What a line of the console asks for.

use std::path::{Path, PathBuf};

use quorate_model::problem::Problem;
use quorate_syntax::{Node, Rendering, flow};

use crate::load::parse_line;

/// The words that are not steps.
pub(crate) const COMMANDS: [&str; 4] = ["help", "quit", "save", "why"];
/// The keys that add a client which sends requests.
pub(crate) const PROBES: [&str; 4] = ["api", "http", "lookup", "tcp"];

#[derive(Debug)]
pub(crate) enum Command {
    Nothing,
    Help,
    Quit,
    /// Says what is broken now.
    Why,
    Save(PathBuf),
    /// Starts a client that sends requests. This is the step that waits for its first success.
    Probe(Node),
    Step(Node),
}

impl Command {
    /// Reads a line. An error is ready to be shown.
    pub(crate) fn parse(line: &str, directory: &Path) -> Result<Self, String> {
        let line = line.trim();
        let command = line.split(" #").next().unwrap_or(line);
        let (word, rest) = command.split_once(' ').unwrap_or((command, ""));
        Ok(match (word.trim_end_matches(':'), rest.trim()) {
            _ if line.is_empty() || line.starts_with('#') => Self::Nothing,
            ("help" | "?", _) => Self::Help,
            ("quit" | "exit", "") => Self::Quit,
            ("why", "") => Self::Why,
            ("save", "") => return Err(error("`save` needs a file", "write `save my-test.yaml`")),
            ("save", file) => Self::Save(path(file)),
            ("kubectl" | "helm", _) => {
                let fix = format!("use another terminal, or write `run: {{ command: {line} }}`");
                return Err(error("this is not a shell", &fix));
            }
            _ => return Self::of_yaml(line, directory),
        })
    }

    fn of_yaml(line: &str, directory: &Path) -> Result<Self, String> {
        let node = yaml(line, directory)?;
        let Some([first, ..]) = node.entries() else {
            return Err(error(
                "this is neither a step nor a command",
                "a step has a colon and a space, as in `kill: master2`; `help` shows more",
            ));
        };
        Ok(match first.key.as_str() {
            "clients" => {
                let fix = "add them to a scenario, and run `quorate console FILE`";
                return Err(error(
                    "clients that write cannot be added during a session",
                    fix,
                ));
            }
            key if PROBES.contains(&key) => {
                let client = flow::item(&node);
                Self::Probe(yaml(
                    &format!("expect: {{ {client}, within: 30s }}"),
                    directory,
                )?)
            }
            _ => Self::Step(node),
        })
    }
}

/// A path as a shell would read it.
fn path(text: &str) -> PathBuf {
    let text = text.trim_matches(['"', '\'']);
    match text.strip_prefix("~/").zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => text.into(),
    }
}

/// Reads one line of YAML.
pub(crate) fn yaml(line: &str, directory: &Path) -> Result<Node, String> {
    parse_line(line, directory).map_err(|problems| problems.render(Rendering::Fancy))
}

/// A mistake as the console shows it.
pub(crate) fn error(what: &str, fix: &str) -> String {
    format!("error: {}", Problem::new(what, fix))
}
