//! A loopback port whose connections Quorate forwards on behalf of a user's program.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// The delay after a failure to accept a connection.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A port on 127.0.0.1. Dropping it closes all of its connections.
#[derive(Debug)]
pub struct LoopbackPort {
    /// The port's number.
    pub number: u16,
    _task: AbortOnDropHandle<()>,
}

impl LoopbackPort {
    /// Listens on a free port, and runs `serve` for each connection. `on_error` gets the errors
    /// that keep the host from accepting one.
    pub(crate) fn open<F: Future<Output: Send> + Send + 'static>(
        serve: impl Fn(TcpStream) -> F + Send + 'static,
        on_error: impl Fn(io::Error) + Send + 'static,
    ) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        Self::serve(TcpListener::from_std(listener)?, serve, on_error)
    }

    /// Like [`open`](Self::open), for a port that is already listening.
    pub(crate) fn serve<F: Future<Output: Send> + Send + 'static>(
        listener: TcpListener,
        serve: impl Fn(TcpStream) -> F + Send + 'static,
        on_error: impl Fn(io::Error) + Send + 'static,
    ) -> io::Result<Self> {
        let number = listener.local_addr()?.port();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                match listener.accept().await {
                    Ok((socket, _)) => {
                        _ = socket.set_nodelay(true);
                        connections.spawn(serve(socket));
                    }
                    Err(error) => {
                        on_error(error);
                        tokio::time::sleep(RETRY_INTERVAL).await;
                    }
                }
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(Self {
            number,
            _task: AbortOnDropHandle::new(task),
        })
    }
}
