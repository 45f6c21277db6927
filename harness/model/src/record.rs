//! Records events: writes them to the log at once, and sends them to all followers. Only the log is masked:
//! a secret must not change a verdict.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Moment;
use crate::event::{Event, EventKind, FileRole, Phase, SpanId, Stage, Verdict};
use crate::secret;
use crate::text::format_duration;

/// The event log, in the directory of a run.
pub const EVENTS: &str = "events.jsonl";

/// Records events. Clones write to the same log.
#[derive(Debug, Clone)]
pub struct Recorder {
    /// When the run started.
    epoch: Instant,
    /// The same by the host's clock, if that must follow tokio's clock, which tests can pause.
    simulated: Option<Timestamp>,
    log: Arc<Mutex<LogWriter>>,
}

#[derive(Debug, Default)]
struct LogWriter {
    file: Option<File>,
    failure: Option<Arc<std::io::Error>>,
    followers: Vec<mpsc::UnboundedSender<Event>>,
    spans: u32,
}

impl Recorder {
    /// Creates the log at `path` and starts the run's clock.
    pub fn create(path: &Path) -> std::io::Result<Self> {
        let file = File::options().create_new(true).append(true).open(path)?;
        Ok(Self::with(Some(file)))
    }

    /// A recorder without a log, for commands that are not runs.
    pub fn unwritten() -> Self {
        Self::with(None)
    }

    /// A recorder without a log, whose time passes only on tokio's clock.
    pub fn simulated(start: Timestamp) -> Self {
        Self {
            simulated: Some(start),
            ..Self::unwritten()
        }
    }

    fn with(file: Option<File>) -> Self {
        Self {
            epoch: Instant::now(),
            simulated: None,
            log: Arc::new(Mutex::new(LogWriter {
                file,
                ..LogWriter::default()
            })),
        }
    }

    /// Receives all events from now on. The channel closes when the last clone of the recorder is
    /// dropped.
    pub fn follow(&self) -> mpsc::UnboundedReceiver<Event> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.log().followers.push(sender);
        receiver
    }

    /// The current time of the run, as precise as the times of events.
    pub fn now(&self) -> Moment {
        Moment::from_secs(self.epoch.elapsed().as_secs_f64()).rounded()
    }

    /// The time by the host's clock.
    pub fn wall(&self) -> Timestamp {
        self.simulated
            .map_or_else(Timestamp::now, |start| start + self.epoch.elapsed())
    }

    /// When the run started.
    pub fn clock(&self) -> std::time::Instant {
        self.epoch.into_std()
    }

    /// Records an event. Errors of the log are kept for [`Recorder::failure`].
    pub fn record(&self, what: EventKind) {
        let mut log = self.log();
        let event = Event {
            at: self.now(),
            wall: self.wall(),
            what,
        };
        if let Some(Err(error)) = log.file.as_mut().map(|file| write(file, &event)) {
            log.failure.get_or_insert(Arc::new(error));
        }
        log.followers
            .retain(|follower| follower.send(event.clone()).is_ok());
    }

    /// The first error of the log.
    pub fn failure(&self) -> Option<Arc<std::io::Error>> {
        self.log().failure.clone()
    }

    /// Records a notice.
    pub fn notice(&self, message: impl Into<String>) {
        self.record(EventKind::Notice {
            message: message.into(),
        });
    }

    /// Records a log file at `path` in the run's directory.
    pub fn log_file(&self, path: impl Into<String>, role: FileRole, machine: Option<&str>) {
        let path = path.into();
        let machine = machine.map(str::to_owned);
        self.record(EventKind::File {
            path,
            role,
            machine,
            text: None,
        });
    }

    /// Records a configuration file at `path` in the run's directory.
    pub fn config_file(&self, path: impl Into<String>, machine: Option<&str>, text: &str) {
        let machine = machine.map(str::to_owned);
        let text = Some(text.to_owned());
        self.record(EventKind::File {
            path: path.into(),
            role: FileRole::Config,
            machine,
            text,
        });
    }

    /// Starts a span. It ends with [`Span::end`], or as interrupted when it is dropped.
    pub fn span(&self, phase: Phase, title: impl Into<String>) -> Span {
        self.span_about(phase, title.into(), SpanOf::Nothing)
    }

    /// Starts a span that belongs to a machine, a step or a stage.
    pub fn span_about(&self, phase: Phase, title: String, of: SpanOf) -> Span {
        let (machine, step, stage) = match of {
            SpanOf::Nothing => (None, None, None),
            SpanOf::Machine(machine) => (Some(machine), None, None),
            SpanOf::Step(step) => (None, Some(step), None),
            SpanOf::Stage(stage) => (None, None, Some(stage)),
        };
        let id = {
            let mut log = self.log();
            log.spans += 1;
            SpanId(log.spans)
        };
        self.record(EventKind::SpanStarted {
            span: id,
            phase,
            title,
            machine,
            step,
            stage,
        });
        Span {
            id,
            recorder: self.clone(),
            started: Instant::now(),
            ended: AtomicBool::new(false),
            last_progress: Mutex::default(),
        }
    }

    fn log(&self) -> MutexGuard<'_, LogWriter> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn write(file: &mut File, event: &Event) -> std::io::Result<()> {
    let mut line = serde_json::to_vec(&secret::masked(event))?;
    line.push(b'\n');
    // A partial line would corrupt the next one.
    let whole = file.metadata()?.len();
    file.write_all(&line)
        .inspect_err(|_| drop(file.set_len(whole)))
}

/// Adds an event to the log of a run that has ended, and returns it.
pub fn append(path: &Path, end: &Event, what: EventKind) -> std::io::Result<Event> {
    let wall = Timestamp::now();
    let since = Duration::try_from(wall.duration_since(end.wall)).unwrap_or_default();
    let event = Event {
        at: (end.at + since).rounded(),
        wall,
        what,
    };
    let mut file = File::options().append(true).open(path)?;
    write(&mut file, &event)?;
    Ok(event)
}

/// The part of a run that a span belongs to.
#[derive(Debug, Clone)]
pub enum SpanOf {
    /// No particular part.
    Nothing,
    /// The machine with this name.
    Machine(String),
    /// The step with this index, from 0.
    Step(usize),
    /// A stage.
    Stage(Stage),
}

/// A span of work in progress.
#[derive(Debug)]
pub struct Span {
    id: SpanId,
    recorder: Recorder,
    started: Instant,
    ended: AtomicBool,
    last_progress: Mutex<Option<String>>,
}

impl Span {
    /// Reports what the span is doing or waiting for, if that has changed.
    pub fn progress(&self, message: impl Into<String>) {
        let message = message.into();
        let mut last = self
            .last_progress
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if last.replace(message.clone()).as_ref() == Some(&message) {
            return;
        }
        drop(last);
        self.recorder.record(EventKind::Progress {
            span: self.id,
            message,
            done: None,
            total: None,
            unit: None,
        });
    }

    /// The message for a span that exceeded its time limit, with its last progress.
    pub fn overdue(&self, limit: Duration) -> String {
        let progress = self
            .last_progress
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let progress = progress
            .as_ref()
            .map_or(String::new(), |progress| format!(": {progress}"));
        format!("not done within {}{progress}", format_duration(limit))
    }

    /// Reports how much is done.
    pub fn advance(&self, message: impl Into<String>, done: u64, total: Option<u64>, unit: &str) {
        let unit = Some(unit.to_owned());
        self.recorder.record(EventKind::Progress {
            span: self.id,
            message: message.into(),
            done: Some(done),
            total,
            unit,
        });
    }

    /// Ends the span. Only the first call counts.
    pub fn end(&self, verdict: Verdict, message: Option<String>) {
        if self.ended.swap(true, Ordering::Relaxed) {
            return;
        }
        let took = self.started.elapsed();
        self.recorder.record(EventKind::SpanEnded {
            span: self.id,
            verdict,
            took,
            message,
        });
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        self.end(Verdict::Interrupted, Some("stopped early".to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::log;

    #[test]
    fn every_event_is_written_and_sent_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let recorder = Recorder::create(&path).unwrap();
        let mut followed = recorder.follow();
        for number in 1..=3 {
            recorder.notice(number.to_string());
            assert_eq!(
                std::fs::read_to_string(&path).unwrap().lines().count(),
                number
            );
            let event = followed.try_recv().unwrap();
            assert_eq!(
                event.what,
                EventKind::Notice {
                    message: number.to_string()
                }
            );
        }
        assert!(recorder.failure().is_none());
    }

    #[test]
    fn an_overdue_span_reports_its_last_progress() {
        let span = Recorder::unwritten().span(Phase::BringUp, "a span");
        let within = Duration::from_secs(180);
        assert_eq!(span.overdue(within), "not done within 3m");
        span.progress("0 of 3 nodes");
        span.progress("2 of 3 nodes");
        assert_eq!(span.overdue(within), "not done within 3m: 2 of 3 nodes");
    }

    #[test]
    fn an_existing_log_is_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let _recorder = Recorder::create(&path).unwrap();
        assert_eq!(
            Recorder::create(&path).unwrap_err().kind(),
            std::io::ErrorKind::AlreadyExists
        );
        assert!(
            log::read(&path)
                .unwrap_err()
                .to_string()
                .contains("has no complete event")
        );
    }

    #[test]
    fn a_full_disk_is_reported_and_followers_still_get_events() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let recorder = Recorder::with(Some(full));
        let mut followed = recorder.follow();
        recorder.notice("one");
        recorder.notice("two");
        for _ in 0..2 {
            assert_eq!(
                recorder.failure().unwrap().kind(),
                std::io::ErrorKind::StorageFull
            );
        }
        assert!(followed.try_recv().is_ok() && followed.try_recv().is_ok());
    }

    #[test]
    fn a_span_ends_once_and_as_interrupted_if_dropped() {
        let recorder = Recorder::unwritten();
        let mut followed = recorder.follow();
        let one = recorder.span(Phase::Prepare, "one");
        let two = recorder.span(Phase::Prepare, "two");
        let ids = (one.id, two.id);
        one.end(Verdict::Passed, None);
        one.end(Verdict::Failed, None);
        drop((one, two));
        let ends: Vec<_> = std::iter::from_fn(|| followed.try_recv().ok())
            .filter_map(|event| match event.what {
                EventKind::SpanEnded { span, verdict, .. } => Some((span, verdict)),
                _ => None,
            })
            .collect();
        assert_eq!(
            ends,
            [(ids.0, Verdict::Passed), (ids.1, Verdict::Interrupted)]
        );
    }
}
