//! Power control for an existing cluster's machines, using the cluster file's `power` commands.

use quorate_model::problem::Problem;
use quorate_model::{Machine, MachineName, PowerCommands, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::PowerReport;
use quorate_remote::process::{Command, ProcessError};
use tokio::sync::Semaphore;

/// The exit code and the output with which a fence agent reports that a machine is off. The code
/// alone also stands for invalid arguments.
const FENCED: (i32, &str) = (2, "Status: OFF");

/// Limits the `state` commands that run at once. Each may start an interpreter and log in.
static STATE_QUERIES: Semaphore = Semaphore::const_new(16);

/// The switch of one machine.
#[derive(Debug)]
pub(super) struct Commands {
    /// `None` if the cluster file defines no commands for the machine.
    commands: Option<PowerCommands>,
    machine: MachineName,
    node: String,
    id: String,
}

impl Commands {
    pub(super) fn new(commands: Option<PowerCommands>, machine: &Machine, id: String) -> Self {
        Self {
            commands,
            machine: machine.name.clone(),
            node: machine.node_name().to_owned(),
            id,
        }
    }

    /// Builds a command. Names reach it through the environment, so they never become shell code.
    fn command(
        &self,
        name: &str,
        choose: fn(&PowerCommands) -> Option<&String>,
    ) -> Result<Command, Problem> {
        let commands = self.commands.as_ref().ok_or_else(missing_commands)?;
        // A CI job may delete its working directory before cleanup runs.
        let directory = Some(commands.directory.as_path()).filter(|path| path.is_dir());
        Ok(Command::new("sh")
            .args(["-c", choose(commands).ok_or_else(missing_commands)?])
            .env("ID", &self.id)
            .env("NODE", &self.node)
            .dir(directory.unwrap_or("/".as_ref()))
            // Keep the command itself out of logs, because it may contain a password.
            .label(format!("power.{name} of {}", self.machine)))
    }

    pub(super) fn why_unsupported(&self, capability: Capability) -> Option<Problem> {
        match capability {
            Capability::Power if self.commands.is_none() => Some(missing_commands()),
            Capability::Pause => Some(unsupported(
                "pause this machine",
                "use `kill`, or isolate the machine with `partition`",
            )),
            Capability::Cable => Some(unsupported(
                "unplug this machine",
                "use `partition` with `from: others`",
            )),
            _ => None,
        }
    }

    pub(super) async fn state(&self) -> Result<PowerReport, MachineError> {
        if self.commands.is_none() {
            return Ok(PowerReport::new(
                State::Running,
                "unknown: the cluster file has no `power` commands for this machine",
            ));
        }
        let _turn = STATE_QUERIES.acquire().await;
        let proof = match self.command("state", |it| Some(&it.state))?.output().await {
            Ok(output) => output.stdout.trim().to_owned(),
            Err(ProcessError::Status { status, tail, .. })
                if status.code() == Some(FENCED.0) && tail.iter().any(|it| it == FENCED.1) =>
            {
                FENCED.1.to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        let state = read_state(&proof).ok_or_else(|| {
            let problem = format!("the `state` command in the cluster file printed `{proof}`");
            MachineError::new(problem, "make the command print `on` or `off`")
        })?;
        Ok(PowerReport::new(state, proof))
    }

    pub(super) async fn on(&self) -> Result<(), MachineError> {
        self.command("on", |it| Some(&it.on))?.output().await?;
        Ok(())
    }

    pub(super) async fn off(&self) -> Result<(), MachineError> {
        self.command("off", |it| Some(&it.off))?.output().await?;
        Ok(())
    }

    pub(super) fn shutdown(&self) -> Option<Command> {
        self.command("shutdown", |it| it.shutdown.as_ref()).ok()
    }
}

pub(super) fn unsupported(action: &str, alternative: &str) -> Problem {
    Problem::new(
        format!("Quorate cannot {action} without a supported provider"),
        alternative,
    )
}

fn missing_commands() -> Problem {
    let alternative = "add `power` to the cluster file, for example `power: { off: virsh destroy \
        \"$ID\", on: virsh start \"$ID\", state: virsh domstate \"$ID\" }`. With SSH, you can also \
        isolate the machines with `partition`, as in the `cut-off-each-master` scenario";
    Problem::new(
        "cannot power machines off and on without `power` commands",
        alternative,
    )
}

/// The words with which tools report each state. The first state with a match wins. A machine that
/// is still changing its state counts as running.
const STATES: [(State, &[&str]); 3] = [
    (
        State::Stopped,
        &[
            "off",
            "poweroff",
            "poweredoff",
            "shutoff",
            "stopped",
            "halted",
            "exited",
            "terminated",
        ],
    ),
    (
        State::Running,
        &[
            "on",
            "poweredon",
            "running",
            "up",
            "starting",
            "stopping",
            "poweringon",
            "poweringoff",
            "shutdown",
        ],
    ),
    (State::Paused, &["paused", "suspended"]),
];

/// Parses a power state from tool output such as `running`, `shut off` or `Chassis Power is on`.
fn read_state(stdout: &str) -> Option<State> {
    let lowercase = stdout.to_ascii_lowercase();
    let words = Vec::from_iter(lowercase.split(|c: char| !c.is_ascii_alphanumeric()));
    let is_named = |names: &[&str]| words.iter().any(|word| names.contains(word));
    // These words turn the meaning around, as in `not running` or `no VM on this host`.
    if is_named(&["not", "no", "error"]) {
        return None;
    }
    let found = STATES.iter().find(|(_, names)| is_named(names));
    found.map(|(state, _)| *state)
}

#[cfg(test)]
mod tests;
