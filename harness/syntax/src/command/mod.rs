//! Commands of the user's: finds syntax errors and variables that do not exist, without running
//! anything. Also prepares them for Bash.

mod expansion;
mod files;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use expansion::expansions;
pub use files::{Files, files, on_machine};
use quorate_machines::process::{Command, ProcessError};
use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;
use tokio_util::sync::CancellationToken;

use crate::diagnostic::nearest;
use crate::{Node, Problems, Scope, listed, text};

/// The value of `on` for this host.
pub const HOST: &str = "host";
/// The time limit for Bash to read a command.
const LIMIT: Duration = Duration::from_secs(5);

/// The variables of all commands, besides those with an address or a named choice.
const COMMON: [&str; 4] = ["KUBECONFIG", "MACHINES", "MASTERS", "CHOSEN"];
/// What a login or Bash itself sets, besides the variables that begin with `BASH`.
const OF_THE_SHELL: &str = "_ EPOCHREALTIME EPOCHSECONDS EUID FUNCNAME HOME HOSTNAME HOSTTYPE IFS \
    LANG LINENO LOGNAME MAPFILE OLDPWD OPTARG OPTIND OSTYPE PATH PIPESTATUS PPID PWD RANDOM REPLY \
    SECONDS SHELL SHLVL SRANDOM TERM UID USER";
/// The words of Bash that can make a command of plain words wrong.
const RESERVED: &str =
    "case coproc do done elif else esac fi for function if in select then time until while";

/// Where a command runs, which decides what variables it has.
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

/// Bash that runs commands and stops at their first error, with `pipefail` also within a pipeline.
pub fn strict(command: &str, pipefail: bool) -> String {
    // With `pipefail`, `head` can make a pipeline fail. A command that begins with `set -e` has chosen
    // its options. A later one may be meant for another shell.
    let lines = command.lines().map(str::trim);
    let mut code = lines.filter(|it| !it.is_empty() && !it.starts_with('#'));
    let has_decided = code.next().is_some_and(|it| it.starts_with("set -e"));
    let options = if pipefail && !has_decided {
        "set -o pipefail\n"
    } else {
        ""
    };
    let script = include_str!("strict.sh");
    format!("quorate_command={}\n{options}{script}", quote(command))
}

/// Reads Bash commands, and checks them and the script that they begin with. They have the
/// variables of `run` steps, and those in `more`.
pub fn decode(
    node: &Node,
    runs: CommandLocation,
    more: &[&str],
    scope: &Scope,
    problems: &mut Problems,
) -> Option<String> {
    let command = text(node, problems)?;
    let environment = Environment { runs, more, scope };
    let place = &node.place;
    let code = Code {
        text: command,
        place,
    };
    if code.check_syntax(problems) {
        code.check_variables(&environment, true, problems);
    }
    if let Some(program) = words(command).next().filter(|it| it.starts_with("./")) {
        check_script(program, place, &environment, problems);
    }
    if runs == CommandLocation::OnMachines
        && !problems.is_incomplete()
        && let Err(problem) = files(command, place.source.folder())
    {
        problems.error(place, problem).fix(
            "name text files in this folder or below, with at most 64KiB together. For a file on the machine, leave out `./`",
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
    command.split(is_separator).filter(|word| !word.is_empty())
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || ";&|()<>`'\"=".contains(c)
}

/// Checks a script next to the file, if it is one for Bash.
fn check_script(program: &str, by: &Place, environment: &Environment<'_>, problems: &mut Problems) {
    let folder = by.source.folder();
    let path: PathBuf = folder.join(program).components().collect();
    let Ok(real) = path.canonicalize() else {
        let problem = format!("there is no file {} next to this one", quoted(program));
        problems
            .warning(by, problem)
            .fix("create it, or correct its path, which is relative to this file");
        return;
    };
    if !problems.is_new_file(real) {
        return;
    }
    // It may be a compiled program.
    let Ok(script) = Source::open(&path, folder) else {
        return;
    };
    let first = script.text.lines().next().unwrap_or_default();
    let code = Code {
        text: &script.text,
        place: &Place::new(&script, 0, script.text.len()),
    };
    if first.starts_with("#!") && first.contains("bash") && code.check_syntax(problems) {
        // Other users of the script may give it other variables.
        code.check_variables(environment, false, problems);
    }
}

/// Bash commands, and where they are written.
struct Code<'a> {
    text: &'a str,
    place: &'a Place,
}

impl Code<'_> {
    /// Reports a syntax error, and returns whether there is none.
    fn check_syntax(&self, problems: &mut Problems) -> bool {
        if is_plain(self.text) || problems.has_too_many_errors() {
            return true;
        }
        let Some((line, message)) = syntax_error(self.text) else {
            return true;
        };
        let problem = format!("Bash cannot read this command: {message}");
        problems
            .error(&self.locate(self.line(line)), problem)
            .fix("close every quote, bracket, `if` and loop; in YAML, write `|` and put the command on the next lines to keep it as it is");
        false
    }

    /// Reports variables of Quorate that do not exist. `warns` says whether to warn about others.
    fn check_variables(&self, environment: &Environment<'_>, warns: bool, problems: &mut Problems) {
        let mut seen = bare_names(self.text);
        // These can set any variable.
        let is_open = words(self.text).any(|word| ["source", ".", "eval"].contains(&word));
        for range in expansions(self.text) {
            let name = self.text[range.clone()].trim_start_matches(['$', '{']);
            if problems.is_incomplete() || !seen.insert(name) || environment.has(name) {
                continue;
            }
            match environment.mistake(name) {
                Some((problem, fix)) if !is_open => {
                    problems.error(&self.locate(range), problem).fix(fix);
                }
                Some((problem, fix)) => _ = problems.warning(&self.locate(range), problem).fix(fix),
                None if warns && !is_open => {
                    let problem = format!("nothing sets {}", quoted(&format!("${name}")));
                    let fix = environment.advice(name);
                    problems.warning(&self.locate(range), problem).fix(fix);
                }
                None => {}
            }
        }
    }

    /// A line without its indentation, from 1. After the end, this is the last line.
    fn line(&self, number: usize) -> Range<usize> {
        let lines = self.text.split_inclusive('\n').take(number);
        let text = self.text[..lines.map(str::len).sum()].trim_end();
        let line = text.rsplit('\n').next().unwrap_or_default().trim_start();
        text.len() - line.len()..text.len()
    }

    /// Where a part of the text is written. YAML may have indented, folded or escaped it.
    fn locate(&self, range: Range<usize>) -> Place {
        let part = &self.text[range.clone()];
        let earlier = self.text[..range.start].matches(part).count();
        let Some((offset, _)) = self.place.text().match_indices(part).nth(earlier) else {
            return self.place.clone();
        };
        let start = self.place.start + offset;
        Place::new(&self.place.source, start, start + part.len())
    }
}

/// The variables that a command gets.
struct Environment<'a> {
    runs: CommandLocation,
    more: &'a [&'a str],
    scope: &'a Scope,
}

impl Environment<'_> {
    fn has(&self, name: &str) -> bool {
        let is_inherited = self.runs == CommandLocation::OnHost && std::env::var_os(name).is_some();
        is_inherited
            || name.starts_with("BASH")
            || OF_THE_SHELL.split(' ').any(|it| it == name)
            || self.fixed().any(|it| it == name)
            || (name.starts_with("IP_") && !self.scope.complete)
            || self.addresses().chain(self.choices()).any(|it| it == name)
    }

    /// The variables whose names do not depend on the scenario.
    fn fixed(&self) -> impl Iterator<Item = &str> {
        let own = match self.runs {
            CommandLocation::OnHost => "SSH_CONFIG",
            CommandLocation::OnMachines => "INTERFACE",
        };
        let more = self.more.iter().copied();
        COMMON.into_iter().chain([own]).chain(more)
    }

    fn addresses(&self) -> impl Iterator<Item = String> {
        let machines = self.scope.machines.keys();
        machines.map(|machine| variable("IP", machine.as_str()))
    }

    fn choices(&self) -> impl Iterator<Item = String> {
        let choices = self.scope.choices.iter();
        choices.map(|(name, _)| variable("CHOSEN", name))
    }

    /// The problem and the fix, if a missing variable looks like one of Quorate's.
    fn mistake(&self, name: &str) -> Option<(String, String)> {
        let one_of = |known: Vec<String>| {
            let known: Vec<String> = known.iter().map(|it| format!("${it}")).collect();
            format!("write one of {}", listed(known.iter().map(String::as_str)))
        };
        let lower = |name: &str| name.to_lowercase().replace('_', "-");
        let (reason, fix) = match name.split_once('_') {
            Some(("IP", machine)) => (
                format!("the cluster has no machine {}", quoted(&lower(machine))),
                one_of(self.addresses().collect()),
            ),
            Some(("CHOSEN", choice)) => (
                format!("no step chooses machines as {}", quoted(&lower(choice))),
                match self.scope.choices.as_slice() {
                    [] => format!("name a choice, such as `one-master as {}`", lower(choice)),
                    _ => one_of(self.choices().collect()),
                },
            ),
            _ if name == "SSH_CONFIG" => (
                "only commands on this host have it".to_owned(),
                "run the command on this host, or use the addresses of the machines".to_owned(),
            ),
            _ if name == "INTERFACE" => (
                "only commands on machines have it".to_owned(),
                "run the command on machines, with `on`".to_owned(),
            ),
            _ => return None,
        };
        let name = quoted(&format!("${name}"));
        Some((format!("{name} does not exist: {reason}"), fix))
    }

    /// What to do about any other missing variable.
    fn advice(&self, name: &str) -> String {
        let known: Vec<String> = self.fixed().map(str::to_lowercase).collect();
        let known: Vec<String> = known.iter().map(|it| it.replace('_', "-")).collect();
        if let Some(similar) = nearest(name, known.iter().map(String::as_str)) {
            let similar = similar.to_uppercase().replace('-', "_");
            return format!("did you mean `${similar}`?");
        }
        let set = match self.runs {
            CommandLocation::OnHost => "set it in the command or in the environment of Quorate",
            CommandLocation::OnMachines => {
                "set it in the command: machines do not get this host's variables"
            }
        };
        format!("{set}. If it may be empty, write `${{{name}-}}`")
    }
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

/// The names that stand without `$`, as in `NAME=`, `for NAME` and `read NAME`. The command may
/// set each of them.
fn bare_names(command: &str) -> BTreeSet<&str> {
    let code = command.lines().filter(|it| !it.trim().starts_with('#'));
    code.flat_map(words)
        .map(|word| word.split(['[', '+']).next().unwrap_or(word))
        .collect()
}

#[cfg(test)]
mod tests;
