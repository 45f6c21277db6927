//! A TCP load balancer on this host, for clusters that have none. It mimics k3s and RKE2 agents,
//! which connect to whichever API server is available.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate_model::timeouts::timeout_multiplier;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

/// How long to wait for a server to accept a connection before trying the next one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The delay after `accept` fails.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the load balancer and returns its address. Connections are distributed round-robin,
/// skipping unreachable servers, until the process exits.
pub(crate) async fn start(servers: Vec<SocketAddr>) -> std::io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let mut order = servers;
        loop {
            match listener.accept().await {
                Ok((client, _)) => drop(tokio::spawn(forward(client, order.clone()))),
                // Usually transient, for example when the process is out of file descriptors.
                Err(error) => {
                    tracing::warn!(%error, "the built-in load balancer cannot accept a connection");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
            order.rotate_left(1);
        }
    });
    Ok(address)
}

async fn forward(mut client: TcpStream, servers: Vec<SocketAddr>) {
    for server in servers {
        if let Ok(Ok(mut server)) = tokio::time::timeout(
            CONNECT_TIMEOUT * timeout_multiplier(),
            TcpStream::connect(server),
        )
        .await
        {
            // Errors need no handling, because both peers see the connection close.
            let _ = copy_bidirectional(&mut client, &mut server).await;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn start_rotates_servers_and_skips_dead_ones() {
        let mut servers = Vec::new();
        for name in [None, Some(b'b'), Some(b'c')] {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            servers.push(listener.local_addr().unwrap());
            let Some(name) = name else { continue };
            tokio::spawn(async move {
                while let Ok((mut client, _)) = listener.accept().await {
                    client.write_all(&[name]).await.unwrap();
                }
            });
        }
        let address = start(servers).await.unwrap();
        let mut answers = String::new();
        for _ in 0..3 {
            TcpStream::connect(address)
                .await
                .unwrap()
                .read_to_string(&mut answers)
                .await
                .unwrap();
        }
        assert_eq!(answers, "bbc");
    }
}
