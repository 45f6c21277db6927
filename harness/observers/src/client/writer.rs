//! Keeps one client busy, and remembers the outcome of each write.
//!
//! Every write goes into the client's log. Events get all that fail, and of the others about four a
//! second: that is enough to see pauses, and keeps a fast client from filling the memory.

use std::convert::Infallible;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_model::event::{EventKind, WriteOutcome};
use quorate_model::milliseconds;
use quorate_model::record::Recorder;
use quorate_model::slowness::slowness;
use quorate_model::text::format_duration;
use quorate_model::{App, MachineName, Moment, Obstacle, Unknown};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout};

use super::{AnyClient, ClientLoss, ClientSpec, Endpoint, Factory, Outcome};
use crate::probe::chain;

/// Acknowledged writes that follow an event within this time get none.
const SAMPLE: Duration = Duration::from_millis(200);
/// The pause after a write that has failed. The next one usually needs a new connection.
pub(super) const BACK_OFF: Duration = Duration::from_millis(400);
/// The pause between the end of one new client and the start of the next.
const NEW_CLIENT_PAUSE: Duration = Duration::from_secs(1);
/// If a new client hangs for this long, the next one may start, so that one server does not hide the others.
const NEW_CLIENT_INTERVAL: Duration = Duration::from_secs(3);
/// A new client gives up after this time even if its `timeout` is longer, so that they do not pile up.
const NEW_CLIENT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for reading all numbers.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// A write that has ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct Write {
    pub(super) number: u64,
    /// When it ended.
    pub(super) at: Moment,
    pub(super) outcome: WriteOutcome,
}

/// One client of an application.
pub struct Writer {
    pub(super) application: String,
    pub(super) node: Option<MachineName>,
    factory: Factory,
    endpoint: Endpoint,
    interval: Duration,
    pub(super) timeout: Duration,
    pub(super) recorder: Recorder,
    /// Oldest first.
    writes: Mutex<Vec<Write>>,
    /// Why its latest write has failed.
    last_error: Mutex<Option<String>>,
}

/// Why a client could not read.
pub(super) enum ReadFailure {
    Crashed(String),
    Unknown(Unknown),
}

impl Writer {
    /// A client on a node, or on this host.
    pub fn new(
        spec: &ClientSpec,
        node: Option<MachineName>,
        factory: Factory,
        endpoint: Endpoint,
        recorder: &Recorder,
    ) -> Self {
        Self {
            application: spec.name.clone(),
            node,
            factory,
            endpoint,
            interval: Duration::from_secs(1) / spec.rate,
            timeout: spec.timeout * slowness(),
            recorder: recorder.clone(),
            writes: Mutex::default(),
            last_error: Mutex::default(),
        }
    }

    /// Its name in events and messages.
    pub(super) fn name(&self) -> String {
        self.id().to_string()
    }

    /// Its identity in events.
    pub(super) fn id(&self) -> App {
        App::Client(self.application.clone(), self.node.clone())
    }

    /// The path of its log in the run's directory.
    pub(super) fn log_path(&self) -> String {
        let place = self.node.as_ref().map_or("host", MachineName::as_str);
        format!("logs/writes-{}-{place}.log", self.application)
    }

    pub(super) fn writes(&self) -> MutexGuard<'_, Vec<Write>> {
        lock(&self.writes)
    }

    pub(super) fn last_error(&self) -> Option<String> {
        lock(&self.last_error).clone()
    }

    pub(super) fn new_client(&self) -> Box<dyn AnyClient> {
        (self.factory.0)(self.endpoint.clone())
    }

    /// Writes the numbers that `next` hands out. Returns only if the client crashes.
    pub(super) async fn run(&self, next: &AtomicU64, log: File) -> Result<Infallible, String> {
        if let Some(tunnel) = &self.endpoint.tunnel {
            tunnel.relay.start().await;
        }
        let mut log = BufWriter::new(log);
        let mut ticks = interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut client = None;
        let mut recorded: Option<(Moment, Outcome)> = None;
        loop {
            ticks.tick().await;
            let number = next.fetch_add(1, Ordering::Relaxed);
            let sent = self.recorder.now();
            let (outcome, unreached) = self.write(&mut client, number).await?;
            let outcome = match outcome {
                Outcome::Refused(why) => Outcome::Refused(self.hide_password(&why)),
                Outcome::Unknown(why) => Outcome::Unknown(self.hide_password(&why)),
                acknowledged => acknowledged,
            };
            let at = self.recorder.now();
            let (kind, details) = describe(&outcome);
            let has_failed = kind != WriteOutcome::Acknowledged;
            self.writes().push(Write {
                number,
                at,
                outcome: kind,
            });
            let words = details.unwrap_or_default().replace('\n', " ");
            let words = quorate_model::secret::mask(&words);
            let mut logged = writeln!(
                log,
                "{:.3} {:.3} {number} {kind} {words}",
                sent.since_start(),
                at.since_start()
            );
            let is_known = recorded.as_ref();
            let is_known = is_known.is_some_and(|(then, it)| at - *then < SAMPLE && *it == outcome);
            if has_failed || !is_known {
                self.record(&outcome, at - sent, unreached);
                logged = logged.and_then(|()| log.flush());
                recorded = Some((at, outcome));
            }
            logged.map_err(|error| format!("cannot write {}: {error}", self.log_path()))?;
            if has_failed {
                sleep(BACK_OFF).await;
            }
        }
    }

    /// Keeps starting new clients that write one number each. A client that stays connected to an
    /// old primary would never meet the new one. Returns only if a client crashes.
    pub(super) async fn run_new_clients(&self, next: &AtomicU64) -> Result<Infallible, String> {
        let mut in_flight = FuturesUnordered::new();
        let mut due = Instant::now() + NEW_CLIENT_PAUSE;
        loop {
            tokio::select! {
                () = sleep_until(due) => {
                    if in_flight.is_empty() || self.is_served_quickly() {
                        let write = self.write_as_new_client(next.fetch_add(1, Ordering::Relaxed));
                        in_flight.push(timeout(NEW_CLIENT_TIMEOUT * slowness(), write));
                    }
                    due = Instant::now() + NEW_CLIENT_INTERVAL;
                }
                Some(ended) = in_flight.next() => {
                    ended.unwrap_or(Ok(()))?;
                    due = due.min(Instant::now() + NEW_CLIENT_PAUSE);
                }
            }
        }
    }

    /// Whether this client keeps getting acknowledgements. If a new one hangs meanwhile, the application
    /// is not merely overloaded.
    fn is_served_quickly(&self) -> bool {
        let since = self.recorder.now() - NEW_CLIENT_INTERVAL;
        let writes = self.writes();
        let recent = writes.iter().rev().take_while(|it| it.at > since);
        recent
            .filter(|it| it.outcome == WriteOutcome::Acknowledged)
            .count()
            >= 2
    }

    async fn write_as_new_client(&self, number: u64) -> Result<(), String> {
        let sent = self.recorder.now();
        if let (Outcome::Acknowledged { primary }, _) = self.write(&mut None, number).await? {
            self.recorder.record(EventKind::FirstWrite {
                of: self.application.clone(),
                latency_ms: milliseconds(self.recorder.now() - sent).ceil(),
                server: primary.filter(|it| !is_loopback(it)),
            });
        }
        Ok(())
    }

    /// Sends one write. Also returns why the client could not reach its node, if that is why it has
    /// failed.
    async fn write(
        &self,
        client: &mut Option<Box<dyn AnyClient>>,
        number: u64,
    ) -> Result<(Outcome, Option<String>), String> {
        let mut current = client.take().unwrap_or_else(|| self.new_client());
        let (answer, unreached) = self.call(self.timeout, current.write(number)).await;
        match answer {
            Some(Ok(outcome)) => {
                *client = Some(current);
                let has_failed = !matches!(outcome, Outcome::Acknowledged { .. });
                Ok((outcome, unreached.filter(|_| has_failed)))
            }
            Some(Err(ClientLoss::Gone(why))) => Ok((Outcome::Unknown(why.clone()), Some(why))),
            Some(Err(ClientLoss::Crashed(why))) => match unreached {
                // The fault that has taken down its node would have taken it down too.
                Some(unreached) => Ok((Outcome::Unknown(why), Some(unreached))),
                None => Err(self.crash(&why)),
            },
            None => Ok((Outcome::Unknown(too_late(self.timeout)), unreached)),
        }
    }

    /// Reads all numbers over a new connection, and sorts them.
    pub(super) async fn read(&self) -> Result<Vec<u64>, ReadFailure> {
        let limit = self.timeout.max(READ_TIMEOUT * slowness());
        self.read_with(&mut *self.new_client(), limit).await
    }

    /// The same with a client that may be connected already.
    pub(super) async fn read_with(
        &self,
        client: &mut dyn AnyClient,
        limit: Duration,
    ) -> Result<Vec<u64>, ReadFailure> {
        let (obstacle, why) = match self.call(limit, client.read()).await {
            (Some(Ok(Ok(mut numbers))), _) => {
                numbers.sort_unstable();
                return Ok(numbers);
            }
            (_, Some(why)) | (Some(Err(ClientLoss::Gone(why))), _) => (Obstacle::Quorate, why),
            (Some(Err(ClientLoss::Crashed(why))), _) => {
                return Err(ReadFailure::Crashed(self.crash(&why)));
            }
            (Some(Ok(Err(error))), _) => (Obstacle::Cluster, chain(&*error)),
            (None, _) => (Obstacle::Cluster, too_late(limit)),
        };
        let reason = format!("{} cannot read: {}", self.name(), self.hide_password(&why));
        Err(ReadFailure::Unknown(Unknown::new(obstacle, reason)))
    }

    /// Awaits a call of a client within a time limit. Also returns the problem that its tunnel has
    /// had meanwhile.
    async fn call<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> (Option<T>, Option<String>) {
        let started = std::time::Instant::now();
        let answer = timeout(limit, call).await.ok();
        let unknown = self
            .endpoint
            .tunnel
            .as_ref()
            .and_then(|it| it.relay.unknown_since(started));
        (answer, unknown.map(|it| it.reason))
    }

    fn crash(&self, why: &str) -> String {
        format!("{} has crashed: {}", self.name(), self.hide_password(why))
    }

    /// Errors may contain it, and they go into reports.
    fn hide_password(&self, text: &str) -> String {
        match self.endpoint.password.as_deref() {
            Some(password) if !password.is_empty() => text.replace(password, "(password)"),
            _ => text.to_owned(),
        }
    }

    fn record(&self, outcome: &Outcome, latency: Duration, unreached: Option<String>) {
        let (kind, details) = describe(outcome);
        let details = details.map(str::to_owned);
        let (server, error) = match kind {
            WriteOutcome::Acknowledged => (details.filter(|it| !is_loopback(it)), None),
            _ => (None, details),
        };
        lock(&self.last_error).clone_from(&error);
        self.recorder.record(match unreached {
            Some(why) => EventKind::Unsent {
                client: self.id(),
                unknown: Unknown::new(Obstacle::Quorate, format!("{} is gone: {why}", self.name())),
            },
            None => EventKind::ClientWrite {
                of: self.application.clone(),
                from: self.node.clone(),
                outcome: kind,
                latency_ms: milliseconds(latency),
                server,
                error,
            },
        });
    }
}

/// The kind of an outcome, and its server or its error.
fn describe(outcome: &Outcome) -> (WriteOutcome, Option<&str>) {
    match outcome {
        Outcome::Acknowledged { primary } => (WriteOutcome::Acknowledged, primary.as_deref()),
        Outcome::Refused(why) => (WriteOutcome::Refused, Some(why)),
        Outcome::Unknown(why) => (WriteOutcome::Unknown, Some(why)),
    }
}

/// Whether the name of a server is a Unix socket, or has `localhost` or a loopback address in it.
/// Such a name says nothing: servers behind their own proxies share one, and one server has another
/// in each tunnel.
fn is_loopback(server: &str) -> bool {
    let words = server.split(|it: char| !it.is_alphanumeric() && !".:-_".contains(it));
    // A colon is part of an IPv6 address, or else it ends a host.
    let mut hosts = words.flat_map(|word| word.split(':').chain([word]));
    let is_local = |it: IpAddr| it.to_canonical().is_loopback();
    server.starts_with('/')
        || hosts.any(|host| host == "localhost" || host.parse().is_ok_and(is_local))
}

fn too_late(limit: Duration) -> String {
    format!("no answer within {}", format_duration(limit))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_loopback_address_is_recognized() {
        for server in [
            "127.0.0.1",
            "127.0.0.2:6379",
            "127.0.0.1/32",
            "localhost",
            "localhost:5432",
            "::1",
            "[::1]:6379",
            "[::ffff:127.0.0.1]:6379",
            "/run/redis.sock:0",
            "http://127.0.0.1:40001/",
            "127.0.0.1 40001",
            "('127.0.0.1', 40001)",
        ] {
            assert!(is_loopback(server), "{server}");
        }
        for server in [
            "10.244.1.5",
            "10.244.1.5:6379",
            "[fd00::1]:6379",
            "db-1",
            "http://db-1:8008/",
        ] {
            assert!(!is_loopback(server), "{server}");
        }
    }
}
