//! Tests `pause` and `resume` with a counter that runs on the machine.

use std::time::{Duration, Instant};

use quorate_model::State;

use super::findings::{Findings, Point};
use super::peer;
use super::rig::{Counter, Rig, message};

const POINTS: [Point; 4] = [
    Point::PauseIsSilent,
    Point::PauseFreezes,
    Point::ResumeContinues,
    Point::PauseReported,
];
/// How long the machine is paused. The shared ssh connection does not survive much longer pauses.
const PAUSE: Duration = Duration::from_secs(3);
/// How long output that was already sent may take to arrive.
const ARRIVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&POINTS, &reason);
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
    tokio::time::sleep(ARRIVAL).await;
    let paused = Instant::now();
    let at_pause = counter.last();
    findings.add(Point::PauseReported, rig.expect_state(State::Paused).await);
    findings.add(Point::PauseIsSilent, peer::feels(rig, peer::SILENCE).await);
    tokio::time::sleep(PAUSE.saturating_sub(paused.elapsed())).await;
    let at_resume = counter.last();
    let length = paused.elapsed().as_secs_f64();

    rig.fleet
        .resume(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let resumed = Instant::now();
    findings.add(
        Point::ResumeContinues,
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
    let seen = format!(
        "its counter was at {at_pause}, at {at_resume} {length:.1} s later, and continued at {first}"
    );
    findings.add(
        Point::PauseFreezes,
        if frozen { Ok(seen) } else { Err(seen) },
    );
    findings.add(Point::PauseReported, rig.expect_state(State::Running).await);
    findings.add(Point::ResumeContinues, abandon_logins(rig).await);
    Ok(())
}

/// After a long pause, sshd finds many connections whose clients have given up.
async fn abandon_logins(rig: &Rig) -> Result<&'static str, String> {
    let script = "for _ in {1..40}; do head -n 1 < /dev/tcp/127.0.0.1/22 | grep ^SSH || exit; done";
    let ssh = rig.fleet.ssh(rig.subject()).map_err(message)?;
    match ssh.script(script, &[]).output().await {
        Ok(_) => Ok("sshd still answers after 40 abandoned logins"),
        Err(error) => Err(format!(
            "sshd stops answering after abandoned logins: {error}"
        )),
    }
}
