//! Simulates a power cut on a container.
//!
//! `docker kill` alone is too graceful: the host kernel closes the container's connections and
//! writes its unsynced data to disk, which would hide both timeouts and data loss.

use ipnet::Ipv4Net;
use quorate_remote::error::{MachineError, cannot};
use quorate_remote::power::PowerCutBarrier;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio_util::task::AbortOnDropHandle;

use super::{Docker, docker};
use crate::machine::provider::{Provider, Switch};

const SCRIPT: &str = include_str!("power-cut.pl");

/// Stops the container's processes, network and disks, then kills it. Returns the script's
/// description of what was stopped.
pub(super) async fn cut(
    id: &str,
    network: Ipv4Net,
    together: PowerCutBarrier,
) -> Result<String, MachineError> {
    let (script, socket) = docker(["exec", "--interactive", id, "perl", "-e", SCRIPT])
        .arg(network.to_string())
        .label("power-cut.pl")
        .connected()
        .map_err(cannot("start power-cut.pl"))?;
    let script = AbortOnDropHandle::new(tokio::spawn(script.output()));
    let mut lines = BufReader::new(socket).lines();
    if !matches!(lines.next_line().await, Ok(Some(line)) if line == "ready") {
        script.await.map_err(cannot("run power-cut.pl"))??;
        return Err(MachineError("power-cut.pl did not start".to_owned()));
    }
    together.ready().await;
    let id = id.to_owned();
    // Spawn a task so that this completes even if the run is interrupted. A container must not keep
    // running without its disks.
    let power_off = tokio::spawn(async move {
        let sent = lines.get_mut().write_all(b"now\n").await;
        let ended = script.await;
        Docker.switch(&id, Switch::Off).await?;
        ended.map_err(cannot("run power-cut.pl"))??;
        let proof = sent.and(lines.next_line().await);
        proof
            .map_err(cannot("communicate with power-cut.pl"))?
            .ok_or_else(|| MachineError("power-cut.pl printed no result".to_owned()))
    });
    power_off.await.map_err(cannot("cut the power"))?
}
