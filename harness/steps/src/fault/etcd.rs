//! What an administrator of etcd does, for the faults that act on its data. Requests go to the JSON
//! gateway of the members: <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>. It writes 64-bit numbers as strings, and keys and values in Base64.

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

/// The time limit for one request. Defragmenting a large database takes the longest.
const REQUEST: Duration = Duration::from_secs(60);
/// How long a member may take to serve requests after its start, or to accept a change of the
/// members.
const RETRY_TIMEOUT: Duration = Duration::from_secs(270);
/// How long a healthy member may fail to answer, for example during an election.
const ELECTION: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(500);
/// What to do instead of the faults that act on etcd's data.
pub(super) const CUT_OFF: &str = "cut the member off with `partition` or `block`";

/// The value of an option of a member.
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

/// Starts or stops a member, or starts it with a manifest that `sed` changes.
pub(super) async fn control(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &str,
    change: &[&dyn Display],
) -> Result<String> {
    let args = [
        args(&[&verb, &Service::Etcd, &tools.layout.manifests]),
        args(change),
    ]
    .concat();
    tools.script(machine, "static pod", STATIC_POD, &args).await
}

/// Starts a member with its original manifest, unless something else has done so, and waits until
/// it serves. Returns the proof.
pub(super) async fn start_again(tools: &FaultTools<'_>, machine: &MachineName) -> Result<String> {
    match control(tools, machine, "start", &[]).await {
        Ok(started) | Err(FaultError::Gone(started)) => {
            serves(tools, machine).await.map(|()| started)
        }
        Err(error) => Err(error),
    }
}

/// Sends a request to the member on a machine.
pub(super) async fn ask(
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
        match status.is_success() {
            true => Ok(answer),
            false => Err(answer["message"].as_str().unwrap_or(status.as_str()).into()),
        }
    };
    let answered: Result<Json, Error> = match tools
        .cancel
        .run_until_cancelled(tokio::time::timeout(REQUEST, request))
        .await
    {
        Some(Ok(answered)) => answered,
        Some(Err(_)) => Err(format!("no answer within {REQUEST:?}").into()),
        None => Err("interrupted".into()),
    };
    answered
        .map_err(|reason| FaultError::Other(format!("etcd on {machine} rejects {path}: {reason}")))
}

/// The size of a value that fills a database. etcd accepts requests of up to 1.5 MiB.
pub(super) const VALUE: usize = 1 << 20;

/// The size of a member's database in bytes.
pub(super) async fn size(tools: &FaultTools<'_>, machine: &MachineName) -> Result<u64> {
    let status = ask(tools, machine, "maintenance/status", json!({})).await?;
    Ok(status["dbSize"]
        .as_str()
        .and_then(|size| size.parse().ok())
        .unwrap_or_default())
}

/// Repeats an attempt until it has a result.
pub(super) async fn retry<T, F: Future<Output = Result<Option<T>>>>(
    tools: &FaultTools<'_>,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let end = Instant::now() + RETRY_TIMEOUT;
    loop {
        let problem = match attempt().await {
            Ok(Some(result)) => return Ok(result),
            Ok(None) => FaultError::Other("etcd does not reach the expected state".into()),
            Err(error) => error,
        };
        if tools.cancel.is_cancelled() || Instant::now() > end {
            return Err(problem);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until a member answers reads that need a quorum.
pub(super) async fn serves(tools: &FaultTools<'_>, machine: &MachineName) -> Result<()> {
    let key = json!({ "key": base64("health") });
    retry(tools, || async {
        ask(tools, machine, "kv/range", key.clone())
            .await
            .map(|_| Some(()))
    })
    .await
}

/// Fails unless the members on these machines answer reads that need a quorum right now. `fault` is
/// the one that needs them.
pub(super) async fn expect_serving(
    tools: &FaultTools<'_>,
    machines: &[&MachineName],
    fault: &str,
) -> Result<()> {
    let is_serving = async |machine| {
        let served =
            tokio::time::timeout(tools.fleet.timeout(ELECTION), serves(tools, machine)).await;
        served.is_ok_and(|served| served.is_ok())
    };
    let answers = join_all(machines.iter().copied().map(is_serving)).await;
    let silent = machines
        .iter()
        .zip(answers)
        .filter(|(_, is_serving)| !is_serving);
    let silent: Vec<MachineName> = silent.map(|(&machine, _)| machine.clone()).collect();
    if silent.is_empty() {
        return Ok(());
    }
    let silent = MachineName::list(&silent);
    Err(FaultError::Refused(format!(
        "refusing `{fault}`, which could not be reverted: etcd is not healthy on {silent}"
    )))
}

/// The machines whose members no active fault has taken away.
pub(super) fn unaffected_members<'a>(tools: &FaultTools<'a>) -> Vec<&'a MachineName> {
    let members = tools.fleet.members().map(|machine| &machine.name);
    members
        .filter(|machine| !tools.active.is_etcd_unavailable(machine))
        .collect()
}

/// The alarms that members have raised, as etcd lists them.
pub(super) async fn alarms(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Vec<Json>> {
    let mut answer = ask(
        tools,
        machine,
        "maintenance/alarm",
        json!({ "action": "GET" }),
    )
    .await?;
    Ok(answer["alarms"]
        .as_array_mut()
        .map(std::mem::take)
        .unwrap_or_default())
}

pub(super) fn base64(text: impl AsRef<[u8]>) -> String {
    use base64::Engine;
    base64::engine::general_purpose::STANDARD.encode(text)
}
