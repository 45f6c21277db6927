//! Adapts the check scripts of keepalived: the commands in its configuration, and the files that
//! they run.
//!
//! This reads words, not the language of the shell. It finds what people write, not what somebody
//! hides.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;

use quorate_model::source::Source;
use quorate_model::{API_PORT, KeepalivedFile, Machine, Role, Service};

use super::{Cluster, INTERFACE};
use crate::balancer::blocks::{Directive, is_among};
use crate::balancer::draft::{ConfigFile, Draft, Refusal, Setting};

/// The usual programs of checks. The test machines have them in `/usr/bin`.
const PROGRAMS: &str = "bash sh curl false ip killall nc netstat pgrep pidof pkill ps ss \
                        systemctl test timeout true";
/// Programs that the test machines lack, or that are there to reach other machines.
const UNAVAILABLE: &str = "wget lsof ncat nmap telnet docker podman nerdctl python* perl ruby \
                           mail mailx mutt sendmail ssh scp rsync dig nslookup aws az gcloud \
                           hcloud kubectl etcdctl source .";
/// Programs that look for a process or a unit.
const FINDERS: &str = "killall pgrep pidof pkill ps grep egrep systemctl service";
/// Words that may come before the name of a program.
const PREFIXES: &str = "if then else elif do while until ! sudo exec timeout bash sh -*";
/// Words with a dot that end like this are files or units, not hosts.
const FILE_TYPES: &str = "sh conf cfg log pid service sock socket txt crt key pem yaml lock tmp";
/// The options of `curl` whose value is a word, but no host.
const CURL_OPTIONS: &str = "-A -H -X -d -o -u -w --cacert --cert --data --header --key --output \
                            --request --user --user-agent --write-out";
/// What comes before the host in an address.
const BEFORE_HOSTS: [&str; 3] = ["://", "/dev/tcp/", "/dev/udp/"];
/// Through how many variables a host is followed.
const DEEPEST: usize = 5;

/// The file that a command runs, unless it runs a program of the machine.
pub(super) fn file<'a>(command: &Directive<'a>) -> Option<&'a str> {
    let mut words = command.words[1..]
        .iter()
        .flat_map(|it| it.split_whitespace());
    let first = words.next()?;
    match file_name(first) {
        "bash" | "sh" => words.next().filter(|next| !next.starts_with('-')),
        name if is_among(name, PROGRAMS) || is_among(name, UNAVAILABLE) => None,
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
    cluster: &'a Cluster<'a>,
    /// The adapted files.
    pub(super) files: Vec<ConfigFile>,
}

/// A name, a number or an address in a command.
struct Word<'a> {
    text: &'a str,
    /// The program that the command runs.
    program: &'a str,
    /// The text of the command around it.
    before: &'a str,
    after: &'a str,
    /// Its bytes in the file.
    range: Range<usize>,
}

impl<'a> Scripts<'a> {
    pub(super) fn new(
        own: &'a KeepalivedFile,
        instance: &Directive<'a>,
        machine: &'a Machine,
        cluster: &'a Cluster<'a>,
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
        let script = file(command).and_then(|path| self.source(file_name(path)));
        if let Some(script) = script {
            self.check_arguments(&script.text, arguments.clone(), draft)?;
        }
        self.adapt_commands(text, arguments, draft)
    }

    fn source(&self, name: &str) -> Option<&'a Arc<Source>> {
        self.own.scripts.iter().find(|it| it.path.ends_with(name))
    }

    /// Fails if a script gets a name as an argument, and uses it as a host.
    fn check_arguments(
        &self,
        script: &str,
        arguments: Range<usize>,
        draft: &Draft,
    ) -> Result<(), Refusal> {
        let hosts = host_variables(script, 0..script.len());
        for word in words(&self.own.file.text, arguments) {
            let position = word.before.split_whitespace().count() + 1;
            if word.before.ends_with(' ')
                && word.is_name()
                && hosts.contains(&*position.to_string())
            {
                let (problem, fix) = word.foreign_host();
                return Err(draft.refuse(&word.range, problem, fix));
            }
        }
        Ok(())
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
        let program = self.cluster.settings.program;
        let names_own_program = program.is_some_and(|it| text[range.clone()].contains(it.as_str()));
        let hosts = host_variables(text, range.clone());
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
            } else if let Some((problem, fix)) = self
                .missing_process(&word, names_own_program)
                .or_else(|| word.unknown(text, &hosts))
            {
                return Err(draft.refuse(&word.range, problem, fix));
            }
            if let Some((problem, fix)) = self.closed_port(&word) {
                return Err(draft.refuse(&word.range, problem, fix));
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
        let port = word.port().filter(|_| word.is_like_api_port());
        let settings = self.cluster.settings;
        settings.program.is_some()
            && settings.file.is_none()
            && port.is_some_and(|port| !self.listens(port))
    }

    /// Why a check of this port would always fail, and the fix.
    fn closed_port(&self, word: &Word<'_>) -> Option<(String, String)> {
        let port = word
            .port()
            .filter(|port| !self.listens(*port) && !self.is_replaced_port(word))?;
        let problem = format!(
            "nothing listens on port {port} of the balancers, so this check would always fail"
        );
        let instead = match port {
            API_PORT => "extend `stacked-3-vip-on-masters` if your balancers run on the masters",
            _ => "name the file of the balancer that listens there under `haproxy` or `nginx`",
        };
        let fix = format!("check port {}, or {instead}", self.cluster.port);
        Some((problem, fix))
    }

    /// Why a check of this process would always fail, and the fix.
    fn missing_process(
        &self,
        word: &Word<'_>,
        names_own_program: bool,
    ) -> Option<(String, String)> {
        let name = word.text.trim_end_matches(".service");
        let is_balancer = [Service::Haproxy, Service::Nginx]
            .iter()
            .any(|it| it.as_str() == name);
        let fix = if is_balancer && !names_own_program {
            format!(
                "name your file for {name}, and none for another balancer, with `{name}: FILE` under `load-balancer`"
            )
        } else if name == Service::KubeApiserver.as_str() && self.machine.role != Role::Master {
            "extend the topology `stacked-3-vip-on-masters`".to_owned()
        } else {
            return None;
        };
        let problem =
            format!("{name} does not run on the balancers, so this check would always fail");
        is_among(word.program, FINDERS).then_some((problem, fix))
    }
}

impl<'a> Word<'a> {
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

    fn is_like_api_port(&self) -> bool {
        self.text.len() > 3 && self.text.ends_with("443") || self.text == "6444"
    }

    /// The port that a command checks here.
    fn port(&self) -> Option<u16> {
        let is_in_address = self.before.ends_with(':') && is_among(self.program, "curl grep egrep");
        let is_last = self
            .after
            .split_whitespace()
            .next()
            .is_none_or(|next| next.contains('>'));
        let is_port_of_nc = self.program == "nc"
            && is_last
            && self.before.ends_with(' ')
            && !self.before.ends_with("w ")
            && !self.after.starts_with('>');
        if is_in_address
            || is_port_of_nc
            || self.is_like_api_port() && !is_among(self.program, "echo logger")
        {
            return self.text.parse().ok();
        }
        if self.program != "curl" || self.after.starts_with(':') {
            return None;
        }
        let schemes = [("http://", 80), ("https://", 443)];
        let scheme = schemes.iter().find(|(it, _)| self.before.ends_with(it));
        scheme.map(|(_, port)| *port)
    }

    /// Whether this is the name or the IPv6 address of another machine.
    fn is_host(&self) -> bool {
        let is_name = self.text.starts_with(char::is_alphabetic);
        let is_domain = self.text.rsplit_once('.').is_some_and(|(_, last)| {
            last.len() > 1 && last.chars().all(char::is_alphabetic) && !is_among(last, FILE_TYPES)
        });
        let is_in_url = BEFORE_HOSTS.iter().any(|it| self.before.ends_with(it));
        let is_operand = is_among(self.program, "nc ping")
            && self.before.contains(self.program)
            && self.before.ends_with(' ');
        let is_ipv6 = self.before.ends_with("://[");
        let is_local = self.text == "localhost" || self.text.parse::<Ipv4Addr>().is_ok();
        let has_port = self.program == "curl"
            && self.before.ends_with(' ')
            && self
                .after
                .strip_prefix(':')
                .is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()));
        let is_named = is_in_url
            || is_name && has_port
            || is_name && is_operand
            || is_domain && !self.before.ends_with('/');
        is_ipv6 || is_named && !is_local
    }

    /// Whether this could be the short name of another machine.
    fn is_name(&self) -> bool {
        self.text.starts_with(char::is_alphabetic)
            && self.text != "localhost"
            && !self.after.starts_with("://")
    }

    /// If this is a variable, the command before its `$` and its quotes.
    fn before_variable(&self) -> Option<&'a str> {
        let before = self.before.trim_end_matches('{').strip_suffix('$')?;
        Some(before.trim_end_matches('"'))
    }

    /// Whether this is a variable in the place of a host.
    fn is_host_variable(&self) -> bool {
        let Some(before) = self.before_variable() else {
            return false;
        };
        let previous = before.split_whitespace().next_back().unwrap_or_default();
        let is_operand = is_among(self.program, "curl nc ping")
            && before.ends_with(' ')
            && !is_among(previous, CURL_OPTIONS)
            && !previous.ends_with('>');
        is_operand || BEFORE_HOSTS.iter().any(|it| before.ends_with(it))
    }

    /// The variable whose value begins with this word: in an assignment, as its default, or in a
    /// loop.
    fn assigned_to(&self) -> Option<&'a str> {
        let before = self.before_variable().unwrap_or(self.before);
        let before = before.trim_end_matches(['"', '\'']);
        if self.program == "for" && before.ends_with(' ') {
            let (head, _) = before.split_once(" in ")?;
            return head.split_whitespace().next_back();
        }
        let name = [":-", ":=", "="]
            .iter()
            .find_map(|it| before.strip_suffix(it))?;
        name.rsplit([' ', '\t', '{', '"']).next()
    }

    /// The problem with a word that names a host, and the fix.
    fn foreign_host(&self) -> (String, &'static str) {
        let text = self.text;
        (
            format!(
                "`{text}` may be one of your machines, which the test cluster must not contact"
            ),
            "write `localhost` or the virtual address, or remove this command",
        )
    }

    /// Why the test machines cannot know this word, and the fix. `script` is the whole file, and
    /// `hosts` has the variables that it uses as hosts.
    fn unknown(&self, script: &str, hosts: &BTreeSet<&str>) -> Option<(String, String)> {
        let text = self.text;
        let is_variable = (self.before.ends_with('$') || self.before.ends_with("${"))
            && text.contains('_')
            && !text.contains(char::is_lowercase)
            && !text.starts_with("BASH")
            && !self.after.starts_with(":-");
        let is_unset = is_variable && !script.contains(&format!("{text}="));
        let is_host_in_variable = self.is_name()
            && self.before_variable().is_none()
            && self.assigned_to().is_some_and(|it| hosts.contains(it));
        let (problem, fix) = if is_unset || self.before.trim_end().ends_with("{{") {
            (
                format!("Quorate does not know the value of `{text}`"),
                "write its value",
            )
        } else if text == self.program && is_among(text, UNAVAILABLE) {
            (
                format!("checks cannot use `{text}` on the test machines"),
                "remove this command, or check with `curl`, `nc`, `pgrep` or `systemctl`",
            )
        } else if self.is_host() || is_host_in_variable {
            self.foreign_host()
        } else {
            return None;
        };
        Some((problem, fix.to_owned()))
    }
}

/// The variables that a part of a file uses as hosts, also through other variables.
fn host_variables(text: &str, range: Range<usize>) -> BTreeSet<&str> {
    let is_variable = |word: &Word<'_>| {
        let is_scheme = word.after.trim_start_matches('}').starts_with("://");
        word.before_variable().is_some() && !is_scheme
    };
    let variables: Vec<Word<'_>> = words(text, range).filter(is_variable).collect();
    let direct = variables.iter().filter(|it| it.is_host_variable());
    let mut hosts: BTreeSet<&str> = direct.map(|it| it.text).collect();
    for _ in 0..DEEPEST {
        for variable in &variables {
            if variable.assigned_to().is_some_and(|it| hosts.contains(it)) {
                hosts.insert(variable.text);
            }
        }
    }
    hosts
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
            after: &command[at + text.len()..],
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
