//! Learns the secrets of a cluster that Quorate has built, so that they are masked in the evidence.
//! Operators, charts and earlier runs create Secrets that no file of this run names.

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use futures::future::select_all;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::runtime::{WatchStreamExt, watcher};
use quorate_model::secret;
use quorate_observers::probe::NAMESPACE;
use quorate_remote::access::Access;
use tokio::time::sleep;

use super::Testbed;

/// Operators put these beside a password. Reports need them.
const PUBLIC_KEYS: [&str; 5] = ["host", "port", "dbname", "user", "username"];
/// A watch does not notice that its server has died, so it connects again after this time.
const WATCH_SECONDS: u32 = 10;
/// The pause after an error.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Remembers the values of all Secrets, even if the balancer is down. Returns whether it could read them.
pub(crate) async fn learn(testbed: &Testbed) -> bool {
    if !testbed.scenario.cluster.disposable {
        return false;
    }
    let secrets = testbed.list::<Secret>(&selector()).await;
    secrets.iter().flatten().for_each(remember);
    secrets.is_some()
}

/// Awaits `work`, and meanwhile remembers each new value. It may be gone before the next [`learn`].
/// Each API server has its own watch, because faults hit them and the balancer.
pub(crate) async fn watch_during<T>(testbed: &Testbed, work: impl Future<Output = T>) -> T {
    if !testbed.scenario.cluster.disposable {
        return work.await;
    }
    let masters = testbed.scenario.cluster.masters();
    let watches = masters.map(|it| Box::pin(watch_continuously(&testbed.access, it.ip)));
    tokio::select! {
        biased;
        (never, ..) = select_all(watches) => match never {},
        done = work => done,
    }
}

/// Watches the API server at an address. The cluster and its credentials need not exist yet.
async fn watch_continuously(access: &Access, address: Ipv4Addr) -> Infallible {
    loop {
        if let Ok(client) = access.directly(address).await {
            watch(Api::all(client)).await;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns only if it cannot list the Secrets. After any other error, the watch resumes where it has
/// stopped: a new list would lack the Secrets that came and went in the meantime.
async fn watch(api: Api<Secret>) {
    let config = watcher::Config::default()
        .fields(&selector())
        .timeout(WATCH_SECONDS);
    let mut secrets = watcher(api, config).touched_objects().boxed();
    while let Some(next) = secrets.next().await {
        match next {
            Ok(object) => remember(&object),
            Err(watcher::Error::InitialListFailed(_)) => return,
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// Masks the output of commands again. It may have Secrets that Quorate has read only since.
pub(crate) fn remask(directory: &Path) -> io::Result<()> {
    for entry in directory.read_dir()? {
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

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Takes one request, and returns its first line. Without a body, it hangs up instead of answering.
    async fn answer(listener: &TcpListener, body: Option<String>) -> String {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut head = String::new();
        let mut reader = BufReader::new(&mut stream);
        while reader.read_line(&mut head).await.unwrap() > "\r\n".len() {}
        if let Some(body) = body {
            let response = format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
        head.lines().next().unwrap().to_owned()
    }

    #[tokio::test]
    async fn a_secret_that_comes_and_goes_between_two_connections_is_masked() {
        let value = "Short-lived-7";
        let list = json!({ "metadata": { "resourceVersion": "41" }, "items": [] });
        let deletion = json!({ "type": "DELETED", "object": {
            "metadata": { "name": "a", "resourceVersion": "43" },
            "data": { "word": k8s_openapi::ByteString(value.into()) },
        } });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = async {
            answer(&listener, Some(list.to_string())).await;
            // The first watch reaches its time limit, and the second is cut off.
            for body in [Some(String::new()), None, Some(format!("{deletion}\n"))] {
                let request = answer(&listener, body).await;
                assert!(request.contains("resourceVersion=41"), "{request}");
            }
            answer(&listener, None).await;
        };
        let url = format!("http://{}", listener.local_addr().unwrap());
        let client = kube::Client::try_from(kube::Config::new(url.parse().unwrap())).unwrap();

        assert_eq!(secret::mask(value), value);
        tokio::select! {
            () = watch(Api::all(client)) => panic!("the watch has given up"),
            () = server => assert_eq!(secret::mask(value), secret::MASK),
        }
    }
}
