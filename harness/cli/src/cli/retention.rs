//! The options for how long to keep old runs.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

use crate::scenario::parse_size;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// After the run, delete runs older than this. `off` keeps all runs
    #[arg(long, env = "QUORATE_KEEP_AGE", value_name = "AGE", default_value = "90d", value_parser = age, hide_short_help = true)]
    pub(super) keep_age: Duration,
    /// After the run, delete the oldest runs until the rest fit into this size. `off` keeps all
    /// runs
    #[arg(long, env = "QUORATE_KEEP_SIZE", value_name = "SIZE", default_value = "4GiB", value_parser = size, hide_short_help = true)]
    pub(super) keep_size: u64,
}

/// Parses an age such as `90d`, `2w` or `12h`. `off` is older than anything.
pub(super) fn age(text: &str) -> Result<Duration, &'static str> {
    if text == "off" {
        return Ok(Duration::MAX);
    }
    let span = text
        .parse()
        .and_then(|span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let age = span.ok().and_then(|age| Duration::try_from(age).ok());
    age.ok_or("write it as `30d`, `2w` or `12h`, or `off`")
}

/// Parses a size such as `4GiB`. `off` is larger than anything.
pub(super) fn size(text: &str) -> Result<u64, String> {
    if text == "off" {
        Ok(u64::MAX)
    } else {
        parse_size(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_have_a_unit_or_are_off() {
        let hours = |hours: u64| Ok(Duration::from_secs(3600 * hours));
        for (text, expected) in [
            ("30d", hours(720)),
            ("2w", hours(336)),
            ("12h", hours(12)),
            ("off", Ok(Duration::MAX)),
        ] {
            assert_eq!(age(text), expected, "{text}");
        }
        for text in ["30", "-1d", "soon", "1mo", ""] {
            assert!(age(text).is_err(), "{text}");
        }
        assert_eq!((size("2GiB"), size("off")), (Ok(2 << 30), Ok(u64::MAX)));
        assert!(size("2GB").is_err());
    }
}
