//! Cuts the power to a container. `docker kill` alone is a polite death: the kernel closes the
//! container's connections, and saves all that it has not synced. See docs/decisions/0046.

use ipnet::Ipv4Net;
use quorate_remote::error::{MachineError, cannot};
use quorate_remote::power::PowerCutBarrier;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio_util::task::AbortOnDropHandle;

use super::{Docker, docker};
use crate::machine::provider::{Provider, Switch};

const SCRIPT: &str = include_str!("power-cut.pl");

/// Stops the container's processes, its network and its disks, and then kills it. Returns the proof.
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
    // A task goes on if the run is interrupted. A container without its disks must not stay on.
    let rest = tokio::spawn(async move {
        let told = lines.get_mut().write_all(b"now\n").await;
        let ended = script.await;
        Docker.switch(&id, Switch::Off).await?;
        ended.map_err(cannot("run power-cut.pl"))??;
        let proof = told.and(lines.next_line().await);
        proof
            .map_err(cannot("talk to power-cut.pl"))?
            .ok_or_else(|| MachineError("power-cut.pl printed no proof".to_owned()))
    });
    rest.await.map_err(cannot("cut the power"))?
}
