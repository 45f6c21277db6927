//! Sizes, durations and the words of users, as messages show them.

pub mod member;
pub mod unit;

use std::time::Duration;

use jiff::fmt::friendly::{Spacing, SpanPrinter};
use unit::Units;

/// The units of sizes, in bytes.
pub const SIZES: &Units = &[
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
];

/// Writes a size in the largest unit that divides it.
pub fn format_size(bytes: u64) -> String {
    unit::format(bytes, SIZES)
}

/// Writes a size in GiB, with one decimal.
#[expect(clippy::cast_precision_loss, reason = "one decimal is shown")]
pub fn gib(bytes: u64) -> String {
    format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30))
}

/// Writes a duration as in scenario files, rounded down to milliseconds.
pub fn format_duration(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    SpanPrinter::new()
        .spacing(Spacing::None)
        .unsigned_duration_to_string(&Duration::from_millis(millis))
}

/// A measured duration, such as `0.4 s` or `2m03s`.
pub fn time(duration: Duration) -> String {
    let seconds = crate::seconds::of(duration);
    if seconds < 99.95 {
        return format!("{seconds:.1} s");
    }
    let whole = seconds.round() as u64;
    let hours = whole / 3600;
    let minutes = whole / 60 % 60;
    let seconds = whole % 60;
    if hours > 0 {
        format!("{hours}h{minutes:02}m")
    } else {
        format!("{minutes}m{seconds:02}s")
    }
}

/// A measured duration in whole seconds, such as `123 s`.
pub fn whole_seconds(duration: Duration) -> String {
    format!("{:.0} s", duration.as_secs_f64())
}

/// Text of a user in a message: in backticks, without control characters, and not too long.
pub fn quoted(text: &str) -> String {
    const LONGEST: usize = 60;
    // A secret that is cut off would no longer be recognized.
    let start: String = text.chars().take(20 * LONGEST).collect();
    let text = crate::secret::mask(&start);
    let shown: String = text
        .chars()
        .take(LONGEST)
        .flat_map(char::escape_debug)
        .collect();
    let dots = if text.chars().nth(LONGEST).is_some() {
        "…"
    } else {
        ""
    };
    format!("`{shown}{dots}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_is_short_and_escaped() {
        assert_eq!(quoted("a\u{1b}b"), "`a\\u{1b}b`");
        assert!(quoted(&"x".repeat(1000)).chars().count() < 70);
    }
}
