//! What a route's rule demands of a request besides its host name, and where exactly it leads.

use crate::ServiceName;
use regex::Regex;
use serde::{Deserialize, Serialize};

/// The details of one rule. The default matches every request below the route's path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct RouteRule {
    /// How the rule matches paths.
    #[serde(skip_serializing_if = "is_default")]
    pub path: PathMatch,
    /// The only method that the rule accepts, if it names one.
    #[serde(skip_serializing_if = "is_default")]
    pub method: Option<String>,
    /// The headers that a request must have.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: Vec<HeaderMatch>,
    /// The names of the query parameters that a request must have.
    #[serde(skip_serializing_if = "is_default")]
    pub query: Vec<String>,
    /// The port of each of the route's Services, where the rule names one.
    #[serde(skip_serializing_if = "is_default")]
    pub ports: Vec<Option<BackendPort>>,
    /// The backends that are not Services, each as its kind and name.
    #[serde(skip_serializing_if = "is_default")]
    pub foreign_backends: Vec<String>,
    /// The Services that the ingress controller asks about every request, as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "is_default")]
    pub authenticators: Vec<ServiceName>,
    /// Whether the rule has a setting for retries.
    #[serde(skip_serializing_if = "is_default")]
    pub has_retries: bool,
    /// Whether the backends may get another path than the one that a client requests.
    #[serde(skip)]
    pub may_rewrite: bool,
}

/// How a rule matches paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PathMatch {
    /// The route's path, and everything below it.
    #[default]
    Prefix,
    /// Only the route's path.
    Exact,
    /// A regular expression. The route's path is then the literal text with which it starts.
    Pattern(String),
}

/// A header that a request must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderMatch {
    /// The name of the header.
    pub name: String,
    /// The exact value, or `None` for a pattern. It may be a secret, so it is never stored.
    #[serde(skip)]
    pub value: Option<String>,
}

/// A port of a backend's Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum BackendPort {
    /// The port's number.
    Number(u16),
    /// The port's name.
    Name(String),
}

impl RouteRule {
    /// Returns what the rule demands besides a path, such as `POST` or `header x-tenant`.
    pub fn conditions(&self) -> Vec<String> {
        let mut conditions = Vec::from_iter(self.method.clone());
        conditions.extend(self.headers.iter().map(|it| format!("header {}", it.name)));
        conditions.extend(self.query.iter().map(|name| format!("parameter {name}")));
        conditions
    }
}

impl PathMatch {
    /// Returns whether a rule whose route has the path `own` matches `path`, which has no query.
    /// Returns `None` if that depends on a pattern in a dialect that Quorate cannot read.
    pub fn matches(&self, own: &str, path: &str) -> Option<bool> {
        let Some(rest) = path.strip_prefix(own.trim_end_matches('/')) else {
            return Some(false);
        };
        Some(match self {
            // A prefix matches whole segments, so `/api` does not match `/apiary`.
            Self::Prefix => rest.is_empty() || rest.starts_with('/'),
            Self::Exact => path == own,
            Self::Pattern(pattern) => Regex::new(&format!("^(?:{pattern})")).ok()?.is_match(path),
        })
    }
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
