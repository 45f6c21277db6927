//! Port forwarding through a relay, so that any client on the host can connect as if from a node.

use std::collections::HashMap;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use tokio::io::{copy, split};
use tokio::net::TcpStream;

use crate::{LoopbackPort, Relay, lock};

/// A set of loopback ports that each forward to one server. Dropping it closes all connections.
pub struct Tunnel {
    pub(super) relay: Relay,
    timeout: Duration,
    forwards: Mutex<HashMap<Server, LoopbackPort>>,
}

/// A host and a port.
type Server = (String, u16);

impl Tunnel {
    /// Creates a tunnel. `timeout` applies to each attempt to connect to a server.
    pub fn new(relay: Relay, timeout: Duration) -> Self {
        Self {
            relay,
            timeout,
            forwards: Mutex::default(),
        }
    }

    /// Returns the loopback port that forwards to `server`, opening it on first use.
    pub(super) fn forward(&self, server: Server) -> io::Result<u16> {
        let mut forwards = lock(&self.forwards);
        if let Some(forward) = forwards.get(&server) {
            return Ok(forward.number);
        }
        let relay = self.relay.clone();
        let timeout = self.timeout;
        let to = server.clone();
        let serve = move |client| forward_connection(client, relay.clone(), to.clone(), timeout);
        let relay = self.relay.clone();
        let forward =
            LoopbackPort::open(serve, move |error| relay.note_problem(error.to_string()))?;
        Ok(forwards.entry(server).or_insert(forward).number)
    }
}

/// Forwards one connection. The client sees any error as a closed connection.
async fn forward_connection(
    mut client: TcpStream,
    relay: Relay,
    (host, port): Server,
    timeout: Duration,
) -> io::Result<u64> {
    relay.start().await;
    let server = tokio::time::timeout(timeout, relay.connect(&host, port)).await??;
    let (mut from_server, mut to_server) = split(server);
    let (mut from_client, mut to_client) = client.split();
    tokio::select! {
        ended = copy(&mut from_client, &mut to_server) => ended,
        ended = copy(&mut from_server, &mut to_client) => ended,
    }
}
