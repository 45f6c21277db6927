//! Parses bandwidths such as `500kbit` and `1mbit`.

use quorate_model::text::unit;
use quorate_model::text::unit::Units;
use serde_json::{Value as Json, json};

use crate::{Node, Problems};

const UNITS: &Units = &[
    ("gbit", 1_000_000_000),
    ("mbit", 1_000_000),
    ("kbit", 1_000),
];
const MIN_RATE: u64 = 8_000;
const MAX_RATE: u64 = 10_000_000_000;

/// Decodes a bandwidth into bits per second.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<u64> {
    let fix = "use an integer with a unit, such as `1mbit`, between `8kbit` and `10gbit`";
    node.parse("a bandwidth", fix, problems, parse)
}

fn parse(text: &str) -> Option<u64> {
    unit::parse(text, UNITS).filter(|rate| (MIN_RATE..=MAX_RATE).contains(rate))
}

/// Formats a bandwidth in the largest unit that divides it evenly.
pub fn format_rate(bits: u64) -> String {
    unit::format(bits, UNITS)
}

/// Returns the JSON Schema for a bandwidth.
pub fn schema() -> Json {
    json!({ "type": "string", "pattern": "^[0-9]+(kbit|mbit|gbit)$", "examples": ["500kbit", "1mbit"] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_requires_integer_with_unit() {
        for (text, rate) in [
            ("8kbit", 8_000),
            ("1mbit", 1_000_000),
            ("10gbit", 10_000_000_000),
            ("1500kbit", 1_500_000),
        ] {
            assert_eq!(parse(text), Some(rate), "{text}");
            assert_eq!(format_rate(rate), text);
        }
        for text in [
            "1",
            "mbit",
            "1.5mbit",
            "-1mbit",
            "1MBit",
            "99999999999999gbit",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
