//! Parses percentages such as `5%` and `0.5%`.

use std::fmt;

use serde_json::{Value as Json, json};

use crate::{Node, Problems};

/// A percentage from 0 to 100.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct Percentage(pub f64);

impl fmt::Display for Percentage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} %", self.0)
    }
}

/// Decodes a percentage from 0 to 100.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<Percentage> {
    let parse = |text: &str| {
        text.strip_suffix('%')?
            .parse()
            .ok()
            .filter(|percent| (0.0..=100.0).contains(percent))
    };
    let fix = "use a number from 0 to 100 followed by `%`, such as `5%` or `0.5%`";
    node.parse("a percentage", fix, problems, parse)
        .map(Percentage)
}

/// Decodes an integer percentage from 1 to 100.
pub fn decode_whole(node: &Node, problems: &mut Problems) -> Option<u32> {
    let parse = |text: &str| {
        text.strip_suffix('%')?
            .parse()
            .ok()
            .filter(|percent| (1..=100).contains(percent))
    };
    node.parse(
        "a percentage from `1%` to `100%`",
        "use an integer followed by `%`, such as `5%`",
        problems,
        parse,
    )
}

/// Returns the JSON Schema for a percentage.
pub fn schema() -> Json {
    json!({ "type": "string", "pattern": r"^(\d+|\d+\.\d+)%$", "description": "Percentage, such as `5%`" })
}

/// Returns the JSON Schema for an integer percentage.
pub fn whole_schema() -> Json {
    json!({ "type": "string", "pattern": "^[0-9]{1,3}%$", "examples": ["5%"] })
}
