//! Names of machines, scenarios, Kubernetes objects and domains.

use quorate_model::source::Place;
use quorate_model::text::quoted;
use serde_json::{Value as Json, json};

use crate::{Node, Problems, text};

/// Reads a name that is a DNS label. `what` says what it names, for messages.
pub fn decode_label(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    let name = text(node, problems)?;
    check_label(name, what, &node.place, problems).then(|| name.to_owned())
}

/// Reports a name of `what` that is no DNS label. Returns whether it is one.
pub fn check_label(name: &str, what: &str, place: &Place, problems: &mut Problems) -> bool {
    let valid = is_label(name);
    if valid {
        quorate_model::secret::make_public(name);
    } else {
        let fix = "use at most 63 lowercase letters, digits and hyphens, without a hyphen at the start or end";
        problems
            .error(
                place,
                format!("{} is not a valid name for {what}", quoted(name)),
            )
            .fix(fix);
    }
    valid
}

/// Reads the name of a Kubernetes object: `NAME`, or `NAMESPACE/NAME` outside of `default`.
pub fn decode_object(node: &Node, kind: &str, problems: &mut Problems) -> Option<String> {
    node.parse(&format!("the name of a {kind}"), OBJECT, problems, object)
}

/// How to write the name of an object.
pub(super) const OBJECT: &str =
    "write `NAME`, or `NAMESPACE/NAME`, with lowercase letters, digits, hyphens and dots";

/// The name of an object without `default/`, if it is valid.
pub(super) fn object(name: &str) -> Option<String> {
    let (namespace, object) = name.split_once('/').unwrap_or(("default", name));
    let valid = is_label(namespace) && is_domain(object);
    valid.then(|| name.strip_prefix("default/").unwrap_or(name).to_owned())
}

fn is_domain(name: &str) -> bool {
    name.len() <= 190 && name.split('.').all(is_label)
}

/// Whether a name is a DNS label.
pub fn is_label(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && !name.starts_with('-')
        && !name.ends_with('-')
}

/// The schema of a DNS label.
pub fn label_schema() -> Json {
    json!({ "type": "string", "pattern": "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$" })
}

/// The schema of the name of an object, which may begin with its namespace.
pub fn object_schema() -> Json {
    json!({ "type": "string", "pattern": "^([a-z0-9][a-z0-9-]*/)?[a-z0-9]([a-z0-9.-]*[a-z0-9])?$" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_lowercase_dns_label() {
        for good in ["master1", "a", "1", "a-b", &"x".repeat(63)] {
            assert!(is_label(good), "{good}");
        }
        for bad in [
            "",
            "Master1",
            "mästare",
            "a_b",
            "a.b",
            "-a",
            "a-",
            "a b",
            &"x".repeat(64),
        ] {
            assert!(!is_label(bad), "{bad}");
        }
    }
}
