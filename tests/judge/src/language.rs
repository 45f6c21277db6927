//! The parts of a scenario file that matter for its verdict.

use jiff::SignedDuration;
use serde_json::Value as Json;

/// All limits by their subject, in the order in which the limits of one entry get their results.
pub const THRESHOLDS: [(&str, &[&str]); 7] = [
    ("api", REQUEST_THRESHOLDS),
    ("http", REQUEST_THRESHOLDS),
    ("tcp", REQUEST_THRESHOLDS),
    ("lookup", REQUEST_THRESHOLDS),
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

/// The keys beside a limit that say which clients it is about.
pub const CLIENT_KEYS: [&str; 9] = [
    "namespace",
    "rate",
    "headers",
    "url",
    "address",
    "name",
    "of",
    "from",
    "connection",
];

/// All checks, with the words that they take. `pods` is last, because others have such a key too.
pub const CHECKS: [(&str, &[&str]); 21] = [
    ("not", &[]),
    ("api", &["reachable", "unreachable", "balanced"]),
    ("writes", &["acknowledged", "stopped", "present"]),
    ("http", &[]),
    ("tcp", &[]),
    ("lookup", &[]),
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

/// A check under `always`, or one of the limits of an entry there.
pub(crate) struct Invariant<'a> {
    pub(crate) entry: &'a Json,
    /// The subject and the key of the limit.
    pub(crate) limit: Option<(&'static str, &'static str)>,
}

pub(crate) fn invariants(scenario: &Json) -> Vec<Invariant<'_>> {
    let mut all = Vec::new();
    for entry in list(&scenario["always"]) {
        let Some((subject, keys)) = THRESHOLDS
            .iter()
            .find(|(subject, keys)| keys.iter().any(|key| !entry[subject][key].is_null()))
        else {
            all.push(Invariant { entry, limit: None });
            continue;
        };
        for key in keys.iter().filter(|key| !entry[subject][key].is_null()) {
            let limit = Some((*subject, *key));
            all.push(Invariant { entry, limit });
        }
    }
    all
}

pub(crate) fn excepts_start_up(entry: &Json) -> bool {
    list(&entry["except"])
        .iter()
        .any(|it| it["during"] == "start-up")
}

/// The items of a value that may be a list, one item, or missing.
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

/// A duration in seconds, or a share in percent.
pub(crate) fn number(value: &Json) -> Option<f64> {
    match text(value).strip_suffix('%') {
        Some(percent) => percent.parse().ok(),
        None => Some(text(value).parse::<SignedDuration>().ok()?.as_secs_f64()),
    }
}
