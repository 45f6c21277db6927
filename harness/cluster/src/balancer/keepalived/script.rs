//! Adapts the check scripts of keepalived: the commands in its configuration, and the files that
//! they run.
//!
//! This only replaces addresses, ports and paths. It does not guess what a script does: the machine
//! keeps its traffic inside the cluster, and runs it once to see that it works.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;

use quorate_model::source::Source;
use quorate_model::{API_PORT, KeepalivedFile, Machine, Role};

use super::{INTERFACE, TargetCluster};
use crate::balancer::blocks::{Directive, is_among};
use crate::balancer::draft::{ConfigFile, Draft, Refusal, Setting};

/// The usual programs of checks. The test machines have them in `/usr/bin`.
const PROGRAMS: &str = "bash sh curl false ip killall nc netstat pgrep pidof pkill ps ss \
                        systemctl test timeout true";
/// Words that may come before the name of a program.
const PREFIXES: &str = "if then else elif do while until ! sudo exec timeout bash sh -*";

/// The file that a command runs, unless it runs a program of the machine.
pub(super) fn file<'a>(command: &Directive<'a>) -> Option<&'a str> {
    let mut words = command.words[1..]
        .iter()
        .flat_map(|it| it.split_whitespace());
    let first = words.next()?;
    match file_name(first) {
        "bash" | "sh" => words.next().filter(|next| !next.starts_with('-')),
        name if is_among(name, PROGRAMS) => None,
        _ => Some(first),
    }
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The scripts of one machine.
pub(super) struct Scripts<'a> {
    own: &'a KeepalivedFile,
    /// The user's virtual addresses and interface.
    addresses: Vec<&'a str>,
    interface: Option<&'a str>,
    machine: &'a Machine,
    cluster: &'a TargetCluster<'a>,
    /// The adapted files.
    pub(super) files: Vec<ConfigFile>,
}

/// A name, a number or an address in a command.
struct Word<'a> {
    text: &'a str,
    /// The program that the command runs.
    program: &'a str,
    /// The text of the command before it.
    before: &'a str,
    /// Its bytes in the file.
    range: Range<usize>,
}

impl<'a> Scripts<'a> {
    pub(super) fn new(
        own: &'a KeepalivedFile,
        instance: &Directive<'a>,
        machine: &'a Machine,
        cluster: &'a TargetCluster<'a>,
    ) -> Self {
        let addresses = instance.all("virtual_ipaddress").flat_map(|it| &it.block);
        Self {
            own,
            addresses: addresses
                .filter_map(|it| it.name().split('/').next())
                .collect(),
            interface: instance.get("interface"),
            machine,
            cluster,
            files: Vec::new(),
        }
    }

    /// Adapts a directive `script`, and the file that it runs.
    pub(super) fn adapt(
        &mut self,
        command: &Directive<'_>,
        draft: &mut Draft,
    ) -> Result<(), Refusal> {
        let text = &self.own.file.text;
        let mut arguments = command.range.start + command.name().len()..command.range.end;
        // The arguments may be secret.
        let program = command
            .value()
            .split_whitespace()
            .next()
            .unwrap_or_default();
        let setting = |range| Setting {
            range,
            name: format!("script {program}"),
        };
        if let Some(path) = file(command) {
            let installed = self.add_file(file_name(path), command, draft)?;
            let start = arguments.start + text[arguments.clone()].find(path).unwrap_or_default();
            arguments.start = start + path.len();
            draft.replace(
                &setting(start..arguments.start),
                &installed,
                "the file beside this one",
            );
        } else {
            draft.take(&setting(command.range.clone()));
        }
        self.adapt_commands(text, arguments, draft)
    }

    fn source(&self, name: &str) -> Option<&'a Arc<Source>> {
        self.own.scripts.iter().find(|it| it.path.ends_with(name))
    }

    /// Adapts a script beside the configuration. Returns its path on the machine.
    fn add_file(
        &mut self,
        name: &str,
        command: &Directive<'_>,
        by: &Draft,
    ) -> Result<String, Refusal> {
        let path = format!("/etc/keepalived/scripts/{name}");
        if self.files.iter().any(|file| file.path == path) {
            return Ok(path);
        }
        let Some(source) = self.source(name) else {
            let problem = format!("there is no script `{name}` beside this file");
            let fix = if name.contains('\\') {
                "remove the backslashes before the quotes"
            } else if self.cluster.settings.program.is_none() {
                "copy it into this folder, or write a command such as `script \"pgrep -x kube-apiserver\"`"
            } else {
                "copy it into this folder, or write a command such as `script \"pgrep -x haproxy\"`"
            };
            return Err(by.refuse(&command.range, problem, fix));
        };
        let mut draft = Draft::new(source);
        draft.check_size()?;
        let first = source.text.lines().next().unwrap_or_default();
        // On the systems of many users, `sh` is Bash.
        if !first.starts_with("#!") {
            draft.edit(0..0, "#!/bin/bash\n");
        } else if first
            .split(['/', ' '])
            .any(|it| is_among(it, "sh bash dash"))
        {
            let options = first.split_whitespace().filter(|it| it.starts_with('-'));
            let options: String = options.map(|option| format!(" {option}")).collect();
            draft.edit(0..first.len(), &format!("#!/bin/bash{options}"));
        } else {
            let problem = "the test machines run only scripts for `sh` and `bash`";
            return Err(draft.refuse(&(0..first.len()), problem, "write the check for `sh`"));
        }
        draft.take(&Setting {
            range: 0..0,
            name: "the script".to_owned(),
        });
        self.adapt_commands(&source.text, 0..source.text.len(), &mut draft)?;
        self.files.push(draft.finish(&path));
        Ok(path)
    }

    fn adapt_commands(
        &self,
        text: &str,
        range: Range<usize>,
        draft: &mut Draft,
    ) -> Result<(), Refusal> {
        for word in words(text, range) {
            let setting = Setting {
                range: word.range.clone(),
                name: word.text.to_owned(),
            };
            if let Some((new, by)) = self.replacement(&word) {
                draft.replace(&setting, &new, by);
            } else if let Some(folder) = word.foreign_folder() {
                draft.edit(
                    word.range.start - folder.len()..word.range.start,
                    "/usr/bin/",
                );
            } else if word.before.trim_end().ends_with("{{") {
                let problem = format!("Quorate does not know the value of `{}`", word.text);
                return Err(draft.refuse(&word.range, problem, "write its value"));
            }
        }
        Ok(())
    }

    /// What a word is in this cluster, and the same in words.
    fn replacement(&self, word: &Word<'_>) -> Option<(String, &'static str)> {
        let address = word.text.parse::<Ipv4Addr>().ok();
        if self.addresses.contains(&word.text) {
            Some((
                self.cluster.address.to_string(),
                "the virtual address of the topology",
            ))
        } else if address.is_some_and(|it| !it.is_loopback() && !it.is_unspecified()) {
            Some((
                self.machine.ip.to_string(),
                "the address of the machine itself",
            ))
        } else if self.interface == Some(word.text) {
            Some((INTERFACE.to_owned(), "the interface of the test network"))
        } else if self.is_replaced_port(word) {
            Some((
                self.cluster.port.to_string(),
                "the port of Quorate's balancer",
            ))
        } else {
            None
        }
    }

    fn listens(&self, port: u16) -> bool {
        self.cluster.proxy_ports.contains(&port)
            || self.machine.role == Role::Master && port == API_PORT
    }

    /// Whether this is the port of the user's balancer, while the cluster has Quorate's own.
    fn is_replaced_port(&self, word: &Word<'_>) -> bool {
        let port = word.api_port();
        let settings = self.cluster.settings;
        settings.program.is_some()
            && settings.file.is_none()
            && port.is_some_and(|port| !self.listens(port))
    }
}

impl Word<'_> {
    /// The folder of a program that is elsewhere on the test machines, such as `/usr/sbin/`.
    fn foreign_folder(&self) -> Option<&str> {
        if !is_among(self.text, PROGRAMS) {
            return None;
        }
        let folders = [
            "/usr/local/sbin/",
            "/usr/local/bin/",
            "/usr/sbin/",
            "/sbin/",
        ];
        folders.into_iter().find(|it| self.before.ends_with(it))
    }

    /// Its number, if balancers of the API usually listen on such a port.
    fn api_port(&self) -> Option<u16> {
        let is_usual = self.text.len() > 3 && self.text.ends_with("443") || self.text == "6444";
        self.text
            .parse()
            .ok()
            .filter(|_| is_usual && !is_among(self.program, "echo logger"))
    }
}

/// The words of all commands in a part of a file.
fn words(text: &str, range: Range<usize>) -> impl Iterator<Item = Word<'_>> {
    let lines = pieces(&text[range.clone()], range.start, |c| c == '\n');
    let commands = lines.flat_map(|(start, line)| {
        let begins_comment = |(at, _): &(usize, &str)| {
            line[..*at]
                .chars()
                .next_back()
                .is_none_or(char::is_whitespace)
        };
        let comment = line.match_indices('#').find(begins_comment);
        let code = &line[..comment.map_or(line.len(), |(at, _)| at)];
        pieces(code, start, |c| ";|&()`".contains(c))
    });
    commands.flat_map(|(start, command)| {
        let is_prefix = |word: &str| is_among(word, PREFIXES) || word.parse::<u32>().is_ok();
        let program = command
            .split_whitespace()
            .map(|word| file_name(word.trim_matches(['"', '\'', '{'])))
            .find(|word| !word.is_empty() && !is_prefix(word));
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c);
        let words = pieces(command, 0, is_separator).map(move |(at, text)| {
            // The dash in `${NAME:-DEFAULT}` is not a part of the default.
            match text.strip_prefix('-') {
                Some(default) if command[..at].ends_with(':') => (at + 1, default),
                _ => (at, text),
            }
        });
        words.map(move |(at, text)| Word {
            text,
            program: program.unwrap_or_default(),
            before: &command[..at],
            range: start + at..start + at + text.len(),
        })
    })
}

/// The text between separators, each with its offset. `text` begins at the offset `start`.
fn pieces(
    text: &str,
    mut start: usize,
    is_separator: fn(char) -> bool,
) -> impl Iterator<Item = (usize, &str)> {
    let all = text.split_inclusive(is_separator).map(move |piece| {
        start += piece.len();
        (start - piece.len(), piece.trim_end_matches(is_separator))
    });
    all.filter(|(_, piece)| !piece.is_empty())
}
