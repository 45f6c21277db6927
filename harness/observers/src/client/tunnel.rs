//! Port forwarding through a relay, so that any client on the host can connect as if from a node.

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::io::{copy, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::{Relay, lock};

/// A set of loopback ports that each forward to one server. Dropping it closes all connections.
pub struct Tunnel {
    pub(super) relay: Relay,
    timeout: Duration,
    forwards: Mutex<HashMap<Server, Forward>>,
}

/// A host and a port.
type Server = (String, u16);

struct Forward {
    port: u16,
    _task: AbortOnDropHandle<()>,
}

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
            return Ok(forward.port);
        }
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let serve = serve(
            TcpListener::from_std(listener)?,
            self.relay.clone(),
            server.clone(),
            self.timeout,
        );
        let _task = AbortOnDropHandle::new(tokio::spawn(serve));
        forwards.insert(server, Forward { port, _task });
        Ok(port)
    }
}

async fn serve(listener: TcpListener, relay: Relay, server: Server, timeout: Duration) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                connections.spawn(forward_connection(
                    socket,
                    relay.clone(),
                    server.clone(),
                    timeout,
                ));
            }
            Err(error) => {
                relay.note_problem(error.to_string());
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

/// Forwards one connection. The client sees any error as a closed connection.
async fn forward_connection(
    mut client: TcpStream,
    relay: Relay,
    (host, port): Server,
    timeout: Duration,
) -> io::Result<u64> {
    client.set_nodelay(true)?;
    relay.start().await;
    let server = tokio::time::timeout(timeout, relay.connect(&host, port)).await??;
    let (mut from_server, mut to_server) = split(server);
    let (mut from_client, mut to_client) = client.split();
    tokio::select! {
        ended = copy(&mut from_client, &mut to_server) => ended,
        ended = copy(&mut from_server, &mut to_client) => ended,
    }
}
