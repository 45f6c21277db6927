//! Learns the secrets of a cluster that Quorate has built, so that they are masked in the evidence.
//! Operators, charts and earlier runs create Secrets that no file of this run names.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::runtime::{WatchStreamExt, watcher};
use quorate_model::secret;
use quorate_observe::probe::NAMESPACE;
use tokio::time::{sleep, timeout};

use super::testbed::Testbed;

/// Operators put these beside a password. Reports need them.
const PUBLIC_KEYS: [&str; 5] = ["host", "port", "dbname", "user", "username"];
/// A watch does not notice that its server has died, so it starts again after this time.
const WATCH_TIME: Duration = Duration::from_secs(15);
/// The pause before the watch starts again.
const PAUSE: Duration = Duration::from_millis(500);

/// Remembers the values of all Secrets, even if the balancer is down. Returns whether it could read them.
pub(super) async fn learn(testbed: &Testbed) -> bool {
    if !testbed.fleet.is_built() {
        return false;
    }
    let secrets = testbed.list::<Secret>(&selector()).await;
    secrets.iter().flatten().for_each(remember);
    secrets.is_some()
}

/// Awaits `work`, and meanwhile remembers each new value. It may be gone before the next [`learn`].
pub(super) async fn watch_during<T>(testbed: &Testbed, work: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        never = Box::pin(keep_watching(testbed)) => match never {},
        done = work => done,
    }
}

async fn keep_watching(testbed: &Testbed) -> Infallible {
    while testbed.fleet.is_built()
        && let Ok(client) = testbed.access.through_balancer().await
    {
        let config = watcher::Config::default().fields(&selector());
        let secrets = watcher(Api::<Secret>::all(client), config).touched_objects();
        let watch = secrets.try_for_each(|it| {
            remember(&it);
            std::future::ready(Ok(()))
        });
        let _ = timeout(testbed.fleet.timeout(WATCH_TIME), watch).await;
        sleep(PAUSE).await;
    }
    std::future::pending().await
}

/// Masks the output of commands again. It may have Secrets that Quorate has read only since.
pub(super) fn mask_again(folder: &Path) -> io::Result<()> {
    for entry in folder.read_dir()? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "log") {
            let text = String::from_utf8_lossy(&std::fs::read(&path)?).into_owned();
            let masked = secret::mask(&text);
            if masked != text {
                std::fs::write(&path, masked)?;
            }
        }
    }
    Ok(())
}

/// Tokens have a shape that gives them away, and the releases of Helm only have copies of other Secrets.
fn selector() -> String {
    format!(
        "metadata.namespace!={NAMESPACE},type!=kubernetes.io/service-account-token,type!=helm.sh/release.v1"
    )
}

fn remember(object: &Secret) {
    for (key, value) in object.data.iter().flatten() {
        if let Ok(text) = str::from_utf8(&value.0)
            && !PUBLIC_KEYS.contains(&key.as_str())
        {
            secret::remember(text);
            secret::learn(text);
        }
    }
}
