//! What is new in the logs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use quorate_model::snapshot::LoggedError;

use crate::case::Case;
use crate::text::list;

/// An error still repeats if it was logged within this time. Kubernetes waits up to a minute between attempts.
const REPEAT_WINDOW: Duration = Duration::from_secs(60);
/// How many kinds of errors are kept for each program.
const MAX_PER_PROCESS: usize = 4;
/// How many a diagnosis shows.
const MAX_SHOWN: usize = 3;
/// How many characters are kept from each end of a long message.
const EXCERPT_LENGTH: usize = 120;

/// What a healthy cluster logs while it lacks a machine: the program, and a part of the message.
const ROUTINE: &[(&str, &str)] = &[
    ("containerd", "shim disconnected"),
    ("etcd", "read index"),
    ("etcd", "transport is closing"),
    ("kube-apiserver", "Timeout or abort"),
    ("etcd", "peer"),
    ("etcd", "remote-"),
    ("etcd", "Raft message"),
    ("etcd", "took too long"),
    ("etcd", "request stats"),
    ("etcd", "rejected connection"),
    ("kube-apiserver", "grpc: addrConn"),
    ("kube-apiserver", "context canceled"),
    ("kube-apiserver", "broken pipe"),
    ("kube-apiserver", "Handler timeout"),
    ("kube-apiserver", "Post-timeout activity"),
    ("containerd", "not found"),
    ("kubelet", "not found"),
    ("", "watch ended with error"),
    ("", "very short watch"),
    ("", "the object has been modified"),
    ("", "is deprecated"),
    ("", "quorate-"),
];

/// Whether a line of any log reports an error or a warning.
pub fn is_error(line: &str) -> bool {
    // Kubernetes begins its lines with the level and the date, as in `E1231`.
    if line.get(1..5).is_some_and(|it| it.parse::<u16>().is_ok())
        && line.starts_with(['I', 'W', 'E', 'F'])
    {
        return !line.starts_with('I');
    }
    let line = line.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|it| line.contains(it));
    !has(&["level=info", "\"level\":\"info\""])
        && has(&[
            "error",
            "warn",
            "fatal",
            "panic",
            "fail",
            "refused",
            "timed out",
            "cannot",
            "can't",
            "alert",
        ])
}

/// The errors that began after the fault and still repeat, the most frequent first. Each line comes with its
/// age and its program.
pub fn new_errors<'a>(
    lines: impl Iterator<Item = (Duration, &'a str, &'a str)>,
    age_of_fault: Duration,
) -> Vec<LoggedError> {
    let mut groups: BTreeMap<_, Vec<(Duration, &str)>> = BTreeMap::new();
    for (age, program, line) in lines.filter(|(_, _, line)| is_error(line)) {
        groups
            .entry((program, pattern(line)))
            .or_default()
            .push((age, line));
    }
    let mut errors = Vec::new();
    for ((program, _), mut lines) in groups {
        lines.sort_by_key(|(age, _)| *age);
        if let [(newest, line), .., (oldest, _)] = lines[..]
            && newest <= REPEAT_WINDOW
            && oldest <= age_of_fault
            && !ROUTINE
                .iter()
                .any(|(of, part)| program.contains(of) && line.contains(part))
        {
            errors.push(LoggedError {
                program: program.to_owned(),
                message: strip_metadata(line),
                count: lines.len(),
            });
        }
    }
    errors.sort_by_key(|it| Reverse(it.count));
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    errors.retain(|it| {
        *counts
            .entry(it.program.clone())
            .and_modify(|it| *it += 1)
            .or_default()
            < MAX_PER_PROCESS
    });
    errors
}

/// What the lines of one error have in common: their words without digits, and their addresses.
fn pattern(line: &str) -> Vec<&str> {
    let words = line
        .split(|it: char| !it.is_alphanumeric() && it != '.')
        .filter(|it| !it.is_empty());
    words
        .filter(|it| !it.contains(char::is_numeric) || it.parse::<Ipv4Addr>().is_ok())
        .collect()
}

/// The message of a line, without its time and its place in the code.
fn strip_metadata(line: &str) -> String {
    // Masked first, because a part of a secret would not be recognized.
    let line = quorate_model::secret::mask(line).replace("\\\"", "");
    let message = after_header(&line)
        .or(line.split_once(" msg=").map(|(_, rest)| rest))
        .unwrap_or(&line);
    shortened(message.split(" logger=").next().unwrap_or(message))
}

/// What follows the header of a line of Kubernetes or etcd, without etcd's stack trace.
fn after_header(line: &str) -> Option<&str> {
    if let Some((_, message)) = line.split_once("\"msg\":") {
        return message.split(",\"stacktrace\"").next();
    }
    let (header, rest) = line.split_once("] ")?;
    header.contains(".go:").then_some(rest)
}

/// Keeps the beginning and the end of a long message.
fn shortened(message: &str) -> String {
    let letters = Vec::from_iter(message.chars());
    if letters.len() <= 2 * EXCERPT_LENGTH {
        return message.to_owned();
    }
    letters[..EXCERPT_LENGTH]
        .iter()
        .chain(&['…'])
        .chain(&letters[letters.len() - EXCERPT_LENGTH..])
        .collect()
}

/// The lines of a log without repetitions and headers.
pub fn condense(text: &str) -> String {
    let mut seen = BTreeSet::new();
    let lines = text.lines().map(|it| after_header(it).unwrap_or(it));
    Vec::from_iter(lines.filter(|it| seen.insert(pattern(it)))).join("\n")
}

/// Such an error usually follows from another one.
fn is_about_a_connection(error: &LoggedError) -> bool {
    error.message.contains("dial tcp")
}

/// The most telling new error of each program, on the machines without a fault.
pub(crate) fn unusual(case: &Case<'_>) -> Vec<String> {
    let mut by_program: BTreeMap<&str, (&LoggedError, Vec<&str>)> = BTreeMap::new();
    let mut machines = Vec::from_iter(case.survivors());
    machines.sort_by_key(|(name, _)| !case.names(name));
    for (name, machine) in machines {
        let mut errors = Vec::from_iter(&machine.errors);
        errors.sort_by_key(|it| is_about_a_connection(it));
        for error in errors {
            let (first, machines) = by_program
                .entry(&error.program)
                .or_insert((error, Vec::new()));
            if pattern(&first.message) == pattern(&error.message)
                && !machines.contains(&name.as_str())
            {
                machines.push(name);
            }
        }
    }
    let mut errors = Vec::from_iter(by_program.into_values());
    errors.sort_by_key(|(error, machines)| {
        (
            !case.names(machines[0]),
            is_about_a_connection(error),
            Reverse(error.count),
        )
    });
    let shown = errors.into_iter().take(MAX_SHOWN);
    shown
        .map(|(error, machines)| {
            format!("{} on {}: {}", error.program, list(machines), error.message)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condensed_log_has_each_error_once() {
        let log = "it exited:\nW0101 02:18:17.1 1 a.go:55] port 51842: broken pipe\nW0101 02:18:18.2 1 a.go:55] port 51848: broken pipe";
        assert_eq!(condense(log), "it exited:\nport 51842: broken pipe");
        let etcd = r#"{"level":"fatal","msg":"no port","stacktrace":"main"}"#;
        assert_eq!(condense(etcd), r#""no port""#);
    }

    #[test]
    fn an_error_is_new_if_it_began_after_the_fault_and_still_repeats() {
        let error = "E1231 06:00:01.1 7 a.go:3] no route to 192.0.2.1:6443";
        for (ages, line, is_new) in [
            (&[80.0, 5.0][..], error, true),
            (&[110.0, 5.0], error, false),
            (&[90.0, 80.0], error, false),
            (&[5.0], error, false),
            (
                &[80.0, 5.0],
                "I1231 06:00:01.1 7 a.go:3] failed, as expected",
                false,
            ),
            (
                &[80.0, 5.0],
                "W1231 06:00:01.1 7 a.go:3] watch ended with error",
                false,
            ),
        ] {
            let found = new_errors(
                ages.iter()
                    .map(|it| (Duration::from_secs_f64(*it), "kubelet", line)),
                Duration::from_secs(100),
            );
            let expected = is_new.then_some("no route to 192.0.2.1:6443");
            assert_eq!(
                found.first().map(|it| it.message.as_str()),
                expected,
                "{ages:?} {line}"
            );
        }
    }
}
