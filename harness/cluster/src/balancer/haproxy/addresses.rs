//! Replaces the addresses in a configuration of HAProxy, and leaves out the lines that could reach
//! other machines in other ways.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;
use quorate_model::{API_PORT, Machine, Topology};

use super::{BadLine, ConfigLine, Section, refuse};
use crate::balancer::blocks::is_among;
use crate::balancer::draft::{Draft, Setting};
use crate::balancer::{listens_on, masters_for};

/// Options of servers and checks that an address follows.
const WITH_ADDRESS: &str = "addr agent-addr socks4 source usesrc";
/// Keywords that run the user's programs, or choose addresses while HAProxy runs.
const REACHING_OUT: &str = "lua-* lua.* external-check set-dst do-resolve* spoe send-spoe-group \
                            httpclient.* ocsp-update* parse-resolv-conf";
const REACHES_OUT: &str = "it may reach your machines";

/// Fails if the API needs a line that could reach other machines.
pub(super) fn check(sections: &[Section<'_>], api: &Section<'_>) -> Result<(), BadLine> {
    let mut lines = api.lines.iter().chain(api.defaults.iter());
    refuse(
        lines.find(|line| reaches_out(line)),
        "this line needs a program or a machine that the test cluster does not have",
        "remove it; `option httpchk GET /readyz` checks API servers without one",
    )?;
    let mut lines = sections.iter().flat_map(|section| &section.lines);
    refuse(
        lines.find(|line| {
            line.words.iter().any(|word| word.starts_with("lua")) && reaches_out(line)
        }),
        "Quorate does not run Lua programs: they may reach your machines",
        "remove all lines that load or use them",
    )
}

fn reaches_out(line: &ConfigLine<'_>) -> bool {
    line.words.iter().any(|word| is_among(word, REACHING_OUT))
}

pub(super) fn adapt(
    sections: &[Section<'_>],
    frontend: &Section<'_>,
    api: &Section<'_>,
    topology: &Topology,
    draft: &mut Draft,
) {
    let has_masters = replace_servers(api, topology, draft);
    for section in sections {
        let is_api = [frontend.at, api.at].contains(&section.at);
        let heading = Setting {
            range: section.range.clone(),
            name: format!("{} {}", section.kind, section.name)
                .trim()
                .to_owned(),
        };
        if is_among(section.kind, "program acme") {
            let end = section
                .lines
                .last()
                .map_or(section.range.end, |it| it.range.end);
            let range = section.range.start..end;
            draft.leave_out(&Setting { range, ..heading }, REACHES_OUT);
            continue;
        }
        draft.take(&heading);
        for line in &section.lines {
            if has_masters && section.at == api.at && line.words[0] == "server" {
                continue;
            }
            let own = match line.words[0] {
                "bind" if section.at == frontend.at => listens_on(topology),
                _ => (Ipv4Addr::LOCALHOST, "localhost"),
            };
            let words = moved_line(line, own.0, topology.network);
            if reaches_out(line) {
                draft.leave_out(&setting(line), REACHES_OUT);
            } else if line.words[0] == "source" {
                draft.leave_out(&setting(line), "the test cluster has other addresses");
            } else if words != line.words {
                draft.replace(&setting(line), &words.join(" "), own.1);
            } else if is_api || section.kind == "defaults" {
                draft.take(&setting(line));
            }
        }
    }
}

/// A line as reports show it. Lines with passwords or headers lose their values.
fn setting(line: &ConfigLine<'_>) -> Setting {
    let may_be_secret = line.words.iter().any(|word| {
        is_among(
            word,
            "auth password insecure-password hdr set-header add-header setenv",
        )
    });
    let shown = match line.words[..] {
        _ if may_be_secret => 1,
        // Older files have headers after the method and the path.
        ["option", "httpchk", ..] => line.words.len().min(4),
        _ => line.words.len(),
    };
    Setting {
        range: line.range.clone(),
        name: line.words[..shown].join(" "),
    }
}

/// The words of a line, with `own` instead of each address outside of the cluster.
fn moved_line(line: &ConfigLine<'_>, own: Ipv4Addr, network: Ipv4Net) -> Vec<String> {
    let place = match line.words[..] {
        ["log", "global" | "stdout" | "stderr", ..] => None,
        ["bind" | "dgram-bind" | "log" | "dispatch", ..] => Some(1),
        ["server" | "peer" | "mailer" | "nameserver", ..] | ["stats", "socket", ..] => Some(2),
        _ => None,
    };
    let has_options = is_among(line.words[0], "server default-server tcp-check http-check");
    let word = |(at, word): (usize, &&str)| {
        let is_option = has_options && at > 1 && is_among(line.words[at - 1], WITH_ADDRESS);
        if Some(at) != place && !is_option {
            return (*word).to_owned();
        }
        let mut moved: Vec<String> = word.split(',').map(|it| moved(it, own, network)).collect();
        moved.dedup();
        let moved = moved.join(",");
        // HAProxy may listen on the same port itself. Nothing listens on port 1.
        if moved != *word && !is_option && is_among(line.words[0], "server dispatch") {
            return "127.0.0.1:1".to_owned();
        }
        moved
    };
    line.words.iter().enumerate().map(word).collect()
}

/// An address inside of the cluster: another one becomes `own`, with the same port. Files, sockets
/// and wildcards stay.
fn moved(address: &str, own: Ipv4Addr, network: Ipv4Net) -> String {
    let is_port = |text: &str| {
        !text.is_empty()
            && text
                .bytes()
                .all(|byte| byte.is_ascii_digit() || byte == b'-')
    };
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if is_port(port) => (host, format!(":{port}")),
        _ => (address, String::new()),
    };
    let (family, host) = host.rsplit_once('@').unwrap_or(("", host));
    let stays = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(IpAddr::V4(ip)) => ip.is_unspecified() || ip == own || network.contains(&ip),
        Ok(IpAddr::V6(ip)) => ip.is_unspecified(),
        Err(_) => {
            matches!(host, "" | "*" | "localhost")
                || host.contains('/')
                || is_among(family, "unix abns* fd sockpair ring")
        }
    };
    if stays {
        address.to_owned()
    } else {
        format!("{own}{port}")
    }
}

/// Puts the masters of the cluster in the place of the API servers, unless one of those is a master
/// already. Returns whether it did.
fn replace_servers(api: &Section<'_>, topology: &Topology, draft: &mut Draft) -> bool {
    let masters: Vec<String> = topology.masters().map(|it| it.ip.to_string()).collect();
    let mut servers: Vec<&ConfigLine<'_>> = api.servers().collect();
    // An address can have a prefix such as `ipv4@`, and a port.
    let is_master = |server: &&ConfigLine<'_>| {
        let mut parts = server.words[2].split(['@', ':']);
        parts.any(|part| masters.iter().any(|ip| ip == part))
    };
    if servers.iter().any(is_master) {
        return false;
    }
    // Backup servers get the masters that are left.
    servers.sort_by_key(|server| server.words.contains(&"backup"));
    for (index, server) in servers.iter().enumerate() {
        let line = |(nth, master): (usize, &&Machine)| {
            let is_taken = servers.iter().any(|it| it.words[1] == master.name.as_str());
            let name = match nth {
                0 => server.words[1].to_owned(),
                _ => format!("{}{}", master.name, if is_taken { "-again" } else { "" }),
            };
            server_line(&name, master, &server.words[3..])
        };
        let masters = masters_for(index, servers.len(), topology);
        let lines: Vec<String> = masters.iter().enumerate().map(line).collect();
        draft.replace_server(&setting(server), &lines.join("\n    "), &masters);
    }
    true
}

/// The line for a master, with the options of one of the user's servers.
fn server_line(name: &str, master: &Machine, options: &[&str]) -> String {
    let mut words = vec![format!("server {name} {}:{API_PORT}", master.ip)];
    let mut options = options.iter();
    while let Some(option) = options.next() {
        let value = match *option {
            "addr" | "agent-addr" => master.ip.to_string(),
            "port" => API_PORT.to_string(),
            "source" | "usesrc" | "socks4" => {
                options.next();
                continue;
            }
            _ => {
                words.push((*option).to_owned());
                continue;
            }
        };
        options.next();
        words.push(format!("{option} {value}"));
    }
    words.join(" ")
}
