//! Sends the requests of a client at a steady rate, and records each of them.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_connector::{Connector, RequestError, ReusedConnection};
use quorate_model::event::{EventKind, names};
use quorate_model::slowness::slowness;
use quorate_model::{Destination, Probe};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;

use super::answer::{NoAnswer, NoAnswerCause, within};
use super::certificates::ServerCertificates;
use super::http_client::HttpClient;
use super::{ANSWER_TIMEOUT, ObserverContext};

/// When the observers stop, a request that has waited this long counts as failed. Younger ones are
/// ignored.
const OVERDUE: Duration = Duration::from_secs(1);
/// An object that always exists, and that the API server must read from etcd with a quorum.
const PATH: &str = "/api/v1/namespaces/default";

/// What is used.
pub(super) enum Endpoint {
    /// The API through the balancer.
    Api {
        connector: Connector,
        certificates: ServerCertificates,
    },
    /// The API, without a new connection for each request.
    Reused(ReusedConnection),
    /// An application over HTTP.
    Http(Box<HttpClient>),
    /// An application at `HOST:PORT`.
    Tcp(String),
    /// The addresses of a name.
    Lookup(String),
}

/// A client that runs on this host.
pub(super) struct Sampler {
    pub(super) probe: Probe,
    pub(super) context: ObserverContext,
}

impl Sampler {
    /// Sends requests until cancelled. They overlap, so a slow one does not delay the next.
    pub(super) async fn sample(self, endpoint: Endpoint) {
        let mut ticks = self.context.ticks(self.probe.interval());
        let mut requests = JoinSet::new();
        let sampler = Arc::new(self);
        let endpoint = Arc::new(endpoint);
        loop {
            tokio::select! {
                () = sampler.context.cancel.cancelled() => break,
                _ = ticks.tick() => { requests.spawn(Arc::clone(&sampler).request(Arc::clone(&endpoint))); }
                Some(_) = requests.join_next() => {}
            }
        }
        while requests.join_next().await.is_some() {}
    }

    /// Sends one request after the other over the same HTTP connection, until cancelled. While
    /// that hangs, every attempt fails.
    pub(super) async fn sample_in_turn(self, mut client: HttpClient) {
        const HANGS: &str = "the open connection hangs: it gets neither an answer nor a reset";
        let timeout = ANSWER_TIMEOUT * slowness();
        let interval = self.probe.interval() * slowness();
        let mut ticks = self.context.ticks(self.probe.interval());
        let work = async {
            loop {
                ticks.tick().await;
                let mut started = Instant::now();
                let answer = {
                    let mut request = pin!(client.ask_again());
                    loop {
                        match tokio::time::timeout_at((started + timeout).into(), &mut request)
                            .await
                        {
                            Ok(answer) => break answer,
                            Err(_) => self.record(started, None, Err(unanswered(HANGS))),
                        }
                        // The next attempt has been waiting behind this one.
                        started += interval;
                    }
                };
                match answer {
                    Ok(status) => self.record(started, None, Ok(status)),
                    Err(error) => self.record_failures(started, &error),
                }
                let started = Instant::now();
                if let Err(error) = client.stay_connected().await {
                    self.record_failures(started, &error);
                }
            }
        };
        self.context.cancel.run_until_cancelled(work).await;
    }

    /// Records an attempt that has failed, and those that have waited behind it. Otherwise, slow
    /// failures would weigh less than quick successes.
    fn record_failures(&self, started: Instant, error: &RequestError) {
        let interval = self.probe.interval() * slowness();
        let attempts = started.elapsed().div_duration_f64(interval) as u32;
        for index in 0..attempts.max(1) {
            self.record(started + interval * index, None, Err(NoAnswer::of(error)));
        }
    }

    async fn request(self: Arc<Self>, endpoint: Arc<Endpoint>) {
        let started = Instant::now();
        let mut server = None;
        let attempt = within(
            ANSWER_TIMEOUT * slowness(),
            "answer",
            endpoint.attempt(&mut server),
        );
        let answer = match self.context.cancel.run_until_cancelled(attempt).await {
            Some(answer) => answer,
            None if started.elapsed() < OVERDUE * slowness() => return,
            None => Err(unanswered("no answer before the observers stopped")),
        };
        self.record(started, server, answer);
    }

    fn record(&self, started: Instant, server: Option<String>, answer: Result<u16, NoAnswer>) {
        let recorder = &self.context.recorder;
        let app = self.probe.to_string();
        // Applications may redirect.
        let first_error = if self.probe.to == Destination::Api {
            300
        } else {
            400
        };
        let latency_ms = (started.elapsed().as_secs_f64() * 1e4).round() / 10.0;
        let (status, error) = match answer {
            Ok(status) if status < first_error => (Some(status), None),
            Ok(status) => (Some(status), Some(format!("HTTP status {status}"))),
            Err(error) if error.was_not_sent() => {
                return recorder.record(EventKind::Unsent {
                    client: app,
                    doubt: error.doubt(),
                });
            }
            Err(error) => (None, Some(error.reason)),
        };
        let ok = error.is_none();
        recorder.record(match app.as_str() {
            names::API => EventKind::ApiSample {
                ok,
                status,
                latency_ms,
                server,
                error,
            },
            _ => EventKind::AppSample {
                app,
                ok,
                latency_ms,
                error,
            },
        });
    }
}

fn unanswered(reason: &str) -> NoAnswer {
    NoAnswer {
        reason: reason.to_owned(),
        cause: NoAnswerCause::Server,
    }
}

impl Endpoint {
    /// Returns the HTTP status, or 200 without HTTP.
    async fn attempt(&self, server: &mut Option<String>) -> Result<u16, RequestError> {
        match self {
            Self::Api {
                connector,
                certificates,
            } => {
                let mut connection = connector.connect().await?;
                *server = certificates.machine(connection.certificate());
                Ok(connection.get(PATH).await?.0.as_u16())
            }
            Self::Reused(connection) => Ok(connection.get(PATH).await?.as_u16()),
            Self::Http(client) => client.ask_once().await,
            Self::Tcp(address) => TcpStream::connect(address)
                .await
                .map(|_| 200)
                .map_err(RequestError::Connect),
            Self::Lookup(name) => {
                let found = lookup_host((name.as_str(), 0))
                    .await
                    .map_err(RequestError::Connect)?
                    .next();
                found
                    .map(|_| 200)
                    .ok_or_else(|| RequestError::Connect(std::io::ErrorKind::NotFound.into()))
            }
        }
    }
}
