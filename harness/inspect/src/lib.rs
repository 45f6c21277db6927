//! Reads the state of a cluster into a [`Snapshot`] without modifying the cluster.
//!
//! `quorate check` predicts failures from a snapshot, and a failed run uses snapshots for its
//! diagnosis. A snapshot combines two independent sources: the Kubernetes API, which needs only a
//! client, and the machines, which need ssh. Either source works when the other is unavailable.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use the `quorate`
//! crate.

mod api;
mod dependencies;
mod machine;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{OptionFuture, join};
use quorate_model::NodeMapping;
use quorate_model::snapshot::Snapshot;
use tokio::sync::oneshot;
use tokio::time::timeout;

pub use self::api::{
    ApiError, ApiServers, Dump, Listed, Objects, planned_request_path, read_proxies,
    read_readiness_paths, read_request_path, simulate,
};
pub use self::machine::{Activity, Machines};

/// The machines are read after the API, or after this long. On a small host, their scripts can keep
/// the API servers from answering in time.
const API_HEAD_START: Duration = Duration::from_secs(3);

/// The sources from which to read a snapshot.
pub struct Inspection<'a> {
    /// The URL at which clients reach the API.
    pub url: String,
    /// Clients for the cluster's API servers.
    pub api: ApiServers,
    /// The namespaces whose pod settings and messages may be stored. `*` matches all namespaces.
    pub namespaces: BTreeSet<&'a str>,
    /// The machines, if Quorate has ssh access.
    pub machines: Option<Machines<'a>>,
}

impl Inspection<'_> {
    /// Returns the snapshot and the API objects that it was computed from. Anything that cannot be
    /// read is listed in [`Snapshot::gaps`].
    pub async fn read(&self) -> (Snapshot, Objects) {
        self.read_with(Objects::list(&self.api, &self.namespaces))
            .await
    }

    async fn read_with(&self, objects: impl Future<Output = Objects>) -> (Snapshot, Objects) {
        let (listed, has_listed) = oneshot::channel::<()>();
        let objects = Box::pin(objects).inspect(|_| drop(listed));
        let machines = OptionFuture::from(self.machines.as_ref().map(async |machines| {
            _ = timeout(API_HEAD_START, has_listed).await;
            machine::read(machines).await
        }));
        let (mut objects, machines) = join(objects, machines).await;
        let listed = self.machines.iter().flat_map(|machines| &machines.all);
        objects.machines = NodeMapping::new(listed.map(|(machine, _)| *machine));
        let mut snapshot = api::snapshot(&objects);
        snapshot.api = Some(self.url.clone());
        let mut dependencies = api::applications::describe(&objects, &mut snapshot);
        if let Some((from_machines, connections)) = machines {
            dependencies.add_connections(&snapshot, &connections);
            // The machines report a superset of the settings that the API shows.
            if !from_machines.machines.is_empty() {
                snapshot.differences = from_machines.differences;
            }
            snapshot.addresses = from_machines.addresses;
            snapshot.machines = from_machines.machines;
            snapshot.gaps.extend(from_machines.gaps);
        }
        snapshot.dependencies = dependencies.list();
        (snapshot, objects)
    }

    /// Also reads the ConfigMaps, and looks for running pods that could not be recreated. Sends one
    /// server-side dry run per Deployment and StatefulSet if the user is allowed to create pods.
    pub async fn read_with_dry_runs(&self) -> (Snapshot, Objects) {
        let objects = async {
            let mut objects = Objects::list(&self.api, &self.namespaces).await;
            objects.read_config_maps(&self.api).await;
            objects
        };
        let (mut snapshot, objects) = self.read_with(objects).await;
        let missing = Box::pin(api::applications::infer(&self.api, &objects, &mut snapshot)).await;
        snapshot.unknown.extend(self.api.absent_kinds());
        if let Some(dump) = self.api.dump() {
            dump.check_wholeness(&objects, &missing, &mut snapshot);
        }
        if !snapshot.pods.is_empty() {
            Box::pin(api::recreate_pods(&self.api, &objects, &mut snapshot)).await;
        }
        snapshot.gaps.extend(self.api.take_skipped());
        (snapshot, objects)
    }
}
