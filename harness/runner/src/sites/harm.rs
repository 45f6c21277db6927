//! Recognizes the requests and connections that could harm an application.

use quorate_model::{PathMatch, Site};

/// The words of paths that make an application do something, even for a GET.
const ACTIONS: [&str; 44] = [
    "abort",
    "action",
    "backup",
    "build",
    "callback",
    "cancel",
    "clean",
    "cleanup",
    "clear",
    "create",
    "cron",
    "delete",
    "deploy",
    "destroy",
    "drain",
    "exec",
    "execute",
    "flush",
    "hook",
    "import",
    "install",
    "invalidate",
    "kill",
    "logout",
    "migrate",
    "notify",
    "purge",
    "quit",
    "reboot",
    "refresh",
    "reindex",
    "reload",
    "remove",
    "reset",
    "restore",
    "rollback",
    "run",
    "send",
    "shutdown",
    "start",
    "stop",
    "sync",
    "trigger",
    "webhook",
];
/// The extensions of programs that a web server runs.
const SCRIPTS: [&str; 7] = ["asp", "aspx", "cgi", "jsp", "php", "pl", "sh"];
/// The last segments, without an extension, of paths that only report something.
const PAGES: [&str; 16] = [
    "",
    "about",
    "health",
    "healthcheck",
    "healthz",
    "home",
    "index",
    "info",
    "live",
    "livez",
    "login",
    "ping",
    "ready",
    "readyz",
    "status",
    "version",
];
/// The extensions of files that a web server only reads.
const FILES: [&str; 9] = [
    "css", "htm", "html", "ico", "js", "png", "svg", "txt", "xml",
];

/// Returns whether a GET for the path of a route might make the application do something.
///
/// An exact path usually exposes one function, and no list could hold all names for those. It
/// therefore counts as an action unless it is known to be a page.
pub(super) fn may_be_action(site: &Site) -> bool {
    let path = site.path.to_lowercase();
    let last = path
        .trim_end_matches('/')
        .rsplit('/')
        .next()
        .unwrap_or_default();
    let (stem, extension) = last.rsplit_once('.').unwrap_or((last, ""));
    let is_page = PAGES.contains(&stem) || FILES.contains(&extension);
    let is_function = site.rule.path == PathMatch::Exact || SCRIPTS.contains(&extension);
    let mut words = path.split(|it: char| !it.is_ascii_alphabetic());
    is_function && !is_page || words.any(is_action_word)
}

fn is_action_word(word: &str) -> bool {
    let forms = [word, word.trim_suffix('s'), word.trim_prefix("re")];
    forms.iter().any(|form| ACTIONS.contains(form))
}

/// A server that locks out the clients of a host whose connections end before a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fragile {
    /// MySQL or MariaDB, with `max_connect_errors`.
    MySql,
    /// OpenSSH, with `PerSourcePenalties`.
    OpenSsh,
}

impl Fragile {
    /// Recognizes a server by the first bytes that it sends.
    pub(super) fn of_greeting(greeting: &[u8]) -> Option<Self> {
        match greeting {
            // The first packet has a short length and the number 0. It holds either the protocol
            // version 10, or an error.
            [_, _, 0, 0, 10 | 0xff, ..] => Some(Self::MySql),
            _ if greeting.starts_with(b"SSH-2.0-OpenSSH") => Some(Self::OpenSsh),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_reveals_a_fragile_server() {
        for (greeting, expected) in [
            (
                &b"c\0\0\0\n5.5.5-10.11.14-MariaDB\0"[..],
                Some(Fragile::MySql),
            ),
            (b"E\0\0\0\xffj\x04Host is not allowed", Some(Fragile::MySql)),
            (b"SSH-2.0-OpenSSH_10.0p2\r\n", Some(Fragile::OpenSsh)),
            (b"SSH-2.0-Go\r\n", None),
            (b"220 mail.example.com ESMTP\r\n", None),
            (b"", None),
        ] {
            assert_eq!(Fragile::of_greeting(greeting), expected, "{greeting:?}");
        }
    }
}
