//! `kill`, `stop`, `start`, `reboot`, `crash` and `pause`: the power of machines,
//! switched by their provider. Machines that nobody can switch from outside can still restart
//! themselves.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use quorate_model::named::named;
use quorate_model::{Effect, FaultMode, MachineName, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::PowerReport;
use quorate_remote::process::ProcessError;
use quorate_syntax::Field;
use serde_json::{Value as Json, json};
use tokio_util::sync::CancellationToken;

use super::definition::{Confirmation, FaultSpec};
use super::error::{FaultError, Result};
use super::in_pods;
use super::key::{Key, Shape};
use super::tools::FaultTools;
use crate::constructors;

pub(super) static KILL: Key = Key::machines(
    "kill: master2",
    "Cut the power to machines",
    "Revert it with `start` or `restore`.",
    |_| Some(kill()),
);
pub(super) static STOP: Key = Key::machines(
    "stop: master2",
    "Shut machines down cleanly",
    "Revert it with `start` or `restore`.",
    |_| Some(stop()),
);
pub(super) static START: Key = Key::machines(
    "start: master2",
    "Power machines on after `kill` or `stop`",
    "\
    Unlike `restore`, this step leaves the machine's other faults active, except that stopped \
    systemd units start at boot.",
    |_| Some(start()),
);
pub(super) static REBOOT: Key = Key::machines(
    "reboot: master2",
    "Shut machines down cleanly and power them on again",
    "",
    |_| Some(reboot()),
);
pub(super) static CRASH: Key = Key::machines(
    "crash: master2",
    "Restart machines at once, as after a crash: nothing is shut down, and files may be incomplete",
    "",
    |_| Some(crash()),
);
pub(super) static PAUSE: Key = Key {
    field: Field::required(
        "pause: master2",
        "Freeze machines or pods: nothing in them runs",
        || PAUSE.short_schema(),
    ),
    doc: "See also [faults in pods](#faults-in-pods).",
    what: "`pause`",
    fields: &[in_pods::ON, in_pods::PODS],
    value: Shape::Short("on", |given, problems| {
        in_pods::decode(given.fault(Json::Null), given, problems)
    }),
    spec: |fault| match fault.pods {
        None => Some(pause()),
        Some(_) => Some(FaultSpec {
            effects: vec![Effect::PodsFrozen],
            ..in_pods::spec(
                fault,
                "stops the processes of the pods with SIGSTOP",
                |_, _| Vec::new(),
            )
        }),
    },
};

/// How long a machine may take to change its state after it was switched.
const SETTLE: Duration = Duration::from_secs(30);
/// How long to wait for an answer from a machine that restarts itself.
const GONE_AFTER: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(250);

named! {
    /// A change of a machine's power state, named after the step that causes it.
    enum Operation {
        Kill = "kill",
        Stop = "stop",
        Start = "start",
        Reboot = "reboot",
        Crash = "crash",
        Pause = "pause",
        Resume = "restore",
    }
}

fn kill() -> FaultSpec {
    power_cut(FaultSpec {
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Kill))),
        ..stop()
    })
}

fn stop() -> FaultSpec {
    FaultSpec {
        effects: vec![Effect::PoweredOff],
        requires: Some(Capability::Power),
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Stop))),
        ..FaultSpec::from_outside(
            "switches the machine off through its provider or your own commands",
        )
    }
}

fn start() -> FaultSpec {
    FaultSpec {
        mode: FaultMode::Revert,
        effects: vec![Effect::PoweredOn],
        requires: Some(Capability::Power),
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Start))),
        ..FaultSpec::default()
    }
}

fn reboot() -> FaultSpec {
    FaultSpec {
        effects: vec![Effect::Rebooted],
        requires: Some(Capability::Restart),
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Reboot))),
        ..FaultSpec::default()
    }
}

fn crash() -> FaultSpec {
    power_cut(FaultSpec {
        effects: vec![Effect::Reset],
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Crash))),
        ..reboot()
    })
}

fn pause() -> FaultSpec {
    FaultSpec {
        effects: vec![Effect::Paused],
        requires: Some(Capability::Pause),
        milder_in_containers: Some("lets them go on accepting connections"),
        inject: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Pause))),
        restore: Some(|tools, machine, _| Box::pin(switch(tools, machine, Operation::Resume))),
        ..FaultSpec::from_outside(
            "freezes the machine through its provider; `restore` corrects its clock",
        )
    }
}

/// Adds the ways in which a simulated power cut can be milder than a real one.
fn power_cut(spec: FaultSpec) -> FaultSpec {
    FaultSpec {
        milder_without: Some((Capability::PowerLoss, "keeps data that was never synced")),
        milder_in_containers: Some(
            "closes their connections, and keeps data that was never synced",
        ),
        ..spec
    }
}

/// Performs the operation, and waits until the machine is in the new state.
async fn switch(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    operation: Operation,
) -> Result<Confirmation> {
    let restarts = matches!(operation, Operation::Reboot | Operation::Crash);
    if restarts && !tools.fleet.can([machine], Capability::Power).await {
        return restart_from_inside(tools, machine, operation).await;
    }
    let (from, to) = match operation {
        Operation::Start => (State::Stopped, State::Running),
        Operation::Resume => (State::Paused, State::Running),
        Operation::Pause => (State::Running, State::Paused),
        Operation::Reboot | Operation::Crash => (State::Running, State::Running),
        _ => (State::Running, State::Stopped),
    };
    let before = match (operation, tools.step) {
        (Operation::Start, None) => state_after_shutdown(tools, machine).await?,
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
            "`{operation}` would do nothing to {machine}: {proof}"
        )));
    }
    let begun = Timestamp::now();
    if restarts {
        // If this ends halfway, the machine is off.
        tools.active.begin(machine, &KILL.action())?;
    }
    let switched = apply_power_action(tools, machine, operation).await;
    if restarts && switched.is_ok() {
        tools.active.forget(machine, &KILL.action());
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
            "`{operation}` had no effect on {machine}: {proof}"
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
async fn apply_power_action(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    operation: Operation,
) -> Result<Option<String>, MachineError> {
    let fleet = tools.fleet;
    let cancel = tools.cancel;
    let mut proof = None;
    match operation {
        Operation::Kill | Operation::Crash => {
            proof = fleet.kill(machine, tools.together.take(), cancel).await?;
        }
        Operation::Stop | Operation::Reboot => fleet.halt(machine, cancel).await?,
        Operation::Pause => fleet.pause(machine, cancel).await?,
        Operation::Resume => fleet.resume(machine, cancel).await?,
        _ => {}
    }
    // Checks must know that the machine is off while the step is still under way.
    if matches!(operation, Operation::Reboot | Operation::Crash)
        && let Ok(off) = fleet.state(machine, cancel).await
    {
        fleet.record_state(machine, off);
    }
    if matches!(
        operation,
        Operation::Start | Operation::Reboot | Operation::Crash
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
    operation: Operation,
) -> Result<Confirmation> {
    // In a container, only the first process is new.
    let read = r#"echo "boot $(cat /proc/sys/kernel/random/boot_id), first process $(cut -d ' ' -f 22 /proc/1/stat)""#;
    let before = tools.script(machine, "look at the boot", read, &[]).await?;
    let restart: &[&str] = match operation {
        Operation::Crash => &["reboot", "--force", "--force", "--no-sync"],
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
