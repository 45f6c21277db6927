//! The subset of the scenario syntax that affects a verdict.
//!
//! The engine's tests compare the public tables with the real syntax, so a new check or threshold
//! must be added here too.

use jiff::SignedDuration;
use serde_json::Value as Json;

/// Threshold keys, grouped by subject, in the order in which the engine evaluates them.
pub const THRESHOLDS: [(&str, &[&str]); 9] = [
    ("api", REQUEST_THRESHOLDS),
    ("http", REQUEST_THRESHOLDS),
    ("tcp", REQUEST_THRESHOLDS),
    ("lookup", REQUEST_THRESHOLDS),
    ("sites", REQUEST_THRESHOLDS),
    ("journey", REQUEST_THRESHOLDS),
    (
        "writes",
        &[
            "none-lost",
            "refused-absent",
            "none-repeated",
            "one-primary",
            "staleness-below",
            "outage-below",
            "latency-p99-below",
        ],
    ),
    ("watch", &["none-missed", "none-repeated", "outage-below"]),
    ("containers", &["none-crashed"]),
];
const REQUEST_THRESHOLDS: &[&str] = &["outage-below", "error-rate-below", "latency-p99-below"];

/// Keys that select the clients to which a threshold applies.
pub const CLIENT_KEYS: [&str; 26] = [
    "include",
    "exclude",
    "namespace",
    "rate",
    "headers",
    "url",
    "address",
    "name",
    "of",
    "from",
    "connection",
    "ingress",
    "httproute",
    "service",
    "path",
    "port",
    "ca",
    "insecure",
    "method",
    "body",
    "status",
    "contains",
    "run",
    "host",
    "env",
    "timeout",
];

/// Every check and its keywords. `pods` must come last, because other checks also have a `pods`
/// key.
pub const CHECKS: &[(&str, &[&str])] = &[
    ("not", &[]),
    ("api", &["reachable", "unreachable", "balanced"]),
    ("writes", &["acknowledged", "stopped", "present"]),
    ("http", &[]),
    ("tcp", &[]),
    ("lookup", &[]),
    ("sites", &["reachable", "unreachable"]),
    ("journey", &[]),
    ("outages", &["over"]),
    ("nodes", &["ready"]),
    ("node", &[]),
    ("etcd", &["healthy", "leaderless", "alarmed"]),
    ("daemonset", &[]),
    ("deployment", &[]),
    ("statefulset", &[]),
    ("virtual-ip", &["held"]),
    ("lease", &[]),
    ("certificates", &["valid"]),
    ("cluster", &["working"]),
    ("controllers", &["working"]),
    ("dns", &["resolves"]),
    ("object", &[]),
    ("command", &[]),
    ("pods", &["connected"]),
];

/// A single invariant: either a check under `always`, or one threshold of an `always` entry.
pub(crate) struct Invariant<'a> {
    pub(crate) entry: &'a Json,
    /// The threshold's subject and key, such as `("api", "outage-below")`. `None` for a check.
    pub(crate) threshold: Option<(&'static str, &'static str)>,
}

pub(crate) fn invariants(scenario: &Json) -> Vec<Invariant<'_>> {
    let mut all = Vec::new();
    for entry in list(&scenario["always"]) {
        let Some((subject, keys)) = THRESHOLDS
            .iter()
            .find(|(subject, keys)| keys.iter().any(|key| !entry[subject][key].is_null()))
        else {
            all.push(Invariant {
                entry,
                threshold: None,
            });
            continue;
        };
        for key in keys.iter().filter(|key| !entry[subject][key].is_null()) {
            let threshold = Some((*subject, *key));
            all.push(Invariant { entry, threshold });
        }
    }
    all
}

pub(crate) fn excepts_start_up(entry: &Json) -> bool {
    list(&entry["except"])
        .iter()
        .any(|exclusion| exclusion["during"] == "start-up")
}

/// Treats a missing value as an empty list, and a single value as a list of one.
pub(crate) fn list(value: &Json) -> &[Json] {
    match value {
        Json::Array(items) => items,
        Json::Null => &[],
        item => std::slice::from_ref(item),
    }
}

pub(crate) fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

/// Parses a duration such as `1m` to seconds, or a rate such as `5%` to percent.
pub(crate) fn number(value: &Json) -> Option<f64> {
    match text(value).strip_suffix('%') {
        Some(percent) => percent.parse().ok(),
        None => Some(text(value).parse::<SignedDuration>().ok()?.as_secs_f64()),
    }
}
