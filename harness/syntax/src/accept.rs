//! Decodes lists of accepted gaps and findings: the file for `--accept`, and a scenario's `accept`.

use std::path::Path;

use quorate_model::gap::{self, Accepted, LOST_WRITES, PLACEHOLDER_REASON, RECOVERY};
use serde_json::{Value as Json, json};

use crate::table::{Field, Table, list, text, text_schema};
use crate::yaml::{self, Node};
use crate::{Problems, file, finish};

/// An item of the list.
pub static ACCEPTED: Table = Table {
    display_name: "an accepted gap or finding",
    fields: &[
        Field::required(
            "id: lost-writes:cache",
            "ID that Quorate printed. End it with `*` to accept every ID with that prefix",
            text_schema,
        ),
        Field::required("reason: only a cache", "Why it is acceptable", text_schema),
    ],
};

/// Returns the JSON Schema of the list.
pub fn schema() -> Json {
    json!({ "type": "array", "items": ACCEPTED.schema() })
}

/// Decodes the list.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<Accepted> {
    let items = list(node, problems)?.iter().filter_map(|item| {
        let fields = ACCEPTED.open(item, problems)?;
        let id = fields.read("id", problems, decode_id);
        let reason = fields.read("reason", problems, decode_reason);
        Some((id?.to_owned(), reason?.to_owned()))
    });
    Some(Accepted(items.collect()))
}

fn decode_id<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a str> {
    let id = text(node, problems)?;
    if gap::is_too_broad(id) {
        let message = format!("`{id}` could switch off the checks for lost writes or for recovery");
        problems.error(&node.place, message).fix(format!(
            "write each ID in full, such as `{LOST_WRITES}cache` or `{RECOVERY}`, or use a \
             narrower wildcard, such as `site:ingress/*`"
        ));
        return None;
    }
    Some(id)
}

fn decode_reason<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a str> {
    let reason = text(node, problems)?;
    let words = reason.trim_matches(|c: char| !c.is_alphanumeric());
    if ["", PLACEHOLDER_REASON, "TODO"].contains(&words.to_uppercase().as_str()) {
        problems
            .error(&node.place, format!("`{reason}` is not a reason"))
            .fix("say why this is acceptable, as in `reason: only a cache`");
        return None;
    }
    Some(reason)
}

/// Reads the list from a file. No file, and a file with only comments, accept nothing.
///
/// # Errors
/// Returns all problems if the file is unreadable or invalid.
pub fn read(path: Option<&Path>) -> Result<Accepted, Problems> {
    let Some(path) = path else {
        return Ok(Accepted::default());
    };
    let (accepted, _) = finish(|problems| {
        if !path.exists() {
            problems
                .file_error(path, "no such file")
                .fix("check the path in `--accept` or QUORATE_ACCEPT");
            return None;
        }
        let mut accepted = Accepted::default();
        for document in yaml::documents(&file::read(path, problems)?, problems)? {
            accepted.0.extend(decode(&document, problems)?.0);
        }
        Some(accepted)
    })?;
    Ok(accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_valid(id: &str, reason: &str) -> bool {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, json!([{ "id": id, "reason": reason }]).to_string()).unwrap();
        read(Some(file.path())).is_ok()
    }

    #[test]
    fn wildcard_cannot_switch_a_check_off() {
        for id in [
            "*",
            "l*",
            "lost-writes:*",
            "lost-writes:d*",
            "rec*",
            "recovery*",
        ] {
            assert!(!is_valid(id, "only a cache"), "{id}");
        }
        for id in [
            "lost-writes:db",
            "recovery",
            "site:*",
            "list:*",
            "restart:*",
        ] {
            assert!(is_valid(id, "only a cache"), "{id}");
        }
    }

    #[test]
    fn placeholder_is_not_a_reason() {
        for reason in ["WHY", "why?", "<WHY>", "TODO", "...", " "] {
            assert!(!is_valid("recovery", reason), "{reason}");
        }
        assert!(is_valid("recovery", "why not: the node is retired"));
    }
}
