//! The `command` check, which runs a user's Bash script and maps its exit status to a result.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use quorate_model::{
    Evaluation, MachineName, Obstacle, Role, StepTarget, Subject, Symptom, SymptomKind,
};
use quorate_remote::process::ProcessError;
use quorate_syntax::command::{CommandLocation, HOST};
use quorate_syntax::table::{Field, text_schema};
use quorate_syntax::{Problems, command, target};
use serde_json::json;

use super::definition::{
    CheckSpec, Definition, OverSsh, ProbeContext, ProbeOutcome, target_machines,
};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use crate::constructors;

/// The timeout of one attempt. It must be shorter than the maximum age of a test result.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "command: test -e /run/ready",
            "Bash script to run every second. Exit status 0 means true, 1 means false, and any \
             other status means unknown",
            text_schema,
        ),
        Field::optional(
            "on: master1",
            "Machines on which to run the script as root. It must succeed on all of them. \
             Default: `host`, the computer that runs Quorate",
            || json!({ "anyOf": [{ "const": HOST }, target::schema()] }),
        ),
    ],
    doc: "\
        The script runs in the same way as a `run` step. It runs repeatedly, so it should have \
        no side effects. Failure messages include the last line of its output.\n\n\
        If the result stays unknown, the verdict depends on the cause:\n\n\
        - `error`: the script exits with neither 0 nor 1, or uses an unset variable.\n\
        - `failed`: the script takes more than 20 s, or its machine is down.\n\n\
        Some programs need their exit status translated. `curl` reports failures as 7 or 22, so \
        append `|| exit 1`. `kubectl` exits with 1 when the API is down, which makes the check \
        false. To treat `kubectl` errors as unknown instead, append `|| exit 2`.",
    decode,
};

fn decode(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let machines = yaml.get("on").filter(|node| node.scalar() != Some(HOST));
    let on = machines.and_then(|_| yaml.read_machine_target("on", &Role::ALL, problems));
    let runs = machines.map_or(CommandLocation::OnHost, |_| CommandLocation::OnMachines);
    let command = yaml.read("command", problems, |node, problems| {
        command::decode(node, runs, problems)
    })?;
    Some(Check::new(Succeeds { command, on }))
}

/// Asserts that a command succeeds on the host, or on every machine in `on`.
#[derive(Debug)]
struct Succeeds {
    command: String,
    on: Option<StepTarget>,
}

#[async_trait(?Send)]
impl Definition for Succeeds {
    fn spec(&self) -> CheckSpec<'_> {
        let place = self.on.as_ref().map_or_default(|on| format!(" on {on}"));
        let symptom =
            Symptom::from(SymptomKind::ConditionUnmet).with(Subject::Mention(self.command.clone()));
        let title = command::title(&self.command);
        CheckSpec {
            on: self.on.as_ref(),
            roles: &Role::ALL,
            needs_ssh: self.on.as_ref().map(|_| OverSsh::Targets),
            probe_id: Some(format!("command {:?} {}", self.on, self.command)),
            ..CheckSpec::new(symptom, format!("`{title}` succeeding{place}"))
        }
    }

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        let Some(on) = &self.on else {
            return self.attempt(None, context).await.into();
        };
        let names = target_machines(Some(on), context.cluster, &context.history.borrow());
        if names.is_empty() {
            let early = Evaluation::unknown(
                Obstacle::TooEarly,
                "no machine had been selected when the test began",
            );
            return early.into();
        }
        let machines = context.cluster.machines.keys();
        let selected = machines.filter(|machine| names.contains(machine));
        let each = join_all(selected.map(|machine| self.attempt(Some(machine), context))).await;
        ProbeOutcome::with_details(Evaluation::all(each), json!({ "machines": names }))
    }
}

impl Succeeds {
    async fn attempt(&self, on: Option<&MachineName>, context: &ProbeContext<'_>) -> Evaluation {
        if let Some(machine) = on.filter(|machine| context.is_down(machine)) {
            let reason = format!("{machine} is down, so the command cannot run there");
            return Evaluation::unknown(Obstacle::Cluster, reason);
        }
        let command = match (context.shell)(&self.command, on) {
            Ok(command) => command.timeout(context.fleet.timeout(TIMEOUT)),
            Err(reason) => return Evaluation::unknown(Obstacle::Quorate, reason),
        };
        let ended = command.on_line(|_| {}).run_async(context.cancel).await;
        let place = on.map_or_default(|on| format!(" on {on}"));
        let machine = Symptom::from_iter(on.map(Subject::machine));
        evaluate(&format!("the command{place}"), ended.map(drop)).with(machine)
    }
}

/// Maps the outcome of a command to a check result. `what` names the command in messages.
fn evaluate(what: &str, ended: Result<(), ProcessError>) -> Evaluation {
    let Err(error) = ended else {
        return Evaluation::True;
    };
    let last = error
        .tail()
        .last()
        .map_or_default(|line| format!(": {line}"));
    match &error {
        ProcessError::Status { .. } if command::has_unset_variable(&error) => Evaluation::unknown(
            Obstacle::Quorate,
            format!("{what} uses an unset variable{last}"),
        ),
        ProcessError::Status { status, .. } if status.code() == Some(1) => {
            Evaluation::fails(format!("{what} failed{last}"))
        }
        ProcessError::Status { status, .. } => Evaluation::unknown(
            Obstacle::Quorate,
            format!("{what} was inconclusive ({status}; only exit status 1 means false){last}"),
        ),
        // As with `run`, assume that a hung command is waiting for the cluster.
        ProcessError::Deadline { deadline, .. } => Evaluation::unknown(
            Obstacle::Cluster,
            format!("{what} did not finish within {deadline:?}{last}"),
        ),
        _ => Evaluation::unknown(Obstacle::Quorate, error.to_string()),
    }
}

impl constructors::Check {
    /// A Bash script succeeds on the host. Quorate runs it every second. Exit status 0 means true,
    /// 1 means false, and any other status means unknown.
    ///
    /// YAML: `command: test -e /run/ready`
    pub fn command(command: impl Into<String>) -> Self {
        Self(json!({ "command": command.into() }))
    }

    /// Like [`command`](Self::command), but runs the script as root on each of these machines.
    ///
    /// YAML: `{ command: test -e /run/ready, on: master1 }`
    pub fn command_on(command: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "command": command.into(), "on": on.into() }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::command("test -e /run/ready"),
    Check::command_on("test -e /run/ready", "master1"),
];

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use quorate_remote::process::Command;
    use tokio_util::sync::CancellationToken;

    use super::*;

    #[test]
    fn evaluate_treats_only_exit_status_1_as_false() {
        let evaluated = |text| {
            let shell = Command::new("bash")
                .args(["-c", &command::strict(text)])
                .env("LC_ALL", "C")
                .on_line(|_| {});
            evaluate("it", shell.run(&CancellationToken::new()).map(drop))
        };
        assert_eq!(evaluated("true"), Evaluation::True);
        assert_matches!(evaluated("echo 2 replicas; false"), Evaluation::False(mismatch) if mismatch.reason.ends_with("2 replicas"));
        for text in [
            "exit 2",
            "no-such-program",
            "exit 255",
            "kill $$",
            "test -n \"$TYPO\"",
        ] {
            let Evaluation::Unknown(unknown) = evaluated(text) else {
                panic!("the result of `{text}` should be unknown");
            };
            assert_eq!(unknown.obstacle, Obstacle::Quorate);
        }
    }

    #[test]
    fn test_id_differs_for_commands_with_the_same_title() {
        let [first, second] = ["# healthy\ntrue", "# healthy\nfalse"].map(|command| Succeeds {
            command: command.to_owned(),
            on: None,
        });
        assert_ne!(first.spec().probe_id, second.spec().probe_id);
    }
}
