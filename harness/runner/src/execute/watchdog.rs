//! Detects changes that no step of the scenario caused, for example when another user of the host
//! stops a container. If a machine changes, the run stops. If an etcd member stops, that is only
//! reported.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_engine::failure::{Failure, Result};
use quorate_model::event::{Etcd, EventKind, Silence};
use quorate_model::{MachineName, State};

use crate::testbed::Testbed;

/// The time between two checks. It only delays the end of a run, not its verdict.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a fault may still affect its machine. kubelet restarts an etcd member within a minute.
const AFTERMATH: Duration = Duration::from_secs(60);
/// When each machine was last checked, and the proof of its state.
type LastChecked<'a> = BTreeMap<&'a MachineName, (Instant, String)>;

/// Awaits `work`, but fails if a machine changes and no step caused it, or if `host_failure` ends.
pub(super) async fn guard(
    testbed: &Testbed,
    host_failure: impl Future<Output = String>,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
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
        reason = host_failure => return Err(Failure::Broken(reason)),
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
