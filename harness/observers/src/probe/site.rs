//! Builds the requests to a site that was looked up by its Kubernetes name.

use std::time::Duration;

use quorate_model::{Destination, Probe, Scheme, Site, SiteAddress, with_port};
use quorate_remote::access::AccessError;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::ANSWER_TIMEOUT;
use super::answer::{NoAnswer, answer_within};
use super::http_client::HttpClient;
use super::node_ports::{HealthyNodes, NodePorts};
use super::request::Request;

/// The most bytes of a greeting that are needed to recognize a server.
const GREETING_LENGTH: usize = 64;

/// Returns the request of `probe`, which connects to the site's address without using DNS for its
/// host name.
pub(super) fn request(
    probe: &Probe,
    site: &Site,
    nodes: &HealthyNodes,
) -> Result<Request, AccessError> {
    let (address, node_ports) = locate(site, nodes);
    let wanted = match &probe.to {
        Destination::Site(wanted) if wanted.is_http => wanted,
        _ => {
            return Ok(match node_ports {
                Some(node_ports) => Request::NodePort(node_ports, site.port),
                None => Request::Tcp(address, None),
            });
        }
    };

    let mut probe = probe.clone();
    if let (None, Some(host)) = (probe.host_header(), site.host_header()) {
        probe.set_header("Host", &host);
    }
    let scheme = if site.scheme == Scheme::Https {
        "https"
    } else {
        "http"
    };
    let mut client = if wanted.is_ping {
        HttpClient::new(&format!("{scheme}://{address}"), &probe, None)?.pinging()
    } else {
        let path = wanted.path.as_ref().unwrap_or(&site.path);
        HttpClient::new(&format!("{scheme}://{address}{path}"), &probe, None)?
    };
    if let Some(node_ports) = node_ports {
        client = client.through(node_ports);
    }
    Ok(Request::Http(Box::new(client)))
}

/// Connects to a site without sending anything, and returns the first bytes that arrive within
/// `time`.
pub(super) async fn greeting(
    site: &Site,
    nodes: &HealthyNodes,
    time: Duration,
) -> Result<Vec<u8>, NoAnswer> {
    let connect = async {
        match locate(site, nodes) {
            (_, Some(node_ports)) => node_ports.connect(site.port).await,
            (address, None) => TcpStream::connect(address).await,
        }
    };
    let mut stream = answer_within(ANSWER_TIMEOUT, connect).await?;
    let mut greeting = Vec::with_capacity(GREETING_LENGTH);
    _ = tokio::time::timeout(time, stream.read_buf(&mut greeting)).await;
    Ok(greeting)
}

/// Returns a site's `HOST:PORT`. For a node port, also returns the nodes that replace that host.
fn locate(site: &Site, nodes: &HealthyNodes) -> (String, Option<NodePorts>) {
    if let SiteAddress::External(address) = &site.address {
        return (with_port(address, site.port), None);
    }
    let node_ports = NodePorts {
        nodes: nodes.clone(),
        is_local: site.is_local,
    };
    (with_port("localhost", site.port), Some(node_ports))
}

#[cfg(test)]
mod tests {
    use quorate_model::{EntryKind, EntryPoint, RouteRule, SiteProbe, Trust};
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    fn site_at(listener: &TcpListener, address: &str) -> (Site, HealthyNodes) {
        let site = Site {
            entry: EntryPoint::new(EntryKind::Service, "web"),
            scheme: Scheme::Http,
            address: SiteAddress::External(address.to_owned()),
            port: listener.local_addr().unwrap().port(),
            host: None,
            path: "/".to_owned(),
            controller: None,
            backends: Vec::new(),
            weights: Vec::new(),
            is_local: false,
            rule: RouteRule::default(),
        };
        (site, tokio::sync::watch::channel(Vec::new()).1)
    }

    #[tokio::test]
    async fn site_with_an_ipv6_address_is_requested() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // This form of the loopback address works even where loopback has no IPv6 address.
        let (mut site, nodes) = site_at(&listener, "::ffff:127.0.0.1");
        let mut probe = Probe::to(Destination::Site(SiteProbe {
            entry: site.entry.clone(),
            is_http: true,
            path: None,
            port: None,
            is_discovered: true,
            is_ping: false,
            rule: None,
        }));
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(b"HTTP/1.1 204 X\r\n\r\n").await.unwrap();
            String::from_utf8(head).unwrap()
        });
        let plain = request(&probe, &site, &nodes).unwrap();
        assert_eq!(plain.send(&mut None).await.unwrap(), 204);
        assert!(server.await.unwrap().contains("host: [::ffff:127.0.0.1]:"));

        site.scheme = Scheme::Https;
        probe.trust = Trust::Any;
        assert!(request(&probe, &site, &nodes).is_ok());
    }

    #[tokio::test]
    async fn greeting_is_what_the_server_sends_first() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (site, nodes) = site_at(&listener, "127.0.0.1");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"220 mail").await.unwrap();
        });
        let time = Duration::from_secs(60);
        assert_eq!(greeting(&site, &nodes, time).await.unwrap(), b"220 mail");
    }
}
