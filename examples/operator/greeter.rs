//! A tiny operator with leader election. The replica that holds the Lease writes its name into each
//! ConfigMap with the label `greet`.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Patch, PatchParams, PostParams};
use kube::runtime::controller::Action;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::time::{sleep, timeout};

const LEASE: &str = "greeter";
// The three times are the defaults of Kubernetes' own controllers.
/// How long the Lease must stay unchanged before another replica takes it.
const EXPIRY: Duration = Duration::from_secs(15);
/// How long the leader tries to renew it. It gives up before another replica may take over.
const DEADLINE: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const RETRY: Duration = Duration::from_secs(2);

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
    // Each round gives up a request that hangs.
    while timeout(DEADLINE, candidate.win()).await.is_err() {}
    let lead = async {
        while timeout(DEADLINE, candidate.win()).await.is_ok() {
            sleep(RETRY).await;
        }
    };
    tokio::select! {
        () = lead => Err("lost the Lease".into()),
        () = work(Greeter { client, pod }) => Ok(()),
    }
}

/// A replica in the election.
struct Candidate {
    leases: Api<Lease>,
    pod: String,
    /// The latest version of the Lease that it has seen.
    version: Option<String>,
    /// When it first saw that version. The clocks of other nodes do not matter.
    changed: Instant,
}

impl Candidate {
    /// Waits until it has taken or renewed the Lease.
    async fn win(&mut self) {
        while !matches!(self.try_to_win().await, Ok(true)) {
            sleep(RETRY).await;
        }
    }

    async fn try_to_win(&mut self) -> kube::Result<bool> {
        let mut lease = self.leases.get(LEASE).await?;
        if lease.resource_version() != self.version {
            self.version = lease.resource_version();
            self.changed = Instant::now();
        }
        let spec = lease.spec.get_or_insert_default();
        let holder = spec.holder_identity.replace(self.pod.clone());
        if holder.is_some_and(|holder| holder != self.pod) && self.changed.elapsed() < EXPIRY {
            return Ok(false);
        }
        spec.renew_time = Some(MicroTime(Timestamp::now()));
        // The API refuses this if another replica was faster.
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
        .run(greet, |_, _, _| Action::requeue(RETRY), Arc::new(greeter))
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
