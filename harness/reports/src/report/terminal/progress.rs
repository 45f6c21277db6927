//! Prints progress as timestamped lines. On a TTY, an additional status line shows the running
//! task.

use std::collections::BTreeMap;
use std::io::{Result, Write};
use std::time::Duration;

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use quorate_model::Moment;
use quorate_model::event::{Event, EventKind, Phase, SpanId, Verdict};
use quorate_model::history::StepClock;
use quorate_model::text::time;

use crate::report::describe::Describer;
use crate::report::formatting::{first_line, label, phase};
use crate::report::style::{bold, dim, symbol};

/// Without a TTY, a task is announced after running this long, and again at most this often if its
/// progress changes.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(10);
/// Without a TTY, a task whose progress does not change is announced again after this long.
const REPEAT_AFTER: Duration = Duration::from_secs(25);
/// Tasks that pass faster than this are shown only if they are steps.
const SHORT: Duration = Duration::from_millis(500);

pub(super) struct Progress {
    verbose: bool,
    /// The prefix of every line, if runs print in parallel.
    label: Option<String>,
    /// The status line, if the output is a TTY.
    status: Option<ProgressBar>,
    describer: Describer,
    clock: StepClock,
    phase: Option<Phase>,
    running: BTreeMap<SpanId, Running>,
}

/// A running task.
struct Running {
    name: String,
    step: Option<usize>,
    /// Whether the task is part of a step that is already shown.
    nested: bool,
    start: Moment,
    /// The latest progress message.
    message: String,
    /// The time and message of the last announcement.
    announced: (Moment, Option<String>),
}

impl Progress {
    pub(super) fn new(verbose: bool, tty: bool) -> Self {
        let status = tty.then(|| {
            let style = ProgressStyle::with_template("{spinner} {wide_msg}");
            let bar = ProgressBar::new_spinner()
                .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
            bar.enable_steady_tick(Duration::from_millis(200));
            bar
        });
        Self {
            verbose,
            label: None,
            status,
            describer: Describer::default(),
            clock: StepClock::default(),
            phase: None,
            running: BTreeMap::new(),
        }
    }

    pub(super) fn labeled(verbose: bool, label: String) -> Self {
        let mut progress = Self::new(verbose, false);
        progress.label = Some(label);
        progress
    }

    /// Whether to omit routine tasks, which would drown out the output of parallel runs.
    fn is_brief(&self) -> bool {
        self.label.is_some() && !self.verbose
    }

    pub(super) fn event(&mut self, event: &Event, out: &mut dyn Write) -> Result<()> {
        self.clock.apply(event);
        let text = self.describer.describe_change(event);
        let line = match &event.kind {
            EventKind::RunStarted {
                run,
                scenario,
                path,
                ..
            } => Some(format!("{scenario}: run {run} of {path}")),
            EventKind::SpanStarted { .. } => self.start(event),
            EventKind::Progress {
                span,
                message,
                done,
                total,
                unit,
            } => {
                if let Some(span) = self.running.get_mut(span) {
                    span.message = format!(
                        "{message}{}",
                        format_progress(*done, *total, unit.as_deref())
                    );
                }
                None
            }
            EventKind::SpanEnded {
                span,
                verdict,
                took,
                message,
            } => self.end(*span, *verdict, *took, message.as_deref()),
            EventKind::Provider(_) | EventKind::Artifact(_) | EventKind::Kubeconfig { .. }
                if !self.is_brief() =>
            {
                text
            }
            EventKind::Fault { .. }
            | EventKind::Violation { .. }
            | EventKind::Unexplained { .. }
            | EventKind::Gap(_)
            | EventKind::Notice { .. } => text.map(|text| bold(&format!("! {text}"))),
            _ if self.verbose => text.map(|text| dim(&format!("  {text}"))),
            _ => None,
        };
        if let Some(line) = line {
            self.line(event.at, &line, out)?;
        }
        self.tick(event.at, out)
    }

    /// Updates the status line, or announces long-running tasks if there is no TTY.
    pub(super) fn tick(&mut self, now: Moment, out: &mut dyn Write) -> Result<()> {
        if let Some(status) = &self.status {
            let others = self.running.len().saturating_sub(1);
            let others = if others == 0 {
                String::new()
            } else {
                format!(" (and {others} more)")
            };
            let latest = self.running.values().next_back();
            let latest = latest.map(|task| {
                format!(
                    "{}{others}  {}  {}",
                    task.name,
                    time(now - task.start),
                    task.message
                )
            });
            status.set_message(latest.unwrap_or_default());
            return Ok(());
        }
        let is_brief = self.is_brief();
        let mut due = Vec::new();
        let latest = self.running.len().saturating_sub(1);
        for (index, span) in self.running.values_mut().enumerate() {
            let (at, message) = &span.announced;
            let is_news = !is_brief && message.as_ref() != Some(&span.message);
            let is_overdue = index == latest && now - *at >= REPEAT_AFTER;
            if is_overdue || is_news && now - *at >= ANNOUNCE_AFTER {
                span.announced = (now, Some(span.message.clone()));
                let separator = if span.message.is_empty() { "" } else { ": " };
                due.push(format!("… {}{separator}{}", span.name, span.message));
            }
        }
        due.iter().try_for_each(|line| self.line(now, line, out))
    }

    /// Records the start of a task. Returns a heading if it starts a new phase.
    fn start(&mut self, event: &Event) -> Option<String> {
        let EventKind::SpanStarted {
            span,
            phase: new,
            title,
            machine,
            step,
            ..
        } = &event.kind
        else {
            return None;
        };
        let running = Running {
            name: label(*step, machine.as_ref(), title),
            step: *step,
            nested: step.is_some() && self.running.values().any(|other| other.step == *step),
            start: event.at,
            message: String::new(),
            announced: (event.at, None),
        };
        self.running.insert(*span, running);
        (self.phase.replace(*new) != Some(*new)).then(|| bold(&format!("== {}", phase(*new))))
    }

    /// Records the end of a task. Returns its result line, unless the task is too minor to show.
    fn end(
        &mut self,
        id: SpanId,
        verdict: Verdict,
        took: Duration,
        message: Option<&str>,
    ) -> Option<String> {
        let span = self.running.remove(&id)?;
        let passed = verdict == Verdict::Passed;
        let is_long = took >= SHORT && !self.is_brief();
        let matters = !passed || !span.nested && (span.step.is_some() || is_long);
        let word = if passed {
            String::new()
        } else {
            format!("{verdict}: ")
        };
        // Show only the first line. The verdict includes the full command output.
        let message = match message {
            Some(message) if verdict != Verdict::Interrupted => {
                format!(": {}", first_line(message))
            }
            _ => String::new(),
        };
        (matters || self.verbose).then(|| {
            format!(
                "{} {word}{} ({}){message}",
                symbol(verdict.into()),
                span.name,
                time(took)
            )
        })
    }

    fn line(&self, at: Moment, text: &str, out: &mut dyn Write) -> Result<()> {
        let label = self.label.as_deref().unwrap_or_default();
        let text = text.replace('\n', &format!("\n{label}{:>11}", ""));
        let at = self.clock.seconds(at);
        let mut write = || writeln!(out, "{label}[{at:>7.1}s] {text}").and_then(|()| out.flush());
        match &self.status {
            Some(status) => status.suspend(write),
            None => write(),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.status.iter().for_each(ProgressBar::finish_and_clear);
    }
}

fn format_progress(done: Option<u64>, total: Option<u64>, unit: Option<&str>) -> String {
    match (done, total.filter(|total| *total > 0), unit) {
        (None, ..) => String::new(),
        (Some(done), Some(total), _) => format!(" ({} %)", done.saturating_mul(100) / total),
        (Some(done), None, Some("bytes")) => format!(" ({})", HumanBytes(done)),
        (Some(done), None, unit) => format!(" ({done} {})", unit.unwrap_or_default()),
    }
}
