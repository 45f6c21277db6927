//! Tests a machine whose network cable is pulled and plugged in again.

use std::time::Duration;

use quorate_model::State;

use super::findings::{Findings, Point};
use super::peer;
use super::rig::{Rig, message};
use super::start::address;

const POINTS: [Point; 5] = [
    Point::CableIsSilent,
    Point::CableCuts,
    Point::CableKeepsSsh,
    Point::CableRestores,
    Point::CableReported,
];
/// How long a change of the cable may take to have an effect.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&POINTS, &reason);
    }
}

async fn observe(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let subject = rig.subject();
    rig.wait_for_reachable(true, EFFECT_TIMEOUT).await?;
    findings.add(Point::CableReported, reported(rig, true).await);
    peer::connect(rig).await?;
    rig.fleet.set_link(subject, false).await.map_err(message)?;
    let cut = rig.wait_for_reachable(false, EFFECT_TIMEOUT).await;
    findings.add(
        Point::CableCuts,
        cut.map(|_| format!("{} cannot reach it", rig.witness())),
    );
    findings.add(Point::CableReported, reported(rig, false).await);
    findings.add(Point::CableIsSilent, peer::feels(rig, peer::SILENCE).await);
    findings.add(Point::CableKeepsSsh, ssh_works(rig).await);
    rig.fleet.set_link(subject, true).await.map_err(message)?;
    findings.add(Point::CableReported, reported(rig, true).await);
    let restored = rig.wait_for_reachable(true, EFFECT_TIMEOUT).await;
    findings.add(
        Point::CableRestores,
        restored.map(|_| format!("{} reaches it again", rig.witness())),
    );
    findings.add(Point::CableRestores, address(rig, subject).await);
    Ok(())
}

async fn reported(rig: &Rig, up: bool) -> Result<String, String> {
    let link = rig
        .fleet
        .link(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let plugged = if up { "plugged in" } else { "pulled" };
    if link.up == up {
        Ok(link.proof)
    } else {
        Err(format!(
            "the cable is {plugged}, but the provider reports: {}",
            link.proof
        ))
    }
}

/// Whether a new ssh connection works.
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
            "the provider does not report it as running: {}",
            observed.proof
        )),
    }
}
