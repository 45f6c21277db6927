//! Reads and validates the event log of a run.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::Moment;
use crate::event::{Event, EventKind, FORMAT, Window};
use crate::problem::Problem;

/// The event log of a run. A truncated last line, left by a run that was killed, is ignored.
#[derive(Debug, Clone, PartialEq)]
pub struct Log {
    /// The complete events, in order. Never empty, and the first is [`EventKind::RunStarted`].
    pub events: Vec<Event>,
}

/// Reads the log at `path`. Fails if it is unreadable, empty, malformed or in another format.
pub fn read(path: &Path) -> Result<Log, String> {
    parse(open(path)?, path)
}

/// Reads only the first event of the log at `path`, which identifies the run.
pub fn first(path: &Path) -> Result<Event, String> {
    Ok(parse_up_to(1, open(path)?, path)?.events.remove(0))
}

fn open(path: &Path) -> Result<impl BufRead, String> {
    File::open(path)
        .map(BufReader::new)
        .map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl Fn(std::io::Error) -> String {
    |error| format!("cannot read {}: {error}", path.display())
}

/// Parses a log from any reader. `path` is used only in error messages.
pub fn parse(log: impl BufRead, path: &Path) -> Result<Log, String> {
    parse_up_to(usize::MAX, log, path)
}

fn parse_up_to(count: usize, mut log: impl BufRead, path: &Path) -> Result<Log, String> {
    let mut events: Vec<Event> = Vec::new();
    let mut line = Vec::new();
    let mut number = 0;
    while events.len() < count && log.read_until(b'\n', &mut line).map_err(unreadable(path))? > 0 {
        number += 1;
        // An editor may have added a byte order mark or an empty line.
        let json = line.trim_prefix("\u{feff}".as_bytes()).trim_ascii();
        match serde_json::from_slice(json).and_then(validate_event) {
            Err(_) if json.is_empty() => {}
            Ok(event) => {
                if events.is_empty() {
                    check_start(&event, path)?;
                }
                check_single_run(&event, &events, path, number)?;
                events.push(event);
            }
            // An unterminated last line means that the run was killed while writing it.
            Err(_) if !line.ends_with(b"\n") => break,
            Err(error) => {
                let path = path.display();
                return Err(format!("{path}:{number}: invalid event: {error}"));
            }
        }
        line.clear();
    }
    if events.is_empty() {
        let path = path.display();
        return Err(format!(
            "{path} has no complete event: the run was stopped before it recorded anything"
        ));
    }
    Ok(Log { events })
}

/// Rejects an event with an absurd time or step index, which could overflow later calculations.
fn validate_event(event: Event) -> Result<Event, serde_json::Error> {
    /// A hundred years, in seconds.
    const MAX_SECONDS: f64 = 100.0 * 366.0 * 86400.0;
    const MAX_STEP: usize = 1 << 20;
    let (time, step) = match &event.kind {
        EventKind::StepPlanned { step, .. } | EventKind::Selection { step, .. } => {
            (None, Some(*step))
        }
        EventKind::SpanStarted { step, .. } | EventKind::Fault { step, .. } => (None, *step),
        EventKind::Violation { since, .. } => (since.map(Moment::since_start), None),
        EventKind::Evaluated { result, .. } => (result.since.map(Moment::since_start), None),
        EventKind::Unobserved { step, duration } => (Some(duration.as_secs_f64()), Some(*step)),
        EventKind::Stall { from, to } | EventKind::Measured(Window { from, to, .. }) => (
            Some(from.since_start().abs().max(to.since_start().abs())),
            None,
        ),
        EventKind::SpanEnded { took: time, .. } | EventKind::Stream { gap: time, .. } => {
            (Some(time.as_secs_f64()), None)
        }
        EventKind::ApiSample {
            latency_ms: time, ..
        }
        | EventKind::AppSample {
            latency_ms: time, ..
        }
        | EventKind::ClientWrite {
            latency_ms: time, ..
        }
        | EventKind::Write {
            latency_ms: time, ..
        } => (Some(*time), None),
        _ => (None, None),
    };
    if event.at.since_start().abs().max(time.unwrap_or(0.0).abs()) > MAX_SECONDS
        || step.is_some_and(|step| step > MAX_STEP)
    {
        return Err(serde::de::Error::custom(
            "the time or step index is out of range",
        ));
    }
    Ok(event)
}

/// Fails if `event` belongs to another run than the `earlier` ones, whose verdict it would replace.
fn check_single_run(
    event: &Event,
    earlier: &[Event],
    path: &Path,
    line: usize,
) -> Result<(), Problem> {
    let is_end = |event: &Event| matches!(event.kind, EventKind::RunEnded { .. });
    let is_repeated = match event.kind {
        EventKind::RunStarted { .. } => !earlier.is_empty(),
        _ => is_end(event) && earlier.iter().any(is_end),
    };
    if is_repeated {
        return Err(Problem::new(
            format!(
                "{}:{line}: the file contains more than one run",
                path.display()
            ),
            "keep each run in its own directory, and merge them with `quorate report --batch DIRECTORY`",
        ));
    }
    Ok(())
}

fn check_start(event: &Event, path: &Path) -> Result<(), String> {
    let path = path.display();
    match event.kind {
        EventKind::RunStarted { format, .. } if format != FORMAT => Err(format!(
            "{path} has format {format}, but this version reads only format {FORMAT}: use the version of Quorate that recorded the run"
        )),
        EventKind::RunStarted { .. } => Ok(()),
        _ => Err(format!(
            "{path} does not begin with `run-started`: the file is incomplete or is not an event log"
        )),
    }
}
