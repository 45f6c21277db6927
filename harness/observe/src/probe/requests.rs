//! Uses the API through the balancer and the applications of the scenario four times a second, each
//! time over a new connection, as new clients would. Another client of the API keeps its
//! connection, and asks once a second.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Uri;
use quorate_connector::{Connector, RequestError, ReusedConnection};
use quorate_machines::access;
use quorate_machines::access::AccessError;
use quorate_model::event::{What, names};
use quorate_model::slowness::slowness;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;

use super::answer::{NoAnswerCause, within};
use super::certificates::ServerCertificates;
use super::{ANSWER_TIMEOUT, ObserverContext};

const INTERVAL: Duration = Duration::from_millis(250);
/// The interval for the reused connection. It hangs for many seconds or not at all, so fewer
/// requests are enough.
const REUSED_INTERVAL: Duration = Duration::from_secs(1);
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
    /// The API through the balancer, without a new connection for each request.
    Reused(ReusedConnection),
    /// An application over HTTP.
    Http { connector: Connector, path: String },
    /// An application at `HOST:PORT`.
    Tcp(String),
    /// The addresses of a name.
    Lookup(String),
}

struct Sampler {
    /// The application, unless it is the API.
    app: Option<String>,
    endpoint: Endpoint,
    context: ObserverContext,
}

/// Sends requests until cancelled. They overlap, so a slow one does not delay the next.
pub(super) async fn sample(app: Option<String>, endpoint: Endpoint, context: ObserverContext) {
    let interval = if matches!(endpoint, Endpoint::Reused(_)) {
        REUSED_INTERVAL
    } else {
        INTERVAL
    };
    let mut ticks = context.ticks(interval);
    let mut requests = JoinSet::new();
    let sampler = Arc::new(Sampler {
        app,
        endpoint,
        context,
    });
    loop {
        tokio::select! {
            () = sampler.context.cancel.cancelled() => break,
            _ = ticks.tick() => { requests.spawn(Arc::clone(&sampler).request()); }
            Some(_) = requests.join_next() => {}
        }
    }
    while requests.join_next().await.is_some() {}
}

impl Endpoint {
    /// An application at a URL without names of machines.
    pub(super) fn http(url: &str) -> Result<Self, AccessError> {
        let uri = url.parse::<Uri>().unwrap_or_default();
        let path = uri
            .path_and_query()
            .map_or("/", |path| path.as_str())
            .to_owned();
        Ok(Self::Http {
            connector: access::connector_for(url)?,
            path,
        })
    }
}

impl Sampler {
    async fn request(self: Arc<Self>) {
        let ObserverContext {
            recorder, cancel, ..
        } = &self.context;
        let started = Instant::now();
        let mut server = None;
        let answer = tokio::select! {
            answer = within(ANSWER_TIMEOUT * slowness(), "answer", self.attempt(&mut server)) => Some(answer),
            () = cancel.cancelled() => None,
        };
        // Applications may redirect.
        let first_error = if self.app.is_none() { 300 } else { 400 };
        let latency_ms = (started.elapsed().as_secs_f64() * 1e4).round() / 10.0;
        let (status, error) = match answer {
            Some(Ok(status)) if status < first_error => (Some(status), None),
            Some(Ok(status)) => (Some(status), Some(format!("HTTP status {status}"))),
            Some(Err(error)) if error.cause == NoAnswerCause::Host => {
                let client = self.app.as_deref().unwrap_or(names::API).to_owned();
                return recorder.record(What::Unsent {
                    client,
                    doubt: error.doubt(),
                });
            }
            Some(Err(error)) => (None, Some(error.reason)),
            None if started.elapsed() < OVERDUE * slowness() => return,
            None => (
                None,
                Some("no answer before the observers stopped".to_owned()),
            ),
        };
        let ok = error.is_none();
        recorder.record(match self.app.clone() {
            None => What::ApiSample {
                ok,
                status,
                latency_ms,
                server,
                error,
            },
            Some(app) => What::AppSample {
                app,
                ok,
                latency_ms,
                error,
            },
        });
    }

    /// Returns the HTTP status, or 200 without HTTP.
    async fn attempt(&self, server: &mut Option<String>) -> Result<u16, RequestError> {
        match &self.endpoint {
            Endpoint::Api {
                connector,
                certificates,
            } => {
                let mut connection = connector.connect().await?;
                *server = certificates.machine(connection.certificate());
                Ok(connection.get(PATH).await?.0.as_u16())
            }
            Endpoint::Reused(connection) => Ok(connection.get(PATH).await?.as_u16()),
            Endpoint::Http { connector, path } => {
                Ok(connector.connect().await?.get(path).await?.0.as_u16())
            }
            Endpoint::Tcp(address) => TcpStream::connect(address)
                .await
                .map(|_| 200)
                .map_err(RequestError::Connect),
            Endpoint::Lookup(name) => {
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
