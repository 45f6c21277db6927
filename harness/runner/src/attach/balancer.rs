//! Balances connections on this host, for clusters without a balancer. Their nodes do the same:
//! agents of k3s and RKE2 connect to the API server that answers.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

/// How long a server has to accept a connection before the next one is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause after a connection that could not be accepted.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Forwards connections to the first server that accepts them, until the process ends. Returns the
/// address for clients.
pub(crate) async fn start(servers: Vec<SocketAddr>) -> std::io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let mut order = servers;
        loop {
            match listener.accept().await {
                Ok((client, _)) => drop(tokio::spawn(forward(client, order.clone()))),
                // For example, too many files are open at the moment.
                Err(error) => {
                    tracing::warn!(%error, "the built-in balancer cannot accept a connection");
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
        if let Ok(Ok(mut server)) =
            tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(server)).await
        {
            // Both sides notice if the other one ends the connection.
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
    async fn servers_take_turns_and_dead_ones_are_skipped() {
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
