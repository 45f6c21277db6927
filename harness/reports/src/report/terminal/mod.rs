//! Shows the progress of a run.
//!
//! A [`Terminal`] never returns errors and survives its own panics, because a broken terminal must
//! not change a verdict.

mod progress;
#[cfg(test)]
mod tests;

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use progress::Progress;
use quorate_model::Moment;
use quorate_model::event::{Event, EventKind};
use quorate_model::output;
use quorate_model::record::Recorder;
use tokio::task::JoinHandle;

use super::Summary;
use super::text::verdict;

/// How much to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Only the verdict.
    Quiet,
    /// Steps, faults and problems.
    Normal,
    /// All work, and every change in the cluster.
    Verbose,
}

/// Shows the events of a run.
pub struct Terminal {
    /// The columns of standard error, if it is a terminal.
    width: Option<usize>,
    out: Box<dyn Write + Send>,
    progress: Option<Progress>,
    events: Vec<Event>,
    /// Whether an earlier event could not be shown.
    dead: bool,
}

impl Terminal {
    /// Writes to standard error.
    pub fn new(mode: Mode) -> Self {
        let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
        let size = console::Term::stderr().size_checked().filter(|_| !dumb);
        let out = Box::new(output::stderr());
        Self::on(mode, size.map(|(_, columns)| columns.into()), out)
    }

    /// Writes to standard error, which other runs use at the same time. Every line of progress begins
    /// with `label`. Unless the mode is verbose, only phases, steps and problems are shown.
    pub fn labelled(mode: Mode, label: String) -> Self {
        Self::new(Mode::Quiet).with_label(mode, label)
    }

    fn with_label(mut self, mode: Mode, label: String) -> Self {
        self.progress =
            (mode != Mode::Quiet).then(|| Progress::labelled(mode == Mode::Verbose, label));
        self
    }

    /// Writes to `out`. The line with the running work still goes to standard error.
    fn on(mode: Mode, width: Option<usize>, out: Box<dyn Write + Send>) -> Self {
        let progress = matches!(mode, Mode::Normal | Mode::Verbose)
            .then(|| Progress::new(mode == Mode::Verbose, width.is_some()));
        Self {
            width,
            out,
            progress,
            events: Vec::new(),
            dead: false,
        }
    }

    /// Shows all events in the background: until the run has ended, or the last clone of the
    /// recorder is dropped.
    pub fn follow(mut self, recorder: &Recorder) -> JoinHandle<Self> {
        let mut events = recorder.follow();
        let clock = recorder.clock();
        tokio::spawn(async move {
            let mut ticks = tokio::time::interval(Duration::from_secs(1));
            loop {
                tokio::select! {
                    event = events.recv() => {
                        let Some(event) = event else { return self };
                        // Before a line break can split a secret.
                        self.event(&quorate_model::secret::masked(&event));
                        if matches!(event.what, EventKind::RunEnded { .. }) {
                            return self;
                        }
                    }
                    _ = ticks.tick() => self.tick(Moment::from_secs(clock.elapsed().as_secs_f64())),
                }
            }
        })
    }

    /// Shows an event.
    fn event(&mut self, event: &Event) {
        self.guarded(|terminal| {
            terminal.events.push(event.clone());
            terminal
                .progress
                .as_mut()
                .map_or(Ok(()), |progress| progress.event(event, &mut terminal.out))
        });
    }

    /// Shows what is running.
    fn tick(&mut self, now: Moment) {
        self.guarded(|terminal| {
            terminal
                .progress
                .as_mut()
                .map_or(Ok(()), |progress| progress.tick(now, &mut terminal.out))
        });
    }

    /// Shows the verdict. Call this when the report in the run's directory has been written, so that
    /// it can be mentioned.
    pub fn conclude(&mut self, directory: &Path) {
        self.guarded(|terminal| {
            if !matches!(
                terminal.events.last().map(|event| &event.what),
                Some(EventKind::RunEnded { .. })
            ) {
                return Ok(());
            }
            terminal.progress = None;
            let lines = verdict(
                &Summary::of(&terminal.events),
                Some(directory),
                terminal.width,
            );
            writeln!(terminal.out, "\n{}", lines.join("\n"))?;
            terminal.out.flush()
        });
    }

    fn guarded(&mut self, show: impl FnOnce(&mut Self) -> std::io::Result<()>) {
        if !self.dead {
            let shown = catch_unwind(AssertUnwindSafe(|| show(self)));
            self.dead = !matches!(shown, Ok(Ok(())));
        }
    }
}
