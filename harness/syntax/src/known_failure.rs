//! `known-failure: LINK`, which stands beside a step or an invariant that fails because of an open
//! bug. The run records it, and the reports decide what it means for the result.

use serde_json::{Value as Json, json};

use crate::{Node, Problems, common_keys};

/// The key.
pub const KEY: &str = "known-failure";

/// Splits a step or an invariant into the rest of it, and the link of its known failure.
pub fn split(node: &Node, problems: &mut Problems) -> (Node, Option<String>) {
    let link = node.get(KEY).and_then(|link| decode(link, problems));
    (common_keys::without(node, KEY), link)
}

fn decode(node: &Node, problems: &mut Problems) -> Option<String> {
    let fix = "write the address of the bug report, such as `https://example.com/issues/1`";
    node.parse("a link", fix, problems, |text| {
        let rest = text
            .strip_prefix("https://")
            .or(text.strip_prefix("http://"))?;
        let is_unusual = |c: char| c.is_whitespace() || c.is_control();
        (!rest.is_empty() && !rest.contains(is_unusual)).then(|| text.to_owned())
    })
}

/// Adds the key to each mapping that the schema of a step or an invariant allows.
pub fn allowed_in(schema: Json) -> Json {
    let link = json!({
        "type": "string",
        "pattern": r"^https?://\S+$",
        "description": "Link to the open bug that makes this fail",
    });
    common_keys::allowed_in(schema, KEY, &link)
}
