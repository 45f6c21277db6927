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

pub use self::api::{ApiError, ApiServers, Objects};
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
    /// Reads the snapshot, and also returns the API objects behind it. Parts that cannot be read are
    /// listed in [`Snapshot::unknown`].
    pub async fn read(&self) -> (Snapshot, Objects) {
        let objects = Box::pin(Objects::list(&self.api));
        let machines = OptionFuture::from(self.machines.as_ref().map(machine::read));
        let (objects, machines) = join(objects, machines).await;
        let mut snapshot = api::snapshot(&objects, &self.namespaces);
        snapshot.api.clone_from(&self.url);
        if let Some(from_machines) = machines {
            // Machines show the flags of static pods too, and many more settings.
            if !from_machines.machines.is_empty() {
                snapshot.differences = from_machines.differences;
            }
            snapshot.addresses = from_machines.addresses;
            snapshot.machines = from_machines.machines;
            snapshot.unknown.extend(from_machines.unknown);
        }
        (snapshot, objects)
    }

    /// Reads the snapshot, and then finds the pods that could not be recreated. This sends one
    /// server-side dry run for each Deployment and StatefulSet, if the user may create pods.
    pub async fn read_with_dry_runs(&self) -> Snapshot {
        let (mut snapshot, objects) = self.read().await;
        if !snapshot.pods.is_empty() {
            Box::pin(api::recreate_pods(&self.api, &objects, &mut snapshot)).await;
        }
        snapshot
    }
}
