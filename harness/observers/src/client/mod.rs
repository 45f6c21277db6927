//! The clients of the user's applications. They write numbers all the time, and read them back at
//! the end.
//!
//! A [`Client`] talks to one kind of store: a `database` through its [`Driver`], or the user's own `program`. A
//! `writer` keeps one busy and remembers the outcomes. An `application` has a writer for each node,
//! and compares what it finds with their outcomes. A `reader` does that all the time.
//! A `tunnel` makes connections come from a node.
//!
//! Pauses and losses are judged like those of the writes to the API, in the crate `steps`.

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
pub use spec::{ClientSpec, Kind, SecretKey};
pub use tunnel::Tunnel;
pub use writer::Writer;

/// Why a client could not read.
pub type ReadError = Box<dyn std::error::Error + Send + Sync>;

/// A client of your application that stores numbers.
///
/// Connect in the first call, keep the connection open, and connect again after an error. If a call
/// takes too long, Quorate drops the client and creates a new one. It also creates a new one to
/// read all writes back.
///
/// Clients run on the thread that observes the cluster, so they must not block.
pub trait Client: Send + 'static {
    /// Stores a number. No number is written twice.
    fn write(&mut self, number: u64) -> impl Future<Output = Outcome> + Send;

    /// All numbers that are stored, from all clients, in any order.
    fn read(&mut self) -> impl Future<Output = Result<Vec<u64>, ReadError>> + Send;

    /// Deletes the numbers. Quorate calls this at the end of a test on your own cluster.
    fn clean_up(&mut self) -> impl Future<Output = Result<(), ReadError>> + Send {
        async { Ok(()) }
    }
}

/// How a write has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The application has confirmed it, so it must never be lost.
    Acknowledged {
        /// The server that has confirmed it, if the client can tell and only one should at a time.
        primary: Option<String>,
    },
    /// It has certainly not happened, for this reason.
    Refused(String),
    /// It may have happened or not. This is right for every error that you are not sure about.
    Unknown(String),
}

/// Where a client finds its application.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// The host to connect to.
    pub host: String,
    /// The port to connect to.
    pub port: u16,
    /// The password from the Secret, if the clients name one.
    pub password: Option<String>,
    tunnel: Option<Arc<Tunnel>>,
}

impl Endpoint {
    /// Where to connect for another server of the application, such as a primary that the first
    /// server has named. The connection then comes from the client's node too.
    ///
    /// # Errors
    ///
    /// If this host cannot open another port on its loopback interface.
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

/// Where a client finds an application through a tunnel.
pub fn through(tunnel: Tunnel, endpoint: &Endpoint) -> io::Result<Endpoint> {
    let tunnel = Some(Arc::new(tunnel));
    Endpoint {
        tunnel,
        ..endpoint.clone()
    }
    .other(&endpoint.host, endpoint.port)
}

/// Without the password.
impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Creates clients.
#[derive(Clone)]
pub struct Factory(Arc<dyn Fn(Endpoint) -> Box<dyn AnyClient> + Send + Sync>);

impl Factory {
    /// Creates clients with this function.
    pub fn new<C: Client>(create: impl Fn(Endpoint) -> C + Send + Sync + 'static) -> Self {
        Self(Arc::new(move |endpoint| Box::new(create(endpoint))))
    }
}

impl fmt::Debug for Factory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Factory")
    }
}

/// Why a client gave no answer. This says nothing about the application.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ClientLoss {
    /// It has ended by itself, or does not follow the protocol.
    Crashed(String),
    /// This host could not start it, or could not open a tunnel for it.
    Gone(String),
}

/// A [`Client`] of any type, or a program.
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
        ended.unwrap_or_else(|_| Err("the client has panicked".into()))
    }
}

async fn unless_panic<T>(call: impl Future<Output = T>) -> Result<T, ClientLoss> {
    let ended = AssertUnwindSafe(call).catch_unwind().await;
    ended.map_err(|_| ClientLoss::Crashed("it has panicked".to_owned()))
}
