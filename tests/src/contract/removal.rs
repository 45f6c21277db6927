//! Tests that machines are removed, including those that Vagrant has not finished creating.

use std::time::{Duration, Instant};

use quorate_model::State;
use rustix::process::{Signal, kill_process};

use super::findings::{Findings, Point};
use super::rig::{Rig, message};
use crate::host;
use crate::host::Resources;

const DESTROY: [Point; 2] = [Point::DestroyLeavesNothing, Point::DestroyReported];
const HALF_CREATED: [Point; 2] = [Point::HalfCreatedFound, Point::HalfCreatedRemoved];
/// How long Vagrant may take to create something.
const CREATION_TIMEOUT: Duration = Duration::from_secs(120);

/// Removes the machines as a run does.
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
            "the machines are running, but this test finds nothing called {}",
            rig.site.prefix()
        ));
    }
    rig.fleet.close().await;
    let removed = rig.remove_with(rig.provider()).await;
    findings.add(
        Point::DestroyLeavesNothing,
        removed.map(|()| "it was removed").map_err(message),
    );
    findings.add(
        Point::DestroyLeavesNothing,
        nothing_left(rig, &resources).await,
    );
    let observed = rig.provider().state(&id).await.map_err(message)?;
    findings.add(
        Point::DestroyReported,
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
            "nothing is left, but the provider lists {}",
            listed.join(", ")
        )),
        (left, listed) => Err(format!(
            "left behind: {} (the provider lists {})",
            left.join(", "),
            listed.len()
        )),
    }
}

/// Kills Vagrant as soon as it has created something.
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
        Point::HalfCreatedFound,
        match missed.is_empty() {
            true => Ok(listed.join(", ")),
            false => Err(format!(
                "{missed:?} exists, but the provider only lists {listed:?}"
            )),
        },
    );
    let removed = rig.remove_with(rig.provider()).await;
    findings.add(
        Point::HalfCreatedRemoved,
        removed.map(|()| "it was removed").map_err(message),
    );
    findings.add(
        Point::HalfCreatedRemoved,
        nothing_left(rig, &resources).await,
    );
    Ok(())
}

/// Waits until Vagrant has created something, kills all its processes, and returns what exists
/// then.
async fn kill_vagrant(rig: &Rig, resources: &Resources) -> Result<Vec<String>, String> {
    let started = Instant::now();
    let timeout = rig.fleet.timeout(CREATION_TIMEOUT);
    while !resources.list().iter().any(|name| {
        rig.fleet
            .machines()
            .any(|it| name.contains(&rig.site.name(&it.name)))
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
            // It may have ended already.
            let _ = kill_process(process, Signal::KILL);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(resources.list())
}
