//! Rejects external addresses in patches, so that a test cluster is never configured to contact the
//! user's real servers. The egress firewall blocks any address that this check misses.

use std::net::{IpAddr, SocketAddr};

use quorate_syntax::{Node, Problems, Value};

/// Fields and flags whose values look like addresses, but are only names in certificates or tokens.
const NAMES_ONLY: [&str; 5] = [
    "api-audiences",
    "certSANs",
    "peerCertSANs",
    "serverCertSANs",
    "service-account-issuer",
];

/// Like [`check`], for the value of the field or flag `name`.
pub(super) fn check_setting(name: &str, value: &Node, problems: &mut Problems) -> Option<()> {
    if NAMES_ONLY.contains(&name) {
        return Some(());
    }
    check(value, problems)
}

/// Reports the first external address anywhere in `node`. Returns `None` if there is one.
pub(super) fn check(node: &Node, problems: &mut Problems) -> Option<()> {
    match &node.value {
        Value::Null => Some(()),
        Value::List(items) => items.iter().try_for_each(|item| check(item, problems)),
        Value::Map(entries) => entries
            .iter()
            .try_for_each(|entry| check(&entry.value, problems)),
        Value::Scalar(text) => {
            let Some(host) = external_host(text) else {
                return Some(());
            };
            problems
                .error(&node.place, format!("{host} is an external address"))
                .fix("remove this setting: a test cluster must not contact your servers");
            None
        }
    }
}

/// Returns the first non-local host in `text`, written as a URL, an IP address or `HOST:PORT`.
fn external_host(text: &str) -> Option<&str> {
    text.split([',', ';', '=', '#', ' ', '\n', '"', '\''])
        .filter_map(host)
        .find(|host| !is_local(host))
}

fn host(word: &str) -> Option<&str> {
    if let Some((scheme, rest)) = word.split_once("://") {
        let authority = rest.split('/').next()?.rsplit('@').next();
        return match scheme {
            "unix" | "file" => None,
            _ => authority,
        };
    }
    let is_name_and_port = word.rsplit_once(':').is_some_and(|(name, port)| {
        name.contains('.') && !name.contains('/') && port.parse::<u16>().is_ok()
    });
    (is_name_and_port || ip(word).is_some()).then_some(word)
}

fn ip(host: &str) -> Option<IpAddr> {
    let with_port = host.parse::<SocketAddr>().map(|socket| socket.ip());
    with_port.or_else(|_| host.parse()).ok()
}

fn is_local(host: &str) -> bool {
    match ip(host) {
        Some(ip) => ip.is_loopback() || ip.is_unspecified(),
        None => host.split(':').next() == Some("localhost"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_host_ignores_local_addresses_and_non_addresses() {
        for (text, found) in [
            ("https://me:secret@auth.example/x", Some("auth.example")),
            (
                "http://127.0.0.1:2381,http://192.0.2.1:2381",
                Some("192.0.2.1:2381"),
            ),
            ("--peer=192.0.2.1", Some("192.0.2.1")),
            ("collector.example:4317", Some("collector.example:4317")),
            ("[2001:db8::1]:443", Some("[2001:db8::1]:443")),
            ("http://localhost.example", Some("localhost.example")),
            ("http://localhost:80 0.0.0.0:10249 :: [::1]:1", None),
            ("unix:///run/a.sock 10.96.0.0/12 v1.34.3 system:nodes", None),
        ] {
            assert_eq!(external_host(text), found, "{text}");
        }
    }
}
