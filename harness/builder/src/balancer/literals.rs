//! Finds hard-coded addresses in the user's templates, and suggests a replacement line.
//!
//! A hard-coded address belongs to the user's real network, which a test must never contact.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::Ipv4Net;
use quorate_model::API_PORT;
use quorate_model::problem::Problem;
use quorate_model::source::Source;

use super::TemplateError;
use super::lines::{directives, without_comment, words};

/// The maximum number of errors per file.
const MAX_ERRORS: usize = 20;

/// Checks an HAProxy or nginx template. `masters` is the number of masters in the cluster.
pub(super) fn check_proxy(template: &Arc<Source>, masters: usize) -> Vec<TemplateError> {
    let mut api_servers = 0;
    let errors = directives(&template.text).filter_map(|(index, line)| {
        let is_api_server = matches!(words(line)[..], ["server" | "proxy_pass", ..])
            && line.contains(&format!(":{API_PORT}"));
        api_servers += usize::from(is_api_server);
        let literal = ip_addresses(line).next().or_else(|| server_host(line))?;
        let variable = if matches!(words(line)[..], ["bind" | "listen", ..]) {
            Some("address".to_owned())
        } else if is_api_server && api_servers <= masters {
            Some(format!("masters[{}].ip", api_servers - 1))
        } else if let Some(network) = network_at(line, literal) {
            return Some(error(template, index, line, network, Some("network")));
        } else {
            None
        };
        Some(error(template, index, line, literal, variable.as_deref()))
    });
    errors.take(MAX_ERRORS).collect()
}

/// Checks a keepalived template, in which the interface name also counts as an address.
pub(super) fn check_keepalived(template: &Arc<Source>) -> Vec<TemplateError> {
    // The variable for addresses in the current block.
    let mut block = None;
    let errors = directives(&template.text).filter_map(|(index, line)| {
        let words = words(line);
        let variable = match words[..] {
            ["interface", name, ..] if !name.starts_with("{{") => {
                return Some(error(template, index, line, name, Some("interface")));
            }
            ["unicast_src_ip", ..] => Some("machine.ip"),
            ["script", ..] => Some("virtual_ip"),
            ["unicast_peer" | "unicast_peer{", ..] => Some(*block.insert("peer_ips")),
            ["virtual_ipaddress" | "virtual_ipaddress{", ..] => Some(*block.insert("virtual_ip")),
            _ => block,
        };
        if words.contains(&"}") {
            block = None;
        }
        let literal = ip_addresses(line).next()?;
        if variable == Some("peer_ips") {
            // The variable holds all peers, so it replaces only the first.
            block = None;
        }
        Some(error(template, index, line, literal, variable))
    });
    errors.take(MAX_ERRORS).collect()
}

/// Checks a script that keepalived runs.
pub(super) fn check_script(template: &Arc<Source>) -> Vec<TemplateError> {
    let lines = template.text.lines().map(without_comment).enumerate();
    let errors = lines.filter_map(|(index, line)| {
        let literal = ip_addresses(line).next()?;
        Some(error(template, index, line, literal, Some("virtual_ip")))
    });
    errors.take(MAX_ERRORS).collect()
}

/// Creates the error for a `literal` in `line`. The fix replaces the literal with `variable`, or
/// removes the line if no variable applies.
fn error(
    template: &Arc<Source>,
    index: usize,
    line: &str,
    literal: &str,
    variable: Option<&str>,
) -> TemplateError {
    let fix = match variable {
        Some(variable) => {
            // Replace the last occurrence: in `server cp2 cp2:6443`, the first is the server's
            // name.
            let (before, after) = line.rsplit_once(literal).unwrap_or((line, ""));
            format!("write `{before}{{{{ {variable} }}}}{after}`")
        }
        None => "remove this line, and its block if that leaves the block empty".to_owned(),
    };
    let what =
        format!("`{literal}` is a literal address, but the test cluster has its own network");
    TemplateError::at_line(template, index, Problem::new(what, fix))
}

/// Returns the IP addresses in a line, except loopback addresses, wildcards and netmasks.
fn ip_addresses(line: &str) -> impl Iterator<Item = &str> {
    let ipv4 = line
        .split(|char: char| !char.is_ascii_digit() && char != '.')
        .filter(|word| {
            word.parse::<Ipv4Addr>()
                .is_ok_and(|ip| !matches!(ip.octets()[0], 0 | 127 | 255))
        });
    // HAProxy writes ports without brackets, so `::1:6443` is the loopback address.
    let ipv6 = line
        .split(|char: char| !char.is_ascii_hexdigit() && char != ':')
        .filter(|word| {
            word.parse::<Ipv6Addr>()
                .is_ok_and(|ip| ip.segments()[0] != 0)
        });
    ipv4.chain(ipv6)
}

/// Returns the host name in a `server` directive with a `HOST:PORT` address, except `localhost`.
fn server_host(line: &str) -> Option<&str> {
    let is_name = |host: &str| {
        host.starts_with(char::is_alphabetic)
            && host
                .chars()
                .all(|char| char.is_alphanumeric() || "-._".contains(char))
    };
    let words = words(line.strip_prefix("server")?.strip_prefix([' ', '\t'])?);
    words.into_iter().find_map(|word| {
        let (host, port) = word.split_once(':')?;
        (port.parse::<u16>().is_ok() && is_name(host) && host != "localhost").then_some(host)
    })
}

/// Returns the CIDR network in `line` that starts with `address`, as in an access control list.
fn network_at<'a>(line: &'a str, address: &str) -> Option<&'a str> {
    let mut words = words(line).into_iter();
    words.find(|word| word.starts_with(address) && word.parse::<Ipv4Net>().is_ok())
}
