//! The clients that a scenario adds to those of the API.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use http::Uri;
use sha2::{Digest, Sha256};

use crate::{Cluster, MachineName};

/// A client. Its text identifies it in events and reports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum App {
    /// Sends the same request again and again.
    Probe(Probe),
    /// Asks the API from this machine, through its own balancer.
    ApiFromWorker(MachineName),
    /// Takes the same route to the API as the inner client, but keeps a connection open to this master.
    ReusedApi(Box<App>, MachineName),
    /// Writes to the application with this name, from a node or from this host.
    Client(String, Option<MachineName>),
    /// Reads those writes back all the time, from the same place.
    Reader(String, Option<MachineName>),
}

/// A client that sends the same request again and again.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Probe {
    /// What it asks.
    pub to: Destination,
    /// The node whose pod sends the requests, unless this host does.
    pub from: Option<MachineName>,
    /// Whether its requests share a connection, until that ends.
    pub is_reused: bool,
    /// Requests per second, if the scenario says so.
    pub rate: Option<u32>,
    /// The HTTP headers that it adds or replaces.
    pub headers: BTreeMap<String, String>,
}

/// What a [`Probe`] asks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// The API: from this host through the balancer, and from a pod through the Service `kubernetes`.
    Api,
    /// This URL, which must answer with a status below 400.
    Http(String),
    /// `HOST:PORT`, which must accept a connection.
    Tcp(String),
    /// The DNS, which must have an address for this name.
    Lookup(String),
}

impl Probe {
    /// Requests from this host, each over a new connection.
    pub fn to(destination: Destination) -> Self {
        Self {
            to: destination,
            from: None,
            is_reused: false,
            rate: None,
            headers: BTreeMap::new(),
        }
    }

    /// The same client in a pod on this node.
    pub fn on(&self, node: MachineName) -> App {
        App::Probe(Self {
            from: Some(node),
            ..self.clone()
        })
    }

    /// The time between two requests. A reused connection hangs for many seconds or not at all, so
    /// it needs fewer.
    pub fn interval(&self) -> Duration {
        let usual = if self.is_reused { 1 } else { 4 };
        Duration::from_secs(1) / self.rate.unwrap_or(usual)
    }
}

impl App {
    /// Separates the route from the master in the name of a [`Self::ReusedApi`].
    pub const REUSED_TO: &str = " over a reused connection to ";

    /// The long-lived API clients of every run: one per master, from this host or, if each worker
    /// has its own load balancer, from each worker.
    pub fn reused_api_clients(cluster: &Cluster) -> Vec<Self> {
        let routes = if cluster.has_local_balancers() {
            let workers = cluster.balancers();
            Vec::from_iter(workers.map(|worker| Self::ApiFromWorker(worker.name.clone())))
        } else {
            vec![Self::Probe(Probe::to(Destination::Api))]
        };
        let masters = Vec::from_iter(cluster.masters().map(|master| master.name.clone()));
        Self::reused_to_each(&routes, &masters)
    }

    /// A [`Self::ReusedApi`] for each combination of an API client and a master.
    pub fn reused_to_each(routes: &[Self], masters: &[MachineName]) -> Vec<Self> {
        let mut clients = Vec::new();
        for route in routes {
            let reused_to = |master| Self::ReusedApi(Box::new(route.clone()), master);
            clients.extend(masters.iter().cloned().map(reused_to));
        }
        clients
    }

    /// Splits the name of a [`Self::ReusedApi`] into the names of its route and its master.
    pub fn split_reused(name: &str) -> Option<(&str, &str)> {
        name.rsplit_once(Self::REUSED_TO)
    }

    /// The request that this client repeats. `None` for the writers and readers of applications.
    pub fn probe(&self) -> Option<Probe> {
        match self {
            Self::Probe(probe) => Some(probe.clone()),
            Self::ApiFromWorker(_) => Some(Probe::to(Destination::Api)),
            Self::ReusedApi(route, _) => Some(Probe {
                is_reused: true,
                ..route.probe()?
            }),
            Self::Client(..) | Self::Reader(..) => None,
        }
    }

    /// Whether it needs Quorate's pod on its node.
    pub fn is_in_pod(&self) -> bool {
        self.probe().is_some_and(|probe| probe.from.is_some())
    }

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
    pub fn sender(text: &str) -> Option<&str> {
        let text = Self::split_reused(text).map_or(text, |(route, _)| route);
        text.rsplit_once(" from a pod on ")
            .or_else(|| text.rsplit_once(" through the balancer on "))
            .or_else(|| text.strip_prefix("the client of ")?.rsplit_once(" on "))
            .or_else(|| text.strip_prefix("the reader of ")?.rsplit_once(" on "))
            .map(|(_, machine)| machine)
    }

    /// Whether the text that identifies an application in events stands for a client of the API.
    pub fn is_api(text: &str) -> bool {
        text.starts_with("the API")
    }

    /// The machine that sends the requests, unless that is the host of Quorate.
    pub fn machine(&self) -> Option<&MachineName> {
        match self {
            Self::ApiFromWorker(on) => Some(on),
            Self::ReusedApi(route, _) => route.machine(),
            Self::Client(_, from) | Self::Reader(_, from) | Self::Probe(Probe { from, .. }) => {
                from.as_ref()
            }
        }
    }

    /// Whether its requests share a connection.
    pub fn is_reused(&self) -> bool {
        self.probe().is_some_and(|probe| probe.is_reused)
    }

    /// The URL, `HOST:PORT` or name. Empty for the API, and for clients that write.
    pub fn address(&self) -> &str {
        let Self::Probe(probe) = self else { return "" };
        match &probe.to {
            Destination::Api => "",
            Destination::Http(address)
            | Destination::Tcp(address)
            | Destination::Lookup(address) => address,
        }
    }
}

impl fmt::Display for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Probe(probe) => probe.fmt(f),
            Self::ApiFromWorker(machine) => write!(f, "the API through the balancer on {machine}"),
            Self::ReusedApi(route, master) => write!(f, "{route}{}{master}", Self::REUSED_TO),
            Self::Reader(name, None) => write!(f, "the reader of {name}"),
            Self::Reader(name, Some(node)) => write!(f, "the reader of {name} on {node}"),
            Self::Client(name, None) => write!(f, "the client of {name}"),
            Self::Client(name, Some(node)) => write!(f, "the client of {name} on {node}"),
        }
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.to {
            Destination::Api => f.write_str("the API")?,
            Destination::Http(address) | Destination::Tcp(address) => f.write_str(address)?,
            Destination::Lookup(name) => write!(f, "the lookup of {name}")?,
        }
        for (name, value) in &self.headers {
            if name.eq_ignore_ascii_case("host") {
                write!(f, " ({name} {value})")?;
            } else {
                // The value may be a secret, but clients that differ in it need different names.
                let digest = Sha256::digest(value);
                write!(f, " ({name} #{:02x}{:02x})", digest[0], digest[1])?;
            }
        }
        if let Some(rate) = self.rate {
            write!(f, " ({rate} a second)")?;
        }
        if self.is_reused {
            f.write_str(" over a reused connection")?;
        }
        match &self.from {
            Some(node) => write!(f, " from a pod on {node}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_client_depends_on_its_headers_but_does_not_show_their_values() {
        let [first, second] = ["swordfish", "marlin"].map(|value| {
            let mut probe = Probe::to(Destination::Http("http://master1/".to_owned()));
            probe.headers.insert("X-Key".to_owned(), value.to_owned());
            probe.to_string()
        });
        assert_ne!(first, second);
        assert!(!first.contains("swordfish"), "{first}");
    }
}
