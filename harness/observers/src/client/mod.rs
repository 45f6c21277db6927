//! Application clients, which continuously write unique numbers and later read them back to detect
//! lost writes.
//!
//! - A [`Client`] talks to one kind of store: a `database` through its [`Driver`], or anything else
//!   through a user-supplied `program`.
//! - A [`Writer`] drives one client, and stores the outcome of each write.
//! - A `reader` reads continuously to detect stale reads.
//! - An [`Application`] has one writer per node, and audits the stored data against their writes.
//! - A [`Tunnel`] makes a client's connections originate from a node.
//!
//! The `steps` crate evaluates the resulting outages and losses, as it does for API writes.

mod address;
mod application;
mod database;
mod program;
mod reader;
mod spec;
#[cfg(test)]
mod tests;
mod tunnel;
mod writer;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::{fmt, io};

pub use address::Address;
pub use application::Application;
use async_trait::async_trait;
pub use database::{Database, Driver, Protocol};
use futures::FutureExt;
pub use program::on_host;
pub use spec::{ClientSpec, Kind};
pub use tunnel::Tunnel;
pub use writer::Writer;

/// The error of a failed read or cleanup.
pub type ReadError = Box<dyn std::error::Error + Send + Sync>;

/// A client of your application that stores numbers.
///
/// Connect on the first call, keep the connection open, and reconnect after an error. If a call
/// times out, Quorate drops the client and creates a new one. Quorate also creates a new client to
/// read all writes back.
///
/// Clients run on the thread that observes the cluster, so they must not block.
pub trait Client: Send + 'static {
    /// Stores a number. No number is written twice.
    fn write(&mut self, number: u64) -> impl Future<Output = Outcome> + Send;

    /// Returns all stored numbers, including those of other clients, in any order.
    fn read(&mut self) -> impl Future<Output = Result<Vec<u64>, ReadError>> + Send;

    /// Deletes the numbers. Quorate calls this at the end of a test on an existing cluster.
    fn clean_up(&mut self) -> impl Future<Output = Result<(), ReadError>> + Send {
        async { Ok(()) }
    }
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The application confirmed the write, so it must never be lost.
    Acknowledged {
        /// The server that confirmed the write. Set this only if the client can identify the server
        /// and the application should have a single primary.
        primary: Option<String>,
    },
    /// The write definitely did not happen. Contains the error message.
    Refused(String),
    /// The write may or may not have happened. Use this for any error that you are unsure about.
    Unknown(String),
}

/// The address and password with which a client connects to its application.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// The host to connect to.
    pub host: String,
    /// The port to connect to.
    pub port: u16,
    /// The password from the configured Secret, if any.
    pub password: Option<String>,
    /// The URL that users open, if the clients connect to a site. Its host selects the route.
    pub url: Option<String>,
    tunnel: Option<Arc<Tunnel>>,
}

impl Endpoint {
    /// Returns an endpoint for another server of the application, such as a primary that the first
    /// server redirects to. Connections to that endpoint also originate from the client's node.
    ///
    /// # Errors
    ///
    /// Fails if the host cannot listen on another loopback port.
    pub fn other(&self, host: &str, port: u16) -> io::Result<Self> {
        let (host, port) = match &self.tunnel {
            Some(tunnel) => ("127.0.0.1", tunnel.forward((host.to_owned(), port))?),
            None => (host, port),
        };
        Ok(Self {
            host: host.to_owned(),
            port,
            ..self.clone()
        })
    }
}

/// Returns an endpoint that reaches `endpoint` through a tunnel.
pub fn through(tunnel: Tunnel, endpoint: &Endpoint) -> io::Result<Endpoint> {
    let tunnel = Some(Arc::new(tunnel));
    Endpoint {
        tunnel,
        ..endpoint.clone()
    }
    .other(&endpoint.host, endpoint.port)
}

/// Omits the password.
impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Creates clients.
#[derive(Clone)]
pub struct Factory(Arc<dyn Fn(Endpoint) -> Box<dyn AnyClient> + Send + Sync>);

impl Factory {
    /// Wraps a function that creates a client for an endpoint.
    pub fn new<C: Client>(create: impl Fn(Endpoint) -> C + Send + Sync + 'static) -> Self {
        Self(Arc::new(move |endpoint| Box::new(create(endpoint))))
    }
}

impl fmt::Debug for Factory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Factory")
    }
}

/// A failure of the client itself, which says nothing about the application.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ClientLoss {
    /// The client exited, panicked or violated the protocol.
    Crashed(String),
    /// The host could not start the client or open a tunnel for it.
    Gone(String),
}

/// An object-safe interface to a [`Client`] or an external program.
#[async_trait]
trait AnyClient: Send {
    async fn write(&mut self, number: u64) -> Result<Outcome, ClientLoss>;
    async fn read(&mut self) -> Result<Result<Vec<u64>, ReadError>, ClientLoss>;
    async fn clean_up(&mut self) -> Result<(), ReadError>;
}

#[async_trait]
impl<C: Client> AnyClient for C {
    async fn write(&mut self, number: u64) -> Result<Outcome, ClientLoss> {
        unless_panic(Client::write(self, number)).await
    }

    async fn read(&mut self) -> Result<Result<Vec<u64>, ReadError>, ClientLoss> {
        unless_panic(Client::read(self)).await
    }

    async fn clean_up(&mut self) -> Result<(), ReadError> {
        let ended = unless_panic(Client::clean_up(self)).await;
        ended.unwrap_or_else(|_| Err("the client panicked".into()))
    }
}

async fn unless_panic<T>(call: impl Future<Output = T>) -> Result<T, ClientLoss> {
    let ended = AssertUnwindSafe(call).catch_unwind().await;
    ended.map_err(|_| ClientLoss::Crashed("the client panicked".to_owned()))
}
