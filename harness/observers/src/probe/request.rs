//! Single probe requests to the API or an application, sent from the host or through a relay.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_connector::{Connector, RequestError, ReusedConnection};
use quorate_model::snapshot::host_and_port;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Destination, MachineName, Probe, Unknown};
use quorate_remote::access::AccessError;
use tokio::net::{TcpStream, lookup_host};

use super::answer::{NoAnswer, answer_within};
use super::certificates::ServerCertificates;
use super::http_client::HttpClient;
use super::node_ports::NodePorts;
use super::pod::InClusterClient;
use crate::Relay;

/// An object that always exists, and that the API server must read from etcd with a quorum.
pub(super) const PATH: &str = "/api/v1/namespaces/default";
/// The timeout for starting a relay.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);

/// A request that can be sent repeatedly.
pub(super) enum Request {
    /// An API request through a load balancer, over a new connection.
    Api {
        connector: Connector,
        certificates: ServerCertificates,
    },
    /// An API request over a long-lived connection.
    Reused(Arc<ReusedConnection>),
    ApiFromPod(InClusterClient),
    Http(Box<HttpClient>),
    /// A TCP connection attempt to `HOST:PORT`.
    Tcp(String, Option<Relay>),
    /// A TCP connection attempt to a node port.
    NodePort(NodePorts, u16),
    /// A DNS lookup.
    Lookup(String, Option<Relay>),
}

impl Request {
    pub(super) fn to_api(connector: Connector) -> Self {
        Self::Api {
            connector,
            certificates: ServerCertificates::default(),
        }
    }

    /// Builds a probe's request.
    ///
    /// # Panics
    /// If the probe targets a site by name, or the API without a relay. Use [`super::site::request`]
    /// and [`Self::to_api`] for those cases.
    pub(super) fn new(probe: &Probe, relay: Option<&Relay>) -> Result<Self, AccessError> {
        Ok(match &probe.to {
            Destination::Api => Self::ApiFromPod(InClusterClient::new(
                relay
                    .expect("API requests from the host use `to_api`")
                    .clone(),
            )),
            Destination::Http(url) => Self::Http(Box::new(HttpClient::new(url, probe, relay)?)),
            Destination::Tcp(address) => Self::Tcp(address.clone(), relay.cloned()),
            Destination::Lookup(name) => Self::Lookup(name.clone(), relay.cloned()),
            Destination::Site(_) | Destination::AllSites => panic!("{probe} has no address yet"),
        })
    }

    /// Sends the request, and returns the HTTP status (200 for successful TCP and DNS probes). Sets
    /// `server` to the machine of the API server, if known.
    pub(super) async fn send(&self, server: &mut Option<MachineName>) -> Result<u16, RequestError> {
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
                let port = port.unwrap_or_default();
                relay.connect(host, port).await.map(drop)
            }
            Self::NodePort(nodes, port) => nodes.connect(*port).await.map(drop),
            Self::Lookup(name, None) => lookup_host((name.as_str(), 0)).await.map(drop),
            Self::Lookup(name, Some(relay)) => relay.resolve(name).await,
        };
        done.map(|()| 200).map_err(RequestError::Connect)
    }
}

/// Sends `count` requests concurrently, and returns the errors of those that failed. For an
/// application, any HTTP response counts as success.
///
/// # Errors
/// Fails if the requests could not be sent, which says nothing about the destination.
pub async fn failures(
    from: &Relay,
    to: Destination,
    count: usize,
    timeout: Duration,
) -> Result<Vec<NoAnswer>, Unknown> {
    let probe = Probe::to(to);
    let request =
        Request::new(&probe, Some(from)).map_err(|error| NoAnswer::own(&error).unknown())?;
    let _ = tokio::time::timeout(START_TIMEOUT * timeout_multiplier(), from.start()).await;
    let started = Instant::now();
    from.problem_since(started).map_or(Ok(()), Err)?;
    let send = async || match request.send(&mut None).await? {
        status if probe.to != Destination::Api || probe.accepts(status) => Ok(()),
        status => Err(RequestError::Status(status)),
    };
    let answers = join_all((0..count).map(|_| answer_within(timeout, send()))).await;
    let errors: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
    let unsent = errors
        .iter()
        .find(|error| error.was_not_sent())
        .cloned()
        .map(NoAnswer::unknown);
    from.problem_since(started)
        .or(unsent)
        .map_or(Ok(errors), Err)
}
