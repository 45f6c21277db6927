//! Tests `halt`, `kill` and `start`.

use std::time::{Duration, Instant};

use quorate_model::State;
use quorate_remote::power::PowerCutBarrier;

use super::findings::{Finding, Findings, Point};
use super::peer;
use super::rig::{Rig, message};
use super::start::{address, hostname};

const HALT: [Point; 4] = [
    Point::HaltSaysGoodbye,
    Point::HaltKeepsFiles,
    Point::HaltIsClean,
    Point::HaltReported,
];
const KILL: [Point; 9] = [
    Point::KillIsSilent,
    Point::UnsyncedIsLost,
    Point::NewBootId,
    Point::KillAtOnce,
    Point::KillIsAbrupt,
    Point::KillReported,
    Point::DiskSurvives,
    Point::RestartReported,
    Point::IdentityKept,
];
/// How long a machine may answer after it was killed. A clean shutdown takes longer.
const PARALLEL: Duration = Duration::from_secs(1);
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
    let token = "before the halt";
    prepare(rig, token).await?;
    rig.fleet
        .halt(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(
        Point::HaltSaysGoodbye,
        peer::feels(rig, peer::GOODBYE).await,
    );
    findings.add(Point::HaltReported, rig.expect_state(State::Stopped).await);
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(Point::HaltReported, rig.expect_state(State::Running).await);
    let after = inspect(rig, token).await?;
    findings.add(Point::HaltKeepsFiles, files(&after.unsynced, "3 of 3"));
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
        .kill(rig.subject(), PowerCutBarrier::default(), &rig.cancel)
        .await
        .map_err(message)?;
    let call = asked.elapsed();
    findings.add(Point::KillAtOnce, at_once(rig, call).await);
    findings.add(Point::KillIsSilent, peer::feels(rig, peer::SILENCE).await);
    findings.add(Point::KillReported, rig.expect_state(State::Stopped).await);
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let after = inspect(rig, &token).await?;
    findings.add(
        Point::KillIsAbrupt,
        match after.stopped_cleanly {
            true => Err("its test service was stopped cleanly"),
            false => Ok("its test service was not stopped cleanly"),
        },
    );
    findings.add(Point::DiskSurvives, files(&after.synced, "3 of 3"));
    findings.add(Point::UnsyncedIsLost, files(&after.unsynced, "0 of 3"));
    findings.add(
        Point::NewBootId,
        after
            .new_boot_id
            .then_some("it has changed")
            .ok_or("it is the same"),
    );
    findings.add(
        Point::RestartReported,
        restarted(rig, &before, after.new_boot).await,
    );
    findings.add(Point::IdentityKept, address(rig, rig.subject()).await);
    findings.add(Point::IdentityKept, hostname(rig, rig.subject()).await);
    Ok(())
}

fn files(intact: &str, expected: &str) -> Result<String, String> {
    let seen = format!("{intact} are intact (in /var, outside of it, and on a volume)");
    if intact == expected {
        Ok(seen)
    } else {
        Err(seen)
    }
}

/// Tries to kill a container that has another file system where one of its disks should be.
pub(super) async fn check_foreign_disks(rig: &Rig, findings: &mut Findings) {
    if !rig.machines.in_containers() {
        let reason = "virtual machines cannot reach the file systems of the host";
        return findings.record(
            Point::KillSparesHost,
            Finding::NotOffered(reason.to_owned()),
        );
    }
    for kind in ["tmpfs", "ext4"] {
        findings.add(Point::KillSparesHost, refused(rig, kind).await);
    }
}

async fn refused(rig: &Rig, kind: &str) -> Result<String, String> {
    let script = include_str!("scratch.sh");
    rig.script(rig.subject(), script, &["cover", kind]).await?;
    let kill = rig
        .fleet
        .kill(rig.subject(), PowerCutBarrier::default(), &rig.cancel);
    let refusal = kill
        .await
        .err()
        .ok_or(format!("it stopped a foreign {kind}"))?
        .to_string();
    rig.script(rig.subject(), script, &["uncover"]).await?;
    if refusal.contains("refusing to stop /var/covered") {
        Ok(refusal)
    } else {
        Err(refusal)
    }
}

/// Whether the witness cannot reach the machine soon after the kill.
async fn at_once(rig: &Rig, call: Duration) -> Result<String, String> {
    let gone = rig.wait_for_reachable(false, WATCHED).await?;
    let seen = format!(
        "the kill took {:.1} s, and {:.1} s later the machine did not answer",
        call.as_secs_f64(),
        gone.as_secs_f64()
    );
    if gone <= PARALLEL {
        Ok(seen)
    } else {
        Err(seen)
    }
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
    peer::connect(rig).await?;
    rig.script(rig.subject(), include_str!("prepare.sh"), &[token])
        .await
        .map(drop)
}

struct Inspected {
    synced: String,
    unsynced: String,
    new_boot_id: bool,
    stopped_cleanly: bool,
    new_boot: bool,
}

async fn inspect(rig: &Rig, token: &str) -> Result<Inspected, String> {
    let output = rig
        .script(rig.subject(), include_str!("inspect.sh"), &[token])
        .await?;
    let value = |name: &str| {
        let line = output
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        line.map(str::to_owned)
            .ok_or_else(|| format!("inspect.sh did not print {name}: {output:?}"))
    };
    Ok(Inspected {
        synced: value("synced")?,
        unsynced: value("unsynced")?,
        new_boot_id: value("id")? == "new",
        stopped_cleanly: value("stopped")? == "cleanly",
        new_boot: value("boot")? == "new",
    })
}
