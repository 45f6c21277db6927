//! The identities of the clients that observe a cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use http::Uri;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Cluster, MachineName};

/// A client. Events record this value, and `Display` gives its name in reports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum App {
    /// Sends the same request again and again.
    Probe(Probe),
    /// Writes to the API through the load balancer.
    ApiWriter,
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
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Probe {
    /// What it asks.
    pub to: Destination,
    /// The node whose pod sends the requests, unless this host does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<MachineName>,
    /// Whether its requests share a connection, until that ends.
    #[serde(rename = "reused", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reused: bool,
    /// Requests per second, if the scenario says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// The HTTP headers that it adds or replaces.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Header>,
}

/// The value of an HTTP header. It may be a secret, so events and reports only get a fingerprint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Header {
    /// The value of `Host`, or a short hash of any other value.
    fingerprint: String,
    /// The value to send. Empty if the header was read from an event log.
    #[serde(skip)]
    pub value: String,
}

/// What a [`Probe`] asks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Destination {
    /// This URL, which must answer with a status below 400.
    Http(String),
    /// `HOST:PORT`, which must accept a connection.
    Tcp(String),
    /// The DNS, which must have an address for this name.
    Lookup(String),
    /// The API: from this host through the balancer, and from a pod through the Service `kubernetes`.
    Api,
}

impl Probe {
    /// Requests from this host, each over a new connection.
    pub const fn to(destination: Destination) -> Self {
        Self {
            to: destination,
            from: None,
            is_reused: false,
            rate: None,
            headers: BTreeMap::new(),
        }
    }

    /// Adds or replaces an HTTP header.
    pub fn set_header(&mut self, name: &str, value: &str) {
        let fingerprint = if name.eq_ignore_ascii_case("host") {
            value.to_owned()
        } else {
            let digest = Sha256::digest(value);
            format!("#{:02x}{:02x}", digest[0], digest[1])
        };
        let value = value.to_owned();
        self.headers
            .insert(name.to_owned(), Header { fingerprint, value });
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
    /// The client of every run that reads from the API on this host, over new connections.
    pub const API: Self = Self::Probe(Probe::to(Destination::Api));

    /// The long-lived API clients of every run: one per master, from this host or, if each worker
    /// has its own load balancer, from each worker.
    pub fn reused_api_clients(cluster: &Cluster) -> Vec<Self> {
        let routes = if cluster.has_local_balancers() {
            let workers = cluster.balancers();
            Vec::from_iter(workers.map(|worker| Self::ApiFromWorker(worker.name.clone())))
        } else {
            vec![Self::API]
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

    /// The name under which baselines store the client's metrics, such as `api@worker1+reused`.
    /// The reused connections of one route share it. Changing it invalidates saved baselines.
    pub fn metric_id(&self) -> String {
        let mut id = match self {
            Self::ReusedApi(route, _) => route.metric_id(),
            Self::Probe(probe) => {
                let mut id = match &probe.to {
                    Destination::Api => "api".to_owned(),
                    Destination::Http(address) | Destination::Tcp(address) => address.clone(),
                    Destination::Lookup(name) => format!("lookup:{name}"),
                };
                let headers = probe.headers.iter();
                id.extend(headers.map(|(name, header)| format!("+{name}={}", header.fingerprint)));
                id.extend(probe.rate.map(|rate| format!("+rate={rate}")));
                id.extend(probe.from.iter().map(|node| format!("@{node}")));
                id
            }
            Self::ApiWriter => "writes".to_owned(),
            Self::ApiFromWorker(worker) => format!("local-api@{worker}"),
            Self::Client(name, None) => format!("writes:{name}"),
            Self::Client(name, Some(node)) => format!("writes:{name}@{node}"),
            Self::Reader(name, None) => format!("reads:{name}"),
            Self::Reader(name, Some(node)) => format!("reads:{name}@{node}"),
        };
        id.extend(self.is_reused().then_some("+reused"));
        id
    }

    /// The request that this client repeats. `None` for writers, and for the readers of applications.
    pub fn probe(&self) -> Option<Probe> {
        match self {
            Self::Probe(probe) => Some(probe.clone()),
            Self::ApiFromWorker(_) => Some(Probe::to(Destination::Api)),
            Self::ReusedApi(route, _) => Some(Probe {
                is_reused: true,
                ..route.probe()?
            }),
            Self::ApiWriter | Self::Client(..) | Self::Reader(..) => None,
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

    /// The port in its address, if that names one.
    pub fn port(&self) -> Option<u16> {
        self.address().parse::<Uri>().ok()?.port_u16()
    }

    /// Whether it uses the Kubernetes API.
    pub fn is_api(&self) -> bool {
        *self == Self::ApiWriter
            || self
                .probe()
                .is_some_and(|probe| probe.to == Destination::Api)
    }

    /// The machine that sends the requests, unless that is the host of Quorate.
    pub fn machine(&self) -> Option<&MachineName> {
        match self {
            Self::ApiWriter => None,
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
            Self::ReusedApi(route, master) => {
                write!(f, "{route} over a reused connection to {master}")
            }
            Self::ApiWriter => f.write_str("writes to the API"),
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
        for (name, header) in &self.headers {
            write!(f, " ({name} {})", header.fingerprint)?;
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
    fn header_values_distinguish_clients_without_being_revealed() {
        let [first, second] = ["swordfish", "marlin"].map(|value| {
            let mut probe = Probe::to(Destination::Http("http://master1/".to_owned()));
            probe.set_header("X-Key", value);
            let client = App::Probe(probe);
            let recorded = serde_json::to_string(&client).unwrap();
            let replayed: App = serde_json::from_str(&recorded).unwrap();
            assert_eq!(replayed.metric_id(), client.metric_id());
            [client.to_string(), client.metric_id(), recorded]
        });
        for (first, second) in first.iter().zip(&second) {
            assert_ne!(first, second);
            assert!(!first.contains("swordfish"), "{first}");
        }
    }

    #[test]
    fn reused_connections_of_one_route_share_a_metric_id() {
        let name = |name: &str| MachineName(name.to_owned());
        let routes = [App::API, Probe::to(Destination::Api).on(name("worker1"))];
        let clients = App::reused_to_each(&routes, &[name("master1"), name("master2")]);
        assert_eq!(
            Vec::from_iter(clients.iter().map(App::metric_id)),
            [
                "api+reused",
                "api+reused",
                "api@worker1+reused",
                "api@worker1+reused"
            ]
        );
    }
}
