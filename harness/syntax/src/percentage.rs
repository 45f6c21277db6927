//! Percentages: `5%`, `0.5%`.

use std::fmt;

use serde_json::{Value as Json, json};

use crate::{Node, Problems};

/// A percentage.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct Percentage(pub f64);

impl fmt::Display for Percentage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} %", self.0)
    }
}

/// Reads a percentage from 0 to 100.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<Percentage> {
    let parse = |text: &str| {
        text.strip_suffix('%')?
            .parse()
            .ok()
            .filter(|share| (0.0..=100.0).contains(share))
    };
    let fix = "write a number from 0 to 100 with `%`, such as `5%` or `0.5%`";
    node.parse("a percentage", fix, problems, parse)
        .map(Percentage)
}

/// Reads a whole percentage above 0.
pub fn decode_whole(node: &Node, problems: &mut Problems) -> Option<u32> {
    let parse = |text: &str| {
        text.strip_suffix('%')?
            .parse()
            .ok()
            .filter(|share| (1..=100).contains(share))
    };
    node.parse(
        "a whole percentage",
        "write a whole number from 1 to 100 with `%`, such as `5%`",
        problems,
        parse,
    )
}

/// The schema of a percentage.
pub fn schema() -> Json {
    json!({ "type": "string", "pattern": r"^(\d+|\d+\.\d+)%$", "description": "Percentage, such as `5%`" })
}

/// The schema of a whole percentage.
pub fn whole_schema() -> Json {
    json!({ "type": "string", "pattern": "^[0-9]{1,3}%$", "examples": ["5%"] })
}
