//! Makes the connections of a client on this host come from a node. They go there over ssh, which
//! network faults leave alone, and then meet whatever the node's own connections meet.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use quorate_machines::machine::Fleet;
use quorate_model::MachineName;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::Endpoint;

/// A port on the loopback interface that leads to a server. Dropping it closes all connections.
pub struct Tunnel {
    port: u16,
    problems: watch::Receiver<String>,
    _task: AbortOnDropHandle<()>,
}

/// How each connection gets to the server.
struct Relay {
    node: MachineName,
    fleet: Arc<Fleet>,
    /// The arguments of the script.
    args: [String; 3],
    problems: watch::Sender<String>,
}

impl Tunnel {
    /// `timeout` is the time limit for connecting to the server.
    pub async fn open(
        to: &Endpoint,
        timeout: Duration,
        node: MachineName,
        fleet: Arc<Fleet>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (sender, problems) = watch::channel(String::new());
        let seconds = timeout.as_secs_f64().to_string();
        let relay = Relay {
            node,
            fleet,
            args: [to.host.clone(), to.port.to_string(), seconds],
            problems: sender,
        };
        Ok(Self {
            port: listener.local_addr()?.port(),
            problems,
            _task: AbortOnDropHandle::new(tokio::spawn(Arc::new(relay).serve(listener))),
        })
    }

    /// Where a client must connect to instead.
    pub(super) fn entrance(&self, endpoint: Endpoint) -> Endpoint {
        Endpoint {
            host: Ipv4Addr::LOCALHOST.to_string(),
            port: self.port,
            ..endpoint
        }
    }

    /// Changes whenever a connection ends because the node cannot be reached. The server is not to
    /// blame for that.
    pub(super) fn problems(&self) -> watch::Receiver<String> {
        let mut problems = self.problems.clone();
        problems.mark_unchanged();
        problems
    }
}

impl Relay {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((socket, _)) => _ = connections.spawn(Arc::clone(&self).carry(socket)),
                    Err(error) => {
                        self.problems.send_replace(error.to_string());
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn carry(self: Arc<Self>, socket: TcpStream) {
        let socket = socket.into_std();
        // The client must not see the end of the connection before its reason is known.
        let carried = match &socket {
            Ok(socket) => self.run(socket).await,
            Err(error) => Err(io::Error::other(error.to_string())),
        };
        if let Err(error) = carried {
            self.problems.send_replace(error.to_string());
        }
    }

    async fn run(&self, socket: &std::net::TcpStream) -> io::Result<()> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        let script = ["bash", "-c", include_str!("tunnel.sh"), "tunnel.sh"];
        let words = script
            .into_iter()
            .chain(self.args.iter().map(String::as_str));
        let ssh = self.fleet.ssh(&self.node).map_err(io::Error::other)?;
        let command = ssh
            .command(words)
            .label(format!("ssh {}", self.node))
            .talk_over(socket.try_clone()?.into())
            .deadline(Duration::MAX);
        command.output().await.map(drop).map_err(io::Error::other)
    }
}
