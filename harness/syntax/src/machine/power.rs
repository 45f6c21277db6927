//! Parses `power` in a cluster file: three commands, or a fence agent that stands for them.

use std::path::Path;

use quorate_model::PowerCommands;

use crate::{Field, Node, Problems, Table, text, text_schema};

pub(crate) static POWER: Table = Table {
    display_name: "`power`",
    fields: &[
        Field::optional(
            "agent: fence_ipmilan --ip \"$ID\"",
            "Command line of a fence agent, without an action. It replaces `off`, `on` and `state`",
            text_schema,
        ),
        Field::optional(
            "off: virsh destroy \"$ID\"",
            "Command that cuts the power immediately",
            text_schema,
        ),
        Field::optional(
            "on: virsh start \"$ID\"",
            "Command that powers the machine on",
            text_schema,
        ),
        Field::optional(
            "state: virsh domstate \"$ID\"",
            "Command that prints the power state, such as `on`, `off`, `running` or `poweredOff`",
            text_schema,
        ),
        Field::optional(
            "shutdown: virsh shutdown \"$ID\"",
            "Command that shuts the machine down cleanly. Without SSH, `stop` and `reboot` need it",
            text_schema,
        ),
    ],
};

/// The keys that `agent` replaces, each with the agent's name for the action.
const ACTIONS: [(&str, &str); 3] = [("off", "off"), ("on", "on"), ("state", "status")];

pub(crate) fn decode(node: &Node, problems: &mut Problems) -> Option<PowerCommands> {
    let fields = POWER.open(node, problems)?;
    let shutdown = fields.read("shutdown", problems, command);
    let agent = fields.get("agent").map(|it| decode_agent(it, problems));
    let [off, on, state] = ACTIONS.map(|(key, action)| match (fields.get(key), &agent) {
        (Some(own), None) => command(own, problems),
        (None, Some(agent)) => Some(format!("{} --action={action}", agent.as_ref()?)),
        (Some(own), Some(_)) => {
            problems
                .error(&own.place, format!("`agent` already provides `{key}`"))
                .fix(format!("remove `{key}` or `agent`"));
            None
        }
        (None, None) => {
            problems
                .error(&node.place, format!("`power` has no `{key}` command"))
                .fix("set all of `off`, `on` and `state`, or name a fence agent with `agent`");
            None
        }
    });
    Some(PowerCommands {
        directory: Path::new(".").join(node.place.source.directory()),
        off: off?,
        on: on?,
        state: state?,
        shutdown,
    })
}

fn command(node: &Node, problems: &mut Problems) -> Option<String> {
    let command = text(node, problems)?;
    // A comment or a here-document may contain a single quote.
    if !command.contains(['#', '<']) && unquoted(command).is_none() {
        problems
            .error(&node.place, "the command has an open quote")
            .fix("close the quote, as in `\"$ID\"`");
        return None;
    }
    Some(command.to_owned())
}

/// Decodes a command line to which Quorate can append an action. An agent that does not get one
/// reboots the machine.
fn decode_agent(node: &Node, problems: &mut Problems) -> Option<String> {
    let line = command(node, problems)?.trim().to_owned();
    let is_action = |word: &str| word.starts_with("-o") || word.starts_with("--action");
    let (problem, fix) = match unquoted(&line) {
        Some(bare) if bare.split_whitespace().any(is_action) => (
            "the fence agent must not have an action",
            "remove `-o` or `--action` and its value. Quorate adds the action",
        ),
        Some(bare) if !bare.contains([';', '&', '|', '#', '\n']) => return Some(line),
        _ => (
            "`agent` must be one command with its options",
            "quote any `;`, `&`, `|` or `#`, close all quotes, and continue long lines with `\\`",
        ),
    };
    problems.error(&node.place, problem).fix(fix);
    None
}

/// Returns the characters that a shell would see outside quotes, or `None` if a quote or an escape
/// is incomplete.
fn unquoted(line: &str) -> Option<String> {
    let mut bare = String::new();
    let mut quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => _ = characters.next()?,
            (None, '\'' | '"') => quote = Some(character),
            (None, _) => bare.push(character),
            (Some(open), _) if open == character => quote = None,
            (Some(_), _) => {}
        }
    }
    quote.is_none().then_some(bare)
}
