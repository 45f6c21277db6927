//! etcd administration for the faults that act on etcd's data.
//!
//! Requests use the members' JSON gateway, which encodes 64-bit integers as strings, and keys and
//! values as Base64: <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>.

use std::fmt::Display;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::problem::Error;
use quorate_model::{MachineName, Service};
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use super::definition::args;
use super::error::{FaultError, Result};
use super::service::STATIC_POD;
use super::tools::FaultTools;

/// The timeout of one request. Defragmenting a large database takes the longest.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a member may take to serve requests after starting, or to accept a membership change.
const RETRY_TIMEOUT: Duration = Duration::from_secs(270);
/// How long a healthy member may be unresponsive, for example during a leader election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The alternative to suggest for etcd faults on clusters that kubeadm did not build.
pub(super) const CUT_OFF: &str = "disconnect the member with `partition` or `block`";

/// Reads the value of an etcd flag from the member's manifest. `name` has no leading dashes.
pub(super) async fn option(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    name: &str,
) -> Result<String> {
    tools
        .script(
            machine,
            "option",
            r#"etcd_option "$@""#,
            &args(&[&tools.layout.manifests, &name]),
        )
        .await
}

/// Runs a `static-pod.sh` command for a member. `change` holds the `sed` arguments for the `change`
/// command.
pub(super) async fn control(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    command: &str,
    change: &[&dyn Display],
) -> Result<String> {
    let args = [
        args(&[&command, &Service::Etcd, &tools.layout.manifests]),
        args(change),
    ]
    .concat();
    tools.script(machine, "static pod", STATIC_POD, &args).await
}

/// Starts a member with its original manifest, unless it is already running that way, and waits
/// until it serves requests. Returns the script's confirmation.
pub(super) async fn start_again(tools: &FaultTools<'_>, machine: &MachineName) -> Result<String> {
    match control(tools, machine, "start", &[]).await {
        Ok(started) | Err(FaultError::Gone(started)) => {
            wait_until_serving(tools, machine).await.map(|()| started)
        }
        Err(error) => Err(error),
    }
}

/// Sends a request to the member on a machine.
pub(super) async fn post(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    path: &str,
    body: Json,
) -> Result<Json> {
    let request = async {
        let connector = tools.access.etcd_connector(tools.address(machine)).await?;
        let mut connection = connector.connect().await?;
        let (status, answer) = connection
            .post(&format!("/v3/{path}"), body.to_string().into())
            .await?;
        let answer: Json = serde_json::from_slice(&answer).unwrap_or_default();
        if status.is_success() {
            Ok(answer)
        } else {
            Err(answer["message"].as_str().unwrap_or(status.as_str()).into())
        }
    };
    let timeout = tools.fleet.timeout(REQUEST_TIMEOUT);
    let answered: Result<Json, Error> = match tools
        .cancel
        .run_until_cancelled(tokio::time::timeout(timeout, request))
        .await
    {
        Some(Ok(answered)) => answered,
        Some(Err(_)) => Err(format!("no answer within {timeout:?}").into()),
        None => Err("interrupted".into()),
    };
    answered.map_err(|reason| {
        FaultError::Other(format!(
            "the request {path} to etcd on {machine} failed: {reason}"
        ))
    })
}

/// The size in bytes of each value that `fill-etcd` writes. etcd accepts requests up to 1.5 MiB.
pub(super) const VALUE_SIZE: usize = 1 << 20;

/// The size of a member's database in bytes.
pub(super) async fn size(tools: &FaultTools<'_>, machine: &MachineName) -> Result<u64> {
    let status = post(tools, machine, "maintenance/status", json!({})).await?;
    Ok(status["dbSize"]
        .as_str()
        .and_then(|size| size.parse().ok())
        .unwrap_or_default())
}

/// Retries `attempt` until it returns `Some`. Returns the last error on timeout or cancellation.
pub(super) async fn retry<T, F: Future<Output = Result<Option<T>>>>(
    tools: &FaultTools<'_>,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let end = Instant::now() + RETRY_TIMEOUT;
    loop {
        let problem = match attempt().await {
            Ok(Some(result)) => return Ok(result),
            Ok(None) => FaultError::Other("etcd did not reach the expected state".into()),
            Err(error) => error,
        };
        if tools.cancel.is_cancelled() || Instant::now() > end {
            return Err(problem);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Waits until a member serves linearizable reads, which need a quorum.
pub(super) async fn wait_until_serving(
    tools: &FaultTools<'_>,
    machine: &MachineName,
) -> Result<()> {
    let key = json!({ "key": base64("health") });
    retry(tools, || async {
        post(tools, machine, "kv/range", key.clone())
            .await
            .map(|_| Some(()))
    })
    .await
}

/// Refuses the fault named `fault` unless the members on these machines serve linearizable reads.
pub(super) async fn expect_serving(
    tools: &FaultTools<'_>,
    machines: &[&MachineName],
    fault: &str,
) -> Result<()> {
    let is_serving = async |machine| {
        let served = tokio::time::timeout(
            tools.fleet.timeout(ELECTION_TIMEOUT),
            wait_until_serving(tools, machine),
        )
        .await;
        served.is_ok_and(|served| served.is_ok())
    };
    let answers = join_all(machines.iter().copied().map(is_serving)).await;
    let unhealthy = machines
        .iter()
        .zip(answers)
        .filter(|(_, is_serving)| !is_serving);
    let unhealthy: Vec<MachineName> = unhealthy.map(|(&machine, _)| machine.clone()).collect();
    if unhealthy.is_empty() {
        return Ok(());
    }
    let unhealthy = unhealthy.join(", ");
    Err(FaultError::Refused(format!(
        "refusing `{fault}` because it could not be reverted: etcd is not healthy on {unhealthy}"
    )))
}

/// The machines whose etcd members are not made unavailable by an active fault.
pub(super) fn unaffected_members<'a>(tools: &FaultTools<'a>) -> Vec<&'a MachineName> {
    let members = tools.fleet.members().map(|machine| &machine.name);
    members
        .filter(|machine| !tools.active.is_etcd_unavailable(machine))
        .collect()
}

/// The active alarms, in etcd's JSON format.
pub(super) async fn alarms(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Vec<Json>> {
    let mut answer = post(
        tools,
        machine,
        "maintenance/alarm",
        json!({ "action": "GET" }),
    )
    .await?;
    Ok(answer["alarms"]
        .as_array_mut()
        .map_or_default(std::mem::take))
}

pub(super) fn base64(text: impl AsRef<[u8]>) -> String {
    use base64::Engine;
    base64::engine::general_purpose::STANDARD.encode(text)
}
