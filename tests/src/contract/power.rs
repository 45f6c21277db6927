//! Tests `halt`, `kill` and `start`.

use std::time::{Duration, Instant};

use quorate_model::model::State;

use super::findings::{Findings, Point};
use super::rig::{Rig, message};
use super::start::{address, hostname};

const HALT: [Point; 2] = [Point::HaltIsClean, Point::HaltReported];
const KILL: [Point; 6] = [
    Point::KillAtOnce,
    Point::KillIsAbrupt,
    Point::KillReported,
    Point::DiskSurvives,
    Point::RestartReported,
    Point::IdentityKept,
];
/// How long a machine may answer after it was killed. A clean shutdown takes longer.
const AT_ONCE: Duration = Duration::from_secs(1);
/// How long to watch it for that.
const WATCHED: Duration = Duration::from_secs(6);

/// Halts the machine. This also proves that the test service notices a clean shutdown, which
/// `check_kill` relies on.
pub(super) async fn check_halt(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = halted(rig, findings).await {
        findings.not_reached(&HALT, &reason);
    }
}

async fn halted(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    prepare(rig, "before the halt").await?;
    rig.fleet
        .halt(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(Point::HaltReported, rig.expect_state(State::Stopped).await);
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(Point::HaltReported, rig.expect_state(State::Running).await);
    let after = inspect(rig).await?;
    findings.add(
        Point::HaltIsClean,
        match after.stopped_cleanly {
            true => Ok("its test service was stopped cleanly"),
            false => Err("its test service was not stopped cleanly"),
        },
    );
    Ok(())
}

/// Kills the machine and starts it again.
pub(super) async fn check_kill(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = killed(rig, findings).await {
        findings.not_reached(&KILL, &reason);
    }
}

async fn killed(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let token = format!("before the kill of {}", rig.site.run);
    prepare(rig, &token).await?;
    rig.wait_for_reachable(true, Duration::from_secs(5)).await?;
    let before = rig.expect_state(State::Running).await?;
    let asked = Instant::now();
    rig.fleet
        .kill(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let call = asked.elapsed();
    findings.add(Point::KillAtOnce, at_once(rig, call).await);
    findings.add(Point::KillReported, rig.expect_state(State::Stopped).await);
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let after = inspect(rig).await?;
    findings.add(
        Point::KillIsAbrupt,
        match after.stopped_cleanly {
            true => Err("its test service was stopped cleanly"),
            false => Ok("its test service was not stopped cleanly"),
        },
    );
    findings.add(
        Point::DiskSurvives,
        match after.kept == token {
            true => Ok("a synced file is unchanged".to_owned()),
            false => Err(format!(
                "a synced file contains {:?}, not {token:?}",
                after.kept
            )),
        },
    );
    findings.add(
        Point::RestartReported,
        restarted(rig, &before, after.new_boot).await,
    );
    findings.add(Point::IdentityKept, address(rig, rig.subject()).await);
    findings.add(Point::IdentityKept, hostname(rig, rig.subject()).await);
    Ok(())
}

/// Whether the witness cannot reach the machine soon after the kill.
async fn at_once(rig: &Rig, call: Duration) -> Result<String, String> {
    let gone = rig.wait_for_reachable(false, WATCHED).await?;
    let seen = format!(
        "the kill took {:.1} s, and {:.1} s later the machine did not answer",
        call.as_secs_f64(),
        gone.as_secs_f64()
    );
    if gone <= AT_ONCE { Ok(seen) } else { Err(seen) }
}

async fn restarted(rig: &Rig, before: &str, new_boot: bool) -> Result<String, String> {
    if !new_boot {
        return Err("its memory was not cleared".to_owned());
    }
    let after = rig.expect_state(State::Running).await?;
    match after == before {
        true => Err(format!(
            "the provider reports the same as before the kill: {after}"
        )),
        false => Ok(after),
    }
}

async fn prepare(rig: &Rig, token: &str) -> Result<(), String> {
    rig.script(rig.subject(), include_str!("prepare.sh"), &[token])
        .await
        .map(drop)
}

struct Inspected {
    kept: String,
    stopped_cleanly: bool,
    new_boot: bool,
}

async fn inspect(rig: &Rig) -> Result<Inspected, String> {
    let output = rig
        .script(rig.subject(), include_str!("inspect.sh"), &[])
        .await?;
    let value = |name: &str| {
        let line = output
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        line.map(str::to_owned)
            .ok_or_else(|| format!("inspect.sh did not print {name}: {output:?}"))
    };
    Ok(Inspected {
        kept: value("kept")?,
        stopped_cleanly: value("stopped")? == "cleanly",
        new_boot: value("boot")? == "new",
    })
}
