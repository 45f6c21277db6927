//! `kill`, `stop`, `start`, `reboot`, `crash` and `pause`: the power of machines,
//! switched by their provider. Machines that nobody can switch from outside can still restart
//! themselves.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use quorate_model::{FaultAction, MachineName, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::PowerReport;
use quorate_remote::process::ProcessError;
use quorate_syntax::Field;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::definition::{Confirmation, FaultSpec};
use super::error::{FaultError, Result};
use super::key::{Key, Shape};
use super::tools::FaultTools;
use super::{in_pods, restore};
use crate::constructors;

pub(super) static KILL: Key = Key::machines(
    "kill: master2",
    "Cut the power to machines",
    FaultAction::Kill,
    spec,
);
pub(super) static STOP: Key = Key::machines(
    "stop: master2",
    "Shut machines down cleanly",
    FaultAction::Stop,
    spec,
);
pub(super) static START: Key = Key::machines(
    "start: master2",
    "Power machines on after `kill` or `stop`",
    FaultAction::Start,
    spec,
);
pub(super) static REBOOT: Key = Key::machines(
    "reboot: master2",
    "Shut machines down cleanly and power them on again",
    FaultAction::Reboot,
    spec,
);
pub(super) static CRASH: Key = Key::machines(
    "crash: master2",
    "Restart machines at once, as after a crash: nothing is shut down, and files may be incomplete",
    FaultAction::Crash,
    spec,
);
pub(super) static PAUSE: Key = Key {
    field: Field::required(
        "pause: master2",
        "Freeze machines or pods: nothing in them runs",
        || PAUSE.short_schema(),
    ),
    what: "`pause`",
    fields: &[in_pods::ON, in_pods::PODS],
    value: Shape::Short("on", |given, problems| {
        in_pods::decode(FaultAction::Pause, given, problems)
    }),
    spec: |verb| in_pods::spec(verb, spec),
};

/// How long a machine may take to change its state after it was switched.
const SETTLE: Duration = Duration::from_secs(30);
/// How long to wait for an answer from a machine that restarts itself.
const GONE_AFTER: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(250);

fn spec(verb: &FaultAction) -> Option<FaultSpec> {
    let off = |key: &Key| {
        let how = "switches the machine off through its provider or your own commands";
        FaultSpec {
            inverse: Some(FaultAction::Start),
            ..FaultSpec::from_outside(key.name(), how)
        }
    };
    let (requires, spec) = match verb {
        FaultAction::Kill => (Capability::Power, off(&KILL)),
        FaultAction::Stop => (Capability::Power, off(&STOP)),
        FaultAction::Pause => {
            let lasting = FaultSpec::from_outside(
                PAUSE.name(),
                "freezes the machine through its provider; `restore` corrects its clock",
            );
            (
                Capability::Pause,
                FaultSpec {
                    inverse: Some(FaultAction::Resume),
                    ..lasting
                },
            )
        }
        FaultAction::Resume => (Capability::Pause, restore::spec()),
        FaultAction::Reboot => (Capability::Restart, FaultSpec::brief(REBOOT.name())),
        FaultAction::Crash => (Capability::Restart, FaultSpec::brief(CRASH.name())),
        FaultAction::Start => (Capability::Power, FaultSpec::brief(START.name())),
        _ => return None,
    };
    Some(FaultSpec {
        requires: Some(requires),
        inject: Some(|tools, machine, verb| Box::pin(switch(tools, machine, verb))),
        ..spec
    })
}

/// Switches a machine as the verb says, and waits until it is in the new state.
async fn switch(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Confirmation> {
    let name = spec(verb).expect("only verbs of this module get here").name;
    let restarts = matches!(verb, FaultAction::Reboot | FaultAction::Crash);
    if restarts && !tools.fleet.can([machine], Capability::Power).await {
        return restart_from_inside(tools, machine, verb).await;
    }
    let (from, to) = match verb {
        FaultAction::Start => (State::Stopped, State::Running),
        FaultAction::Resume => (State::Paused, State::Running),
        FaultAction::Pause => (State::Running, State::Paused),
        FaultAction::Reboot | FaultAction::Crash => (State::Running, State::Running),
        _ => (State::Running, State::Stopped),
    };
    let before = match (verb, tools.step) {
        (FaultAction::Start, None) => state_after_shutdown(tools, machine).await?,
        _ => tools
            .fleet
            .state(machine, tools.cancel)
            .await
            .map_err(|error| FaultError::from(error).refused())?,
    };
    if before.state == to && tools.step.is_none() {
        tools.fleet.record_state(machine, before);
        return Err(FaultError::Gone(format!("{machine} was already {to}")));
    }
    if before.state != from {
        let proof = before.proof;
        return Err(FaultError::Refused(format!(
            "`{name}` would do nothing to {machine}: {proof}"
        )));
    }
    let begun = Timestamp::now();
    if restarts {
        // If this ends halfway, the machine is off.
        tools.active.begin(machine, &FaultAction::Kill)?;
    }
    let switched = tell_provider(tools, machine, verb).await;
    if restarts && switched.is_ok() {
        tools.active.forget(machine, &FaultAction::Kill);
    }
    // What failed or was interrupted may have happened halfway.
    let uncancelled = CancellationToken::new();
    let cancel = if switched.is_ok() {
        tools.cancel
    } else {
        &uncancelled
    };
    let observed = settled(tools, machine, to, cancel).await;
    if let Some(observed) = observed
        .as_ref()
        .ok()
        .filter(|observed| observed.proof != before.proof)
    {
        tools.fleet.record_state(machine, observed.clone());
    }
    let cut = switched?;
    let PowerReport { state, proof, .. } = observed?;
    // Every boot has its own time in the proof, so a reboot that changed nothing did not happen.
    if state != to || proof == before.proof {
        return Err(FaultError::Other(format!(
            "`{name}` had no effect on {machine}: {proof}"
        )));
    }
    let proof = cut
        .into_iter()
        .chain([proof])
        .collect::<Vec<_>>()
        .join("; ");
    Ok(Confirmation { begun, proof })
}

/// Returns the proof of a power cut, if there is more than the new state of the machine.
async fn tell_provider(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Option<String>, MachineError> {
    let fleet = tools.fleet;
    let cancel = tools.cancel;
    let mut proof = None;
    match verb {
        FaultAction::Kill | FaultAction::Crash => {
            proof = fleet.kill(machine, tools.together.take(), cancel).await?;
        }
        FaultAction::Stop | FaultAction::Reboot => fleet.halt(machine, cancel).await?,
        FaultAction::Pause => fleet.pause(machine, cancel).await?,
        FaultAction::Resume => fleet.resume(machine, cancel).await?,
        _ => {}
    }
    // Checks must know that the machine is off while the step is still under way.
    if matches!(verb, FaultAction::Reboot | FaultAction::Crash)
        && let Ok(off) = fleet.state(machine, cancel).await
    {
        fleet.record_state(machine, off);
    }
    if matches!(
        verb,
        FaultAction::Start | FaultAction::Reboot | FaultAction::Crash
    ) {
        fleet.start(machine, cancel).await?;
    }
    Ok(proof)
}

/// The state of a machine that a killed run may have told to shut down. It may still be doing so.
async fn state_after_shutdown(
    tools: &FaultTools<'_>,
    machine: &MachineName,
) -> Result<PowerReport> {
    loop {
        let observed = tools.fleet.state(machine, tools.cancel).await?;
        let stays = async {
            // On a running machine, this only connects.
            tools.fleet.start(machine, tools.cancel).await.is_ok()
                && tools
                    .script(
                        machine,
                        "is it shutting down",
                        "systemctl is-system-running || true",
                        &[],
                    )
                    .await
                    .is_ok_and(|doing| doing != "stopping")
        };
        if observed.state != State::Running || stays.await {
            return Ok(observed);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The state of a machine, once it is the wanted one. The user's own commands may return before.
async fn settled(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    wanted: State,
    cancel: &CancellationToken,
) -> Result<PowerReport, MachineError> {
    let end = Instant::now() + SETTLE;
    loop {
        let observed = tools.fleet.state(machine, cancel).await?;
        if observed.state == wanted || Instant::now() > end {
            return Ok(observed);
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn restart_from_inside(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Confirmation> {
    // In a container, only the first process is new.
    let read = r#"echo "boot $(cat /proc/sys/kernel/random/boot_id), first process $(cut -d ' ' -f 22 /proc/1/stat)""#;
    let before = tools.script(machine, "look at the boot", read, &[]).await?;
    let restart: &[&str] = match verb {
        FaultAction::Crash => &["reboot", "--force", "--force", "--no-sync"],
        _ => &["systemctl", "reboot"],
    };
    tools.together.take().ready().await;
    let begun = Timestamp::now();
    let restart = tools
        .fleet
        .ssh(machine)?
        .command(restart)
        .deadline(GONE_AFTER);
    match restart.run_async(tools.cancel).await {
        // ssh returns 255 if the connection ends, which may happen before the command does.
        Err(error @ ProcessError::Status { status, .. })
            if status.code().is_some_and(|code| code != 255) =>
        {
            return Err(FaultError::Other(format!("{machine}: {error}")));
        }
        _ => {}
    }
    // The step has a time limit.
    while !tools.cancel.is_cancelled() {
        // This only connects again. The machine may still be shutting down, or need minutes to
        // boot.
        if tools.fleet.start(machine, tools.cancel).await.is_ok()
            && let Ok(proof) = tools.script(machine, "look at the boot", read, &[]).await
            && proof != before
        {
            return Ok(Confirmation { begun, proof });
        }
        tokio::time::sleep(POLL).await;
    }
    Err(FaultError::Other(format!(
        "interrupted before {machine} was back"
    )))
}

impl constructors::Fault {
    /// Cuts the power to machines. [`start`](Self::start) reverts it.
    ///
    /// YAML: `kill: master2`
    pub fn kill(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "kill": on.into() }))
    }

    /// Shuts machines down cleanly. [`start`](Self::start) reverts it.
    ///
    /// YAML: `stop: master2`
    pub fn stop(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "stop": on.into() }))
    }

    /// Powers machines on after [`kill`](Self::kill) or [`stop`](Self::stop).
    ///
    /// YAML: `start: master2`
    pub fn start(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "start": on.into() }))
    }

    /// Shuts machines down cleanly and powers them on again.
    ///
    /// YAML: `reboot: master2`
    pub fn reboot(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "reboot": on.into() }))
    }

    /// Restarts machines at once, as after a crash. Nothing is shut down, and files may be
    /// incomplete.
    ///
    /// YAML: `crash: master2`
    pub fn crash(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "crash": on.into() }))
    }

    /// Freezes machines or pods: nothing in them runs. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `pause: master2`
    pub fn pause(on: impl Into<constructors::MachinesOrPods>) -> Self {
        Self(json!({ "pause": on.into() }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::kill("master2"),
            Fault::stop("master2"),
            Fault::start("master2"),
            Fault::reboot("master2"),
            Fault::crash("master2"),
            Fault::pause("master2"),
        ];
        assert_documented(include_str!("power.rs"), &values);
    }
}
