//! Tests unplugging and reconnecting a machine's network cable.

use std::time::Duration;

use quorate_model::State;

use super::findings::{Findings, Requirement};
use super::peer;
use super::rig::{Rig, message};
use super::start::address;

const REQUIREMENTS: [Requirement; 5] = [
    Requirement::CableIsSilent,
    Requirement::CableCuts,
    Requirement::CableKeepsSsh,
    Requirement::CableRestores,
    Requirement::CableReported,
];
/// How long a link change may take to have an effect.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&REQUIREMENTS, &reason);
    }
}

async fn observe(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let subject = rig.subject();
    rig.wait_for_reachable(true, EFFECT_TIMEOUT).await?;
    findings.add(Requirement::CableReported, expect_link(rig, true).await);
    peer::connect(rig).await?;
    rig.fleet.set_link(subject, false).await.map_err(message)?;
    let cut = rig.wait_for_reachable(false, EFFECT_TIMEOUT).await;
    findings.add(
        Requirement::CableCuts,
        cut.map(|_| format!("{} cannot reach the subject", rig.witness())),
    );
    findings.add(Requirement::CableReported, expect_link(rig, false).await);
    findings.add(
        Requirement::CableIsSilent,
        peer::expect_connections(rig, peer::SILENT).await,
    );
    findings.add(Requirement::CableKeepsSsh, ssh_works(rig).await);
    rig.fleet.set_link(subject, true).await.map_err(message)?;
    findings.add(Requirement::CableReported, expect_link(rig, true).await);
    let restored = rig.wait_for_reachable(true, EFFECT_TIMEOUT).await;
    findings.add(
        Requirement::CableRestores,
        restored.map(|_| format!("{} reaches the subject again", rig.witness())),
    );
    findings.add(Requirement::CableRestores, address(rig, subject).await);
    Ok(())
}

async fn expect_link(rig: &Rig, up: bool) -> Result<String, String> {
    let link = rig
        .fleet
        .link(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let state = if up { "plugged in" } else { "unplugged" };
    if link.up == up {
        Ok(link.proof)
    } else {
        Err(format!(
            "the cable is {state}, but the provider reports: {}",
            link.proof
        ))
    }
}

/// Checks that a new SSH connection works, and that the machine is reported as running.
async fn ssh_works(rig: &Rig) -> Result<String, String> {
    let ssh = rig.fleet.ssh(rig.subject()).map_err(message)?;
    ssh.close().await;
    ssh.wait(Duration::from_secs(60), &rig.cancel)
        .await
        .map_err(message)?;
    let observed = rig
        .fleet
        .state(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    match observed.state {
        State::Running => Ok("a new ssh connection works".to_owned()),
        _ => Err(format!(
            "the provider does not report the machine as running: {}",
            observed.proof
        )),
    }
}
