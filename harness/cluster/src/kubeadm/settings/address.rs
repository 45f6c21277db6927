//! Finds the addresses of other machines in settings that no rule knows.

use std::net::{IpAddr, SocketAddr};

/// The first host in a text that is not this machine: in a URL, an IP address or `HOST:PORT`.
pub(super) fn of_another_machine(text: &str) -> Option<&str> {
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
    let with_port = host.parse::<SocketAddr>().map(|it| it.ip());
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
