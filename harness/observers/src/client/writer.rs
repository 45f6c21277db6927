//! Drives one application client at a steady rate, and stores the outcome of each write.
//!
//! Every write goes to the client's log file. Every failed write also becomes an event, but
//! successful writes are sampled at up to five per second. That is enough to measure outages, and
//! bounds the memory use of fast clients.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_model::event::{EventKind, WriteOutcome};
use quorate_model::milliseconds;
use quorate_model::record::Recorder;
use quorate_model::text::format_duration;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{ClientId, MachineName, Moment, Obstacle, Unknown};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout};

use super::{AnyClient, ClientLoss, ClientSpec, Endpoint, Factory, Outcome};
use crate::lock;
use crate::probe::chain;

/// The minimum interval between events for acknowledged writes with the same outcome.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The delay after a failed write. The next write usually needs a new connection.
pub(super) const BACK_OFF: Duration = Duration::from_millis(400);
/// The delay between the end of one short-lived client and the start of the next.
const NEW_CLIENT_PAUSE: Duration = Duration::from_secs(1);
/// If a short-lived client hangs for this long, the next one may start. Otherwise one hung server
/// could hide the others.
const NEW_CLIENT_INTERVAL: Duration = Duration::from_secs(3);
/// Caps the timeout of short-lived clients, so that they do not accumulate.
const NEW_CLIENT_TIMEOUT: Duration = Duration::from_secs(20);
/// The minimum timeout for reading all numbers in an audit.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// A completed write.
#[derive(Debug, Clone, Copy)]
pub(super) struct Write {
    pub(super) number: u64,
    /// When the write completed.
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
    /// The error of the latest write, if it failed.
    last_error: Mutex<Option<String>>,
}

/// The reason why a read failed.
pub(super) enum ReadFailure {
    Crashed(String),
    Unknown(Unknown),
}

impl Writer {
    /// Creates a writer whose client connects from `node`, or from the host if `node` is `None`.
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
            timeout: spec.timeout * timeout_multiplier(),
            recorder: recorder.clone(),
            writes: Mutex::default(),
            last_error: Mutex::default(),
        }
    }

    /// The client's name in messages.
    pub(super) fn name(&self) -> String {
        self.id().to_string()
    }

    /// The client's identity in events.
    pub(super) fn id(&self) -> ClientId {
        ClientId::Writer(self.application.clone(), self.node.clone())
    }

    /// The path of the client's log, relative to the run directory.
    pub(super) fn log_path(&self) -> String {
        let place = self.node.as_deref().unwrap_or("host");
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

    /// Writes numbers taken from `next`. Returns only if the client crashes or its log cannot be
    /// written.
    pub(super) async fn run(&self, next: &AtomicU64, log: File) -> Result<!, String> {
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
            let (outcome, tunnel_error) = self.write(&mut client, number).await?;
            let outcome = match outcome {
                Outcome::Refused(error) => Outcome::Refused(self.hide_password(&error)),
                Outcome::Unknown(error) => Outcome::Unknown(self.hide_password(&error)),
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
            let message = details.unwrap_or_default().replace('\n', " ");
            let message = quorate_model::secret::mask(&message);
            let mut logged = writeln!(
                log,
                "{:.3} {:.3} {number} {kind} {message}",
                sent.since_start(),
                at.since_start()
            );
            let is_sampled = recorded.as_ref();
            let is_sampled = is_sampled
                .is_some_and(|(then, last)| at - *then < SAMPLE_INTERVAL && *last == outcome);
            if has_failed || !is_sampled {
                self.record(&outcome, at - sent, tunnel_error);
                logged = logged.and_then(|()| log.flush());
                recorded = Some((at, outcome));
            }
            logged.map_err(|error| format!("cannot write {}: {error}", self.log_path()))?;
            if has_failed {
                sleep(BACK_OFF).await;
            }
        }
    }

    /// Keeps starting short-lived clients that write one number each. A client that stays connected
    /// to an old primary would never see the new one. Returns only if a client crashes.
    pub(super) async fn run_new_clients(&self, next: &AtomicU64) -> Result<!, String> {
        let mut in_flight = FuturesUnordered::new();
        let mut due = Instant::now() + NEW_CLIENT_PAUSE;
        loop {
            tokio::select! {
                () = sleep_until(due) => {
                    if in_flight.is_empty() || self.is_served_quickly() {
                        let write = self.write_as_new_client(next.fetch_add(1, Ordering::Relaxed));
                        in_flight.push(timeout(NEW_CLIENT_TIMEOUT * timeout_multiplier(), write));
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

    /// Whether the long-lived client is still getting acknowledgments. If so, a hung short-lived
    /// client is not explained by overload.
    fn is_served_quickly(&self) -> bool {
        let since = self.recorder.now() - NEW_CLIENT_INTERVAL;
        let writes = self.writes();
        let recent = writes.iter().rev().take_while(|write| write.at > since);
        recent
            .filter(|write| write.outcome == WriteOutcome::Acknowledged)
            .count()
            >= 2
    }

    async fn write_as_new_client(&self, number: u64) -> Result<(), String> {
        let sent = self.recorder.now();
        if let (Outcome::Acknowledged { primary }, _) = self.write(&mut None, number).await? {
            self.recorder.record(EventKind::FirstWrite {
                of: self.application.clone(),
                latency_ms: milliseconds(self.recorder.now() - sent).ceil(),
                server: primary.filter(|server| !is_loopback(server)),
            });
        }
        Ok(())
    }

    /// Sends one write. If it failed because the client could not start or reach its node, also
    /// returns that error.
    async fn write(
        &self,
        client: &mut Option<Box<dyn AnyClient>>,
        number: u64,
    ) -> Result<(Outcome, Option<String>), String> {
        let mut current = client.take().unwrap_or_else(|| self.new_client());
        let (answer, tunnel_error) = self.call(self.timeout, current.write(number)).await;
        match answer {
            Some(Ok(outcome)) => {
                *client = Some(current);
                let has_failed = !matches!(outcome, Outcome::Acknowledged { .. });
                Ok((outcome, if has_failed { tunnel_error } else { None }))
            }
            Some(Err(ClientLoss::Gone(error))) => {
                Ok((Outcome::Unknown(error.clone()), Some(error)))
            }
            Some(Err(ClientLoss::Crashed(error))) => match tunnel_error {
                // A client that really ran on the unreachable node would have gone down with it.
                Some(tunnel_error) => Ok((Outcome::Unknown(error), Some(tunnel_error))),
                None => Err(self.crash(&error)),
            },
            None => Ok((
                Outcome::Unknown(timeout_message(self.timeout)),
                tunnel_error,
            )),
        }
    }

    /// Reads all numbers over a new connection, and sorts them.
    pub(super) async fn read(&self) -> Result<Vec<u64>, ReadFailure> {
        let limit = self.timeout.max(READ_TIMEOUT * timeout_multiplier());
        self.read_with(&mut *self.new_client(), limit).await
    }

    /// Like [`Self::read`], but uses an existing client and the given timeout.
    pub(super) async fn read_with(
        &self,
        client: &mut dyn AnyClient,
        limit: Duration,
    ) -> Result<Vec<u64>, ReadFailure> {
        let (obstacle, error) = match self.call(limit, client.read()).await {
            (Some(Ok(Ok(mut numbers))), _) => {
                numbers.sort_unstable();
                return Ok(numbers);
            }
            (_, Some(error)) | (Some(Err(ClientLoss::Gone(error))), _) => {
                (Obstacle::Quorate, error)
            }
            (Some(Err(ClientLoss::Crashed(error))), _) => {
                return Err(ReadFailure::Crashed(self.crash(&error)));
            }
            (Some(Ok(Err(error))), _) => (Obstacle::Cluster, chain(&*error)),
            (None, _) => (Obstacle::Cluster, timeout_message(limit)),
        };
        let reason = format!(
            "{} cannot read: {}",
            self.name(),
            self.hide_password(&error)
        );
        Err(ReadFailure::Unknown(Unknown::new(obstacle, reason)))
    }

    /// Awaits a client call, or returns `None` on timeout. Also returns any tunnel error that
    /// occurred during the call.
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
            .and_then(|tunnel| tunnel.relay.problem_since(started));
        (answer, unknown.map(|unknown| unknown.reason))
    }

    fn crash(&self, error: &str) -> String {
        format!("{} crashed: {}", self.name(), self.hide_password(error))
    }

    /// Redacts the password, because error messages end up in reports.
    fn hide_password(&self, text: &str) -> String {
        match self.endpoint.password.as_deref() {
            Some(password) if !password.is_empty() => text.replace(password, "(password)"),
            _ => text.to_owned(),
        }
    }

    fn record(&self, outcome: &Outcome, latency: Duration, tunnel_error: Option<String>) {
        let (kind, details) = describe(outcome);
        let details = details.map(str::to_owned);
        let (server, error) = match kind {
            WriteOutcome::Acknowledged => (details.filter(|server| !is_loopback(server)), None),
            _ => (None, details),
        };
        lock(&self.last_error).clone_from(&error);
        self.recorder.record(match tunnel_error {
            Some(error) => EventKind::Unsent {
                client: self.id(),
                unknown: Unknown::new(
                    Obstacle::Quorate,
                    format!("{} is unavailable: {error}", self.name()),
                ),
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

/// Splits an outcome into its kind and its server name or error message.
fn describe(outcome: &Outcome) -> (WriteOutcome, Option<&str>) {
    match outcome {
        Outcome::Acknowledged { primary } => (WriteOutcome::Acknowledged, primary.as_deref()),
        Outcome::Refused(error) => (WriteOutcome::Refused, Some(error)),
        Outcome::Unknown(error) => (WriteOutcome::Unknown, Some(error)),
    }
}

/// Whether a server name is a Unix socket path, or contains `localhost` or a loopback address.
///
/// Such a name does not identify a server. Servers behind local proxies all have the same one, and
/// a single server has a different one in each tunnel.
fn is_loopback(server: &str) -> bool {
    let words = server.split(|c: char| !c.is_alphanumeric() && !".:-_".contains(c));
    // A colon either separates a host from a port or is part of an IPv6 address, so try both.
    let mut hosts = words.flat_map(|word| word.split(':').chain([word]));
    let is_local = |address: IpAddr| address.to_canonical().is_loopback();
    server.starts_with('/')
        || hosts.any(|host| host == "localhost" || host.parse().is_ok_and(is_local))
}

fn timeout_message(limit: Duration) -> String {
    format!("no answer within {}", format_duration(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_loopback_recognizes_common_notations() {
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
