//! Users' Bash commands: checks their syntax with `bash -n`, and prepares them for a shell.

mod files;

use std::ops::Range;
use std::time::Duration;

pub use files::{Files, files, on_machine};
use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_remote::process::{Command, ProcessError};
use tokio_util::sync::CancellationToken;

use crate::{Node, Problems, text};

/// The value of `on` for this host.
pub const HOST: &str = "host";
/// The time limit for Bash to read a command.
const LIMIT: Duration = Duration::from_secs(5);
/// The words of Bash that can make a command of plain words wrong.
const RESERVED: &str =
    "case coproc do done elif else esac fi for function if in select then time until while";

/// Where a command runs, which decides whether its files are copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandLocation {
    /// On this host, with the environment of Quorate.
    OnHost,
    /// On machines.
    OnMachines,
}

/// The name of the variable for a machine or a choice, such as `IP_K8S_MASTER_1`.
pub fn variable(prefix: &str, name: &str) -> String {
    format!("{prefix}_{}", name.to_uppercase().replace('-', "_"))
}

/// A text as one word of Bash. Bash cannot hold a null character, so those are left out.
pub fn quote(text: &str) -> String {
    let text = text.replace('\0', "");
    shlex::try_quote(&text).unwrap_or_default().into_owned()
}

/// Returns a script that runs `command` like `bash -euo pipefail`, with the same line numbers.
pub fn strict(command: &str) -> String {
    format!("set -euo pipefail; {command}")
}

/// Returns whether a command failed because it used an unset variable. Bash then exits with 1, so
/// the exit status cannot tell this mistake from a failed assertion.
pub fn has_unset_variable(error: &ProcessError) -> bool {
    error.mentions(": unbound variable")
}

/// Reads a Bash command, and reports syntax errors and files that are missing or cannot be copied.
pub fn decode(node: &Node, runs: CommandLocation, problems: &mut Problems) -> Option<String> {
    let command = text(node, problems)?;
    let place = &node.place;
    if !is_plain(command)
        && !problems.has_too_many_errors()
        && let Some((line, message)) = syntax_error(command)
    {
        let problem = format!("Bash cannot read this command: {message}");
        problems
            .error(&locate(command, line_range(command, line), place), problem)
            .fix("close every quote, bracket, `if` and loop; in YAML, write `|` and put the command on the next lines to keep it as it is");
    }
    if let Some(program) = words(command).next().filter(|word| word.starts_with("./"))
        && !place.source.directory().join(program).exists()
    {
        let problem = format!("there is no file {} next to this one", quoted(program));
        problems
            .warning(place, problem)
            .fix("create it, or correct its path, which is relative to this file");
    }
    if runs == CommandLocation::OnMachines
        && !problems.is_incomplete()
        && let Err(problem) = files(command, place.source.directory())
    {
        problems.error(place, problem).fix(
            "name text files in this directory or below, with at most 64KiB together. For a file on the machine, leave out `./`",
        );
    }
    Some(command.to_owned())
}

/// The first line of a command after `#!` and `set`. If that is a comment, its text.
pub fn title(command: &str) -> &str {
    let is_title =
        |line: &&str| !line.starts_with("#!") && (!line.starts_with("set -") || line.contains(';'));
    let line = command.lines().find(is_title).unwrap_or_default();
    line.strip_prefix("# ").unwrap_or(line)
}

/// The words of a command, roughly: quotes separate them too.
fn words(command: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || ";&|()<>`'\"=".contains(c);
    command.split(is_separator).filter(|word| !word.is_empty())
}

/// The byte range of a line without its indentation, counted from 1. After the end of the command,
/// this is its last line.
fn line_range(command: &str, number: usize) -> Range<usize> {
    let lines = command.split_inclusive('\n').take(number);
    let text = command[..lines.map(str::len).sum()].trim_end();
    let line = text.rsplit('\n').next().unwrap_or_default().trim_start();
    text.len() - line.len()..text.len()
}

/// Finds a part of a command in the YAML at `place`, which may have indented, folded or escaped
/// it. Falls back to the whole command.
fn locate(command: &str, range: Range<usize>, place: &Place) -> Place {
    let part = &command[range.clone()];
    let earlier = command[..range.start].matches(part).count();
    let Some((offset, _)) = place.text().match_indices(part).nth(earlier) else {
        return place.clone();
    };
    let start = place.start + offset;
    Place::new(&place.source, start, start + part.len())
}

/// Whether a command is only words, so that Bash need not be started to check it.
fn is_plain(command: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || " \n./-_=:,".contains(c);
    command.chars().all(is_plain)
        && !words(command).any(|word| RESERVED.split(' ').any(|it| it == word))
}

/// The line of a command's first syntax error, and what Bash says about it. A host without Bash
/// finds none.
fn syntax_error(command: &str) -> Option<(usize, String)> {
    let bash = Command::new("bash")
        .args(["-O", "extglob", "-n"])
        .env("LC_ALL", "C")
        .env("BASH_ENV", "")
        .stdin(command)
        .deadline(LIMIT);
    let Err(ProcessError::Status { tail, .. }) = bash.run(&CancellationToken::new()) else {
        return None;
    };
    tail.iter().find_map(|line| {
        let (number, message) = line.split_once(": line ")?.1.split_once(": ")?;
        // Bash opens its quotes with a backtick, and closes them with an apostrophe.
        let message = match message.strip_suffix('\'') {
            Some(start) => format!("{start}`"),
            None => message.to_owned(),
        };
        let is_error = !message.starts_with("warning");
        is_error.then_some((number.parse().ok()?, message))
    })
}

#[cfg(test)]
mod tests;
