//! Parses durations such as `90s`, `250ms` and `1m30s`.

use std::time::Duration;

use jiff::SignedDuration;
use jiff::fmt::friendly::SpanParser;
use serde_json::{Value as Json, json};

use crate::{Node, Problems};

const MIN_DURATION: Duration = Duration::from_millis(1);
const MAX_DURATION: Duration = Duration::from_secs(24 * 3600);

/// Decodes a duration from 1 ms to 24 h.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<Duration> {
    let unchecked = node
        .scalar()
        .and_then(|text| SpanParser::new().parse_unsigned_duration(text).ok());
    let fix = if unchecked == Some(Duration::ZERO) {
        "use a nonzero duration, such as `30s`"
    } else {
        "use the units `h`, `m`, `s` or `ms`, such as `30s` or `1m30s`"
    };
    node.parse("a duration from `1ms` to `24h`", fix, problems, parse)
}

/// Decodes a number of days, such as a certificate lifetime of `300d`.
pub fn decode_days(node: &Node, problems: &mut Problems) -> Option<u32> {
    node.parse(
        "a number of days from `1d` to `36500d`",
        "use an integer followed by `d`, such as `300d`",
        problems,
        parse_days,
    )
}

fn parse_days(text: &str) -> Option<u32> {
    let days = text
        .strip_suffix('d')
        .filter(|days| days.starts_with(|first: char| first.is_ascii_digit()))?;
    days.parse().ok().filter(|days| (1..=36_500).contains(days))
}

/// Decodes a duration that may be negative.
pub fn decode_signed(node: &Node, problems: &mut Problems) -> Option<SignedDuration> {
    let negative = node
        .scalar()
        .and_then(|text| parse(text.strip_prefix('-')?));
    match negative {
        Some(duration) => SignedDuration::try_from(duration)
            .ok()
            .map(|duration| -duration),
        None => SignedDuration::try_from(decode(node, problems)?).ok(),
    }
}

fn parse(text: &str) -> Option<Duration> {
    let duration = SpanParser::new().parse_unsigned_duration(text).ok()?;
    (MIN_DURATION..=MAX_DURATION)
        .contains(&duration)
        .then_some(duration)
}

/// Parses a duration in a command-line option.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    parse(text).ok_or("expected a duration from `1ms` to `24h`, such as `5s`")
}

/// Returns the JSON Schema for a duration.
pub fn schema() -> Json {
    json!({
        "type": "string",
        "pattern": "^(?=.)([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$",
        "examples": ["90s", "1m30s", "250ms"],
    })
}

/// Returns the JSON Schema for a number of days.
pub fn days_schema() -> Json {
    json!({ "type": "string", "pattern": "^[0-9]+d$", "examples": ["300d"] })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_model::text::format_duration;

    use super::*;

    #[test]
    fn parse_requires_units_and_valid_range() {
        for (text, millis) in [
            ("90s", 90_000),
            ("250ms", 250),
            ("1m30s", 90_000),
            ("24h", 86_400_000),
            ("1h1m1s1ms", 3_661_001),
        ] {
            assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in [
            "30",
            "1.5",
            "-5s",
            "0s",
            "",
            "25h",
            "99999999999999999999h",
            "30x",
            "30s1m",
            "s",
            "soon",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn parse_days_requires_unit_and_valid_range() {
        assert_eq!(
            (parse_days("1d"), parse_days("36500d")),
            (Some(1), Some(36_500))
        );
        for text in ["0d", "36501d", "300", "+3d", "-3d", "1.5d", "24h", "d", ""] {
            assert_eq!(parse_days(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn format_duration_round_trips(millis in 1u64..=86_400_000) {
            let duration = Duration::from_millis(millis);
            prop_assert_eq!(parse(&format_duration(duration)), Some(duration));
        }
    }
}
