//! One request to the API or an application, from this host or through a relay.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_connector::{Connector, RequestError, ReusedConnection};
use quorate_model::slowness::slowness;
use quorate_model::{Destination, Probe, Unknown};
use quorate_remote::access::AccessError;
use tokio::net::{TcpStream, lookup_host};

use super::answer::{NoAnswer, within};
use super::certificates::ServerCertificates;
use super::http_client::HttpClient;
use super::pod::InClusterClient;
use crate::Relay;

/// An object that always exists, and that the API server must read from etcd with a quorum.
pub(super) const PATH: &str = "/api/v1/namespaces/default";
/// The time limit for the start of a relay.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// A request that can be sent again and again.
pub(super) enum Request {
    /// To the API through a balancer.
    Api {
        connector: Connector,
        certificates: ServerCertificates,
    },
    /// To the API, without a new connection for each request.
    Reused(Arc<ReusedConnection>),
    ApiFromPod(InClusterClient),
    Http(Box<HttpClient>),
    /// For a connection to `HOST:PORT`.
    Tcp(String, Option<Relay>),
    /// For the addresses of a name.
    Lookup(String, Option<Relay>),
}

impl Request {
    pub(super) fn to_api(connector: Connector) -> Self {
        Self::Api {
            connector,
            certificates: ServerCertificates::default(),
        }
    }

    /// The request of a probe over a new connection. Without a relay, it cannot go to the API.
    pub(super) fn new(probe: &Probe, relay: Option<&Relay>) -> Result<Self, AccessError> {
        Ok(match &probe.to {
            Destination::Api => Self::ApiFromPod(InClusterClient::new(
                relay.expect("this host uses `to_api`").clone(),
            )),
            Destination::Http(url) => Self::Http(Box::new(HttpClient::new(url, probe, relay)?)),
            Destination::Tcp(address) => Self::Tcp(address.clone(), relay.cloned()),
            Destination::Lookup(name) => Self::Lookup(name.clone(), relay.cloned()),
        })
    }

    /// Returns the HTTP status, or 200 without HTTP. `server` gets the machine of the API server.
    pub(super) async fn send(&self, server: &mut Option<String>) -> Result<u16, RequestError> {
        let done = match self {
            Self::Api {
                connector,
                certificates,
            } => {
                let mut connection = connector.connect().await?;
                *server = certificates.machine(connection.certificate());
                return Ok(connection.get(PATH).await?.0.as_u16());
            }
            Self::Reused(connection) => return Ok(connection.get(PATH).await?.as_u16()),
            Self::ApiFromPod(client) => return client.ask().await,
            Self::Http(client) => return client.ask_once().await,
            Self::Tcp(address, None) => TcpStream::connect(address).await.map(drop),
            Self::Tcp(address, Some(relay)) => {
                let (host, port) = host_and_port(address);
                relay.connect(host, port).await.map(drop)
            }
            Self::Lookup(name, None) => lookup_host((name.as_str(), 0)).await.map(drop),
            Self::Lookup(name, Some(relay)) => relay.resolve(name).await,
        };
        done.map(|()| 200).map_err(RequestError::Connect)
    }
}

/// Whether an HTTP status counts as an answer. Applications may redirect.
pub(super) fn is_success(to: &Destination, status: u16) -> bool {
    status < if *to == Destination::Api { 300 } else { 400 }
}

fn host_and_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    (host, port.parse().unwrap_or_default())
}

/// Sends `count` requests at once, and returns the errors of those that have failed. An application that
/// answers was reached, whatever its HTTP status is.
///
/// # Errors
/// If they could not be sent, which says nothing about their destination.
pub async fn failures(
    from: &Relay,
    to: Destination,
    count: usize,
    timeout: Duration,
) -> Result<Vec<NoAnswer>, Unknown> {
    let probe = Probe::to(to);
    let request = Request::new(&probe, Some(from)).map_err(|it| NoAnswer::own(&it).unknown())?;
    let _ = tokio::time::timeout(START_TIMEOUT * slowness(), from.start()).await;
    let started = Instant::now();
    from.unknown_since(started).map_or(Ok(()), Err)?;
    let send = async || match request.send(&mut None).await? {
        status if probe.to != Destination::Api || is_success(&probe.to, status) => Ok(()),
        status => Err(RequestError::Status(status)),
    };
    let answers =
        join_all((0..count).map(|_| within(timeout * slowness(), "answer", send()))).await;
    let errors = Vec::from_iter(answers.into_iter().filter_map(Result::err));
    let unsent = errors
        .iter()
        .find(|it| it.was_not_sent())
        .cloned()
        .map(NoAnswer::unknown);
    from.unknown_since(started)
        .or(unsent)
        .map_or(Ok(errors), Err)
}
