//! Parses and validates IPv4 networks and addresses.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use quorate_model::source::Place;
use serde_json::{Value as Json, json};

use crate::{Node, Problems};

/// Decodes a network in CIDR notation, with a prefix length from 8 to `longest`.
pub fn decode(node: &Node, longest: u8, problems: &mut Problems) -> Option<Ipv4Net> {
    let fix = "use CIDR notation, such as `172.27.11.0/24`";
    let net: Ipv4Net = node.parse("an IPv4 network", fix, problems, |text| text.parse().ok())?;
    let (problem, fix) = if net.trunc() != net {
        (
            format!("{net} is not a network address, because it has host bits set"),
            format!("use `{}`", net.trunc()),
        )
    } else if !(8..=longest).contains(&net.prefix_len()) {
        let size = if net.prefix_len() < 8 {
            "large"
        } else {
            "small"
        };
        (
            format!("the network {net} is too {size}"),
            format!("use a prefix length from /8 to /{longest}"),
        )
    } else {
        return Some(net);
    };
    problems.error(&node.place, problem).fix(fix);
    None
}

/// Decodes an IPv4 address.
pub fn decode_address(node: &Node, problems: &mut Problems) -> Option<Ipv4Addr> {
    node.parse(
        "an IPv4 address",
        "use an address such as `172.27.11.10`",
        problems,
        |text| text.parse().ok(),
    )
}

/// Reports an error if a machine on `net` cannot use `ip`. If `with_host` is true, the first
/// address is reserved for the host.
pub fn check_address(
    ip: Ipv4Addr,
    net: Ipv4Net,
    with_host: bool,
    place: &Place,
    problems: &mut Problems,
) {
    let problem = if !net.contains(&ip) {
        format!("{ip} is not in the network {net}")
    } else if ip == net.network() || ip == net.broadcast() {
        format!("{ip} is the network or broadcast address of {net}")
    } else if with_host && Some(ip) == net.hosts().next() {
        format!("{ip} is reserved for the host")
    } else {
        return;
    };
    problems.error(place, problem).fix(format!(
        "use an address such as `{}`, or correct `network`",
        address(net, 50)
    ));
}

/// Returns the one-based `number`th address in `net`, or the second address if `net` is too small.
pub fn address(net: Ipv4Net, number: usize) -> Ipv4Addr {
    net.hosts()
        .nth(number - 1)
        .or_else(|| net.hosts().nth(1))
        .unwrap_or_else(|| net.addr())
}

/// Returns true if two networks have any address in common.
pub fn overlap(a: Ipv4Net, b: Ipv4Net) -> bool {
    a.contains(&b) || b.contains(&a)
}

/// Returns the JSON Schema for a network.
pub fn schema() -> Json {
    json!({ "type": "string", "pattern": "^[0-9]+(\\.[0-9]+){3}/[0-9]+$" })
}

/// Returns the JSON Schema for an address.
pub fn address_schema() -> Json {
    json!({ "type": "string", "format": "ipv4" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlap_detects_containment_in_either_direction() {
        for (a, b, expected) in [
            ("10.244.0.0/16", "10.244.3.0/24", true),
            ("10.244.3.0/24", "10.0.0.0/8", true),
            ("10.244.0.0/16", "172.27.11.0/24", false),
        ] {
            assert_eq!(
                overlap(a.parse().unwrap(), b.parse().unwrap()),
                expected,
                "{a} {b}"
            );
        }
    }
}
