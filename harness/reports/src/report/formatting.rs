//! Formatting helpers for times, names and commands in reports.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use quorate_cells::Downtime;
use quorate_model::MachineName;
use quorate_model::event::{Abandonment, Phase, skipped_part};
use quorate_model::text::time;

/// Formats an outage's duration, prefixed with "at least" if it was still in progress at the end.
pub(super) fn outage(duration: Duration, is_truncated: bool) -> String {
    let at_least = if is_truncated { "at least " } else { "" };
    format!("{at_least}{}", time(duration))
}

/// Formats a downtime, such as `at least 53.0 s`.
pub(super) fn downtime(downtime: &Downtime) -> String {
    if downtime.unwatched.abandoned == Some(Abandonment::Endless) {
        return "until someone acts".to_owned();
    }
    outage(downtime.time, downtime.is_lower_bound()) + &skipped_part(downtime.unwatched.skipped)
}

/// Formats a time within the run, such as `101.3 s`.
pub(super) fn moment(at: f64) -> String {
    format!("{at:.1} s")
}

/// Formats the time `at` seconds after `started` in UTC, using a `strftime` format.
pub(super) fn wall(started: Timestamp, at: f64, format: &str) -> String {
    let since = SignedDuration::from_micros((at * 1e6).round() as i64);
    // A corrupt log may start at the maximum timestamp.
    started
        .saturating_add(since)
        .unwrap_or(started)
        .strftime(format)
        .to_string()
}

/// Returns the first line of an error message, dropping any command output that follows.
pub(super) fn first_line(message: &str) -> &str {
    message
        .trim_start()
        .lines()
        .next()
        .unwrap_or_default()
        .trim_end_matches(':')
}

/// Formats a command that is safe to paste into a shell. Arguments may come from an untrusted log,
/// so they are quoted and control characters are replaced.
pub(super) fn command<S: AsRef<str>>(words: &[S]) -> String {
    let words: Vec<String> = words
        .iter()
        .map(|word| word.as_ref().replace(char::is_control, "?"))
        .collect();
    shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
}

/// Returns the heading for a phase.
pub(super) fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Prepare => "Prepare",
        Phase::BringUp => "Bring up",
        Phase::Scenario => "Scenario",
        Phase::CleanUp => "Clean up",
    }
}

/// Returns a span's title, prefixed with its step number or machine.
pub(super) fn label(step: Option<usize>, machine: Option<&MachineName>, title: &str) -> String {
    match (step, machine) {
        (Some(step), _) => format!("step {}  {title}", step + 1),
        (None, Some(machine)) => format!("{machine}: {title}"),
        (None, None) => title.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_quotes_unsafe_arguments() {
        for (name, expected) in [
            ("master2", "quorate logs master2"),
            ("m;reboot", "quorate logs 'm;reboot'"),
            ("$(reboot)", "quorate logs '$(reboot)'"),
            ("m'\nreboot", r#"quorate logs "m'?reboot""#),
            ("", "quorate logs ''"),
        ] {
            assert_eq!(command(&["quorate", "logs", name]), expected);
        }
    }

    #[test]
    fn time_uses_a_suitable_unit() {
        for (seconds, expected) in [
            (0.0, "0.0 s"),
            (12.34, "12.3 s"),
            (99.97, "1m40s"),
            (300.0, "5m00s"),
            (3725.0, "1h02m"),
        ] {
            assert_eq!(time(Duration::from_secs_f64(seconds)), expected);
        }
    }
}
