//! Settings and URL parsing for the built-in database clients. The drivers are in the `databases`
//! crate.

use percent_encoding::percent_decode_str;
use quorate_model::problem::Problem;

use super::{Address, Factory};

/// The protocol of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// PostgreSQL.
    Postgres,
    /// Redis or Valkey.
    Redis,
}

impl Protocol {
    /// The protocol's key in `clients`, which is also the name of its driver's Cargo feature.
    pub fn key(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Redis => "redis",
        }
    }

    /// The form of the protocol's URLs, for messages.
    pub fn url_form(self) -> &'static str {
        match self {
            Self::Postgres => "postgres://USER@HOST:5432/DATABASE",
            Self::Redis => "redis://HOST:6379",
        }
    }

    /// Finds the driver for this protocol.
    ///
    /// # Errors
    /// Fails if the driver was not compiled in. The error names the Cargo feature to enable.
    pub fn driver(self, drivers: &[Driver]) -> Result<Driver, Problem> {
        let key = self.key();
        let found = drivers.iter().find(|driver| driver.protocol == self);
        found.copied().ok_or_else(|| {
            Problem::new(
                format!("the `{key}` driver was not compiled in"),
                format!(
                    "add \"{key}\" to the `features` of the `quorate` dependency in Cargo.toml"
                ),
            )
        })
    }
}

/// The implementation of a protocol.
#[derive(Debug, Clone, Copy)]
pub struct Driver {
    /// The protocol that the driver implements.
    pub protocol: Protocol,
    /// Returns the factory for clients that write to the table or key named `store`.
    pub factory: fn(database: Database, store: String) -> Factory,
}

/// The settings of a built-in client, except for the server's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    /// The protocol of the server.
    pub protocol: Protocol,
    /// The user name. Optional only for Redis.
    pub user: Option<String>,
    /// The password in the URL. A password from a Secret takes precedence.
    pub password: Option<String>,
    /// The name of the database. For Redis, this is a number.
    pub name: String,
    /// If the address points to Redis Sentinel, the name of the primary to ask for.
    pub sentinel: Option<String>,
}

impl Database {
    /// Parses `SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE]`. Returns `None` for anything else,
    /// such as a URL with more than one host, or with a setting that the client would not honor.
    pub fn parse(protocol: Protocol, url: &str) -> Option<(Self, Address)> {
        let (schemes, default_port) = match protocol {
            Protocol::Postgres => (["postgres", "postgresql"], 5432),
            Protocol::Redis => (["redis", "valkey"], 6379),
        };
        let (scheme, rest) = url.split_once("://")?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        // The PostgreSQL client works with and without TLS.
        let is_honored = matches!(
            query,
            "" | "sslmode=disable" | "sslmode=allow" | "sslmode=prefer"
        );
        if !schemes.contains(&scheme) || !is_honored {
            return None;
        }
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (server, name) = rest.split_once('/').unwrap_or((rest, ""));
        let name = match protocol {
            Protocol::Postgres if user.is_empty() => return None,
            Protocol::Postgres => decode(name).or_else(|| decode(user))?,
            Protocol::Redis if name.is_empty() => "0".to_owned(),
            Protocol::Redis => name.parse::<u32>().ok()?.to_string(),
        };
        let database = Self {
            protocol,
            user: decode(user),
            password: decode(password),
            name,
            sentinel: None,
        };
        Some((database, parse_address(server, default_port)?))
    }
}

/// Percent-decodes a part of a URL, or returns `None` if the part is empty.
fn decode(part: &str) -> Option<String> {
    (!part.is_empty()).then(|| percent_decode_str(part).decode_utf8_lossy().into_owned())
}

/// Parses `HOST[:PORT]`. An IPv6 address is written in brackets.
fn parse_address(server: &str, default_port: u16) -> Option<Address> {
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !server.ends_with(']') => (host, port.parse().ok()?),
        _ => (server, default_port),
    };
    let host = host.trim_matches(['[', ']']);
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    (!host.is_empty() && host.chars().all(is_allowed)).then(|| Address {
        host: host.to_owned(),
        port,
    })
}

#[cfg(test)]
mod tests {
    use super::Database;
    use super::Protocol::{Postgres, Redis};

    #[test]
    fn parse_applies_defaults_and_decodes_the_login() {
        for (protocol, url, login, server, name) in [
            (
                Postgres,
                "postgres://app@db?sslmode=disable",
                (Some("app"), None),
                ("db", 5432),
                "app",
            ),
            (
                Postgres,
                "postgresql://app:a%40b:c@[::1]:30432/shop",
                (Some("app"), Some("a@b:c")),
                ("::1", 30432),
                "shop",
            ),
            (
                Redis,
                "redis://cache.default.svc",
                (None, None),
                ("cache.default.svc", 6379),
                "0",
            ),
            (
                Redis,
                "valkey://:secret@[::1]/2",
                (None, Some("secret")),
                ("::1", 6379),
                "2",
            ),
        ] {
            let (database, address) = Database::parse(protocol, url).unwrap();
            assert_eq!(
                (database.user.as_deref(), database.password.as_deref()),
                login
            );
            assert_eq!((address.host.as_str(), address.port), server);
            assert_eq!(database.name, name);
        }
    }

    #[test]
    fn parse_rejects_urls_that_the_clients_would_not_honor() {
        for (protocol, url) in [
            (Postgres, "mysql://app@db"),
            (Postgres, "postgres://db/app"),
            (Postgres, "postgres://app@/app"),
            (Postgres, "postgres://app@db1,db2/app"),
            (Postgres, "postgres://app@db/app?sslmode=verify-full"),
            (Redis, "rediss://cache"),
            (Redis, "redis://cache:99999"),
            (Redis, "redis://cache/first"),
        ] {
            assert_eq!(Database::parse(protocol, url), None, "{url}");
        }
    }
}
