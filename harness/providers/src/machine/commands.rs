//! Switches machines with the user's own commands.

use quorate_model::problem::Problem;
use quorate_model::{PowerCommands, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::PowerReport;
use quorate_remote::process::Command;

/// Commands that switch a machine. Without them, the machine cannot be switched.
#[derive(Debug)]
pub(super) struct Commands(pub(super) Option<PowerCommands>);

impl Commands {
    async fn run(
        &self,
        name: &str,
        choose: fn(&PowerCommands) -> &String,
        id: &str,
    ) -> Result<String, MachineError> {
        let commands = self.0.as_ref().ok_or_else(no_power)?;
        let command = choose(commands);
        // A pipeline may have deleted the directory before it cleans up.
        let directory = Some(commands.directory.as_path()).filter(|it| it.is_dir());
        let run = Command::new("sh")
            .args(["-c", command])
            .env("ID", id)
            .dir(directory.unwrap_or("/".as_ref()))
            // The command itself may contain a password.
            .label(format!("power.{name} of {id}"));
        Ok(run.output().await?.stdout)
    }

    pub(super) fn lacks(&self, capability: Capability) -> Option<Problem> {
        match capability {
            Capability::Power if self.0.is_none() => Some(no_power()),
            Capability::Pause => Some(no(
                "pause this machine",
                "use `kill`, or cut it off with `partition`",
            )),
            Capability::Cable => Some(no(
                "take this machine off its network",
                "use `partition` with `from: others`",
            )),
            _ => None,
        }
    }

    pub(super) async fn state(&self, id: &str) -> Result<PowerReport, MachineError> {
        if self.0.is_none() {
            return Ok(PowerReport::new(
                State::Running,
                "unknown: the cluster file has no `power` for it",
            ));
        }
        let printed = self.run("state", |commands| &commands.state, id).await?;
        let proof = printed.trim().to_owned();
        let state = read_state(&proof).ok_or_else(|| {
            let problem = format!("the `state` command in the cluster file printed `{proof}`");
            MachineError::new(problem, "make it print `on` or `off`")
        })?;
        Ok(PowerReport::new(state, proof))
    }

    pub(super) async fn on(&self, id: &str) -> Result<(), MachineError> {
        self.run("on", |commands| &commands.on, id).await.map(drop)
    }

    pub(super) async fn off(&self, id: &str) -> Result<(), MachineError> {
        self.run("off", |commands| &commands.off, id)
            .await
            .map(drop)
    }
}

pub(super) fn no(action: &str, alternative: &str) -> Problem {
    Problem::new(format!("Quorate cannot {action} from outside"), alternative)
}

fn no_power() -> Problem {
    let alternative = "add commands to these machines in the cluster file, such as `power: { off: virsh destroy m1, on: virsh start m1, state: virsh domstate m1 }`. \
        Or cut them off with `partition`, as the scenario `cut-off-each-master` does";
    Problem::new(
        "without `power`, Quorate cannot switch a machine off and on",
        alternative,
    )
}

/// Reads a state as tools print it: `running`, `shut off`, `Chassis Power is on`.
fn read_state(printed: &str) -> Option<State> {
    const OFF: [&str; 6] = [
        "off",
        "poweroff",
        "stopped",
        "halted",
        "exited",
        "terminated",
    ];
    const ON: [&str; 3] = ["on", "running", "up"];
    let words: Vec<String> = printed
        .split(|c: char| !c.is_ascii_alphanumeric())
        .map(str::to_ascii_lowercase)
        .collect();
    let has = |known: &[&str]| words.iter().any(|word| known.contains(&word.as_str()));
    if has(&OFF) {
        Some(State::Stopped)
    } else {
        has(&ON).then_some(State::Running)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_states_of_common_tools_are_understood() {
        for (printed, state) in [
            ("running", Some(State::Running)),
            ("shut off", Some(State::Stopped)),
            ("VMState=\"poweroff\"", Some(State::Stopped)),
            ("Chassis Power is on", Some(State::Running)),
            ("Chassis Power is off", Some(State::Stopped)),
            ("exited", Some(State::Stopped)),
            ("status: running", Some(State::Running)),
            ("VM ID exists", None),
            ("", None),
        ] {
            assert_eq!(read_state(printed), state, "{printed}");
        }
    }

    #[tokio::test]
    async fn a_machine_is_switched_by_commands_of_the_user() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display();
        let commands = Commands(Some(PowerCommands {
            directory: ".".into(),
            off: format!("echo off > {path}"),
            on: format!("echo on > {path}"),
            state: format!("cat {path}"),
        }));
        commands.on("m").await.unwrap();
        assert_eq!(commands.state("m").await.unwrap().state, State::Running);
        commands.off("m").await.unwrap();
        assert_eq!(commands.state("m").await.unwrap().state, State::Stopped);
        std::fs::write(file.path(), "broken").unwrap();
        let error = commands.state("m").await.unwrap_err().to_string();
        assert!(
            error.contains("printed `broken`") && error.contains("make it print `on` or `off`"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn a_machine_without_commands_cannot_be_switched() {
        let commands = Commands(None);
        assert!(commands.lacks(Capability::Power).is_some());
        assert!(commands.off("m").await.is_err());
    }
}
