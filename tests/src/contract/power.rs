//! Tests `halt`, `kill` and `start`.

use std::time::{Duration, Instant};

use quorate_model::State;
use quorate_remote::power::{PowerCutBarrier, PowerReport};

use super::findings::{Finding, Findings, Requirement};
use super::peer;
use super::rig::{Rig, message};
use super::start::{address, hostname};

const HALT: [Requirement; 4] = [
    Requirement::HaltClosesConnections,
    Requirement::HaltKeepsFiles,
    Requirement::HaltIsClean,
    Requirement::HaltReported,
];
const KILL: [Requirement; 9] = [
    Requirement::KillIsSilent,
    Requirement::UnsyncedIsLost,
    Requirement::NewBootId,
    Requirement::KillIsImmediate,
    Requirement::KillIsAbrupt,
    Requirement::KillReported,
    Requirement::DiskSurvives,
    Requirement::RestartReported,
    Requirement::IdentityKept,
];
/// How long a machine may stay reachable after a kill. A clean shutdown takes longer than this.
const MAX_KILL_DELAY: Duration = Duration::from_secs(1);
/// How long to wait for a killed machine to become unreachable.
const KILL_TIMEOUT: Duration = Duration::from_secs(6);

/// Halts the machine and starts it again. This also shows that the test service detects a clean
/// shutdown, which `check_kill` relies on.
pub(super) async fn check_halt(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe_halt(rig, findings).await {
        findings.not_reached(&HALT, &reason);
    }
}

async fn observe_halt(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let token = "before the halt";
    prepare(rig, token).await?;
    rig.fleet
        .halt(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(
        Requirement::HaltClosesConnections,
        peer::expect_connections(rig, peer::CLOSED).await,
    );
    findings.add(
        Requirement::HaltReported,
        rig.expect_state(State::Stopped).await,
    );
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    findings.add(
        Requirement::HaltReported,
        rig.expect_state(State::Running).await,
    );
    let after = inspect(rig, token).await?;
    findings.add(
        Requirement::HaltKeepsFiles,
        expect_intact(&after.unsynced, "3 of 3"),
    );
    findings.add(
        Requirement::HaltIsClean,
        match after.stopped_cleanly {
            true => Ok("the test service was stopped cleanly"),
            false => Err("the test service was not stopped cleanly"),
        },
    );
    Ok(())
}

/// Kills the machine and starts it again.
pub(super) async fn check_kill(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = observe_kill(rig, findings).await {
        findings.not_reached(&KILL, &reason);
    }
}

async fn observe_kill(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let token = format!("before the kill of {}", rig.site.run);
    prepare(rig, &token).await?;
    rig.wait_for_reachable(true, Duration::from_secs(5)).await?;
    let before = rig.expect_report(State::Running).await?;
    let started = Instant::now();
    rig.fleet
        .kill(rig.subject(), PowerCutBarrier::default(), &rig.cancel)
        .await
        .map_err(message)?;
    let call = started.elapsed();
    findings.add(
        Requirement::KillIsImmediate,
        expect_immediate_kill(rig, call).await,
    );
    findings.add(
        Requirement::KillIsSilent,
        peer::expect_connections(rig, peer::SILENT).await,
    );
    findings.add(
        Requirement::KillReported,
        rig.expect_state(State::Stopped).await,
    );
    rig.fleet
        .start(rig.subject(), &rig.cancel)
        .await
        .map_err(message)?;
    let after = inspect(rig, &token).await?;
    findings.add(
        Requirement::KillIsAbrupt,
        match after.stopped_cleanly {
            true => Err("the test service was stopped cleanly"),
            false => Ok("the test service was not stopped cleanly"),
        },
    );
    findings.add(
        Requirement::DiskSurvives,
        expect_intact(&after.synced, "3 of 3"),
    );
    findings.add(
        Requirement::UnsyncedIsLost,
        expect_intact(&after.unsynced, "0 of 3"),
    );
    findings.add(
        Requirement::NewBootId,
        after
            .new_boot_id
            .then_some("the boot ID changed")
            .ok_or("the boot ID is unchanged"),
    );
    findings.add(
        Requirement::RestartReported,
        expect_restart_reported(rig, &before, after.new_boot).await,
    );
    findings.add(Requirement::IdentityKept, address(rig, rig.subject()).await);
    findings.add(
        Requirement::IdentityKept,
        hostname(rig, rig.subject()).await,
    );
    Ok(())
}

fn expect_intact(intact: &str, expected: &str) -> Result<String, String> {
    let observed = format!("{intact} files are intact (in /var, in /opt, and on a volume)");
    if intact == expected {
        Ok(observed)
    } else {
        Err(observed)
    }
}

/// Checks that a kill is refused if a foreign file system is mounted over a container's disk.
pub(super) async fn check_foreign_disks(rig: &Rig, findings: &mut Findings) {
    if !rig.machines.in_containers() {
        let reason = "virtual machines cannot access the host's file systems";
        return findings.record(
            Requirement::KillSparesHost,
            Finding::Unsupported(reason.to_owned()),
        );
    }
    for kind in ["tmpfs", "ext4"] {
        findings.add(
            Requirement::KillSparesHost,
            expect_kill_refused(rig, kind).await,
        );
    }
}

async fn expect_kill_refused(rig: &Rig, kind: &str) -> Result<String, String> {
    let script = include_str!("scratch.sh");
    rig.script(rig.subject(), script, &["cover", kind]).await?;
    let kill = rig
        .fleet
        .kill(rig.subject(), PowerCutBarrier::default(), &rig.cancel);
    let refusal = kill
        .await
        .err()
        .ok_or(format!("the kill stopped a foreign {kind} file system"))?
        .to_string();
    rig.script(rig.subject(), script, &["uncover"]).await?;
    if refusal.contains("refusing to stop /var/covered") {
        Ok(refusal)
    } else {
        Err(refusal)
    }
}

/// Checks that the subject becomes unreachable within [`MAX_KILL_DELAY`].
async fn expect_immediate_kill(rig: &Rig, call: Duration) -> Result<String, String> {
    let gone = rig.wait_for_reachable(false, KILL_TIMEOUT).await?;
    let observed = format!(
        "the kill took {:.1} s, and the machine was unreachable {:.1} s later",
        call.as_secs_f64(),
        gone.as_secs_f64()
    );
    if gone <= MAX_KILL_DELAY {
        Ok(observed)
    } else {
        Err(observed)
    }
}

async fn expect_restart_reported(
    rig: &Rig,
    before: &PowerReport,
    new_boot: bool,
) -> Result<String, String> {
    if !new_boot {
        return Err("the machine's /run was not cleared".to_owned());
    }
    let after = rig.expect_report(State::Running).await?;
    match after == *before {
        true => Err(format!(
            "the provider reports the same as before the kill: {}",
            after.proof
        )),
        false => Ok(after.proof),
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
