//! What a scenario says about the clients of an application.

use std::path::PathBuf;
use std::time::Duration;

use quorate_model::{App, MachineName};

use super::{Address, Database, Factory, Protocol};

/// The clients of one application.
#[derive(Debug, Clone)]
pub struct ClientSpec {
    /// The name of the application in limits and reports.
    pub name: String,
    /// What they speak.
    pub kind: Kind,
    /// Where the application listens, if the scenario says so.
    pub address: Option<Address>,
    /// Where they read during the steps, if not at `address`.
    pub read_address: Option<Address>,
    /// The nodes that have a client. Without any, this host has one.
    pub from: Vec<MachineName>,
    /// The most writes that each client sends in a second.
    pub rate: u32,
    /// How long a client may take for a write.
    pub timeout: Duration,
    /// Where the password is, if they need one.
    pub password: Option<SecretKey>,
}

/// What talks to the application.
#[derive(Debug, Clone)]
pub enum Kind {
    /// A built-in database client.
    Database(Database),
    /// Bash commands on this host, and their working directory.
    Command(String, PathBuf),
    /// A client that a Rust test brings.
    Rust(Factory),
}

/// A value in a Secret.
#[derive(Debug, Clone)]
pub struct SecretKey {
    /// The namespace of the Secret.
    pub namespace: String,
    /// The name of the Secret.
    pub name: String,
    /// The key in its data.
    pub key: String,
}

impl ClientSpec {
    /// The node of each client. `None` stands for this host.
    pub fn places(&self) -> Vec<Option<MachineName>> {
        if self.from.is_empty() {
            return vec![None];
        }
        self.from.iter().cloned().map(Some).collect()
    }

    /// Its clients, as limits and events know them.
    pub fn clients(&self) -> Vec<App> {
        let client = |node| App::Client(self.name.clone(), node);
        self.places().into_iter().map(client).collect()
    }

    /// The same clients at the address that they read from during the steps.
    #[must_use]
    pub fn for_reads(&self) -> Self {
        let mut spec = self.clone();
        if self.read_address.is_some() {
            spec.address.clone_from(&self.read_address);
            if let Kind::Database(database) = &mut spec.kind {
                database.sentinel = None;
            }
        }
        spec
    }

    /// Whether its clients look up names in the cluster's DNS.
    pub fn needs_dns(&self) -> bool {
        let mut addresses = self.address.iter().chain(&self.read_address);
        addresses.any(|it| it.is_in_cluster() && it.service().is_none())
    }

    /// The name of the table or the key that a run writes to.
    pub fn store(&self, run: &str) -> String {
        format!("quorate_{run}_{}", self.name).replace('-', "_")
    }

    /// What a run writes to, in words.
    pub fn destination(&self, run: &str) -> String {
        let store = self.store(run);
        let what = match &self.kind {
            Kind::Database(Database { protocol, name, .. }) => match protocol {
                Protocol::Postgres => format!("the table `{store}` in the database `{name}`"),
                Protocol::Redis => format!("the key `{store}` in database {name}"),
            },
            _ => format!("the data of your client `{}`", self.name),
        };
        match &self.address {
            Some(Address { host, port }) => format!("{what} at {host}:{port}"),
            None => what,
        }
    }

    /// Says that the writes of a run were not deleted, and how to do that.
    pub fn leftover(&self, run: &str) -> String {
        let store = self.store(run);
        let how = match &self.kind {
            Kind::Database(database) => match database.protocol {
                Protocol::Postgres => format!("with `DROP TABLE {store}`"),
                Protocol::Redis => format!("with `DEL {store}`"),
            },
            _ => "yourself".to_owned(),
        };
        format!("{} may still exist. Delete it {how}", self.destination(run))
    }
}

impl Address {
    /// The host without `.svc` and the cluster's domain, if only the cluster's DNS knows it.
    fn local_name(&self) -> Option<&str> {
        let host = self.host.strip_suffix(".cluster.local");
        host.unwrap_or(&self.host).strip_suffix(".svc")
    }

    /// Whether only the cluster's DNS knows the host.
    pub fn is_in_cluster(&self) -> bool {
        self.local_name().is_some()
    }

    /// The namespace of the host, if only the cluster's DNS knows it.
    pub fn namespace(&self) -> Option<&str> {
        self.local_name()?.rsplit('.').next()
    }

    /// The namespace and the name of the Service, if the host is a pod behind one.
    pub fn service_of_pod(&self) -> Option<(&str, &str)> {
        let mut labels = self.local_name()?.rsplit('.');
        let service = labels.next().zip(labels.next());
        labels.next().and(service)
    }

    /// The namespace and the name of the Service, if the host is one.
    pub fn service(&self) -> Option<(&str, &str)> {
        let (name, namespace) = self.local_name()?.split_once('.')?;
        (!namespace.contains('.')).then_some((namespace, name))
    }
}
