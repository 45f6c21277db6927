//! All clients of one application: starts them, and compares what the application has stored with
//! the outcomes of their writes.
//!
//! After a fault, an old primary may go on acknowledging writes that it will drop. So a comparison
//! counts only if the application is whole: every client finds the latest acknowledged write of
//! every client, over a new connection.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::fs::File;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use quorate_model::event::{EventKind, FileRole, Loss, WriteOutcome, WritesAudit};
use quorate_model::record::{Recorder, Span};
use quorate_model::slowness::slowness;
use quorate_model::{MachineName, Moment, Obstacle, Unknown};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::reader;
use super::writer::{ReadFailure, Write, Writer};
use crate::probe::chain;

/// The pause before a client is asked again at the start.
const PAUSE: Duration = Duration::from_millis(250);
/// The most seconds that a write gets to reach the replica which a client reads from.
const MAX_LAG: u64 = 30;
/// A client that has had no acknowledgement for this long has no old primary any more.
const MAX_SILENCE: Duration = Duration::from_secs(120);
/// How long a write that seems lost gets to appear after all.
const RECHECK_DELAY: Duration = Duration::from_secs(5);
/// The time limit for deleting the numbers.
const CLEAN_UP: Duration = Duration::from_secs(20);
/// How many numbers a message names.
const EXAMPLES: usize = 5;
/// The most losses in an event. Later ones are merged.
const MAX_LOSSES: usize = 200;

/// An application with its clients. They stop when this is dropped.
pub struct Application {
    /// Its name in the scenario.
    pub name: String,
    writers: Vec<Arc<Writer>>,
    /// Clients that only read.
    readers: Vec<Arc<Writer>>,
    /// Whether new clients keep arriving, beside those that stay connected.
    has_new_clients: bool,
    /// The next number. Applications share it, because they may share a store.
    next: Arc<AtomicU64>,
    recorder: Recorder,
    tasks: RefCell<JoinSet<()>>,
    /// How a client has crashed.
    crash: watch::Sender<Option<String>>,
    /// How many seconds the next audit lets pass before it reads.
    lag: Cell<u64>,
}

impl Application {
    /// An application that these clients write to.
    pub fn new(
        name: &str,
        writers: Vec<Writer>,
        next: &Arc<AtomicU64>,
        recorder: &Recorder,
    ) -> Self {
        Self {
            name: name.to_owned(),
            writers: writers.into_iter().map(Arc::new).collect(),
            readers: Vec::new(),
            has_new_clients: false,
            next: Arc::clone(next),
            recorder: recorder.clone(),
            tasks: RefCell::default(),
            crash: watch::Sender::default(),
            lag: Cell::new(1),
        }
    }

    /// Adds clients that read all the time, to find stale reads.
    #[must_use]
    pub fn read_by(mut self, readers: Vec<Writer>) -> Self {
        self.readers = readers.into_iter().map(Arc::new).collect();
        self
    }

    /// Lets new clients keep arriving, to find a second primary.
    #[must_use]
    pub fn with_new_clients(mut self, wanted: bool) -> Self {
        self.has_new_clients = wanted;
        self
    }

    /// Starts the clients, and waits until each has read and written. Their logs go into `directory`.
    pub async fn start(&self, directory: &Path, span: &Span) -> Result<(), String> {
        for writer in &self.writers {
            let numbers = loop {
                match writer.read().await {
                    Ok(numbers) => break numbers,
                    Err(ReadFailure::Crashed(why)) => return Err(why),
                    Err(ReadFailure::Unknown(unknown)) => span.progress(unknown.reason),
                }
                sleep(PAUSE).await;
            };
            // The numbers of an earlier run must not stand in for lost ones.
            let free = numbers.last().map_or(1, |last| last.saturating_add(1));
            self.next.fetch_max(free, Ordering::Relaxed);
        }
        for writer in &self.writers {
            self.spawn(writer, directory)?;
        }
        tokio::select! {
                    why = self.crashed() => return Err(why),
        () = self.await_first_writes(span) => {}
        }
        for writer in self.writers.iter().filter(|_| self.has_new_clients) {
            let writer = Arc::clone(writer);
            let next = Arc::clone(&self.next);
            self.supervise(
                writer.name(),
                async move { writer.run_new_clients(&next).await },
            );
        }
        for client in &self.readers {
            let client = Arc::clone(client);
            let writers = self.writers.clone();
            self.supervise(client.name(), async move {
                reader::run(&client, &writers).await
            });
        }
        Ok(())
    }

    fn spawn(&self, writer: &Arc<Writer>, directory: &Path) -> Result<(), String> {
        let path = writer.log_path();
        let log = std::fs::create_dir_all(directory.join("logs"))
            .and_then(|()| File::create(directory.join(&path)))
            .map_err(|error| format!("cannot create {path}: {error}"))?;
        let node = writer.node.as_ref().map(MachineName::as_str);
        self.recorder.log_file(path, FileRole::Log, node);
        let writer = Arc::clone(writer);
        let next = Arc::clone(&self.next);
        self.supervise(writer.name(), async move { writer.run(&next, log).await });
        Ok(())
    }

    /// Runs the client with this name in the background, and notes its crash.
    fn supervise(
        &self,
        name: String,
        run: impl Future<Output = Result<Infallible, String>> + Send + 'static,
    ) {
        let crash = self.crash.clone();
        self.tasks.borrow_mut().spawn(async move {
            let ended = AssertUnwindSafe(run).catch_unwind().await;
            let Err(why) = ended.unwrap_or_else(|_| Err(format!("{name} has panicked")));
            crash.send_replace(Some(why));
        });
    }

    /// Waits until each client finds a write of its own. One that reads from another place than it
    /// writes to would seem to lose everything.
    async fn await_first_writes(&self, span: &Span) {
        let themselves = self.writers.iter().zip(&self.writers);
        for (writer, reader) in themselves.chain(self.writers.iter().zip(&self.readers)) {
            loop {
                sleep(PAUSE).await;
                let first = writer.writes().iter().copied().find(is_acknowledged);
                let Some(first) = first else {
                    let why = writer.last_error().unwrap_or("no answer yet".to_owned());
                    span.progress(format!("{} cannot write: {why}", writer.name()));
                    continue;
                };
                match self.read(reader).await {
                    Ok(found) if self.finds_any(writer, &found) => break,
                    Ok(_) => span.progress(format!(
                        "{} does not find what it has written, such as {}",
                        writer.name(),
                        first.number
                    )),
                    Err(unknown) => span.progress(unknown.reason),
                }
            }
        }
    }

    fn finds_any(&self, writer: &Writer, found: &[u64]) -> bool {
        let writes = writer.writes();
        writes.iter().any(|write| is_among(write, found))
    }

    /// Waits until a client has crashed, and says how.
    pub async fn crashed(&self) -> String {
        let mut crash = self.crash.subscribe();
        let crash = crash.wait_for(Option::is_some).await;
        crash.ok().and_then(|it| it.clone()).unwrap_or_default()
    }

    async fn read(&self, writer: &Writer) -> Result<Vec<u64>, Unknown> {
        writer.read().await.map_err(|unread| match unread {
            ReadFailure::Unknown(unknown) => unknown,
            ReadFailure::Crashed(why) => {
                self.crash.send_replace(Some(why.clone()));
                Unknown::new(Obstacle::Quorate, why)
            }
        })
    }

    /// Reads everything back, and records what is wrong. Fails unless the application is whole.
    /// Clients on nodes that are `cut_off` do not read, but their writes count.
    pub async fn audit(
        &self,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        self.audit_after(0, cut_off).await
    }

    /// The same for the last time in a run, so writes that may still appear get all their time.
    pub async fn final_audit(
        &self,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        self.audit_after(MAX_LAG, cut_off).await
    }

    /// If a write may still appear, this reads again when that write is `lag` seconds old.
    async fn audit_after(
        &self,
        lag: u64,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        if let Some(why) = self.crash.borrow().clone() {
            return Err(Unknown::new(Obstacle::Quorate, why));
        }
        let is_connected = |writer: &&Writer| !writer.node.as_ref().is_some_and(&cut_off);
        let readers: Vec<&Writer> = self.writers().filter(is_connected).collect();
        if readers.is_empty() {
            let reason = format!("all clients of {} are on nodes with a fault", self.name);
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        let ended: Vec<usize> = self.writers().map(|it| it.writes().len()).collect();
        sleep(Duration::from_secs(self.lag.get())).await;
        let mut found = self.read_all(&readers).await?;
        let mut audit = self.compare(&ended, &found);
        for (writer, ended) in self.writers().zip(&ended).filter(|it| is_connected(&it.0)) {
            let latest = writer.writes()[..*ended]
                .iter()
                .copied()
                .rfind(is_acknowledged);
            if latest.is_some_and(|it| !is_among(&it, &found.by_all) && !self.is_final(&it)) {
                self.lag.update(|lag| (2 * lag).min(MAX_LAG));
                return Err(self.not_converged(writer, &audit));
            }
        }
        let awaited = self.last_awaited_write(&ended, &found);
        let left = awaited.map_or(Duration::ZERO, |at| {
            at + Duration::from_secs(lag) - self.recorder.now()
        });
        if audit.lost > 0 || !left.is_zero() {
            sleep(left.max(RECHECK_DELAY * slowness())).await;
            found = self.read_all(&readers).await?;
            audit = self.compare(&ended, &found);
        }
        if audit.lost == 0 {
            self.lag.set(1);
        }
        self.recorder.record(EventKind::WritesAudit(audit.clone()));
        Ok(audit)
    }

    /// When the last write ended that reads may not have caught up with: an acknowledged one that is
    /// missing, or a refused one that no acknowledgement follows.
    fn last_awaited_write(&self, ended: &[usize], found: &Found) -> Option<Moment> {
        let each = self.writers().zip(ended).filter_map(|(writer, ended)| {
            let writes = writer.writes();
            let mut newest_first = writes[..*ended].iter().rev();
            let mut failed = newest_first.clone().take_while(|it| !is_acknowledged(it));
            let refused = failed.find(|it| it.outcome == WriteOutcome::Refused);
            let missing =
                newest_first.find(|it| is_acknowledged(it) && !is_among(it, &found.by_all));
            refused.or(missing).map(|it| it.at)
        });
        each.reduce(Moment::max)
    }

    /// Whether it is no use waiting for a later acknowledgement than this one.
    fn is_final(&self, latest: &Write) -> bool {
        self.lag.get() == MAX_LAG && self.recorder.now() - latest.at > MAX_SILENCE
    }

    fn not_converged(&self, writer: &Writer, audit: &WritesAudit) -> Unknown {
        let reason = format!(
            "{} of {} acknowledged writes to {} are missing, among them the latest of {}",
            audit.lost,
            audit.acknowledged,
            self.name,
            writer.name()
        );
        Unknown::new(Obstacle::Cluster, reason)
    }

    fn writers(&self) -> impl Iterator<Item = &Writer> {
        self.writers.iter().map(Arc::as_ref)
    }

    async fn read_all(&self, readers: &[&Writer]) -> Result<Found, Unknown> {
        let reads = join_all(readers.iter().map(|writer| self.read(writer))).await;
        let mut reads = reads.into_iter();
        let first = reads.next().transpose()?.unwrap_or_default();
        let mut found = Found {
            repeated: repeated(&first).collect(),
            by_all: first.clone(),
            by_any: first,
        };
        for read in reads {
            let read = read?;
            found.by_all.retain(|it| read.binary_search(it).is_ok());
            found.repeated.extend(repeated(&read));
            found.repeated.sort_unstable();
            found.by_any.extend(read);
            found.by_any.sort_unstable();
            found.by_any.dedup();
        }
        Ok(found)
    }

    /// Compares the numbers with the first writes of each client: as many as had `ended` before
    /// they were read.
    fn compare(&self, ended: &[usize], found: &Found) -> WritesAudit {
        let mut audit = WritesAudit {
            of: Some(self.name.clone()),
            ..WritesAudit::default()
        };
        for (writer, ended) in self.writers().zip(ended) {
            let mut losses: Vec<Loss> = Vec::new();
            let mut follows_loss = false;
            for write in &writer.writes()[..*ended] {
                if is_among(write, &found.repeated) {
                    audit.repeated += 1;
                    add_example(&mut audit.repeated_examples, write);
                }
                match write.outcome {
                    WriteOutcome::Acknowledged => {
                        let is_lost = !is_among(write, &found.by_all);
                        audit.acknowledged += 1;
                        if is_lost {
                            audit.lost += 1;
                            add_example(&mut audit.examples, write);
                            add_loss(&mut losses, writer, write, follows_loss);
                        }
                        follows_loss = is_lost;
                    }
                    WriteOutcome::Refused if is_among(write, &found.by_any) => {
                        audit.rejected_present += 1;
                        add_example(&mut audit.rejected_examples, write);
                    }
                    WriteOutcome::Refused | WriteOutcome::Unknown => {}
                }
            }
            audit.losses.extend(losses);
        }
        audit
    }

    /// Stops the clients.
    pub async fn stop(&self) {
        let mut tasks = self.tasks.take();
        tasks.shutdown().await;
    }

    /// Deletes what the clients have written, if they know how.
    pub async fn clean_up(&self) -> Result<(), String> {
        let mut result = Ok(());
        for writer in self.writers() {
            result = match timeout(CLEAN_UP * slowness(), writer.new_client().clean_up()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => Err(chain(&*error)),
                Err(_) => Err("no answer".to_owned()),
            };
        }
        result
    }
}

/// The numbers that clients have read, sorted.
struct Found {
    by_all: Vec<u64>,
    by_any: Vec<u64>,
    /// Those that one client has found more than once.
    repeated: Vec<u64>,
}

fn repeated(sorted: &[u64]) -> impl Iterator<Item = u64> {
    sorted
        .windows(2)
        .filter(|it| it[0] == it[1])
        .map(|it| it[0])
}

fn is_acknowledged(write: &Write) -> bool {
    write.outcome == WriteOutcome::Acknowledged
}

fn is_among(write: &Write, sorted: &[u64]) -> bool {
    sorted.binary_search(&write.number).is_ok()
}

fn add_example(examples: &mut Vec<String>, write: &Write) {
    if examples.len() < EXAMPLES {
        examples.push(format!("write {}", write.number));
    }
}

/// Adds a lost write to the losses of its client.
fn add_loss(losses: &mut Vec<Loss>, writer: &Writer, write: &Write, follows_loss: bool) {
    let is_merged = follows_loss || losses.len() >= MAX_LOSSES;
    match losses.last_mut().filter(|_| is_merged) {
        Some(loss) => {
            loss.end = write.at;
            loss.writes += 1;
        }
        None => losses.push(Loss {
            client: writer.name(),
            start: write.at,
            end: write.at,
            writes: 1,
        }),
    }
}
