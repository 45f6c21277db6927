//! Parses `known-failure: LINK`, which marks a step or invariant as failing because of an open bug.
//! The run only records the marker; the reports decide how it affects the result.

use serde_json::{Value as Json, json};

use crate::{Node, Problems, common_keys};

/// The YAML key.
pub const KEY: &str = "known-failure";

/// Removes the key from a step or invariant, and returns the remainder with the link, if any.
pub fn split(node: &Node, problems: &mut Problems) -> (Node, Option<String>) {
    let link = node.get(KEY).and_then(|link| decode(link, problems));
    (common_keys::without(node, KEY), link)
}

fn decode(node: &Node, problems: &mut Problems) -> Option<String> {
    let fix = "use the URL of the bug report, such as `https://example.com/issues/1`";
    node.parse("a link", fix, problems, |text| {
        let rest = text
            .strip_prefix("https://")
            .or(text.strip_prefix("http://"))?;
        let is_unusual = |c: char| c.is_whitespace() || c.is_control();
        (!rest.is_empty() && !rest.contains(is_unusual)).then(|| text.to_owned())
    })
}

/// Adds the key to every mapping in the schema of a step or invariant.
pub fn allowed_in(schema: Json) -> Json {
    let link = json!({
        "type": "string",
        "pattern": r"^https?://\S+$",
        "description": "URL of the open bug that causes this step or invariant to fail",
    });
    common_keys::add_key_to_schema(schema, KEY, &link)
}
