//! Parses a line of console input into a command or a scenario step.

use std::path::{Path, PathBuf};

use quorate_model::problem::Problem;
use quorate_syntax::{Node, Rendering, flow};

use crate::load::parse_line;

/// The console's own commands, as opposed to scenario steps.
pub(crate) const COMMANDS: [&str; 4] = ["help", "quit", "save", "why"];
/// The keys that start a client, as in `http: http://master1:30080/`.
pub(crate) const PROBES: [&str; 4] = ["api", "http", "lookup", "tcp"];

#[derive(Debug)]
pub(crate) enum Command {
    Nothing,
    Help,
    Quit,
    /// Diagnoses the current state of the cluster.
    Why,
    Save(PathBuf),
    /// Starts a client. Holds an `expect` step that waits for its first successful request.
    Probe(Node),
    Step(Node),
}

impl Command {
    /// Parses a line. Errors are already formatted for display.
    pub(crate) fn parse(line: &str, directory: &Path) -> Result<Self, String> {
        let line = line.trim();
        let command = line.split(" #").next().unwrap_or(line);
        let (word, rest) = command.split_once(' ').unwrap_or((command, ""));
        Ok(match (word.trim_end_matches(':'), rest.trim()) {
            _ if line.is_empty() || line.starts_with('#') => Self::Nothing,
            ("help" | "?", _) => Self::Help,
            ("quit" | "exit", "") => Self::Quit,
            ("why", "") => Self::Why,
            ("save", "") => {
                return Err(error(
                    "`save` needs a file name",
                    "type `save my-test.yaml`",
                ));
            }
            ("save", file) => Self::Save(path(file)),
            ("kubectl" | "helm", _) => {
                let fix = format!("use another terminal, or type `run: {{ command: {line} }}`");
                return Err(error(
                    "the console does not run shell commands directly",
                    &fix,
                ));
            }
            _ => return Self::from_yaml(line, directory),
        })
    }

    fn from_yaml(line: &str, directory: &Path) -> Result<Self, String> {
        let node = yaml(line, directory)?;
        let Some([first, ..]) = node.entries() else {
            return Err(error(
                "expected a step or a console command",
                "write steps as YAML, such as `kill: master2`; type `help` for more examples",
            ));
        };
        Ok(match first.key.as_str() {
            "clients" => {
                let fix = "add `clients` to a scenario file, then run `quorate console FILE`";
                return Err(error("`clients` cannot be added in the console", fix));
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

/// Strips surrounding quotes and expands a leading `~/`.
fn path(text: &str) -> PathBuf {
    let text = text.trim_matches(['"', '\'']);
    match text.strip_prefix("~/").zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => text.into(),
    }
}

/// Parses one line of YAML, formatting any errors for display.
pub(crate) fn yaml(line: &str, directory: &Path) -> Result<Node, String> {
    parse_line(line, directory).map_err(|problems| problems.render(Rendering::Fancy))
}

/// Formats an error and its fix for display.
pub(crate) fn error(what: &str, fix: &str) -> String {
    format!("error: {}", Problem::new(what, fix))
}
