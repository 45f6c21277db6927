//! Tests pausing and resuming, using a counter that runs on the machine.

use std::time::{Duration, Instant};

use quorate_model::State;

use super::findings::{Findings, Requirement};
use super::peer;
use super::rig::{Counter, Rig, message};

const REQUIREMENTS: [Requirement; 4] = [
    Requirement::PauseIsSilent,
    Requirement::PauseFreezes,
    Requirement::ResumeContinues,
    Requirement::PauseReported,
];
/// How long the machine is paused. The shared ssh connection does not survive much longer pauses.
const PAUSE: Duration = Duration::from_secs(3);
/// How long to wait for counter output that is already in flight.
const DRAIN_TIME: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&REQUIREMENTS, &reason);
    }
}

async fn observe(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let counter = Counter::start(&rig.fleet.ssh(rig.subject()).map_err(message)?);
    let observed = pause_and_resume(rig, &counter, findings).await;
    counter.stop().await;
    observed
}

async fn pause_and_resume(
    rig: &Rig,
    counter: &Counter,
    findings: &mut Findings,
) -> Result<(), String> {
    peer::connect(rig).await?;
    counter.wait_for(1, TIMEOUT).await?;
    let started = Instant::now();
    let first = counter.last();
    counter.wait_for(first + 10, TIMEOUT).await?;
    let ticks_per_second = (counter.last() - first) as f64 / started.elapsed().as_secs_f64();

    rig.fleet
        .pause(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    tokio::time::sleep(DRAIN_TIME).await;
    let paused = Instant::now();
    let at_pause = counter.last();
    findings.add(
        Requirement::PauseReported,
        rig.expect_state(State::Paused).await,
    );
    findings.add(
        Requirement::PauseIsSilent,
        peer::expect_connections(rig, peer::SILENT).await,
    );
    tokio::time::sleep(PAUSE.saturating_sub(paused.elapsed())).await;
    let at_resume = counter.last();
    let length = paused.elapsed().as_secs_f64();

    rig.fleet
        .resume(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let resumed = Instant::now();
    findings.add(
        Requirement::ResumeContinues,
        counter
            .wait_for(at_resume + 1, TIMEOUT)
            .await
            .map(|()| "the counter continues"),
    );
    let first = counter.last();
    let late = resumed.elapsed().as_secs_f64();
    // If the machine had kept running during the pause, its counter would now be above this limit.
    let limit = at_pause as f64 + ticks_per_second * (late + length / 2.0) + 2.0;
    let frozen = at_resume == at_pause && (first as f64) < limit;
    let description = format!(
        "the counter was {at_pause} when paused, {at_resume} after {length:.1} s, and resumed at {first}"
    );
    findings.add(
        Requirement::PauseFreezes,
        if frozen {
            Ok(description)
        } else {
            Err(description)
        },
    );
    findings.add(
        Requirement::PauseReported,
        rig.expect_state(State::Running).await,
    );
    findings.add(Requirement::ResumeContinues, abandon_logins(rig).await);
    Ok(())
}

/// Checks that sshd survives a burst of abandoned connections, as it must after a long pause.
async fn abandon_logins(rig: &Rig) -> Result<&'static str, String> {
    let script = "for _ in {1..40}; do head -n 1 < /dev/tcp/127.0.0.1/22 | grep ^SSH || exit; done";
    let ssh = rig.fleet.ssh(rig.subject()).map_err(message)?;
    match ssh.script(script, &[]).output().await {
        Ok(_) => Ok("sshd still responds after 40 abandoned logins"),
        Err(error) => Err(format!(
            "sshd stops responding after abandoned logins: {error}"
        )),
    }
}
