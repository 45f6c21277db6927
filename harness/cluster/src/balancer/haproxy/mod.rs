//! Adapts a configuration of HAProxy. It keeps all lines, but the masters of this cluster take the
//! place of its API servers, and what else it names outside the cluster becomes this machine itself.

mod addresses;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ipnet::Ipv4Net;
use jiff::SpanRelativeTo;
use jiff::fmt::friendly::SpanParser;
use minijinja::context;
use quorate_model::problem::Problem;
use quorate_model::source::{MAX_BYTES, Source};
use quorate_model::text::{format_duration, format_size};
use quorate_model::{API_PORT, LoadBalancer, Machine, Role, Topology};

use super::draft::{Draft, Refusal};
use super::{Proxy, default_port, listens_on, port, tags};

pub(super) const DEFAULT: &str = include_str!("default.cfg");

/// Why a line cannot work.
struct BadLine {
    /// The line of the rendered file, from 0.
    at: usize,
    problem: Problem,
}

/// The settings with which HAProxy uses API servers.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Behavior {
    /// How it checks a server. Without a check, it never notices a dead one.
    check: Option<String>,
    /// The algorithm that chooses an API server, such as `roundrobin`.
    balance: String,
    /// How often it tries to connect again.
    retries: u32,
    /// Whether the last of these tries goes to another server.
    redispatches: bool,
    /// The pause between two checks, and between two checks of a server that has begun to fail.
    pauses: [Duration; 2],
    /// The checks in a row that must fail before it stops using a server.
    fall: u32,
    /// The checks in a row that must succeed before it uses the server again.
    rise: u32,
    /// How long a check waits for a server that does not answer.
    patience: Duration,
    /// The timeouts by name. Without one, HAProxy waits for ever.
    timeouts: BTreeMap<&'static str, Duration>,
}

const TIMEOUTS: [&str; 3] = ["client", "connect", "server"];

/// The longest line in bytes. The line of a server is copied for each master.
const LONGEST_LINE: usize = 16 << 10;

pub(super) fn adapt(
    source: &Arc<Source>,
    topology: &Topology,
    settings: &LoadBalancer,
) -> Result<Proxy, Refusal> {
    let text = tags::render(source, &variables(topology, settings))?;
    // Only OpenSSL of Fedora and its relatives has this profile.
    let text = &text.replace("PROFILE=SYSTEM", "DEFAULT");
    let mut draft = Draft::rendered(source, text);
    let refuse = |BadLine { at, problem }| {
        let range = lines(text).nth(at).map(|(range, _)| range);
        draft.refuse(&range.unwrap_or_default(), problem.what, problem.fix)
    };
    check_size(text).map_err(refuse)?;
    let sections = sections(text);
    let (frontend, api, port) = check(&sections, topology).map_err(refuse)?;
    addresses::adapt(&sections, frontend, api, topology, &mut draft);
    let binds = sections.iter().flat_map(|section| section.all(&["bind"]));
    let behavior = Behavior::of(frontend, api);
    Ok(Proxy {
        file: draft.finish("/etc/haproxy/haproxy.cfg"),
        port,
        ports: binds.flat_map(ports).collect(),
        behavior: behavior.to_string(),
        settings: behavior.settings(),
        balance: behavior.balance,
    })
}

/// Fails if the file cannot work. Returns the sections with the clients and with the servers of
/// the API, and the port for the clients.
fn check<'a, 'b>(
    sections: &'a [Section<'b>],
    topology: &Topology,
) -> Result<(&'a Section<'b>, &'a Section<'b>, u16), BadLine> {
    check_keywords(sections)?;
    check_names(sections)?;
    let api = api_servers(sections)?;
    let frontend = frontend(sections, api)?;
    let port = check_frontend(frontend, api, topology)?;
    check_values(sections)?;
    check_servers(sections, api)?;
    addresses::check(sections, api)?;
    Ok((frontend, api, port))
}

/// The variables of the template.
fn variables(topology: &Topology, settings: &LoadBalancer) -> minijinja::Value {
    let master =
        |master: &Machine| context! { name => master.name.as_str(), ip => master.ip.to_string() };
    context! {
        address => listens_on(topology).0.to_string(),
        port => default_port(topology),
        masters => topology.masters().map(master).collect::<Vec<_>>(),
        ..settings.settings.clone()
    }
}

/// Each line without the space around it, and its bytes.
fn lines(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    let mut end = 0;
    text.split_inclusive('\n').map(move |line| {
        end += line.len();
        let start = end - line.trim_start().len();
        (start..start + line.trim().len(), line.trim())
    })
}

/// The ports of a line `bind`.
fn ports<'a>(bind: &ConfigLine<'a>) -> impl Iterator<Item = u16> + use<'a> {
    let addresses = bind.words.get(1).copied().unwrap_or_default();
    addresses.split(',').filter_map(port)
}

/// A line without its comment, as words.
#[derive(Debug, Clone)]
struct ConfigLine<'a> {
    at: usize,
    range: Range<usize>,
    words: Vec<&'a str>,
}

/// A section such as `backend masters`.
#[derive(Debug)]
struct Section<'a> {
    at: usize,
    /// The bytes of its first line.
    range: Range<usize>,
    kind: &'a str,
    name: &'a str,
    lines: Vec<ConfigLine<'a>>,
    /// The lines of the last `defaults` before it.
    defaults: Rc<[ConfigLine<'a>]>,
}

fn begins_section(word: &str) -> bool {
    const KINDS: &str = "listen frontend backend defaults global peers resolvers mailers userlist program http-errors ring cache \
                         fcgi-app log-forward log-profile traces crt-store acme";
    KINDS.split(' ').any(|kind| kind == word)
}

fn sections(text: &str) -> Vec<Section<'_>> {
    let mut sections: Vec<Section<'_>> = Vec::new();
    let mut defaults: Rc<[ConfigLine<'_>]> = Rc::default();
    for (at, (range, line)) in lines(text).enumerate() {
        let words = line
            .split_whitespace()
            .take_while(|word| !word.starts_with('#'));
        let words: Vec<&str> = words.map(|word| word.trim_matches('"')).collect();
        let Some(kind) = words.first() else { continue };
        if begins_section(kind) {
            let name = words.get(1).copied().unwrap_or_default();
            if let Some(previous) = sections.last().filter(|section| section.kind == "defaults") {
                defaults = previous.lines.as_slice().into();
            }
            sections.push(Section {
                at,
                range,
                kind,
                name,
                lines: Vec::new(),
                defaults: Rc::clone(&defaults),
            });
        } else if let Some(section) = sections.last_mut() {
            // HAProxy itself refuses a line outside of a section.
            section.lines.push(ConfigLine { at, range, words });
        }
    }
    sections
}

impl<'a> Section<'a> {
    /// The lines that begin with these words.
    fn all(&self, words: &[&str]) -> impl Iterator<Item = &ConfigLine<'a>> {
        self.lines
            .iter()
            .filter(move |line| line.words.starts_with(words))
    }

    fn servers(&self) -> impl Iterator<Item = &ConfigLine<'a>> {
        self.all(&["server"]).filter(|line| line.words.len() > 2)
    }

    /// The lines of the servers, and the line with their defaults.
    fn server_lines(&self) -> impl Iterator<Item = &ConfigLine<'a>> {
        self.servers().chain(self.setting(&["default-server"]))
    }

    /// The first of those lines with an option.
    fn server_with(&self, option: &str) -> Option<&ConfigLine<'a>> {
        self.server_lines()
            .find(|line| line.words.contains(&option))
    }

    /// The last line with a setting here, or else in the `defaults`.
    fn setting(&self, words: &[&str]) -> Option<&ConfigLine<'a>> {
        self.all(words).last().or_else(|| {
            self.defaults
                .iter()
                .rfind(|line| line.words.starts_with(words))
        })
    }

    /// The option that says how servers are checked. The last one counts.
    fn check(&self) -> Option<&str> {
        let options = ["httpchk", "ssl-hello-chk", "tcp-check"]
            .map(|option| self.setting(&["option", option]));
        options
            .into_iter()
            .flatten()
            .max_by_key(|line| (line.at > self.at, line.at))
            .map(|line| line.words[1])
    }
}

fn bad(at: usize, problem: impl Into<String>, fix: impl Into<String>) -> BadLine {
    BadLine {
        at,
        problem: Problem::new(problem.into(), fix.into()),
    }
}

/// Fails if there is such a line.
fn refuse(line: Option<&ConfigLine<'_>>, problem: &str, fix: &str) -> Result<(), BadLine> {
    line.map_or(Ok(()), |line| Err(bad(line.at, problem, fix)))
}

/// The section with the API servers: those with their usual port, or the only servers.
fn api_servers<'a, 'b>(sections: &'a [Section<'b>]) -> Result<&'a Section<'b>, BadLine> {
    let mut balanced = sections
        .iter()
        .filter(|section| section.servers().next().is_some());
    let usual = |section: &&Section<'_>| {
        section
            .servers()
            .any(|server| port(server.words[2]) == Some(API_PORT))
    };
    if let Some(found) = balanced.clone().find(usual) {
        return Ok(found);
    }
    match (balanced.next(), balanced.next()) {
        (Some(only), None) => Ok(only),
        (first, _) => {
            let problem =
                format!("no `server` has port {API_PORT}, so Quorate cannot find the API servers");
            let fix = format!("write a line such as `server master1 10.0.0.11:{API_PORT} check`");
            Err(bad(first.map_or(0, |section| section.at), problem, fix))
        }
    }
}

/// The section that listens for the clients of these servers.
fn frontend<'a, 'b>(
    sections: &'a [Section<'b>],
    api: &'a Section<'b>,
) -> Result<&'a Section<'b>, BadLine> {
    if api.kind == "listen" {
        return Ok(api);
    }
    // Clients use the address of the balancer, so a condition on a host name would never be true.
    let always_used = |keyword: &str| {
        sections.iter().find(|section| {
            section
                .lines
                .iter()
                .any(|line| line.words == [keyword, api.name])
        })
    };
    if let Some(frontend) = always_used("default_backend").or_else(|| always_used("use_backend")) {
        return Ok(frontend);
    }
    let name = api.name;
    for section in sections {
        if let Some(line) = section.all(&["use_backend", name]).next() {
            let problem = "clients of the test cluster use its address, not the host names of \
                           yours, so this condition may never be true";
            let fix = format!(
                "write `default_backend {name}` in `frontend {}`",
                section.name
            );
            return Err(bad(line.at, problem, fix));
        }
    }
    let problem = format!("no frontend always uses the backend `{name}` with the API servers");
    let fix = format!("write `default_backend {name}` in a frontend");
    Err(bad(api.at, problem, fix))
}

/// Fails if clients of the API cannot use this frontend. Returns its port.
fn check_frontend(
    frontend: &Section<'_>,
    api: &Section<'_>,
    topology: &Topology,
) -> Result<u16, BadLine> {
    let network = topology.network;
    let fix = format!("write `bind *:{}`", default_port(topology));
    for section @ Section { kind, name, .. } in [frontend, api] {
        if let Some(line) = section
            .setting(&["mode"])
            .filter(|line| line.words.get(1) == Some(&"http"))
        {
            let problem =
                format!("`{kind} {name}` uses `mode http`, but clients of the API need TLS");
            return Err(bad(
                line.at,
                problem,
                format!("write `mode tcp` in `{kind} {name}`"),
            ));
        }
    }
    let problem = "clients of the test cluster have other addresses than yours, and this line would reject them";
    refuse(
        allow_list(frontend, network).or_else(|| allow_list(api, network)),
        problem,
        "remove this line",
    )?;
    let binds = frontend.all(&["bind"]);
    let ports = binds.flat_map(|line| ports(line).map(move |port| (line, port)));
    // The others may belong to something else.
    let Some((line, port)) = ports.min_by_key(|(_, port)| *port != API_PORT) else {
        let problem = format!("`{}` listens on no port", frontend.name);
        return Err(bad(frontend.at, problem, fix));
    };
    if port == API_PORT && topology.roles().balancer == Role::Master {
        return Err(bad(
            line.at,
            format!("HAProxy runs on the masters, whose API servers use port {port}"),
            fix,
        ));
    }
    if port != API_PORT && topology.roles().balancer == Role::Worker {
        let problem = format!("all nodes reach the API at port {API_PORT} of localhost");
        return Err(bad(line.at, problem, fix));
    }
    let problem = "HAProxy terminates TLS here, so the API server does not see the certificates of its clients";
    refuse(
        Some(line).filter(|line| line.words.contains(&"ssl")),
        problem,
        "remove `ssl` and its options",
    )?;
    Ok(port)
}

/// The line that rejects everybody who is not in a list of addresses, if there is one, and the list
/// lacks this network.
fn allow_list<'a, 'b>(section: &'a Section<'b>, network: Ipv4Net) -> Option<&'a ConfigLine<'b>> {
    let acls = section
        .all(&["acl"])
        .filter(|line| line.words.get(2) == Some(&"src"));
    let acls: BTreeSet<&str> = acls.map(|line| line.words[1]).collect();
    let names_source = |word: &str| word == "src" || acls.contains(word.trim_start_matches('!'));
    let by_source = |line: &ConfigLine<'_>| line.words.iter().any(|word| names_source(word));
    let listed = section
        .lines
        .iter()
        .filter(|line| line.words.contains(&"src"))
        .flat_map(|line| &line.words);
    if listed
        .filter_map(|word| word.parse::<Ipv4Net>().ok())
        .any(|listed| listed.contains(&network))
    {
        return None;
    }
    let accepts_some = section
        .lines
        .iter()
        .any(|line| line.words.get(2) == Some(&"accept") && by_source(line));
    section.lines.iter().find(|line| match line.words[..] {
        ["tcp-request", _, "reject"] => accepts_some,
        ["tcp-request", _, "reject", "unless", ..] => by_source(line),
        ["tcp-request", _, "reject", "if", ref condition @ ..] => {
            by_source(line) && condition.iter().any(|word| word.starts_with('!'))
        }
        _ => false,
    })
}

/// Fails if the rendered file or one of its lines is too long.
fn check_size(text: &str) -> Result<(), BadLine> {
    // Rendering adds a newline.
    if text.len() as u64 > MAX_BYTES + 1 {
        let problem = format!(
            "the tags make this file larger than {}",
            format_size(MAX_BYTES)
        );
        return Err(bad(0, problem, "repeat less text"));
    }
    if let Some(at) = text.lines().position(|line| line.len() > LONGEST_LINE) {
        let problem = format!(
            "this line is longer than {}",
            format_size(LONGEST_LINE as u64)
        );
        return Err(bad(
            at,
            problem,
            "shorten it, or split it into several lines",
        ));
    }
    Ok(())
}

/// Fails at a line that Quorate or HAProxy 2.6 does not support.
fn check_keywords(sections: &[Section<'_>]) -> Result<(), BadLine> {
    for ConfigLine { at, words, .. } in sections.iter().flat_map(|section| &section.lines) {
        if let Some((_, name)) = words.iter().find_map(|word| word.split_once("${")) {
            let name = name.split('}').next().unwrap_or_default();
            let problem =
                format!("Quorate does not know the environment variable `{name}` of your balancer");
            return Err(bad(*at, problem, "write its value"));
        }
        let (keyword, fix) = match words[..] {
            ["server-template", ..] => {
                let fix = "write one `server` line for each master";
                return Err(bad(*at, "Quorate does not support `server-template`", fix));
            }
            [keyword @ ("nbproc" | "block"), ..] => (keyword, "remove this line"),
            [keyword @ "contimeout", ..] => (keyword, "write `timeout connect`"),
            [keyword @ "clitimeout", ..] => (keyword, "write `timeout client`"),
            [keyword @ "srvtimeout", ..] => (keyword, "write `timeout server`"),
            [keyword @ "redispatch", ..] => (keyword, "write `option redispatch`"),
            ["option", "forceclose", ..] => ("option forceclose", "write `option httpclose`"),
            _ => continue,
        };
        return Err(bad(
            *at,
            format!("HAProxy no longer supports `{keyword}`"),
            fix,
        ));
    }
    Ok(())
}

/// Fails if two servers of a section, or two sections, have the same name.
fn check_names(sections: &[Section<'_>]) -> Result<(), BadLine> {
    let mut known = BTreeSet::new();
    for section in sections {
        // A frontend and a backend can share a name, and so can servers of different sections.
        let proxies = ["frontend", "backend"]
            .into_iter()
            .filter(|kind| [kind, "listen"].contains(&section.kind));
        let proxies = proxies.map(|kind| (None, kind, section.at, section.name));
        let servers = section
            .servers()
            .map(|line| (Some(section.at), "server", line.at, line.words[1]));
        for (scope, kind, at, name) in proxies.chain(servers) {
            if !known.insert((scope, kind, name)) {
                return Err(bad(
                    at,
                    format!("there are two {kind}s `{name}`"),
                    "rename one of them",
                ));
            }
        }
    }
    Ok(())
}

/// Fails if the masters would never count as alive, or nobody could use them.
fn check_servers(sections: &[Section<'_>], api: &Section<'_>) -> Result<(), BadLine> {
    refuse(
        api.server_with("ssl"),
        "HAProxy would wrap the TLS of its clients in its own, which API servers do not understand",
        "write `check-ssl` instead of `ssl`",
    )?;
    refuse(
        api.server_with("send-proxy")
            .or_else(|| api.server_with("send-proxy-v2")),
        "API servers do not understand the PROXY protocol",
        "remove `send-proxy`",
    )?;
    refuse(
        api.server_lines().find(|line| checks_another_port(line)),
        "the masters of the test cluster do not listen on the port of this health check",
        "remove `port` and its number",
    )?;
    refuse(
        api.server_with("check-ssl")
            .filter(|_| !sets_verification(sections, api)),
        "HAProxy has no authority with which it could verify the API servers",
        "write `verify none` after `check-ssl`",
    )?;
    refuse(
        api.lines.iter().find(|line| checks_with_token(line)),
        "the test cluster does not know the token of this health check",
        "remove the header: `/readyz` needs none",
    )?;
    refuse(
        api.setting(&["option", "httpchk"])
            .filter(|_| checks_without_tls(api)),
        "this health check uses no TLS, so API servers answer it with an error",
        "add `check-ssl verify none` to the `server` lines",
    )
}

fn checks_another_port(server: &ConfigLine<'_>) -> bool {
    let own = server.words.get(2).and_then(|address| port(address));
    let own = own.unwrap_or(API_PORT);
    option(server, "port").is_some_and(|checked| checked.parse() != Ok(own))
}

/// Whether the file says how to verify the certificates of these servers.
fn sets_verification(sections: &[Section<'_>], api: &Section<'_>) -> bool {
    let sets = |line: &ConfigLine<'_>| {
        line.words.contains(&"verify") || line.words == ["ssl-server-verify", "none"]
    };
    let mut global = sections.iter().filter(|section| section.kind == "global");
    api.server_lines().any(sets) || global.any(|section| section.lines.iter().any(sets))
}

fn checks_with_token(line: &ConfigLine<'_>) -> bool {
    let is_check = line.words[0].ends_with("check") || line.words[0] == "option";
    is_check
        && line
            .words
            .iter()
            .any(|word| word.starts_with("Authorization"))
}

fn checks_without_tls(api: &Section<'_>) -> bool {
    let connect = api.setting(&["http-check", "connect"]);
    let has_tls = api.server_with("check-ssl").is_some()
        || connect.is_some_and(|line| line.words.contains(&"ssl"));
    api.check() == Some("httpchk") && api.server_with("check").is_some() && !has_tls
}

/// Fails if a duration cannot be read, or a file is not on the balancer of the test cluster.
fn check_values(sections: &[Section<'_>]) -> Result<(), BadLine> {
    const FILES: [&str; 5] = ["crt", "crt-list", "ca-file", "ca-verify-file", "crl-file"];
    for line in sections.iter().flat_map(|section| &section.lines) {
        let timeout = line
            .words
            .get(2)
            .filter(|_| line.words[0] == "timeout")
            .copied();
        let pauses = ["inter", "fastinter", "downinter"].map(|name| option(line, name));
        if let Some(text) = pauses
            .into_iter()
            .chain([timeout])
            .flatten()
            .find(|text| duration(text).is_none())
        {
            return Err(bad(
                line.at,
                format!("`{text}` is no duration"),
                "write a number and a unit, such as `10s`",
            ));
        }
        let missing = |name: &&str| {
            option(line, name)
                .filter(|file| !file.starts_with(['@', '{']) && !file.contains("/etc/ssl/certs"))
        };
        if let Some(file) = FILES.iter().find_map(missing) {
            let fix = match line.words[0] {
                "server" | "default-server" => "write `verify none` instead",
                _ => "remove this line, unless it belongs to the API",
            };
            let problem =
                format!("the balancer of the test cluster does not have your file `{file}`");
            return Err(bad(line.at, problem, fix));
        }
    }
    Ok(())
}

/// The word after an option.
fn option<'a>(line: &ConfigLine<'a>, name: &str) -> Option<&'a str> {
    line.words
        .iter()
        .skip_while(|word| **word != name)
        .nth(1)
        .copied()
}

/// What health checks try. `check_ssl`: whether the servers have this option.
fn checked(api: &Section<'_>, check_ssl: bool) -> String {
    // Such a line does not use the options of the server, unless it says so.
    let connect = api
        .setting(&["tcp-check", "connect"])
        .filter(|_| api.check() == Some("tcp-check"));
    let uses_tls = connect.map_or(check_ssl, |line| {
        line.words.contains(&"ssl") || line.words.contains(&"default") && check_ssl
    });
    match api.check() {
        Some("httpchk") => {
            let asked = [
                api.setting(&["option", "httpchk"]),
                api.setting(&["http-check", "send"]),
            ];
            let mut words = asked.into_iter().flatten().flat_map(|line| &line.words);
            words
                .find(|word| word.starts_with('/'))
                .unwrap_or(&"/")
                .to_string()
        }
        Some("ssl-hello-chk") => "a TLS greeting".to_owned(),
        _ if uses_tls => "a TLS handshake".to_owned(),
        _ => "a TCP connection".to_owned(),
    }
}

impl Behavior {
    fn of(frontend: &Section<'_>, api: &Section<'_>) -> Self {
        let word = |name: &[&str]| api.setting(name)?.words.get(name.len()).copied();
        // Options of the first server that is no backup, or else those of all servers.
        let first = api
            .servers()
            .min_by_key(|server| server.words.contains(&"backup"));
        let servers: Vec<&ConfigLine<'_>> = first
            .into_iter()
            .chain(api.setting(&["default-server"]))
            .collect();
        let has = |option: &str| servers.iter().any(|line| line.words.contains(&option));
        let option = |name: &str| servers.iter().find_map(|line| option(line, name));
        let count = |number: Option<&str>, default| {
            number.and_then(|it| it.parse().ok()).unwrap_or(default)
        };
        let pause = option("inter")
            .and_then(duration)
            .unwrap_or(Duration::from_secs(2));
        let timeout = |name: &'static str| {
            let section = if name == "client" { frontend } else { api };
            Some((
                name,
                duration(section.setting(&["timeout", name])?.words.get(2)?)?,
            ))
        };
        // Only with `timeout check`, the limit for connections counts for checks.
        let limit = timeout("check")
            .and_then(|_| timeout("connect"))
            .map_or(pause, |(_, connect)| connect);
        Self {
            check: has("check").then(|| checked(api, has("check-ssl"))),
            balance: match api.all(&["stick", "on"]).next() {
                Some(line) => line.words.join(" "),
                None => word(&["balance"]).unwrap_or("roundrobin").to_owned(),
            },
            retries: count(word(&["retries"]), 3),
            redispatches: api.setting(&["option", "redispatch"]).is_some(),
            patience: pause.min(limit),
            pauses: [
                pause,
                option("fastinter").and_then(duration).unwrap_or(pause),
            ],
            fall: count(option("fall"), 3),
            rise: count(option("rise"), 2),
            timeouts: TIMEOUTS.into_iter().filter_map(timeout).collect(),
        }
    }

    fn settings(&self) -> BTreeMap<String, String> {
        let settings = [
            ("check", self.check.as_deref().unwrap_or("none").to_owned()),
            ("check-interval", format_duration(self.pauses[0])),
            ("fall", self.fall.to_string()),
            ("rise", self.rise.to_string()),
            ("balance", self.balance.clone()),
            ("retries", self.retries.to_string()),
            ("redispatch", self.redispatches.to_string()),
        ];
        let timeouts = self.timeouts.iter();
        timeouts
            .map(|(name, timeout)| (format!("{name}-timeout"), format_duration(*timeout)))
            .chain(settings.map(|(name, value)| (name.to_owned(), value)))
            .collect()
    }

    /// How long HAProxy goes on using a master that has lost its power: at least, and at most.
    fn time_to_notice(&self) -> Option<[Duration; 2]> {
        self.check.as_ref()?;
        let [normal, failing] = self.pauses;
        let least = self
            .patience
            .saturating_mul(self.fall)
            .saturating_add(failing.saturating_mul(self.fall.saturating_sub(1)));
        Some([least, least.saturating_add(normal)])
    }
}

impl fmt::Display for Behavior {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            check,
            balance,
            retries,
            redispatches,
            pauses,
            fall,
            rise,
            timeouts,
            ..
        } = self;
        let redispatch = if *redispatches {
            "redispatch"
        } else {
            "no redispatch"
        };
        write!(f, "balance {balance}, retries {retries}, {redispatch}")?;
        for name in TIMEOUTS {
            match timeouts.get(name) {
                Some(timeout) => write!(f, ", timeout {name} {}", format_duration(*timeout))?,
                None => write!(f, ", no timeout {name}")?,
            }
        }
        let Some((check, [least, most])) = check.as_ref().zip(self.time_to_notice()) else {
            return write!(
                f,
                ". It does not check servers, so a dead master gets new connections for ever"
            );
        };
        let [pause, least, most] = [pauses[0], least, most].map(format_duration);
        write!(
            f,
            ". It checks {check} every {pause} (fall {fall}, rise {rise})"
        )?;
        write!(
            f,
            ", so a dead master gets new connections for {least} to {most}"
        )
    }
}

/// A duration as HAProxy reads it: without a unit, it is in milliseconds.
fn duration(text: &str) -> Option<Duration> {
    let unit = if text.ends_with(|last: char| last.is_ascii_digit()) {
        "ms"
    } else {
        ""
    };
    let span = SpanParser::new().parse_span(format!("{text}{unit}")).ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours())
        .ok()?
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests;
