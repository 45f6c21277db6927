//! Detects changes that no step of the scenario caused, for example when another user of the host
//! stops a container. If a machine changes, the run stops. If an etcd member stops, that is only
//! reported. The run also stops if the host has no space left for the disks of the machines.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_engine::failure::{Failure, Result};
use quorate_model::event::{Etcd, EventKind, Silence};
use quorate_model::problem::Problem;
use quorate_model::{MachineName, State};

use super::testbed::Testbed;

/// The time between two checks. It only delays the end of a run, not its verdict.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a fault may still affect its machine. kubelet restarts an etcd member within a minute.
const AFTERMATH: Duration = Duration::from_secs(60);
/// The time between two looks at the free space of the host.
const SPACE_INTERVAL: Duration = Duration::from_millis(200);
/// With fewer free bytes than this, the disk of the host may have been full between two looks.
const RESERVE: u64 = 256 << 20;
/// When each machine was last checked, and the proof of its state.
type LastChecked<'a> = BTreeMap<&'a MachineName, (Instant, String)>;

/// Awaits `work`, but fails if a machine changes and no step caused it.
pub(super) async fn guard(testbed: &Testbed, work: impl Future<Output = Result<()>>) -> Result<()> {
    let mut known = LastChecked::new();
    let watched = async {
        loop {
            if let Some(change) = unexpected_change(testbed, &mut known).await {
                return change;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    };
    let faults = testbed.faults(None, &testbed.cancel);
    let ended = tokio::select! {
        ended = work => ended,
        change = watched => return Err(Failure::Broken(change)),
        full = full_host(testbed) => return Err(Failure::Broken(full)),
        never = report_stopped_members(testbed) => match never {},
        never = faults.renew_leases() => match never {},
        never = faults.keep_looking_up() => match never {},
        never = faults.await_runtimes() => match never {},
    };
    // The cluster is neither to blame nor to praise if somebody else has just switched off a
    // machine.
    match ended {
        Ok(()) | Err(Failure::Failed(_) | Failure::Violated(_)) => {
            unexpected_change(testbed, &mut known)
                .await
                .map_or(ended, |change| Err(Failure::Broken(change)))
        }
        Err(_) => ended,
    }
}

/// Waits until the host runs out of space. Machines then get I/O errors although their own disks
/// are not full.
async fn full_host(testbed: &Testbed) -> String {
    if let Some(built) = &testbed.built
        && let Some(folder) = built.provider.storage().await
    {
        loop {
            if let Some(problem) = lack_of_space(&folder, RESERVE) {
                return problem.into();
            }
            tokio::time::sleep(SPACE_INTERVAL).await;
        }
    }
    std::future::pending().await
}

/// Says so if the disk of a folder has fewer than `reserve` bytes left.
fn lack_of_space(folder: &Path, reserve: u64) -> Option<Problem> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    (free < reserve).then(|| {
        Problem::new(
            format!(
                "the disk of this host is full: {} has only {} MiB left for the machines",
                folder.display(),
                free >> 20
            ),
            "free some space, for example with `quorate clean --unused-for 7d`",
        )
    })
}

/// Checks all machines. Returns a change since the last check that no step caused, if there is one.
async fn unexpected_change<'a>(
    testbed: &'a Testbed,
    known: &mut LastChecked<'a>,
) -> Option<String> {
    let Testbed {
        fleet,
        active,
        cancel,
        ..
    } = testbed;
    let now = Instant::now();
    let states = fleet.machines().map(|machine| async move {
        let observed = fleet.state(&machine.name, cancel).await;
        Some((&machine.name, observed.ok()?))
    });
    // A state that cannot be read now is read the next time.
    for (name, observed) in join_all(states).await.into_iter().flatten() {
        let before = known.insert(name, (now, observed.proof.clone()));
        let seen = before.as_ref().is_some_and(|(at, proof)| {
            *proof == observed.proof || active.touched(name, at.elapsed())
        });
        let expected = seen
            || match observed.state {
                State::Running => before.is_none(),
                State::Stopped | State::Absent => active.switched_off(name),
                State::Paused => active.paused(name),
            };
        if !expected {
            let change = match observed.state {
                State::Running => "was restarted".to_owned(),
                state => format!("is {state}"),
            };
            let hint = if observed.killed {
                " (perhaps the host ran out of memory: see `dmesg`)"
            } else {
                ""
            };
            let message = format!(
                "{name} {change}, but not by this scenario{hint}: {}",
                observed.proof
            );
            fleet.record_state(name, observed);
            testbed.recorder.record(EventKind::Unexplained {
                machine: name.to_string(),
                message: message.clone(),
            });
            return Some(message);
        }
    }
    None
}

/// Reports etcd members that stop although no fault affects their machine.
async fn report_stopped_members(testbed: &Testbed) -> Infallible {
    let Testbed {
        fleet,
        active,
        recorder,
        ..
    } = testbed;
    let mut events = recorder.follow();
    let started = Instant::now();
    // Observers repeat what they see, but only the moment when a member stops is news.
    let mut stopped = BTreeSet::new();
    while let Some(event) = events.recv().await {
        let EventKind::Etcd(Etcd {
            machine,
            error,
            silence,
            ..
        }) = event.what
        else {
            continue;
        };
        let silence = silence.filter(|silence| matches!(silence, Silence::Down | Silence::Mute));
        let Some((silence, error)) = silence.zip(error) else {
            stopped.remove(&machine);
            continue;
        };
        let Some(name) = testbed
            .machine(&machine)
            .filter(|_| stopped.insert(machine.clone()))
        else {
            continue;
        };
        let aftermath = fleet.timeout(AFTERMATH).min(started.elapsed());
        // A member that does not answer may be waiting for others with a fault.
        let expected = match silence {
            Silence::Down => active.has_fault(name) || active.touched(name, aftermath),
            _ => !active.quiet(aftermath),
        };
        if !expected {
            let message = format!(
                "the etcd member on {machine} stopped, but this scenario did not stop it: {error}"
            );
            recorder.record(EventKind::Unexplained { machine, message });
        }
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_lacks_space_if_less_than_the_reserve_is_free() {
        let folder = std::env::temp_dir();
        assert_eq!(lack_of_space(&folder, 1), None);
        assert!(lack_of_space(&folder, u64::MAX).is_some());
    }
}
