//! Tests machine removal, including machines that Vagrant created only partially.

use std::time::{Duration, Instant};

use quorate_model::State;
use rustix::process::{Signal, kill_process};

use super::findings::{Findings, Requirement};
use super::rig::{Rig, message};
use crate::host;
use crate::host::Resources;

const DESTROY: [Requirement; 2] = [
    Requirement::DestroyLeavesNothing,
    Requirement::DestroyReported,
];
const HALF_CREATED: [Requirement; 2] = [
    Requirement::HalfCreatedFound,
    Requirement::HalfCreatedRemoved,
];
/// How long Vagrant may take to create its first machine.
const CREATION_TIMEOUT: Duration = Duration::from_secs(120);

/// Removes the machines the way a run does, and checks that nothing remains.
pub(super) async fn check_destroy(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = destroyed(rig, findings).await {
        findings.not_reached(&DESTROY, &reason);
    }
}

async fn destroyed(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let id = rig.id()?;
    let resources = Resources::of(rig.real_provider.name(), &rig.site.prefix());
    if resources.list().is_empty() {
        return Err(format!(
            "the machines are running, but no resource name contains {}",
            rig.site.prefix()
        ));
    }
    rig.fleet.close().await;
    let removed = rig.remove_with(rig.provider()).await;
    findings.add(
        Requirement::DestroyLeavesNothing,
        removed.map(|()| "removal succeeded").map_err(message),
    );
    findings.add(
        Requirement::DestroyLeavesNothing,
        nothing_left(rig, &resources).await,
    );
    let observed = rig.provider().state(&id).await.map_err(message)?;
    findings.add(
        Requirement::DestroyReported,
        match observed.state {
            State::Absent => Ok(observed.proof),
            state => Err(format!(
                "{id} is gone, but the provider reports it as {state}: {}",
                observed.proof
            )),
        },
    );
    Ok(())
}

async fn nothing_left(rig: &Rig, resources: &Resources) -> Result<String, String> {
    let left = resources.list();
    let listed = rig
        .provider()
        .list(&rig.site.prefix())
        .await
        .map_err(message)?;
    match (left.as_slice(), listed.as_slice()) {
        ([], []) => Ok(format!("no {}", resources.kinds())),
        ([], listed) => Err(format!(
            "no resources remain, but the provider lists {}",
            listed.join(", ")
        )),
        (left, listed) => Err(format!(
            "leaked resources: {} (the provider lists {})",
            left.join(", "),
            listed.len()
        )),
    }
}

/// Kills Vagrant in the middle of `vagrant up`, and checks that its machines can be removed.
pub(super) async fn check_half_created(rig: &Rig, findings: &mut Findings) {
    if let Err(reason) = half_created(rig, findings).await {
        findings.not_reached(&HALF_CREATED, &reason);
    }
}

async fn half_created(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let resources = Resources::of(rig.real_provider.name(), &rig.site.prefix());
    let (up, killed) = tokio::join!(rig.up(), kill_vagrant(rig, &resources));
    let existing = killed?;
    if up.is_ok() {
        return Err("Vagrant finished before it could be killed".to_owned());
    }
    let listed = rig
        .provider()
        .list(&rig.site.prefix())
        .await
        .map_err(message)?;
    let names = existing
        .iter()
        .filter(|name| name.contains(rig.site.prefix().as_str()));
    let missed: Vec<&String> = names
        .filter(|name| !listed.iter().any(|listed| listed.contains(name.as_str())))
        .collect();
    findings.add(
        Requirement::HalfCreatedFound,
        match missed.is_empty() {
            true => Ok(listed.join(", ")),
            false => Err(format!(
                "{missed:?} exists, but the provider only lists {listed:?}"
            )),
        },
    );
    let removed = rig.remove_with(rig.provider()).await;
    findings.add(
        Requirement::HalfCreatedRemoved,
        removed.map(|()| "removal succeeded").map_err(message),
    );
    findings.add(
        Requirement::HalfCreatedRemoved,
        nothing_left(rig, &resources).await,
    );
    Ok(())
}

/// Kills all Vagrant processes as soon as a machine exists, and returns the resources at that
/// point.
async fn kill_vagrant(rig: &Rig, resources: &Resources) -> Result<Vec<String>, String> {
    let started = Instant::now();
    let timeout = rig.fleet.timeout(CREATION_TIMEOUT);
    while !resources.list().iter().any(|name| {
        rig.fleet
            .machines()
            .any(|machine| name.contains(&rig.site.name(&machine.name)))
    }) {
        if started.elapsed() > timeout || rig.cancel.is_cancelled() {
            return Err(format!(
                "Vagrant created nothing within {timeout:?}:\n{}",
                rig.vagrant_output()
            ));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let variable = format!("VAGRANT_CWD={}", rig.vagrant_directory().display());
    // Vagrant may start more processes in the meantime.
    while let processes = host::processes_with(&variable)
        && !processes.is_empty()
    {
        for (process, _) in processes {
            // The process may have exited already.
            let _ = kill_process(process, Signal::KILL);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(resources.list())
}
