//! Makes the connections of a client on this host come from a node. They go there over ssh, which
//! network faults leave alone, and then meet whatever the node's own connections meet.

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_machines::machine::Fleet;
use quorate_model::MachineName;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// Ports on the loopback interface that each lead to a server. Dropping it closes all connections.
pub struct Tunnel {
    relay: Arc<Relay>,
    entrances: Mutex<HashMap<Server, Entrance>>,
}

/// A host and a port.
type Server = (String, u16);

struct Entrance {
    port: u16,
    _task: AbortOnDropHandle<()>,
}

/// How each connection gets to the server.
struct Relay {
    node: MachineName,
    fleet: Arc<Fleet>,
    timeout: Duration,
    resolv_conf: String,
    problems: watch::Sender<String>,
}

impl Tunnel {
    /// `timeout` is the time limit for connecting to a server. `resolv_conf` says how to look up names. If it is
    /// empty, the node's own file applies.
    pub fn new(
        node: MachineName,
        fleet: Arc<Fleet>,
        timeout: Duration,
        resolv_conf: String,
    ) -> Self {
        let problems = watch::Sender::default();
        Self {
            relay: Arc::new(Relay {
                node,
                fleet,
                timeout,
                resolv_conf,
                problems,
            }),
            entrances: Mutex::default(),
        }
    }

    /// The port that leads to a server.
    pub(super) fn entrance(&self, server: Server) -> io::Result<u16> {
        let mut entrances = self
            .entrances
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(entrance) = entrances.get(&server) {
            return Ok(entrance.port);
        }
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let serve = Arc::clone(&self.relay).serve(TcpListener::from_std(listener)?, server.clone());
        let _task = AbortOnDropHandle::new(tokio::spawn(serve));
        entrances.insert(server, Entrance { port, _task });
        Ok(port)
    }

    /// Changes whenever a connection ends because the node cannot be reached. The server is not to
    /// blame for that.
    pub(super) fn problems(&self) -> watch::Receiver<String> {
        self.relay.problems.subscribe()
    }
}

impl Relay {
    async fn serve(self: Arc<Self>, listener: TcpListener, server: Server) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((socket, _)) => _ = connections.spawn(Arc::clone(&self).carry(socket, server.clone())),
                    Err(error) => {
                        self.problems.send_replace(error.to_string());
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn carry(self: Arc<Self>, socket: TcpStream, server: Server) {
        let socket = socket.into_std();
        // The client must not see the end of the connection before its reason is known.
        let carried = match &socket {
            Ok(socket) => self.run(socket, server).await,
            Err(error) => Err(io::Error::other(error.to_string())),
        };
        if let Err(error) = carried {
            self.problems.send_replace(error.to_string());
        }
    }

    async fn run(&self, socket: &std::net::TcpStream, (host, port): Server) -> io::Result<()> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        let script = ["bash", "-c", include_str!("tunnel.sh"), "tunnel.sh"];
        let port = port.to_string();
        let seconds = self.timeout.as_secs_f64().to_string();
        let words = [script, [&host, &port, &seconds, &self.resolv_conf]].concat();
        let ssh = self.fleet.ssh(&self.node).map_err(io::Error::other)?;
        let command = ssh
            .command(words)
            .label(format!("ssh {}", self.node))
            .talk_over(socket.try_clone()?.into())
            .deadline(Duration::MAX);
        command.output().await.map(drop).map_err(io::Error::other)
    }
}
