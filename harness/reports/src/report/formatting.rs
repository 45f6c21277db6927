//! How reports write times, outcomes and names.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use quorate_model::event::Phase;
use quorate_model::text::time;

/// How long an outage lasted. One that was cut short would have lasted longer.
pub(super) fn outage(duration: Duration, is_truncated: bool) -> String {
    let at_least = if is_truncated { "at least " } else { "" };
    format!("{at_least}{}", time(duration))
}

/// A time of the run, such as `101.3 s`.
pub(super) fn moment(at: f64) -> String {
    format!("{at:.1} s")
}

/// The same by the clock of the host, in UTC.
pub(super) fn wall(started: Timestamp, at: f64, format: &str) -> String {
    let since = SignedDuration::from_micros((at * 1e6).round() as i64);
    // The log may claim to start at the last possible time.
    started
        .saturating_add(since)
        .unwrap_or(started)
        .strftime(format)
        .to_string()
}

/// The first line of an error message. Output of a program may follow it.
pub(super) fn first_line(message: &str) -> &str {
    message
        .trim_start()
        .lines()
        .next()
        .unwrap_or_default()
        .trim_end_matches(':')
}

/// A command to paste into a shell. Its words may come from somebody else's files, so they are
/// quoted and stay on one line.
pub(super) fn command<S: AsRef<str>>(words: &[S]) -> String {
    let words: Vec<String> = words
        .iter()
        .map(|word| word.as_ref().replace(char::is_control, "?"))
        .collect();
    shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
}

/// A phase as a heading.
pub(super) fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Prepare => "Prepare",
        Phase::BringUp => "Bring up",
        Phase::Scenario => "Scenario",
        Phase::CleanUp => "Clean up",
    }
}

/// The name of a piece of work: its title with the step or the machine.
pub(super) fn label(step: Option<usize>, machine: Option<&str>, title: &str) -> String {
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
    fn commands_are_safe_to_paste() {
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
    fn measured_durations_have_a_suitable_unit() {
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
