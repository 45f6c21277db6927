//! Runs all clients of one application, and audits the stored data against their writes.
//!
//! After a fault, an old primary may keep acknowledging writes that it will later discard. An audit
//! therefore counts only once the application has converged: over a new connection, every client
//! can read the latest acknowledged write of every client.

use std::cell::{Cell, RefCell};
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
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{MachineName, Moment, Obstacle, Unknown};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::reader;
use super::writer::{ReadFailure, Write, Writer};
use crate::probe::chain;

/// The interval between retries during startup.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum replication lag that an audit tolerates, in seconds.
const MAX_LAG: u64 = 30;
/// After this long without an acknowledgment, a client is assumed to have lost its old primary.
const MAX_SILENCE: Duration = Duration::from_secs(120);
/// The delay before an apparently lost write is read again.
const RECHECK_DELAY: Duration = Duration::from_secs(5);
/// The timeout for deleting the written data.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of example writes in a message.
const EXAMPLES: usize = 5;
/// The maximum number of loss intervals per client. Later losses extend the last interval.
const MAX_LOSSES: usize = 200;

/// An application and its clients. Dropping this value stops the clients.
pub struct Application {
    /// The application's name in the scenario.
    pub name: String,
    writers: Vec<Arc<Writer>>,
    /// Clients that only read.
    readers: Vec<Arc<Writer>>,
    /// Whether to keep starting short-lived clients in addition to the long-lived ones.
    has_new_clients: bool,
    /// The next number to write. Shared by all applications, because they may share a store.
    next: Arc<AtomicU64>,
    recorder: Recorder,
    tasks: RefCell<JoinSet<()>>,
    /// The error message of a crashed client, if any.
    crash: watch::Sender<Option<String>>,
    /// The delay in seconds before the next audit reads. Doubles until the application converges.
    lag: Cell<u64>,
}

impl Application {
    /// Creates an application with these writers. Call [`Self::start`] to run them.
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

    /// Adds clients that read continuously to detect stale reads.
    #[must_use]
    pub fn read_by(mut self, readers: Vec<Writer>) -> Self {
        self.readers = readers.into_iter().map(Arc::new).collect();
        self
    }

    /// Sets whether to keep starting short-lived clients, which can detect a second primary.
    #[must_use]
    pub fn with_new_clients(mut self, wanted: bool) -> Self {
        self.has_new_clients = wanted;
        self
    }

    /// Starts the clients, and waits until each has written and read back a number. Client logs are
    /// written under `directory`.
    pub async fn start(&self, directory: &Path, span: &Span) -> Result<(), String> {
        for writer in &self.writers {
            let numbers = loop {
                match writer.read().await {
                    Ok(numbers) => break numbers,
                    Err(ReadFailure::Crashed(reason)) => return Err(reason),
                    Err(ReadFailure::Unknown(unknown)) => span.progress(unknown.reason),
                }
                sleep(RETRY_INTERVAL).await;
            };
            // Start above the numbers of earlier runs, which could otherwise mask lost writes.
            let free = numbers.last().map_or(1, |last| last.saturating_add(1));
            self.next.fetch_max(free, Ordering::Relaxed);
        }
        for writer in &self.writers {
            self.spawn(writer, directory)?;
        }
        tokio::select! {
            reason = self.crashed() => return Err(reason),
            () = self.await_first_writes(span) => {}
        }
        if self.has_new_clients {
            for writer in &self.writers {
                let writer = Arc::clone(writer);
                let next = Arc::clone(&self.next);
                self.supervise(
                    writer.name(),
                    async move { writer.run_new_clients(&next).await },
                );
            }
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
        let node = writer.node.as_ref();
        self.recorder.log_file(path, FileRole::Log, node);
        let writer = Arc::clone(writer);
        let next = Arc::clone(&self.next);
        self.supervise(writer.name(), async move { writer.run(&next, log).await });
        Ok(())
    }

    /// Runs a client in the background, and records the error if it crashes.
    fn supervise(
        &self,
        name: String,
        run: impl Future<Output = Result<!, String>> + Send + 'static,
    ) {
        let crash = self.crash.clone();
        self.tasks.borrow_mut().spawn(async move {
            let ended = AssertUnwindSafe(run).catch_unwind().await;
            let Err(reason) = ended.unwrap_or_else(|_| Err(format!("{name} panicked")));
            crash.send_replace(Some(reason));
        });
    }

    /// Waits until each client can read one of its own writes. A client that reads from a different
    /// store than it writes to would otherwise appear to lose every write.
    async fn await_first_writes(&self, span: &Span) {
        let themselves = self.writers.iter().zip(&self.writers);
        for (writer, reader) in themselves.chain(self.writers.iter().zip(&self.readers)) {
            loop {
                sleep(RETRY_INTERVAL).await;
                let first = writer.writes().iter().copied().find(is_acknowledged);
                let Some(first) = first else {
                    let reason = writer.last_error().unwrap_or("no answer yet".to_owned());
                    span.progress(format!("{} cannot write: {reason}", writer.name()));
                    continue;
                };
                match self.read(reader).await {
                    Ok(found) if self.finds_any(writer, &found) => break,
                    Ok(_) => span.progress(format!(
                        "{} cannot read back its own writes, such as write {}",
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

    /// Waits until a client crashes, and returns the error message.
    pub async fn crashed(&self) -> String {
        let mut crash = self.crash.subscribe();
        let crash = crash.wait_for(Option::is_some).await;
        crash
            .ok()
            .and_then(|reason| reason.clone())
            .unwrap_or_default()
    }

    async fn read(&self, writer: &Writer) -> Result<Vec<u64>, Unknown> {
        writer.read().await.map_err(|failure| match failure {
            ReadFailure::Unknown(unknown) => unknown,
            ReadFailure::Crashed(reason) => {
                self.crash.send_replace(Some(reason.clone()));
                Unknown::new(Obstacle::Quorate, reason)
            }
        })
    }

    /// Reads all data back, compares it with the writes, and records the result. Fails if the
    /// application has not converged.
    ///
    /// Clients on nodes for which `cut_off` returns true do not read, but their writes are checked.
    pub async fn audit(
        &self,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        self.audit_after(0, cut_off).await
    }

    /// Like [`Self::audit`], but allows the maximum replication lag. Use this for a run's last
    /// audit.
    pub async fn final_audit(
        &self,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        self.audit_after(MAX_LAG, cut_off).await
    }

    /// Runs an audit. If a write may still be replicating, reads again once it is `lag` seconds
    /// old.
    async fn audit_after(
        &self,
        lag: u64,
        cut_off: impl Fn(&MachineName) -> bool,
    ) -> Result<WritesAudit, Unknown> {
        if let Some(reason) = self.crash.borrow().clone() {
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        let is_connected = |writer: &&Writer| !writer.node.as_ref().is_some_and(&cut_off);
        let readers: Vec<&Writer> = self.writers().filter(is_connected).collect();
        if readers.is_empty() {
            let reason = format!("all clients of {} are on nodes with a fault", self.name);
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        let ended: Vec<usize> = self.writers().map(|writer| writer.writes().len()).collect();
        sleep(Duration::from_secs(self.lag.get())).await;
        let mut found = self.read_all(&readers).await?;
        let mut audit = self.compare(&ended, &found);
        for (writer, ended) in self
            .writers()
            .zip(&ended)
            .filter(|(writer, _)| is_connected(writer))
        {
            let latest = writer.writes()[..*ended]
                .iter()
                .copied()
                .rfind(is_acknowledged);
            if latest
                .is_some_and(|write| !is_among(&write, &found.by_all) && !self.is_final(&write))
            {
                self.lag.update(|lag| (2 * lag).min(MAX_LAG));
                return Err(self.not_converged(writer, &audit));
            }
        }
        let last_awaited = self.last_awaited_write(&ended, &found);
        let remaining_lag = last_awaited.map_or(Duration::ZERO, |at| {
            at + Duration::from_secs(lag) - self.recorder.now()
        });
        if audit.lost > 0 || !remaining_lag.is_zero() {
            sleep(remaining_lag.max(RECHECK_DELAY * timeout_multiplier())).await;
            found = self.read_all(&readers).await?;
            audit = self.compare(&ended, &found);
        }
        if audit.lost == 0 {
            self.lag.set(1);
        }
        self.recorder.record(EventKind::WritesAudit(audit.clone()));
        Ok(audit)
    }

    /// The end time of the latest write that may still be replicating: either an acknowledged write
    /// that is missing, or a refused write with no later acknowledgment.
    fn last_awaited_write(&self, ended: &[usize], found: &Found) -> Option<Moment> {
        let each = self.writers().zip(ended).filter_map(|(writer, ended)| {
            let writes = writer.writes();
            let mut newest_first = writes[..*ended].iter().rev();
            let mut failed = newest_first
                .clone()
                .take_while(|write| !is_acknowledged(write));
            let refused = failed.find(|write| write.outcome == WriteOutcome::Refused);
            let missing = newest_first
                .find(|write| is_acknowledged(write) && !is_among(write, &found.by_all));
            refused.or(missing).map(|write| write.at)
        });
        each.reduce(Moment::max)
    }

    /// Whether to stop waiting for an acknowledgment after `latest`.
    fn is_final(&self, latest: &Write) -> bool {
        self.lag.get() == MAX_LAG && self.recorder.now() - latest.at > MAX_SILENCE
    }

    fn not_converged(&self, writer: &Writer, audit: &WritesAudit) -> Unknown {
        let reason = format!(
            "{} of {} acknowledged writes to {} are missing, including the latest write of {}",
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
            repeated: duplicates(&first).collect(),
            by_all: first.clone(),
            by_any: first,
        };
        for read in reads {
            let read = read?;
            found
                .by_all
                .retain(|number| read.binary_search(number).is_ok());
            found.repeated.extend(duplicates(&read));
            found.repeated.sort_unstable();
            found.by_any.extend(read);
            found.by_any.sort_unstable();
            found.by_any.dedup();
        }
        Ok(found)
    }

    /// Compares the stored numbers with each client's writes. `ended` holds, for each client, the
    /// number of writes that had completed before the read. Later writes are ignored.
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

    /// Deletes the written data, if the clients support that. Tries each client until one succeeds.
    pub async fn clean_up(&self) -> Result<(), String> {
        let mut result = Ok(());
        for writer in self.writers() {
            result = match timeout(
                CLEAN_UP_TIMEOUT * timeout_multiplier(),
                writer.new_client().clean_up(),
            )
            .await
            {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => Err(chain(&*error)),
                Err(_) => Err("no answer".to_owned()),
            };
        }
        result
    }
}

/// The numbers that the clients read back. Each list is sorted.
struct Found {
    by_all: Vec<u64>,
    by_any: Vec<u64>,
    /// Numbers that a single client read more than once.
    repeated: Vec<u64>,
}

fn duplicates(sorted: &[u64]) -> impl Iterator<Item = u64> {
    sorted
        .array_windows()
        .filter(|[one, next]| one == next)
        .map(|&[one, _]| one)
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

/// Adds a lost write to its client's loss intervals, extending the last one if they are adjacent.
fn add_loss(losses: &mut Vec<Loss>, writer: &Writer, write: &Write, follows_loss: bool) {
    let is_merged = follows_loss || losses.len() >= MAX_LOSSES;
    match losses.last_mut() {
        Some(loss) if is_merged => {
            loss.end = write.at;
            loss.writes += 1;
        }
        _ => losses.push(Loss {
            client: writer.name(),
            start: write.at,
            end: write.at,
            writes: 1,
        }),
    }
}
