//! Formats sizes, durations, lists and user input for messages.

pub mod member;
pub mod unit;

use std::time::Duration;

use jiff::fmt::friendly::{Spacing, SpanPrinter};
use unit::Units;

/// The size units and their values in bytes.
pub const SIZES: &Units = &[
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
];

/// Formats a size in the largest unit that divides it evenly, such as `512MiB`.
pub fn format_size(bytes: u64) -> String {
    unit::format(bytes, SIZES)
}

/// Formats a size in GiB with one decimal place, such as `1.5 GiB`.
#[expect(clippy::cast_precision_loss, reason = "one decimal is shown")]
pub fn gib(bytes: u64) -> String {
    format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30))
}

/// Formats a duration in scenario syntax, such as `1m30s`, truncated to milliseconds.
pub fn format_duration(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    SpanPrinter::new()
        .spacing(Spacing::None)
        .unsigned_duration_to_string(&Duration::from_millis(millis))
}

/// Formats a measured duration, such as `0.4 s` or `2m03s`.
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

/// Formats a measured duration in whole seconds, such as `123 s`.
pub fn whole_seconds(duration: Duration) -> String {
    format!("{:.0} s", duration.as_secs_f64())
}

/// Joins names as `a`, `a and b`, or `a, b and c`.
pub fn list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let names: Vec<_> = names
        .into_iter()
        .map(|name| name.as_ref().to_owned())
        .collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Joins names into an English list. Lists of more than five are shortened to
/// `a, b, c, d and N more`.
pub fn abbreviated(names: &[impl AsRef<str>]) -> String {
    if names.len() <= 5 {
        return list(names);
    }
    let named: Vec<_> = names[..4].iter().map(|name| name.as_ref()).collect();
    format!("{} and {} more", named.join(", "), names.len() - 4)
}

/// Wraps user input in backticks for a message, after masking, escaping and truncating it.
pub fn quoted(text: &str) -> String {
    const MAX_CHARS: usize = 60;
    // Mask before the final truncation, because a partial secret would not be recognized.
    let start: String = text.chars().take(20 * MAX_CHARS).collect();
    let text = crate::secret::mask(&start);
    let shown: String = text
        .chars()
        .take(MAX_CHARS)
        .flat_map(char::escape_debug)
        .collect();
    let dots = if text.chars().nth(MAX_CHARS).is_some() {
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
    fn quoted_escapes_and_truncates() {
        assert_eq!(quoted("a\u{1b}b"), "`a\\u{1b}b`");
        assert!(quoted(&"x".repeat(1000)).chars().count() < 70);
    }
}
