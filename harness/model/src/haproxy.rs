//! Reads the backends of an HAProxy configuration, and how HAProxy checks their servers.
//! `quorate validate` applies this to templates, and `quorate check` to the files on a machine.

use crate::snapshot::host_and_port;

/// The options with which a `server` line makes its health check use TLS. The API server's
/// certificate cannot be verified without the cluster's CA file.
pub const TLS_CHECK: &str = "check-ssl verify none";

const SECTIONS: [&str; 8] = [
    "global",
    "defaults",
    "frontend",
    "backend",
    "listen",
    "peers",
    "resolvers",
    "ring",
];

/// A `backend` or `listen` section.
#[derive(Debug)]
pub struct Backend<'a> {
    /// The lines that apply to all servers, starting with those of the `defaults` section.
    pub settings: Vec<&'a str>,
    /// The `server` lines, each with its index among the lines of the configuration.
    pub servers: Vec<(usize, &'a str)>,
}

/// Returns the backends in `lines`. Each inherits from the `defaults` section that it names after
/// `from`, or else from the last one before it. Lines before the first section also form a backend,
/// because the oldest snapshots have no section headers.
pub fn backends<'a>(lines: &[&'a str]) -> Vec<Backend<'a>> {
    let numbered = Vec::from_iter(lines.iter().copied().enumerate());
    let mut defaults: Vec<(Option<&str>, Vec<&str>)> = Vec::new();
    let mut backends = Vec::new();
    for section in numbered.chunk_by(|_, (_, next)| !SECTIONS.contains(&keyword(next))) {
        let header = Vec::from_iter(words(section[0].1));
        let inherited = match header[..] {
            [.., "from", parent] => defaults.iter().rfind(|(name, _)| *name == Some(parent)),
            ["defaults", ..] => None,
            _ => defaults.last(),
        };
        let mut settings = inherited.map_or_default(|(_, lines)| lines.clone());
        let mut servers = Vec::new();
        let last_server = section.iter().rfind(|(_, line)| keyword(line) == "server");
        let has_header = SECTIONS.contains(&keyword(section[0].1));
        for &(index, line) in &section[usize::from(has_header)..] {
            match keyword(line) {
                "server" => servers.push((index, line)),
                // This line applies only to the servers below it.
                "default-server" if last_server.is_some_and(|(last, _)| *last < index) => {}
                _ => settings.push(line),
            }
        }
        match header[..] {
            ["defaults", ..] => defaults.push((header.get(1).copied(), settings)),
            ["backend" | "listen", ..] => backends.push(Backend { settings, servers }),
            _ if !has_header && !servers.is_empty() => backends.push(Backend { settings, servers }),
            _ => {}
        }
    }
    backends
}

/// The settings of one server, including those that it inherits.
#[derive(Debug)]
pub struct Server<'a> {
    settings: &'a [&'a str],
    /// The words of the `default-server` lines, followed by those after the server's address.
    options: Vec<&'a str>,
    /// The port to which HAProxy forwards requests.
    pub port: Option<u16>,
}

impl<'a> Server<'a> {
    /// Reads the `server` line of a backend that has these `settings`.
    pub fn new(settings: &'a [&'a str], line: &'a str) -> Self {
        let mut options = Vec::new();
        for setting in settings {
            if keyword(setting) == "default-server" {
                options.extend(words(setting).skip(1));
            }
        }
        options.extend(words(line).skip(3));
        let address = words(line).nth(2);
        Self {
            settings,
            options,
            port: address.and_then(|address| host_and_port(address).1),
        }
    }

    /// Returns the value of an option, such as `2s` for `inter`.
    pub fn value(&self, option: &str) -> Option<&'a str> {
        value_after(&self.options, option)
    }

    /// Whether a flag, such as `check`, is set and not undone by a later `no-check`.
    pub fn has(&self, flag: &str) -> bool {
        let mut options = self.options.iter();
        options.rfind(|option| option.trim_prefix("no-") == flag) == Some(&flag)
    }

    /// Returns the line that selects the kind of health check, such as `option tcp-check`.
    pub fn check_option(&self) -> Option<&'a str> {
        self.settings.iter().copied().rfind(|line| {
            keyword(line) == "option"
                && matches!(
                    words(line).nth(1),
                    Some("httpchk" | "tcp-check" | "ssl-hello-chk")
                )
        })
    }

    /// Whether a health check would send an HTTP request.
    pub fn is_checked_by_http(&self) -> bool {
        self.check_option()
            .is_some_and(|line| words(line).nth(1) == Some("httpchk"))
    }

    /// Whether a health check would send unencrypted HTTP to the port that also gets the requests.
    /// If that port speaks TLS, every check fails, and HAProxy marks the server as down.
    pub fn is_checked_by_plain_http(&self) -> bool {
        let is_own_port = |port: Option<&str>| port.is_none_or(|it| it.parse().ok() == self.port);
        let inherits_tls = self.has("ssl")
            && !self.options.contains(&"no-check-ssl")
            && self.value("port").or(self.value("addr")).is_none();
        let is_plain = |rule: &[&str]| {
            // A rule ignores the server's `check-ssl` unless it says `default`.
            let has_tls = rule.contains(&"ssl")
                || rule.contains(&"default") && (self.has("check-ssl") || inherits_tls);
            !has_tls && is_own_port(value_after(rule, "port").or(self.value("port")))
        };
        let mut rules = self.connect_rules();
        if rules.is_empty() {
            rules.push(vec!["default"]);
        }
        self.is_checked_by_http() && rules.iter().any(|rule| is_plain(rule))
    }

    /// Returns the words of each `http-check connect` line.
    pub fn connect_rules(&self) -> Vec<Vec<&'a str>> {
        let lines = self.settings.iter().map(|line| Vec::from_iter(words(line)));
        lines
            .filter(|words| words.starts_with(&["http-check", "connect"]))
            .collect()
    }

    /// Returns the change that turns the health check on and makes it use TLS.
    pub fn tls_fix(&self) -> String {
        let check = if self.has("check") { "" } else { "check " };
        if self.connect_rules().is_empty() {
            format!("add `{check}{TLS_CHECK}` to each `server` line")
        } else {
            format!(
                "add `ssl` to the `http-check connect` line, and `{check}verify none` to each \
                 `server` line"
            )
        }
    }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split_whitespace()
        .take_while(|word| !word.starts_with('#'))
}

fn keyword(line: &str) -> &str {
    words(line).next().unwrap_or_default()
}

fn value_after<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    let mut pairs = words.array_windows();
    pairs
        .rfind(|[key, _]| *key == name)
        .map(|[_, value]| *value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_plain(configuration: &str) -> bool {
        let lines = Vec::from_iter(configuration.split('|'));
        let backend = backends(&lines).pop().unwrap();
        Server::new(&backend.settings, backend.servers[0].1).is_checked_by_plain_http()
    }

    #[test]
    fn http_check_is_plain_unless_something_adds_tls_or_another_port() {
        for (settings, options, expected) in [
            ("option httpchk GET /readyz", "", true),
            ("\toption  httpchk", "verify none", true),
            ("option httpchk", "# check-ssl", true),
            ("option httpchk", "port 6443", true),
            ("option httpchk", "ssl port 6443", true),
            ("option httpchk", "ssl no-check-ssl", true),
            ("option httpchk|http-check connect", "check-ssl", true),
            ("option httpchk|http-check connect port 6443", "ssl", true),
            ("option httpchk|http-check connect default", "", true),
            (
                "option httpchk|http-check connect default",
                "check-ssl",
                false,
            ),
            (
                "option httpchk|default-server check-ssl",
                "no-check-ssl",
                true,
            ),
            ("option tcp-check|option httpchk", "", true),
            ("option httpchk|option tcp-check", "", false),
            ("option httpchk", "check-ssl verify none", false),
            ("option httpchk", "ssl verify none", false),
            ("option httpchk", "port 8080", false),
            ("option httpchk|default-server check-ssl", "", false),
            ("option httpchk|http-check connect ssl", "", false),
            ("option httpchk|http-check connect port 8080", "", false),
            ("option httpchk", "|default-server check-ssl", true),
            ("# option httpchk", "", false),
        ] {
            let text = format!("backend api|{settings}|server a 192.0.2.1:6443 check {options}");
            assert_eq!(is_plain(&text), expected, "{text}");
        }
    }

    #[test]
    fn lines_without_a_section_header_are_a_backend() {
        assert!(is_plain("option httpchk|server a 192.0.2.1:6443 check"));
    }

    #[test]
    fn backend_inherits_only_its_own_defaults() {
        let defaults = "defaults web|option httpchk|defaults api|mode tcp";
        for (sections, expected) in [
            ("backend api", false),
            ("backend api from web", true),
            ("defaults more from web|listen api", true),
            ("backend web|option httpchk|backend api", false),
        ] {
            let text = format!("{defaults}|{sections}|server a 192.0.2.1:6443 check");
            assert_eq!(is_plain(&text), expected, "{text}");
        }
    }
}
