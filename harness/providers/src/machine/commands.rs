//! Power control for an existing cluster's machines, using the cluster file's `power` commands.

use quorate_model::problem::Problem;
use quorate_model::secret::{self, Given};
use quorate_model::{Machine, MachineName, PowerCommands, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::PowerReport;
use quorate_remote::process::{Command, ProcessError};
use tokio::sync::Semaphore;

/// The exit code and the output with which a fence agent reports that a machine is off. The code
/// alone also stands for invalid arguments.
const FENCED: (i32, &str) = (2, "Status: OFF");

/// What a fence agent prints for any failure to log in, whatever the cause.
const LOGIN_FAILED: &str = "Unable to connect/login";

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
        // Distributions install fence agents in `sbin`, which is not on an ordinary user's PATH.
        let mut path = std::env::var_os("PATH").unwrap_or("/usr/bin:/bin".into());
        path.push(":/usr/sbin:/sbin");
        Ok(Command::new("sh")
            .args(["-c", choose(commands).ok_or_else(missing_commands)?])
            .env("PATH", path)
            .env("ID", &self.id)
            .env("NODE", &self.node)
            .dir(directory.unwrap_or("/".as_ref()))
            // Keep the command itself out of logs, because it may contain a password.
            .label(format!("power.{name} of {}", self.machine))
            .hiding(self.given()))
    }

    /// Returns all that the commands pass to their tools. Any of it may be a password, and tools
    /// repeat their arguments in errors.
    fn given(&self) -> Given {
        let mut values = Vec::new();
        if let Some(all) = &self.commands {
            for command in [&all.off, &all.on, &all.state]
                .into_iter()
                .chain(&all.shutdown)
            {
                values.extend(secret::arguments(command, &all.directory));
                values.extend(secret::inputs(command, &all.directory));
            }
        }
        let is_state = |value: &str| {
            let mut names = STATES.iter().flat_map(|(_, names)| *names);
            names.any(|name| value.eq_ignore_ascii_case(name))
        };
        values.retain(|value| !is_state(value) && *value != self.id && value != "status");
        Given::from_iter(values)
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
            Err(error) => return Err(explain(error)),
        };
        let state = read_state(&proof);
        let proof = self.given().mask(&proof);
        let state = state.ok_or_else(|| {
            let problem = format!("the `state` command in the cluster file printed `{proof}`");
            MachineError::new(problem, "make the command print `on` or `off`")
        })?;
        Ok(PowerReport::new(state, proof))
    }

    pub(super) async fn on(&self) -> Result<(), MachineError> {
        let ended = self.command("on", |it| Some(&it.on))?.output().await;
        ended.map(drop).map_err(explain)
    }

    pub(super) async fn off(&self) -> Result<(), MachineError> {
        let ended = self.command("off", |it| Some(&it.off))?.output().await;
        ended.map(drop).map_err(explain)
    }

    pub(super) fn shutdown(&self) -> Option<Command> {
        self.command("shutdown", |it| it.shutdown.as_ref()).ok()
    }
}

fn explain(error: ProcessError) -> MachineError {
    if !error.mentions(LOGIN_FAILED) {
        return error.into();
    }
    let fix = "check the address, the user and the password. The agent says the same if it does not \
        trust the server's certificate: add a private certificate authority to this host's trust \
        store, and use a name that the certificate covers";
    MachineError::new(error, fix)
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
