//! Connects a user's program to a site, wherever the site's address is at that moment.
//!
//! The program connects to a loopback port, so it needs neither DNS for the site's host name nor
//! any knowledge of faults.

use std::io;
use std::sync::{Arc, Mutex};

use http::Uri;
use quorate_connector::Stream;
use quorate_model::snapshot::host_and_port;
use quorate_model::{Destination, Probe, Scheme, Site, SiteAddress, with_port};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;

use super::node_ports::{HealthyNodes, NodePorts};
use crate::{Enclosure, LoopbackPort, Relay, lock};

/// The way to one site. Clones share the site's current location.
#[derive(Clone)]
pub struct Entrance {
    /// The URL that the site's users open, without a trailing slash.
    pub url: String,
    /// The namespace in which the program runs, or `None` for that of the host.
    pub enclosure: Option<Arc<Enclosure>>,
    /// The ports that stand for the site's current one: that of `url`, and that of its scheme.
    own_ports: [u16; 2],
    location: Arc<Mutex<Location>>,
    nodes: HealthyNodes,
    /// The relay that carries the connections, or `None` to open them from the host.
    pub(super) relay: Option<Relay>,
    attempts: Arc<Mutex<Attempts>>,
}

#[derive(Clone)]
struct Location {
    address: SiteAddress,
    port: u16,
    is_local: bool,
}

/// What became of the connections through an entrance.
#[derive(Debug, Clone, Default)]
pub(super) struct Attempts {
    pub(super) has_connected: bool,
    /// Why the latest connection is not open. The program sees only that it closes or hangs.
    pub(super) problem: Option<String>,
    /// Why the host could not accept a connection, which says nothing about the site.
    pub(super) host_error: Option<Arc<io::Error>>,
}

impl From<&Site> for Location {
    fn from(site: &Site) -> Self {
        Self {
            address: site.address.clone(),
            port: site.port,
            is_local: site.is_local,
        }
    }
}

impl Entrance {
    /// Creates the entrance of a site that `probe` names.
    pub(super) fn to_site(probe: &Probe, site: &Site, nodes: HealthyNodes) -> Self {
        let host = probe.host_header().map(str::to_owned);
        let authority = host.or_else(|| site.host_header()).unwrap_or_else(|| {
            site.authority(&match &site.address {
                SiteAddress::External(address) => address.clone(),
                _ => nodes
                    .borrow()
                    .first()
                    .map_or_default(|it| it.ip.to_string()),
            })
        });
        let path = match &probe.to {
            Destination::Site(wanted) => wanted.path.as_ref(),
            _ => None,
        };
        let rest = format!("{authority}{}", path.unwrap_or(&site.path));
        Self::new(site.scheme == Scheme::Https, &rest, site.into(), nodes)
    }

    /// Creates the entrance of a URL. `host` replaces the host name that the program is told.
    pub(super) fn to_url(
        url: &str,
        host: Option<&str>,
        nodes: HealthyNodes,
        relay: Option<Relay>,
    ) -> Self {
        let uri = url.parse::<Uri>().unwrap_or_default();
        let is_https = uri.scheme_str() == Some("https");
        let authority = uri
            .authority()
            .map_or_default(|authority| authority.as_str());
        let (address, port) = host_and_port(authority);
        let location = Location {
            address: SiteAddress::External(address.to_owned()),
            port: port.unwrap_or(default_port(is_https)),
            is_local: false,
        };
        let path = uri.path_and_query().map_or_default(|path| path.as_str());
        let rest = format!("{}{path}", host.unwrap_or(authority));
        Self {
            relay,
            ..Self::new(is_https, &rest, location, nodes)
        }
    }

    fn new(is_https: bool, rest: &str, location: Location, nodes: HealthyNodes) -> Self {
        let scheme = if is_https { "https" } else { "http" };
        Self {
            url: format!("{scheme}://{}", rest.trim_end_matches('/')),
            own_ports: [location.port, default_port(is_https)],
            location: Arc::new(Mutex::new(location)),
            nodes,
            enclosure: None,
            relay: None,
            attempts: Arc::default(),
        }
    }

    /// Sends new connections to the address that `site` has now.
    pub(super) fn move_to(&self, site: &Site) {
        *lock(&self.location) = site.into();
    }

    /// Returns a clone that keeps track of its own connections.
    pub(super) fn for_one_user(&self) -> Self {
        Self {
            attempts: Arc::default(),
            ..self.clone()
        }
    }

    pub(super) fn attempts(&self) -> Attempts {
        lock(&self.attempts).clone()
    }

    /// Opens a loopback port that forwards each connection to the site.
    ///
    /// # Errors
    /// Fails if the host cannot listen on another port.
    pub async fn forward(&self) -> io::Result<LoopbackPort> {
        self.listen(|entrance, mut client| async move {
            copy_bidirectional(&mut client, &mut entrance.connect(None).await?).await
        })
        .await
    }

    /// Opens a loopback port, and runs `serve` for each of its connections.
    pub(super) async fn listen<F: Future<Output: Send> + Send + 'static>(
        &self,
        serve: fn(Self, TcpStream) -> F,
    ) -> io::Result<LoopbackPort> {
        let entrance = self.clone();
        let attempts = Arc::clone(&self.attempts);
        let serve = move |client| serve(entrance.clone(), client);
        let on_error = move |error: io::Error| lock(&attempts).host_error = Some(error.into());
        match &self.enclosure {
            Some(enclosure) => LoopbackPort::serve(enclosure.listen().await?, serve, on_error),
            None => LoopbackPort::open(serve, on_error),
        }
    }

    /// Connects to the site's address. Another port than the site's own serves redirects, such as
    /// from HTTP to HTTPS.
    pub(super) async fn connect(&self, port: Option<u16>) -> io::Result<Box<dyn Stream>> {
        let location = lock(&self.location).clone();
        let port = port.filter(|port| !self.own_ports.contains(port));
        let port = port.unwrap_or(location.port);
        let server = match &location.address {
            SiteAddress::External(address) => with_port(address, port),
            _ => format!("the node port {port}"),
        };
        lock(&self.attempts).problem = Some(format!("{server} did not accept the connection"));
        let opened = self.open(&location, port).await;
        let mut attempts = lock(&self.attempts);
        attempts.has_connected |= opened.is_ok();
        let error = opened.as_ref().err();
        attempts.problem = error.map(|error| format!("cannot connect to {server}: {error}"));
        opened
    }

    async fn open(&self, location: &Location, port: u16) -> io::Result<Box<dyn Stream>> {
        let SiteAddress::External(address) = &location.address else {
            let node_ports = NodePorts {
                nodes: self.nodes.clone(),
                is_local: location.is_local,
            };
            return Ok(Box::new(node_ports.connect(port).await?));
        };
        if let Some(relay) = &self.relay {
            return Ok(Box::new(relay.connect(address, port).await?));
        }
        let stream = TcpStream::connect((address.as_str(), port)).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }
}

pub(super) fn default_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
}
