//! [`ClientSpec`], the scenario's configuration for the clients of one application.

use std::path::PathBuf;
use std::time::Duration;

use quorate_model::{ClientId, MachineName, SecretKey, SiteProbe};

use super::{Address, Database, Factory, Protocol};

/// The configuration of one application's clients.
#[derive(Debug, Clone)]
pub struct ClientSpec {
    /// The name of the application in thresholds and reports.
    pub name: String,
    /// The client implementation.
    pub kind: Kind,
    /// The application's address, if the scenario gives one.
    pub address: Option<Address>,
    /// The site to connect to instead of `address`.
    pub site: Option<SiteProbe>,
    /// The address for continuous reads, if it differs from `address`.
    pub read_address: Option<Address>,
    /// The nodes that each run a client. If empty, a single client runs on the host.
    pub from: Vec<MachineName>,
    /// The maximum number of writes per second for each client.
    pub rate: u32,
    /// The timeout of a write.
    pub timeout: Duration,
    /// The location of the password, if one is needed.
    pub password: Option<SecretKey>,
}

/// The implementation of a client.
#[derive(Debug, Clone)]
pub enum Kind {
    /// A built-in database client.
    Database(Database),
    /// A built-in database client whose URL is in a Secret. It becomes a [`Self::Database`] when the
    /// clients start.
    SecretUrl {
        /// The protocol of the server.
        protocol: Protocol,
        /// The location of the URL.
        url: SecretKey,
        /// If the URL points to Redis Sentinel, the name of the primary to ask for.
        sentinel: Option<String>,
    },
    /// Bash commands that run on the host, and their working directory.
    Command(String, PathBuf),
    /// A client implemented by a Rust test.
    Rust(Factory),
}

impl Kind {
    /// The protocol of a built-in client.
    pub fn protocol(&self) -> Option<Protocol> {
        match self {
            Self::Database(Database { protocol, .. }) | Self::SecretUrl { protocol, .. } => {
                Some(*protocol)
            }
            Self::Command(..) | Self::Rust(_) => None,
        }
    }
}

impl ClientSpec {
    /// The node of each client. `None` means the host.
    pub fn places(&self) -> Vec<Option<MachineName>> {
        if self.from.is_empty() {
            return vec![None];
        }
        self.from.iter().cloned().map(Some).collect()
    }

    /// The identities of the clients in thresholds and events.
    pub fn clients(&self) -> Vec<ClientId> {
        let client = |node| ClientId::Writer(self.name.clone(), node);
        self.places().into_iter().map(client).collect()
    }

    /// The configuration for continuous readers, which use `read_address` if it is set.
    #[must_use]
    pub fn for_reads(&self) -> Self {
        let mut spec = self.clone();
        if self.read_address.is_some() {
            spec.address.clone_from(&self.read_address);
            spec.site = None;
            if let Kind::Database(database) = &mut spec.kind {
                database.sentinel = None;
            }
        }
        spec
    }

    /// Whether the clients need the cluster's DNS to resolve their addresses.
    pub fn needs_dns(&self) -> bool {
        let mut addresses = self.address.iter().chain(&self.read_address);
        addresses.any(|address| address.is_in_cluster() && address.service().is_none())
    }

    /// The name of the table or the key that a run writes to.
    pub fn store(&self, run: &str) -> String {
        format!("quorate_{run}_{}", self.name).replace('-', "_")
    }

    /// Describes where a run writes its data, for messages.
    pub fn destination(&self, run: &str) -> String {
        let store = self.store(run);
        let what = match &self.kind {
            Kind::Database(Database { protocol, name, .. }) => match protocol {
                Protocol::Postgres => format!("the table `{store}` in the database `{name}`"),
                Protocol::Redis => format!("the key `{store}` in database {name}"),
            },
            Kind::SecretUrl { url, .. } => format!("`{store}` in the database at the URL in {url}"),
            _ => format!("the data of your client `{}`", self.name),
        };
        match (&self.address, &self.site) {
            (Some(Address { host, port }), _) => format!("{what} at {host}:{port}"),
            (None, Some(site)) => format!("{what} at {site}"),
            (None, None) => what,
        }
    }

    /// A message that explains how to delete data that the run could not clean up.
    pub fn leftover(&self, run: &str) -> String {
        let store = self.store(run);
        let how = match self.kind.protocol() {
            Some(Protocol::Postgres) => format!("with `DROP TABLE {store}`"),
            Some(Protocol::Redis) => format!("with `DEL {store}`"),
            None => "manually".to_owned(),
        };
        format!("{} may still exist. Delete it {how}", self.destination(run))
    }
}

impl Address {
    /// The host without its `.svc` or `.svc.cluster.local` suffix, or `None` if it has neither.
    fn local_name(&self) -> Option<&str> {
        let host = self.host.strip_suffix(".cluster.local");
        host.unwrap_or(&self.host).strip_suffix(".svc")
    }

    /// Whether the host is a cluster-internal DNS name.
    pub fn is_in_cluster(&self) -> bool {
        self.local_name().is_some()
    }

    /// The namespace, if the host is a cluster-internal DNS name.
    pub fn namespace(&self) -> Option<&str> {
        self.local_name()?.rsplit('.').next()
    }

    /// The namespace and name of the Service, if the host has the form `POD.SERVICE.NAMESPACE.svc`.
    pub fn service_of_pod(&self) -> Option<(&str, &str)> {
        let mut labels = self.local_name()?.rsplit('.');
        let service = labels.next().zip(labels.next());
        labels.next().and(service)
    }

    /// The namespace and name of the Service, if the host has the form `SERVICE.NAMESPACE.svc`.
    pub fn service(&self) -> Option<(&str, &str)> {
        let (name, namespace) = self.local_name()?.split_once('.')?;
        (!namespace.contains('.')).then_some((namespace, name))
    }
}
