//! A minimal operator with leader election. The replica that holds the Lease adds its pod name as
//! an annotation to each ConfigMap labeled `greet`.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use kube::runtime::controller::Action;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::time::{sleep, timeout};

const LEASE: &str = "greeter";
// These three durations match the defaults of the Kubernetes controller manager.
/// How long the Lease must stay unchanged before another replica takes it.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// How long the leader retries a renewal. The leader must give up before the Lease expires.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// The interval between attempts to acquire or renew the Lease.
const RETRY_PERIOD: Duration = Duration::from_secs(2);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::try_default().await?;
    let pod = std::env::var("HOSTNAME")?;
    let mut candidate = Candidate {
        leases: Api::default_namespaced(client.clone()),
        pod: pod.clone(),
        version: None,
        changed: Instant::now(),
    };
    // The timeout abandons a request that hangs.
    while timeout(RENEW_DEADLINE, candidate.acquire()).await.is_err() {}
    let lead = async {
        while timeout(RENEW_DEADLINE, candidate.acquire()).await.is_ok() {
            sleep(RETRY_PERIOD).await;
        }
    };
    tokio::select! {
        () = lead => Err("lost the Lease".into()),
        () = work(Greeter { client, pod }) => Ok(()),
    }
}

/// One replica's state in the leader election.
struct Candidate {
    leases: Api<Lease>,
    pod: String,
    /// The last observed resource version of the Lease.
    version: Option<String>,
    /// When that version was first observed. Using the local clock avoids any dependence on clock
    /// skew.
    changed: Instant,
}

impl Candidate {
    /// Waits until this replica has acquired or renewed the Lease.
    async fn acquire(&mut self) {
        while !matches!(self.try_acquire().await, Ok(true)) {
            sleep(RETRY_PERIOD).await;
        }
    }

    async fn try_acquire(&mut self) -> kube::Result<bool> {
        let mut lease = self.leases.get(LEASE).await?;
        if lease.resource_version() != self.version {
            self.version = lease.resource_version();
            self.changed = Instant::now();
        }
        let spec = lease.spec.get_or_insert_default();
        let holder = spec.holder_identity.replace(self.pod.clone());
        if holder.is_some_and(|holder| holder != self.pod)
            && self.changed.elapsed() < LEASE_DURATION
        {
            return Ok(false);
        }
        spec.renew_time = Some(MicroTime(Timestamp::now()));
        // The update fails with a conflict if another replica got there first.
        let options = PostParams::default();
        self.leases.replace(LEASE, &options, &lease).await?;
        Ok(true)
    }
}

struct Greeter {
    client: Client,
    pod: String,
}

async fn work(greeter: Greeter) {
    let labeled = watcher::Config::default().labels("greet");
    Controller::new(Api::all(greeter.client.clone()), labeled)
        .run(
            greet,
            |_, _, _| Action::requeue(RETRY_PERIOD),
            Arc::new(greeter),
        )
        .for_each(async |_| {})
        .await;
}

async fn greet(map: Arc<ConfigMap>, greeter: Arc<Greeter>) -> kube::Result<Action> {
    if !map.annotations().contains_key("greeted-by") {
        let namespace = map.namespace().unwrap_or_default();
        let maps: Api<ConfigMap> = Api::namespaced(greeter.client.clone(), &namespace);
        let patch = json!({ "metadata": { "annotations": { "greeted-by": greeter.pod } } });
        maps.patch(
            &map.name_any(),
            &PatchParams::default(),
            &Patch::Merge(patch),
        )
        .await?;
    }
    Ok(Action::await_change())
}
