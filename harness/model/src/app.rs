//! What the users of a cluster need from it, besides the API.

use std::fmt;

use http::Uri;

use crate::MachineName;

/// Something that clients of an application do. Its text identifies it in events and reports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum App {
    /// Requests this URL over HTTP or HTTPS, and expects a status below 400.
    Http(String),
    /// Connects to `HOST:PORT`.
    Tcp(String),
    /// Looks up the addresses of a name.
    Lookup(String),
    /// Uses HTTP or TCP over one connection, until that ends.
    Reused(Box<App>),
    /// Asks the API through the balancer, always over the same connection.
    ReusedConnection,
    /// Asks the API through the Service `kubernetes`, from a pod on this machine.
    ApiFromPod(MachineName),
    /// Asks the API from this machine, through its own balancer.
    ApiFromWorker(MachineName),
    /// Uses an application from a pod on this machine.
    FromPod(Box<App>, MachineName),
    /// Writes to the application with this name, from a node or from this host.
    Client(String, Option<MachineName>),
}

impl App {
    /// The host in its address.
    pub fn host(&self) -> String {
        self.address()
            .parse::<Uri>()
            .ok()
            .and_then(|uri| uri.host().map(str::to_owned))
            .unwrap_or_default()
    }

    /// The machine that sends the requests, or whose pod does, from the text that identifies an application in
    /// events.
    pub(crate) fn sender(text: &str) -> Option<&str> {
        text.rsplit_once(" from a pod on ")
            .or_else(|| text.rsplit_once(" through the balancer on "))
            .or_else(|| text.strip_prefix("the client of ")?.rsplit_once(" on "))
            .map(|(_, machine)| machine)
    }

    /// The machine that sends the requests, unless that is the host of Quorate.
    pub fn machine(&self) -> Option<&MachineName> {
        match self {
            Self::ApiFromPod(on) | Self::ApiFromWorker(on) | Self::FromPod(_, on) => Some(on),
            Self::Client(_, on) => on.as_ref(),
            _ => None,
        }
    }

    /// Whether its requests share a connection.
    pub fn is_reused(&self) -> bool {
        match self {
            Self::Reused(_) | Self::ReusedConnection => true,
            Self::FromPod(app, _) => app.is_reused(),
            _ => false,
        }
    }

    /// The URL, `HOST:PORT` or name. Empty for the API, and for clients that write.
    pub fn address(&self) -> &str {
        match self {
            Self::Http(address) | Self::Tcp(address) | Self::Lookup(address) => address,
            Self::ReusedConnection | Self::ApiFromPod(_) | Self::ApiFromWorker(_) => "",
            Self::Client(..) => "",
            Self::Reused(app) | Self::FromPod(app, _) => app.address(),
        }
    }
}

impl fmt::Display for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(address) | Self::Tcp(address) => f.pad(address),
            Self::Lookup(name) => write!(f, "the lookup of {name}"),
            Self::Reused(app) => write!(f, "{app} over a reused connection"),
            Self::ReusedConnection => f.write_str("the API over a reused connection"),
            Self::ApiFromPod(machine) => write!(f, "the API from a pod on {machine}"),
            Self::ApiFromWorker(machine) => write!(f, "the API through the balancer on {machine}"),
            Self::Client(name, None) => write!(f, "the client of {name}"),
            Self::Client(name, Some(node)) => write!(f, "the client of {name} on {node}"),
            Self::FromPod(app, machine) => write!(f, "{app} from a pod on {machine}"),
        }
    }
}
