//! Reads the state of a cluster into a [`Snapshot`], without changing anything.
//!
//! The snapshot has two halves. One comes from the Kubernetes API, and needs only a client. The other
//! comes from the machines, and needs ssh. Either half works when the other is unavailable.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

mod api;
mod machine;

use std::collections::BTreeSet;

use futures::future::{OptionFuture, join};
use quorate_model::snapshot::Snapshot;
use serde_json::Value;

pub use self::api::ApiServers;
pub use self::machine::{Activity, Machines};

/// The sources from which to read a snapshot.
#[derive(Debug)]
pub struct Inspection<'a> {
    /// The URL at which clients reach the API.
    pub url: String,
    /// The API servers.
    pub api: ApiServers,
    /// The namespaces whose pod settings and messages may be stored. `*` stands for all.
    pub namespaces: BTreeSet<&'a str>,
    /// The machines, if Quorate has ssh access.
    pub machines: Option<Machines<'a>>,
}

impl Inspection<'_> {
    /// Reads the snapshot. Also returns the underlying API objects as a JSON array, without the fields
    /// that may contain secrets.
    pub async fn read(&self) -> (Snapshot, Value) {
        let objects = Box::pin(api::objects::read(&self.api, &self.namespaces));
        let machines = OptionFuture::from(self.machines.as_ref().map(machine::read));
        let ((mut snapshot, objects), machines) = join(objects, machines).await;
        snapshot.api.clone_from(&self.url);
        if let Some(from_machines) = machines {
            snapshot.addresses = from_machines.addresses;
            snapshot.machines = from_machines.machines;
            snapshot.differences = from_machines.differences;
            snapshot.unknown.extend(from_machines.unknown);
        }
        (snapshot, objects)
    }
}
