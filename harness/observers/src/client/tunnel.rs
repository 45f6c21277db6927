//! Lets any client on this host use a relay, through ports on the loopback interface.

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{copy, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::Relay;

/// Ports on the loopback interface that each lead to a server. Dropping it closes all connections.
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
    /// `timeout` is the time limit for connecting to a server.
    pub fn new(relay: Relay, timeout: Duration) -> Self {
        Self {
            relay,
            timeout,
            forwards: Mutex::default(),
        }
    }

    /// The port that leads to a server.
    pub(super) fn forward(&self, server: Server) -> io::Result<u16> {
        let mut forwards = self.forwards.lock().unwrap_or_else(PoisonError::into_inner);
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
                connections.spawn(carry(socket, relay.clone(), server.clone(), timeout));
            }
            Err(error) => {
                relay.note_problem(error.to_string());
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

/// The client sees any error as the end of its connection.
async fn carry(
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
