//! Rejects the addresses of other machines, so that a test cluster is never configured to contact
//! the user's real servers. The egress firewall stops whatever this check does not recognize.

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

/// Reports the first address of another machine anywhere in `node`, and then returns `None`.
pub(super) fn check(node: &Node, problems: &mut Problems) -> Option<()> {
    match &node.value {
        Value::Null => Some(()),
        Value::List(items) => items.iter().try_for_each(|item| check(item, problems)),
        Value::Map(entries) => entries
            .iter()
            .try_for_each(|entry| check(&entry.value, problems)),
        Value::Scalar(text) => {
            let Some(host) = of_another_machine(text) else {
                return Some(());
            };
            problems
                .error(
                    &node.place,
                    format!("{host} is the address of another machine"),
                )
                .fix("remove this setting: a test cluster must not contact your servers");
            None
        }
    }
}

/// The first host in `text` that is not the local machine: in a URL, an IP address or `HOST:PORT`.
fn of_another_machine(text: &str) -> Option<&str> {
    text.split([',', ';', '=', '#', ' ', '\n', '"', '\''])
        .filter_map(host)
        .find(|host| !is_local(host))
}

fn host(word: &str) -> Option<&str> {
    if let Some((scheme, rest)) = word.split_once("://") {
        let authority = rest.split('/').next()?.rsplit('@').next();
        return authority.filter(|_| !matches!(scheme, "unix" | "file"));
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
    fn only_other_machines_are_found() {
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
            assert_eq!(of_another_machine(text), found, "{text}");
        }
    }
}
